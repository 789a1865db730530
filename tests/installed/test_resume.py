"""The release check goes on where it was, until the product changes."""
import re
import shutil
import subprocess
import sys

import pytest

from prefix import ROOT

GOALS = '''
def list_steps(build, tiers):
    return [Step("python", "pytest", ["tests/test_it.py"]), Step("shell", "command", ["sh", "-c", "echo shell >> build/ran"])]
'''
TESTS = '''
import pytest

@pytest.mark.parametrize("name", ["good", "bad"])
def test_it(name):
    with open("build/ran", "a") as file:
        print(name, file=file)
    assert name == "good"
'''
SHARED_FIXTURE = '''
import pytest

@pytest.fixture(scope="session")
def alerts():
    yield (found := [])
    assert not found

def test_crash(alerts): alerts.append("crash")
def test_last(alerts): pass
'''


@pytest.mark.release
def test_only_what_has_not_passed_with_this_product_runs(tmp_path, capfd):
    for folder in ("scripts", "tests", "build"):
        (tmp_path / folder).mkdir()
    for name in ("test.py", "resume.py"):
        shutil.copy(ROOT / "scripts" / name, tmp_path / "scripts")
    (tmp_path / "tests/e2e").symlink_to(ROOT / "tests/e2e")
    (tmp_path / "scripts/build.py").symlink_to(shutil.which("true"))
    for name, text in {"scripts/parts.py": (ROOT / "scripts/parts.py").read_text("utf-8") + GOALS,
                       "scripts/targets.py": "def plan_build(*_): return []",
                       "tests/test_it.py": TESTS, "build/build.ninja": "", ".gitignore": "build", "idem.c": "old"}.items():
        (tmp_path / name).write_text(text, "utf-8")
    subprocess.run(["git", "init", "-q", tmp_path], check=True)

    def check(tier="release"):
        (tmp_path / "build/ran").write_text("")
        status = subprocess.call([sys.executable, "scripts/test.py", "--resume", f"--tier={tier}", "build"], cwd=tmp_path)
        return status, sorted((tmp_path / "build/ran").read_text().split())

    assert check() == (1, ["bad", "good", "shell"])
    assert check() == (1, ["bad"])
    (tmp_path / "tests/test_it.py").write_text(TESTS.replace('== "good"', ""))
    capfd.readouterr()
    assert check() == (0, ["bad"])
    assert re.search(r"minutes +of CPU\n(  (python|shell) +[\d.]+ +[\d.]+\n){2}\n1 passed, 0 failed\n$", capfd.readouterr().out)
    assert check() == (0, [])
    assert check("sweep") == (0, ["bad", "good", "shell"])
    (tmp_path / "idem.c").write_text("new")
    assert check() == (0, ["bad", "good", "shell"])

    (tmp_path / "idem.c").write_text("crashing")
    (tmp_path / "tests/test_it.py").write_text(SHARED_FIXTURE)
    assert [check()[0], check()[0]] == [1, 1]
