"""Runs the tests in extensions/, which need the libraries of requirements-extensions.txt in their own process."""

import pathlib

import pytest

from harness.python_jobs import run_python
from harness.python_package import find_package

pytestmark = pytest.mark.release
HERE = pathlib.Path(__file__).parent


def test_the_recipes_work_and_mistakes_are_reported():
    files = sorted(HERE.glob("extensions/with_*.py"))
    environment = {"FORM": "view", "DATABASE": "", "PYTHONPATH": f"{find_package()}:{HERE}"}
    run_python("-m", "pytest", "-q", "--tb=short", "--noconftest", *files, versions="extensions", **environment)
