"""The Node package passes the gateway's stories of its contracts, and shares their records with a gateway."""
import concurrent.futures
import gzip
import json

import pytest
import test_double_submit as forms
import test_webhooks as hooks
from test_double_submit import ALICE, BOB, RAN, RENEWED, RENEWING, REPLAYED, post, send

from harness import status
from harness.client import request
from harness.hooks import Applications
from harness.node import WASM
from harness.outcomes import describe
from harness.redis import redis
from harness.wait import wait_until

pytestmark = [pytest.mark.extra, pytest.mark.redis_only, pytest.mark.level("0.5")]

# What createIdem() has for an API. Each would break a webhook.
OF_THE_API = {"scope": "(req) => req.user.id", "formerScope": "(req) => req.user.name", "label": "(req) => req.user.id",
              "key": "X-Key", "fingerprint": "(req) => req.user.id", "required": True, "methods": ["PUT"], "ttl": "1s",
              "fingerprintBody": "off", "outcome": "() => 'executed'", "ask": "async () => undefined", "trust": "verified",
              "answers": {"in-progress": {"status": 200}}}
OTHER_SENDER = {"contract": "standard-webhooks", "eventId": "body=/order/id", "ignore": ["/attempt"]}

# The options for the directives of the gateway's stories.
OPTIONS = {
    "": {},
    "idempotency_wait 0;": {"wait": 0},
    "idempotency_wait 100ms;": {"wait": "100ms"},
    "idempotency_max_response 1;": {"maxResponse": 1},
    "idempotency_max_response 1k;": {"maxResponse": "1k"},
    "idempotency_hide_header Set-Cookie;": {"hideHeaders": ["Set-Cookie"]},
    "idempotency_scope shop;": {"scope": "() => 'shop'"},
    "idempotency_scope $host;": {"scope": "(req) => req.hostname.toLowerCase().replace(/[.]$/, '')"},
    "idempotency_scope $http_x_user verified;": {"scope": "(req) => ({ verified: req.get('X-User') })"},
    'idempotency_scope "shop $cookie_sessionid";': {"scope": "(req) => `shop ${/sessionid=([^;]*)/.exec(req.headers.cookie)[1]}`"},
    "idempotency_scope $http_x_user;": {"scope": "(req) => ({ unverified: req.get('X-User') })"},
    "idempotency_scope $cookie_session;": {"scope": "(req) => ({ unverified: /session=([^;]*)/.exec(req.headers.cookie)[1] })"},
    "idempotency_scope $cookie_sessionid;": {"scope": "(req) => /sessionid=([^;]*)/.exec(req.headers.cookie)[1]"},
    "idempotency_window 2s; idempotency_in_doubt ask=/ask;": {"window": "2s", "ask": "async () => 'not-executed'"},
}
STORIES = [
    hooks.test_an_event_runs_again_until_it_succeeds_and_then_no_more,
    hooks.test_no_distinct_event_is_swallowed,
    hooks.test_a_cloudevent_is_named_by_source_and_id,
    hooks.test_all_of_a_binary_cloudevents_data_is_compared,
    hooks.test_no_id_gets_an_event_refused,
    hooks.test_a_doubled_id_does_not_run_beside_its_event,
    hooks.test_an_event_that_is_compressed_anew_is_a_duplicate,
    hooks.test_a_senders_token_is_its_scope_with_a_warning_unless_one_is_set,
    hooks.test_an_outer_answer_does_not_acknowledge_an_event,
    hooks.test_a_forgery_with_the_events_id_neither_blocks_it_nor_gets_its_response,
    hooks.test_a_delivery_during_the_first_one_is_not_acknowledged,
    hooks.test_a_success_that_was_too_large_to_keep_is_still_acknowledged,
    forms.test_racing_duplicates_run_once_and_all_get_the_cookies,
    forms.test_no_edit_is_swallowed,
    forms.test_a_rejected_request_can_be_sent_again_at_once,
    forms.test_a_client_that_resends_after_its_timeout_gets_the_first_response,
    forms.test_only_a_keys_record_outlasts_the_window_and_without_its_cookies,
    forms.test_a_key_takes_precedence_wherever_it_is,
    forms.test_two_visitors_never_share_a_response,
    forms.test_a_visitor_stays_the_same_with_the_cookies_of_the_first_response,
    forms.test_a_session_that_returns_to_its_earlier_cookie_repeats_its_edit,
    forms.test_a_configured_caller_may_change_its_address_and_its_other_cookies,
    forms.test_a_form_with_a_key_works_for_guests,
    forms.test_a_duplicate_gets_the_cookies_even_if_the_body_is_not_kept,
    forms.test_cookies_that_are_hidden_on_purpose_stay_hidden,
]
globals().update({story.__name__: story for story in STORIES})


class Receiver(hooks.Receiver):
    def post(self, body, fields, script="", url="a.example/hook"):
        host, _, path = url.partition("/")
        self.clients.append(hooks.Http1(self.gateway.port))
        self.clients[-1].send(f"/{path}", body=json.dumps(body).encode(), headers=[("Host", host), *fields, ("X-Script", script)])
        return self.clients[-1]


@pytest.fixture(scope="module", params=[{}, pytest.param(WASM, marks=pytest.mark.sweep)], ids=["addon", "wasm"])
def applications(request, tmp_path_factory):
    service = Applications(tmp_path_factory.mktemp("node"), request.param).start()
    yield service
    service.stop()


@pytest.fixture
def uri(key):
    return f"unix:{redis().socket}?prefix={key}:&timeout=10s"


@pytest.fixture
def node(applications, tally, uri):
    return lambda options, **more: applications.add(tally, uri, options, **more)


@pytest.fixture
def gateway(guarded, uri):
    return lambda directives: guarded(directives + "proxy_http_version 1.1;", http=f"idempotency_store keys {uri};", workers=1)


@pytest.fixture
def shop(node):
    return lambda more="": node({"contract": "double-submit", **OPTIONS[more]})


@pytest.fixture
def receiver(node):
    receivers = []

    def start(sender, extra="", host=None, **_):
        options = {"contract": hooks.CONTRACTS[sender]} if hooks.CONTRACTS[sender] else OTHER_SENDER
        receivers.append(Receiver(host or node({**options, **OPTIONS[extra]}, shared=OF_THE_API), sender))
        return receivers[-1]

    yield start
    for client in (client for each in receivers for client in each.clients):
        client.close()


# ---- with a gateway ----

@pytest.mark.parametrize("sender, scope", [*((sender, "") for sender in hooks.CONTRACTS),
                                           (hooks.stripe, "idempotency_scope $host;"), (hooks.svix, "idempotency_scope shop;")])
def test_a_gateway_and_node_find_each_others_events(receiver, gateway, sender, scope):
    directives = f"idempotency_contract {hooks.CONTRACTS[sender]};" if hooks.CONTRACTS[sender] else hooks.RECIPE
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


def test_node_finds_a_shopify_delivery_that_was_recorded_by_its_events_id(node, gateway):
    hosts = [gateway("idempotency_contract shopify-webhooks; idempotency_key $http_x_shopify_event_id;"), node({"contract": "shopify-webhooks"})]
    assert [send(host, X_Shopify_Event_Id="e", X_Shopify_Webhook_Id="w") for host in hosts] == [RAN, REPLAYED]


@pytest.mark.parametrize("scope", ["", "idempotency_scope $host;", 'idempotency_scope "shop $cookie_sessionid";', "idempotency_scope $http_x_user verified;"])
def test_a_gateway_and_node_find_each_others_clicks_and_cookies(node, gateway, scope):
    hosts = [node({"contract": "double-submit", "trust": "unverified", **OPTIONS[scope]}), gateway("idempotency_contract double-submit;" + scope)]
    for number, (first, second) in enumerate((hosts, hosts[::-1])):
        for body in b"n=%d" % number, b"idempotency_key=%d" % number:
            answers = [post(host, RENEWING, body, cookie, X_User="7") for host, cookie in ((first, ALICE), (second, ALICE), (second, RENEWED))]
            assert [(describe(each), len(each.all("Set-Cookie"))) for each in answers] == [(RAN, 1), (REPLAYED, 1), (REPLAYED, 0)], body


def test_a_gateway_and_node_find_each_others_keys_of_the_draft(node, gateway):
    hosts = [node({"contract": "draft", "scope": "(req) => req.headers.authorization"}), gateway("idempotency_contract draft;")]
    for number, order in enumerate((hosts, hosts[::-1])):
        assert [send(host, key=f'"{number}"', Authorization="a") for host in order] == [RAN, REPLAYED]
        assert [send(order[0], key=key, Authorization="a") for key in ("bare", None)] == ["400 key-invalid", "400 key-missing"]


def test_both_ignore_a_member_in_every_element_of_a_batch(node, gateway):
    ignored = ["/events/~*/try", "/events/*/n", "/events/~0*/n", "/more/~*"]
    hosts = [node({"contract": "standard-webhooks", "ignore": ignored}),
             gateway(f"idempotency_contract standard-webhooks; idempotency_fingerprint_body json ignore={' ignore='.join(ignored)};")]

    def deliver(host, attempt, last, more):
        return send(host, body=json.dumps({"events": [{"try": attempt}, 7, {"n": last, "try": attempt}], "more": {"~*": more}}).encode(), Webhook_Id="1")

    for order, last, more in (hosts, 1, 1), (hosts[::-1], 2, 1), (hosts, 2, 2):
        assert [deliver(host, attempt, last, more) for attempt, host in enumerate(order)] == [RAN, REPLAYED]


# ---- options ----

@pytest.mark.parametrize("options, error", [
    *(({"contract": name}, f'contract cannot be "{name}", because only a gateway') for name in "a2a acp jsonrpc openai repeatable-requests stripe".split()),
    ({"contract": "svix"}, 'must be "off" or "cloudevents" or "double-submit" or "draft" or "github-webhooks" or "shopify-webhooks" or '
                           '"standard-webhooks" or "stripe-webhooks"$'),
    ({"contract": "draft"}, "scope is required"),
    ({"contract": "double-submit", "eventId": "body=/id"}, "eventId needs a contract for webhooks"),
    ({**OTHER_SENDER, "key": "X-Id"}, "no option key"),
    *(({**OTHER_SENDER, "eventId": text}, "eventId must be like") for text in ("", "/id", "body=id", "$cookie_a", "$host", "or form=a", "form=a or", "body=/~*")),
    *(({**OTHER_SENDER, "ignore": texts}, "ignore must be a list") for texts in (["a"], ["/a~*"], ["/~*a"], ["/a"] * 65)),
    ({"ignore": ["/a"]}, "ignore needs a contract"),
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
    hook = receiver(hooks.stripe)
    hook.deliver("evt_1")
    record = json.loads(status.get(hook.gateway, "/idem/first").body)
    assert (round(record["expires_in_ms"] / 86_400_000), record["label"]) == (30, "evt_1 POST /hook")


def test_the_error_of_another_api_does_not_end_the_deliveries(node):
    host = node({"contract": "standard-webhooks"})
    for code in "429", "400", "500":
        assert send(host, Webhook_Id="1", X_Script=f"status={code}", X_Throw="1") == code
    assert [send(host, Webhook_Id="1") for _ in range(2)] == [RAN, REPLAYED]


def test_dapr_gets_another_delivery(node, tally):
    hooks.test_an_event_is_delivered_again_until_daprs_subscriber_stops_asking_for_it(lambda _: node({"contract": "cloudevents"}), tally)


@pytest.mark.parametrize("contract, answer", [("github-webhooks", RAN), ("standard-webhooks", "503 store-unavailable")])
def test_without_the_store_only_a_sender_that_retries_is_refused(applications, tally, tmp_path, contract, answer):
    host = applications.add(tally, f"unix:{tmp_path}/absent?timeout=200ms", {"contract": contract})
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


def test_a_known_users_other_session_gets_no_cookies_and_guests_stay_apart(node):
    host = node({"contract": "double-submit"}, shared={"scope": "(req) => (req.user = { id: /alice/.exec(req.headers.cookie)?.[0] }).id ?? 'guest'"})
    answers = [post(host, RENEWING, cookie=cookie) for cookie in (ALICE, "sessionid=alice-on-her-phone", BOB, BOB + "2", BOB)]
    assert [(answer.replayed, len(answer.all("Set-Cookie"))) for answer in answers] == [(False, 1), (True, 0), (False, 1), (False, 1), (True, 1)]
    assert host.warnings() == set()


def join_cookies(answer):
    return "; ".join(cookie.split(";")[0] for cookie in answer.all("Set-Cookie"))


@pytest.mark.parametrize("returns, coding", [(False, "gzip"), (True, None)], ids=["guard", "route"])
@pytest.mark.parametrize("session, query", [("cookie-session", ""), ("express-session", ""), ("express-session", "&regenerate")])
def test_each_click_leaves_the_session_of_the_first(node, tally, session, query, returns, coding):
    """Each request changes its session, and the store of express-session is slow."""
    host = node({"contract": "double-submit"}, session=session, returns=returns)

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
    assert click(join_cookies(first)).replayed and tally.count() == 1 and host.warnings() == set()
