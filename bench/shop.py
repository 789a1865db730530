"""The CPU time that a guard adds to an ordinary request in Express: a login and three queries. cost.py explains the method."""
import contextlib
import os
import statistics
import subprocess
import tempfile

from cost import CONNECTIONS, check_records, start, use_one_processor, warm_up
from load import CALLER, Round, alternating, cpu_ratio, per_request, table
from middleware import measure_round
from servers import Postgres
from setups import BARE, CORE, WASM, Kind, install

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


def start_database(stack: contextlib.ExitStack) -> Postgres:
    use_one_processor(stack)
    directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench."))
    database = Postgres(directory)
    stack.callback(database.stop)
    subprocess.run([*database.psql, "-c", TABLES, "postgres"], check=True)
    os.environ["PGHOST"] = f"{directory}/postgres"
    stack.callback(os.environ.pop, "PGHOST")
    return database


def shop_table(build: str, rounds: int) -> str:
    firsts: dict[Kind, list[Round]] = {kind: [] for kind in ORDER}
    with contextlib.ExitStack() as stack:
        database = start_database(stack)
        setups = start(stack, "", install(build), ORDER)
        for setup in setups.values():
            setup.url = setup.url.replace("/charges", "/orders")
            setup.processes.append(database.process)
            warm_up(setup, quick=rounds == 1)
        for kind in alternating(ORDER, rounds):
            firsts[kind].append(measure_round(setups[kind], 200, CONNECTIONS))
            check_records(setups[kind], firsts[kind])

    def row(kind: Kind) -> list[str]:
        added = statistics.median(own.total_cpu / own.requests - bare.total_cpu / bare.requests for own, bare in zip(firsts[kind], firsts[BARE]))
        return [kind.title, per_request(firsts[kind], lambda each: each.total_cpu), f"{1e6 * added:,.0f} µs",
                cpu_ratio(firsts[kind], firsts[BARE], lambda each: each.total_cpu)]

    return table(["", "all servers' CPU per first request", "added", f"divided by {BARE.title}"], map(row, [BARE, WASM, CORE]))
