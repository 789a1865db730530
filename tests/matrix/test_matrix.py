"""The guides' production setup works under every server. Each row runs with and without Idem, and only differences count.

The version chooses the rows, unless IDEM_TEST_SEED is set. A row's name lists its circumstances in the order of rows.Row.
"""
import re

import pytest

from harness.manual import find_text

from known import KNOWN, find_excused_rules
from rows import HANG_UP, JOBS, NODE, PYTHON, cover_pairs, list_worst
from story import play

pytestmark = pytest.mark.release

# How often a row is played if the server fails in the same way without Idem, and how often it gets the chance to do so.
TRIES = 3

# each server's exit status after a faultless day without Idem
usual_statuses = {}


def choose_rows(values):
    worst = [row for row in list_worst() if row.server in values.server]
    return pytest.mark.parametrize("row", dict.fromkeys([*worst, *cover_pairs(values)]), ids="-".join)


@pytest.fixture
def run(tmp_path_factory):
    def run_once(row, *, has_idem, excused=()):
        folder = tmp_path_factory.mktemp("with" if has_idem else "without")
        result = play(row, folder, has_idem=has_idem, excused=excused)
        print(f"---- {folder}: {result}\n{(folder / 'log').read_text(errors='replace')[-6000:]}")
        return result

    return run_once


def happens_without_idem(row, run, result):
    for _ in range(TRIES):
        plain = run(row, has_idem=False)
        if isinstance(plain, int):
            usual_statuses[row.server] = plain
        if plain == result:
            return True
    return False


def compare(row, run):
    """A server has races of its own. A day that fails as it does without Idem proves nothing, so it is repeated."""
    for _ in range(TRIES):
        result = run(row, has_idem=True, excused=find_excused_rules(row))
        if result == usual_statuses.get(row.server):
            return
        assert happens_without_idem(row, run, result), f"only with Idem: {result}"
        if isinstance(result, int):
            return
    pytest.fail(f"the row always fails, even without Idem: {result}")


@choose_rows(PYTHON)
def test_python(row, run):
    compare(row, run)


def test_python_finishes_a_request_whose_client_has_left_gunicorns_asgi_worker(run):
    compare(HANG_UP, run)


@pytest.mark.parametrize("issue", KNOWN.values(), ids=KNOWN)
def test_python_still_has_its_known_issue(issue, run):
    assert find_text(re.escape(issue.explanation))
    assert any(str(run(issue.example, has_idem=True)).startswith(issue.rule) for _ in range(TRIES))


@choose_rows(JOBS)
def test_jobs(row, run):
    compare(row, run)


@choose_rows(NODE)
def test_node(row, run):
    compare(row, run)
