"""Duplicates that meet an old record, a dying store, a CDN or a busy backend; and bodies without a key."""
import contextlib
import hashlib
import os
import select

import pytest

from harness.client import Http1, request
from harness.embedded import Service
from harness.gateway import rss_bytes
from harness.manual import find_recipe
from harness.outcomes import outcome, problem
from harness.status import LOCATION, wait_for_waiters
from harness.stores import ON_SERVER, STORE, line_to, own_server, store_line
from harness.wait import wait_until
from harness.wire import Wire

CDN = [*range(520, 528), 530]


@pytest.fixture
def stack():
    with contextlib.ExitStack() as cleanups:
        yield cleanups


def send(stack, host, target, key, **more):
    client = stack.enter_context(Http1(host.port))
    client.send(target, key, **more)
    return client


def start_server(stack):
    server = own_server()
    stack.callback(server.stop)
    return server


def start_adapter(stack, *words, **settings):
    service = Service(*words, **settings).start()
    stack.callback(service.stop)
    return service


def upload(boundary, kind="multipart/form-data"):
    """As text/plain it counts byte by byte, which gives the fingerprint of version 0.1."""
    return {"body": f"--{boundary}\r\n\r\nfile\r\n--{boundary}--".encode(), "headers": [("Content-Type", f"{kind}; boundary={boundary}")]}


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("encrypted", [False, True])
@pytest.mark.parametrize("mode,answer", [("threads", "done"), ("pool", "undone")])
def test_the_adapter_replays_an_old_record_and_resolves_an_old_doubt_with_the_new_fingerprint(stack, tmp_path, mode, answer, encrypted):
    uri = line_to(start_server(stack)).split()[2] if ON_SERVER else {"memory": "memory:", "lmdb": f"lmdb:{tmp_path}/keys?size=32m"}[STORE]
    if encrypted:
        (tmp_path / "key").touch(0o600)
        (tmp_path / "key").write_text(os.urandom(32).hex() + "\n")
        uri += f"{'&' if '?' in uri else '?'}key_file={tmp_path}/key"
    service = start_adapter(stack, tmp_path, mode, uri, ask=answer)
    first = request(service, "/a", "recorded", **upload("a", "text/plain"))
    retry = request(service, "/a", "recorded", **upload("a"))
    assert retry.replayed and retry.body == first.body

    assert request(service, "/a?status=502", "doubt", **upload("a", "text/plain")).status == 502
    for boundary in "ab":
        retry = request(service, "/a?status=502", "doubt", **upload(boundary))
        assert (problem(retry), retry.replayed) == (None, answer == "done")


@pytest.mark.redis_only
@pytest.mark.parametrize("mode,fault", [("threads", "kill"), ("pool", "kill"), ("pool", "freeze")])
def test_the_adapter_does_not_pass_a_waiting_duplicate_when_the_store_dies(stack, guarded, tally, tmp_path, key, mode, fault):
    server = start_server(stack)
    send(stack, guarded(http=line_to(server)), "/a?gate=1", key)
    stack.callback(tally.open, "1")
    wait_until(tally.count)
    # If the fault cuts off a claim, idem_close() tries to release it for as long as a lease lasts.
    service = start_adapter(stack, tmp_path, mode, line_to(server).split()[2], wait_ms=30000, lease_ms=3000, **{"pass": 1})
    service.open()
    duplicate = send(stack, service, "/a?gate=1", key)
    (name, _, _), = server.records("")
    wait_until(lambda: name in server.cli("PUBSUB", "CHANNELS"))
    getattr(server, fault)()
    assert problem(duplicate.read()) == "store-unavailable" and service.count() == 0
    assert request(service, "/a", "another").status == 201


@pytest.mark.parametrize("directives,wanted", [
    ("", {**dict.fromkeys(CDN, "unknown"), 519: "executed", 528: "executed"}),
    ("idempotency_correctable 521;", {521: "refused", 524: "unknown"}),
    ("idempotency_retryable 521;", {521: "not-executed", 524: "unknown"}),
    ("idempotency_retryable 5xx;", {519: "not-executed", 521: "unknown"}),
    ("idempotency_unknown 524;", {521: "executed", 524: "unknown"}),
])
def test_the_errors_of_a_cdn_are_unknown_unless_a_list_says_otherwise(guarded, directives, wanted):
    gateway = guarded(directives)
    assert {status: outcome(gateway, f"/a?status={status}") for status in wanted} == wanted


RETRY = "idempotency_in_doubt retry; idempotency_fingerprint $uri;"


def last_answer(gateway, key, *statuses):
    """The backend answers the attempts with these statuses. What does one more retry get?"""
    for status in statuses:
        request(gateway, f"/a?status={status}", key)
    answer = request(gateway, "/a", key)
    assert answer.replayed
    return answer.status


@pytest.mark.parametrize("directives", ["", "idempotency_retryable 401;", "idempotency_correctable 4xx;"])
def test_a_backend_that_still_runs_the_first_attempt_leaves_the_doubt(guarded, directives):
    gateway = guarded(RETRY + directives)
    for status in (409, 423, 429):
        assert last_answer(gateway, f"busy{status}", 504, f"{status}&h=Retry-After:1", 201) == 201
    assert last_answer(gateway, "final", 504, 409, 201) == 409
    assert last_answer(gateway, "accepted", 504, "202&h=Retry-After:1", 201) == 202
    assert last_answer(gateway, "first", "409&h=Retry-After:1", 201) == 409


def test_the_recipe_for_a_bare_409_leaves_the_doubt(guarded):
    gateway = guarded(RETRY, http=store_line() + find_recipe("nginx", "earlier-attempt"))
    assert last_answer(gateway, "busy", 504, 409, 409, 201) == 201
    assert last_answer(gateway, "first", 409, 201) == 409


ONLY = "idempotency_fingerprint_body json only=/amount; idempotency_fingerprint $uri;"


@pytest.mark.redis_only
def test_a_key_released_during_a_mismatch_gets_no_old_fingerprint(stack, guarded, key):
    server = start_server(stack)
    wire = stack.enter_context(contextlib.closing(Wire(server.port)))
    gateway = guarded(ONLY, http=line_to(server, port=wire.port, timeout="10s"), workers=1)
    request(gateway, "/a", key, body=b'{"sum":1}')
    server.cli("CONFIG", "RESETSTAT")
    wire.delay = 0.5
    second = send(stack, gateway, "/a", key, body=b'{"sum":2}')
    # A third claim would bring the old fingerprint that all bodies without /amount share.
    wait_until(lambda: "cmdstat_getrange:calls=2," in server.cli("INFO", "commandstats") or select.select([second.socket], [], [], 0)[0])
    server.cli("FLUSHALL")
    wire.delay = 0
    second.read()
    third = request(gateway, "/a", key, body=b'{"sum":999}')
    assert (third.status, third.replayed) == (200, False)


@pytest.mark.redis_only
def test_a_duplicate_that_takes_the_key_of_an_old_execution_writes_its_own_fingerprint(stack, guarded, tally, key):
    server = start_server(stack)
    gateway = guarded(ONLY, LOCATION, http=line_to(server, timeout="10s"))
    send(stack, gateway, "/a?gate=g&status=429", key, body=b'{"sum":2}')
    wait_until(tally.count)
    (name, _, _), = server.records("")
    server.cli("SETRANGE", name, "47", hashlib.sha256(b"\2j" + hashlib.sha256(b"-").digest() + b"/a").hexdigest())
    duplicate = send(stack, gateway, "/a", key, body=b'{"sum":2}')
    wait_for_waiters(gateway, 1)
    tally.open("g")
    assert duplicate.read().status == 200
    assert problem(request(gateway, "/a", key, body=b'{"sum":999}')) == "key-reused"
    assert request(gateway, "/a", key, body=b'{"sum":2}').replayed


@pytest.mark.server_only
def test_waiting_duplicates_do_not_pass_when_the_store_dies(stack, guarded, tally, key):
    server = start_server(stack)
    gateway = guarded("idempotency_store_error pass; idempotency_fingerprint $uri;", LOCATION, http=line_to(server, timeout="2s"))
    send(stack, gateway, "/a?gate=g", key)
    stack.callback(tally.open, "g")
    wait_until(tally.count)
    duplicates = [send(stack, gateway, "/a", key) for _ in range(3)]
    wait_for_waiters(gateway, 3)
    server.kill()
    assert [problem(each.read()) for each in duplicates] == ["store-unavailable"] * 3 and tally.count() == 1
    assert request(gateway, "/a", "another").status == 200


@pytest.mark.ci
def test_a_body_without_a_key_is_freed_before_the_request_goes_on(stack, guarded, tally):
    gateway = guarded("idempotency_key body=/id; idempotency_required off;", workers=1)
    worker, = gateway.workers()
    stack.callback(tally.open, "g")

    def growth(member):
        before = rss_bytes(worker)
        for number in range(tally.count(), tally.count() + 40):
            send(stack, gateway, "/a?gate=g", None, body=b'{"%s":"k%d","items":[%s0]}' % (member, number, b'"abcdefg",' * 100000))
            wait_until(lambda sent=number: tally.count() > sent)
        return rss_bytes(worker) - before

    with_keys = growth(b"id")
    assert growth(b"no") < with_keys + (20 << 20)
