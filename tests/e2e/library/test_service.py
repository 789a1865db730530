"""A service with the library and a gateway, over one store: what one executed, the other replays."""
import os
import subprocess

import pytest

from harness.client import Http1, request
from harness.gateway import BUILD
from harness.idem import uri
from harness.load import code
from harness.wait import wait_until

pytestmark = pytest.mark.durable_only

VERIFIED, COMPETING = "1", "3"  # enum idem_trust
ALICE = [("Authorization", "Bearer alice")]


class Service:
    """Opens the gateway's store for each of its requests."""

    def __init__(self, gateway, mode="raw"):
        self.uri = uri(gateway)
        self.mode = mode

    def __call__(self, key, body="{}", scope="Bearer alice", operation="POST /charges?from=app", **settings):
        """What it prints, without the end of its last line."""
        run = subprocess.run([os.path.join(BUILD, "tests", "calls", "guarded"), self.mode, self.uri, scope, key, operation,
                              body], env={**os.environ, **settings}, capture_output=True, timeout=60, check=False)
        assert run.returncode == 0, run.stderr
        return run.stdout.removesuffix(b"\n")


def ask(gateway, key, body=b"{}", target="/charges?from=app", headers=()):
    return request(gateway, target, key, body=body, headers=headers or ALICE)


def test_the_gateway_replays_what_the_service_executed(guarded, tally, key):
    gateway = guarded()
    service = Service(gateway)
    assert service(key) == b"execute"
    answer = ask(gateway, key)
    assert (answer.status, answer.reason, answer.body) == (201, "Created", b"done by the service")
    assert answer.replayed and answer.get("Content-Type") == "text/plain"
    assert tally.count("/charges") == 0


def test_the_service_replays_what_the_gateway_executed(guarded, tally, key):
    gateway = guarded()
    answer = ask(gateway, key, target="/charges?status=202&len=500")
    assert not answer.replayed and tally.count("/charges") == 1
    told = Service(gateway)(key, operation="POST /charges?status=202&len=500")
    assert told == b"replay\n202 " + answer.body


def test_both_tell_another_request_from_a_retry(guarded, key):
    gateway = guarded()
    service = Service(gateway)
    assert service(key) == b"execute"
    assert code(ask(gateway, key, body=b"{} ")) == "key-reused"
    assert code(ask(gateway, key, target="/charges?from=web")) == "key-reused"
    assert not ask(gateway, key, headers=[("Authorization", "Bearer bob")]).replayed
    assert ask(gateway, f'"{key}"').replayed
    assert service(key, body="{} ") == b"mismatch"
    assert service(key, scope="Bearer carol") == b"execute"


def test_both_mean_the_same_json(guarded, key):
    gateway = guarded("idempotency_fingerprint_body json;")
    service = Service(gateway, "json")
    assert service(key, body='{"amount": 10, "to": "bob"}') == b"execute"
    assert ask(gateway, key, body=b'{"to":"bob","amount":1e1}').replayed
    assert service(key, body='{"to":"bob","amount":11}') == b"mismatch"


def test_the_service_is_told_of_what_the_gateway_is_executing(guarded, tally, key):
    gateway = guarded()
    client = Http1(gateway.port)
    client.send("/charges?gate=g", key, headers=ALICE)
    wait_until(lambda: tally.count("/charges") == 1, what="the execution to begin")
    assert Service(gateway)(key, operation="POST /charges?gate=g") == b"in_progress"
    tally.open("g")
    client.close()


def test_both_mean_the_same_key_of_a_connected_stripe_account(guarded, tally, key):
    gateway = guarded("idempotency_contract stripe;")
    service = Service(gateway)
    first = ask(gateway, key, headers=[*ALICE, ("Stripe-Account", "acct_1")])
    assert service(key, NAMESPACE="acct_1") == b"replay\n200 " + first.body
    assert service(key, NAMESPACE="acct_2") == service(key, NAMESPACE="") == b"execute"
    assert ask(gateway, key, headers=[*ALICE, ("Stripe-Account", "acct_2")]).replayed and ask(gateway, key).replayed
    assert tally.count() == 1


@pytest.mark.parametrize("last", ["7", '"7"', "not a key"])
def test_both_mean_the_same_key_of_several_parts(guarded, last):
    gateway = guarded("idempotency_key $http_x_source $http_idempotency_key;")
    first = ask(gateway, last, headers=[*ALICE, ("X-Source", "shop 1")])
    assert Service(gateway)(last, FIRST_PART="shop 1") == b"replay\n200 " + first.body


def test_a_call_uses_a_verified_callers_record_only_with_trust(guarded, key):
    gateway = guarded("idempotency_scope $http_authorization verified;")
    first = ask(gateway, key)
    service = Service(gateway)
    assert service(key, TRUST=COMPETING) == b"other trust"
    assert service(key, TRUST=VERIFIED) == service(key) == b"replay\n200 " + first.body


def test_a_call_does_not_show_a_record_with_a_route(guarded, tally, key):
    gateway = guarded(server=f"location /inner {{ internal; allow 127.0.0.1; deny all; proxy_pass http://127.0.0.1:{tally.port}; }}")
    target = "/charges?h=X-Accel-Redirect:/inner"
    assert ask(gateway, key, target=target).status == 200
    assert Service(gateway)(key, operation="POST " + target) == b"replay\nrouted"
