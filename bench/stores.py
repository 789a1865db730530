"""Throughput of each store, before a backend that does no work."""
import collections
import os
import pathlib
import secrets
import shutil
import signal
import subprocess
import tempfile
import time

from load import MANY, NEW, ONE, Round, alternating, check_recorded, measure, per_request, rate, ratio, store_keys, table
from servers import NGINX, SCOPE, answers, cpu_seconds, free_port, server_of, tree_of_module, wait_for

BODY = '{"id":"ch_8e03978e40d543dd","amount":1000,"currency":"EUR","status":"succeeded"}'
SIZE = "1500m"
# name: URI, connections, title
STORES = {
    "memory": ("memory:?size={size}", 64, "Memory"),
    "lmdb": ("lmdb:{dir}/keys?size={size}", 256, "LMDB"),
    "lmdb-completion": ("lmdb:{dir}/keys?size={size}&sync=completion", 256, "LMDB, `sync=completion`"),
    "lmdb-process": ("lmdb:{dir}/keys?size={size}&sync=process", 256, "LMDB, `sync=process`"),
    "redis": ("unix:{dir}/redis.socket", 256, "Redis, no persistence"),
    "redis-batches": ("unix:{dir}/redis.socket?batch=on", 256, "Redis, no persistence, `batch=on`"),
    "redis-durable": ("unix:{dir}/redis.socket", 256, "Redis, `appendfsync always`"),
    "postgres": ("postgres://gateway@/postgres?host={dir}/postgres", 256, "PostgreSQL"),
}
# kind of request: path, keys
KINDS = {
    "plain": ("/plain", NEW), "return": ("/return", NEW), "peer": ("/", NEW),
    "first": ("/guarded", NEW), "replay-one": ("/guarded", ONE), "replay-many": ("/guarded", MANY),
    "first-encrypted": ("/encrypted", NEW), "replay-one-encrypted": ("/encrypted", ONE), "replay-many-encrypted": ("/encrypted", MANY),
}
GUARDED = ["first", "replay-one", "replay-many"]
ENCRYPTED = [f"{kind}-encrypted" for kind in GUARDED]

BACKEND = """
worker_processes 1;
pid {dir}/backend.pid;
error_log {dir}/backend.log;
{user}
events {{ worker_connections 4096; }}
http {{
    access_log off;
    default_type application/json;
    {temp}
    server {{
        listen 127.0.0.1:{backend} backlog=1024;
        keepalive_requests 100000000;
        location / {{ return 201 '{body}'; }}
        location = /health {{ return 204; }}
    }}
}}
"""

# reuseport: else one worker can get most connections in one second and few in the next, and the ratios say that.
GATEWAY = """
load_module {module};
worker_processes {workers};
pid {dir}/{name}.pid;
error_log {dir}/{name}.log;
{user}
events {{ worker_connections 4096; }}
http {{
    access_log off;
    default_type application/json;
    {temp}
    idempotency_store keys {store};
    idempotency_store encrypted memory: size={encrypted_size} key_file={dir}/records.keys;
    upstream backend {{ server 127.0.0.1:{backend}; keepalive 512; keepalive_timeout 50s; keepalive_requests 100000000; }}
    server {{
        listen 127.0.0.1:{gateway} backlog=1024 reuseport;
        keepalive_requests 100000000;
        proxy_http_version 1.1;
        proxy_set_header Connection "";
        location /plain {{ proxy_pass http://backend; }}
        location /guarded {{ idempotency keys; {settings} idempotency_wait 5s; proxy_pass http://backend; }}
        location /encrypted {{ idempotency encrypted; {settings} idempotency_wait 5s; proxy_pass http://backend; }}
        location /idempotency/ {{ idempotency_status; }}
        location /return {{ return 201 '{body}'; }}
    }}
}}
"""


class Servers:
    def __init__(self, module: str, store: str, gateways: int = 1, peer: str | None = None, encrypted: bool = False,
                 size: str = SIZE, settings: str = SCOPE) -> None:
        """store: a name in STORES, or the URI of a running server."""
        uri = STORES[store][0] if store in STORES else store
        self.dir = tempfile.mkdtemp(prefix="idem-bench.")
        names = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        values = {
            "dir": self.dir, "backend": free_port(), "body": BODY, "workers": 2 if gateways == 1 else 1,
            "store": uri.format(dir=self.dir, size=size), "encrypted_size": size if encrypted else "1m",
            "module": module, "settings": settings,
            "user": "user root;" if os.getuid() == 0 else "",
            "temp": " ".join(f"{name}_temp_path {self.dir}/{name};" for name in names),
        }
        with open(os.path.join(self.dir, "records.keys"), "w", encoding="ascii") as keys:
            keys.write(secrets.token_hex(32))
        self.server = server_of(store, self.dir, tree=tree_of_module(module))
        self.names = ["backend"]
        self.urls: list[str] = []
        self.first_requests = 0
        self.start("backend", BACKEND, values)
        self.backend_url = f"http://127.0.0.1:{values['backend']}"
        for n in range(gateways):
            port = free_port()
            self.names.insert(0, f"gateway{n}")
            self.urls.append(f"http://127.0.0.1:{port}")
            self.start(f"gateway{n}", GATEWAY, dict(values, gateway=port, name=f"gateway{n}"))
        self.peer: subprocess.Popen[bytes] | None = None
        self.peer_url = ""
        if peer:
            address = f"127.0.0.1:{free_port()}"
            self.peer = subprocess.Popen([peer, address, f"127.0.0.1:{values['backend']}"])
            self.peer_url = "http://" + address
            wait_for(peer, lambda: answers(address))

    def start(self, name: str, text: str, values: dict[str, object]) -> None:
        path = os.path.join(self.dir, name + ".conf")
        with open(path, "w", encoding="utf-8") as out:
            out.write(text.format(**values))
        log = pathlib.Path(self.dir, name + ".start")
        if subprocess.run([NGINX, "-e", log, "-p", self.dir, "-c", path], stderr=subprocess.DEVNULL, check=False).returncode:
            raise SystemExit(f"nginx did not start:\n{log.read_text()}")

    def read_pid(self, name: str) -> int:
        """nginx writes this file only after its first process has exited."""
        path = pathlib.Path(self.dir, name + ".pid")
        wait_for("nginx", lambda: path.exists() and path.stat().st_size > 0)
        return int(path.read_text("ascii"))

    def __enter__(self) -> "Servers":
        return self

    def __exit__(self, *_: object) -> None:
        for name in self.names:
            os.kill(self.read_pid(name), signal.SIGTERM)
        if self.peer is not None:
            self.peer.terminate()
            self.peer.wait()
        time.sleep(0.3)
        if self.server is not None:
            self.server.stop()
        shutil.rmtree(self.dir, ignore_errors=True)

    def read_store_cpu(self) -> float:
        return cpu_seconds(self.server.process.pid) if self.server else 0

    def read_gateway_cpu(self) -> float:
        return sum(cpu_seconds(self.read_pid(name)) for name in self.names if name != "backend")

    def warm_up(self, kind: str, connections: int) -> None:
        path, keys = KINDS[kind]
        if keys == NEW:
            self.measure(kind, connections)
        for url in self.urls:
            store_keys(url + path, keys)

    def measure(self, kind: str, connections: int, seconds: int = 1) -> Round:
        path, keys = KINDS[kind]
        store_cpu, gateway_cpu = self.read_store_cpu(), self.read_gateway_cpu()
        result = measure([url + path for url in ([self.peer_url] if kind == "peer" else self.urls)], keys, connections, seconds)
        result.store_cpu = self.read_store_cpu() - store_cpu
        result.gateway_cpu = self.read_gateway_cpu() - gateway_cpu
        self.first_requests += result.requests if kind.startswith("first") else 0
        return result


class Results:
    """Alternating rounds of several kinds of request. A target is a gateway's servers and the kind to send there."""

    def __init__(self, targets: dict[str, tuple[Servers, str]], connections: int, rounds: int, seconds: int = 1) -> None:
        self.rounds: dict[str, list[Round]] = collections.defaultdict(list)
        for servers, kind in targets.values():
            servers.warm_up(kind, connections)
        for name in alternating(list(targets), rounds):
            servers, kind = targets[name]
            self.rounds[name].append(servers.measure(kind, connections, seconds))
        for servers in {servers for servers, _ in targets.values()}:
            check_recorded(servers.urls, servers.first_requests)

    def cpu(self, name: str) -> str:
        """The processor time of the store's server for each request."""
        return per_request(self.rounds[name], lambda each: each.store_cpu)

    def cells(self, name: str, against: str) -> list[str]:
        return [ratio(self.rounds[name], self.rounds[against]), rate(self.rounds[name])] if name in self.rounds else ["", ""]

    def row(self, title: str, first: str, one: str = "", many: str = "") -> list[str]:
        gateway_cpu = "" if first == "peer" else per_request(self.rounds[first], lambda each: each.gateway_cpu)
        return [title, *self.cells(first, "plain"), *self.cells(one, "return"), *self.cells(many, "return"), gateway_cpu, self.cpu(first)]


def of(servers: Servers, *kinds: str) -> dict[str, tuple[Servers, str]]:
    return {kind: (servers, kind) for kind in kinds}


def throughput_table(module: str, peer: str, rounds: int, few_rounds: int) -> str:
    rates = []
    for store in ("memory", "lmdb", "lmdb-completion", "redis", "redis-batches", "redis-durable", "postgres"):
        _, connections, title = STORES[store]
        in_memory = store == "memory"
        same_reads = store in ("lmdb-completion", "redis-durable")  # as the store before it
        kinds = ["plain", "first", *([] if same_reads else ["replay-one", "return", "replay-many"]),
                 *([*ENCRYPTED, "peer"] if in_memory else [])]
        with Servers(module, store, peer=peer if in_memory else None, encrypted=in_memory) as servers:
            full = Results(of(servers, *kinds), connections, rounds)
            rates.append(full.row(title, *GUARDED))
            if in_memory:
                rates += [full.row("Memory, encrypted", *ENCRYPTED), full.row("Go middleware with a map (`bench/peer`)", "peer")]
        for gateways in (2, 4) if store in ("redis", "postgres") else ():
            with Servers(module, store, gateways) as several:
                full = Results(of(several, "plain", "first"), connections, few_rounds)
            rates.append(full.row(f"{title}, {gateways} gateways", "first"))
    return table(["store", "first requests", "per second", "replays of one key", "per second", "of many keys", "per second",
                  "gateway's CPU per first request", "server's CPU"], rates)
