#!/usr/bin/python3
"""First requests through Idem's middleware against the fastest other library, under load and at one connection.

At one connection, requests share neither a wake-up of Idem's thread nor a call to Redis. cost.py explains the method.
"""
import argparse
import contextlib
import os

from cost import CONNECTIONS, ROUNDS, check_records, checked_round, start, warm_up
from load import NEW, Round, alternating, per_request, rate, ratio, table
from setups import CORE, MIDDLEWARE, ROUTE, Kind, install, select_node

ORDER = [ROUTE, CORE, MIDDLEWARE]  # each form is measured right beside the other library


def middleware_table(build: str, rounds: int) -> str:
    """A single round only shows that it works, and so has no full warm-up."""
    rows = []
    with contextlib.ExitStack() as stack:
        setups = start(stack, "", install(build), ORDER)
        for setup in setups.values():
            warm_up(setup, quick=rounds == 1)
        for connections in (CONNECTIONS, 1):
            firsts: dict[Kind, list[Round]] = {kind: [] for kind in (CORE, ROUTE, MIDDLEWARE)}
            for kind in alternating(ORDER, rounds):
                firsts[kind].append(checked_round(setups[kind], NEW, connections))
            for kind, own in firsts.items():
                check_records(setups[kind], own)
                rows.append([kind.title, str(connections), "1" if kind == CORE else ratio(own, firsts[CORE]), rate(own),
                             per_request(own, lambda each: each.total_cpu), per_request(own, lambda each: each.store_cpu)])
    return table(["", "connections", "first requests", "per second", "all servers' CPU per first request", "Redis's part"], rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help='a build directory, after "make npm"')
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--any-node", action="store_true", help="use the Node in PATH, whatever its release")
    options = parser.parse_args()
    build = os.path.abspath(options.build)
    if not options.any_node:
        select_node(build)
    print(middleware_table(build, options.rounds))


if __name__ == "__main__":
    main()
