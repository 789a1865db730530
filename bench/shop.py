#!/usr/bin/python3
"""The CPU time that a guard adds to an ordinary request in Express: a login and three queries. cost.py explains the method."""
import argparse
import contextlib
import os
import pathlib
import subprocess
import tempfile

from cost import CONNECTIONS, ROUNDS, check_records, start, use_one_processor, warm_up
from load import CALLER, Round, added_cpu, alternating, cpu_ratio, per_request, table
from middleware import measure_round
from servers import TREE, Postgres
from setups import BARE, CORE, WASM, Kind, Setup, install, select_node

ORDER = [WASM, BARE, CORE]
TABLES = f"""
    CREATE TABLE sessions (token text PRIMARY KEY, customer int);
    CREATE TABLE customers (id int PRIMARY KEY, discount int);
    CREATE TABLE currencies (code text PRIMARY KEY, rate int);
    CREATE TABLE orders (id bigserial PRIMARY KEY, customer int, total int);
    INSERT INTO sessions VALUES ('{CALLER}', 1);
    INSERT INTO customers VALUES (1, 5);
    INSERT INTO currencies VALUES ('EUR', 1);
"""


def start_database(stack: contextlib.ExitStack, tree: pathlib.Path = TREE) -> Postgres:
    use_one_processor(stack)
    directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench."))
    database = Postgres(directory, tree=tree)
    stack.callback(database.stop)
    subprocess.run([*database.psql, "-c", TABLES, "postgres"], check=True)
    os.environ["PGHOST"] = f"{directory}/postgres"
    stack.callback(os.environ.pop, "PGHOST", None)
    return database


def measure_load(setups: dict[Kind, Setup], connections: int, rounds: int) -> list[list[str]]:
    firsts: dict[Kind, list[Round]] = {kind: [] for kind in ORDER}
    for kind in alternating(ORDER, rounds):
        firsts[kind].append(measure_round(setups[kind], 200, connections))
        check_records(setups[kind], firsts[kind])

    def row(kind: Kind) -> list[str]:
        own, bare = firsts[kind], firsts[BARE]
        compared = ["", ""] if kind == BARE else [added_cpu(own, bare), cpu_ratio(own, bare, lambda each: each.total_cpu)]
        return [kind.title, str(connections), per_request(own, lambda each: each.total_cpu), *compared]

    return [*map(row, [BARE, WASM, CORE])]


def shop_table(build: str, rounds: int) -> str:
    with contextlib.ExitStack() as stack:
        database = start_database(stack)
        setups = start(stack, "", install(build), ORDER)
        for setup in setups.values():
            setup.url = setup.url.replace("/charges", "/orders")
            setup.processes.append(database.process)
            warm_up(setup, quick=rounds == 1)
        rows = [row for connections in (CONNECTIONS, 1) for row in measure_load(setups, connections, rounds)]
    return table(["", "connections", "all servers' CPU per first request", "added", f"divided by {BARE.title}"], rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help='a build directory, after "make npm"')
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--any-node", action="store_true", help="use the Node in PATH, whatever its release")
    options = parser.parse_args()
    build = os.path.abspath(options.build)
    if not options.any_node:
        select_node(build)
    print(shop_table(build, options.rounds))


if __name__ == "__main__":
    main()
