"""Installs npm packages as a lock file of a past day holds them: no dependency, however indirect, is newer than that day."""
import fcntl
import json
import pathlib
import shutil
import subprocess

from harness.gateway import BUILD

HERE = pathlib.Path(__file__).resolve().parent
A_YEAR_AGO, TODAY = DAYS = "2026-01-09", "2027-01-09"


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
