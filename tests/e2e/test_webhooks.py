"""The recipe of docs/outcomes.md, with deliveries as Stripe and Standard Webhooks send them."""
import itertools
import json
import pathlib
import re

import pytest

from harness.client import Http1
from harness.gateway import ROOT
from harness.wait import wait_until

RECIPE = re.search(r"## Webhooks.*?```nginx location\n(.*?)```", pathlib.Path(ROOT, "docs/outcomes.md").read_text(), re.S)[1]


def stripe(event, now):
    return {"id": event, "pending_webhooks": now}, [("Stripe-Signature", f"t={now},v1={now:064x}")]


def standard(event, now):
    return {"type": "invoice.paid"}, [("webhook-id", event), ("webhook-timestamp", now), ("webhook-signature", f"v1,{now}")]


@pytest.fixture(params=[(stripe, "body=/id"), (standard, "$http_webhook_id")], ids=["Stripe", "Standard Webhooks"])
def deliver(request, guarded):
    """Sends an event, signed anew each time; script is what the tally does with this delivery."""
    sender, key = request.param
    gateway = guarded(RECIPE.replace("body=/id", key).replace(" 4s;", " 200ms;") + "set $args $http_x_script;")
    clock, clients = itertools.count(1), []

    def send(event, script=""):
        body, fields = sender(event, next(clock)) if event else ({"challenge": "c"}, [])
        clients.append(Http1(gateway.port))
        clients[-1].send("/hook", body=json.dumps(body).encode(), headers=[*fields, ("X-Script", script)])
        return clients[-1]

    yield send
    for client in clients:
        client.close()


def test_an_event_runs_again_until_it_succeeds_and_then_no_more(deliver, tally):
    failures = [f"status={status}" for status in (302, 400, 404, 422, 500, 503, 502, 400)] + ["rst=1"]
    assert all(deliver("evt_1", script).read().status >= 300 for script in failures)
    assert [deliver("evt_1").read().status for _ in range(3)] == [200] * 3
    assert tally.count() == len(failures) + 1


def test_a_verification_request_passes(deliver, tally):
    assert [deliver(None).read().status for _ in range(2)] == [200, 200] and tally.count() == 2


def test_a_delivery_during_the_first_one_is_not_acknowledged(deliver, tally):
    first = deliver("evt_1", "gate=g&status=500")
    wait_until(tally.count)
    second = deliver("evt_1").read()
    assert second.status == 409 and second.get("Retry-After") == "1"
    tally.open("g")
    assert first.read().status == 500
    assert deliver("evt_1").read().status == 200 and tally.count() == 2
