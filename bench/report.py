#!/usr/bin/python3
"""Measures everything, and writes the tables of docs/project/performance.md and bench/README.md into BUILD/bench.md."""
import argparse
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

import behaviour
import c
import calls
import cluster
import commands
import cost
import drf
import features
import go
import growth
import latency
import middleware
import python
import serve
import setups
import shop
import sqlite
import stores
import workers
from load import HERE, table
from servers import NGINX, PROGRAMS, module_of

PARTS = ("middleware", "shop", "behaviour", "cost", "python", "drf", "go", "c", "features", "calls", "sqlite",
         "latency", "stores", "serve", "workers", "cluster", "commands", "growth", "parts")


def output(*command: str) -> str:
    return subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE).stdout


def machine() -> str:
    def version(*command: str) -> str:
        return str(re.findall(r"\d+\.[\d.]+", subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE,
                                                             stderr=subprocess.STDOUT).stdout)[0])

    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    return (f"{len(os.sched_getaffinity(0))} processors ({model[1] if model else os.uname().machine}), nginx {version(NGINX, '-v')}, "
            f"Redis {version('redis-server', '--version')}, PostgreSQL {version(PROGRAMS + 'postgres', '--version')}, "
            f"Node {version('node', '--version')},\n{setups.versions()}.\n")


def parts_table(build: str, quick: bool) -> str:
    """Each of these programs prints rows."""
    with tempfile.TemporaryDirectory(prefix="idem-bench.") as directory:
        return table(["measurement", "result"], []) + "".join([
            output(f"{build}/bench/bench_memory", "100000" if quick else "10000000"),
            output(f"{build}/bench/bench_lmdb", directory, "110000" if quick else "1000000"),
            output(f"{build}/bench/bench_json"),
            output(sys.executable, f"{HERE}/streams.py", build, *(["--rounds", "1", "--streams", "100"] if quick else []))])


def throughput_table(build: str, quick: bool) -> str:
    peer = f"{build}/bench/peer"
    subprocess.run([go.GO, "build", "-buildvcs=false", "-o", peer, "."], cwd=f"{HERE}/peer", check=True)
    return stores.throughput_table(module_of(build), peer, 1 if quick else 7, 1 if quick else 3)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--quick", action="store_true", help="one round of each, only to see that it works")
    parser.add_argument("--only", choices=PARTS, action="append", help="measure only this part")
    parser.add_argument("--rounds", type=int, default=cost.ROUNDS, help="for the tables that compare Idem with alternatives (default: %(default)s)")
    parser.add_argument("--baseline", metavar="BUILD", help="add this build to the tables of workers")
    parser.add_argument("--any-node", action="store_true", help=f"use the Node in PATH, even if it is not Node {setups.NODE_LTS}")
    go.add_other_option(parser)
    options = parser.parse_args()
    build, quick, module = os.path.abspath(options.build), options.quick, module_of(options.build)
    if options.rounds < 2:
        parser.error("--rounds must be at least 2; --quick runs a single round")
    rounds = 1 if quick else options.rounds
    if not options.any_node and {"behaviour", "commands", "cost", "features", "middleware", "shop"} & set(options.only or PARTS):
        setups.select_node(build)
    measure: dict[str, Callable[[], dict[str, str]]] = {
        "behaviour": lambda: {"Behaviour": behaviour.behaviour_table(module, setups.install(build))},
        "cost": lambda: {"Cost": cost.cost_table(module, setups.install(build), rounds)},
        "middleware": lambda: {"Node's engines": middleware.middleware_table(build, rounds)},
        "shop": lambda: {"Node's price": shop.shop_table(build, rounds)},
        "python": lambda: {"Python": python.python_table(build, rounds)},
        "drf": lambda: {"Django": drf.django_table(build, rounds)},
        "go": lambda: go.go_tables(build, rounds, options.other),
        "c": lambda: {"C": c.c_table(build, 1 if quick else c.ROUNDS)},
        "features": lambda: features.features_tables(build, 1 if quick else features.ROUNDS),
        "calls": lambda: calls.calls_tables(build),
        "sqlite": lambda: {"SQLite": sqlite.sqlite_table(build, 1 if quick else sqlite.ROUNDS)},
        "latency": lambda: {"Latency": latency.latency_table(module, 1 if quick else 15)},
        "stores": lambda: {"Throughput": throughput_table(build, quick)},
        "serve": lambda: {"The gateway and its log": serve.serve_table(build, 1 if quick else 15)},
        "workers": lambda: {title: workers.workers_table(build, 1 if quick else 7, options.baseline, slow_flush)
                            for title, slow_flush in (("Workers", False), ("Workers, with a flush of 2 ms", True))},
        "cluster": lambda: {"Redis Cluster": cluster.cluster_table(module, 1 if quick else 7)},
        "commands": lambda: commands.commands_tables(build, quick),
        "growth": lambda: {"The gateway's memory": growth.growth_table(build, quick)},
        "parts": lambda: {"Records, fingerprints and streams": parts_table(build, quick)},
    }
    started, path = time.monotonic(), pathlib.Path(build, "bench.md")
    with path.open("w", encoding="utf-8") as report:
        def write(text: str) -> None:
            for file in (report, sys.stdout):
                print(text, file=file, flush=True)

        write(("**A quick run: do not quote these figures.**\n\n" if quick else "") + machine())
        for part in options.only or PARTS:
            print(f"Measuring {part}, after {time.monotonic() - started:.0f} s ...", file=sys.stderr)
            for title, text in measure[part]().items():
                write(f"### {title}\n\n{text}")
    print(f"Wrote {path} in {time.monotonic() - started:.0f} s.", file=sys.stderr)


main()
