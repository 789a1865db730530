"""Deliveries of webhooks, as each sender makes them."""
import itertools
import json
import re

from .client import Http1
from .manual import find_recipe

LINES = find_recipe("text", "other-sender")
# The same, as directives.
RECIPE = "idempotency_contract standard-webhooks;" + "".join(
    f"idempotency_{name} {value};" for name, value in re.findall(r"^set contract \S+ (\w+)=(.*)", LINES, re.M))


def standard(event, kind, now):
    return {"type": kind}, [("webhook-id", event), ("webhook-timestamp", now), ("webhook-signature", f"v1,{now}")]


def stripe(event, kind, now):
    return {"id": event, "type": kind, "pending_webhooks": now}, [("Stripe-Signature", f"t={now},v1={now:064x}")]


def github(event, kind, _):
    return {"action": kind}, [("X-GitHub-Delivery", event), ("X-GitHub-Hook-ID", "1"), ("X-GitHub-Event", "issues")]


def svix(event, kind, now):
    return {"type": kind}, [("svix-id", event), ("svix-timestamp", now), ("svix-signature", f"v1,{now}")]


def shopify(event, kind, now):
    """Every delivery is about one event, and only some say so."""
    return {"id": 1}, [("X-Shopify-Webhook-Id", event), ("X-Shopify-Topic", f"orders/{kind}"), *[("X-Shopify-Event-Id", "e")] * (now % 2)]


def shopify_events(event, kind, _):
    return {"id": 1}, [("Shopify-Webhook-Id", event), ("Shopify-Topic", kind), ("Shopify-Event-Id", "e")]


def binary(event, kind, now):
    return {"id": 1}, [("ce-source", "/shop"), ("ce-id", event), ("ce-type", kind), ("ce-traceparent", now)]


def structured(event, kind, now):
    return {"source": "/shop", "id": event, "type": kind, "traceparent": str(now)}, []


def batch(event, kind, _):
    return [{"source": "/shop", "id": event, "type": "first"}, {"source": "/shop", "id": event + kind, "type": kind}], []


def other(event, kind, _):
    return {"order": {"id": event}, "status": kind}, []


CONTRACTS = {standard: "standard-webhooks", stripe: "stripe-webhooks", github: "github-webhooks", shopify: "shopify-webhooks",
             svix: "standard-webhooks", shopify_events: "shopify-webhooks",
             binary: "cloudevents", structured: "cloudevents", batch: "cloudevents", other: None}


class Receiver:
    def __init__(self, gateway, sender):
        self.gateway, self.sender = gateway, sender
        self.clock, self.clients = itertools.count(1), []

    def post(self, body, fields, script="", url="a.example/hook"):
        """script is what the tally does with this delivery."""
        host, _, path = url.partition("/")
        self.clients.append(Http1(self.gateway.port))
        self.clients[-1].send(f"/{path}", body=json.dumps(body).encode(), headers=[("Host", host), *fields, ("X-Script", script)])
        return self.clients[-1]

    def send(self, event, kind="paid", **more):
        return self.post(*self.sender(event, kind, next(self.clock)), **more)

    def deliver(self, *words, **more):
        return self.send(*words, **more).read()

    def close(self):
        for client in self.clients:
            client.close()
