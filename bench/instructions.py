#!/usr/bin/python3
"""Counts the instructions of a first request in the gateway and in the store's server. Needs valgrind.

Unlike times, these counts vary by only about 1 %, as long as a round takes less than a second.
"""
import argparse
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import time
import uuid

from load import CALLER, table
from servers import NGINX, SCOPE, Postgres, Redis, Server, free_port, module_of, server_of, wait_for
from stores import BACKEND, GATEWAY, STORES

# The cheapest of several short rounds leaves out periodic work, which does not grow with the rate of requests.
ROUNDS, REQUESTS = 40, 25  # Redis collects garbage after 50 scripts
BODY = '{"amount":10}'
# callgrind writes its counts when nginx, Redis or PostgreSQL enters one of these functions.
TRIGGERS = ["ngx_event_accept", "echoCommand", "ProcessConfigFile"]
# These leave out Redis's periodic work, ten times a second, and PostgreSQL's trigger, which reads its configuration.
ONLY_REQUESTS = {"redis": ["--toggle-collect=readQueryFromClient"],
                 "postgres": ["--toggle-collect=ProcessConfigFile", "--collect-atstart=yes"]}


def make_order(size: int) -> str:
    """Returns JSON of about that size, with unsorted members."""
    if size == 0:
        return BODY
    item = {"sku": "SKU-000123", "quantity": 2, "price": 19.99, "name": "Blue cotton shirt", "gift": False}
    items = [item] * max(1, round((size - 110) / 84))
    return json.dumps({"customer": "cus_8e03978e40d543dd", "currency": "EUR", "amount": 1000, "note": "Leave at the door", "items": items}, separators=(",", ":"))


def run_round(port: int, path: str = "/guarded", order: str = BODY, key: uuid.UUID | None = None) -> None:
    """Without a key, each request gets a new one."""
    with socket.create_connection(("127.0.0.1", port)) as client:
        for _ in range(REQUESTS):
            client.sendall(f"POST {path} HTTP/1.1\r\nHost: a\r\nIdempotency-Key: {key or uuid.uuid4()}\r\nContent-Type: application/json\r\n"
                           f"Authorization: {CALLER}\r\nContent-Length: {len(order)}\r\n\r\n{order}".encode())
            response = client.recv(65536)
            if not response.startswith(b"HTTP/1.1 201") or not response.endswith(BODY.encode()):
                raise SystemExit(f"unexpected response: {response!r}")


def read_cheapest(counts: pathlib.Path, pid: int) -> int:
    rounds = sorted(counts.glob(f"{pid}.*"), key=lambda path: int(path.suffix[1:]))[2 - ROUNDS:]
    return min(int(re.findall(rb"^summary: (\d+)", path.read_bytes(), re.M)[0]) // REQUESTS for path in rounds)


def find_serving_pid(server: Server) -> int:
    if isinstance(server, Postgres):
        return int(subprocess.check_output([*server.psql, "-Atc", "SELECT pid FROM pg_stat_activity WHERE usename = 'gateway'", "postgres"]))
    return server.process.pid


def measure(module: str, store: str, settings: str, order: str, key: uuid.UUID | None) -> list[int]:
    """Returns the instructions of the gateway, and of the server if there is one."""
    with tempfile.TemporaryDirectory(prefix="idem-bench.", dir="/dev/shm") as directory, contextlib.ExitStack() as running:
        counts = pathlib.Path(directory, "counts")
        counts.mkdir()
        counts.chmod(0o777)  # PostgreSQL may run as another user
        counting = ["valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={counts}/%p", *(f"--dump-before={name}" for name in TRIGGERS)]
        kind = "memory" if store == "encrypted" else store
        uri = STORES[kind][0].format(dir=directory, size="16m")
        uri += {"postgres": "&connections=1", "encrypted": f"&key_file={directory}/records.keys"}.get(store, "")
        ports = {"backend": free_port(), "gateway": free_port()}
        values = {"dir": directory, "body": BODY, "workers": 1, "settings": settings, "module": module, **ports,
                  "store": uri if kind == "memory" else f"{uri} timeout=60s", "user": "user root;" if os.getuid() == 0 else "",
                  "temp": " ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))}
        pathlib.Path(directory, "records.keys").write_text("0123456789abcdef" * 4, "ascii")
        if server := server_of(kind, directory, counting + ONLY_REQUESTS.get(kind.partition("-")[0], [])):
            running.callback(server.stop)
        for name, text in (("backend", BACKEND), ("gateway", re.sub(".*encrypted.*", "", GATEWAY))):  # with only one store
            wrapper = counting if name == "gateway" else []
            conf = pathlib.Path(directory, f"{name}.conf")
            conf.write_text(text.format(name=name, **values), "utf-8")
            command = [*wrapper, NGINX, "-e", "start.log", "-p", directory, "-c", str(conf), "-g", "daemon off; master_process off;"]
            nginx = running.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            running.callback(nginx.terminate)
        # nginx writes this file once it has its port, which another program may have taken meanwhile.
        wait_for("nginx", lambda: all(pathlib.Path(directory, f"{name}.pid").exists() for name in ports))
        run_round(ports["gateway"], order=order, key=key)
        time.sleep(6)  # for the first count of keys in doubt, which loads its scripts into Redis
        pids = [nginx.pid, *([find_serving_pid(server)] if server else [])]
        began = time.monotonic()
        for _ in range(ROUNDS):
            if isinstance(server, Redis):
                server.ask("ECHO", "")
            elif server:
                os.kill(pids[1], signal.SIGHUP)
            run_round(ports["gateway"], order=order, key=key)
        if time.monotonic() - began > ROUNDS:
            raise SystemExit("rounds took more than a second, so they include periodic work: measure on an idle machine")
        result = [read_cheapest(counts, pid) for pid in pids]
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs="+", metavar="BUILD", help="a build directory or a module")
    parser.add_argument("--store", action="append", choices=[*STORES, "encrypted"])
    parser.add_argument("--probe", action="store_true", help="add a probe, which so many requests hardly ever need")
    parser.add_argument("--json", type=int, default=0, metavar="BYTES", help="send an order of about this size")
    parser.add_argument("--replays", action="store_true", help="count replays of equal bytes instead")
    arguments = parser.parse_args()
    order, key = make_order(arguments.json), uuid.uuid4() if arguments.replays else None
    settings = SCOPE
    if arguments.probe:
        settings += " idempotency_probe /plain;"
    rows = []
    for store in arguments.store or ["memory", "encrypted", "lmdb", "redis", "postgres"]:
        for build in arguments.builds:
            counts = measure(module_of(build), store, settings, order, key)
            rows.append([store, build, *(f"{count:,}" for count in counts), ""][:4])
    print(table(["store", "build", "gateway", "server"], rows))


if __name__ == "__main__":
    main()
