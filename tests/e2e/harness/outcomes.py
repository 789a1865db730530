"""How an answer was judged, found out as a client would."""
import json
import uuid

from .client import request
from .wait import wait_until

WORDS = ["executed", "refused", "not-executed", "unknown"]


def problem(response):
    """The code of one of Idem's own answers, else None."""
    return json.loads(response.body)["code"] if response.get("Content-Type") == "application/problem+json" else None


def describe(answer):
    """The status, with "replayed" or the code of Idem's own answer."""
    return " ".join(filter(None, [str(answer.status), "replayed" if answer.replayed else problem(answer)]))


def insist(gateway, target, key, version=1):
    """The answer for a client that comes again when it is told "in-progress": not all duplicates may wait."""
    def ask():
        answer = request(gateway, target, key, version)
        return problem(answer) != "in-progress" and answer
    return wait_until(ask, 60, "an answer other than in-progress")


def outcome(gateway, target, version=1, **more):
    """Sends a request with a new key, its retry, and a corrected request. Returns one of WORDS."""
    key = str(uuid.uuid4())
    answers = [request(gateway, target, key, version, body=body, **more) for body in (b"1", b"1", b"2")]
    first, retry, corrected = answers
    assert not any(answer.all("Idempotency-Outcome") for answer in answers)
    assert not first.replayed and not corrected.replayed and (not retry.replayed or retry.body == first.body)
    return {
        ("replayed", "key-reused"): "executed",
        ("response-not-kept", "key-reused"): "executed without body",
        ("replayed", None): "refused",
        ("response-not-kept", None): "refused without body",
        (None, None): "not-executed",
        ("outcome-unknown", "key-reused"): "unknown",
    }["replayed" if retry.replayed else problem(retry), problem(corrected)]
