"""Projects for bundlers, and the server that Next.js builds from one."""
import contextlib
import os
import shutil
import subprocess
import types

from harness.node import find_modules
from harness.ports import free_port
from harness.wait import wait_until


def make_project(directory, files):
    """Bundlers do not follow a link out of their project."""
    shutil.copytree(find_modules(for_sweep=True)["NODE_PATH"], directory / "node_modules")
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


@contextlib.contextmanager
def start_next(home):
    port = free_port()
    path = home / f"{port}.log"
    environment = {**os.environ, "HOSTNAME": "127.0.0.1", "PORT": str(port), "STRIPE_WEBHOOK_SECRET": "whsec_test",
                   "IDEM_STORE_URI": "lmdb:keys?size=32m&timeout=10s"}
    with open(path, "wb") as log, subprocess.Popen(["node", "server.js"], cwd=home, stdout=log, stderr=log, env=environment) as server:
        try:
            wait_until(lambda: "Ready" in path.read_text(), 120)
            yield types.SimpleNamespace(port=port, home=home, process=server)
        finally:
            server.kill()
            print(path.read_text())
