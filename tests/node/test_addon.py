"""Repeats the quick tests of node/test with the packed package, which has the addon."""
import pathlib
import shutil

import pytest

from harness.gateway import BUILD, ROOT
from harness.node import run_node

pytestmark = pytest.mark.release

QUICK_TESTS = pathlib.Path(ROOT, "node/test")


@pytest.fixture(scope="module")
def tests(tmp_path_factory):
    root = tmp_path_factory.mktemp("packed")
    (root / "tests").symlink_to(f"{ROOT}/tests")
    shutil.copytree(f"{BUILD}/node/package", root / "node")
    return shutil.copytree(QUICK_TESTS, root / "node/test", ignore=shutil.ignore_patterns("node_modules"))


@pytest.mark.parametrize("name", sorted(path.name for path in QUICK_TESTS.glob("*.test.js")))
def test_on_the_memory_store(tests, name):
    run_node(tests / name)


def test_unusual_bodies(tests):
    run_node(tests / "bodies.test.js")


@pytest.mark.parametrize("store", ["lmdb", "redis", "postgres"])
def test_options_jobs_and_threads(tests, uri):
    assert "# pass 14\n" in run_node("--test-reporter=tap", tests / "api.test.js", STORE=uri)
