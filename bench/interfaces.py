"""Starts the API of features/ in each form that users run, without and with Idem."""
import contextlib
import dataclasses
import pathlib
import subprocess
import sys
from collections.abc import Callable

import c
import go
import python
import setups
from servers import Postgres, module_of, tree_of
from setups import PROXY, Kind, Setup
from shop import start_database

SOURCES = "bench/features"
DUPLICATES = 64  # the most requests that run or wait at once
ROUTES = [f"POST /{path}" for path in ("orders", "compressed", "streams", "uploads", "slow")] + [
    "POST /hooks contract=stripe-webhooks", "POST /forms contract=double-submit", "POST /checkouts contract=checkout key=$cookie_cart"]
TRANSACTIONS = "job-transaction", "transaction"

Command = list[object]


def prepare_node(build: str) -> Callable[[int], Command]:
    installed = setups.install(build)
    return lambda port: ["env", f"NODE_PATH={installed}/node_modules", f"IDEM_PACKAGE={build}/node/package", "node", "--no-memory-reducer",
                         tree_of(build) / SOURCES / "app.js", port]


def prepare_python(build: str) -> Command:
    python.install(build)
    return ["env", f"PYTHONPATH={build}/python/package:{tree_of(build) / SOURCES}", f"{build}/bench/python/bin/python", "-m"]


def prepare_fastapi(build: str) -> Callable[[int], Command]:
    command = prepare_python(build)
    return lambda port: [*command, "uvicorn", "fastapi_app:app", f"--port={port}", "--log-level=warning", "--timeout-keep-alive=600"]


def prepare_wsgi(module: str) -> Callable[[str], Callable[[int], Command]]:
    def prepare(build: str) -> Callable[[int], Command]:
        command = prepare_python(build)
        return lambda port: [*command, "gunicorn", f"{module}:app", f"--bind=127.0.0.1:{port}", f"--threads={DUPLICATES}", "--keep-alive=600",
                             "--no-control-socket"]

    return prepare


def prepare_go(build: str) -> Callable[[int], Command]:
    program = go.build_api(build)
    return lambda port: [program, "features", port]


def prepare_c(build: str) -> Callable[[int], Command]:
    program = c.build_server(build, "features/app.c")
    return lambda port: [program, port]


@dataclasses.dataclass(frozen=True)
class Interface:
    name: str
    title: str
    prepare: Callable[[str], Callable[[int], Command]]  # gets the build, and returns what makes the command for a port
    lacks: tuple[str, ...] = ()  # the names of features
    has_jit: bool = False  # its first hundreds of operations mostly measure the compiler


GATEWAY = Interface("gateway", "gateway", prepare_go, ("job", *TRANSACTIONS))
FASTAPI = Interface("fastapi", "FastAPI", prepare_fastapi)
INTERFACES = [
    GATEWAY,
    Interface("express", "Express", prepare_node, has_jit=True),
    FASTAPI,
    Interface("flask", "Flask", prepare_wsgi("flask_app"), ("gzip", "gzip-replay")),
    Interface("django", "Django", prepare_wsgi("django_app")),
    Interface("go", "Go", prepare_go),
    Interface("c", "C", prepare_c, ("gzip", "gzip-replay", "stream", "stream-replay", "click", "job", *TRANSACTIONS)),
]


class Service(Setup):
    """The library of its kind is "none", "idem", or a peer of features/peers.py."""

    def __init__(self, kind: Kind, build: str, make_command: Callable[[int], Command], server: Postgres | None) -> None:
        self.make_command, self.database = make_command, f"postgresql://owner@/postgres?host={server.directory}" if server else ""
        self.is_guarded = kind.library != "none" or bool(kind.store)
        super().__init__(kind, module_of(build) if kind.location or kind.store else "", pathlib.Path(build))
        if server:
            self.processes.append(server.process)

    def start_app(self) -> subprocess.Popen[bytes]:
        store = (self.database or f"unix:{self.redis.socket}") if self.kind.library == "idem" else ""
        peer = "" if self.kind.library in ("none", "idem") else self.kind.library
        return self.start(self.app_port, "env", f"STORE={store}", f"DATABASE={self.database}", f"PEER={peer}", *self.make_command(self.app_port))

    def make_gateway_options(self) -> list[str]:
        return ["--waiters", str(DUPLICATES), *(word for route in ROUTES for word in ("--route", route))]

    def check_log(self) -> None:
        """Also empties Redis, which would otherwise grow by gigabytes."""
        if "not-recorded" in (self.directory / "log").read_text():
            sys.exit(f"{self.kind.title} has failed to record a response")
        if self.gateway:
            self.gateway.check_records(1)
        self.redis.ask("EVAL", "for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', key) end", 0)


class Starter:
    """Starts one interface of one build. A service that writes to a database gets a server of its own, which is then its store too."""

    def __init__(self, stack: contextlib.ExitStack, build: str, interface: Interface) -> None:
        self.stack, self.build, self.interface, self.make_command = stack, build, interface, interface.prepare(build)

    def start(self, kind: Kind, in_database: bool) -> Service:
        server = start_database(self.stack, tree_of(self.build)) if in_database else None
        return self.stack.enter_context(Service(kind, self.build, self.make_command, server))

    def start_bare(self, in_database: bool) -> Service:
        return self.start(Kind("nginx", location=PROXY) if self.interface == GATEWAY else Kind(f"{self.interface.title} alone"), in_database)

    def start_guarded(self, in_database: bool) -> Service:
        if self.interface == GATEWAY:
            return self.start(Kind("The gateway", store="unix:{redis}"), in_database)
        return self.start(Kind(f"{self.interface.title} with Idem", "idem", engine="wasm"), in_database)
