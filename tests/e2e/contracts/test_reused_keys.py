"""A client of acp or stripe keeps one key for all changes to a cart. stores/test_stored_ids.py has the records under a second id."""
import pytest

from harness.client import request


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("contract, method, refusal", [("acp", "PUT", 422), ("stripe", "DELETE", 400)])
def test_a_change_with_another_requests_key_is_refused(guarded, tally, key, contract, method, refusal):
    gateway = guarded(f"idempotency_contract {contract};")

    def send(body, key=key, method=method):
        answer = request(gateway, "/v2/carts/1", key, method=method, body=body.encode())
        return answer.status if answer.status != 200 else "replayed" if answer.replayed else "executed"

    assert [send("1"), send("2"), send("1", method="POST"), send("1")] == ["executed", refusal, refusal, "replayed"]
    assert [send("1", key="k" * 300), send("1", key=None), tally.count()] == [400, "executed", 2]


def test_a_change_does_not_replace_a_record_that_is_marked_as_a_refusal(guarded, tally, key):
    """An older version has put this mark on executed changes too."""
    gateway = guarded("idempotency_contract acp; idempotency_correctable 422;")
    answers = [request(gateway, "/carts/1?status=422", key, method="PUT", body=body) for body in (b"1", b"2", b"1")]
    assert ([answer.replayed for answer in answers], tally.count()) == ([False, False, True], 1)
