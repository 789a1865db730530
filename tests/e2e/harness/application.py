"""A scripted application behind a language's package. With one, a language joins the hosts' table: see languages.py.

It gets one argument, a JSON object with `form` (its framework), `uri`, `port` and `options`. It prints "ready" when it listens.
It guards every method of /a, with the value of Authorization as the scope. The handler obeys its query, in this order:

    (always)      appends a line with a number to the file "ledger"
    pause=N       sleeps for so many seconds
    gate          waits until the file "gate" exists
    status=N      answers with this status, or else with 201
    h=NAME:VALUE  adds this field; it may be repeated
    len=N, text=  has a body of so many bytes, or this one, or else one that is unique

The option `ask` stands for a function that answers "found", with the status in X-Status and the Idempotency-Outcome in X-Word.
The option `outcome` stands for a function that makes a 500 unknown.
"""
import json
import pathlib
import subprocess
import tempfile

from .client import Http1
from .ports import free_port
from .repeats import check_log
from .wait import wait_until


class Application:
    def __init__(self, directory, form, uri, environment=(), **config):
        self.directory, self.port = pathlib.Path(tempfile.mkdtemp(dir=directory)), free_port()
        self.config = {"form": form, "uri": uri, "port": self.port, "options": {}, "routes": {}, **config}
        self.environment, self.process = dict(environment), None
        self.expected_warnings = []  # texts for check_log()

    @staticmethod
    def spell(options):
        """Turns options with the driver's names into those of the language."""
        return options

    def prepare(self):
        """Builds or installs what it needs, and returns its command and its environment."""
        raise NotImplementedError

    def start(self):
        (self.directory / "log").unlink(missing_ok=True)
        command, environment = self.prepare()
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command, json.dumps(self.config)], cwd=self.directory,
                                            env={**environment, **self.environment}, stdout=log, stderr=log)
        wait_until(lambda: self.said().count("ready\n") == self.config.get("workers", 1) or self.process.poll() is not None, 120, "the service")
        assert self.process.poll() is None, self.said()
        return self

    def stop(self):
        self.process.kill()
        self.process.wait()
        check_log(self.said(), self.expected_warnings)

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
