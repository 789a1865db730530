"""The adapters for Gin and Echo that users pasted from the manuals of 0.7.0 to 0.9.0 work with today's Go module.

Each adapter and its tests come from the release's commit. Only a reworded message is replaced in the tests.
The adapters of 0.8.0 are those of 0.9.0.
"""
import shutil
import subprocess

import pytest

from harness.go_service import GO, MODULE, SOURCES, find_environment
from quotes import replace_quotes
from releases import RELEASES, git, require_history, run

require_history()


@pytest.mark.parametrize("version", ["0.7.0", "0.9.0"])
@pytest.mark.parametrize("framework", ["gin", "echo4", "echo5"])
def test_a_pasted_adapter_passes_the_tests_of_its_release(tmp_path, version, framework):
    run("tar", "-x", "-C", tmp_path, input=git("archive", f"{RELEASES[version]}:tests/go", "recipes/checks", f"recipes/{framework}"))
    if framework == "gin":
        replace_quotes(tmp_path, {"recipes/gin/guard_test.go": {"put the guard before it": "put the guard before the code that writes"}})
    for name in ("go.mod", "go.sum"):  # Use the current versions of the dependencies, which are already compiled.
        shutil.copy(SOURCES / name, tmp_path)
    (tmp_path / "go.work").write_text(f'go 1.26.0\nuse .\nreplace idem.invalid/middleware/idem => "{MODULE.resolve()}"\n')
    done = subprocess.run([GO, "test", "-race", "-count=1", "-vet=off", "-v", "-skip=UnderLoad", f"./recipes/{framework}"], cwd=tmp_path,
                          env={**find_environment(), "GOWORK": str(tmp_path / "go.work")}, capture_output=True, text=True, check=False)
    assert done.returncode == 0 and "--- PASS: TestTheRecipe" in done.stdout and "--- SKIP" not in done.stdout, done.stdout + done.stderr
