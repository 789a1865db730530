"""A store that is sized by the manual holds its keys, and the warning predicts what they take."""
import collections
import contextlib
import math
import random
import re
import time
import uuid

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.manual import find_section
from harness.status import LOCATION, store
from harness.stores import ON_SERVER, STORE, line_to, own_server

MANUAL = find_section("Size a store")
Row = collections.namedtuple("Row", "above cell margin example")
ROWS = [Row(*found) for found in re.findall(rf"^\| \[?{STORE}[^|]*?(\d*) \| `(.*)` \| (\S+) \| (\S*)", MANUAL, re.M | re.I)]
CLIENTS = 32
TTL = 86400

# The keys of one kind of API. pins is as in the manual.
Keys = collections.namedtuple("Keys", "body pins is_encrypted has_two_ttls", defaults=[False, False])
PINNED, VERIFIED, NOT_RANDOM = 1, 0, 2


def compute(name, **values):
    return eval(re.search(rf"^{name} += (.*)", MANUAL, re.M)[1], values)


def find_addition(to):
    return int(re.search(rf"add (\d+) bytes to {to}", MANUAL)[1])


def compute_size(count, record, pins, added_to_cell=0):
    def cell(length):
        row = [row for row in ROWS if length > int(row.above or 0)][-1]
        return added_to_cell + eval(row.cell, {"n": length, "ceil": math.ceil, "floor": math.floor})

    return compute("size", keys_per_second=count / TTL, ttl=TTL, cell=cell, record=record, pins=pins, margin=float(ROWS[0].margin))


def compute_size_of_key(keys, pins):
    label = len(f"{uuid.uuid4()} POST /charges")
    record = compute("record", label=label, status_text=len("201 Created"), headers=4 + len("Content-Type") + len("text/plain"), body=keys.body)
    if keys.is_encrypted:
        record += find_addition("the record")
    splits_pages = STORE == "lmdb" and (keys.has_two_ttls or keys.pins == NOT_RANDOM)
    return compute_size(1, record, pins, find_addition("each cell") if splits_pages else 0)


@pytest.fixture
def server():
    if not ON_SERVER:
        yield None
        return
    own = own_server(keeps=False)
    yield own
    own.stop()


@pytest.fixture
def sized(nginx, server, tmp_path):
    """Starts a gateway with the label of "idem serve", before a backend that is faster than the tally."""

    def start(size, keys, extra=""):
        if STORE == "redis":
            server.cli("CONFIG", "SET", "maxmemory", str(int(server.info("used_memory")) + size))
        uri = "memory:?" if STORE == "memory" else f"lmdb:{tmp_path}/keys?timeout=10s&sync=process&"
        line = line_to(server, timeout="10s") if server else f"idempotency_store keys {uri}size={size};"
        if keys.is_encrypted:
            (tmp_path / "secret").write_text("0123456789abcdef" * 4, "ascii")
            line = line.replace(";", f" key_file={tmp_path}/secret;")
        body = random.Random(1).randbytes(keys.body // 2).hex()  # PostgreSQL would compress a repetition
        backend = nginx(f"access_log off; return 201 {body};", http="", workers=1)
        return nginx(f"""location /longer {{ idempotency keys; idempotency_ttl 7d; proxy_pass http://backend; }}
                         location /charges {{
                             idempotency keys; {extra}
                             idempotency_scope $http_authorization {"verified" if keys.pins == VERIFIED else "required"};
                             idempotency_label "$idempotency_client_key $request_method $uri";
                             access_log off;
                             proxy_set_header Connection "";
                             proxy_pass http://backend;
                         }} {LOCATION}""", http=f"{line} upstream backend {{ server 127.0.0.1:{backend.port}; keepalive {CLIENTS}; }}", workers=1)

    return start


def send_bursts(gateway, keys):
    """Yields the number of keys that the store has taken, until it refuses one."""
    count = 0
    if keys.has_two_ttls:
        assert request(gateway, "/longer", "key", headers=[("Authorization", "alice")]).status == 201
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Http1(gateway.port)) for _ in range(CLIENTS)]
        while True:
            for number, client in enumerate(clients, count):
                key = f"order-{number:030}" if keys.pins == NOT_RANDOM else uuid.uuid4()
                client.send("/charges", key, headers=[("Host", "api.example.com"), ("Authorization", "alice")])
            if (statuses := {client.read().status for client in clients}) != {201}:
                assert statuses <= {201, 503} and "full" in gateway.log()
                return
            count += CLIENTS
            yield count


@pytest.mark.each_store("ci")
def test_the_manuals_example_follows_from_its_formula():
    assert "50 keys a second for one day, each with a record of 400 bytes and one pin" in MANUAL
    assert f"{compute_size(50 * TTL, 400, 1) / 2 ** 30:.1f}" == ROWS[0].example


OTHER_KEYS = [Keys(80, VERIFIED), Keys(80, VERIFIED, has_two_ttls=True), Keys(80, NOT_RANDOM, has_two_ttls=True),
              Keys(80, PINNED, is_encrypted=True), Keys(800, PINNED), Keys(1400, PINNED), Keys(2500, PINNED)]


@pytest.mark.parametrize("keys", [Keys(80, PINNED), *(pytest.param(each, marks=pytest.mark.sweep) for each in OTHER_KEYS)], ids=str)
@pytest.mark.each_store("ci")
def test_a_store_of_the_manuals_size_holds_its_keys_and_not_twice_as_many(sized, server, keys):
    """pytest -s prints what a key takes."""
    size = 4 << 20
    promised, count = size / compute_size_of_key(keys, min(keys.pins, 1)), 0  # No pin outlives its key here.
    for count in send_bursts(sized(size, keys), keys):
        # PostgreSQL has no limit.
        if STORE == "postgres" and int(server.sql("SELECT pg_total_relation_size('idem.cells')")) > size:
            count -= CLIENTS
            break
    print(f"{keys}: {size / count:.0f} bytes a key, and {count / promised:.2f} times the promised keys")
    assert promised <= count < 2 * promised


@pytest.mark.sweep
@pytest.mark.sized_only
@pytest.mark.parametrize("keys", [Keys(80, PINNED), Keys(80, NOT_RANDOM)], ids=str)
@pytest.mark.each_store
def test_it_also_holds_them_while_keys_expire(sized, keys):
    rate, ttl = 200, 16
    gateway = sized(math.ceil(rate * ttl * compute_size_of_key(keys, keys.pins)), keys, f"idempotency_ttl {ttl}s; idempotency_lease 1s;")
    bursts = send_bursts(gateway, keys)
    for _ in range(3 * ttl * rate // CLIENTS):
        due = time.monotonic() + CLIENTS / rate
        assert next(bursts, None), "the store is full"
        settle(max(0, due - time.monotonic()))


@pytest.mark.sweep
@pytest.mark.parametrize("keys", [Keys(80, PINNED), Keys(80, VERIFIED), Keys(80, PINNED, is_encrypted=True)], ids=str)
def test_the_prediction_counts_pins_and_encryption(sized, keys):
    """It is read after the store has stopped growing, when only the estimate for each write can tell."""
    rate, ttl = 200, 5
    gateway = sized(2 << 20, keys, f"idempotency_ttl {ttl}s; idempotency_lease 1s;")
    began, empty = time.monotonic(), store(gateway)["bytes"]["used"]
    bursts = send_bursts(gateway, keys)
    count = next(bursts)
    key_bytes = (store(gateway)["bytes"]["used"] - empty) / count
    while count < 4 * ttl * rate:
        settle(max(0, began + count / rate - time.monotonic()))
        count = next(bursts)
    assert store(gateway)["capacity"]["needed"] == pytest.approx(key_bytes * rate * ttl, rel=0.2)
