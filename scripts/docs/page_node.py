"""Reads Node's options from the package's type declarations, for packages/options.md."""
import dataclasses
import re
from collections.abc import Iterator

from markup import from_plain
from source_text import find, read

DECLARATIONS = "node/index.d.ts"
COMMENT = r"/\*\*((?:(?!\*/).)*)\*/"


@dataclasses.dataclass
class Member:
    name: str
    type: str  # of a method: its parameters and its result
    text: str


def link_terms(text: str) -> str:
    """Links Idem's own terms, because a reader may land on any entry of the page."""
    codes = "|".join(re.findall(r'"([a-z-]+)"', find(r"^export type ProblemCode = ([^\n]*)", read(DECLARATIONS))[1]))
    text = re.sub(rf'(?<= )({codes})(?=[ .,])', r"[`\1`](reference/errors.md#\1)", text)
    text = re.sub(r"(?<=^With )(?:a|the) contract", r"[\g<0>](packages/options.md#contract)", text)
    return re.sub(r"\bin doubt\b", "[in doubt](operate/doubts.md)", text, count=1)


def from_comment(comment: str) -> str:
    return link_terms(from_plain(re.sub(r"^ *\* ?", "", comment, flags=re.M), keep_quotes=True))


def parse_members(body: str, prefix: str = "") -> Iterator[Member]:
    # A declaration ends at a semicolon, unless the next line is inside its braces.
    member = rf"^  (?:{COMMENT}\n  )?(?:static |readonly )?(?!private )(\w+)(?:\??: )?(.*?);\n(?!   |  }})"
    for comment, name, kind in re.findall(member, body, re.M | re.S):
        if kind.startswith("{\n"):
            yield from parse_members(kind.replace("\n  ", "\n"), f"{prefix}{name}.")
        else:
            yield Member(prefix + name, " ".join(kind.split()), from_comment(comment))


def read_members(owner: str) -> list[Member]:
    return list(parse_members(find(rf"^export (?:interface|class) {owner}\b[^\n]*\n(.*?)^}}", read(DECLARATIONS))[1]))


def heading_of(option: str) -> str:
    """Returns max-body for maxBody, max_body and MaxBody."""
    return re.sub(r"_|(?<=[a-z])(?=[A-Z])", "-", option).lower()
