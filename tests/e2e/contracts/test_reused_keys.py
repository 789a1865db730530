"""A client of acp or stripe keeps one key for all changes to a cart."""
import pytest

from harness.client import Http1, request
from harness.wait import wait_until

pytestmark = pytest.mark.level("off", reason="each level refuses a reused key")

CART = "/v2/carts/1"


@pytest.fixture(params=[("acp", "PUT", 422), ("stripe", "DELETE", 400)], ids=lambda each: each[0])
def contract(request):
    return request.param


@pytest.fixture
def client(guarded, key, contract):
    def start(extra=""):
        def send(body, target=CART, method=contract[1], key=key):
            answer = request(send.gateway, target, key, method=method, body=body.encode())
            return answer.status if answer.status != 200 else "replayed" if answer.replayed else "executed"

        send.gateway = guarded(f"idempotency_contract {contract[0]}; {extra}")
        return send

    return start


@pytest.mark.each_store
def test_each_change_is_executed_and_its_retry_is_replayed(client, tally):
    send = client()
    assert [send(amount) for amount in "11221122"] == ["executed", "replayed"] * 4
    assert [send("", f"{CART}/{item}") for item in "abab"] == ["executed", "executed", "replayed", "replayed"]
    assert tally.count() == 6


@pytest.mark.each_store
def test_a_change_that_was_not_executed_changes_nothing(client):
    send = client()
    assert [send("1"), send("2"), send("3", f"{CART}?status=429"), send("2")] == ["executed", "executed", 429, "replayed"]
    assert [send("3", f"{CART}?status=429"), send("1")] == [429, "executed"]


@pytest.mark.parametrize("before", ["", "12"])
def test_a_post_with_that_key_stays_guarded(client, contract, before):
    send = client("idempotency_defaults off;")
    assert all(send(amount) == "executed" for amount in before)
    assert [send("0", method="POST"), send("3"), send("3"), send("4")] == ["executed", "executed", "replayed", "executed"]
    assert [send("0", method="POST"), send("5", method="POST")] == ["replayed", contract[2]]


def test_a_change_is_not_held_up_by_one_that_runs_or_was_lost(client, contract, tally, key):
    send = client()
    with Http1(send.gateway.port) as first, Http1(send.gateway.port) as second:
        for count, each in enumerate((first, second), 1):
            each.send(f"{CART}?gate=g&drop=1", key, body=b"%d" % count, method=contract[1])
            wait_until(lambda: tally.count() == count)
        assert send("3") == "executed"
        tally.open("g")
        assert first.read().status >= 500 and second.read().status >= 500
    assert [send("4"), send("4")] == ["executed", "replayed"]


def test_a_request_that_cannot_be_guarded_passes(client):
    send = client("idempotency_scope $http_authorization required;")
    assert [send("1"), send("1", key="k" * 300), send("1", method="POST")] == ["executed", "executed", 401]


@pytest.mark.parametrize("extra", ["idempotency_defaults 0.4;", "idempotency_methods POST optional PUT DELETE;"])
def test_a_level_or_an_optional_method_refuses_it(client, contract, extra):
    send = client(extra)
    assert [send("1"), send("2"), send("1"), send("1", key="k" * 300), send("1", key=None)] == ["executed", contract[2], "replayed", 400, "executed"]
