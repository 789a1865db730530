"""A store warns before it is full, and the status costs a server little."""
import collections
import itertools
import re
import subprocess
import time

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.idem import idem
from harness.status import LOCATION, metric, store
from harness.stores import STORE, line_to, own_server, store_line
from harness.tools import tool
from harness.wait import wait_until

MB = 1 << 20
FILLING = re.compile(r'\[error\].* store "keys" is filling up: (\d+) percent are used; .*"(?:size=|maxmemory )\d+[mg]')
TOO_SMALL = re.compile(r'\[error\].* store "keys" is too small: .* it needs (\d+) MB, has (\d+) MB, .*"(?:size=|maxmemory )(\d+)([mg])')
KEYS = (f"key-{n}" for n in itertools.count())


def post(gateway, length, target="/a"):
    return request(gateway, f"{target}?len={length}", next(KEYS)).status


def post_until(gateway, found, length, every=0.02):
    """A steady load, of which nothing is refused."""
    while not found():
        assert post(gateway, length) == 200
        settle(every)
    return found()


@pytest.fixture
def redis_server():
    server = own_server(keeps=False)
    yield server
    server.stop()


@pytest.mark.sized_only
@pytest.mark.each_store("ci")
def test_the_log_warns_once_at_80_percent_before_a_burst_is_refused(guarded):
    gateway = guarded(http=store_line(size="8m", exact=True))
    while post(gateway, 20000) == 200:
        pass
    before, refused, after = gateway.log().partition("the store is full")
    (percent,) = FILLING.findall(before)
    assert refused and 80 <= int(percent) <= 83 and not FILLING.search(after)


@pytest.mark.sized_only
@pytest.mark.each_store("ci")
def test_the_log_predicts_a_full_store_and_names_a_size_that_holds_the_ttl(guarded):
    gateway = guarded("idempotency_ttl 1h;", LOCATION, http=store_line(size="16m", exact=True))
    needed, has, size, unit = post_until(gateway, lambda: TOO_SMALL.search(gateway.log()), 30000).groups()
    assert has == "16" and int(size) << (10 if unit == "g" else 0) > 1.25 * int(needed) > 16
    assert not FILLING.search(gateway.log())
    found = store(gateway)
    left = found["bytes"]["limit"] * 15 / 16 - found["bytes"]["used"]
    assert found["capacity"]["full_in"] == pytest.approx(left / found["capacity"]["needed"] * 3600e3, abs=1000)
    assert '"size=' in found["capacity"]["advice"] and not found["capacity"]["filling"]
    assert metric(gateway, "idempotency_store_needed_bytes", store="keys") > 16 * MB


@pytest.mark.release
@pytest.mark.sized_only
@pytest.mark.each_store("ci")
def test_a_short_ttl_predicts_nothing_at_the_same_rate(guarded):
    gateway = guarded("idempotency_ttl 1s;", LOCATION, http=store_line(size="16m", exact=True))
    assert 0 < post_until(gateway, lambda: store(gateway)["capacity"]["needed"], 30000) < 2 * MB
    assert store(gateway)["capacity"]["advice"] is None and "too small" not in gateway.log()


@pytest.mark.sweep
@pytest.mark.each_store("ci")
@pytest.mark.parametrize("length", [200, 2000])
def test_the_prediction_is_the_growth_times_the_ttl(guarded, length):
    """Takes two windows of 30 seconds."""
    # Redis would allocate 25 kB for the latencies of each new command, which in sum rivals the growth of this minute.
    server = own_server("--maxmemory", "16mb", "--latency-tracking", "no", keeps=False) if STORE == "redis" else None
    try:
        gateway = guarded("", LOCATION, http=line_to(server, timeout="5s") if server else store_line(size="16m", exact=True))
        used = wait_until(lambda: store(gateway)["bytes"])["used"]
        if STORE == "postgres":
            assert store(gateway)["capacity"] is None
            return
        began = time.monotonic()
        needed = int(post_until(gateway, lambda: TOO_SMALL.search(gateway.log()), length, every=0.05)[1]) * MB
        rate = (store(gateway)["bytes"]["used"] - used) / (time.monotonic() - began)
        assert needed == pytest.approx(rate * 86400, rel=0.4)
    finally:
        if server:
            server.stop()


@pytest.mark.sweep
def test_one_large_response_predicts_nothing(guarded):
    gateway = guarded("", LOCATION, http=store_line(size="8m"))
    assert post(gateway, 900000) == 200
    assert wait_until(lambda: store(gateway)["capacity"]["needed"] is not None, 120)
    assert store(gateway)["capacity"]["needed"] == 0 and "too small" not in gateway.log()


def test_expired_records_stop_counting_as_used_without_any_write(guarded, tally):
    gateway = guarded("idempotency_ttl 1s;", LOCATION + f"location /kept {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}",
                      http=store_line(size="64m"))
    assert [post(gateway, 900000, target) for target in ["/kept", *["/a"] * 10]] == [200] * 11
    wait_until(lambda: 900000 < store(gateway)["bytes"]["used"] < 1200000, 30, "only the live record to be left")


@pytest.mark.redis_only
def test_a_server_that_fills_up_is_logged_without_a_scrape(guarded, redis_server):
    gateway = guarded(http=line_to(redis_server, timeout="5s"), workers=1)
    redis_server.cli("SETRANGE", "others", str(20 * MB), "x")
    redis_server.cli("CONFIG", "SET", "maxmemory", str(int(redis_server.info("used_memory")) * 100 // 85))
    assert post(gateway, 10) == 200
    assert 80 <= int(wait_until(lambda: FILLING.search(gateway.log()), 30)[1]) <= 90


def commands(server):
    """Leaves out the search for doubts, which the first scrape plans. It reads each key once, by a GETRANGE without a PTTL."""
    calls = collections.Counter({name: int(count) for name, count in re.findall(r"cmdstat_(\S+):calls=(\d+)", server.cli("INFO", "commandstats"))})
    return calls.total() - (calls["getrange"] - calls["pttl"])


def fill(server, count):
    subprocess.run([tool("fill_store"), f"redis://127.0.0.1:{server.port}", str(count)], check=True)


@pytest.mark.release
@pytest.mark.redis_only
def test_scrapes_cost_redis_a_bounded_number_of_commands_and_still_see_an_outage(guarded, redis_server):
    fill(redis_server, 20000)
    gateway = guarded("", LOCATION, http=line_to(redis_server, timeout="5s"), workers=4)
    began, before = time.monotonic(), commands(redis_server)
    for _ in range(100):
        assert store(gateway)["up"]
    # what was saved up, a page more, and each second's budget and probes
    assert commands(redis_server) - before < 4000 + 700 + 80 * (time.monotonic() - began)
    redis_server.kill()
    wait_until(lambda: not store(gateway)["up"])
    redis_server.start()
    wait_until(lambda: store(gateway)["up"])


@pytest.mark.redis_only
def test_the_workers_of_all_configurations_continue_one_count(guarded, redis_server):
    fill(redis_server, 1500)  # more than one scrape counts
    gateway = guarded("", LOCATION, http=line_to(redis_server, timeout="5s"), workers=1)
    assert not wait_until(lambda: (keys := store(gateway)["keys"])["done"] and keys)["whole"]
    assert gateway.reload() == "reloaded"
    assert wait_until(lambda: (keys := store(gateway)["keys"])["whole"] and keys)["done"] == 1500
    other = own_server(keeps=False)
    try:
        gateway.parts["http"] = line_to(other, timeout="5s")
        assert gateway.reload() == "reloaded"
        assert store(gateway)["keys"]["done"] == 0
    finally:
        other.stop()


def unfinished(gateway):
    keys = store(gateway)["keys"]
    assert [keys["running"], keys["in_doubt"]] == [[key["state"] for key in keys["list"]].count(state) for state in ("running", "in_doubt")]
    return sorted((key["label"], key["state"]) for key in keys["list"])


@pytest.mark.release
@pytest.mark.redis_only
def test_keys_in_doubt_come_and_go_without_waiting_for_the_scan_of_a_large_store(guarded, redis_server):
    fill(redis_server, 100000)  # nearly three hours of scanning
    other, gateway = (guarded("idempotency_label $uri;", LOCATION, http=line_to(redis_server, timeout="5s")) for _ in range(2))
    request(gateway, "/own?rst=1", "own")
    request(other, "/met?rst=1", "met")
    for _ in range(60):
        request(gateway, "/met?rst=1", "met")
    wait_until(lambda: unfinished(gateway) == [("/met", "in_doubt"), ("/own", "in_doubt")])
    assert metric(gateway, "idempotency_keys", store="keys", state="in_doubt") == 2
    assert not store(gateway)["keys"]["whole"]
    idem("forget", "--store", f"redis://127.0.0.1:{redis_server.port}", "--yes", "own")
    wait_until(lambda: unfinished(gateway) == [("/met", "in_doubt")], 30)


@pytest.mark.release
@pytest.mark.redis_only
def test_a_request_that_has_ended_is_not_shown_as_running_until_the_next_scan(guarded, redis_server, tally, key):
    fill(redis_server, 1500)  # one scan takes what was saved up, and the next one minutes
    gateway = guarded("idempotency_label $uri;", LOCATION, http=line_to(redis_server, timeout="5s"))
    with Http1(gateway.port) as running:
        running.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a"))
        wait_until(lambda: store(gateway)["keys"]["whole"])
        assert unfinished(gateway) == [("/a", "running")]
        tally.open("g")
        assert running.read().status == 200
    wait_until(lambda: unfinished(gateway) == [], 30)
    assert metric(gateway, "idempotency_oldest_key_seconds", store="keys", state="running") == 0


@pytest.mark.release
@pytest.mark.postgres_only
def test_keys_in_doubt_are_listed_long_before_a_table_has_been_scanned(guarded):
    server = own_server()
    try:
        subprocess.run([tool("fill_store"), f"postgres://gateway@{server.host}:{server.port}/postgres", "20000"], check=True)
        gateway = guarded("idempotency_label $uri;", LOCATION, http=line_to(server, timeout="5s"), workers=1)
        wait_until(lambda: store(gateway)["keys"]["done"])
        for n in range(10):
            request(gateway, "/a?rst=1", f"own-{n}")
        wait_until(lambda: unfinished(gateway) == [("/a", "in_doubt")] * 10)
        assert not store(gateway)["keys"]["whole"]
    finally:
        server.stop()
