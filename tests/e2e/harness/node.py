"""Services behind the Node package, which `make npm` has built. Their programs are in tests/node/app."""
import fcntl
import functools
import os
import pathlib
import re
import shutil
import subprocess

from .application import Application
from .gateway import BUILD, ROOT
from .manual import find_recipes

APP = pathlib.Path(ROOT, "tests/node/app")
# These recipes are for contracts, for Lambda, for an API behind the gateway, and for the later steps of the guide.
OF_OTHER_TESTS = ("checkout", "double-submit", "express-webhook", "next-webhook", "transaction-webhook", "octokit", "batch", "other-sender",
                  "job-webhook", "lambda-node", "node", "app.test.mjs", "express-job", "billing",
                  "payment-return")
EXAMPLES = {name: text for name, text in find_recipes("js", "ts", "tsx").items() if name not in OF_OTHER_TESTS}
FORMS = ["express4", "express5", "route", "fastify"]
SWEEP_FORMS = ["nest", "nest-fastify"]
WASM = {"IDEM_ENGINE": "wasm"}


@functools.cache
def find_modules(for_sweep=False):
    """Installs the frameworks once for all parts, and returns the environment in which programs find them and our packages."""
    lock = (APP / "package-lock.json").read_text()
    home = pathlib.Path(BUILD, "node-tests" + "-sweep" * for_sweep)
    assert pathlib.Path(BUILD, "node/package/index.js").exists(), 'run "make npm" first'
    version = subprocess.check_output(["node", "-p", "process.versions.node"], text=True).strip()
    assert int(version.split(".")[0]) >= 26, f'these tests need Node 26 or later, not {version}: "scripts/server node-26 DIRECTORY" fetches it'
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


def run_on_postgres(server, file, names, modules=None, for_sweep=False, **environment):
    """Runs the tests of a file in transparency/ whose names begin with one of these words. `modules` has further packages."""
    server.need("idem")
    paths = [find_modules(for_sweep)["NODE_PATH"], *([str(modules)] if modules else [])]
    printed = run_node("--test-reporter=tap", f"--test-name-pattern=^({'|'.join(names.split())})", f"transparency/{file}", for_sweep=for_sweep,
                       NODE_PATH=":".join(paths), STORE=server.uri("idem") + "&timeout=30s",
                       DATABASE=f"postgres://owner@{server.host}:{server.port}/postgres?options=-c%20idem.commit_timeout%3D1min", **environment)
    assert "# pass 0" not in printed, printed


# What the hosts' table means by these options.
CALLBACKS = {"ask": "({ headers }) => ({ status: +headers['x-status'], headers: { 'Idempotency-Outcome': headers['x-word'] ?? '' }, body: 'found' })",
             "outcome": "({ status }) => (status === 500 ? 'unknown' : undefined)"}


class NodeService(Application):
    """config: see service.js. The form "wasm" is Express without the addon."""

    def __init__(self, directory, form, uri, program="service.js", environment=(), **config):
        super().__init__(directory, form, uri, {**(WASM if form == "wasm" else {}), **dict(environment)}, **config)
        self.program = APP / program

    @staticmethod
    def spell(options):
        return {re.sub("_(.)", lambda match: match[1].upper(), name): CALLBACKS.get(name, value) for name, value in options.items()}

    def prepare(self):
        return ["node", self.program], find_modules(self.config["form"] in SWEEP_FORMS)
