"""Runs what a manifest describes as processes: the bundle stands in for the image, and free ports for the container's."""
import collections
import json
import re

from container import Container
from harness.client import Http1
from harness.load import Load, key_of
from harness.manual import ROOT
from harness.ports import free_port

CONTAINERFILE = (ROOT / "packaging/Containerfile").read_text()
ENTRYPOINT = json.loads(re.search(r"^ENTRYPOINT (.*)", CONTAINERFILE, re.M)[1])
USER = re.search(r"^USER (.*)", CONTAINERFILE, re.M)[1]
VARIABLES = dict(re.findall(r"^ENV (\w+)=(.*)", CONTAINERFILE, re.M))
CALLER = [("Authorization", "me")]


class Replica(Container):
    """A container of the image. ports: from a port in the manifest to the one on this machine."""

    def __init__(self, system, directory, environment, ports=(), user=USER, mounts=()):
        self.ports = collections.defaultdict(free_port, ports)
        environment = {**VARIABLES, "IDEM_SERVE_LISTEN": "0.0.0.0:8080", **environment}
        super().__init__(system, directory, {name: self.local(value) for name, value in environment.items()}, user, mounts)
        self.port = self.ports[8080]

    def local(self, text):
        return re.sub(r"\b(0\.0\.0\.0|127\.0\.0\.1|redis|api):(\d+)", lambda found: f"127.0.0.1:{self.ports[int(found[2])]}", text)

    def get(self, port, path):
        """The status, or None if nothing answers."""
        try:
            with Http1(self.ports[port]) as client:
                client.send(path, method="GET", body=None)
                return client.read().status
        except OSError:
            return None


class StrictLoad(Load):
    """To these clients, every answer but the API's is a failure. They do not retry to hide one."""

    def __init__(self, gateway, target):
        self.target, self.requests = target, 0
        super().__init__([gateway])

    def _ask(self, client, n):
        client.send(self.target, key_of(n), headers=CALLER)
        response = client.read()
        with self.lock:
            self.requests += 1
            if response.status != 200 or not response.same_as(self.answers.setdefault(n, response)):
                self.wrong.append((n, response.status, response.body[:200]))
