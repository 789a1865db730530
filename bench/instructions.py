#!/usr/bin/python3
"""Counts the instructions of a first request and of a replay, in the gateway and in the store's server. Needs valgrind.

Unlike times, these counts vary by only about 1 %, as long as a round takes less than a second. It also counts the round trips to that server,
and the syncs of LMDB and PostgreSQL. A build in a source tree of its own gets that tree's schema.
"""
import argparse
import base64
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import secrets
import signal
import socket
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from typing import NamedTuple

from load import CALLER, table
from servers import NGINX, SCOPE, Postgres, Redis, Server, free_port, module_of, server_of, tree_of_module, wait_for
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


def make_jwt(**claims: str) -> str:
    """It has no valid signature, because a scope's token is not verified."""
    payload = {"iss": "https://login.example.com/", "sub": "8e03978e40d543dd", "aud": "orders", "iat": 1800000000, "exp": 1800003600, **claims}
    parts = json.dumps({"alg": "RS256", "typ": "JWT"}).encode(), json.dumps(payload).encode(), bytes(256)
    return "Bearer " + ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)


@dataclasses.dataclass(frozen=True)
class Keys:
    """A kind of key with its caller. Together they decide which pins a request writes and reads."""
    make_key: Callable[[], object]
    caller: str = CALLER
    header: str = "Idempotency-Key: {}"
    settings: str = ""

    def make_requests(self, path: str, order: str = BODY, count: int = REQUESTS) -> list[bytes]:
        """Returns a round of requests, each with a new key."""
        return [f"POST {path} HTTP/1.1\r\nHost: shop.example.com\r\n{self.header.format(self.make_key())}\r\nContent-Type: application/json\r\n"
                f"Authorization: {self.caller}\r\nContent-Length: {len(order)}\r\n\r\n{order}".encode() for _ in range(count)]


UUID = Keys(uuid.uuid4)
KEYS = {
    "uuid": UUID,
    "order": Keys(lambda: f"order-{secrets.randbelow(10**12)}"),
    "uuid-jwt": Keys(uuid.uuid4, make_jwt(sid="a1")),
    "uuid-tenant": Keys(uuid.uuid4, make_jwt(sid="a1", tenant_id="acme")),
    "ulid-jwt": Keys(lambda: f"01KZ{secrets.token_hex(11).upper()}", make_jwt(sid="a1")),
    "event-jwt": Keys(uuid.uuid4, make_jwt(), "Ce-Source: /shop\r\nCe-Id: {}", "idempotency_contract cloudevents;"),
}


class Counts(NamedTuple):
    """Of one process, for each request."""
    instructions: int
    round_trips: float
    syncs: float


def run_round(port: int, requests: list[bytes]) -> None:
    with socket.create_connection(("127.0.0.1", port)) as client:
        for request in requests:
            client.sendall(request)
            response = client.recv(65536)
            if not response.startswith(b"HTTP/1.1 201") or not response.endswith(BODY.encode()):
                raise SystemExit(f"unexpected response: {response!r}")


def count_calls(profile: str, functions: str) -> int:
    """callgrind gives a function a number where it first names it."""
    numbers = re.findall(rf"^c?fn=\((\d+)\) (?:{functions})$", profile, re.M)
    return sum(int(calls) for number in numbers for calls in re.findall(rf"^cfn=\({number}\).*\ncalls=(\d+)", profile, re.M))


def read_counts(path: pathlib.Path, requests: int) -> Counts:
    profile = path.read_text("latin-1")
    round_trips = count_calls(profile, "processInputBuffer|ReadyForQuery") - count_calls(profile, "echoCommand")
    return Counts(int(re.findall(r"^summary: (\d+)", profile, re.M)[0]) // requests, round_trips / requests,
                  count_calls(profile, "fdatasync|fsync") / requests)


def read_cheapest(counts: pathlib.Path, pid: int, rounds: int = ROUNDS, requests: int = REQUESTS) -> Counts:
    """Of so many last rounds, the first only warms up, and the last is not written yet."""
    paths = sorted(counts.glob(f"{pid}.*"), key=lambda path: int(path.suffix[1:]))[2 - rounds:]
    return min(read_counts(path, requests) for path in paths)


def find_serving_pid(server: Server) -> int:
    if isinstance(server, Postgres):
        return int(subprocess.check_output([*server.psql, "-Atc", "SELECT pid FROM pg_stat_activity WHERE usename = 'gateway'", "postgres"]))
    return server.process.pid


def count_rounds(port: int, server: Server | None, pids: list[int], counts: pathlib.Path, rounds: list[list[bytes]]) -> list[Counts]:
    seconds = []
    for requests in rounds:
        if isinstance(server, Redis):
            server.ask("ECHO", "")
        elif server:
            os.kill(pids[1], signal.SIGHUP)
        began = time.monotonic()
        run_round(port, requests)
        seconds.append(time.monotonic() - began)
    if statistics.median(seconds) > 1:  # The first rounds also wait for valgrind's translation.
        raise SystemExit("rounds took more than a second, so they include periodic work: give fewer --requests, or measure on an idle machine")
    return [read_cheapest(counts, pid, len(rounds), len(rounds[0])) for pid in pids]


def measure(module: str, store: str, settings: str, order: str, names: list[str],
            rounds: int, count: int) -> Iterator[tuple[str, str, list[Counts]]]:
    """Yields the name of the keys, the kind of request, and the counts of the gateway and of the server if there is one."""
    locations = "".join(f"location /{name} {{{{ idempotency keys; {KEYS[name].settings} {{settings}} proxy_pass http://backend; }}}}\n" for name in names)
    gateway = re.sub(".*encrypted.*", "", GATEWAY).replace("location /plain", locations + "location /plain")  # with only one store
    with tempfile.TemporaryDirectory(prefix="idem-bench.", dir="/dev/shm") as directory, contextlib.ExitStack() as running:
        counts = pathlib.Path(directory, "counts")
        counts.mkdir()
        counts.chmod(0o777)  # PostgreSQL may run as another user
        counting = ["valgrind", "-q", "--tool=callgrind", "--dump-line=no", f"--callgrind-out-file={counts}/%p",
                    *(f"--dump-before={name}" for name in TRIGGERS)]
        kind = "memory" if store == "encrypted" else store
        uri = STORES[kind][0].format(dir=directory, size="16m")
        uri += {"postgres": "&connections=1", "encrypted": f"&key_file={directory}/records.keys"}.get(store, "")
        ports = {"backend": free_port(), "gateway": free_port()}
        values = {"dir": directory, "body": BODY, "workers": 1, "settings": settings, "module": module, **ports,
                  "store": uri if kind == "memory" else f"{uri} timeout=60s", "user": "user root;" if os.getuid() == 0 else "",
                  "temp": " ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))}
        pathlib.Path(directory, "records.keys").write_text("0123456789abcdef" * 4, "ascii")
        if server := server_of(kind, directory, counting + ONLY_REQUESTS.get(kind.partition("-")[0], []), tree_of_module(module)):
            running.callback(server.stop)
        for name, text in (("backend", BACKEND), ("gateway", gateway)):
            wrapper = counting if name == "gateway" else []
            conf = pathlib.Path(directory, f"{name}.conf")
            conf.write_text(text.format(name=name, **values), "utf-8")
            command = [*wrapper, NGINX, "-e", "start.log", "-p", directory, "-c", str(conf), "-g", "daemon off; master_process off;"]
            nginx = running.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            running.callback(nginx.terminate)
        # nginx writes this file once it has its port, which another program may have taken meanwhile.
        wait_for("nginx", lambda: all(pathlib.Path(directory, f"{name}.pid").exists() for name in ports))
        run_round(ports["gateway"], UUID.make_requests("/guarded"))
        time.sleep(6)  # for the first count of keys in doubt, which loads its scripts into Redis
        pids = [nginx.pid, *([find_serving_pid(server)] if server else [])]
        for name in names:
            requests = [KEYS[name].make_requests(f"/{name}", order, count) for _ in range(rounds)]
            for title in "first request", "replay":
                yield name, title, count_rounds(ports["gateway"], server, pids, counts, requests)


def describe(own: list[Counts], first: list[Counts]) -> list[str]:
    """Returns the cells of one build, beside the first build."""
    instructions = [*(f"{each.instructions:,}" for each in own), ""]
    ratio = sum(each.instructions for each in own) / sum(each.instructions for each in first)
    return [*instructions[:2], f"{ratio:.3f}", f"{sum(each.round_trips for each in own):.1f}", f"{sum(each.syncs for each in own):.1f}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs="+", metavar="BUILD", help="a build directory or a module")
    parser.add_argument("--store", action="append", choices=[*STORES, "encrypted"])
    parser.add_argument("--probe", action="store_true", help="add a probe, which so many requests hardly ever need")
    parser.add_argument("--json", type=int, default=0, metavar="BYTES", help="send an order of about this size")
    parser.add_argument("--keys", action="append", choices=KEYS, help="send this kind of key (default: uuid)")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--requests", type=int, default=REQUESTS, help="in each round; a busy machine needs fewer")
    arguments = parser.parse_args()
    if arguments.rounds < 3 or arguments.requests < 1:
        parser.error("--rounds must be at least 3, and --requests at least 1")
    order, names = make_order(arguments.json), list(dict.fromkeys(arguments.keys or ["uuid"]))
    settings = SCOPE
    if arguments.probe:
        settings += " idempotency_probe /plain;"
    rows = []
    for store in arguments.store or ["memory", "encrypted", "lmdb", "redis", "postgres"]:
        results = [list(measure(module_of(build), store, settings, order, names, arguments.rounds, arguments.requests)) for build in arguments.builds]
        for case in zip(*results):
            rows += [[store, name, title, build, *describe(counts, case[0][2])] for build, (name, title, counts) in zip(arguments.builds, case)]
    print(table(["store", "keys", "request", "build", "gateway", "server", "both, divided by the first build's", "round trips", "syncs"], rows))


if __name__ == "__main__":
    main()
