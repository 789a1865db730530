"""The fixes in docs/reference/warnings.md and docs/operate/doubts.md are written by hand, and name the same settings as the product's messages."""
import json
import re
import subprocess

from harness.manual import read
from machine import BUILD


def read_entries(page):
    return dict(re.findall(r"^### (\S+)\n(.*?)(?=^#|\Z)", read(page), re.M | re.S))


PAGE = read("docs/reference/warnings.md")
ENTRIES = read_entries("docs/reference/warnings.md")
COMMON_PART, NGINX_PART = PAGE.split("\n## Mistakes in nginx's directives\n")


def read_table(name):
    return [row for row in map(json.loads, subprocess.check_output([BUILD / "scripts/docs/tables"]).splitlines()) if row["table"] == name]


def list_first_rows():
    """Returns the first row of each code that has a fix. option-ignored has many causes, and its entry gives a general fix."""
    rows = [row for row in reversed(read_table("warnings")) if row["code"] != "option-ignored"]
    return {row["code"]: row for row in rows if row.get("file") or row.get("node") or row.get("embedded")}.values()


def list_fixes(text, others=None):
    """Returns the fixes, without those whose label names the other readers."""
    return [fix for label, fix in re.findall(r"^(?:\* )?\*\*(Fix.*?):\*\* (.*)", text, re.M) if not (others and re.search(others, label))]


def list_gateway_fixes(text):
    return list_fixes(text, "middleware|Node")


def list_middleware_fixes(text):
    return list_fixes(text, "idem.conf|gateway")


def list_quoted(message):
    return [words.replace("…", "NAME") for words in re.findall(r'"([^"]*)"', message)]


def test_a_warning_has_a_fix_for_the_gateway_and_for_the_middleware():
    for row in list_first_rows():
        entry = ENTRIES[row["code"]]
        assert not row.get("file") or list_gateway_fixes(entry), row["code"]
        assert not (row.get("node") or row.get("embedded")) or list_middleware_fixes(entry), row["code"]


def test_a_gateway_s_fix_has_the_lines_that_the_gateway_prints():
    """The section "Change a scope" has former-caller for all entries."""
    rows = [row for row in list_first_rows() if f"### {row['code']}\n" in COMMON_PART]
    lines = [(row["code"], line) for row in rows for line in list_quoted(row.get("file", "")) if line != "former-caller"]
    assert len(lines) > 50 and [(code, line) for code, line in lines if f"`{line}`" not in ENTRIES[code]] == []


def test_a_fix_for_nginx_has_the_directives_that_the_module_prints():
    rows = [row for row in list_first_rows() if f"### {row['code']}\n" in NGINX_PART]
    names = [(row["code"], name) for row in rows for words in list_quoted(row["gateway"]) for name in re.findall(r"\b[a-z]+_[a-z_]+\b", words)
             if name != "idempotency_former_scope"]
    assert len(names) > 10 and [(code, name) for code, name in names if name not in ENTRIES[code]] == []


def test_a_fix_for_the_middleware_has_the_options_that_node_prints():
    """The page leaves out the option trust, because a verified scope is the safer fix."""
    options = [(row["code"], name) for row in list_first_rows() for name in re.findall(r"option (\w+)", row.get("node", "")) if name != "trust"]
    assert len(options) > 20 and [(code, name) for code, name in options if f"`{name}`" not in ENTRIES[code]] == []


def test_a_fix_that_changes_the_scope_says_how_to_keep_the_old_one():
    codes = {row["code"] for row in read_table("warnings") if row["code"] != "settings-changed"
             and re.search(r'former[-_]?(scope|caller)|"caller[ ="]', " ".join(row.get(host, "") for host in ("gateway", "file", "node")), re.I)}
    assert len(codes) > 20 and [code for code in codes if "(#change-a-scope)" not in ENTRIES[code]] == []


def test_only_the_last_part_has_fixes_in_the_words_of_nginx():
    words = r"(?<!#)idempotency_\w+|\$\w+|`map`|auth_request|--set\b"
    assert re.findall(words, " ".join(list_gateway_fixes(COMMON_PART))) == []
    assert re.findall(words, " ".join(list_fixes(NGINX_PART)))


def test_python_has_the_options_that_a_fix_for_the_middleware_names():
    """A fix that says what Python does instead, or that is only for Node, may name an option of Node."""
    in_python = re.findall(r"^\| [^|]+ \| ([^|]+) \|", read("docs/packages/options.md"), re.M)
    known = set(re.findall(r"`(\w+)", " ".join(in_python)))
    fixes = [fix for fix in list_fixes(PAGE, "idem.conf|gateway|Node") if not re.search("Python|In Node", fix)]
    named = {re.sub("[A-Z]", lambda letter: "_" + letter[0].lower(), name) for name in re.findall(r"option `(\w+)`", " ".join(fixes))}
    assert len(named) > 8 and named - known == set()


def test_the_fix_for_a_cause_has_the_lines_that_the_gateway_prints():
    entries = read_entries("docs/operate/doubts.md")
    lines = [(row["name"] + "N" * row["name"].endswith("-"), line) for row in read_table("causes") for line in list_quoted(row["file"])]
    assert len(lines) > 15 and [(name, line) for name, line in lines if f"`{line}" not in entries[name]] == []
