"""The blocks that declare each setting: in Node's types and checks, in the adapter's header, and in configure.md."""
import json
import textwrap
from collections.abc import Callable

from tables import Setting, find_levels

TYPESCRIPT = {"flag": "boolean", "time": "Time", "size": "Size", "number": "number", "text": "string", "list": "string[]"}


def describe_default(values: list[str], levels: list[str], spell: Callable[[str], str]) -> str:
    if not values:
        return ""
    changes = (f", and from {level} {spell(value)}" for level, before, value in zip(levels[1:], values, values[1:]) if value != before)
    return f"Default: {spell(values[0])}{''.join(changes)}."


def spell_in_node(setting: Setting, value: str) -> str:
    if setting.type == "flag":
        return json.dumps(value == "on")
    if setting.type == "list":
        return json.dumps(value.split())
    return value if value.isdigit() else json.dumps(value)


def declare_option(setting: Setting, levels: list[str]) -> str:
    values = setting.defaults["node" if "node" in setting.defaults else "job"]
    texts = [setting.text, setting.node_text, describe_default(values, levels, lambda value: spell_in_node(setting, value))]
    lines = textwrap.wrap(" ".join(filter(None, texts)), 150, break_on_hyphens=False)
    comment = f"/** {lines[0]} */" if len(lines) == 1 else "\n   * ".join(["/**", *lines]) + "\n   */"
    kind = TYPESCRIPT.get(setting.type) or " | ".join(spell_in_node(setting, word) for word in setting.words)
    return f"  {comment}\n  {setting.option}?: {kind};"


def select_for_node(settings: list[Setting]) -> list[Setting]:
    return [setting for setting in settings if setting.is_named_in("node") or setting.is_named_in("job")]


def node_types(settings: list[Setting]) -> dict[str, str]:
    return {"settings": "\n".join(declare_option(setting, find_levels(settings)) for setting in select_for_node(settings))}


def node_checks(settings: list[Setting]) -> dict[str, str]:
    checks = {"flag": "FLAG", "list": "LIST"}
    return {"settings": "\n".join(f"  {setting.option}: {checks.get(setting.type, 'TEXT')}," for setting in select_for_node(settings))}


def adapter_header(settings: list[Setting]) -> dict[str, str]:
    def describe(setting: Setting) -> str:
        values = " or ".join(map(json.dumps, setting.words)) or f"a {setting.type}"
        default = describe_default(setting.defaults["adapter"], find_levels(settings), json.dumps)
        return textwrap.fill(f"{values}. {setting.text} {default}", 108, break_on_hyphens=False,
                             initial_indent=f" *   {setting.name:18}", subsequent_indent=" *" + " " * 21)

    return {"settings": "\n".join(describe(setting) for setting in settings if setting.is_named_in("adapter") and not setting.in_adapter)}


def directives(settings: list[Setting]) -> dict[str, str]:
    def describe(setting: Setting) -> str:
        values = "on | off" if setting.type == "flag" else " | ".join(setting.words) or setting.type.upper()
        return f"`idempotency_{setting.name} {values};` Default: `{setting.defaults['module'][0]}`."

    return {setting.name: describe(setting) for setting in settings if setting.has_directive}
