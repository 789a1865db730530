"""Each warning of Node and the adapter is printed, can be silenced, and ends with its cure."""
import contextlib
import pathlib
import re
import tempfile

import pytest

from harness.gateway import ROOT
from program_cases import CASES
from program_run import Case, Run
from warning_cases import choose, read_table

pytestmark = pytest.mark.as_written

# These come from the small stores of the cases.
USUAL = {"node": {"store-too-small", "memory-store"}, "adapter": {"store-too-small"}}
# Only Python or Go raise these, or they take long. The tests of the packages have them.
ELSEWHERE = {"CHECK_SKIPPED", "COMMIT_UNDONE", "DOUBT_FOUND", "INSTALL_ORDER"}


def list_cures() -> set[tuple[str, str]]:
    """Returns each row's name with each host that has a cure there. It reads the source, because tests are also collected without a build."""
    rows = pathlib.Path(ROOT, "src/warnings/warnings.def").read_text("utf-8").split("\nWARNING(")[1:]
    return {(row.partition(",")[0], kind) for row in rows for kind in USUAL if re.search(rf"\.({kind}|embedded) =", row)}


CURES = list_cures()
TRIALS = [(case, kind) for case in CASES for kind in USUAL if (case.row, kind) in CURES and case.only in ("", kind)]


def test_every_row_has_a_case_for_each_of_its_hosts() -> None:
    expected = {(row["name"], kind) for row in read_table("warnings") for kind in USUAL if kind in row or "embedded" in row}
    expected -= {(name, "node") for name in ELSEWHERE}
    assert {(case.row, kind) for case, kind in TRIALS} == expected
    assert {case.row for case in CASES} == {name for name, _ in expected}


@pytest.mark.release
@pytest.mark.parametrize("case, kind", TRIALS, ids=lambda value: getattr(value, "row", value))
def test_a_warning_is_printed_silenced_and_cured(nginx, tmp_path: pathlib.Path, case: Case, kind: str) -> None:
    (row,) = [row for row in read_table("warnings") if row["name"] == case.row]
    code = row.get(f"{kind}_code", row["code"])

    def play(*silenced: str, is_cured: bool = False) -> tuple[list[tuple[str, str]], str]:
        codes = [*USUAL[kind] - {code}, *choose(case.also, is_cured).split(), *silenced]
        with contextlib.ExitStack() as cleanup:
            run = Run(case, kind, codes, is_cured, pathlib.Path(tempfile.mkdtemp(dir=tmp_path)), nginx, cleanup)
            for step in case.steps:
                run.take(step)
            return run.read_warnings(), run.last_answer

    warnings, _ = play()
    assert {found for found, _ in warnings} == {code}
    assert play(code)[0] == []
    assert play(is_cured=True) == ([], case.ends if case.steps else "")

    says = case.says.split(" | ")[0 if kind == "node" else -1]
    pieces = re.split(r"{\w+}", row.get(kind, row.get("embedded")))
    assert any(all(words in line for words in (says, *pieces)) for _, line in warnings), warnings
