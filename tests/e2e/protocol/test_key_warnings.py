"""A guard that guards nothing says so: in the log, on the status page and by idem doctor."""
import json
import re

import pytest

from harness.client import Http1, request
from harness.idem import run_doctors
from harness.status import LOCATION, status

OPTIONAL = "idempotency_required off;"
NOISE = [("Authorization", "Bearer hush"), ("X-Api-Key", "hush"), ("X-B3-TraceId", "hush"), ("X-Tenant-Id", "hush")]


def send(gateway, count, headers=lambda number: [], body=lambda number: {}, target="/a"):
    """Returns how many were replayed. The requests have ended when the last one, which is not guarded, is answered."""
    replayed = 0
    with Http1(gateway.port) as client:
        for number in range(count):
            client.send(target, body=json.dumps(body(number)).encode(), headers=headers(number))
            replayed += client.read().replayed
        client.send("/idem/json", body=None, method="GET")
        client.read()
    return replayed


def header(name, first=0):
    return lambda number: [(name, f"hush-{first + number}"), *NOISE]


def warnings(gateway):
    return [warning["code"] for warning in status(gateway)["scope_warnings"]]


def told(gateway, code):
    """The warning, which each of the three places must show once."""
    (warning,) = status(gateway)["scope_warnings"]
    assert warning["code"] == code
    for text in (gateway.log(), *run_doctors(gateway, 0)):
        assert text.count(f'location "/" of server "_" can execute a request twice: {warning["problem"]}') == 1
        assert warning["cure"] in text and "hush" not in text
    return warning


@pytest.mark.parametrize("directives, sent, named, place, count", [
    (OPTIONAL, "X-Idempotency-Key", "X-Idempotency-Key", "$http_idempotency_key", 100),
    ("idempotency_contract github-webhooks;", "Acme-Delivery", "Acme-Delivery", "$http_x_github_delivery", 100),
    (OPTIONAL + "idempotency_key body=/id or form=id;", "X-Request-Id", "X-Request-Id", "body=/id or form=id", 300),
    ("idempotency_contract stripe-webhooks;", "X-Color", "none", "body=/id", 300),
], ids=["default", "contract", "body", "no header"])
def test_a_key_that_is_never_found_is_reported_with_both_places(guarded, directives, sent, named, place, count):
    gateway = guarded(directives, LOCATION)
    send(gateway, 50, header(sent))
    send(gateway, count - 51, header(sent))
    assert warnings(gateway) == []
    send(gateway, 20, header(sent))
    assert told(gateway, "key-not-found")["problem"].endswith(f"look like one: {named}); Idem looks for the key in {place}")


def test_the_named_header_cures_it(guarded):
    gateway = guarded(OPTIONAL, LOCATION)
    send(gateway, 100, header("X-Dedup-Key"))
    warning = told(gateway, "key-not-found")
    assert "$http_x_event_id for the header X-Event-Id" in warning["cure"]
    variable = "$http_" + re.search(r"like one: ([\w-]+)", warning["problem"])[1].lower().replace("-", "_")
    cured = guarded(f"{OPTIONAL} idempotency_key {variable};", LOCATION)
    assert [send(cured, 60, header("X-Dedup-Key")) for _ in range(2)] == [0, 60] and warnings(cured) == []


@pytest.mark.parametrize("has_key", [lambda number: number % 50 == 49, lambda number: number < 3], ids=["rare", "then a batch"])
def test_an_api_where_some_clients_send_keys_is_not_reported(guarded, has_key):
    gateway = guarded(OPTIONAL, LOCATION)
    send(gateway, 500, lambda number: [("Idempotency-Key" if has_key(number) else "X-Request-Id", number), *NOISE])
    assert warnings(gateway) == [] and "twice" not in gateway.log()


@pytest.mark.parametrize("directives, target", [
    (OPTIONAL, "/a?status=401"), (OPTIONAL + "idempotency_methods PUT;", "/a"),
    (OPTIONAL + "idempotency_contract jsonrpc; idempotency_key body=/params/key;", "/a")],
    ids=["refused", "other method", "other call"])
def test_requests_that_need_no_guard_do_not_count(guarded, directives, target):
    gateway = guarded(directives, LOCATION)
    send(gateway, 110, header("Svix-Id"), body=lambda number: {"jsonrpc": "2.0", "id": number, "method": "ping"}, target=target)
    assert warnings(gateway) == []


def test_one_key_hides_nothing_but_several_withdraw_the_warning(guarded):
    gateway = guarded(OPTIONAL, LOCATION)
    send(gateway, 1, header("Idempotency-Key"))
    send(gateway, 200, header("Svix-Id"))
    told(gateway, "key-not-found")
    send(gateway, 8, header("Idempotency-Key", 1))
    assert warnings(gateway) == [] and not any("twice" in text for text in run_doctors(gateway, 0))


def deliver(gateway, attempt, target="/a"):
    return send(gateway, 20, body=lambda number: {"source": "/shop", "id": number, "attempt": attempt}, target=target)


def test_the_cure_of_body_varies_also_works_for_forms(guarded):
    def deliver_forms(gateway):
        return [request(gateway, "/a", body=b"id=%d&sign=%d" % (event, attempt), headers=[("Content-Type", "application/x-www-form-urlencoded")]).replayed
                for attempt in (1, 2) for event in range(20)].count(True)

    forms = "idempotency_contract standard-webhooks; idempotency_key form=id;"
    gateway = guarded(forms, LOCATION)
    assert deliver_forms(gateway) == 0 and "a form's field is written /NAME" in told(gateway, "body-varies")["cure"]
    cured = guarded(forms + "idempotency_fingerprint_body json ignore=/sign;", LOCATION)
    assert [deliver_forms(cured), warnings(cured)] == [20, []]


def test_events_that_return_with_other_bodies_are_reported_and_ignore_cures_it(guarded):
    gateway = guarded("idempotency_contract cloudevents;", LOCATION)
    assert [deliver(gateway, 1), deliver(gateway, 1), warnings(gateway)] == [0, 20, []]
    assert deliver(gateway, 2) == 0
    assert '"ignore=POINTER"' in told(gateway, "body-varies")["cure"]
    cured = guarded("""idempotency_contract cloudevents;
        idempotency_fingerprint_body json ignore=/attempt ignore=/deliveryAttempt ignore=/time ignore=/traceparent ignore=/tracestate;""", LOCATION)
    assert [deliver(cured, 1), deliver(cured, 2), warnings(cured)] == [0, 20, []]


def test_events_that_failed_and_one_id_with_many_events_are_not_reported(guarded):
    gateway = guarded("idempotency_contract stripe-webhooks;", LOCATION)
    assert [deliver(gateway, attempt, "/a?status=500") for attempt in (1, 2)] == [0, 0]
    send(gateway, 30, body=lambda number: {"id": "order", "step": number})
    assert warnings(gateway) == []
