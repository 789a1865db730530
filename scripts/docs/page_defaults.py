"""The blocks of defaults.md, from the table that all hosts read."""
import dataclasses
import re

import page_node
from markup import code, codes, paragraphs, table
from source_text import STRING, CSource, find, find_rows, read

# The adapter takes these from the options of idem_open(), or from a member of its settings.
ADAPTER_MEMBERS = {
    "methods": "settings.methods", "required": "settings.required", "fingerprint_body": "settings.body_rules",
    "labels": "settings.label", "key_header": "settings.key_field", "wait": "settings.wait_ms",
    "max_response": "settings.max_response", "max_body": "settings.max_request", "store_error": "settings.pass_store_errors",
    "retry_after": "settings.retry_after_ms", "conflict_status": "settings.conflict_status",
    "ttl": "options.ttl_ms", "lease": "options.lease_ms", "in_doubt": "options.retry_in_doubt",
}


@dataclasses.dataclass
class Default:
    level: int
    hosts: set[str]
    name: str
    value: str


class Defaults:
    def __init__(self) -> None:
        self.source = CSource("src/http/defaults.c", "src/http/defaults.h")
        self.levels = self.source.strings("idem_level_names")
        array = self.source.array("idem_defaults")
        rows = find_rows(rf'(?:USUAL\(|{{IDEM_LEVEL_(\w+),)([^,]+),\s*"(\w+)",\s*({STRING})', array,
                         array.count("USUAL") + array.count("IDEM_LEVEL_"))
        self.rows = [Default(self.levels.index(level.replace("_", ".") or "off"), self.expand(hosts), name, self.source.string(value))
                     for level, hosts, name, value in rows]

    def expand(self, expression: str) -> set[str]:
        """Evaluates "A | B" or "A & ~B" of enum idem_host."""
        hosts: set[str] = set()
        for is_excluded, is_group, name in re.findall(r"(~?)IDEM_HOST(S?)_(\w+)", expression):
            named = self.expand(find(rf"IDEM_HOSTS_{name} = (.*?),", self.source.text)[1]) if is_group else {name}
            hosts = hosts - named if is_excluded else hosts | named
        return hosts

    def of_host(self, host: str) -> dict[str, list[str]]:
        """Returns each setting's value at each level. Like idem_default_find(), it takes the last row that applies."""
        values: dict[str, list[str]] = {}
        for row in self.rows:
            if host in row.hosts:
                values.setdefault(row.name, [""] * len(self.levels))[row.level:] = [row.value] * (len(self.levels) - row.level)
        return values

    def describe(self, settings: dict[str, list[str]]) -> str:
        """A value that its level has changed is bold."""
        rows = ([name, *(code(value) if value == before else f"**{code(value)}**" for before, value in zip([values[0], *values], values))]
                for name, values in sorted(settings.items()))
        return table(["setting", "no level", *(f"level {level}" for level in self.levels[1:])], rows)


def as_directives(settings: dict[str, list[str]]) -> dict[str, list[str]]:
    directives = {"linger": "stream", "labels": "label"}
    return {f"[`{name}`](configure.md#idempotency_{directives.get(name, name)})": values for name, values in settings.items()}


def as_options(settings: dict[str, list[str]], options: list[page_node.Member], anchor: str = "") -> dict[str, list[str]]:
    named = {}
    for option in options:
        values = settings.get(page_node.setting_name(option.name))
        if values:
            named[f"[`{option.name}`](node-options.md#{anchor or option.name.lower()})"] = [
                str(value == "on").lower() if option.type == "boolean" else value for value in values]
    return named


def blocks() -> dict[str, str]:
    defaults = Defaults()
    module, node = defaults.of_host("MODULE"), defaults.of_host("NODE")
    options = page_node.read_members("Options")
    of_jobs = {"timeout", "trust", *page_node.read_job_options()}
    adapter_names = {name: name for name in re.findall(r'{"(\w+)",[^{}]*is_for_adapter', read("src/host/settings.c"))} | ADAPTER_MEMBERS
    fixed = (f"{name} {node[name][-1]}" for name in ("anonymous", "doubt_status", "resume", "session_cookies"))
    return {
        "module": defaults.describe(as_directives(module)),
        "gateway": defaults.describe(as_directives({name: values for name, values in defaults.of_host("SERVE").items() if values != module.get(name)})),
        "node": paragraphs(defaults.describe(as_options(node, options)),
                           f"Some directives have no option in Node. The middleware behaves as the module does with {codes(fixed)}."),
        "jobs": defaults.describe(as_options(defaults.of_host("JOB"), [option for option in options if option.name in of_jobs], "jobs")),
        "adapter": defaults.describe({code(adapter_names[name]): values for name, values in defaults.of_host("ADAPTER").items() if name in adapter_names}),
    }
