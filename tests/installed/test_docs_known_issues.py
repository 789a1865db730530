"""A row of the page of known issues must not outlive its fault, so each harmful one names the test that shows it."""
import re

import pytest

from harness.manual import ROOT, pages, read


def list_rows(heading):
    section = read("docs/reference/known-issues.md").split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^\| .*", section, re.M)[1:]


def assert_names_tests(text):
    named = re.findall(r"<!-- (\S+)::(\w+) -->", text)
    assert named, text
    for file, test in named:
        assert re.search(rf"^(def|func) {test}\(", (ROOT / file).read_text("utf-8"), re.M), (file, test)


@pytest.mark.parametrize("heading", ["Work runs twice", "Work is lost, or data is disclosed"])
def test_each_harmful_issue_names_a_test_that_exists(heading):
    rows = list_rows(heading)
    assert rows
    for row in rows:
        assert_names_tests(row)


def test_the_tests_that_any_page_names_exist():
    assert_names_tests("".join(map(read, pages())))
