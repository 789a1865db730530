"""The blocks that declare each setting: in Node's types and checks, and in the adapter's header."""
import json
import re
import textwrap
from collections.abc import Callable, Iterable

from page_admin import ERROR_CODE, list_errors
from source_text import find, read
from tables import Row, Setting

TYPESCRIPT = {"flag": "boolean", "time": "Time", "size": "Size", "number": "number", "text": "string", "list": "string[]"}


def describe_default(value: str | None, spell: Callable[[str], str]) -> str:
    return f"Default: {spell(value)}." if value is not None else ""


def spell_in_node(setting: Setting, value: str) -> str:
    if setting.type == "flag":
        return json.dumps(value == "on")
    if setting.type == "list":
        return json.dumps(value.split())
    return value if value.isdigit() else json.dumps(value)


def describe_node_default(setting: Setting) -> str:
    return describe_default(setting.defaults["node" if "node" in setting.defaults else "job"], lambda value: spell_in_node(setting, value))


def declare_option(setting: Setting) -> str:
    texts = [setting.text, setting.node_text, describe_node_default(setting)]
    lines = textwrap.wrap(" ".join(filter(None, texts)), 150, break_on_hyphens=False)
    comment = f"/** {lines[0]} */" if len(lines) == 1 else "\n   * ".join(["/**", *lines]) + "\n   */"
    kind = TYPESCRIPT.get(setting.type) or " | ".join(spell_in_node(setting, word) for word in setting.words)
    if setting.name == "contract":
        kind = "OrString<Contract>"
    return f"  {comment}\n  {setting.option}?: {kind};"


def select_for_node(settings: list[Setting]) -> list[Setting]:
    return [setting for setting in settings if setting.is_named_in("node") or setting.is_named_in("job")]


def node_types(settings: list[Setting]) -> dict[str, str]:
    return {"settings": "\n".join(declare_option(setting) for setting in select_for_node(settings))}


def node_unions(settings: list[Setting], tables: dict[str, list[Row]]) -> dict[str, str]:
    def unite(names: Iterable[str]) -> str:
        members = " ".join(f'|"{name}"' for name in dict.fromkeys(names))
        return textwrap.fill(members, 140, initial_indent="  ", subsequent_indent="  ", break_on_hyphens=False).replace("|", "| ")

    of_package = re.findall(r"^\| `([a-z-]+)` \|", find(r"^## Errors that Node throws.*", read("docs/reference/errors.md"))[0], re.M)
    of_admin = [name for _, text in list_errors() for name in ERROR_CODE.findall(text)]
    return {
        "errors": unite(sorted(of_package + of_admin)),
        "warnings": unite(sorted(row.get("node_code", row["code"]) for row in tables["warnings"] if "node" in row or "embedded" in row)),
        "contracts": unite(["off", *(row["name"] for row in tables["node_contracts"])]),
    }


def node_checks(settings: list[Setting]) -> dict[str, str]:
    checks = {"flag": "FLAG", "list": "LIST"}
    return {"settings": "\n".join(f"  {setting.option}: {checks.get(setting.type, 'TEXT')}," for setting in select_for_node(settings))}


def adapter_header(settings: list[Setting]) -> dict[str, str]:
    def describe(setting: Setting) -> str:
        values = " or ".join(map(json.dumps, setting.words)) or f"a {setting.type}"
        default = describe_default(setting.defaults["adapter"], json.dumps)
        return textwrap.fill(f"{values}. {setting.text} {default}", 108, break_on_hyphens=False,
                             initial_indent=f" *   {setting.name:18}", subsequent_indent=" *" + " " * 21)

    return {"settings": "\n".join(describe(setting) for setting in settings if setting.is_named_in("adapter") and not setting.in_adapter)}
