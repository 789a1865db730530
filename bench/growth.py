#!/usr/bin/python3
"""The memory of "idem serve" with 16 workers while it takes first requests, split by what holds it.

The figures are proportional set sizes (PSS), so a page that several processes share counts once.

A request takes a buffer of 64 kB from its worker's heap, and a small response touches only the buffer's first page. Later requests
get other addresses, so ever more of the heap becomes resident. That ends at the heap's size, which follows the most requests that the
worker has had at once. With --touch, malloc() writes to all that it hands out, so the heaps are resident from the start. The store's
files are the kernel's cache, and grow with the keys.
"""
import argparse
import collections
import contextlib
import os
import pathlib
import re
import tempfile

from load import table
from serve import Served
from servers import module_of
from stores import Servers

WORKERS, CONNECTIONS = 16, 64
FIRST_ROW, ROWS = 12_500, 6  # each row doubles the requests
COLUMNS = HEAP, HEAP_SIZE, PRIVATE, ZONES, CODE, STORE = (
    "heaps, resident", "heaps' size", "other private memory", "shared zones", "programs and libraries", "the store's files")
MAPPING = r"^[\da-f]+-[\da-f]+(?: +\S+){4} *(.*)\nSize: +(\d+)(?:.*\n)*?Pss: +(\d+)"


def read_memory(workers: list[int], store: str) -> collections.Counter[str]:
    """In kB, by column."""
    found: collections.Counter[str] = collections.Counter()
    for worker in workers:
        text = pathlib.Path(f"/proc/{worker}/smaps").read_text()
        for path, size, resident in re.findall(MAPPING, text, re.MULTILINE):
            starts = {"[heap]": HEAP, store: STORE, "/dev/zero": ZONES, "/": CODE, "": PRIVATE}
            found[next(column for start, column in starts.items() if path.startswith(start))] += int(resident)
            found[HEAP_SIZE] += int(size) if path == "[heap]" else 0
    return found


def growth_table(build: str, quick: bool, rows: int = ROWS, ttl: str = "24h", workers: int = WORKERS, touch: bool = False) -> str:
    lines = []
    with contextlib.ExitStack() as stack:
        upstream = stack.enter_context(Servers(module_of(build), "memory", gateways=0)).backend_url
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench."))
        gateway = Served(stack, build, upstream, workers, ["--store", f"lmdb:{directory}/keys?size=2g&sync=process", "--ttl", ttl],
                         dict(os.environ, MALLOC_PERTURB_="1") if touch else None)
        for requests in 0, *(FIRST_ROW << row for row in range(1 if quick else rows)):
            while gateway.first_requests < requests:
                gateway.measure(CONNECTIONS)
            memory = read_memory(gateway.list_workers(), directory)
            lines.append([f"{gateway.first_requests:,}", *(f"{memory[column] * 1024 / 1e6:.1f} MB" for column in COLUMNS)])
        gateway.check_records()
    return table(["first requests", *COLUMNS], lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--rows", type=int, default=ROWS, help=f"the first has {FIRST_ROW:,} requests, and each doubles them")
    parser.add_argument("--ttl", default="24h", help="with a few seconds, keys expire during the run")
    parser.add_argument("--workers", type=int, default=WORKERS, help="a single worker reaches its final size at once")
    parser.add_argument("--touch", action="store_true", help="make the heaps resident at once, to show where their growth ends")
    options = parser.parse_args()
    print(growth_table(os.path.abspath(options.build), False, options.rows, options.ttl, options.workers, options.touch))


if __name__ == "__main__":
    main()
