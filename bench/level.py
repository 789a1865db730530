#!/usr/bin/python3
"""What level 0.5 costs on each store, with random keys. Each ratio compares with the same gateway without a level."""
import argparse
from collections.abc import Sequence

from load import ratio, table
from servers import module_of
from stores import STORES, Results, Servers, of

USUAL = ("memory", "lmdb", "redis", "postgres")
COLUMNS = {"first requests, unverified scope": ("first", "first-no-level"), "verified scope": ("first-verified", "first-no-level"),
           "replays": ("replay-many", "replay-many-no-level")}
# Another header stands for the credential, so that these locations do not meet the stored keys of /guarded.
LOCATIONS = "".join(f"location {path} {{ idempotency keys; {settings} idempotency_wait 5s; proxy_pass http://backend; }}" for path, settings in (
    ("/no-level", "idempotency_scope $http_content_type;"),
    ("/verified", "idempotency_defaults 0.5; idempotency_scope $http_content_type verified;")))


def level_table(module: str, rounds: int, stores: Sequence[str] = USUAL) -> str:
    rows = []
    for store in stores:
        _, connections, title = STORES[store]
        with Servers(module, store, more=LOCATIONS) as servers:
            found = Results(of(servers, *(kind for pair in COLUMNS.values() for kind in pair)), connections, rounds).rounds
        rows.append([title, *(ratio(found[over], found[under]) for over, under in COLUMNS.values())])
    return table(["store", *COLUMNS], rows)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--store", action="append", choices=STORES)
    parser.add_argument("--rounds", type=int, default=15)
    options = parser.parse_args()
    print(level_table(module_of(options.build), options.rounds, options.store or USUAL))
