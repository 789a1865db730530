"""Installs the libraries that the programs in jobs/ and in examples/jobs/ need."""

import functools
import os
import pathlib
import shutil
import subprocess

from harness.gateway import BUILD, ROOT
from harness.python_package import find_package, install

PROGRAMS = pathlib.Path(ROOT, "tests/packages/jobs")
EXAMPLES = pathlib.Path(ROOT, "examples/jobs")


@functools.cache
def find_python():
    return install(f"{BUILD}/python-tests/jobs", PROGRAMS / "requirements.txt") + "/bin/python"


@functools.cache
def copy_for_node(base):
    """Copies PROGRAMS and EXAMPLES into one folder under `base`, installs their npm packages, and returns the path."""
    home = shutil.copytree(PROGRAMS, base / "jobs")
    shutil.copytree(EXAMPLES, home, dirs_exist_ok=True)
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=home, check=True)
    (home / "node_modules/idem-middleware").symlink_to(pathlib.Path(BUILD, "node/package").resolve(strict=True))
    return home


def make_environment(uri, **more):
    return {**os.environ, "PYTHONPATH": find_package(), "IDEM_STORE_URI": uri, **more}
