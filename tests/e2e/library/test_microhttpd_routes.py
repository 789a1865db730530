"""The routes of the libmicrohttpd adapter: what they guard, what they inherit, and which lines are refused."""
import contextlib
import itertools
import subprocess
import uuid

import pytest

from harness.client import Http1, request
from harness.embedded import PROGRAM, Service
from harness.outcomes import describe
from harness.wait import wait_until

GUARDED, PASSES = ["201", "201 replayed"], ["201", "201"]
HOOKS = "POST /hooks contract=stripe-webhooks"


@pytest.fixture
def serve(tmp_path):
    def start(*routes, **settings):
        service = Service(tmp_path, "pool", "memory:?size=4m", routes, **settings)
        services.callback(service.stop)
        return service.start()

    with contextlib.ExitStack() as services:
        yield start


def send_twice(service, line, **more):
    (method, target), key = line.split(), str(uuid.uuid4())
    return [describe(request(service, target, key, method=method, **more)) for _ in range(2)]


def test_once_a_route_guards_other_requests_pass(serve):
    service = serve("POST /login off", "POST,PUT /charges")
    assert [send_twice(service, line) for line in ("POST /charges", "PUT /charges")] == [GUARDED] * 2
    assert [send_twice(service, line) for line in ("POST /login", "POST /search", "PATCH /charges", "POST /charges/7")] == [PASSES] * 4
    assert describe(request(service, "/charges", method="PUT")) == "400 key-missing"


def test_a_lone_exemption_leaves_the_rest_guarded(serve):
    service = serve("POST /login off")
    assert send_twice(service, "POST /login") == PASSES
    assert [send_twice(service, line) for line in ("POST /charges", "PATCH /login", "PUT /cart", "POST /Login")] == [GUARDED] * 4


def test_the_most_specific_route_wins_in_any_order(serve):
    for routes in itertools.permutations(("POST /users/*", "POST /users/:id off", "POST /users/me")):
        service = serve(*routes)
        assert [send_twice(service, f"POST /users/{rest}") for rest in ("7/refunds", "7", "7.5", "me")] == [GUARDED, PASSES, PASSES, GUARDED]


def test_of_the_routes_that_match_another_spelling_the_safest_wins(serve):
    service = serve("POST /users/me off", "POST /users/{id}")
    assert [send_twice(service, f"POST {path}") for path in ("/users/me", "/Users/me")] == [PASSES, GUARDED]


def list_spellings():
    """Some handler takes each of these for /users/ID/refunds."""
    starts = "/", "//", "/./", "/%2f", "/../", "/open/../", "/open/%2e%2E/", "/open/a/..%2f..%2f", "/open\\..\\", "http://shop.example/"
    middles = "users/7/refunds", "USERS/7/Refunds", "%75sers%2F7/refund%73", "users;a//7\\refunds", "users/7/x/../refunds", "users/7/refund%2573"
    ends = "", "/", "/.", ".json", ";jsessionid=1", "?a=/open", "%00", "%00/../../../open"
    return [*map("".join, itertools.product(starts, middles, ends)), "/users/a%2Fb/refunds", "/users/../refunds"]


@pytest.mark.parametrize("routes", [
    ["POST /users/{id}/refunds", "POST /* off"],
    ["POST /users/{id}/refunds"],
    ["POST /users/{id}/refunds", "POST /* required=off"],
    ["POST /users/{id}/refunds", "POST /* contract=stripe-webhooks"],
    ["POST /*", "POST /open/* off"],
    ["POST /open/* off"],
], ids=", ".join)
def test_no_spelling_of_a_path_escapes_its_guard(serve, routes):
    """Each gets 400 for lack of a key. Newer versions of libmicrohttpd answer some with a 400 of their own."""
    service = serve(*routes)
    escaped = [target for target in list_spellings() if request(service, target).status != 400]
    assert (escaped, service.count()) == ([], 0)
    assert describe(request(service, "/open/a.txt")) == "201"


def test_a_line_is_spelled_as_in_the_config_file(serve):
    service = serve("  post, put|PATCH\t/a\r\n", "POST '/b c' max_body=\"2\"", HOOKS + " event-id='body=/a or body=/b' ignore=\"/try /at\"")
    assert [send_twice(service, line) for line in ("POST /a", "PUT /a", "PATCH /a", "POST /b%20c")] == [GUARDED] * 4
    assert [describe(request(service, "/hooks", body=b'{"b":"e","try":%d,"at":%d}' % (each, each))) for each in (1, 2)] == GUARDED


def test_a_route_has_its_own_ttl_and_limit(serve):
    service = serve("POST /*", "POST /brief ttl=1s max-body=2k", max_request=10)
    assert [request(service, path, path).status for path in ("/lasting", "/brief")] == [201, 201]
    wait_until(lambda: describe(request(service, "/brief", "/brief")) == "201")
    assert request(service, "/lasting", "/lasting").replayed
    for chunked in False, True:
        assert [request(service, path, "big", body=bytes(size), chunked=chunked).status
                for path, size in (("/lasting", 11), ("/brief", 2048), ("/brief", 2049))] == [413, 201, 413]


@pytest.mark.parametrize("settings", [{}, {"ignore": "/sum"}])
def test_a_route_ignores_only_its_own_members(serve, settings):
    service = serve("POST /a ignore=/at", **settings)
    answers = [request(service, "/a", "k", body=b'{"sum":%d,"at":%d}' % each) for each in ((5, 1), (5, 2), (6, 1))]
    assert [describe(answer) for answer in answers] == [*GUARDED, "422 key-reused"]


@pytest.mark.parametrize("contract", ["draft", "off"])
def test_a_route_inherits_the_programs_settings_even_if_they_come_later(serve, contract):
    service = serve(f"POST /a contract={contract}", account=1, hide="X-Secret", ignore="/try", unknown=500, anonymous="refuse")

    def send(query, key, account="7", **more):
        return request(service, f"/a?{query}", f'"{key}"', headers=[("X-Account", account)], **more)

    answers = [send("h=X-Secret:1", "k", account, body=b'{"try":%d}' % each) for each, account in enumerate("778")]
    assert [(describe(answer), answer.get("X-Secret")) for answer in answers] == [("201", "1"), ("201 replayed", None), ("201", "1")]
    assert [describe(send("status=500", "failed")) for _ in range(2)] == ["500", "409 outcome-unknown"]
    assert describe(send("", "k", account="")) == "400 scope-missing"


def test_a_webhook_ignores_what_the_program_has_set_for_its_users(serve):
    service = serve(HOOKS, account=1, scope_required=1, trust=1, strict=1, key_field="X-Key", only="/none", ask="done")
    headers = [("X-Account", "nobody-knows")]
    assert [send_twice(service, "POST /hooks", body=b'{"id":"e","n":%d}' % each, headers=headers) for each in (1, 2)] == [GUARDED] * 2
    assert send_twice(service, "POST /hooks?status=504", body=b'{"id":"e"}') == ["504"] * 2


def test_a_route_decides_about_its_own_doubts(serve):
    service = serve("POST /asks", "POST /repeats repeatable=on", "POST /rejects in-doubt=reject", ask="done")
    assert [send_twice(service, f"POST /{path}?status=504")[1] for path in ("asks", "repeats", "rejects")] == \
        ["201 replayed", "504", "409 outcome-unknown"]


def test_the_contract_of_another_sender_is_noticed(serve):
    service = serve(HOOKS)
    with Http1(service.port) as client:
        for _ in range(300):
            client.send("/hooks", headers=[("Webhook-Id", "1")])
            assert client.read().body.endswith(b"attempt 0: {}")
    wait_until(lambda: "key-not-found" in service.warnings())


@pytest.mark.parametrize("method, settings, warnings", [
    ("DELETE", "required=off", set()),
    ("DELETE", "required=off contract=draft", set()),
    ("DELETE", "contract=stripe-webhooks", {"key-not-found"}),
    ("POST", "required=off", {"key-not-found"}),
])
def test_missing_keys_are_no_reason_to_warn_if_the_method_needs_none(serve, method, settings, warnings):
    service = serve(f"POST,DELETE /* {settings}")
    with Http1(service.port) as client:
        for _ in range(300):
            client.send("/cart", method=method)
            assert client.read().status == 201
    service.stop()
    assert service.warnings() == warnings


REFUSED = {
    "": "give a method",
    "/a": "give a method",
    " , /a": "give a method",
    "POST a": "give a method",
    "POST https://ann:secret@shop.example/a": '"POST https://...": give a method and then only a path',
    "HEAD /a": "must be one of POST PUT",
    "POST 'a'": "must begin with /",
    "POST /a/<id>": "{name} or :name",
    "POST /a*": "only a final /*",
    "POST /a /b": "either off or settings",
    "POST /a off ttl=1d": "either off or settings",
    "POST /a ttl= 1d": "ttl needs a value",
    "POST /a ttl=7": "ttl must be a time with its unit",
    "POST /a ttl='7d": "quote is not closed",
    "POST /a ttl=\u201c7d\u201d": "typographic quote",
    "POST /a ttl=1d ttl=2d": "ttl is given twice",
    "POST /a stream=on": "max-body, max-response",
    "POST /a methods=PUT": "before the path",
    "POST /a caller='header X-User'": "settings.scope",
    "POST /a key='header X-Key'": "key-header=NAME",
    "POST /a retryable=500": "idem_mhd_set_rules()",
    "POST /a local-store=refuse": "idem_mhd_set()",
    "POST /a repeatable=on in-doubt=reject": "set only one",
    "POST /a ignore=/at fingerprint-body=off": "ignore compares bodies as JSON",
    "POST /a ignore='/at sent'": "ignore must be a list",
    "POST /a event-id=body=/id": "event-id needs a contract for webhooks",
    "POST /a contract=stripe": '"stripe-webhooks"',
    "POST /a contract=checkout": '"checkout" needs key= with the place of the cart',
    "POST /a contract=double-submit": 'needs the gateway "idem serve"',
    HOOKS + " anonymous=refuse": "anonymous would have no effect",
    "PUT,POST /Taken/:name/ off": "an earlier route has the same method and path",
}


def refuse(*settings):
    done = subprocess.run([PROGRAM, "pool", "0", "memory:?size=1m", *settings], input="", capture_output=True, encoding="utf-8", check=False)
    assert done.returncode != 0 and done.stdout == "", settings
    return done.stderr


def test_a_line_that_cannot_work_is_refused_with_what_to_use():
    for line, words in REFUSED.items():
        assert words in refuse("route=POST /taken/{id}", f"route={line}"), line
    assert "double-submit" not in refuse("route=POST /a contract=unknown")
    assert "use idem_mhd_route()" in refuse("repeatable=on")
