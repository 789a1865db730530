"""The files below tests/ keep the order that tests/README.md describes."""
import re

from fences import ROOT

TESTS = ROOT / "tests"


def test_no_file_imports_from_a_test_file():
    imports = [f"{path.relative_to(ROOT)}: {line.strip()}" for path in sorted(TESTS.rglob("*.py"))
               for line in path.read_text("utf-8").splitlines() if re.match(r"\s*(from|import) [\w., ]*\btest_", line)]
    assert imports == [], "move what tests share to tests/e2e/harness, or to a plain module beside them"
