"""The Node package shares the records of its contracts with a gateway. The stories that are also_in_node test their rules."""
import concurrent.futures
import gzip
import json
import uuid

import pytest

from harness import senders, status
from harness.clicks import ALICE, BOB, BROWSER, RAN, RENEWED, RENEWING, REPLAYED, VISITOR, make_form, post, send
from harness.client import request
from harness.hooks import ENGINES, OPTIONS, OTHER_SENDER, SESSIONS_IN_NGINX, SESSIONS_IN_NODE, VERIFIES, start_application, start_receiver
from harness.outcomes import describe
from harness.redis import redis
from harness.wait import wait_until

pytestmark = pytest.mark.parametrize("engine", ENGINES)


@pytest.fixture
def uri(key):
    return f"unix:{redis().socket}?prefix={key}:&timeout=10s"


@pytest.fixture
def node(engine, tally, uri):
    return lambda options, **more: start_application(engine, tally, options, uri, **more)


@pytest.fixture
def gateway(guarded, uri):
    return lambda directives: guarded(directives + "proxy_http_version 1.1;", SESSIONS_IN_NGINX, http=f"idempotency_store keys {uri};", workers=1)


@pytest.fixture
def shop(node):
    return lambda more="": node({"contract": "double-submit", **OPTIONS[more]})


@pytest.fixture
def receiver(engine, tally, uri):
    receivers = []

    def start(sender, extra="", host=None):
        receivers.append(senders.Receiver(host or start_receiver(engine, tally, sender, extra, uri), sender))
        return receivers[-1]

    yield start
    for each in receivers:
        each.close()


# ---- with a gateway ----

@pytest.mark.parametrize("sender, scope", [*((sender, "") for sender in senders.CONTRACTS),
                                           (senders.stripe, "idempotency_scope $host;"), (senders.svix, "idempotency_scope shop;")])
def test_a_gateway_and_node_find_each_others_events(receiver, gateway, sender, scope):
    directives = f"idempotency_contract {senders.CONTRACTS[sender]};" if senders.CONTRACTS[sender] else senders.RECIPE
    hosts = [receiver(sender, scope), receiver(sender, host=gateway(directives + scope))]
    hosts[1].clock = hosts[0].clock
    for number, order in enumerate((hosts, hosts[::-1])):
        for event, url in ("evt_1", "A.example.:8443/hook?a=%41"), ("Müller 1", "a.example/"), ("a" * 300, "[::1]:80/hook"):
            assert [describe(host.deliver(f"{event}{number}", url=url)) for host in order] == [RAN, REPLAYED], url


def test_they_also_agree_on_compressed_and_large_events_and_on_credentials(node, gateway):
    hosts = [node({"contract": "standard-webhooks"}), gateway("idempotency_contract standard-webhooks; client_max_body_size 4m;")]
    for number, order in enumerate((hosts, hosts[::-1])):
        for body, coding in (gzip.compress(b"[1]"), "gzip"), (b"damaged", "gzip"), (gzip.compress(b" " * 2**21), "gzip"), (b"1" * 2**21, ""), (b"", ""):
            assert [send(host, body=body, Webhook_Id=f"e{number}", Content_Encoding=coding, Authorization="Basic a") for host in order] == [RAN, REPLAYED]


def test_both_refuse_an_events_id_in_two_lines(node, gateway):
    for host in node({"contract": "standard-webhooks"}), gateway("idempotency_contract standard-webhooks;"):
        assert describe(request(host, "/a", headers=[("Webhook-Id", "a"), ("Webhook-Id", "b")])) == "400 key-invalid"


@pytest.mark.parametrize("earlier, warnings", [("standard-webhooks", set()), ("off", {"settings-changed"})])
def test_node_warns_only_if_a_gateway_has_guarded_its_path_with_another_contract(node, gateway, earlier, warnings):
    hosts = [gateway(f"idempotency_contract {earlier};"), node({"contract": "standard-webhooks"})]
    assert [send(host, key="k", Webhook_Id=name) for host, name in zip(hosts, "ab")] == [RAN] * 2
    assert hosts[1].warnings() == warnings


def test_node_finds_a_shopify_delivery_that_was_recorded_by_its_events_id(node, gateway):
    hosts = [gateway("idempotency_contract shopify-webhooks; idempotency_key $http_x_shopify_event_id;"), node({"contract": "shopify-webhooks"})]
    assert [send(host, X_Shopify_Event_Id="e", X_Shopify_Webhook_Id="w") for host in hosts] == [RAN, REPLAYED]


def test_a_gateway_and_node_find_each_others_clicks_and_cookies(node, gateway):
    """Only a gateway compares its own cookie, so the clicks have none."""
    hosts = [node({"contract": "double-submit", "scope": SESSIONS_IN_NODE}), gateway("idempotency_contract double-submit;" + VERIFIES)]
    user, guest = "sessionid=alice-0123456789abcdef", "sessionid=0123456789abcdef"
    for number, order in enumerate((hosts, hosts[::-1])):
        for body, cookie in (b"n=%d" % number, user), (make_form(str(uuid.uuid4())), user), (make_form(str(uuid.uuid4())), guest):
            answers = [post(host, RENEWING, body, cookie, **BROWSER) for host in order]
            assert [(describe(each), len(each.all("Set-Cookie"))) for each in answers] == [(RAN, 1), (REPLAYED, 1)], body


def test_a_gateway_and_node_find_each_others_checkouts(node, gateway):
    hosts = [node({"contract": "checkout", "key": "(req) => req.get('X-Cart')", "window": "1m"}),
             gateway("idempotency_contract checkout; idempotency_key $http_x_cart; idempotency_window 1m;")]
    for number, order in enumerate((hosts, hosts[::-1])):
        assert [send(host, X_Cart=f"c{number}", Cookie="sessionid=0123456789abcdef") for host in order] == [RAN, REPLAYED]


def test_a_gateway_and_node_find_each_others_keys_of_the_draft(node, gateway):
    hosts = [node({"contract": "draft", "scope": "(req) => req.headers.authorization"}), gateway("idempotency_contract draft;")]
    for number, order in enumerate((hosts, hosts[::-1])):
        assert [send(host, key=f'"{number}"', Authorization="a") for host in order] == [RAN, REPLAYED]
        assert [send(order[0], key=key, Authorization="a") for key in ("bare", None)] == ["400 key-invalid", "400 key-missing"]


FORMS = "idempotency_contract standard-webhooks; idempotency_key form=id;"
FORMS_IN_NODE = {"contract": "standard-webhooks", "eventId": "form=id", "ignore": ["/sign"]}
WITHOUT_SIGN = "idempotency_fingerprint_body json ignore=/sign;"


def test_node_and_gateway_ignore_a_form_field(node, gateway):
    hosts = [node(FORMS_IN_NODE), gateway(FORMS + WITHOUT_SIGN)]
    for event, order in enumerate((hosts, hosts[::-1])):
        assert [send(host, body=b"id=%d&sign=%d" % (event, attempt)) for attempt, host in enumerate(order)] == [RAN, REPLAYED]


@pytest.mark.parametrize("has_former_scope", [False, True])
def test_both_find_a_form_that_was_recorded_whole(node, gateway, has_former_scope):
    """Without ignore=, the record is the one that 0.6 makes with it."""
    hosts = [node({**FORMS_IN_NODE, "scope": "() => 'new'", **({"formerScope": "() => 'old'"} if has_former_scope else {})}),
             gateway(FORMS + WITHOUT_SIGN + "idempotency_scope new;" + "idempotency_former_scope old;" * has_former_scope)]
    earlier = ["idempotency_scope new;", *["idempotency_scope old;", "idempotency_scope old;" + WITHOUT_SIGN] * has_former_scope]
    for event, directives in enumerate(earlier):
        assert [send(host, body=b"id=%d&sign=1" % event) for host in (gateway(FORMS + directives), *hosts)] == [RAN, REPLAYED, REPLAYED], directives
    assert [send(host, body=b"id=9&sign=%d" % attempt) for attempt, host in enumerate([*hosts, *hosts])] == [RAN] + [REPLAYED] * 3


def test_what_a_contract_ignores_by_itself_changes_no_form(node, gateway):
    for event, host in enumerate([node({"contract": "cloudevents"}), gateway("idempotency_contract cloudevents;")]):
        assert [send(host, body=b"time=%d" % time, Ce_Source="a", Ce_Id=f"e{event}") for time in (1, 1, 2)] == [RAN, REPLAYED, RAN]


def test_two_clicks_may_differ_in_an_ignored_field(node, gateway):
    hosts = [node({"contract": "double-submit", "scope": SESSIONS_IN_NODE, "fingerprintBody": "json", "ignore": ["/sign"]}),
             gateway("idempotency_contract double-submit;" + VERIFIES + WITHOUT_SIGN)]
    for number, order in enumerate((hosts, hosts[::-1])):
        assert [send(host, body=b"n=%d&sign=%d" % (number, click), cookie=RENEWED) for click, host in enumerate(order)] == [RAN, REPLAYED]


def test_both_ignore_a_member_in_every_element_of_a_batch(node, gateway):
    ignored = ["/events/~*/try", "/events/~0*/n", "/more/~*"]
    hosts = [node({"contract": "standard-webhooks", "ignore": ignored}),
             gateway(f"idempotency_contract standard-webhooks; idempotency_fingerprint_body json ignore=/events/*/n ignore={' ignore='.join(ignored)};")]

    def deliver(host, attempt, last, more):
        return send(host, body=json.dumps({"events": [{"try": attempt}, 7, {"n": last, "try": attempt}], "more": {"~*": more}}).encode(), Webhook_Id="1")

    for order, last, more in (hosts, 1, 1), (hosts[::-1], 2, 1), (hosts, 2, 2):
        assert [deliver(host, attempt, last, more) for attempt, host in enumerate(order)] == [RAN, REPLAYED]


# ---- options ----

@pytest.mark.parametrize("options, error", [
    *(({"contract": name}, f'contract cannot be "{name}", .* only a gateway') for name in "a2a acp jsonrpc openai repeatable-requests stripe".split()),
    ({"contract": "svix"}, 'must be "off" or "checkout" or "cloudevents" or "double-submit" or "draft" or "github-webhooks" or "shopify-webhooks" or '
                           '"standard-webhooks" or "stripe-webhooks"$'),
    ({"contract": "stripe"}, "which is for an API and not for webhooks"),
    ({"contract": "draft"}, "scope is required"),
    ({"contract": "double-submit", "eventId": "body=/id"}, "eventId needs a contract for webhooks"),
    ({**OTHER_SENDER, "key": "X-Id"}, "cannot be combined with the option key"),
    *(({**OTHER_SENDER, "eventId": text}, "eventId must be like") for text in ("", "/id", "body=id", "$cookie_a", "$host", "or form=a", "form=a or", "body=/~*")),
    *(({**OTHER_SENDER, "ignore": texts}, "ignore must be a list") for texts in (["a"], ["/a/*/b"], ["/a~*"], ["/~*a"], ["/a"] * 65)),
    ({"ignore": ["/a"], "fingerprintBody": "raw"}, "ignore compares bodies as JSON"),
])
def test_what_node_cannot_honour_is_refused_by_name(node, options, error):
    with pytest.raises(ValueError, match=error):
        node(options)


@pytest.mark.parametrize("own", [{"key": "X-Id"}, {"key": "(req) => req.get('X-Id')"}, {"eventId": "$arg_id or $http_x_id"}])
def test_a_route_inherits_a_contract_and_can_name_its_own_id(node, own):
    host = node(own, shared={"contract": "stripe-webhooks"})
    assert [send(host, X_Id=name) for name in ("a b", "c", "a b", None, None)] == [RAN, RAN, REPLAYED, RAN, RAN]


def test_a_route_can_leave_a_contract(node):
    assert send(node({"contract": "off"}, shared={**OTHER_SENDER, "scope": "() => 'a'"})) == "400 key-missing"


# ---- events ----

def test_an_events_record_lasts_as_long_as_its_contract_says(receiver):
    hook = receiver(senders.stripe)
    hook.deliver("evt_1")
    record = json.loads(status.get(hook.gateway, "/idem/first").body)
    assert (round(record["expires_in_ms"] / 86_400_000), record["label"]) == (30, "evt_1 POST /hook")


def test_the_error_of_another_api_does_not_end_the_deliveries(node):
    host = node({"contract": "standard-webhooks"})
    for code in "429", "400", "500":
        assert send(host, Webhook_Id="1", X_Script=f"status={code}", X_Throw="1") == code
    assert [send(host, Webhook_Id="1") for _ in range(2)] == [RAN, REPLAYED]


@pytest.mark.parametrize("contract, answer", [("github-webhooks", RAN), ("standard-webhooks", "503 store-unavailable")])
def test_without_the_store_only_a_sender_that_retries_is_refused(engine, tally, tmp_path, contract, answer):
    host = start_application(engine, tally, {"contract": contract}, f"unix:{tmp_path}/absent?timeout=200ms")
    assert send(host, Webhook_Id="1", X_GitHub_Delivery="1") == answer


@pytest.mark.parametrize("contract, warning", [("github-webhooks", "key-not-found"), ("double-submit", "caller-not-found"), ("standard-webhooks", "body-varies")])
def test_a_route_that_stops_nothing_is_reported(node, contract, warning):
    host = node({"contract": contract})
    for number in range(110):
        assert send(host, body=b"%d" % number, cookie=None, Svix_Id=f"e{number // 2}") == RAN
    assert wait_until(host.warnings) == {warning}


# ---- forms ----

def test_a_forms_key_is_found_before_a_large_file(shop):
    host, part = shop(), b'--b\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n'
    bodies = [part % (b"idempotency_key", b"k") + part % (b"file", byte * 2**21) + b"--b--\r\n" for byte in (b"1", b"1", b"2")]
    assert [send(host, body=body, Content_Type="multipart/form-data; boundary=b") for body in bodies] == [RAN, REPLAYED, "422 key-reused"]


def test_a_name_that_is_not_the_logged_in_users_verifies_nobody(node):
    host = node({"contract": "double-submit"}, shared={"scope": "(req) => (req.user = { id: /alice/.exec(req.headers.cookie)?.[0] }).id ?? 'guest'"})
    answers = [post(host, RENEWING, cookie=cookie) for cookie in (ALICE, RENEWED, BOB, BOB)]
    assert [(answer.replayed, len(answer.all("Set-Cookie"))) for answer in answers] == [(False, 1), (True, 0), (False, 1), (False, 1)]
    assert host.warnings() == set()


def test_two_users_of_one_verified_tenant_share_no_response(node):
    host = node({"contract": "double-submit"}, shared={"scope": "() => ({ verified: 'acme' })"})
    assert [send(host, cookie=f"{VISITOR}; who=0123456789abcdef{user}") for user in "122"] == [RAN, RAN, REPLAYED]


def join_cookies(answer):
    return "; ".join(cookie.split(";")[0] for cookie in answer.all("Set-Cookie"))


@pytest.mark.parametrize("returns, coding", [(False, "gzip"), (True, None)], ids=["guard", "route"])
@pytest.mark.parametrize("session, query", [("cookie-session", ""), ("express-session", ""), ("express-session", "&regenerate")])
def test_each_click_leaves_the_session_of_the_first(node, tally, session, query, returns, coding):
    """Each request changes its session, and the store of express-session is slow."""
    host = node({"contract": "double-submit", "scope": "() => ({ verified: 'alice' })"}, session=session, returns=returns)

    def click(cookie):
        answer = post(host, "/a?gate=1&text=done" + query, cookie=cookie, Accept_Encoding=coding)
        assert (gzip.decompress(answer.body) if coding else answer.body) == b"done"
        assert post(host, "/orders", None, join_cookies(answer), method="GET").body == b"1"
        return answer

    cookies = join_cookies(request(host, "/orders", method="GET", body=None))
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        clicks = pool.map(click, [cookies] * 2)
        wait_until(lambda: json.loads(status.get(host).body)["requestsInFlight"] == 2, what="both clicks")
        tally.open("1")
        first, second = clicks
    assert join_cookies(first) == join_cookies(second)
    assert post(host, "/a?gate=1&text=done" + query, cookie=join_cookies(first), Accept_Encoding=coding).replayed
    assert tally.count() == 1 and host.warnings() == set()
