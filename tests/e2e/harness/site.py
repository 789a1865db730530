"""A gateway that runs from an idem.conf, with the commands of its operator."""
import os
import subprocess

from .client import request
from .gateway import MODULE
from .idem import IDEM, idem
from .outcomes import describe
from .ports import free_port
from .wait import wait_until


class Site:
    """A directory with an idem.conf, and its gateway."""

    def __init__(self, home, tally):
        self.home, self.tally, self.port, self.process = home, tally, free_port(), None
        self.env = {"TMPDIR": str(home), "IDEM_SERVE_MODULE": MODULE}
        self.store = f"store lmdb:{home}/keys"

    def write(self, *lines):
        store = [] if any(line.startswith("store ") for line in lines) else [self.store]
        upstream = [] if any(line.startswith("upstream ") for line in lines) else [f"upstream http://127.0.0.1:{self.tally.port}"]
        user = ["user root"] if os.geteuid() == 0 else []
        (self.home / "idem.conf").write_text("\n".join(
            [*upstream, f"listen 127.0.0.1:{self.port}", "workers 4", *user, *store, *lines, ""]))

    def start(self, *lines, flags=()):
        self.write(*lines)
        with open(self.home / "log", "wb") as log:
            self.process = subprocess.Popen([IDEM, "serve", *flags], cwd=self.home, env=os.environ | self.env, stdout=log, stderr=log)
        wait_until(lambda: self.run("health") and idem.code == 0, what="the gateway")
        return self

    def stop(self):
        if self.process:
            self.process.terminate()
            assert self.process.wait(30) == 0

    def run(self, *words):
        """Returns all that the command prints."""
        return idem(*words, code=None, cwd=self.home, env=self.env, stdin=subprocess.DEVNULL) + idem.said

    def reload(self, *lines, words=(), code=0):
        self.write(*lines)
        text = self.run("reload", *words)
        assert idem.code == code, text
        return text

    def send(self, key, path="/users/7/orders"):
        return describe(request(self, path, key, headers=[("X-Api-Key", "app"), ("X-User", "ann"), ("X-Order", f"order-{key}")]))

    def log(self):
        return (self.home / "log").read_text()
