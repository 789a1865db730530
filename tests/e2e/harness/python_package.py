"""The Python package, and interpreters that have the frameworks. tests/python has their lists."""
import contextlib
import fcntl
import functools
import pathlib
import subprocess

from .gateway import BUILD, ROOT

HOME = pathlib.Path(BUILD, "python-tests")


@contextlib.contextmanager
def locked(name):
    HOME.mkdir(exist_ok=True)
    with open(HOME / f"{name}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@functools.cache
def pack():
    """Does what `make wheel` does. Returns the paths of the source distribution and the wheel."""
    with locked("package"):
        subprocess.run(["scripts/build.py", BUILD, "python/engine.c"], cwd=ROOT, check=True)
        return subprocess.check_output(["python/pack", BUILD], cwd=ROOT, text=True).splitlines()[-2:]


def find_package():
    """Returns the directory for PYTHONPATH."""
    pack()
    return str(pathlib.Path(BUILD, "python/package"))


@functools.cache
def find_python(which):
    """Installs the "newest" or the "oldest" frameworks once for all parts, and returns the interpreter that has them."""
    with locked(which):
        subprocess.run(["scripts/venv", f"tests/python/requirements-{which}.txt", HOME / which], cwd=ROOT, check=True)
    return str(HOME / which / "bin/python")
