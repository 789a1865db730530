"""The blocks of gateway/commands.md, from each command's --help and from the man page."""
import dataclasses
import os
import pathlib
import re
import subprocess
import textwrap
from collections.abc import Iterator

from markup import bullets, code, codes, fence, from_plain, paragraphs, sentence
from source_text import Mismatch, find, read

# Nothing is wrapped, and many spaces separate an option from its text.
LAYOUT = {"ARGP_HELP_FMT": "rmargin=4000,opt-doc-col=60,no-dup-args-note", "LC_ALL": "C"}
# The groups that the page has only once: a command that has the whole group, and the link to it.
SHARED = {"Store": ("get", "[for the store](#options-for-the-store)"),
          "Key": ("get", "[for a key](#options-for-a-key)"),
          "Filters": ("list", "[the filters](#filters)")}
# Terms of the help texts that another page explains.
TERMS = {"pins": "concepts.md#pins", "fast path": "operate/postgres.md#the-fast-path", "index of doubts": "operate/monitoring.md#the-index-of-doubts",
         "whose label": "gateway/settings.md#idempotency_label", "contract acp": "reference/contracts.md",
         "/readyz": "gateway/deploy.md#start-and-stop"}
# The page has these under "Exit status".
USUAL_STATUS = re.compile(r"Exits with [^.]*\b3 if the store cannot be used[^.]*\.")


@dataclasses.dataclass(frozen=True, order=True)
class Option:
    name: str
    syntax: str
    text: str


@dataclasses.dataclass
class Help:
    usage: list[str]
    purpose: str
    groups: dict[str, list[Option]]
    notes: list[str]


def run_help(idem: pathlib.Path, *command: str) -> str:
    return subprocess.run([idem, *command, "--help"], env={**os.environ, **LAYOUT}, capture_output=True, text=True, check=True).stdout


def parse_help(text: str) -> Help:
    head, body, notes = find(r"(.*?)\n\n(.*)^ +-\?, --help.*?usage message\n(.*)", text).groups()
    *usage, purpose = head.splitlines()
    groups: dict[str, list[Option]] = {}
    title = "Options"
    for line in filter(None, map(str.strip, body.splitlines())):
        if line.startswith("-"):
            syntax, name, meaning = find(r"((?:-\w, )?(--[\w-]+).*?)  +(.*)", line).groups()
            groups.setdefault(title, []).append(Option(name, syntax, sentence(from_plain(meaning))))
        else:
            title = find(r"(.*):$", line)[1]
    for options in groups.values():
        options.sort()  # Their order in --help depends on the version of glibc.
    return Help([line.partition(":")[2].strip() for line in usage], purpose, groups, notes.strip().split("\n\n"))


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


def read_man_section(title: str) -> tuple[str, list[list[str]]]:
    """Returns its introduction, and the tag and the text of each item, all as roff."""
    introduction, *items = find(rf"^\.SH {title}\n(.*?)^\.SH", read("cli/idem.1.in"))[1].split(".TP\n")
    return introduction, [item.split("\n", 1) for item in items]


def describe_man_section(title: str) -> str:
    introduction, items = read_man_section(title)
    return paragraphs(from_roff(introduction), bullets(f"{from_roff(tag)}: {from_roff(text)}" for tag, text in items))


def read_gateway_options(serve: Help) -> dict[str, list[Option]]:
    """Returns the groups of --help with the texts of the man page, which says more."""
    items = [(from_tag(tag), from_roff(text)) for tag, text in read_man_section("GATEWAY OPTIONS")[1]]
    detailed = [Option(find(r"--[\w-]+", syntax)[0], syntax, text) for syntax, text in items]
    names = {title: {option.name for option in options} for title, options in serve.groups.items()}
    missing = set().union(*names.values()) - {option.name for option in detailed}
    if missing:
        raise Mismatch(f"cli/idem.1.in lacks an item for the gateway's {', '.join(missing)}")
    return {title: [option for option in detailed if option.name in group] for title, group in names.items()}


def read_gateway_lines(idem: pathlib.Path) -> list[Option]:
    """Returns the options that can be lines of idem.conf."""
    groups = read_gateway_options(parse_help(run_help(idem, "serve")))
    return sorted(option for title, options in groups.items() if title != "Options" for option in options)


def leave_lines_out(serve: Help, setup: Help) -> None:
    """gateway/settings.md explains the options that are lines of idem.conf."""
    groups = read_gateway_options(serve)
    serve.groups = {"Options": groups.pop("Options")}
    serve.notes = [note for note in serve.notes if note.startswith("Example")]
    lines = {option.name for options in groups.values() for option in options}
    setup.groups = {title: [option for option in options if option.name not in lines] for title, options in setup.groups.items()}


def link_terms(text: str) -> str:
    """Links each of TERMS and each directive to its explanation."""
    text = re.sub("|".join(rf"(?<!\w){term}\b" for term in TERMS), lambda term: f"[{term[0]}]({TERMS[term[0]]})", text)
    return re.sub(r"`(idempotency_\w+)[^`]*`", r"[\g<0>](gateway/settings.md#\1)", text)


def list_options(options: list[Option]) -> str:
    return bullets(f"{code(option.syntax)}: {link_terms(option.text)}" for option in options)


def describe_command(command: Help, shared: dict[str, list[Option]]) -> Iterator[str]:
    yield fence("text", "\n".join(command.usage))
    yield link_terms(from_plain(command.purpose))
    yield from (fence("sh by-hand", textwrap.dedent(note.partition("\n")[2])) for note in command.notes if note.startswith("Example"))
    own = {title: options for title, options in command.groups.items() if title not in shared}
    taken = []
    for title, whole in shared.items():
        options = command.groups.get(title, [])
        common = sorted(option.name for option in options if option in whole)
        if common:
            taken.append(SHARED[title][1] + (f" {codes(common)}" if len(common) < len(whole) else ""))
        if len(common) < len(options):
            own["Options"] = own.get("Options", []) + [option for option in options if option not in whole]
    for title, options in own.items():
        yield f"### {title}" if len(own) > 1 else ""
        yield list_options(options)
    if taken:
        yield f"Shared options: {'; '.join(taken)}."
    yield from (from_plain(USUAL_STATUS.sub("", note)) for note in command.notes if not note.startswith("Example"))


def describe_node_command() -> str:
    usage, commands, notes = find(r"^const HELP = `Usage: (.*?)`;", read("node/lib/cli.js"))[1].split("\n\n")
    parts = [fence("text", usage), from_plain(notes)]
    for text in re.split(r"\n(?=  \w)", commands):
        (syntax, purpose), *options = (re.split(r"  +", line.strip(), maxsplit=1) for line in text.splitlines())
        parts += [f"**{code(syntax)}**: {sentence(from_plain(purpose))}",
                  bullets(": ".join([code(option), *(from_plain(re.sub(r"{.*}", r"`\g<0>`", each)) for each in meaning)])
                          for option, *meaning in options)]
    return paragraphs(*parts)


def blocks(idem: pathlib.Path) -> dict[str, str]:
    summaries = dict(re.findall(r"^  ([a-z-]+) +(.*)", run_help(idem), re.M))
    commands = {name: parse_help(run_help(idem, name)) for name in summaries}
    leave_lines_out(commands["serve"], commands["setup"])
    shared = {title: commands[name].groups[title] for title, (name, _) in SHARED.items()}
    return {
        "commands": bullets(f"[`{name}`](#idem-{name}): {sentence(text)}" for name, text in summaries.items()),
        **{f"idem {name}": paragraphs(*describe_command(command, shared)) for name, command in commands.items()},
        **{title.lower(): list_options(options) for title, options in shared.items()},
        **{title.lower(): describe_man_section(title) for title in ("SIGNALS", "EXIT STATUS", "ENVIRONMENT")},
        "npx idem-middleware": describe_node_command(),
    }
