"""First requests through "idem serve" with its defaults (LMDB, the access log, the label), by the number of workers.

nginx gives a burst of new connections to one or two workers, whereas a balancer's connections reach all of them over time. So a
gateway with a given number of workers gets its load on a second listener with reuseport, and the table says how many were busy.
"""
import argparse
import contextlib
import os
import pathlib
import shutil
import statistics
import sys
import tempfile

from load import Round, alternating, rate, ratio, table
from serve import Served
from servers import module_of
from stores import Servers

CONNECTIONS, SECONDS = 16, 2
TMPFS, TMPFS_MB = "/dev/shm", 512
SLOW_REQUEST_US = 4 * 2000  # a first request waits for at least four flushes


class Gateway(Served):
    def __init__(self, stack: contextlib.ExitStack, build: str, upstream: str, workers: int | None, preload: str,
                 connections: int) -> None:
        store = stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench.", dir=TMPFS if preload else None))
        super().__init__(stack, build, upstream, workers, ["--store", f"lmdb:{store}/keys"],
                         dict(os.environ, LD_PRELOAD=preload) if preload else None)
        self.connections = connections
        self.title = f"`--workers {workers}`" if workers else "defaults, not spread"
        self.rounds: list[Round] = []
        self.busy: list[int] = []
        self.measure(connections)

    def read_workers_cpu(self) -> list[int]:
        """Only of each worker's event loop, without the store's threads."""
        return [int(pathlib.Path(f"/proc/{worker}/schedstat").read_text("ascii").split()[0]) for worker in self.list_workers()]

    def add_round(self) -> None:
        before = self.read_workers_cpu()
        self.rounds.append(self.measure(self.connections, SECONDS))
        used = [now - then for now, then in zip(self.read_workers_cpu(), before)]
        self.busy.append(sum(each > sum(used) / self.connections / 2 for each in used))  # half of one connection's share


def workers_table(build: str, rounds: int, baseline: str | None, slow_flush: bool, connections: int = CONNECTIONS) -> str:
    preload = f"{build}/bench/libslow_flush.so" if slow_flush else ""
    if slow_flush and shutil.disk_usage(TMPFS).free < TMPFS_MB << 20:
        return f"Not measured: this needs {TMPFS_MB} MB free in {TMPFS}.\n"
    with contextlib.ExitStack() as stack:
        upstream = stack.enter_context(Servers(module_of(build), "memory", gateways=0)).backend_url
        gateways = [Gateway(stack, build, upstream, workers, preload, connections) for workers in (1, 8, 16, None)]
        one = gateways[0]
        if baseline:
            gateways.append(Gateway(stack, os.path.abspath(baseline), upstream, 1, preload, connections))
            gateways[-1].title += " of the baseline"
        for gateway in alternating(gateways, rounds):
            gateway.add_round()
        for gateway in gateways:
            gateway.check_records()
            if slow_flush and any(each.p99_us < SLOW_REQUEST_US for each in gateway.rounds):
                sys.exit(f"{preload} has not slowed the flushes down")
    return table(["`idem serve`", "busy workers", "first requests", "per second", "p99"],
                 [[gateway.title, str(statistics.median_low(gateway.busy)), "1" if gateway is one else ratio(gateway.rounds, one.rounds),
                   rate(gateway.rounds), f"{statistics.median(each.p99_us for each in gateway.rounds) / 1000:.1f} ms"]
                  for gateway in gateways])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--baseline", metavar="BUILD", help="add one worker of this build")
    parser.add_argument("--connections", type=int, default=CONNECTIONS)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--slow-flush", action="store_true", help="make each flush take 2 ms")
    options = parser.parse_args()
    print(workers_table(os.path.abspath(options.build), options.rounds, options.baseline, options.slow_flush, options.connections))


if __name__ == "__main__":
    main()
