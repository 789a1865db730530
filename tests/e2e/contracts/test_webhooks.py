"""The contracts for webhooks and the general recipe, with deliveries as each sender makes them."""
import gzip
import re

import pytest

from harness import status
from harness.client import request
from harness.hooks import also_in_node, start_receiver
from harness.senders import CONTRACTS, RECIPE, Receiver, binary, github, other, shopify, standard, stripe, structured
from harness.stores import line_to, own_server, store_line
from harness.tokens import Signer, publish
from harness.wait import wait_until

every_sender = pytest.mark.parametrize("sender", CONTRACTS, ids=lambda sender: sender.__name__)


@pytest.fixture
def engine():
    """None stands for a gateway, unless a story is also_in_node."""


@pytest.fixture
def receiver(guarded, tally, engine):
    receivers = []

    def start(sender, extra="", **parts):
        directives = f"idempotency_contract {CONTRACTS[sender]};" if CONTRACTS[sender] else RECIPE
        if engine:
            gateway = start_receiver(engine, tally, sender, extra)
        else:
            gateway = guarded(f"{directives} {extra} set $args $http_x_script;", status.LOCATION, **parts)
        receivers.append(Receiver(gateway, sender))
        return receivers[-1]

    yield start
    for each in receivers:
        each.close()


@every_sender
@also_in_node
def test_an_event_runs_again_until_it_succeeds_and_then_no_more(receiver, tally, sender):
    hook = receiver(sender)
    failures = [f"status={code}" for code in (302, 400, 404, 422, 500, 503, 502, 400)] + ["rst=1"]
    assert all(hook.deliver("evt_1", script=script).status >= 300 for script in failures)
    assert [hook.deliver("evt_1").status for _ in range(3)] == [200] * 3
    assert tally.count() == len(failures) + 1


@every_sender
@also_in_node
def test_no_distinct_event_is_swallowed(receiver, tally, sender):
    hook = receiver(sender, workers=1)
    events = [("1", kind, "a.example/hook") for kind in ("created", "paid", "cancelled")]
    events += [("2", "paid", "a.example/hook"), ("1", "paid", "b.example/hook"), ("1", "paid", "a.example/hook?shop=2")]
    events += [(str(number), "paid", "a.example/other") for number in range(12)]
    for replayed in (False, True):
        answers = [hook.deliver(event, kind, url=url) for event, kind, url in events]
        assert {(each.status, each.replayed) for each in answers} == {(200, replayed)}
    assert [hook.post({"challenge": "c"}, []).read().status for _ in range(2)] == [200, 200]
    assert tally.count() == len(events) + 2
    # LMDB says that it has created the store.
    assert not re.search(r"\[(warn|error)\](?!.*there was no store)", hook.gateway.log() + hook.gateway.read("stderr"))


@pytest.mark.parametrize("sender", [binary, structured], ids=["binary", "structured"])
@also_in_node
def test_a_cloudevent_is_named_by_source_and_id(receiver, tally, sender):
    hook = receiver(sender)
    names = [("/a", "b c"), ("/a b", "c"), ("/b", "b c"), ("/a", "é" * 300)]
    for source, name in names * 2:
        body, fields = sender(name, "paid", 1)
        fields = [(field, source if field == "ce-source" else value) for field, value in fields]
        assert hook.post({**body, "source": source}, fields).read().status == 200
    assert tally.count() == len(names)


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("before, after", [("", ""), ("", "idempotency_scope $host; idempotency_former_scope $http_authorization;"),
                                           ("idempotency_scope $host;", "idempotency_scope $host; idempotency_former_scope $http_authorization;")],
                         ids=["same scope", "new scope", "both scopes"])
def test_a_shopify_delivery_that_was_recorded_by_its_events_id_is_found(receiver, tally, key, before, after):
    """As the contract of version 0.3 recorded it."""
    old = 'idempotency_key $http_x_shopify_event_id; idempotency_former_key off;' + before + \
          'idempotency_namespace "$host $request_uri $http_x_shopify_shop_domain $http_x_shopify_topic" body;'

    def deliver(event, delivery):
        return hook.post({}, [("X-Shopify-Event-Id", key + event), ("X-Shopify-Webhook-Id", key + delivery), ("X-Shopify-Topic", "a"),
                              ("Shopify-Webhook-Id", key + delivery), ("Shopify-Topic", "a")]).read()

    hook = receiver(shopify, old)
    assert not deliver("old", "1").replayed
    hook.gateway.parts["server"] = hook.gateway.parts["server"].replace(old, after)
    assert hook.gateway.reload() == "reloaded"
    assert [deliver(*ids).replayed for ids in (("old", "1"), ("new", "2"), ("new", "3"), ("new", "2"))] == [True, False, False, True]
    assert tally.count() == 3


@pytest.mark.parametrize("sender", [standard, shopify], ids=["standard", "shopify"])
def test_a_request_without_an_id_needs_no_token(receiver, tmp_path, sender):
    hook = receiver(sender, f"idempotency_token {publish(tmp_path / 'jwks.json', Signer('HS256').jwk)};")
    assert (hook.post({"challenge": "c"}, []).read().status, hook.deliver("1").status) == (200, 401)


@also_in_node
def test_all_of_a_binary_cloudevents_data_is_compared(receiver, tally):
    hook = receiver(binary)
    for amount in (1, 2, 1):
        hook.post({"type": "card", "amount": amount}, binary("1", "paid", 1)[1]).read()
    assert tally.count() == 2


@pytest.mark.parametrize("sender", [standard, other], ids=["header", "body"])
@also_in_node
def test_no_id_gets_an_event_refused(receiver, tally, sender):
    hook = receiver(sender)
    odd = ["order 42", "order 43", "Müller-1", "a" * 300, "a" * 301]
    assert [(each.status, each.replayed) for each in map(hook.deliver, odd * 2)] == [(200, False)] * 5 + [(200, True)] * 5
    assert [hook.deliver(event).status for event in ("", 1.5)] == [200, 200] and tally.count() == 7
    assert "passes unguarded" in hook.gateway.log()


@pytest.mark.parametrize("ids", [["1", "1"], ["1,1"]], ids=["two lines", "joined"])
@also_in_node
def test_a_doubled_id_does_not_run_beside_its_event(receiver, tally, ids):
    gateway = receiver(standard).gateway
    assert [request(gateway, "/hooks", headers=[("webhook-id", each) for each in sent]).status for sent in (["1"], ids)] == [200, 400]
    assert tally.count() == 1


@also_in_node
def test_an_event_that_is_compressed_anew_is_a_duplicate(receiver):
    gateway, fields = receiver(standard).gateway, [("webhook-id", "1"), ("Content-Encoding", "gzip")]
    assert [request(gateway, "/", body=gzip.compress(b"{}", mtime=now), headers=fields).replayed for now in (1, 2)] == [False, True]


@pytest.mark.parametrize("extra, executions", [("", 2), ("idempotency_scope $host;", 1)])
@also_in_node
def test_a_senders_token_is_its_scope_with_a_warning_unless_one_is_set(receiver, tally, extra, executions):
    hook = receiver(structured, extra, workers=1)
    for token in "ab":
        hook.post(structured("1", "paid", 1)[0], [("Authorization", f"Bearer {token}")]).read()
    assert (tally.count(), hook.gateway.log().count("is their bearer token")) == (executions, executions - 1)


@also_in_node
def test_an_outer_answer_does_not_acknowledge_an_event(receiver, tally):
    hook = receiver(standard, "idempotency_wait 0;", http=store_line() + "idempotency_answer in-progress status=200;")
    hook.send("1", script="gate=g")
    wait_until(tally.count)
    assert hook.deliver("1").status == 409
    tally.open("g")


@pytest.mark.parametrize("script", ["status=401", "status=200", "rst=1", "gate=g"])
@pytest.mark.parametrize("sender", [standard, stripe], ids=["header", "body"])
@also_in_node
def test_a_forgery_with_the_events_id_neither_blocks_it_nor_gets_its_response(receiver, tally, sender, script):
    hook = receiver(sender)
    hook.send("evt_1", "forged", script=script)
    wait_until(tally.count)
    real = hook.deliver("evt_1")
    assert (real.status, real.replayed) == (200, False)
    assert hook.deliver("evt_1", "guessed", script="status=401").status == 401
    tally.open("g")


def test_an_event_waits_for_a_copy_with_a_bad_signature_and_then_runs(receiver, tally):
    hook = receiver(github, "idempotency_wait 1m;")
    forged = hook.send("1", script="gate=g&status=401")
    wait_until(tally.count)
    real = hook.send("1")
    status.wait_for_waiters(hook.gateway, 1)
    tally.open("g")
    assert (forged.read().status, real.read().status, tally.count()) == (401, 200, 2)


@also_in_node
def test_a_delivery_during_the_first_one_is_not_acknowledged(receiver, tally):
    hook = receiver(standard, "idempotency_wait 100ms;")
    first = hook.send("evt_1", script="gate=g&status=500")
    wait_until(tally.count)
    second = hook.deliver("evt_1")
    assert second.status == 409 and second.get("Retry-After") == "1"
    tally.open("g")
    assert first.read().status == 500
    assert hook.deliver("evt_1").status == 200 and tally.count() == 2


@also_in_node
def test_a_success_that_was_too_large_to_keep_is_still_acknowledged(receiver, tally):
    hook = receiver(standard, "idempotency_max_response 1;")
    assert [hook.deliver("evt_1").status for _ in range(2)] == [200, 200] and tally.count() == 1


@pytest.mark.redis_only
@pytest.mark.parametrize("sender, answer", [(github, 200), (standard, 503)], ids=["github", "standard"])
def test_without_the_store_only_a_sender_that_retries_is_refused(receiver, sender, answer):
    server = own_server()
    hook = receiver(sender, http=line_to(server))
    server.stop()
    assert hook.deliver("1").status == answer


@also_in_node
def test_an_event_is_delivered_again_until_daprs_subscriber_stops_asking_for_it(guarded, tally, engine):
    gateway = start_receiver(engine, tally, structured) if engine else guarded("idempotency_contract cloudevents;")
    for last in (b"SUCCESS", b"DROP"):
        event = b'{"source":"shop","id":"%s"}' % last
        for tally.bodies["a"] in (b'{"status":"RETRY"}', b'{"Status": "RETRY"}\n', b'{"status":"%s"}' % last):
            assert request(gateway, "/?is=a", body=event).body == tally.bodies["a"]
        assert request(gateway, "/?is=a", body=event).replayed


@pytest.mark.parametrize("coding", ["br", "gzip"])
def test_an_event_runs_again_if_its_response_cannot_be_unpacked(guarded, tally, coding):
    gateway = guarded("idempotency_contract cloudevents;")
    answers = [request(gateway, f"/?text=unreadable&h=Content-Encoding:{coding}", body=b'{"source":"shop","id":"1"}') for _ in range(2)]
    assert ([answer.status for answer in answers], tally.count("/")) == ([200, 200], 2) and "judged without its body" in gateway.log()


@pytest.mark.parametrize("coding, body", [("gzip", gzip.compress(b" " * 2000)), ("br", b"")], ids=["too large when unpacked", "empty"])
def test_an_event_runs_once_if_its_response_cannot_ask_for_another_delivery(guarded, tally, coding, body):
    gateway = guarded("idempotency_contract cloudevents; idempotency_max_response 1k;")
    tally.bodies["a"] = body
    for _ in range(2):
        request(gateway, f"/?is=a&h=Content-Encoding:{coding}", body=b'{"source":"shop","id":"1"}', headers=[("Accept-Encoding", "*")])
    assert tally.count("/") == 1


@pytest.mark.parametrize("answer, runs", [(200, 1), (500, 2)])
def test_without_kept_responses_only_a_status_asks_for_another_delivery(guarded, tally, answer, runs):
    gateway = guarded("idempotency_contract cloudevents; idempotency_max_response 0;")
    tally.bodies["a"] = b'{"status":"RETRY"}'
    for _ in range(2):
        request(gateway, f"/?is=a&status={answer}", body=b'{"source":"shop","id":"1"}')
    assert tally.count("/") == runs
