"""The unmodified packages stripe and standardwebhooks, before a gateway with their contract."""
import base64
import contextlib
import json
import subprocess

import pytest

from harness import status
from harness.sdks import commands, installed
from harness.wire import Wire

pytestmark = pytest.mark.sweep
SECRET, WRONG_SECRET = (base64.b64encode(byte * 32).decode() for byte in (b"a", b"b"))


@pytest.fixture
def node(tmp_path_factory):
    programs = installed(tmp_path_factory.getbasetemp())
    with contextlib.ExitStack() as stack:

        def start(name, *words):
            process = stack.enter_context(subprocess.Popen(["node", programs / name, *map(str, words)], text=True, bufsize=1,
                                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            return process

        yield start


@pytest.fixture
def payments(guarded, tally):
    tally.bodies.update(charge=b'{"id":"ch_1"}', failure=b'{"error":{"type":"api_error","message":"Sorry."}}')
    return lambda script="is=charge", extra="idempotency_contract stripe;": guarded(f"{extra} set $args {script};")


def results(client):
    return [json.loads(line) for line in client.stdout]


def test_stripe_gets_its_charge_after_a_lost_answer(payments, node, tally):
    gateway = payments()
    with contextlib.closing(Wire(gateway.port)) as wire:
        wire.left = 0
        client = node("stripe-charge.js", wire.port, 9, "", 100)
        gateway.results(2)
        wire.left = None
        assert results(client) == [{"id": "ch_1", "replayed": True}] and tally.count() == 1


def test_stripe_retries_its_own_key_with_a_rotated_secret(payments, node, tally, monkeypatch):
    gateway = payments(extra="idempotency_contract stripe;")
    results(node("stripe-charge.js", gateway.port, 2, "", 100))
    monkeypatch.setenv("TEST_STRIPE_KEY", "sk_test_rotated")
    assert results(node("stripe-charge.js", gateway.port, 2, *tally.requests[0].header("Idempotency-Key"), 100)) == [
        {"error": "StripeAPIError", "status": 500, "code": "idempotency_outcome_unknown"}]
    assert tally.count() == 1


def test_stripe_repeats_a_duplicate_until_it_gets_the_charge(payments, node, tally, key):
    gateway = payments("is=charge&gate=g", "idempotency_contract stripe; idempotency_wait 0;")
    client = node("stripe-charge.js", gateway.port, 9, key, 100, 100)
    assert " 409 in_progress " in gateway.results(1)[0]
    assert results(node("stripe-charge.js", gateway.port, 0, key, 100)) == [
        {"error": "StripeAPIError", "status": 409, "code": "idempotency_key_in_use"}]
    tally.open("g")
    assert sorted((each["id"], each["replayed"]) for each in results(client)) == [("ch_1", False), ("ch_1", True)]
    assert tally.count() == 1


@pytest.mark.parametrize("contract, result", [("stripe", {"error": "StripeIdempotencyError", "status": 400}),
                                              ("off", {"id": None, "replayed": False})])
def test_stripe_sees_a_reused_key_only_with_the_contract(payments, node, tally, key, contract, result):
    gateway = payments(extra=f"idempotency_contract {contract};")
    results(node("stripe-charge.js", gateway.port, 2, key, 100))
    assert results(node("stripe-charge.js", gateway.port, 2, key, 200)) == [result]
    assert (tally.count(), len(gateway.results(2))) == (1, 2)


@pytest.mark.parametrize("script, more", [("is=failure&status=500", {}), ("rst=1", {"code": "idempotency_outcome_unknown"})])
def test_stripe_does_not_repeat_a_final_500(payments, node, tally, key, script, more):
    gateway = payments(script)
    for _ in range(2):
        assert results(node("stripe-charge.js", gateway.port, 2, key, 100)) == [{"error": "StripeAPIError", "status": 500, **more}]
    assert (tally.count(), len(gateway.results(2))) == (1, 2)


@pytest.mark.parametrize("text", ["order 42", "müller-1"])
def test_stripe_may_send_any_text_as_its_key(payments, node, text):
    port = payments().port
    for replayed in (False, True):
        assert results(node("stripe-charge.js", port, 0, text, 100)) == [{"id": "ch_1", "replayed": replayed}]


def test_stripes_delete_is_replayed_only_in_v2(payments, tmp_path_factory, key):
    port = payments().port
    with commands(tmp_path_factory, "apis.mjs") as sdk:
        assert [sdk("remove", port=port, key=key, version=version) for version in (2, 2, 1, 1)] == [False, True, False, False]


class Hook:
    """A sender, a gateway and a receiver."""

    def __init__(self, nginx, node):
        self.node, self.age = node, 100
        self.receiver = node("webhook-receive.js", SECRET)
        self.gateway = nginx(f"""{status.LOCATION} location / {{
            idempotency keys; idempotency_contract standard-webhooks; idempotency_wait 1m;
            proxy_pass http://127.0.0.1:{int(self.receiver.stdout.readline())}; }}""")

    def send(self, kind="paid", secret=SECRET, port=None):
        """Each delivery has another timestamp and signature."""
        self.age -= 1
        return self.node("webhook-send.js", f"http://127.0.0.1:{port or self.gateway.port}/", secret, "msg_1", json.dumps({"type": kind}), self.age)

    def deliver(self, *words, **more):
        return answer(self.send(*words, **more))

    def will_answer(self, *statuses):
        print(*statuses, sep="\n", file=self.receiver.stdin)

    def handled(self):
        self.receiver.stdin.close()
        return self.receiver.stdout.read().split()


def answer(sender):
    return sender.stdout.readline().strip()


@pytest.fixture
def hook(nginx, node):
    return Hook(nginx, node)


def test_a_webhook_whose_answer_was_lost_is_handled_once(hook):
    hook.will_answer(200, 200)
    with contextlib.closing(Wire(hook.gateway.port)) as wire:
        wire.left = 0
        assert hook.deliver(port=wire.port) == "lost"
    assert hook.deliver() == "200" and hook.handled() == ["paid"]


def test_a_duplicate_webhook_waits_for_the_first(hook):
    senders = [hook.send(), hook.send()]
    status.wait_for_waiters(hook.gateway, 1)
    hook.will_answer(200, 200)
    assert [answer(each) for each in senders] == ["200", "200"] and hook.handled() == ["paid"]


def test_a_webhook_with_a_reused_id_is_another_event(hook):
    hook.will_answer(200, 200, 200)
    assert [hook.deliver(kind) for kind in ("paid", "cancelled", "paid")] == ["200"] * 3
    assert hook.handled() == ["paid", "cancelled"]


def test_a_webhook_succeeds_once_after_a_bad_signature_and_a_500(hook):
    hook.will_answer(500, 200, 200)
    assert [hook.deliver(secret=WRONG_SECRET), hook.deliver(), hook.deliver(), hook.deliver()] == ["401", "500", "200", "200"]
    assert hook.deliver("guessed", secret=WRONG_SECRET) == "401"
    assert hook.handled() == ["paid", "paid"]
