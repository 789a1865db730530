"""A request that says when it was first sent is not executed once its record may be gone."""
import time
import uuid
from email.utils import formatdate, parsedate_to_datetime

import pytest

from harness.client import Http1, request
from harness.outcomes import problem
from harness.wait import wait_until

BY_HEADER = "idempotency_ttl 1h; idempotency_first_sent $http_first_sent;"
PUBLISH = "idempotency_response_header Key-Expires $idempotency_expires;"


def dated(minutes_ago):
    return [("First-Sent", formatdate(time.time() - 60 * minutes_ago, usegmt=True))]


def uuid7(minutes_ago):
    return str(uuid.UUID(f"{int((time.time() - 60 * minutes_ago) * 1000):012x}7{uuid.uuid4().hex[13:]}"))


@pytest.mark.each_store("ci")
def test_an_old_request_leaves_nothing_behind_and_a_known_one_is_replayed(guarded, tally, key):
    gateway = guarded(BY_HEADER + PUBLISH)
    for _ in range(2):
        refused = request(gateway, "/?gate=work", key, body=b"other", headers=dated(61))
        assert (refused.status, problem(refused), refused.get("Key-Expires")) == (412, "key-expired", None)
    before = time.time()
    with Http1(gateway.port) as first, Http1(gateway.port) as duplicate:
        first.send("/?gate=work", key, headers=dated(0))
        wait_until(lambda: tally.requests)
        duplicate.send("/?gate=work", key, headers=dated(61))
        tally.open("work")
        answers = [first.read(), duplicate.read(), request(gateway, "/?gate=work", key, headers=dated(-61))]
    assert [answer.replayed for answer in answers] == [False, True, True]
    for answer in answers:
        assert before - 60 < parsedate_to_datetime(answer.get("Key-Expires")).timestamp() - 3600 <= time.time() + 1
    assert problem(request(gateway, "/other", key, headers=dated(61))) == "key-reused"
    assert [each.header("Idempotency-Attempt") for each in tally.requests] == [["1"]]


def test_the_skew_counts_against_the_request(guarded):
    by_header, by_key = guarded(BY_HEADER), guarded("idempotency_ttl 1h; idempotency_first_sent uuid7;")
    for minutes, code in [(-7, "key-invalid"), (-4, None), (53, None), (56, "key-expired")]:
        assert problem(request(by_header, "/", str(uuid.uuid4()), headers=dated(minutes))) == code
        assert problem(request(by_key, "/", uuid7(minutes))) == code
        assert problem(request(by_key, "/", "order_" + uuid7(minutes).upper())) == code
    assert problem(request(by_header, "/", uuid7(0), headers=[("First-Sent", "yesterday")])) == "key-invalid"
    assert problem(request(by_header, "/", uuid7(99))) is None
    assert problem(request(by_key, "/", str(uuid.uuid4()))) is None


def test_a_required_date_and_its_key_come_together(guarded, key):
    gateway = guarded("idempotency_required off; idempotency_first_sent $http_first_sent skew=1h required;")
    assert problem(request(gateway, "/", key)) == "key-invalid"
    assert problem(request(gateway, "/", headers=dated(0))) == "key-invalid"
    assert problem(request(gateway, "/")) is None
    assert problem(request(gateway, "/", key, headers=dated(-50))) is None
    assert problem(request(guarded("idempotency_first_sent $http_first_sent required;"), "/", headers=dated(0))) == "key-missing"


def test_an_old_key_is_known_in_doubt_and_under_its_former_name(guarded, tally, key):
    gateway = guarded(BY_HEADER + PUBLISH + "idempotency_in_doubt retry; idempotency_former_key $http_former;")
    for minutes in 0, 61:
        assert request(gateway, "/lost?drop=1", key + "-lost", headers=dated(minutes)).get("Key-Expires") is None
    assert tally.count("/lost") == 2
    renamed = [*dated(61), ("Former", key)]
    assert problem(request(gateway, "/", key + "-new", headers=renamed)) == "key-expired"
    request(gateway, "/", key)
    assert request(gateway, "/", key + "-new", headers=renamed).replayed


@pytest.mark.ci
def test_retries_across_the_end_of_the_ttl_are_never_executed(guarded, tally):
    gateway = guarded("idempotency_ttl 5s; idempotency_first_sent uuid7;")
    key = uuid7(0)
    wait_until(lambda: problem(request(gateway, "/once", key)) == "key-expired", 60)
    assert tally.count("/once") == 1


@pytest.mark.parametrize("words,cure", [("uuid", '"uuid7"'), ("uuid7 skew=soon", "skew=TIME"), ("uuid7 skew=7h", "a quarter of")])
def test_a_wrong_directive_is_refused(guarded, words, cure):
    code, said = guarded(f"idempotency_first_sent {words};", run=False).test()
    assert code == 1 and cure in said
