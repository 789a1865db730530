"""One Express API, guarded by Idem or by what people use instead. Each setup has its own Redis."""
import contextlib
import dataclasses
import json
import os
import pathlib
import shutil
import subprocess
import tempfile

from gateway import Gateway
from load import HERE, Client
from servers import NGINX, SCOPE, Redis, answers, cpu_seconds, free_port, wait_for

SOURCES = pathlib.Path(HERE, "alternatives")
NODE_LTS = 26
DAY_MS = 86400000  # the safest lock lasts as long as a record


@dataclasses.dataclass(frozen=True)
class Kind:
    title: str
    library: str = "none"  # of alternatives/app.js
    location: str = ""  # of an nginx before it
    store: str = ""  # of an "idem serve" before it
    engine: str = ""  # IDEM_ENGINE; an installation from git has only the WebAssembly


PROXY = "proxy_pass http://app;"
BARE = Kind("Express alone")
IDEM = Kind("Idem's gateway", store="unix:{redis}")
MODULE = Kind("Idem's bare module", location="idempotency keys; " + SCOPE + PROXY)
LUA = Kind("`SET NX` in nginx's Lua", location='content_by_lua_block {{ require("setnx")("{redis}", {lock_ms}) }}')
POWERTOOLS = Kind("AWS Powertools", "@aws-lambda-powertools/idempotency")
ROUTE = Kind("`idem.route()`", "idem.route", engine="wasm")
WASM = Kind("`idem.guard()`", "idem.guard", engine="wasm")
MIDDLEWARE = Kind("`idem.guard()` with the addon", "idem.guard")
CORE = Kind("`@node-idempotency/core`", "@node-idempotency/core")
PEERS = [Kind("`express-idempotency`", "express-idempotency"), POWERTOOLS, CORE]
LIBRARIES = [*PEERS, WASM, ROUTE]
GUARDS = [ROUTE, WASM, IDEM, LUA, *PEERS]
# They show how much of a gateway's cost is "idem serve" (the bare module has no log and no probe), the extra hop, and Redis.
FOR_REFERENCE = [MODULE, Kind("nginx as a plain proxy", location=PROXY), Kind("Idem's gateway, memory store", store="memory:?size=256m")]

NGINX_CONF = """
{modules}
daemon off;
pid nginx.pid;
error_log nginx.log;
{user}
events {{ worker_connections 4096; }}
http {{
    access_log off;
    {temp}
    {http}
    upstream app {{ server 127.0.0.1:{app}; keepalive 512; keepalive_requests 100000000; }}
    server {{
        listen 127.0.0.1:{port} backlog=1024;
        keepalive_requests 100000000;
        proxy_http_version 1.1;
        proxy_set_header Connection "";
        client_max_body_size 64m;
        location / {{ {location} }}
        location /backend {{ internal; proxy_pass http://app/charges; }}
        {status}
    }}
}}
"""


def install(build: str) -> pathlib.Path:
    """Fetches the libraries into the build directory, unless they are there."""
    directory = pathlib.Path(build, "bench", "alternatives").absolute()
    stamp, lock = directory / "installed", (SOURCES / "package-lock.json").read_text()
    shutil.copytree(SOURCES, directory, dirs_exist_ok=True)
    if not stamp.exists() or stamp.read_text() != lock:
        subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"], cwd=directory,
                       check=True, stdout=subprocess.DEVNULL)
        stamp.write_text(lock)
    return directory


def select_node(build: str) -> None:
    """Puts the newest long-term release of Node first in PATH. Which library is ahead depends on the release."""
    if shutil.which("node") and subprocess.check_output(["node", "--version"], text=True).startswith(f"v{NODE_LTS}."):
        return
    directory = pathlib.Path(build, "servers", f"node-{NODE_LTS}")
    if subprocess.call([f"{HERE}/../scripts/server", directory.name, directory]) != 0:
        raise SystemExit(f"Or put Node {NODE_LTS} first in PATH, or measure another release with: make bench ANY_NODE=1")
    os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"


def versions() -> str:
    packages = json.loads((SOURCES / "package.json").read_text())["dependencies"]
    return ", ".join(f"`{name}` {packages[name]}" for name in ["express", *(kind.library for kind in GUARDS)] if name in packages)


def packaged_module(name: str) -> str:
    path = f"/usr/lib/nginx/modules/{name}_module.so"
    unpacked = os.environ.get("IDEM_UNPACKED", "") + path
    return unpacked if os.path.exists(unpacked) else path


class Setup(contextlib.ExitStack):
    """With a lock shorter than a day, the guard frees a dead request's key after that time, if it has such a setting.

    api: a setup whose Node process this one uses, too.
    """

    def __init__(self, kind: Kind, module: str, installed: pathlib.Path, lock_ms: int = DAY_MS, api: "Setup | None" = None) -> None:
        super().__init__()
        self.kind, self.installed, self.lock_ms = kind, installed, lock_ms
        with contextlib.ExitStack() as unless_started:
            unless_started.push(self)
            self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench.")))
            self.ledger = self.directory / "ledger"
            self.ledger.touch()
            self.redis = Redis(str(self.directory))
            self.callback(self.redis.stop)
            self.app_port: int = api.app_port if api else free_port()
            self.app: subprocess.Popen[bytes] = api.app if api else self.start_app()
            self.port, self.processes = self.app_port, [self.app, self.redis.process]
            if kind.location:
                self.start_nginx(module)
            self.gateway = self.start_gateway(module) if kind.store else None
            unless_started.pop_all()
        self.url = f"http://127.0.0.1:{self.port}/charges"

    def start(self, port: int, *command: object) -> subprocess.Popen[bytes]:
        with open(self.directory / "log", "ab") as log:
            process = self.enter_context(subprocess.Popen(list(map(str, command)), stdout=log, stderr=log,
                                                          env=dict(os.environ, NODE_ENV="production", IDEM_ENGINE=self.kind.engine)))
        self.callback(process.terminate)
        wait_for(self.kind.title, lambda: process.poll() is not None or answers(f"127.0.0.1:{port}"))
        if process.poll() is not None:
            raise SystemExit(f"{self.kind.title} did not start:\n{(self.directory / 'log').read_text()}")
        return process

    def start_app(self) -> subprocess.Popen[bytes]:
        # V8's memory reducer would shrink the heap of a process that waits for its turn, during another's round.
        return self.start(self.app_port, "node", "--no-memory-reducer", self.installed / "app.js", self.kind.library,
                          self.app_port, self.redis.socket, self.ledger, self.lock_ms)

    def make_gateway_options(self) -> list[str]:
        return ["--lease", f"{self.lock_ms}ms", "--in-doubt", "retry"] if self.lock_ms < DAY_MS else []

    def start_gateway(self, module: str) -> Gateway:
        gateway = Gateway(self, module, f"http://127.0.0.1:{self.app_port}", self.kind.store.format(redis=self.redis.socket), *self.make_gateway_options())
        self.port = gateway.port
        self.processes.append(gateway.process)
        return gateway

    def start_nginx(self, module: str) -> None:
        self.port = free_port()
        modules, http = [module], f"idempotency_store keys unix:{self.redis.socket};"
        status = "location /idempotency/ { idempotency_status; }"
        if self.kind == LUA:
            modules, status = [packaged_module("ndk_http"), packaged_module("ngx_http_lua")], ""
            http = f'lua_package_path "{self.installed}/?.lua;;";'
        (self.directory / "nginx.conf").write_text(NGINX_CONF.format(
            modules=" ".join(f"load_module {each};" for each in modules), user="user root;" if os.getuid() == 0 else "",
            temp=" ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")),
            http=http, app=self.app_port, port=self.port, status=status,
            location=self.kind.location.format(redis=self.redis.socket, lock_ms=self.lock_ms)))
        self.processes.append(self.start(self.port, NGINX, "-e", "stderr", "-p", self.directory, "-c", "nginx.conf"))

    def read_total_cpu(self) -> float:
        return sum(cpu_seconds(process.pid) for process in self.processes)

    def executions(self) -> int:
        """Since the API was started."""
        return int(Client(self.app_port).send("GET /executions", {}).read()[1])
