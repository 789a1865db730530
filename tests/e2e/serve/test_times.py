"""The situations of docs/gateway.md, with short times: each goes wrong unless the page's setting outlasts it."""
import pathlib
import re

import pytest

from harness.client import Http1, request
from harness.clicks import RAN, REPLAYED, answer_whoami, send
from harness.gateway import ROOT, settle
from harness.idem import idem
from harness.manual import find_recipe, find_table, find_text
from harness.outcomes import describe
from harness.recipes import serve_lines
from harness.wait import wait_until

DEFAULTS = dict(re.findall(r"^\| `([\w-]+)` \| `(\w+)` \|", find_table("| setting | default | says how long |"), re.M))
ALICE = [("Authorization", "Bearer alice")]
with_and_without = pytest.mark.parametrize("is_raised", [True, False], ids=["raised", "default"])


def count_seconds(time):
    return int(time[:-1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[time[-1]]


def shorten(lines, name, situation, stand_in, default=None):
    """The situation lasts longer than the default, and less than the value in the lines. So a short stand_in acts like the default."""
    value, = re.findall(rf"\b{name}[ =](\w+)", lines)
    assert count_seconds(default or DEFAULTS[name]) < count_seconds(situation) < count_seconds(value)
    return re.sub(rf"\b({name}[ =])\w+", rf"\g<1>{stand_in}", lines) if stand_in else lines


@pytest.fixture
def start(serve, tmp_path):
    return lambda lines: serve_lines(serve, tmp_path, lines)


@pytest.fixture
def start_app(start, tally):
    """Starts a gateway that verifies users, and returns a function that sends an app's message to it."""
    def start_gateway(lines):
        gateway = start("caller whoami /whoami header=X-Account\n" + lines)
        return lambda body: send(gateway, "/messages", body, cookie=None, Authorization="app")

    answer_whoami(tally)
    return start_gateway


def test_the_table_has_the_defaults():
    rows = pathlib.Path(ROOT, "src/http/settings.def").read_text("utf-8")
    actual = dict(re.findall(r'^SETTING\((\w+), \w+, TIME\(.*?\), [^,]+, "(\w+)"', rows, re.M))
    actual["wait"] = find_text(r"`wait TIME`. Default: `(\w+)`")
    actual["upstream-timeout"] = find_text(r"`upstream-timeout TIME`.*?default: (\w+)")
    assert len(DEFAULTS) == 4
    assert {name: count_seconds(time) for name, time in DEFAULTS.items()} == {name: count_seconds(actual[name]) for name in DEFAULTS}


@pytest.mark.release
@with_and_without
def test_a_mobile_client_without_keys_repeats_a_message(start_app, is_raised):
    send_message = start_app(shorten("route POST /messages contract=double-submit edits=off window=2m\n", "window", "30s", None if is_raised else "2s", default="5s"))
    assert [send_message(body) for body in (b"a", b"b")] == [RAN, RAN]
    settle(3.1)
    assert send_message(b"a") == (REPLAYED if is_raised else RAN)


def test_an_sdk_without_keys_repeats_its_parallel_calls(start_app):
    lines = find_recipe("text", "parallel-calls")
    for name in "proxy_read_timeout", "wait":
        shorten(lines, name, "75s", None, default="60s")
    send_message = start_app(lines)
    assert [send_message(body) for body in (b"a", b"b", b"a", b"b")] == [RAN, RAN, REPLAYED, REPLAYED]


@with_and_without
def test_a_mobile_client_retries_after_days(start, key, is_raised):
    gateway = start(shorten("route POST /orders ttl=7d\n", "ttl", "3d", None if is_raised else "1s"))
    assert describe(request(gateway, "/orders", key, headers=ALICE)) == RAN
    settle(2.1)
    assert describe(request(gateway, "/orders", key, headers=ALICE)) == (REPLAYED if is_raised else RAN)


@pytest.mark.parametrize("left_out, answers", [("upstream-timeout", ["504 in-progress", REPLAYED]), ("wait", [RAN, "409 in-progress"]),
                                               (None, [RAN, REPLAYED])], ids=["default timeout", "default wait", "raised"])
def test_a_slow_model_answers_the_first_client_and_its_retry(start, tally, key, left_out, answers):
    lines = "upstream-timeout 5m\nroute POST /generate wait=5m\n"
    for name in "upstream-timeout", "wait":
        lines = shorten(lines, name, "3m", "1s" if name == left_out else None)
    gateway = start(lines)
    with Http1(gateway.port) as first, Http1(gateway.port) as retry:
        first.send("/generate?gate=model", key, headers=ALICE)
        wait_until(tally.count)
        retry.send("/generate?gate=model", key, headers=ALICE)
        settle(2)
        tally.open("model")
        assert [describe(first.read()), describe(retry.read())] == answers and tally.count() == 1


@with_and_without
def test_a_retry_gets_the_result_of_a_long_job(start, tally, key, is_raised):
    gateway = start(shorten("route POST /exports late=2h\n", "late", "1h", None if is_raised else "500ms") + "upstream-timeout 1s\n")
    assert describe(request(gateway, "/exports?gate=job", key, headers=ALICE)) == "504 in-progress"
    settle(1.5)
    tally.open("job")
    assert describe(request(gateway, "/exports?gate=job", key, headers=ALICE)) == (REPLAYED if is_raised else "409 outcome-unknown")
    assert tally.count() == 1


@with_and_without
def test_a_sender_replays_an_old_event(start, is_raised):
    of_contract = re.search(r"idempotency_ttl +(\w+);", idem("contract", "standard-webhooks"))[1]
    gateway = start(shorten("route POST /hooks contract=standard-webhooks ttl=90d\n", "ttl", "30d", None if is_raised else "1s", of_contract))
    assert send(gateway, "/hooks", cookie=None, webhook_id="msg_1") == RAN
    settle(2.1)
    assert send(gateway, "/hooks", cookie=None, webhook_id="msg_1") == (REPLAYED if is_raised else RAN)
