"""Each test runs in exactly one tier, and the manual names the parts that there are."""
import itertools
import re
import subprocess
import sys

import pytest

from harness.manual import ROOT, read

sys.path.append(str(ROOT / "scripts"))

from parts import TIERS, list_steps, list_tools, select_marks

SAMPLE = """
import pytest

@pytest.mark.parametrize("case", ["first", "second"])
def test_plain(case): pass

@pytest.mark.ci
@pytest.mark.parametrize("case", ["small", pytest.param("large", marks=pytest.mark.release), pytest.param("huge", marks=pytest.mark.sweep)])
def test_marked(case): pass
"""
SCENARIOS = """
import pytest

def test_once(): pass

@pytest.mark.each_store
def test_repeated(): pass

@pytest.mark.each_store("release")
def test_repeated_later(): pass

@pytest.mark.server_only
def test_on_a_server(): pass
"""


def collect(directory, text, *options):
    (directory / "test_sample.py").write_text(text, "utf-8")
    (directory / "conftest.py").symlink_to(ROOT / "tests/e2e/conftest.py")
    return subprocess.run([sys.executable, "-m", "pytest", "-c", ROOT / "tests/pytest.ini", "--rootdir=.", "--confcutdir=.", "--collect-only", "-q", *options],
                          cwd=directory, capture_output=True, text=True, check=False)


def list_names(done):
    return " ".join(re.findall(r"::test_(\S+)", done.stdout))


@pytest.mark.parametrize("tiers, first, expected", [
    (["test"], "test", "plain[first] plain[second]"),
    (["ci"], "test", "marked[small]"),
    (["release", "sweep"], "test", "marked[large] marked[huge]"),
    (["ci"], "ci", "plain[first] plain[second] marked[small]"),
])
def test_the_last_mark_decides_and_no_test_is_lost(tmp_path, monkeypatch, tiers, first, expected):
    monkeypatch.setenv("IDEM_STORE", "memory")
    assert list_names(collect(tmp_path, SAMPLE, *select_marks(tiers, first))) == expected


@pytest.mark.parametrize("store, tier, expected", [
    ("memory", "test", "once repeated repeated_later"),
    ("redis", "test", "repeated on_a_server"),
    ("postgres", "release", "repeated_later"),
])
def test_a_scenario_is_repeated_over_other_stores_only_if_it_says_so(tmp_path, monkeypatch, store, tier, expected):
    monkeypatch.setenv("IDEM_STORE", store)
    assert list_names(collect(tmp_path, SCENARIOS, *select_marks([tier]))) == expected


@pytest.mark.parametrize("test", ["def test_it(browser): pass", "@pytest.mark.root\ndef test_it(): pass"], ids=["browser", "root"])
def test_a_scenario_that_make_test_cannot_run_needs_a_mark(tmp_path, test):
    done = collect(tmp_path, f"import pytest\n{test}\n")
    assert done.returncode != 0 and 'give it the mark "ci" or "release"' in done.stderr


def list_all_steps():
    return list(itertools.chain(*(list_steps("/build", [tier]) for tier in TIERS), list_tools("/build")))


def test_each_file_of_tests_belongs_to_a_part():
    named = {word for step in list_all_steps() for word in step.arguments}
    files = [path.relative_to(ROOT) for pattern in ("tests/*/test_*.py", "tests/e2e/*/test_*.py") for path in ROOT.glob(pattern)]
    assert len(files) > 200 and [file for file in files if named.isdisjoint(map(str, file.parents))] == []


def test_the_readme_names_each_part():
    page = read("tests/README.md")
    assert sorted({step.part for step in list_all_steps() if f"`{step.part}`" not in page}) == []
