"""Applications on real frameworks, from tests/e2e/apps."""
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import types

import pytest

from .manual import find_recipe, read
from .ports import free_port
from .wait import wait_until

APPS = pathlib.Path(__file__).parents[1] / "apps"
LANGUAGES = {"py": "python", "sql": "sql"}


def read_application(name):
    """In a file of apps/, the comment "RECIPE NAME" stands for a recipe of the manual, and "EXAMPLE PATH" for a file of examples/."""
    text = re.sub(r"^\S+ RECIPE (\w+\.(\w+))\n", lambda found: find_recipe(LANGUAGES[found[2]], found[1]), (APPS / name).read_text(), flags=re.M)
    return re.sub(r"^\S+ EXAMPLE (\S+)\n", lambda found: read(f"examples/{found[1]}").removeprefix("<?php\n"), text, flags=re.M)


@pytest.fixture
def application(tmp_path):
    """Runs a file of apps/."""
    processes = []

    def start(name, fastcgi=False):
        path, port = tmp_path / name, free_port()
        path.write_text(read_application(name))
        if path.suffix == ".js":
            for file in APPS.glob("package*.json"):
                shutil.copy(file, tmp_path)
            subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=tmp_path, check=True)
        php = ["php-cgi", "-b"] if fastcgi else ["php", "-S"]
        command = {".py": [sys.executable], ".rb": ["ruby"], ".js": ["node"], ".php": [*php, f"127.0.0.1:{port}"]}
        process = subprocess.Popen([*command[path.suffix], path], cwd=tmp_path,
                                   env=dict(os.environ, PORT=str(port), NODE_PATH="/usr/share/nodejs"))
        processes.append(process)

        def listens():
            assert process.poll() is None
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        wait_until(listens, 120, name)
        return types.SimpleNamespace(port=port, process=process)

    yield start
    for process in processes:
        process.kill()
        process.wait()


def cookies(response):
    return [("Cookie", "; ".join(field.split(";")[0] for field in response.all("Set-Cookie")))]
