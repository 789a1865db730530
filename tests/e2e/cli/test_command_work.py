"""How much a command reads from a store's server, in all and at once."""
import contextlib
import re
import secrets

import pytest

from harness.client import request
from harness.idem import idem
from harness.postgres import Postgres
from harness.redis import Redis
from harness.stores import STORE
from harness.wait import wait_until

KEYS = PINS = 800  # each key has a pin for its host
PAGE = 256  # PostgreSQL still reads the pins that share a page with keys


@contextlib.contextmanager
def open_redis():
    """Gives a store's URI, and a function that counts the cells that scans have read."""
    server = Redis()

    def count_reads():
        return sum(map(int, re.findall(r"cmdstat_getrange:calls=(\d+)", server.cli("INFO", "commandstats"))))

    try:
        yield f"unix:{server.socket}?timeout=30s", count_reads
    finally:
        server.stop()


@contextlib.contextmanager
def open_postgres():
    server = Postgres("track_functions=all", "autovacuum=off")

    def count_reads():
        """Counts whole pages. A session reports its calls before it ends."""
        wait_until(lambda: server.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'") == "0")
        return PAGE * int(server.sql("SELECT coalesce(sum(calls), 0) FROM pg_stat_user_functions WHERE funcname = 'list'"))

    try:
        server.need("work")
        yield server.uri("work") + "&timeout=30s", count_reads
    finally:
        server.stop()


@pytest.mark.server_only
@pytest.mark.each_store
@pytest.mark.ci
def test_a_search_for_keys_does_not_read_the_pins(guarded, tmp_path):
    source = f"lmdb:{tmp_path}/keys?size=8m&sync=process"
    gateway = guarded("idempotency_label of-$http_idempotency_key;", http=f"idempotency_store keys {source};")
    for number in range(KEYS):
        assert request(gateway, "/pay", f"order-{number}", headers=[("Host", "a.example")]).status == 200
    with open_redis() if STORE == "redis" else open_postgres() as (store, count_reads):
        def run(*words):
            before = count_reads()
            return idem(*words, "--store", store), count_reads() - before

        wait_until(lambda: f"done     {KEYS}\n" in idem("stats", source))
        idem("copy", source, store)
        stats, every_cell = run("stats")
        assert f"pins     {PINS}\n" in stats and every_cell >= KEYS + PINS
        only_keys = every_cell - PINS + (10 if STORE == "redis" else 2 * PAGE)
        listing, reads = run("list")
        assert listing.count("of-order-") == KEYS and reads <= only_keys
        shown, reads = run("get", "of-order-7")
        assert "of-order-7" in shown and reads <= only_keys
        said, reads = run("purge", "--orphans")
        assert said == "0 pins removed\n" and reads <= every_cell + only_keys
        assert run("purge", "--yes", "--older", "0")[0] == f"{KEYS} keys forgotten\n" and "pins     0\n" in run("stats")[0]


@pytest.mark.redis_only
@pytest.mark.parametrize("command, encrypted", [("verify", False), ("verify", True), ("copy", True), ("copy --label order", True)])
@pytest.mark.ci
def test_reading_large_records_makes_redis_evict_none(guarded, tmp_path, command, encrypted):
    """The records take 40 MB, and would take as much again as replies."""
    server, key_file = Redis("--maxmemory-policy", "volatile-lru"), tmp_path / "keys"
    key_file.touch(0o600)
    key_file.write_text(secrets.token_hex(32))
    try:
        options = f"&key_file={key_file}" if encrypted else ""
        store, target = f"unix:{server.socket}?timeout=30s{options}", f"lmdb:{tmp_path}/copy?sync=process{options}"
        gateway = guarded("idempotency_label $http_idempotency_key;", http=f'idempotency_store keys "{store}";')
        for number in range(150):
            assert request(gateway, "/pay?len=250000", f"order-{number}").status == 200
        wait_until(lambda: "done     150\n" in idem("stats", store))
        server.cli("CONFIG", "SET", "maxmemory", "60mb")  # With this limit, the gateway would have refused the last keys.
        if command != "verify":
            idem("init", target)
            idem(*command.split(), store, target)
        assert "150 keys, 150 responses" in idem("verify", store if command == "verify" else target)
        assert server.info("evicted_keys") == "0"
    finally:
        server.stop()
