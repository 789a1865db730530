#!/usr/bin/python3
"""What Idem costs an event stream, against plain nginx with "proxy_buffering off".

This process is both backend and client, so one clock times each event. Plain and guarded events alternate.
"""
import argparse
import contextlib
import os
import pathlib
import re
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from servers import NGINX, SCOPE, answers, free_port, module_of, wait_for

KINDS = {"plain": "", "guarded": f"idempotency keys; {SCOPE}"}
EVENT = b"data: " + b"x" * 192 + b"\n\n"
EVENTS_PER_STREAM = 1000  # so that a timed stream stays below idempotency_max_response
GATEWAY = """
load_module {module};
daemon off;
pid nginx.pid;
error_log stderr;
{user}
events {{ worker_connections {connections}; }}
http {{
    access_log off;
    {temp}
    idempotency_store keys memory:?size=256m;
    server {{
        listen 127.0.0.1:{port};
        location / {{ {guard} proxy_http_version 1.1; proxy_buffering off; proxy_pass http://127.0.0.1:{backend}; }}
    }}
}}
"""


def read_until(connection: socket.socket, end: bytes) -> bytes:
    data = b""
    while not data.endswith(end):
        part = connection.recv(65536)
        if not part:
            sys.exit(f"the gateway closed a connection after {data[:500]!r}")
        data += part
    return data


class Gateway:
    """An nginx with one worker, and its backend's listening socket. Both end with the stack."""

    def __init__(self, stack: contextlib.ExitStack, module: str, kind: str, connections: int = 64) -> None:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench."))
        self.backend = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.port = free_port()
        pathlib.Path(directory, "nginx.conf").write_text(GATEWAY.format(
            module=module, user="user root;" if os.getuid() == 0 else "", connections=connections, port=self.port,
            guard=KINDS[kind], backend=self.backend.getsockname()[1],
            temp=" ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))))
        self.master = stack.enter_context(subprocess.Popen([NGINX, "-p", directory, "-c", "nginx.conf"]))
        stack.callback(self.master.terminate)
        wait_for("nginx", lambda: answers(f"127.0.0.1:{self.port}"))

    def request(self, key: str) -> socket.socket:
        client = socket.create_connection(("127.0.0.1", self.port))
        client.sendall(f"POST / HTTP/1.1\r\nHost: bench\r\nAuthorization: Bearer bench\r\nIdempotency-Key: {key}\r\n"
                       "Content-Length: 2\r\n\r\n{}".encode())
        return client

    def worker_bytes(self) -> int:
        """The worker's own memory, without the store's shared pages."""
        worker = int(pathlib.Path(f"/proc/{self.master.pid}/task/{self.master.pid}/children").read_text())
        return 1024 * int(re.findall(r"Anonymous:\s+(\d+)", pathlib.Path(f"/proc/{worker}/smaps_rollup").read_text())[0])


class Stream:
    def __init__(self, gateway: Gateway, key: str) -> None:
        self.client = gateway.request(key)
        self.backend, _ = gateway.backend.accept()
        self.backend.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        read_until(self.backend, b"{}")
        self.backend.sendall(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
        read_until(self.client, b"\r\n\r\n")

    def send(self, data: bytes = EVENT) -> float:
        """Returns the milliseconds until the client has it."""
        chunk = b"%x\r\n%s\r\n" % (len(data), data)
        start = time.perf_counter()
        self.backend.sendall(chunk)
        read_until(self.client, chunk[-4:])
        return 1000 * (time.perf_counter() - start)

    def finish(self) -> None:
        with self.client, self.backend:
            self.send(b"")


def report_delay(module: str, rounds: int) -> None:
    delays: dict[str, list[float]] = {kind: [] for kind in KINDS}
    with contextlib.ExitStack() as stack:
        gateways = {kind: Gateway(stack, module, kind) for kind in KINDS}
        for n in range(rounds):
            streams = {kind: Stream(gateway, f"delay-{n}") for kind, gateway in gateways.items()}
            for _ in range(EVENTS_PER_STREAM):
                for kind, stream in streams.items():
                    delays[kind].append(stream.send())
            for stream in streams.values():
                stream.finish()
            with gateways["guarded"].request(f"delay-{n}") as retry:
                if b"Idempotent-Replayed: true" not in retry.recv(4096):
                    sys.exit(f"{module} did not replay the stream; measure a build that records streams")
    median = {kind: statistics.median(values) for kind, values in delays.items()}
    p99 = {kind: statistics.quantiles(values, n=100)[98] for kind, values in delays.items()}
    print(f"| Streams: delay added to an event, p50 / p99 | {median['guarded'] - median['plain']:.3f} / "
          f"{p99['guarded'] - p99['plain']:.3f} ms |")


def memory_growth(gateway: Gateway, count: int, stages: list[int]) -> Iterator[int]:
    """The worker's growth in bytes, once each of count open streams has carried so many events."""
    Stream(gateway, "warm").finish()
    before = gateway.worker_bytes()
    streams = [Stream(gateway, f"memory-{n}") for n in range(count)]
    for sent in range(1, max(stages) + 1):
        for stream in streams:
            stream.send()
        if sent in stages:
            yield gateway.worker_bytes() - before
    for stream in streams:
        stream.finish()


def report_memory(module: str, count: int, descriptors: int) -> None:
    stages = [1, 100]
    grown = {}
    for kind in KINDS:
        with contextlib.ExitStack() as stack:
            grown[kind] = list(memory_growth(Gateway(stack, module, kind, descriptors), count, stages))
    for events, plain, guarded in zip(stages, grown["plain"], grown["guarded"]):
        print(f"| Worker memory for {count:,} open streams of {events * len(EVENT):,} bytes | {guarded / 1e6:.0f} MB "
              f"(plain nginx: {plain / 1e6:.0f} MB) |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", help="a build directory, or a module")
    parser.add_argument("--rounds", type=int, default=20, help=f"timed streams of {EVENTS_PER_STREAM} events")
    parser.add_argument("--streams", type=int, default=1000, help="open streams whose memory is measured")
    options = parser.parse_args()
    if min(options.rounds, options.streams) < 1:
        parser.error("--rounds and --streams must be at least 1")
    # Each stream takes two descriptors here and two in nginx, which inherits the limit and wants some to spare.
    descriptors = options.streams * 9 // 4 + 64
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < descriptors:
        sys.exit(f'{options.streams} streams need {descriptors} open files, but "ulimit -Hn" is {hard}; raise it, or lower --streams')
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, descriptors), hard))
    socket.setdefaulttimeout(30)
    module = module_of(options.build)
    report_delay(module, options.rounds)
    report_memory(module, options.streams, descriptors)


main()
