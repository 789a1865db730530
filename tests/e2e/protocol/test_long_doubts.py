"""A key in doubt outlasts a weekend, while a finished key lasts its ttl."""
import datetime
import time

import pytest

from harness.client import Http1, request
from harness.idem import Store, idem
from harness.wait import wait_until

pytestmark = pytest.mark.durable_only

HOUR_MS = 3600 * 1000


def count_hours_left(key):
    return round(key["expires_in_ms"] / HOUR_MS)


def parse_time(text):
    return datetime.datetime.fromisoformat(text).timestamp()


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("line, hours", [("", [24, 168]), ("idempotency_ttl 23h;", [23, 23]), ("idempotency_ttl 30d;", [720, 720])])
def test_a_doubt_lasts_a_week_unless_the_ttl_is_longer_or_below_a_day(guarded, line, hours):
    gateway = guarded(line)
    request(gateway, "/a", "finished")
    request(gateway, "/a?drop=1", "lost")
    assert [count_hours_left(Store(gateway).get(key)) for key in ("finished", "lost")] == hours


@pytest.mark.each_store("ci")
@pytest.mark.ci
def test_a_crash_lasts_a_week_and_keeps_its_times(guarded, tally):
    """One lock is renewed before the crash, and the other is not."""
    gateway = guarded("idempotency_lease 6s;", workers=1)
    store, sent = Store(gateway), {}
    with Http1(gateway.port) as slow, Http1(gateway.port) as quick:
        sent["slow"] = time.time()
        slow.send("/a?gate=never", "slow")
        wait_until(lambda: time.time() > sent["slow"] + 5)
        sent["quick"] = time.time()
        quick.send("/a?gate=never", "quick")
        wait_until(lambda: tally.count() == 2)
        gateway.kill()
    wait_until(lambda: len(store.list("--state", "in_doubt")) == 2, 30)
    before = {key: store.get(key) for key in sent}
    assert {count_hours_left(key) for key in before.values()} == {168}

    gateway.start()
    wait_until(lambda: gateway.log().count("cause gateway-died") == 2, 90)
    wait_until(lambda: [count_hours_left(store.get(key)) for key in sent] == [168, 168])
    for key, sent_at in sent.items():
        after = store.get(key)
        assert after["cause"] == "gateway-died" and after["sent_at"] in store("list", "--state", "in_doubt")
        assert [parse_time(each["sent_at"]) for each in (before[key], after)] == [pytest.approx(sent_at, abs=1.9)] * 2
        assert parse_time(after["in_doubt_since"]) == pytest.approx(parse_time(before[key]["in_doubt_since"]), abs=1)
        assert request(gateway, "/a?gate=never", key).status == 409
    assert tally.count() == 2


@pytest.mark.disk_only
@pytest.mark.ci
def test_a_crash_lasts_a_week_in_the_store_that_it_is_copied_to(guarded, tally):
    old, new = guarded("idempotency_lease 2s;", workers=1), guarded(workers=1)
    with Http1(old.port) as client:
        client.send("/a?gate=never", "crashed")
        wait_until(lambda: tally.count() == 1)
        old.kill()
    wait_until(lambda: Store(old).list("--state", "in_doubt"))

    idem("copy", Store(old).uri, Store(new).uri)
    wait_until(lambda: count_hours_left(Store(new).get("crashed")) == 168, 30)
    assert Store(new).get("crashed").get("sent_at") is None  # The time of the copy would mislead an operator.
