"""The programs of apps/clients, which use unmodified packages from npm."""
import contextlib
import functools
import json
import shutil
import subprocess

from .apps import APPS


@functools.cache
def installed(base):
    """A copy of the folder with its packages, made once under base."""
    directory = shutil.copytree(APPS / "clients", base / "clients")
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=directory, check=True)
    return directory


@contextlib.contextmanager
def commands(tmp_path_factory, name):
    """Runs a program that uses commands.mjs. Yields a function that sends one command and returns its result."""
    with subprocess.Popen(["node", installed(tmp_path_factory.getbasetemp()) / name], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def call(command, **options):
            print(json.dumps([command, options]), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield call
