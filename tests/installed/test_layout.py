"""The files below tests/ keep the order that tests/README.md describes."""
import re

from harness.manual import ROOT, read

TESTS = ROOT / "tests"


def test_no_file_imports_from_a_test_file():
    imports = [f"{path.relative_to(ROOT)}: {line.strip()}" for path in sorted(TESTS.rglob("*.py"))
               for line in path.read_text("utf-8").splitlines() if re.match(r"\s*(from|import) [\w., ]*\btest_", line)]
    assert imports == [], "move what tests share to tests/e2e/harness, or to a plain module beside them"


def test_the_readme_names_every_folder():
    folders = {path.parent for pattern in ("*/*.*", "e2e/*/*.*") for path in TESTS.glob(pattern) if path.suffix in (".c", ".py")}
    page = read("tests/README.md")
    assert [folder for folder in sorted(folders) if not re.search(rf"`(e2e/)?{folder.name}/`", page)] == []
