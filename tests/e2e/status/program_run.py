"""Runs a case of program_cases.py in the adapter or in Node. Its functions are the steps other than requests."""
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import re
import signal
import shlex
import subprocess
import tempfile
import uuid
from collections.abc import Callable, Iterator, Sequence
from unittest import mock

from harness.client import Http1
from harness.embedded import Service
from harness.gateway import BUILD
from harness.idem import IDEM, idem
from harness.node import NodeService
from harness.outcomes import describe
from harness.postgres import postgres
from harness.redis import Redis
from harness.wait import wait_until
from warning_cases import call, choose, make_call, preload_network_disk

Program = Service | NodeService
Step = dict | float | Callable[["Run"], object]


@dataclasses.dataclass
class Case:
    """In each text but the first two, <<mistake>>cure>> marks what the cure changes."""
    row: str  # its name in warnings.def
    says: str  # words of the printed cure, or "NODE'S | THE ADAPTER'S"
    steps: Sequence[Step] = ()
    node: str = ""  # options, as in mistakes.js
    adapter: str = ""  # settings, as in service.c
    script: str = ""  # for mistakes.js
    store: str = "memory:?size=4m"
    also: str = ""  # the codes of other warnings that belong to the story
    ends: str = "201"  # the last answer after the cure
    only: str = ""  # the host, if the other has a case of its own


@dataclasses.dataclass
class Run:
    case: Case
    kind: str
    silenced: list[str]
    is_cured: bool
    directory: pathlib.Path
    nginx: Callable
    cleanup: contextlib.ExitStack
    last_answer: str = ""

    def choose(self, text: str) -> str:
        return choose(text, self.is_cured)

    @functools.cached_property
    def redis(self) -> Redis:
        server = Redis("--appendonly", "yes", "--appendfsync", "no")
        self.cleanup.callback(server.stop)
        return server

    @functools.cached_property
    def uri(self) -> str:
        store = self.choose(self.case.store).replace("DIR", str(self.directory))
        if store == "POSTGRES":
            postgres().need("idem")
            return postgres().uri("idem") + "&timeout=10s"
        return store.replace("REDIS", f"unix:{self.redis.socket}?timeout=10s") if store.startswith("REDIS") else store

    @functools.cached_property
    def program(self) -> Program:
        """The one whose warnings count. It starts at its first use."""
        return self.start(self.case.node, self.case.adapter, self.uri)

    def start(self, node: str, adapter: str, uri: str) -> Program:
        environment = preload_network_disk() if "nfs" in self.case.store else {}
        if self.kind == "node":
            environment["NODE_EXTRA_CA_CERTS"] = ""  # No case uses TLS, and reading certificates doubles the cost of a start.
            program = NodeService(self.directory, "route", uri, "mistakes.js", environment, silence=self.silenced,
                                  own=self.choose(node), script=self.choose(self.case.script)).start()
            self.cleanup.callback(program.stop)
            return program
        settings = {"silence": " ".join(self.silenced), **dict(word.split("=", 1) for word in shlex.split(self.choose(adapter)))}
        with mock.patch.dict(os.environ, environment):
            program = Service(tempfile.mkdtemp(dir=self.directory), "threads", uri, **{name: value for name, value in settings.items() if value}).start()
        self.cleanup.callback(program.kill)
        return program

    def take(self, step: Step, server: object = None) -> None:
        if callable(step):
            step(self)
        elif answer := make_call(server or self.program, step, self.is_cured):
            self.last_answer = describe(answer)

    def read_warnings(self) -> list[tuple[str, str]]:
        """Returns the code and the line of each."""
        with Http1(self.program.port) as client:
            client.send("/count", method="GET", body=None)
            client.read()
            if self.kind == "adapter":
                # A connection's thread may log after its response, so only this connection may be left.
                wait_until(lambda: self.program.count_connection_threads() == 1, what="the end of the earlier connections")
        return [(found[1], found[0]) for found in re.finditer(r"^.*\[([a-z-]+)\](?: IdemWarning: .*)?$", self.program.said(), re.M)]

    @contextlib.contextmanager
    def hold_request(self) -> Iterator[None]:
        """The handler of call() runs during the block."""
        with Http1(self.program.port) as client:
            client.send(call()["target"], "k", body=b"{}", headers=call(gate="1")["headers"])
            wait_until(self.program.count)
            yield
            self.program.open()
            self.last_answer = describe(client.read())


def as_cure(*steps: Step) -> Step:
    """Steps that only the cure takes. A new process follows them, because the old one would not repeat its warning."""
    def take(run: Run) -> None:
        if run.is_cured:
            for step in steps:
                run.take(step)
            vars(run).pop("program", None)
    return take


def in_other_process(step: Step, node: str = "", adapter: str = "") -> Step:
    return lambda run: run.take(step, run.start(node, adapter, run.uri))


def commit_rejection(path: str, query: str, body: bytes = b"{}") -> Step:
    """Commits a 400 with the handler's claim, unless it is cured. The handler then sends that status."""
    def take(run: Run) -> None:
        with Http1(run.program.port) as client:
            client.send(f"/{path}?claim=1&print=1&gate=1&status=400&{query}", str(uuid.uuid4()), headers=call()["headers"],
                        body=body.replace(b"NEW", uuid.uuid4().hex.encode()))
            claim = wait_until(lambda: re.search(r"^claim (\w+)\n", run.program.said(), re.M))[1]
            if not run.is_cured:
                postgres().sql(f"SELECT idem.finish('{claim}', 400, '[]', decode('00000000', 'hex'))")  # the body of mistakes.js
            run.program.open()
            run.last_answer = describe(client.read())
    return take


def set_in_redis(name: str, value: str) -> Step:
    return lambda run: run.redis.cli("CONFIG", "SET", name, run.choose(value))


def resolve(*options: str) -> Step:
    """Lists the only key and resolves it, with the command that the host's users have."""
    def take(run: Run) -> None:
        command = ["node", f"{BUILD}/node/package/lib/cli.js"] if run.kind == "node" else [IDEM]
        key = json.loads(subprocess.check_output([*command, "list", "--store", run.uri, "--json"]))
        subprocess.run([*command, "resolve", "--store", run.uri, "--yes", *options, *["--id"] * (run.kind == "adapter"), key["id"]], check=True)
    return take


def damage_record(run: Run) -> None:
    key = json.loads(idem("list", "--store", run.uri, "--json"))
    (name,) = [name for name, _, _ in run.redis.cells("") if key["id"][32:] in name]
    run.redis.cli("APPEND", name, "x")


def write_encrypted_record(run: Run) -> None:
    (path := run.directory / "key").touch(0o600)
    path.write_text(os.urandom(32).hex())
    run.take(call(), run.start("", "", f"{run.uri.partition('&key_file')[0]}&key_file={path}"))


def lose_store_during_request(run: Run) -> None:
    with run.hold_request():
        run.take(set_in_redis("min-replicas-to-write", "1"))


def freeze_during_retry(run: Run) -> None:
    """The retry waits for longer than the short lease."""
    with run.hold_request():
        run.program.process.send_signal(signal.SIGSTOP)
        run.take(in_other_process(call(), "inDoubt: 'retry', wait: '<<20s>>400ms>>'", "retry=1 wait_ms=<<20000>>400>>"))
        run.program.process.send_signal(signal.SIGCONT)


def through_gateway(step: Step, server: str) -> Step:
    """The gateway shares the store. PASS leads to the program."""
    def take(run: Run) -> None:
        gateway = run.nginx(run.choose(server).replace("PASS", f"proxy_pass http://127.0.0.1:{run.program.port};"),
                            http=f"idempotency_store keys {run.uri};", workers=1)
        run.take(step, gateway)
    return take
