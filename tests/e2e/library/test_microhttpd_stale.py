"""The adapter for libmicrohttpd does not send the response of an execution whose key was, or may have been, taken over."""
import pytest

from harness.client import Http1, request
from harness.embedded import Service
from harness.load import code
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only


@pytest.fixture
def server():
    server = Redis("--user", "first", "on", "nopass", "~*", "&*", "+@all")
    yield server
    server.stop()


@pytest.fixture
def serve(tmp_path, server):
    services = []

    def start(user, **settings):
        services.append(Service(tmp_path, "threads", f"redis://{user}:any@127.0.0.1:{server.port}", wait_ms=0, **settings).start())
        return services[-1]

    yield start
    for service in services:
        service.kill()


@pytest.mark.parametrize("policy, store_returns", [({"retry": 1}, True), ({"retry": 1}, False), ({"ask": "undone"}, False), ({}, False)])
def test_a_response_after_the_lease_is_sent_only_if_nobody_takes_keys_over(serve, server, key, policy, store_returns):
    first, other = (serve(user, lease_ms=1000, **policy) for user in ("first", "default"))
    other.open()
    with Http1(first.port) as client:
        client.send("/a?gate=1", key, headers=[("Idempotency-Attempt", "1")])
        wait_until(first.count, what="the execution to begin")
        server.cli("ACL", "SETUSER", "first", "-eval", "-evalsha")
        wait_until(lambda: code(request(other, "/a?gate=1", key)) != "in-progress", what="the lease to end")
        assert other.count() == len(policy)
        if store_returns:
            server.cli("ACL", "SETUSER", "first", "+@all")
            wait_until(lambda: request(first, "/b", key + "-b").status == 201, what="the store to work again")
        first.open()
        late = client.read()
    if policy:  # a gateway in front must not conclude that nothing was executed
        assert (code(late), late.get("Idempotency-Outcome")) == ("in-progress", "unknown")
    else:
        assert late.status == 201
