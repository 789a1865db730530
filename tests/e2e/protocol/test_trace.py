"""A trace goes on to the backend, and a replay names that of the execution."""
import pytest

from harness.client import request
from harness.idem import Store
from harness.stores import store_line

TRACE, OTHER = "0af7651916cd43dd8448eb211c80319c", "4bf92f3577b34da6a3ce929d0e0e4736"
NAMED = "idempotency_trace_header Idempotent-Trace;"


def parent(trace):
    return [("traceparent", f"00-{trace}-b7ad6b7169203331-01")]


def send(gateway, key, headers=(), target="/a", **more):
    return request(gateway, target, key, headers=list(headers), **more)


@pytest.mark.parametrize("version", [1, 2])
def test_a_replay_names_the_trace_of_the_execution(guarded, tally, key, version):
    gateway = guarded(NAMED)
    first = send(gateway, key, parent(TRACE), version=version)
    assert first.get("Idempotent-Trace") is None
    for headers in (parent(OTHER), [], parent(TRACE)):
        again = send(gateway, key, headers, version=version)
        assert again.replayed and again.all("Idempotent-Trace") == [TRACE] and again.body == first.body
    assert tally.count("/a") == 1


def test_trace_context_goes_on_to_the_backend(guarded, tally, key):
    gateway = guarded(NAMED)
    send(gateway, key, parent(TRACE) + [("tracestate", "vendor=1")])
    seen, = tally.seen("/a")
    assert seen.header("traceparent") == [parent(TRACE)[0][1]] and seen.header("tracestate") == ["vendor=1"]


@pytest.mark.parametrize("sent", [
    [], [""], ["nonsense"],
    [f"00-{TRACE}-b7ad6b7169203331"],
    [f"00-{TRACE.upper()}-b7ad6b7169203331-01"],
    [f"00-{'0' * 32}-b7ad6b7169203331-01"],
    [f"00-{TRACE}-{'0' * 16}-01"],
    [f"00-{TRACE[:-1]}g-b7ad6b7169203331-01"],
    [f"00-{TRACE}-b7ad6b7169203331-0x"],
    [f"0x-{TRACE}-b7ad6b7169203331-01"],
    [f"00_{TRACE}-b7ad6b7169203331-01"],
    [f"ff-{TRACE}-b7ad6b7169203331-01"],
    [f"00-{TRACE}-b7ad6b7169203331-01-more"],
    [f"01-{TRACE}-b7ad6b7169203331-01more"],
    [f"00-{TRACE}-b7ad6b7169203331-01", f"00-{OTHER}-b7ad6b7169203331-01"],
])
def test_what_is_no_trace_is_never_kept(guarded, key, sent):
    gateway = guarded(NAMED)
    headers = [("traceparent", value) for value in sent]
    first, again = (send(gateway, key, headers) for _ in range(2))
    assert not first.replayed and again.replayed and again.same_as(first)
    assert again.get("Idempotent-Trace") is None


@pytest.mark.parametrize("sent", [f"01-{TRACE}-b7ad6b7169203331-01", f"cc-{TRACE}-b7ad6b7169203331-09-what-comes"])
def test_a_later_version_is_read_as_far_as_it_is_known(guarded, key, sent):
    gateway = guarded(NAMED)
    send(gateway, key, [("traceparent", sent)])
    assert send(gateway, key).get("Idempotent-Trace") == TRACE


def test_nobody_else_learns_of_it(guarded, tally, plain_key):
    gateway = guarded(NAMED + "idempotency_wait 0;")
    send(gateway, plain_key, parent(TRACE))
    for answer in (send(gateway, plain_key, target="/other"), send(gateway, plain_key + "-2"), send(gateway, None),
                   send(gateway, plain_key, [("Authorization", "Bearer me")])):
        assert TRACE not in str(answer.headers) + answer.body.decode("latin-1")
    send(gateway, plain_key + "-lost", parent(TRACE), "/a?drop=1")
    doubt = send(gateway, plain_key + "-lost", target="/a?drop=1")
    assert doubt.status == 409 and TRACE not in str(doubt.headers) + doubt.body.decode("latin-1")
    assert tally.count("/a") == 4


def test_a_field_of_the_backend_is_never_taken_for_it(guarded, key):
    gateway = guarded(NAMED)
    for name, headers, kept in ((key, parent(TRACE), [TRACE]), (key + "-none", [], [])):
        first = send(gateway, name, headers, "/a?h=idempotent-trace:mine")
        assert first.all("Idempotent-Trace") == ["mine"]
        assert send(gateway, name, target="/a?h=idempotent-trace:mine").all("Idempotent-Trace") == kept


def test_without_the_directive_nothing_is_kept(guarded, key):
    gateway = guarded("idempotency_trace_header off;", http=store_line() + NAMED)
    first = send(gateway, key, parent(TRACE))
    again = send(gateway, key, parent(OTHER))
    assert again.replayed and again.same_as(first) and TRACE not in str(again.headers)


def test_it_is_inherited(guarded, key):
    gateway = guarded(http=store_line() + NAMED)
    send(gateway, key, parent(TRACE))
    assert send(gateway, key).get("Idempotent-Trace") == TRACE


def test_an_execution_after_a_doubt_has_its_own(guarded, tally, key):
    gateway = guarded(NAMED + "idempotency_in_doubt retry; idempotency_fingerprint all;")
    send(gateway, key, parent(TRACE), "/a?drop=1")
    assert send(gateway, key, parent(OTHER)).status == 200 and tally.count("/a") == 2
    assert send(gateway, key, parent(TRACE)).all("Idempotent-Trace") == [OTHER]


@pytest.mark.durable_only
def test_whoever_looks_into_the_store_sees_it(guarded, key):
    gateway = guarded(NAMED)
    send(gateway, key, parent(TRACE))
    store = Store(gateway)
    assert ["Idempotent-Trace", TRACE] in store.get(key)["response"]["headers"]
    assert f"Idempotent-Trace: {TRACE}\n" in store("get", key)
