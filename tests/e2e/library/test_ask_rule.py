"""Node judges a lookup's answer as the module does."""
import uuid

import pytest

from harness.client import request
from harness.node import NodeService
from harness.outcomes import describe

pytestmark = pytest.mark.release

DOUBT, EXECUTED_AGAIN = "409 outcome-unknown", "504"
# The lookup's status and header, and what the retry gets.
ANSWERS = [
    (200, "X-None:1", "200 replayed"), (201, "X-None:1", "201 replayed"), (200, "Idempotency-Status:402", "402 replayed"),
    (200, "Idempotency-Status:404", "404 replayed"), (404, "Idempotency-Outcome:not-executed", EXECUTED_AGAIN),
    (200, "Idempotency-Outcome:not-executed", EXECUTED_AGAIN), (409, "Idempotency-Outcome:not-executed", DOUBT),
    (404, "Idempotency-Outcome:executed", DOUBT), (200, "Idempotency-Outcome:unknown", DOUBT),
    *((200, f"Idempotency-Status:{value}", DOUBT) for value in (429, 504, 600, 20, "2xx")),
    *((status, "X-None:1", DOUBT) for status in (206, 301, 302, 400, 401, 402, 404, 409, 410, 422, 429, 500, 503)),
]
ASK = "({ headers }) => ({ status: +headers['x-status'], headers: [headers['x-field'].split(':')], body: 'found' })"


@pytest.fixture
def node(tmp_path):
    service = NodeService(tmp_path, "express4", "memory:", options={"ask": ASK}).start()
    yield service
    service.stop()


def retry_doubt(host, status, field="X-None:1"):
    key, headers = str(uuid.uuid4()), [("Authorization", "alice"), ("X-Status", status), ("X-Field", field)]
    assert request(host, "/a?status=504", key, headers=headers).status == 504
    answer = request(host, "/a?status=504", key, headers=headers)
    assert answer.get("Idempotency-Status") is None
    return describe(answer)


def test_both_hosts_judge_each_answer_alike(guarded, tally, node):
    ledger = f"location = /ledger {{ proxy_pass http://127.0.0.1:{tally.port}/?text=found&status=$http_x_status&h=$http_x_field; }}"
    for host in guarded("idempotency_in_doubt ask=/ledger;", ledger), node:
        assert [(status, field, retry_doubt(host, status, field)) for status, field, _ in ANSWERS] == ANSWERS
