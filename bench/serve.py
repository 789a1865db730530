#!/usr/bin/python3
"""What "idem serve" costs beyond the bare module: its access log, its label, its request ids and its forwarded headers.

All gateways have two workers and a memory store, beside which that cost weighs most. The log goes to a file.
"""
import argparse
import contextlib
import functools
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence

from load import NEW, Round, alternating, check_recorded, cpu_ratio, measure, per_request, rate, ratio, table
from servers import answers, children, cpu_seconds, free_port, module_of, wait_for
from stores import STORES, Servers

CONNECTIONS = STORES["memory"][1]
ROUND_MB = 64  # of each store, enough for 100,000 keys
MODULE = "the bare module"


class Served:
    """A running "idem serve". With a number of workers, its URL is a second listener whose reuseport spreads the load over them."""

    def __init__(self, stack: contextlib.ExitStack, build: str, upstream: str, workers: int | None, options: Sequence[str],
                 environment: Mapping[str, str] | None = None) -> None:
        log = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench.")), "log")
        usual, spread, status = (f"127.0.0.1:{free_port()}" for _ in range(3))
        self.url, self.status_url = f"http://{spread if workers else usual}/charges", f"http://{status}"
        self.first_requests = 0
        self.process = stack.enter_context(subprocess.Popen(
            [f"{build}/cli/idem", "serve", "--module", module_of(build), "--upstream", upstream, "--listen", usual, "--status", status,
             *options, *(["--user", "root"] if os.geteuid() == 0 else []),
             *(["--workers", str(workers), "--set", f"server listen={spread} reuseport"] if workers else [])],
            stdout=stack.enter_context(log.open("ab")), stderr=subprocess.STDOUT, env=environment))
        stack.callback(self.process.terminate)
        wait_for("idem serve", lambda: self.process.poll() is not None or (bool(self.list_workers()) and answers(usual)))
        if self.process.poll() is not None:
            sys.exit(f"idem serve did not start:\n{log.read_text()}")

    def list_workers(self) -> list[int]:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # an nginx that only tested the configuration has exited
            return [worker for master in children(self.process.pid) for worker in children(master)]
        return []

    def read_cpu(self) -> float:
        return sum(map(cpu_seconds, self.list_workers()))

    def measure(self, connections: int, seconds: int = 1) -> Round:
        before = self.read_cpu()
        result = measure([self.url], NEW, connections, seconds)
        result.gateway_cpu = self.read_cpu() - before
        self.first_requests += result.requests
        return result

    def check_records(self) -> None:
        check_recorded([self.status_url], self.first_requests, "/metrics")


def serve_table(build: str, rounds: int, baseline: str | None = None) -> str:
    size = f"{ROUND_MB * (rounds + 1)}m"
    with contextlib.ExitStack() as stack:
        bare = stack.enter_context(Servers(module_of(build), "memory", size=size))

        def start(of_build: str, *options: str) -> Served:
            return Served(stack, of_build, bare.backend_url, 2, ["--store", f"memory:?size={size}", *options])

        served = {"`idem serve`": start(build), "`idem serve --log-format json`": start(build, "--log-format", "json")}
        if baseline:
            served["`idem serve` of the baseline"] = start(os.path.abspath(baseline))
        loads: dict[str, Callable[[int], Round]] = {MODULE: functools.partial(bare.measure, "first")}
        loads |= {title: gateway.measure for title, gateway in served.items()}
        for warm_up in loads.values():
            warm_up(CONNECTIONS)
        found: dict[str, list[Round]] = {title: [] for title in loads}
        for title in alternating(list(loads), rounds):
            found[title].append(loads[title](CONNECTIONS))
        check_recorded(bare.urls, bare.first_requests)
        for gateway in served.values():
            gateway.check_records()
    return table(["", "first requests", "per second", "gateway's CPU", "per first request"],
                 [[title, "1" if title == MODULE else ratio(own, found[MODULE]), rate(own),
                   "1" if title == MODULE else cpu_ratio(own, found[MODULE], lambda each: each.gateway_cpu),
                   per_request(own, lambda each: each.gateway_cpu)] for title, own in found.items()])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--baseline", metavar="BUILD", help="add the gateway of this build")
    parser.add_argument("--rounds", type=int, default=15)
    options = parser.parse_args()
    print(serve_table(os.path.abspath(options.build), options.rounds, options.baseline))


if __name__ == "__main__":
    main()
