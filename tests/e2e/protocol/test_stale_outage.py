"""An execution ends while its gateway cannot reach the store, so the gateway cannot ask whether the key was taken over."""
import pytest

from harness.client import Http1, request
from harness.load import code
from harness.stores import line_to, own_server
from harness.wait import wait_until
from harness.wire import Wire

pytestmark = pytest.mark.server_only


@pytest.fixture
def server():
    server = own_server()
    yield server
    server.stop()


@pytest.fixture
def wire(server):
    wire = Wire(server.port)
    yield wire
    wire.close()


@pytest.fixture
def cut_off(guarded, tally, key, server, wire):
    """Starts a request, and cuts its gateway off. Returns the client and a gateway that still has the store."""
    clients = []

    def start(settings, target):
        one, other = (guarded(f"idempotency_wait 0; {settings}", "location = /asked { internal; return 409; }",
                              http=line_to(server, port=port), workers=1) for port in (wire.port, None))
        wait_until(lambda: request(one, "/ready", key + "-ready").status == 200, what="the gateway to reach its store")
        clients.append(Http1(one.port))
        clients[0].send(target, key)
        wait_until(lambda: tally.count("/a"), what="the execution to begin")
        wire.delay = 600
        return clients[0], other

    yield start
    for client in clients:
        client.close()


@pytest.mark.parametrize("script", ["gate=sse", "sse=1"], ids=["buffered", "stream"])
def test_a_response_is_withheld_once_its_key_can_have_been_taken_over(cut_off, tally, key, script):
    first, other = cut_off("idempotency_lease 1s; idempotency_in_doubt retry;", f"/a?{script}")
    with Http1(other.port) as second:
        def taken_over():
            second.send(f"/a?{script}", key)
            wait_until(lambda: tally.count("/a") == 2 or len(other.results()) > len(refused))
            return tally.count("/a") == 2 or refused.append(second.read())

        refused = []
        wait_until(taken_over, what="the second attempt")
        tally.open("sse")
        assert second.read().status == 200
    if script == "sse=1":
        with pytest.raises(ConnectionError):
            first.read()
    else:
        assert code(first.read()) == "in-progress"


@pytest.mark.parametrize("policy, status", [("ask=/asked", 409), ("reject", 200)])
def test_after_the_lease_a_response_is_sent_only_where_nobody_takes_keys_over(cut_off, tally, key, policy, status):
    first, other = cut_off(f"idempotency_lease 1s; idempotency_in_doubt {policy};", "/a?gate=g")
    wait_until(lambda: code(request(other, "/a?gate=g", key)) == "outcome-unknown", what="the lease to end")
    tally.open("g")
    assert first.read().status == status


def test_within_the_lease_a_response_is_sent(cut_off, tally):
    first, _ = cut_off("idempotency_lease 60s; idempotency_in_doubt retry;", "/a?gate=g")
    tally.open("g")
    assert first.read().status == 200
