"""A retry may reorder and respace its JSON. library/test_hosts.py has the plain cases for every host."""
import hashlib
import json
import re
import uuid

import pytest

from harness.client import Http1, request
from harness.idem import Store
from harness.outcomes import describe
from harness.transactions import CLAIM, Session
from harness.wait import wait_until

JSON = ("Content-Type", "application/json")
ALICE, RENEWED = ("Authorization", "Bearer alice"), ("Authorization", "Bearer renewed")
FIRST, REORDERED, OTHER = b'{"amount":10,"to":"bob"}', b'{"to": "bob", "amount": 10}', b'{"to": "bob", "amount": 11}'
RAN, REPLAYED, REUSED, CHANGED = "200", "200 replayed", "422 key-reused", "409 caller-changed"
UNKNOWN = "409 outcome-unknown"


def send(gateway, key, body, *headers, target="/a", caller=ALICE, kind=JSON, **more):
    return describe(request(gateway, target, key, body=body, headers=[caller, kind, *headers], **more))


def test_only_an_equal_value_is_a_retry(guarded, tally):
    gateway, large = guarded("client_max_body_size 2m;"), json.dumps({f"item {number}": number for number in range(9000)})
    for first, retry, answer in [(b'{"a":"\xc3\xbc","b":1.50}', b'{"b":1.5,"a":"\\u00fc"}', REPLAYED),
                                 (large.encode(), json.dumps(json.loads(large), sort_keys=True, indent=1).encode(), REPLAYED),
                                 (b"[1,2]", b"[2,1]", REUSED), (b'{"a":1,"a":2}', b'{"a":2,"a":1}', REUSED), (b'{"a":1,"a":2}', b'{"a":2}', REUSED),
                                 (b"[9007199254740993]", b"[9007199254740992]", REUSED), (b"[0.1]", b"[0.10000000000000000001]", REUSED),
                                 (b"{a}", b"{ a}", REUSED), (b"[]" + b" " * 2**20, b"[]" + b" " * 2**20 + b"x", REUSED)]:
        key = str(uuid.uuid4())
        assert [send(gateway, key, first), send(gateway, key, retry, chunked=True)] == [RAN, answer], retry[:50]
    assert [send(gateway, "k", FIRST), send(gateway, "k", REORDERED, target="/b")] == [RAN, REUSED]
    assert tally.count() == 10


def test_other_types_and_raw_stay_strict(guarded):
    gateway = guarded()
    for kind, answer in ("Application/JSON; charset=utf-8", REPLAYED), ("application/vnd.a+b+json", REPLAYED), ("text/plain", REUSED):
        assert [send(gateway, kind[-4:], body, kind=("Content-Type", kind)) for body in (FIRST, REORDERED)] == [RAN, answer]
    gateway = guarded("idempotency_fingerprint_body raw;")
    assert [send(gateway, "raw", body) for body in (FIRST, REORDERED, FIRST)] == [RAN, REUSED, REPLAYED]


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("status, answers", [(201, ["201", "201 replayed"]), (400, ["400", "400"])])
def test_a_waiting_retry_is_replayed_but_a_correction_runs(guarded, tally, key, status, answers):
    gateway, target = guarded(), f"/a?gate=g&status={status}"
    with Http1(gateway.port) as first, Http1(gateway.port) as second:
        first.send(target, key, body=b'{"n":10.0}', headers=[ALICE, JSON])
        wait_until(lambda: tally.count("/a"))
        second.send(target, key, body=b'{"n":10}', headers=[ALICE, JSON])
        assert send(gateway, key, b'{"n":11}', target=target) == REUSED
        tally.open("g")
        assert [describe(first.read()), describe(second.read())] == answers
    assert send(gateway, key, b'{"n":10}', target=target) == f"{status} replayed"
    assert send(gateway, key, b'{"n":1e1}', target=target) == answers[1]
    assert tally.count("/a") == (1 if status == 201 else 3)


@pytest.mark.each_store("ci")
def test_another_tenant_gets_neither_the_record_nor_the_doubt(guarded, tally, key):
    gateway = guarded("idempotency_in_doubt retry;")
    for each in key, "invoice-1":
        sent = [(FIRST, "a"), (REORDERED, "b"), (REORDERED, "a")]
        assert [send(gateway, each, body, ("X-Tenant-Id", tenant)) for body, tenant in sent] == [RAN, CHANGED, REPLAYED]
    key = str(uuid.uuid4())
    answers = [send(gateway, key, body, ("X-Tenant-Id", tenant), target="/lost?drop=1") for body, tenant in sent]
    assert answers[1] == CHANGED and [seen.header("X-Tenant-Id") for seen in tally.seen("/lost")] == [["a"], ["a"]]
    # The second attempt has kept the first one's pin.
    assert send(gateway, key, FIRST, ("X-Tenant-Id", "a"), target="/lost?drop=1", caller=RENEWED) == CHANGED


@pytest.mark.durable_only
@pytest.mark.parametrize("directive, label", [("", None), ("idempotency_label $uri;", "/a")])
def test_a_resolved_key_is_replayed_and_shows_only_its_label(guarded, key, directive, label):
    gateway = guarded(directive)
    store = Store(gateway)
    send(gateway, key, FIRST, target="/a?drop=1")
    assert [send(gateway, key, body, target="/a?drop=1") for body in (REORDERED, OTHER)] == [UNKNOWN, REUSED]
    store("resolve", "--yes", "--done", "-", "--scope", ALICE[1], key, input=b"HTTP/1.1 200 OK\n\npaid")
    assert [send(gateway, key, body, target="/a?drop=1") for body in (REORDERED, OTHER)] == [REPLAYED, REUSED]
    assert [each.get("label") for each in store.list()] == [label]


@pytest.mark.postgres_only
def test_a_transactions_record_is_replayed_before_the_backend_answers(guarded, tally, key):
    gateway, target = guarded(CLAIM + "idempotency_label $uri;"), "/a?gate=g"
    with Http1(gateway.port) as client:
        client.send(target, key, body=FIRST, headers=[ALICE, JSON])
        claim, = wait_until(lambda: tally.seen("/a"))[0].header("Idempotency-Claim")
        owner = Session(gateway, "owner")
        owner("SELECT IDEM.finish(%s, 200, NULL, 'paid')", claim)
        assert [send(gateway, key, body, target=target) for body in (REORDERED, OTHER)] == [REPLAYED, REUSED]
        assert re.fullmatch("/a json:[0-9a-f]{24}", owner("SELECT label FROM IDEM.cells_readable WHERE body = 'paid'"))
        owner.connection.close()
        tally.open("g")


def test_a_label_cannot_pass_for_the_digest_of_another_request(guarded, key):
    gateway = guarded("idempotency_label $http_x_label;")
    digest = "json:" + hashlib.sha256(FIRST + b"\0POST /a").hexdigest()[:24]
    assert [send(gateway, key, b"other", ("X-Label", f"a {digest}")), send(gateway, key, FIRST)] == [RAN, REUSED]


def test_a_label_above_225_bytes_leaves_no_room_for_the_digest(guarded):
    gateway = guarded("idempotency_label $http_idempotency_key;")
    for length, answer in (225, REPLAYED), (226, REUSED):
        assert [send(gateway, "k" * length, body) for body in (FIRST, REORDERED, FIRST)] == [RAN, answer, REPLAYED]


@pytest.mark.parametrize("directive, second", [("idempotency_fingerprint_body json;", CHANGED), ("", RAN)])
def test_reordered_json_runs_again_with_a_renewed_token_unless_bodies_are_json(guarded, key, directive, second):
    gateway = guarded(directive)
    assert [send(gateway, key, FIRST), send(gateway, key, REORDERED, caller=RENEWED)] == [RAN, second]


def refuse_a_respelled_attempt(guarded, tally, key, directives):
    """Returns the answers to a request that is lost, to another spelling that the API refuses, and to the first spelling."""
    ledger = f"location = /ledger {{ internal; proxy_pass http://127.0.0.1:{tally.port}/?h=Idempotency-Outcome:not-executed; }}"
    gateway = guarded(f"set $args status=$http_x_status; {directives}", ledger)
    return [send(gateway, key, body, ("X-Status", status)) for body, status in ((b"[10]", 504), (b"[10.0]", 400), (b"[10]", 201))]


@pytest.mark.each_store("ci")
def test_the_first_spelling_corrects_a_respelled_attempt(guarded, tally, key):
    directives = "idempotency_in_doubt ask=/ledger; idempotency_ask_proof strict;"
    assert refuse_a_respelled_attempt(guarded, tally, key, directives) == ["504", "400", "201"]


def test_the_400_of_a_respelled_attempt_leaves_its_key_in_doubt(guarded, tally, key):
    assert refuse_a_respelled_attempt(guarded, tally, key, "idempotency_in_doubt retry;") == ["504", "400", "201"]
