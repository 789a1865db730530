"""Projects for bundlers, projects from the frameworks' own generators, and the server that Next.js builds from one."""
import contextlib
import os
import shutil
import subprocess
import types

from packed import TARBALL
from recipes import make_environment

from harness.node import EXAMPLES, find_modules
from harness.ports import free_port
from harness.wait import wait_until

# Koa and tRPC have no generator, and Hono's downloads its templates from GitHub, where they have no version.
GENERATORS = {
    "next": "create-next-app@16.4.3 shop --yes --skip-install --disable-git --no-agent-feedback",
    "nest": "@nestjs/cli@12.1.0 new shop --skip-install --skip-git --package-manager npm --no-interactive --no-observe --skip-skills",
    "fastify": "fastify-cli@8.0.4 generate shop --esm",
    "express": "express-generator@4.16.1 shop --no-view",
}
# Generated projects name ranges of versions, so a date pins those. Change it together with the generators' versions.
NPM = {"npm_config_before": "2027-01-09", "npm_config_ignore_scripts": "true", "npm_config_prefer_offline": "true",
       "npm_config_audit": "false", "npm_config_fund": "false", "npm_config_update_notifier": "false"}
NEXT = ["node", "node_modules/next/dist/bin/next"]
STANDALONE = 'export default { output: "standalone", %(next.config.ts)s };' % EXAMPLES


def write_files(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


def make_project(directory, files):
    """Bundlers do not follow a link out of their project."""
    shutil.copytree(find_modules(for_sweep=True)["NODE_PATH"], directory / "node_modules")
    return write_files(directory, files)


def generate_project(directory, framework, *packages):
    """Returns a new project, in which its own dependencies, Idem and these packages are installed."""
    environment = {**os.environ, **NPM, "CI": "1", "NEXT_TELEMETRY_DISABLED": "1", "XDG_CONFIG_HOME": str(directory)}
    for command, place in (["npx", "--yes", *GENERATORS[framework].split()], directory), (["npm", "install", TARBALL, *packages], directory / "shop"):
        subprocess.run(command, cwd=place, env=environment, stdin=subprocess.DEVNULL, check=True, timeout=600)
    return directory / "shop"


def build_next(project):
    subprocess.run([*NEXT, "build"], cwd=project, env=make_environment(0), check=True, timeout=900)


def find_next_server(home):
    return ["node", "server.js"] if (home / "server.js").exists() else [*NEXT, "start", "--hostname", "127.0.0.1"]


@contextlib.contextmanager
def start_next(home):
    port = free_port()
    path = home / f"{port}.log"
    environment = make_environment(port, STRIPE_WEBHOOK_SECRET="whsec_test", IDEM_STORE_URI="lmdb:keys?size=32m&timeout=10s")
    with open(path, "wb") as log, subprocess.Popen(find_next_server(home), cwd=home, stdout=log, stderr=log, env=environment) as server:
        try:
            wait_until(lambda: "Ready" in path.read_text(), 120)
            yield types.SimpleNamespace(port=port, home=home, process=server)
        finally:
            server.kill()
            print(path.read_text())
