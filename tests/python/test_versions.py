"""Repeats the quick tests of python/tests with the wheel's files, the newest and the oldest frameworks, and real stores."""

import pathlib

import pytest

from harness.gateway import BUILD
from harness.python_jobs import QUICK_TESTS, both_versions, run_python
from harness.python_package import find_package, install

pytestmark = pytest.mark.release
PYTEST = "-m", "pytest", "-q", "-p", "no:cacheprovider", "-o", "pythonpath="
NEED_EXTENSIONS = {"test_flask_schemas.py"}  # extensions/with_flask_schemas.py tries those libraries with the wheel's files.
NEED_NEWEST = {"test_traces.py", "test_django_csp.py"}  # The oldest list has no OpenTelemetry, and Django 5.


@both_versions
def test_on_the_memory_store(versions):
    ignored = NEED_EXTENSIONS | (NEED_NEWEST if versions == "oldest" else set())
    run_python(*PYTEST, QUICK_TESTS, *(f"--ignore={QUICK_TESTS / name}" for name in ignored), versions=versions, timeout=850)


@pytest.mark.parametrize("store, versions", [("redis", "newest"), ("postgres", "oldest"), pytest.param("postgres", "newest", marks=pytest.mark.sweep)])
def test_once_on_a_server(uri, versions):
    run_python(*PYTEST, QUICK_TESTS / "test_once.py", versions=versions, STORE=uri)


def test_a_websocket_stops_no_fastapi_between_the_oldest_and_the_newest():
    home = install(f"{BUILD}/python-tests/fastapi-0.143", "tests/python/requirements-fastapi-0.143.txt")
    (packages,) = pathlib.Path(home).glob("lib/*/site-packages")
    run_python(*PYTEST, QUICK_TESTS / "test_advice.py", "-k", "included_router", PYTHONPATH=f"{packages}:{find_package()}")
