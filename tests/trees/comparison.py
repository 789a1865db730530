"""Runs a sample application without and with Idem, and compares what its clients see.

A sample listens on PORT, and uses Idem only if STORE is set. For each effect it appends a byte to the file LEDGER,
or a row to the table "seats" of DATABASE. That variable is empty if no visit writes rows.
"""
import contextlib
import dataclasses
import gzip
import os
import re
import socket
import subprocess
import uuid

from harness.client import Http1
from harness.ports import free_port
from harness.postgres import postgres
from harness.redis import redis
from harness.wait import wait_until

STORES = "postgres", "redis"
MULTIPART = "multipart/form-data; boundary=B"
BODIES = {
    "json": ("application/json", b'{"n": %d}'),
    "form": ("application/x-www-form-urlencoded", b"n=%d"),
    "file": (MULTIPART, b'--B\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n%d' + b"x" * 70000 + b"\r\n--B--\r\n"),
}
# A guard may frame a response in another way, and adds headers of its own.
OF_GUARD = re.compile("content-length|transfer-encoding|idempoten.*")


class Server:
    def __init__(self, port, directory, store, database):
        self.port, self.store, self.database = port, store, database
        self.log, self.ledger = directory / f"{store}.log", directory / f"{store}.ledger"
        self.ledger.touch()

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def list_warnings(self):
        return set(re.findall(r"(?:idem|\(node:\d+\)) \[([a-z-]+)\]", self.log.read_text()))

    def count_effects(self):
        return self.ledger.stat().st_size + (int(postgres().sql("SELECT count(*) FROM seats")) if self.database else 0)

    def send(self, path, headers=(), key=None, body=None):
        client, host = Http1(self.port, timeout=120), f"127.0.0.1:{self.port}"
        usual = {"Host": host, "Origin": f"http://{host}", "Authorization": "Bearer alice", "Accept-Encoding": "gzip"}
        client.send(path, key, body, "POST" if body else "GET", [*usual.items(), *headers])
        return client


def receive(client):
    with client:
        response = client.read()
    if response.get("Content-Encoding") == "gzip":
        response.body = gzip.decompress(response.body)
        response.headers = [each for each in response.headers if each[0].lower() != "content-length"]  # Django pads it at random.
    return response


def describe(response, is_guarded=False):
    headers = [(name.lower(), value) for name, value in response.headers if name.lower() != "date"]
    return response.status, sorted(each for each in headers if not (is_guarded and OF_GUARD.fullmatch(each[0]))), response.body


@dataclasses.dataclass(frozen=True)
class Page:
    """An unguarded GET. Each visit() checks its own promises, and returns what must be equal without and with Idem."""
    path: str
    status: int = 200

    def visit(self, server):
        response = receive(server.send(self.path))
        assert response.status == self.status, response.body
        return describe(response)


@dataclasses.dataclass(frozen=True)
class Extended:
    """A page to which Idem adds this word."""
    path: str
    word: bytes

    def visit(self, server):
        response = receive(server.send(self.path))
        assert (response.status, self.word in response.body) == (200, bool(server.store))


@dataclasses.dataclass(frozen=True)
class WebSocket:
    path: str

    def visit(self, server):
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "=="}
        with server.send(self.path, upgrade.items()) as client:
            assert client.read_head()[0] == 101
            assert client.stream.read(4) == b"\x81\x02hi"


@dataclasses.dataclass(frozen=True)
class Post:
    """An unguarded POST."""
    path: str
    status: int = 200
    body: str = "json"
    effects: int = 1

    def send(self, server, key, number=1):
        media_type, template = BODIES[self.body]
        return server.send(self.path, [("Content-Type", media_type)], key, template % number)

    def exchange(self, server, key):
        return describe(receive(self.send(server, key)))

    def visit(self, server):
        before = server.count_effects()
        status, headers, body = self.exchange(server, str(uuid.uuid4()))
        assert status == self.status, body
        wait_until(lambda: server.count_effects() - before >= self.effects, what="the effect")  # It can follow the response.
        assert server.count_effects() - before == self.effects
        return headers, body


class Job(Post):
    """An unguarded POST that calls a job, with the request's key."""

    def exchange(self, server, key):
        first = super().exchange(server, key)
        if server.store:
            assert super().exchange(server, key) == first
        return first


class Guarded(Post):
    """With Idem, it is sent twice at once, then again, and then with another body."""

    def exchange(self, server, key):
        if not server.store:
            return describe(receive(self.send(server, key)), is_guarded=True)
        racers = [self.send(server, key), self.send(server, key)]
        first, duplicate = sorted(map(receive, racers), key=lambda response: response.replayed)
        for retry in duplicate, receive(self.send(server, key)):
            assert retry.status == first.status, (first.body, retry.body)
            assert retry.body == first.body or first.status == 500
        if first.status < 400:
            assert receive(self.send(server, key, 2)).status == 422
        return describe(first, is_guarded=True)


class Transaction(Guarded):
    """It needs PostgreSQL as the store."""


def make_database():
    server = postgres()
    server.need("idem")
    server.sql("CREATE TABLE IF NOT EXISTS seats (id serial PRIMARY KEY)")
    server.sql("ALTER ROLE owner SET idem.commit_timeout = '1min'")
    return f"postgres://owner@127.0.0.1:{server.port}/postgres"


class Sample:
    """In the words of its command, {port} stands for the port."""

    def __init__(self, directory, command, home, **environment):
        self.directory, self.home, self.port = directory, home, free_port()
        self.command = [str(word).format(port=self.port) for word in command]
        # With PGHOST, a driver that ignores its settings cannot reach the machine's own database.
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "PGHOST": str(directory), "PORT": str(self.port), **environment}

    @contextlib.contextmanager
    def serve(self, store, database):
        server = Server(self.port, self.directory, store, database)
        environment = {**self.environment, "LEDGER": str(server.ledger), "DATABASE": database}
        if store:
            environment["STORE"] = (database or f"redis://127.0.0.1:{redis().port}") + "?timeout=60s"
        with open(server.log, "wb") as log, subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.command], cwd=self.home, env=environment,
                                                             stdout=log, stderr=log) as process:
            try:
                wait_until(lambda: server.listens() or process.poll() is not None, 300, "the start")
                assert process.poll() is None, "the sample does not start"
                yield server
                process.terminate()
                process.wait(120)
            finally:
                process.kill()
                print(f"--- with the store {store}\n{server.log.read_text()}")

    def compare(self, visits, stores=STORES, excused=()):
        """The excused visits may fail with an unsupported framework. Idem must then have warned by the first visit, which is a page."""
        database = make_database() if "postgres" in stores else ""
        without_rows = [each for each in visits if not isinstance(each, Transaction)]
        with self.serve(None, database) as server:
            expected = {each: each.visit(server) for each in (visits if database else without_rows)}

        faults = []
        for store in stores:
            with self.serve(store, database if store == "postgres" else "") as server:
                if excused:
                    visits[0].visit(server)
                    wait_until(lambda: "old-framework" in server.list_warnings(), what="the warning")
                for each in visits if server.database else without_rows:
                    try:
                        assert each in excused or each.visit(server) == expected[each]
                    except (AssertionError, OSError) as error:
                        faults.append(f"{each} on {store}: {error}")
            if codes := server.list_warnings() - ({"old-framework"} if excused else set()):
                faults.append(f"Idem warns of {codes} on {store}")
        assert not faults, "\n".join(faults)
