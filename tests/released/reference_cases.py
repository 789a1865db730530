"""What the release's reference pages show, but none of its recipes uses. test_programs.py runs this file in that release's tree."""
import pathlib
import re

import pytest

from harness.settings_page import ENTRIES, spellings
from machine import serve_check


def list_choices() -> list[str]:
    """Returns a line of idem.conf for each word of each setting that has a choice of words."""
    found = (re.fullmatch(r"([\w-]+) ([a-z\d.-]+(?:\|[a-z\d.-]+)+)", line) for entry in ENTRIES.values() for line in spellings(entry)[0])
    return [f"{choice[1]} {word}" for choice in found if choice for word in choice[2].split("|")]


@pytest.mark.parametrize("line", list_choices())
def test_a_line_is_taken(line: str, tmp_path: pathlib.Path) -> None:
    code, said = serve_check(line + "\n", tmp_path)
    assert code == 0, said
