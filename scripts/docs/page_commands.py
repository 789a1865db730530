"""Reads the command's help and its man page, for gateway/settings.md."""
import dataclasses
import os
import pathlib
import re
import subprocess

from markup import from_plain
from source_text import Mismatch, find, read

# Nothing is wrapped, and many spaces separate an option from its text.
LAYOUT = {"ARGP_HELP_FMT": "rmargin=4000,opt-doc-col=60,no-dup-args-note", "LC_ALL": "C"}


@dataclasses.dataclass(frozen=True, order=True)
class Option:
    name: str
    syntax: str
    text: str


def run_help(idem: pathlib.Path, *command: str) -> str:
    return subprocess.run([idem, *command, "--help"], env={**os.environ, **LAYOUT}, capture_output=True, text=True, check=True).stdout


def read_option_groups(text: str) -> dict[str, set[str]]:
    """Returns the names of the options in a command's help, by the title of their group."""
    groups: dict[str, set[str]] = {}
    title = "Options"
    for line in filter(None, map(str.strip, find(r".*?\n\n(.*)^ +-\?, --help", text)[1].splitlines())):
        if line.startswith("-"):
            groups.setdefault(title, set()).add(find(r"--[\w-]+", line)[0])
        else:
            title = find(r"(.*):$", line)[1]
    return groups


def unescape(text: str) -> str:
    text = re.sub(r"\\f[BIR]", "", text)
    for escape, sign in {"\\-": "-", "\\(aq": "'", "\\(dq": '"', "\\(ti": "~", "\\ ": " ", "\n.IP\n": " "}.items():
        text = text.replace(escape, sign)
    if re.search(r"\\|^\.", text, re.M):
        raise Mismatch(f"unescape() does not know the roff in: {text}")
    return text


def from_roff(text: str) -> str:
    """What is bold or italic becomes code."""
    return from_plain(unescape(re.sub(r"(?:\\f[BI].*?\\fR(?:[][:/ ]+(?=\\f)|\])?)+", r"`\g<0>`", text)), keep_quotes=True)


def from_tag(tag: str) -> str:
    """A macro such as .BR joins its arguments."""
    if tag.startswith("."):
        tag = "".join(word.strip('"') for word in re.findall(r'"[^"]*"|\S+', tag)[1:])
    return unescape(tag)


def read_gateway_lines(idem: pathlib.Path) -> list[Option]:
    """Returns the options that can be lines of idem.conf, with the texts of the man page, which says more than --help."""
    _, *items = find(r"^\.SH GATEWAY OPTIONS\n(.*?)^\.SH", read("cli/idem.1.in"))[1].split(".TP\n")
    described = [(from_tag(tag), from_roff(text)) for tag, text in (item.split("\n", 1) for item in items)]
    options = [Option(find(r"--[\w-]+", syntax)[0], syntax, text) for syntax, text in described]
    groups = read_option_groups(run_help(idem, "serve"))
    names = set().union(*groups.values())
    missing = names - {option.name for option in options}
    if missing:
        raise Mismatch(f"cli/idem.1.in lacks an item for the gateway's {', '.join(missing)}")
    return sorted(option for option in options if option.name in names - groups["Options"])
