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
from load import HERE
from servers import module_of
from setups import PROXY, Kind, Setup
from shop import start_database

SOURCES = pathlib.Path(HERE, "features")
DUPLICATES = 64  # the most requests that run or wait at once
ROUTES = [f"POST /{path}" for path in ("orders", "compressed", "streams", "uploads", "slow")] + [
    "POST /hooks contract=stripe-webhooks", "POST /forms contract=double-submit"]
TRANSACTIONS = "job-transaction", "transaction"

Command = list[object]


def prepare_node(build: str) -> Callable[[int], Command]:
    installed = setups.install(build)
    return lambda port: ["env", f"NODE_PATH={installed}/node_modules", f"IDEM_PACKAGE={build}/node/package", "node", "--no-memory-reducer",
                         SOURCES / "app.js", port]


def prepare_python(build: str) -> Command:
    python.install(build)
    return ["env", f"PYTHONPATH={build}/python/package:{SOURCES}", f"{build}/bench/python/bin/python", "-m"]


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


GATEWAY = Interface("gateway", "gateway", prepare_go, ("job", *TRANSACTIONS))
INTERFACES = [
    GATEWAY,
    Interface("express", "Express", prepare_node),
    Interface("fastapi", "FastAPI", prepare_fastapi),
    Interface("flask", "Flask", prepare_wsgi("flask_app"), ("gzip", "gzip-replay")),
    Interface("django", "Django", prepare_wsgi("django_app")),
    Interface("go", "Go", prepare_go),
    Interface("c", "C", prepare_c, ("gzip", "gzip-replay", "stream", "stream-replay", "click", "job", *TRANSACTIONS)),
]


class Service(Setup):
    """The library of its kind is the API's store: "none", "redis", or a URI."""

    def __init__(self, kind: Kind, build: str, make_command: Callable[[int], Command], database: str) -> None:
        self.make_command, self.database = make_command, database
        super().__init__(kind, module_of(build), pathlib.Path(build))

    def start_app(self) -> subprocess.Popen[bytes]:
        store = {"none": "", "redis": f"unix:{self.redis.socket}"}.get(self.kind.library, self.kind.library)
        return self.start(self.app_port, "env", f"STORE={store}", f"DATABASE={self.database}", *self.make_command(self.app_port))

    def make_gateway_options(self) -> list[str]:
        return ["--waiters", str(DUPLICATES), *(word for route in ROUTES for word in ("--route", route))]

    def check_log(self) -> None:
        """Also empties Redis, which would otherwise grow by gigabytes."""
        if "not-recorded" in (self.directory / "log").read_text():
            sys.exit(f"{self.kind.title} has failed to record a response")
        if self.gateway:
            self.gateway.check_records(1)
        self.redis.ask("EVAL", "for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', key) end", 0)


def start_services(stack: contextlib.ExitStack, build: str, interface: Interface) -> dict[bool, tuple[Service, Service]]:
    """Returns the service without Idem and the one with it, by whether they write to the database."""
    make_command = interface.prepare(build)

    def start(kind: Kind, database: str = "") -> Service:
        return stack.enter_context(Service(kind, build, make_command, database))

    if interface == GATEWAY:
        return {False: (start(Kind("nginx", location=PROXY)), start(Kind("The gateway", store="unix:{redis}")))}
    bare, title = Kind(f"{interface.title} alone"), f"{interface.title} with Idem"
    services = {False: (start(bare), start(Kind(title, "redis", engine="wasm")))}
    if "transaction" not in interface.lacks:
        server = start_database(stack)
        uri = f"postgresql://owner@/postgres?host={server.directory}"
        services[True] = start(bare, uri), start(Kind(title, uri, engine="wasm"), uri)
        for service in services[True]:
            service.processes.append(server.process)
    return services
