"""Finds texts in the sources."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]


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
