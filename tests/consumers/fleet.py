"""The consumers of one queue, with a store and an API of their own."""
import contextlib
import json
import os
import subprocess
import time
import uuid

from api import Api
from brokers import PATIENCE
from harness.idem import idem
from harness.redis import Redis


class Fleet(contextlib.ExitStack):
    def __init__(self, broker, program, directory):
        super().__init__()
        self.broker, (self.command, variables) = broker, program
        self._log, self._running = directory / "consumers.log", []
        self._log.touch()
        self.callback(lambda: print(self.said()[-5000:]))
        self.api = Api()
        self.callback(self.api.stop)
        self.store = Redis("--appendonly", "yes")
        self.callback(self.store.stop)
        self.uri = f"redis://127.0.0.1:{self.store.port}?timeout=2s"
        self._environment = {"PATH": os.environ["PATH"], "IDEM_STORE_URI": self.uri, "API_URL": f"http://127.0.0.1:{self.api.port}",
                             **variables, **broker.create(uuid.uuid4().hex)}

    def start(self):
        with self._log.open("a") as log:
            consumer = self.enter_context(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.command], env=self._environment, stdout=log, stderr=log))
        self.callback(consumer.kill)
        self._running.append(consumer)
        return consumer

    def join(self, consumer):
        """Returns the exit code of a consumer that is meant to end."""
        self._running.remove(consumer)
        return consumer.wait(PATIENCE)

    def said(self):
        return self._log.read_text(errors="replace")

    def wait_until(self, condition):
        """Fails as soon as a consumer ends. It asks seldom, because a broker's answer is costly."""
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert all(each.poll() is None for each in self._running), "a consumer has ended"
            assert time.monotonic() < deadline
            time.sleep(0.3)

    def wait_for_log(self, text, count=1):
        self.wait_until(lambda: self.said().count(text) >= count)

    def finish(self):
        """Waits until no message is open, ends the consumers, and returns the dead letters."""
        self.wait_until(lambda: self.api.ledger and self.broker.count_open() == 0)
        for consumer in list(self._running):
            assert consumer.poll() is None
            consumer.kill()
            self.join(consumer)
        return sorted(self.broker.take_dead())

    def list_doubts(self):
        """Returns the keys' ids by their labels."""
        keys = map(json.loads, idem("list", "--store", self.uri, "--state", "in_doubt", "--json").splitlines())
        return {key["label"]: key["id"] for key in keys}
