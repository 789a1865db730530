"""A sender that posts forms, and is told of a failure by the body "fail": the lines of examples/webhooks, and the same as options."""

import pytest

from harness.clicks import RAN, REPLAYED, send
from harness.hooks import also_in_node, start_application
from harness.manual import find_recipe

LINES = find_recipe("text", "form-webhook")
OPTIONS = {"contract": "standard-webhooks", "eventId": "form=notify_id", "ignore": ["/notify_time", "/sign"],
           "outcome": "({ body }) => (String(body).trim() === 'fail' ? 'not-executed' : undefined)"}


@pytest.fixture
def receiver(engine, serve, tally, tmp_path):
    if engine:
        return start_application(engine, tally, OPTIONS)
    (tmp_path / "idem.conf").write_text(LINES)
    return serve("--config", str(tmp_path / "idem.conf"), scope=None).ready()


def deliver(host, tally, body, answer=b"success"):
    tally.bodies["it"] = answer
    return send(host, "/notify?is=it", body.encode(), cookie=None)


@also_in_node
def test_deliveries_run_until_the_body_says_success(receiver, tally):
    answers = b"fail", b"fail\r\n", b"success", b"fail"
    assert [deliver(receiver, tally, f"notify_id=7&sign={number}", answer) for number, answer in enumerate(answers)] == [RAN, RAN, RAN, REPLAYED]


@also_in_node
def test_each_event_runs_once_although_its_time_and_signature_change(receiver, tally):
    for attempt, answer in enumerate((RAN, REPLAYED)):
        assert {deliver(receiver, tally, f"notify_id={event}&notify_time=10%3A0{attempt}&sign={event}{attempt}") for event in range(30)} == {answer}
    assert tally.count("/notify") == 30
    assert deliver(receiver, tally, "notify_id=7&notify_time=1&sign=1&amount=2") == RAN
