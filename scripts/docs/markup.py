"""Writes Markdown that GitHub and MkDocs show alike."""
import re
from collections.abc import Iterable, Sequence

from source_text import Mismatch

CODE = re.compile(r"""
    `[^`]*` | \["[^]]*\] | "[^"]*" | (?<!\w)'[^']+'(?!\w)           # quoted
  | (?<![\w-])--[a-z][\w-]*                                        # an option, and its value
    (?:\ '[^']+' | (?:\ \w+)?=(?:\.\.\.|[\w/]+) | \ \d(?:\.\d)?\b | \ [A-Z]+\b)?
  | \b(?:https?|grpcs?|lmdb):[^\s,)]*(?:[^\s,).]|\.\.\.)            # a URI
  | \b[\w.]+\([^()]*\)                                              # a call
  | \b(?:settings|req)\.\w+ | \$[\w…]+ | \??\b\w+_\w+(?:=\w+)?      # a name
  | \b[a-z]{2,}[A-Z][a-z]\w* | \bundefined\b | \bidem\ (?:serve|list|init)\b
  | \{\{\w+\}\} | [\w-]*\*
""", re.X)


def code(text: str) -> str:
    return f"`{text}`"


def codes(texts: Iterable[str]) -> str:
    return ", ".join(map(code, texts))


def anchor(name: str) -> str:
    """Lets a link lead to a row of a table."""
    return f'<a id="{name}"></a>'


def from_plain(text: str, keep_quotes: bool = False) -> str:
    """Marks the code in a message or a comment, and links the pages that it names."""
    def mark(found: re.Match[str]) -> str:
        word = found[0]
        is_quoted = word[0] == "`" or (word[0] == '"' and len(word) > 2 and not keep_quotes)
        return code(word[1:-1] if is_quoted else word)

    text = CODE.sub(mark, " ".join(text.split()))
    text = re.sub(r"\bexamples/[\w/-]+\.\w+", r"[\g<0>](../\g<0>)", text)
    return re.sub(r"\b(?:docs/)?((?:[a-z]+/)?([a-z-]+)\.md)(?: in the manual)?", lambda page: f"[{page[2].capitalize()}]({page[1]})", text)


def paragraphs(*texts: str) -> str:
    return "\n\n".join(text for text in texts if text)


def bullets(items: Iterable[str]) -> str:
    return "\n".join(f"* {item}" for item in items)


def fence(kind: str, text: str) -> str:
    return f"```{kind}\n{text}\n```"


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        if any("|" in cell for cell in cells):
            raise Mismatch(f'GitHub and MkDocs have no common way to show "|" in a table: {cells}')
        return f"| {' | '.join(cells)} |"

    return "\n".join([line(head), "|---" * len(head) + "|", *map(line, rows)])
