"""The blocks of defaults.md, from the table of settings."""
from collections.abc import Iterable

import page_node
from markup import code, codes, from_plain, paragraphs, table
from tables import Setting, find_levels


def show_levels(values: list[str]) -> list[str]:
    """A value that its level has changed is bold."""
    return [code(value) if value == before else f"**{code(value)}**" for before, value in zip([values[0], *values], values)]


def as_directive(setting: Setting, host: str) -> list[str]:
    directive = {"linger": "stream", "labels": "label"}.get(setting.name, setting.name)
    return [f"[`{setting.name}`](configure.md#idempotency_{directive})", *show_levels(setting.defaults[host])]


def as_option(setting: Setting, host: str) -> list[str]:
    values = [str(value == "on").lower() if setting.type == "flag" else value for value in setting.defaults[host]]
    return [f"[`{setting.option}`](node-options.md#{'jobs' if host == 'job' else setting.option.lower()})", *show_levels(values)]


def blocks(settings: list[Setting]) -> dict[str, str]:
    def of(host: str) -> list[Setting]:
        return [setting for setting in settings if setting.defaults.get(host) and setting.name != "defaults"]

    def describe(rows: Iterable[list[str]], *more: str) -> str:
        return table(["setting", "no level", *(f"level {level}" for level in find_levels(settings)[1:]), *more], sorted(rows))

    of_jobs = {"timeout", "trust", *page_node.read_job_options()}
    fixed = (f"{each.name} {each.defaults['node'][-1]}" for each in of("node") if each.has_directive and not each.is_named_in("node"))
    return {
        "module": describe(([*as_directive(each, "module"), from_plain(each.text)] for each in of("module")), "meaning"),
        "gateway": describe(as_directive(each, "serve") for each in of("serve") if each.defaults["serve"] != each.defaults["module"]),
        "node": paragraphs(describe(as_option(each, "node") for each in of("node") if each.is_named_in("node") or each.option == "key"),
                           f"Some directives have no option in Node. The middleware behaves as the module does with {codes(fixed)}."),
        "jobs": describe(as_option(each, "job") for each in of("job") if each.option in of_jobs),
        "adapter": describe([code(each.in_adapter or each.name), *show_levels(each.defaults["adapter"])]
                            for each in of("adapter") if each.is_named_in("adapter")),
    }
