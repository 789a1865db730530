"""The files of examples/contracts, as they stand there. test_a2a.py runs the one for A2A."""
import itertools
import json

import pytest

from harness import status
from harness.client import Http1, request
from harness.ports import free_port
from harness.recipes import start_recipe
from harness.wait import wait_until

ALICE = [("Authorization", "alice")]


@pytest.fixture
def recipe(nginx, tally):
    def start(name, changes=None):
        gateway = start_recipe(nginx, name, tally, changes)
        assert "[warn]" not in gateway.read("stderr")
        return gateway

    return start


def errors(code):
    return {"errors": [{"extensions": {"code": code}}]}


def graphql(gateway, tally, answer, key=None, **body):
    tally.bodies["a"] = json.dumps(answer).encode()
    return json.loads(request(gateway, "/graphql?is=a", key, body=json.dumps(body).encode(), headers=ALICE).body)


def test_graphql_frees_a_key_only_if_no_resolver_ran(recipe, tally):
    gateway, paid = recipe("graphql.conf"), {"data": {"pay": 1}}
    for code, place in (("GRAPHQL_VALIDATION_FAILED", {"extensions": {"idempotencyKey": "a"}}),
                        ("BAD_USER_INPUT", {"variables": {"input": {"idempotencyKey": "b"}}})):
        graphql(gateway, tally, errors(code), query="wrong", **place)
        assert [graphql(gateway, tally, answer, query="right", **place) for answer in (paid, {})] == [paid, paid]
    for key, failed in (("c", errors("BAD_USER_INPUT") | {"data": None}), ("d", errors("INTERNAL_SERVER_ERROR"))):
        assert [graphql(gateway, tally, answer, key) for answer in (failed, paid)] == [failed, failed]
        assert graphql(gateway, tally, paid, key, query="other")["code"] == "key-reused"
    assert graphql(gateway, tally, paid, query="{ pay }") == paid


@pytest.mark.parametrize("code", ["PERSISTED_QUERY_NOT_FOUND", "PERSISTED_QUERY_NOT_SUPPORTED"])
def test_a_persisted_query_is_executed_once(recipe, tally, key, code):
    gateway, paid = recipe("graphql.conf", {"body json;": "body json ignore=/query;"}), {"data": {"pay": 1}}
    by_hash = {"extensions": {"persistedQuery": {"sha256Hash": "ab"}}}
    graphql(gateway, tally, errors(code), key, **by_hash)
    assert graphql(gateway, tally, paid, key, query="mutation { pay }", **by_hash) == graphql(gateway, tally, {}, key, **by_hash) == paid


def test_a_form_is_submitted_once_after_and_during_its_validation(recipe, tally, key):
    gateway = recipe("precognition.conf", {"proxy_pass ": "set $args $http_x_script; proxy_pass "})

    def validation(script=""):
        return [*ALICE, ("Precognition", "true"), ("X-Script", "nobody=204&h=Precognition:true" + script)]

    assert [request(gateway, "/orders", each, headers=validation()).status for each in (key, None)] == [204, 204]
    assert all(" released " in line for line in gateway.results(2))
    with Http1(gateway.port) as slow:
        slow.send("/orders", key, body=b'{"half":"typed"}', headers=validation("&gate=g"))
        wait_until(lambda: tally.count() == 3)
        first, retry = (request(gateway, "/orders", key, headers=ALICE) for _ in range(2))
        tally.open("g")
        assert (slow.read().status, first.status, retry.replayed, tally.count()) == (204, 200, True, 4)


def test_mollies_deliveries_all_run_and_take_turns(recipe, tally):
    gateway = recipe("mollie.conf", {"proxy_pass ": "idempotency_wait 1m; proxy_pass "})
    with Http1(gateway.port) as paid, Http1(gateway.port) as refunded:
        for sender in (paid, refunded):
            sender.send("/webhooks/mollie?gate=g", body=b"id=tr_1", headers=[("Content-Type", "application/x-www-form-urlencoded")])
            wait_until(tally.count)
        status.wait_for_waiters(gateway, 1)
        assert tally.count() == 1
        tally.open("g")
        assert (paid.read().status, refunded.read().status, tally.count()) == (200, 200, 2)


def test_an_event_runs_again_exactly_if_dapr_would_deliver_it_again(recipe, tally):
    gateway, again = recipe("dapr.conf"), ["RETRY", "FAILED", "success"]
    for number, word in enumerate([*again, "SUCCESS", "DROP", "", None, 200, True, {}]):
        tally.bodies["a"] = json.dumps({"status": word}).encode()
        _, second = (request(gateway, "/events?is=a", body=b'{"source":"shop","id":"%d"}' % number) for _ in range(2))
        assert (second.status, second.replayed) == (200, word not in again), word


def test_githubs_body_is_handled_once_under_two_delivery_ids(recipe, tally):
    gateway = recipe("github.conf", {":8079": f":{free_port()}"})
    deliveries = [("create", b'{"ref":"a"}'), ("create", b'{"ref":"a"}'), ("create", b'{"ref":"b"}'), ("delete", b'{"ref":"a"}')]
    for n, (event, body) in enumerate(deliveries):
        fields = [("X-GitHub-Event", event), ("X-GitHub-Delivery", n), ("X-GitHub-Hook-ID", n)]
        assert request(gateway, "/webhooks/github", body=body, headers=fields).status == 200
        assert tally.count() == [1, 1, 2, 3][n]


def test_githubs_comment_runs_once_through_a_hook_and_an_app(recipe, tally):
    gateway, comment = recipe("github.conf", {":8079": f":{free_port()}"}), {"action": "created", "comment": {"id": 1}}
    deliveries = [("issue_comment", comment, 1), ("issue_comment", comment | {"installation": {"id": 5}}, 1),
                  ("issue_comment", comment | {"action": "edited"}, 2),
                  ("installation", {"action": "suspend", "installation": {"id": 5}}, 3),
                  ("installation", {"action": "suspend", "installation": {"id": 6}}, 4),
                  ("installation", {"action": "suspend", "installation": {"id": 6}}, 4)]
    for n, (event, body, runs) in enumerate(deliveries):
        fields = [("X-GitHub-Event", event), ("X-GitHub-Delivery", n), ("X-GitHub-Hook-ID", n), ("Content-Type", "application/json")]
        assert request(gateway, "/webhooks/github", body=json.dumps(body).encode(), headers=fields).status == 200
        assert tally.count() == runs


def test_githubs_redelivery_is_stopped_after_its_body_is_forgotten(recipe, tally):
    gateway = recipe("github.conf", {":8079": f":{free_port()}", "10m": "1s"})

    def deliver(delivery, target="/webhooks/github"):
        return request(gateway, target, body=b"{}", headers=[("X-GitHub-Event", "create"), ("X-GitHub-Delivery", delivery)])

    later = itertools.count()
    assert not deliver("first").replayed and not deliver("clock", "/webhooks/github?clock").replayed
    wait_until(lambda: deliver(next(later), "/webhooks/github?clock").status == 200 and tally.count() == 3, what="the end of the short ttl")
    assert deliver("first").replayed and tally.count() == 3
    assert [deliver("failing", "/webhooks/github?status=500").status for _ in range(2)] == [500, 500] and tally.count() == 5


@pytest.mark.parametrize("name, target", [("graphql.conf", "/graphql"), ("precognition.conf", "/orders"), ("a2a_rest.conf", "/message:send")])
def test_users_with_cookies_do_not_get_each_others_responses(recipe, tally, name, target):
    def send(gateway):
        answers = [request(gateway, target, "k", body=b'{"message":{"messageId":"k"}}', headers=[("Cookie", user)]) for user in "aba"]
        return [(each.status, each.replayed) for each in answers]

    assert send(recipe(name)) == [(400, False)] * 3
    sessions = f"idempotency_whoami /me header=X-User; location = /me {{ proxy_pass http://127.0.0.1:{tally.port}/?h=X-User:$http_cookie; }}"
    assert send(recipe(name, {"idempotency_scope $http_authorization required;": sessions})) == [(200, False), (200, False), (200, True)]
