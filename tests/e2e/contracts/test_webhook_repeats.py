"""The ways in which a sender delivers one event twice, beyond the plain retries of test_webhooks.py, with the manual's lines for each."""
import json

import pytest

from harness.client import request
from harness.hooks import ENGINES, start_application
from harness.manual import find_recipe
from harness.recipes import serve_lines


def stripe(event, session="cs_1", kind="completed", pending=1, amount=5):
    return {"id": f"evt_{event}", "created": event, "request": {"id": f"req_{event}"}, "pending_webhooks": pending,
            "type": f"checkout.session.{kind}", "data": {"object": {"id": session, "amount": amount}}}, []


def shopify(delivery, event="e1", topic="orders/paid", shop="a"):
    fields = {"Webhook-Id": delivery, "Event-Id": event, "Topic": topic, "Shop-Domain": shop}
    return {"id": 1}, [(f"X-Shopify-{name}", value) for name, value in fields.items() if value]


def dapr(event, trace):
    return {"source": "shop", "id": event, **dict.fromkeys(("time", "traceid", "traceparent", "tracestate"), trace)}, []


def batch(events, trace):
    return [{"source": "shop", "id": event, **dict.fromkeys(("time", "traceparent", "tracestate"), trace)} for event in events], []


NEW, RETRY, TWIN = "runs", "is stopped", "is stopped only by the recipe"
STORIES = {
    "stripe": ("stripe-twins", "stripe-webhooks", [
        (stripe(1, amount=0), NEW), (stripe(1), NEW), (stripe(1, pending=0), RETRY), (stripe(2), TWIN), (stripe(2, pending=0), RETRY),
        (stripe(3, session="cs_2"), NEW), (stripe(4, kind="async_payment_succeeded"), NEW)]),
    "shopify": ("shopify-twins", "shopify-webhooks", [
        (shopify("d1"), NEW), (shopify("d1"), RETRY), (shopify("d2"), TWIN), (shopify("d2"), RETRY), (shopify("d3", event="e2"), NEW),
        (shopify("d4", topic="orders/updated"), NEW), (shopify("d5", shop="b"), NEW), (shopify("d6", event=None), NEW),
        (shopify("d6", event=None), RETRY)]),
    "dapr": ("dapr-events", "cloudevents", [(dapr("a", "1"), NEW), (dapr("a", "1"), RETRY), (dapr("a", "2"), TWIN), (dapr("b", "2"), NEW)]),
    "batch": ("event-batches", "cloudevents", [(batch("ab", "1"), NEW), (batch("ab", "1"), RETRY), (batch("ab", "2"), TWIN), (batch("abc", "2"), NEW)]),
}


@pytest.mark.parametrize("name, contract, deliveries", STORIES.values(), ids=list(STORIES))
def test_a_recipe_stops_what_its_contract_lets_run_and_drops_no_event(serve, tmp_path, tally, name, contract, deliveries):
    recipe = find_recipe("text", name)
    gateway = serve_lines(serve, tmp_path, f"{recipe}route POST /plain contract={contract}\n")
    for path, running in ("/plain", {NEW, TWIN}), (recipe.split()[2], {NEW}):
        for (body, fields), fate in deliveries:
            before = tally.count(path)
            assert request(gateway, path, body=json.dumps(body).encode(), headers=fields).status == 200
            assert tally.count(path) - before == (fate in running), (path, body, fields)
    assert "[warn]" not in gateway.said() and "option-ignored" not in gateway.said()


@pytest.mark.parametrize("engine", ENGINES)
def test_node_has_the_recipe_for_stripe(engine, tally):
    shop = start_application(engine, tally, {"contract": "stripe-webhooks", "eventId": "body=/data/object/id", "ignore": ["/id", "/created", "/request"]})
    for (body, _), fate in STORIES["stripe"][2]:
        assert request(shop, "/hook", body=json.dumps(body).encode()).replayed == (fate != NEW), body


def test_eventarc_may_count_its_deliveries(guarded, tally):
    gateway = guarded("idempotency_contract cloudevents;")
    for event, count, runs in ("1", {}, 1), ("1", {"deliveryAttempt": 2}, 1), ("1", {"deliveryAttempt": 3}, 1), ("2", {"deliveryAttempt": 1}, 2):
        body = json.dumps({"message": {"messageId": event, "data": "cGFpZA=="}, "subscription": "orders", **count}).encode()
        assert request(gateway, "/hook", body=body, headers=[("Ce-Source", "//pubsub/orders"), ("Ce-Id", event)]).status == 200
        assert tally.count("/hook") == runs
