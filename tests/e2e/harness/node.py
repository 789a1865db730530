"""Services behind the Node package, which `make npm` has built. Their programs are in tests/node/app."""
import fcntl
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import zlib

from . import level
from .client import Http1
from .gateway import BUILD, ROOT
from .ports import free_port
from .wait import wait_until

APP = pathlib.Path(ROOT, "tests/node/app")
PAGES = ("../README", "node", "nextjs", "frameworks", "node-operate", "jobs", "bullmq", "transactions")
EXAMPLES = {name: text for page in PAGES for name, text in
            re.findall(r"^```\w+ recipe (\S+)\n(.*?)^```", pathlib.Path(ROOT, f"docs/{page}.md").read_text("utf-8"), re.M | re.S)}
FORMS = ["express4", "express5", "route", "fastify"]
SWEEP_FORMS = ["nest", "nest-fastify"]
WASM = {"IDEM_ENGINE": "wasm"}


@functools.cache
def find_modules(for_sweep=False):
    """Installs the frameworks once for all parts, and returns the environment in which programs find them and our packages."""
    lock = (APP / "package-lock.json").read_text()
    # In the build of a release, its own copy of this function installs other packages, too.
    home = pathlib.Path(BUILD, "node-tests" + "-sweep" * for_sweep + f"-{zlib.crc32(lock.encode())}" * ("IDEM_RELEASE" in os.environ))
    assert pathlib.Path(BUILD, "node/package/index.js").exists(), 'run "make npm" first'
    version = subprocess.check_output(["node", "-p", "process.versions.node"], text=True).strip()
    assert int(version.split(".")[0]) >= 20, f'these tests need Node 20 or later, not {version}: "scripts/server node-20 DIRECTORY" fetches it'
    home.mkdir(exist_ok=True)
    with open(home / "installed", "a+", encoding="utf-8") as stamp:
        fcntl.flock(stamp, fcntl.LOCK_EX)
        stamp.seek(0)
        if stamp.read() != lock:
            for file in APP.glob("package*.json"):
                shutil.copy(file, home)
            subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit", "--include=dev" if for_sweep else "--omit=dev"],
                           cwd=home, check=True)
            (home / "node_modules/idem-middleware").symlink_to("../../node/package")
            (home / "node_modules/idem-transaction").symlink_to(pathlib.Path(ROOT, "helpers/node"))
            stamp.truncate(0)
            stamp.write(lock)
    return {**os.environ, "NODE_PATH": str(home / "node_modules")}


def run_node(*words, timeout=300, for_sweep=False, **environment):
    done = subprocess.run(["node", *words], cwd=APP, env={**find_modules(for_sweep), **environment},
                          capture_output=True, text=True, timeout=timeout, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class NodeService:
    """config: see service.js."""

    def __init__(self, directory, form, uri, program="service.js", environment=(), **config):
        self.directory, self.port = pathlib.Path(tempfile.mkdtemp(dir=directory)), free_port()
        self.config = {"form": form, "uri": uri, "port": self.port, "options": {}, "routes": {}, **config}
        self.config["options"] = {**level.settings(), **self.config["options"]}
        self.program, self.environment, self.process = APP / program, dict(environment), None

    def start(self):
        (self.directory / "log").unlink(missing_ok=True)
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "node", self.program, json.dumps(self.config)], cwd=self.directory,
                                            env={**find_modules(self.config["form"] in SWEEP_FORMS), **self.environment}, stdout=log, stderr=log)
        wait_until(lambda: self.said().count("ready\n") == self.config.get("workers", 1) or self.process.poll() is not None, 120, "the service")
        assert self.process.poll() is None, self.said()
        return self

    def stop(self):
        self.process.kill()
        self.process.wait()

    def said(self):
        return (self.directory / "log").read_text(errors="replace")

    def noted(self, name):
        """The whole lines of "ledger", "ended", "outer", "stopping", "events" or "warnings"."""
        path = self.directory / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def warnings(self):
        return {warning["code"] for warning in self.noted("warnings")}

    def count(self):
        return len(self.noted("ledger"))

    def open(self):
        (self.directory / "gate").touch()

    def forget(self):
        for name in ("gate", "ledger", "ended", "outer", "events", "warnings"):
            (self.directory / name).unlink(missing_ok=True)

    def send(self, target, key, caller="alice", headers=(), **more):
        client = Http1(self.port, timeout=60)
        client.send(target, key, headers=[("Authorization", caller), ("Content-Type", "application/json"), *headers], **more)
        return client

    def post(self, *what, **more):
        with self.send(*what, **more) as client:
            return client.read()
