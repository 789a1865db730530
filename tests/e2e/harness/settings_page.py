"""Reads the entries of docs/gateway/settings.md, and applies that page's rules for spelling a setting."""
import re

from .manual import read

ENTRIES = dict(re.findall(r"^### (idempotency\w*)\n(.*?)(?=^##)", read("docs/gateway/settings.md"), re.M | re.S))


def read_head(entry):
    """Returns the entry's lines, and the text about its default."""
    lines, _, default = re.search(r"-->\n\n(.*)", entry)[1].partition(". Default: ")
    return re.findall("`([^`]+)`", lines), default


def spellings(entry):
    """Returns the entry's lines and route options."""
    lines, _ = read_head(entry)
    shown = re.search(r"^\* Route: (.*)", entry, re.M)
    return lines, re.findall("`([^`]+)`", shown[1]) if shown else [lines[0].replace(" ", "=", 1)]


def read_directive(entry):
    """Returns its syntax and its contexts."""
    shown = re.search(r"^\* nginx: `([^`]*)`(?:, only in `(\w+)`)?$", entry, re.M)
    name, _, values = read_head(entry)[0][0].partition(" ")
    syntax, context = shown.groups() if shown else (f"idempotency_{name.replace('-', '_')} {values};", None)
    return syntax, context or "http, server, location"


def read_defaults(in_nginx=False):
    """Returns the default of each directive that shows one."""
    texts = {name: read_head(entry)[1] for name, entry in ENTRIES.items()}
    values = {name: re.match("`([^`]*)`", text.split("nginx: ")[-1 if in_nginx else 0]) for name, text in texts.items()}
    return {name: value[1] for name, value in values.items() if value}
