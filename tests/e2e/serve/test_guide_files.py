"""The lines of idem.conf in the guides do what their pages say."""
import json
import shlex

import pytest

from harness.clicks import RAN, REPLAYED, send
from harness.client import request
from harness.manual import find_recipe
from harness.outcomes import describe, outcome
from harness.recipes import serve_lines
from harness.senders import LINES

ALICE = [("Authorization", "Bearer alice")]


@pytest.fixture
def start(serve, tmp_path):
    return lambda lines: serve_lines(serve, tmp_path, lines)


def deliver(gateway, attempt, status="paid", order=7, **headers):
    event = {"order": {"id": order}, "status": status, "attempt": attempt}
    return send(gateway, "/hooks/shop", json.dumps(event).encode(), cookie=None, Content_Type="application/json", **headers)


def test_another_senders_events_run_once_each(start):
    gateway = start(LINES)
    for attempt, answer in enumerate((RAN, REPLAYED)):
        assert {deliver(gateway, attempt, status, order) for status in ("paid", "refunded") for order in (7, 8)} == {answer}


def test_another_senders_event_runs_until_it_succeeds(start, tally):
    gateway, failures = start(LINES), ["500", "400"]
    answer = tally._answer
    tally._answer = lambda connection, sent, number: (sent.query.update(status=[failures.pop(0)] if failures else ["200"]),
                                                      answer(connection, sent, number))[1]
    assert [deliver(gateway, attempt) for attempt in range(4)] == ["500", "400", RAN, REPLAYED]


def test_another_senders_id_can_be_in_a_header(start):
    gateway = start(LINES.replace("key=body=/order/id", "key=$http_x_event_id"))
    assert [deliver(gateway, attempt, X_Event_Id=event) for attempt, event in enumerate("aab")] == [RAN, REPLAYED, RAN]


@pytest.mark.parametrize("name, script", [("early-redirect", "status=302&h=Location:/login?next=/a"),
                                           ("early-redirect", "status=301&h=Location:/a/"),
                                           ("body-outcome", "is=busy")], ids=["login", "slash", "body"])
def test_a_line_about_outcomes_releases_the_key(start, tally, name, script):
    tally.bodies["busy"] = b'{"error": {"code": "busy"}}'
    assert outcome(start(find_recipe("text", name)), f"/a?{script}", headers=ALICE) == "not-executed"


def test_behind_varnish_a_503_with_retry_after_leaves_a_doubt(start):
    gateway = start(find_recipe("text", "varnish-outcome"))
    assert outcome(gateway, "/a?status=503&h=Retry-After:5", headers=ALICE) == "unknown"
    assert outcome(gateway, "/a?status=429", headers=ALICE) == "not-executed"


def test_an_api_key_that_equals_a_users_id_does_not_block_that_user(start, tally):
    tally.bodies["me"] = b'{"user": {"id": 7}}'
    gateway = start(find_recipe("text", "users-and-guests").replace("/api/me", "/api/me?is=me"))
    for answer in RAN, REPLAYED:
        assert describe(request(gateway, "/partners/orders", "order-1", headers=[("X-Api-Key", "7")])) == answer
        assert describe(request(gateway, "/orders", "order-1", headers=[("Cookie", "sessionid=alice")])) == answer


def test_a_tool_is_called_once_and_one_that_only_reads_passes(start, tally):
    tally.bodies["result"] = b'{"jsonrpc": "2.0", "id": 1, "result": {"content": []}}'
    gateway = start(find_recipe("text", "mcp-tools"))
    for arguments, answers in ({"idempotency_key": "k"}, [RAN, REPLAYED]), ({}, [RAN, RAN]):
        call = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "pay", "arguments": arguments}}).encode()
        assert [describe(request(gateway, "/mcp?is=result&h=Content-Type:application/json", body=call, headers=ALICE)) for _ in answers] == answers


def test_the_guides_first_command_guards_at_once(serve, tally):
    words = shlex.split(find_recipe("sh", "gateway-at-once").replace("9000", str(tally.port)))
    gateway = serve(*words[2:], upstream=None, scope=None).ready()
    assert [describe(request(gateway, "/charges", "order-1", headers=ALICE)) for _ in range(2)] == [RAN, REPLAYED]
