"""Which errors of a contract's peers release the key."""
import json

import pytest

from harness.client import request

OVERLOADED = [{"error": {"code": "server_is_overloaded"}}, {"type": "error", "error": {"type": "overloaded_error"}}]
ERRORS = {
    "openai": [*((status, body, "executed again") for status in (503, 529) for body in OVERLOADED),
               *((status, body, "in doubt") for status in (503, 529) for body in ({"error": {"code": "other"}}, {"id": "job", **OVERLOADED[0]})),
               (502, OVERLOADED[0], "in doubt"),
               *((200, {"error": value}, "replayed") for value in (False, None, 0, -0.0, "")),
               (200, {"id": "c", "object": "chat.completion.chunk", "error": False}, "replayed"),
               *((200, {"error": value}, "in doubt") for value in (True, 0.5, "false", "0", {}))],
    "stripe": [(400, {"error": {"code": "rate_limit"}}, "executed again"), (409, {"error": {"code": "idempotency_key_in_use"}}, "executed again"),
               (400, {"error": {"code": "other"}}, "replayed"), (200, {"error": {"code": "rate_limit"}}, "replayed")],
    "acp": [(409, {"code": "idempotency_in_flight"}, "executed again"), (409, {"code": "other"}, "replayed")],
    "cloudevents": [*((200, {"status": word}, "executed again") for word in ("retry", "Retry")), (200, {"status": "ok"}, "replayed")],
}


@pytest.mark.parametrize("name", ERRORS)
def test_only_an_error_that_did_nothing_releases_the_key(guarded, tally, name):
    gateway = guarded(f"idempotency_contract {name}; idempotency_key $http_idempotency_key;")
    for key, (status, body, expected) in enumerate(ERRORS[name]):
        tally.bodies["a"] = json.dumps(body).encode()
        _, retry = (request(gateway, f"/{key}?is=a&status={status}", str(key)) for _ in range(2))
        found = {"executed again": tally.count(f"/{key}") == 2, "replayed": retry.replayed, "in doubt": b"outcome-unknown" in retry.body}
        assert [each for each in found if found[each]] == [expected], (status, body)


def test_a_message_to_an_unknown_task_can_be_corrected(guarded, tally):
    gateway = guarded("idempotency_contract a2a;")
    for task, tally.bodies["a"] in (("gone", b'{"id":1,"error":{"code":-32001}}'), ("new", b'{"id":1,"result":{}}')):
        message = {"id": 1, "method": "SendMessage", "params": {"message": {"messageId": "m", "taskId": task}}}
        assert request(gateway, "/?is=a", body=json.dumps(message).encode()).body == tally.bodies["a"]
