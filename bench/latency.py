"""The latency of each store, before a backend that does no work.

A machine's speed changes more between two seconds than the memory store costs, and a round of wrk lasts at least a second. So this
client changes the kind of request every few requests, on the same connections, and takes the percentiles of all requests of a kind.
"""
import collections
import contextlib
import itertools
import select
import socket
import statistics
import sys
import time
import uuid

from load import CALLER, MANY, REQUEST, alternating, check_recorded, name_stored_key, per_request, port_of, table
from stores import BODY, KINDS, STORES, Servers

TURN = 16  # requests of one kind on each connection
NUMBERS = itertools.count()


def make_request(kind: str) -> bytes:
    path, keys = KINDS[kind]
    key = name_stored_key(next(NUMBERS) % keys) if keys else str(uuid.uuid4())
    return (f"POST {path} HTTP/1.1\r\nHost: bench\r\nIdempotency-Key: {key}\r\nContent-Type: application/json\r\n"
            f"Authorization: {CALLER}\r\nContent-Length: {len(REQUEST)}\r\n\r\n{REQUEST}").encode()


def time_turn(clients: list[socket.socket], kind: str) -> list[float]:
    """Keeps all connections busy, and returns the milliseconds of each request."""
    requests, end = [make_request(kind) for _ in range(TURN * len(clients))], BODY.encode()
    sent: dict[socket.socket, float] = {}
    times = []

    def send(client: socket.socket) -> None:
        sent[client] = time.perf_counter()
        client.sendall(requests.pop())

    for client in clients:
        send(client)
    while sent:
        ready = select.select(list(sent), [], [], 30)[0]
        if not ready:
            sys.exit("the gateway did not answer within 30 s")
        for client in ready:
            response = b""
            while not response.endswith(end):
                response += (part := client.recv(4096))
                if not part or not response.startswith(b"HTTP/1.1 201"):
                    sys.exit(f"unexpected response: {response!r}")
            times.append(1000 * (time.perf_counter() - sent.pop(client)))
            if requests:
                send(client)
    return times


def measure(servers: Servers, connections: int, seconds: int) -> tuple[str, str]:
    """Only a first request's median is given as a difference from plain requests: a replay has no backend, and tails do not subtract."""
    times: dict[str, list[float]] = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(socket.create_connection(("127.0.0.1", port_of(servers.urls[0])))) for _ in range(connections)]
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            for kind in alternating(["first", "replay-many", "plain"], 2):
                times[kind] += time_turn(clients, kind)
    servers.first_requests += len(times["first"])
    first, plain, replay = (statistics.quantiles(times[kind], n=100, method="inclusive") for kind in ("first", "plain", "replay-many"))
    return f"{first[49] - plain[49]:.3f} / {first[98]:.2f}", f"{replay[49]:.3f} / {replay[98]:.2f}"


def latency_table(module: str, seconds: int) -> str:
    rows = []
    for store in ("memory", "lmdb", "redis", "redis-durable", "postgres"):
        with Servers(module, store) as servers:
            for kind in ("first", "replay-many"):
                servers.warm_up(kind, 16)
            firsts, replays = zip(*(measure(servers, connections, seconds) for connections in (1, 16)))
            alone = [servers.measure("first", 1, min(seconds, 3))] if servers.server else []
            check_recorded(servers.urls, servers.first_requests + MANY)
        rows.append([STORES[store][2], *firsts, *replays, per_request(alone, lambda each: each.store_cpu)])
    return table(["ms", "first request, added p50 / whole p99", "16 connections", "replay, whole p50 / p99",
                  "16 connections", "server's CPU per first request, 1 connection"], rows)
