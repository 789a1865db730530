"""What an operator has to act on stands in the log that a stock configuration writes, which has errors alone."""
import re

import pytest

from harness.client import Http1, request
from harness.gateway import owner_of_upstream
from harness.load import code
from harness.stores import SMALL, store_line
from harness.tools import ask_briefly, stopped
from harness.wait import wait_until


@pytest.fixture
def stock(guarded):
    """A gateway with Debian's own "error_log" line, but for the place; logged() is what Idem says there."""

    def start(extra="", server="", **parts):
        gateway = guarded(extra, server, main="error_log stock.log;", **parts)
        gateway.logged = lambda: [line for line in re.findall(r"\[(\w+)\] .*?(idempotency.*?)(?:, client|$)", gateway.read("stock.log"), re.M)
                                  if "there was no store" not in line[1]]
        return gateway

    return start


def test_a_doubt_and_each_refusal_for_it(stock, key):
    gateway = stock()
    assert request(gateway, "/a?rst=1", key).status == 502
    assert code(request(gateway, "/a?rst=1", key)) == "outcome-unknown"
    (_, doubt), (_, refusal) = gateway.logged()
    assert "is in doubt: attempt 1 was sent" in doubt and 'answered "outcome-unknown" for key' in refusal


def test_a_backend_that_does_not_know_either(stock, key):
    gateway = stock("idempotency_in_doubt ask=/asked;", "location = /asked { internal; return 500; }")
    request(gateway, "/a?rst=1", key)
    request(gateway, "/a?rst=1", key)
    assert any("the outcome is still unknown" in line for _, line in gateway.logged())


def test_a_response_that_cannot_be_recorded(stock, key):
    gateway = stock()
    assert request(gateway, f"/a?h={'X' * 300}:1", key).status == 200
    assert code(request(gateway, f"/a?h={'X' * 300}:1", key)) == "response-not-kept"
    ((_, line),) = gateway.logged()
    assert "has header fields that cannot be recorded" in line


@pytest.mark.sized_only
def test_a_store_without_room_once_a_minute(stock):
    gateway = stock("idempotency_max_response 700k;", http=store_line(size=SMALL, exact=True), workers=1)
    for n in range(20):
        assert request(gateway, "/a?len=600000", f"key-{n}").status == 200
    assert gateway.log().count("it is recorded without its body") > 2
    assert [line for _, line in gateway.logged() if "it is recorded without its body" in line][1:] == []
    assert any("it is recorded without its body" in line for _, line in gateway.logged())


def test_an_execution_whose_key_was_taken_over(stock, tally, key):
    gateway = stock("idempotency_lease 1s; idempotency_wait 0; idempotency_in_doubt retry;", workers=2)
    with Http1(gateway.port) as first:
        first.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a") == 1, what="the execution to begin")
        with stopped(gateway, owner_of_upstream(gateway, tally.port)):
            tally.open("g")
            wait_until(lambda: (r := ask_briefly(gateway, key)) and r.status == 200, 10)
        first.read()
    wait_until(lambda: any("after its key was taken over" in line for _, line in gateway.logged()), what="the line")


def test_what_is_nobody_s_business_does_not(stock, tally, key):
    gateway = stock()
    first = request(gateway, "/a", key)
    assert request(gateway, "/a", key).same_as(first)
    for key_sent, body in (None, b"{}"), ("", b"{}"), (key, b"another"):
        assert request(gateway, "/a", key_sent, body=body).status in (400, 422)
    assert request(gateway, "/a?status=429", key + "2").status == 429
    assert gateway.logged() == [] and tally.count() == 2
