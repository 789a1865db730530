"""A refusal does not bind a key, and a key has one success."""
import contextlib

import pytest

from harness.client import Http1, request
from harness.outcomes import problem
from harness.wait import wait_until

pytestmark = pytest.mark.each_store

WRONG = "/a?status=422"


def test_a_corrected_request_takes_the_key_as_attempt_one(guarded, tally, key):
    gateway = guarded()
    for target in (WRONG, "/a?status=400", "/a?status=201"):
        first, retry = request(gateway, target, key), request(gateway, target, key)
        assert not first.replayed and retry.replayed and retry.same_as(first)
    assert problem(request(gateway, WRONG, key)) == "key-reused"
    assert [each.header("Idempotency-Attempt") for each in tally.seen("/a")] == [["1"]] * 3


def test_of_many_corrections_at_once_one_is_executed(guarded, tally, key):
    gateway = guarded()
    request(gateway, WRONG, key)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Http1(gateway.port)) for _ in range(20)]
        for number, client in enumerate(clients):
            client.send(f"/right?n={number}", key)
        codes = [problem(client.read()) for client in clients]
    assert codes.count("key-reused") == 19 and tally.count("/right") == 1


def test_a_request_is_not_corrected_while_it_runs(guarded, tally, key):
    gateway = guarded()
    with Http1(gateway.port) as first:
        first.send(WRONG + "&gate=g", key)
        wait_until(tally.count)
        assert problem(request(gateway, "/right", key)) == "key-reused"
        tally.open("g")
        assert first.read().status == 422
    assert request(gateway, "/right", key).status == 200


def test_a_refusal_after_a_doubt_binds_the_key(guarded, tally, key):
    """Attempt 1 made the order, and attempt 2 is refused because the order exists."""
    gateway = guarded("idempotency_in_doubt retry; idempotency_fingerprint $uri;")
    request(gateway, "/a?rst=1", key)
    assert request(gateway, WRONG + "&h=Idempotency-Outcome:refused", key).status == 422
    assert request(gateway, "/a", key).replayed
    assert problem(request(gateway, "/right", key)) == "key-reused" and tally.count() == 2
