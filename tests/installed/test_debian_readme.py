"""The README's two commands on a minimal Debian."""
import re

import pytest

from fresh import commands

pytestmark = pytest.mark.release


@pytest.mark.parametrize("suite, name, order", [("trixie", "new", list), pytest.param("bookworm", "root", reversed, marks=pytest.mark.sweep)],
                         ids=["trixie", "bookworm"])
def test_they_pass_and_enable_no_service(newcomer, suite, name, order):
    person = newcomer(suite, name)
    before = person.services()
    printed = {line.split()[1]: person(line) for line in order(commands("README.md", "make demo").splitlines())}

    progress, story = printed["demo"].split("1. Without Idem")
    assert progress.count("\n") < 20 and "Idempotent-Replayed: true" in story and "The account has 9000." in story
    assert printed["test"].count("\n") < 40 and re.search(r"^\d{4,} passed, 0 failed$", printed["test"], re.M)
    assert person.services() == before
