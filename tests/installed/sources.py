"""Reads the sources: what the module and the engine can say."""
import json
import re
import subprocess

from harness.manual import ROOT
from machine import BUILD

LITERAL = r'"(?:[^"\\]|\\.)*"'
LITERALS = rf"{LITERAL}(?:\s*{LITERAL})*"


def module_source():
    return "".join(path.read_text(encoding="utf-8") for path in sorted(ROOT.glob("nginx/*/*.c")))


def engine_source(name):
    return (ROOT / "src" / "engine" / name).read_text(encoding="utf-8")


def joined(literals):
    """Adjacent C string literals as one text."""
    text = "".join(literal[1:-1] for literal in re.findall(LITERAL, literals))
    return text.replace("\\\\", "\0").replace('\\"', '"').replace("\0", "\\")


def shortened(text):
    """A format with "…" for what differs."""
    return re.sub(r"%(?:uz|ui|uD|O|V|s|i|d)", "…", text)


def log_lines():
    """What the module logs. What it says of bad values is not here: see gateway/settings.md."""
    lines = set()
    for call in re.findall(r"ngx_(?:conf_)?log_error\((.*?)\);", module_source(), re.S):
        text = joined(re.search(LITERALS, call.replace("ngx_open_dir_n", '"…"'))[0])
        if not text.startswith(("invalid value", "duplicate")):
            lines.add(shortened(text))
    return sorted(lines)


def table(name):
    rows = map(json.loads, subprocess.check_output([f"{BUILD}/scripts/docs/tables"]).splitlines())
    return [row for row in rows if row["table"] == name]


def directives():
    """Name and context of each entry in a table of commands."""
    entry = re.compile(r'\{ ngx_string\("(idempotency\w*)"\),\s*(NGX_HTTP_\w+)')
    contexts = {"NGX_HTTP_MAIN_CONF": "http", "NGX_HTTP_LOC_CONF": "location",
                "NGX_HTTP_IDEMPOTENCY_ANYWHERE": "http, server, location"}
    plain = {"idempotency_" + row["name"]: "http, server, location" for row in table("settings") if row["has_directive"]}
    return plain | {name: contexts[flags] for name, flags in entry.findall(module_source())}


def metrics():
    """Their names, as Prometheus has them."""
    rows = re.findall(r'METRIC\("(\w+)", "(\w+)"', (ROOT / "nginx/status/metrics.def").read_text("utf-8"))
    return {name + ("_total" if kind == "counter" else "") for name, kind in rows}


def variables():
    """Those in a table, and those that are added by their name."""
    return set(re.findall(r'ngx_string\("(idempotency_answer_\w+)"\)', module_source())) | \
        set(re.findall(r'(?:\{|variable =) ngx_string\("(idempotency_\w+)"\)(?:,\s*ngx_|;)', module_source()))


def results():
    array = re.search(r"idem_result_names\[\w*\] = {(.*?)};", engine_source("../http/result.c"), re.S)[1]
    return re.findall(r'"(\w+)"', array)[1:]  # "none" is no result


def usual_defaults():
    """The module's defaults, by the names of their directives."""
    rows = re.findall(r'\{IDEM_HOSTS_GATEWAY, "(\w+)", "([^"]+)"', engine_source("../http/defaults.c"))
    rows += [(row["name"], row["defaults"]["module"]) for row in table("settings") if "module" in row["defaults"]]
    return {"idempotency_" + name: value for name, value in rows}


def default_statuses(name):
    return " ".join(re.findall(r"\d+", re.search(rf"default_{name}\[\] = {{([^}}]*)", engine_source("judge.c"))[1]))


def problems():
    """(status, code) of each answer of our own."""
    return re.findall(r'\{\s*(\d{3}), "([a-z-]+)",', engine_source("problem.c"))


def texts():
    """Every string of the module, the library and the command."""
    paths = [path for folder in ("nginx", "src", "cli") for files in ("*.[ch]", "*.def") for path in (ROOT / folder).rglob(files)]
    token = re.compile(rf"/\*.*?\*/|'(?:[^'\\]|\\.)'|({LITERALS})", re.S)
    return [joined(found) for path in paths for found in token.findall(path.read_text("utf-8").replace("\\\n", "")) if found]
