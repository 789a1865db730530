"""Installs packages as a lock file of a past day holds them: no dependency, however indirect, is newer than that day, except for FIRST_DAYS."""
import datetime
import fcntl
import functools
import json
import os
import pathlib
import shutil
import subprocess
import tomllib

import pytest

from harness.gateway import BUILD
from harness.python_package import find_bare_python, install

HERE = pathlib.Path(__file__).resolve().parent
# Add a day each half year.
DAYS = "2024-01-01", "2024-07-01", "2025-01-01", "2025-07-01", "2026-01-01", "2026-07-01", "2027-01-01"
# The releases of an earlier day do not run on Python 3.15, or have no wheel for it.
FIRST_DAYS = {"sqlalchemy": "2025-07-01"} | dict.fromkeys(
    "asyncpg greenlet httptools markupsafe orjson psycopg psycopg-binary pydantic pydantic-core pyyaml rpds-py "
    "typing-extensions typing-inspection ujson uvloop watchfiles".split(), "2027-01-01")


def list_cases(samples, in_ci):
    """Pairs each day with each sample. The release check gets the cases that are not named for CI."""
    return [pytest.param(day, name, marks=() if f"{day}-{name}" in in_ci else pytest.mark.release) for day in DAYS for name in samples]


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=900, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_once(name, *command):
    """Returns a folder of the build in which this command has run."""
    folder = pathlib.Path(BUILD, "trees", name).resolve()
    folder.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.installed", "a+", encoding="utf-8") as stamp:
        fcntl.flock(stamp, fcntl.LOCK_EX)
        stamp.seek(0)
        if stamp.read() != " ".join(command):
            stamp.truncate(0)
            shutil.rmtree(folder)
            folder.mkdir()
            run(*command, cwd=folder)
            stamp.write(" ".join(command))
    return folder


def install_node(name, day, packages):
    """Returns a project with these packages, and the files of node/. Idem is a copy, because a link would not find the project's pg."""
    project = run_once(f"{name}-{day}", "npm", "install", "--prefix=.", f"--before={day}", "--ignore-scripts", "--legacy-peer-deps",
                       "--prefer-offline", "--no-audit", "--no-fund", *packages.split())
    package = project / "node_modules/idem-middleware"
    shutil.rmtree(package, ignore_errors=True)
    run(HERE.parents[1] / "node/prepare.py", package)  # That is the guide's package, which has no addon.
    shutil.copytree(HERE / "node", project, dirs_exist_ok=True)
    return project


def read_node_version(project, package):
    version = json.loads((project / "node_modules" / package / "package.json").read_bytes())["version"]
    return tuple(map(int, version.split(".")[:2]))


@functools.cache
def find_uv():
    return install(os.path.abspath(f"{BUILD}/trees/uv"), HERE / "requirements.txt") + "/bin/uv"


def spell_uv(action, day):
    later = (f"--exclude-newer-package={name}={first}T00:00:00Z" for name, first in FIRST_DAYS.items() if first > str(day))
    return find_uv(), "pip", action, "--quiet", f"--python={find_bare_python()}", f"--exclude-newer={day}T00:00:00Z", *later, "--only-binary=:all:"


def install_python(day, packages):
    """Returns a folder for Python's path."""
    return run_once(f"python-{day}", *spell_uv("install", day), "--target=.", *packages.split())


def switch_to_release(folder, requirement, packages):
    """Gives the folder the tree of the day after a release. Unchanged packages stay, and need not be compiled again."""
    lock = run(*spell_uv("compile", datetime.date.today() + datetime.timedelta(days=1)), "--no-deps", "--format=pylock.toml", "-", input=requirement)
    (release,) = tomllib.loads(lock)["packages"]
    day = release["wheels"][0]["upload-time"].date() + datetime.timedelta(days=1)
    pins = run(*spell_uv("compile", day), "-", input="\n".join([requirement, *packages.split()]))
    run(*spell_uv("sync", day), f"--target={folder}", "-", input=pins)
