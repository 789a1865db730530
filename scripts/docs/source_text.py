"""Finds texts in the sources."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
LITERAL = r'"(?:[^"\\]|\\.)*"'
# Adjacent string literals of C, or the names that stand for them.
STRING = rf"(?:(?:{LITERAL}|\w+\b)\s*)+"


class Mismatch(Exception):
    """A source or a page does not have the expected form."""


def read(path: str) -> str:
    return (ROOT / path).read_text("utf-8")


def find(pattern: str, text: str) -> re.Match[str]:
    """In the pattern, "." also matches a line break, and "^" the start of any line."""
    found = re.search(pattern, text, re.M | re.S)
    if found is None:
        raise Mismatch(f"nothing matches {pattern} in the text that begins with {text[:70]!r}")
    return found


def find_rows(pattern: str, text: str, count: int) -> list[tuple[str, ...]]:
    """The caller counts the rows in a simpler way, so that a row of a new form cannot be left out unnoticed."""
    rows = [row.groups("") for row in re.finditer(pattern, text, re.M | re.S)]
    if not rows or len(rows) != count:
        raise Mismatch(f"{pattern} matches {len(rows)} of {count} rows in the text that begins with {text[:70]!r}")
    return rows


class CSource:
    def __init__(self, *paths: str) -> None:
        self.text = "".join(map(read, paths)).replace("\\\n", "")

    def array(self, name: str) -> str:
        """Returns what is between the braces of its initializer."""
        return find(rf"\b{name}\[\w*\] = {{(.*?)}};$", self.text)[1]

    def strings(self, array: str) -> list[str]:
        return [self.string(literal) for literal in re.findall(LITERAL, self.array(array))]

    def string(self, expression: str) -> str:
        """Returns the value of a match of STRING."""
        value = ""
        for token in re.findall(rf"{LITERAL}|\w+", expression):
            if token.startswith('"'):
                value += re.sub(r'\\(["\\])', r"\1", token[1:-1])
            else:
                value += self.string(find(rf"(?:#define {token}\s|char {token}\[\] =)([^\n]*)", self.text)[1].split("/*")[0])
        return value
