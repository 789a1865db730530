"""idempotency_contract: how it is inherited, and what the contracts for APIs promise. Webhooks are in test_webhooks.py."""
import email.utils
import html
import json
import pathlib
import re

import pytest

from harness.clicks import VISITOR
from harness.client import Http1, request
from harness.gateway import ROOT
from harness.idem import Store, idem
from harness.stores import store_line
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

NAMES = sorted(path.stem for path in pathlib.Path(ROOT, "contracts").glob("*.conf"))
ROUNDS = " ignore=/params/inputResponses ignore=/params/requestState"


def policy(gateway, path="/policy"):
    return json.loads(request(gateway, path, method="GET", body=None, headers=[("Accept", "application/json")]).body)


def during_the_first(gateway, tally, key):
    with Http1(gateway.port) as first:
        before = tally.count()
        first.send("/?gate=g", key)
        wait_until(lambda: tally.count() > before)
        duplicate = request(gateway, "/?gate=g", key)
        tally.open("g")
        first.read()
    return duplicate


def test_the_command_lists_and_prints_every_contract():
    assert [line.split()[0] for line in idem("contract").splitlines()] == NAMES
    assert idem("contract", "acp") == pathlib.Path(ROOT, "contracts/acp.conf").read_text()
    idem("contract", "paypal", code=2)
    assert "the contracts are a2a, acp, checkout, cloudevents" in idem.said


@pytest.mark.parametrize("name", NAMES)
def test_the_printed_directives_behave_like_the_name(guarded, tally, name):
    tally.bodies["same"] = b"{}"
    now = email.utils.formatdate(usegmt=True)
    cart = "idempotency_key body=/id;" * (name == "checkout")

    def story(directives):
        # Without a key, the id of a double submit is random. So is Idem's cookie.
        gateway = guarded(directives + cart + "set $args $http_x_script; if ($http_idempotency_key) { add_header X-Id $idempotency_id always; }",
                          "location = /policy { idempotency_policy /; }", workers=1)
        told = [policy(gateway)]
        for key, script, amount in (("", "", 1), ("a", "", 1), ("a", "", 1), ("a", "", 2), ("b", "status=500", 1), ("b", "", 1),
                                    ("c", "rst=1", 1), ("c", "", 1), ("d", "status=400", 1), ("d", "", 2), ("e" * 300, "", 1)):
            names = ("Idempotency-Key", "Webhook-Id", "X-GitHub-Delivery", "X-Shopify-Event-Id", "Ce-Id", "Ce-Source", "Repeatability-Request-ID")
            key = key and f"00000000-0000-4000-8000-00000000000{key}"
            body = {"id": key or None, "data": amount, "jsonrpc": "2.0", "method": "SendMessage" if name == "a2a" else "tools/call",
                    "params": {"message": {"messageId": key}}}
            answer = request(gateway, "/", body=json.dumps(body).encode(),
                             headers=[("X-Script", script + "&is=same"), ("Repeatability-First-Sent", now), ("Cookie", f"sid=alice; {VISITOR}"),
                                      *((each, f'"{key}"') for each in names if key)])
            told.append((answer.status, answer.body, sorted(field for field in answer.headers if field[0] not in ("Date", "Set-Cookie"))))
        assert any(("Idempotent-Replayed", "true") in fields for _, _, fields in told[1:])
        return told

    assert story(f"idempotency_contract {name};") == story(re.sub(r"idempotency_key +none;", "", idem("contract", name)))


@pytest.mark.parametrize("name", NAMES)
def test_no_contract_says_who_the_caller_is(name):
    directives = {line.split()[0] for line in idem("contract", name).splitlines() if line.startswith("idempotency")}
    assert not {each for each in directives if "scope" in each or "token" in each}


@pytest.mark.parametrize("order", [1, -1])
def test_a_directive_beside_the_contract_wins(guarded, key, order):
    lines = ["idempotency_contract stripe;", """idempotency_required on; idempotency_key body=/key; idempotency_answer key-reused status=418;
             idempotency_response_header Stripe-Should-Retry "";"""]
    gateway = guarded("".join(lines[::order]))
    body = json.dumps({"key": key}).encode()
    assert json.loads(request(gateway, "/", key).body)["error"]["type"] == "invalid_request_error"
    first = request(gateway, "/a", "echo", body=body)
    assert (first.status, first.get("Stripe-Should-Retry"), first.get("Idempotency-Key")) == (200, None, "echo")
    assert request(gateway, "/b", body=body).status == 418


@pytest.mark.parametrize("level", ["http", "server"])
def test_an_inner_contract_replaces_the_outer_one_and_keeps_other_directives(nginx, tally, level):
    outer = "idempotency_ttl 9d; idempotency_contract stripe; idempotency_methods POST PUT; idempotency_answer key-invalid status=418;"
    inner = {"same": "", "own": "idempotency_required on;", "off": "idempotency_contract off;", "draft": "idempotency_contract draft;",
             "nested": "idempotency_contract acp; location /nested/ { idempotency_contract off; PASS }"}
    locations = "".join(f"location /{name} {{ idempotency keys; {text} PASS }} location = /policy/{name} {{ idempotency_policy /{name}/; }}"
                        for name, text in inner.items()).replace("PASS", f"proxy_pass http://127.0.0.1:{tally.port};")
    gateway = nginx(locations, http=store_line() + outer) if level == "http" else nginx(outer + locations)

    def facts(name):
        told, invalid = policy(gateway, f"/policy/{name}"), request(gateway, f"/{name}/", "k" * 256)
        assert (told["expires_after_seconds"], invalid.status) == (9 * 86400, 400 if name == "draft" else 418)
        return told["methods"], told["key"]["required"], invalid.get("Content-Type"), invalid.get("Idempotency-Key")

    assert facts("same") == (["POST", "PUT"], False, "application/json", "k" * 256)
    assert facts("own") == (["POST", "PUT"], True, "application/json", "k" * 256)
    assert facts("off") == facts("nested") == (["POST", "PUT"], True, "application/problem+json", None)
    assert facts("draft") == (["POST", "PATCH"], True, "application/problem+json", None)


@pytest.mark.parametrize("name", ["stripe", "acp", "standard-webhooks"])
def test_a_token_or_an_outer_scope_still_names_the_caller(nginx, tally, tmp_path, plain_key, name):
    signer = Signer()
    publish(tmp_path / "jwks.json", signer.jwk)
    guard = f"idempotency keys; idempotency_contract {name}; proxy_pass http://127.0.0.1:{tally.port};"
    gateway = nginx(f"""location /token {{ idempotency_token {tmp_path}/jwks.json; {guard} }}
                        location /scope {{ idempotency_scope $http_x_user required; location /scope/ {{ {guard} }} }}""")

    def send(path, *fields):
        return request(gateway, path, plain_key, headers=[("Webhook-Id", plain_key), *fields])

    assert [send("/token", *bearer(signer.token(sub=sub, jti=str(number)))).replayed for number, sub in enumerate("aba")] == [False, False, True]
    assert [send("/scope/", ("X-User", user)).replayed for user in "aba"] == [False, False, True]
    anonymous = send("/token")
    assert (anonymous.status, anonymous.get("WWW-Authenticate")) == (401, "Bearer")
    assert send("/scope/").status in (400, 401) and tally.count() == 4


def test_stripe(guarded, tally, key):
    gateway = guarded("idempotency_contract stripe; idempotency_wait 0;")

    def told(answer):
        error = json.loads(answer.body)["error"] if answer.get("Content-Type") == "application/json" else {}
        return answer.status, answer.get("Stripe-Should-Retry"), error.get("type"), error.get("code")

    first, again = (request(gateway, "/?status=500", key) for _ in range(2))
    assert told(first) == told(again) == (500, "false", None, None) and again.replayed
    assert first.all("Idempotency-Key") == again.all("Idempotency-Key") == [key]
    assert told(request(gateway, "/other", key)) == (400, "false", "idempotency_error", None)
    assert told(during_the_first(gateway, tally, "running")) == (409, "true", "idempotency_error", "idempotency_key_in_use")
    assert told(request(gateway, "/?rst=1", "lost")) == (500, "false", "api_error", "idempotency_outcome_unknown")
    assert told(request(gateway, "/?status=429", "limited")) == (429, None, None, None)
    assert request(gateway, "/").status == 200
    for field in (("Stripe-Account", "acct_1"), ("Stripe-Context", "acct_2"), ("Stripe-Context", "acct_3")):
        assert [request(gateway, "/other", key, headers=[field]).replayed for _ in range(2)] == [False, True]


def test_acp(guarded, tally, key):
    gateway = guarded("idempotency_contract acp; idempotency_wait 0; rewrite ^ /index.php break;")

    def told(answer):
        error = json.loads(answer.body)
        assert (sorted(error), error["type"], answer.get("Content-Type")) == (["code", "message", "type"], "invalid_request", "application/json")
        return answer.status, error["code"]

    assert told(request(gateway, "/a")) == (400, "idempotency_key_required")
    assert request(gateway, "/a", key, body=b'{"a":1.0,"b":2}').get("Idempotency-Key") == key
    again = request(gateway, "/a", key, body=b'{"b":2, "a":1}', headers=[("Request-Id", "second")])
    assert again.replayed and (again.get("Idempotency-Key"), again.get("Request-Id")) == (key, "second")
    assert told(request(gateway, "/a", key, body=b'{"a":1,"b":2,"c":null}')) == (422, "idempotency_conflict")
    assert request(gateway, "/b", key).status == 200 and tally.count() == 2
    running = during_the_first(gateway, tally, "running")
    assert told(running) == (409, "idempotency_in_flight") and running.get("Retry-After") == "1"


@pytest.mark.parametrize("name", ["stripe", "acp"])
def test_a_key_is_any_text_and_a_lenient_one_keeps_its_id(guarded, tally, name):
    shown = f"idempotency_contract {name}; add_header X-Id $idempotency_id;"
    gateway, lenient = guarded(shown), guarded(shown + "idempotency_key_syntax lenient;")
    for text in ("order 42", "müller-1", "注文".encode().decode("latin-1"), "ü" * 255, '"open'):
        first, retry = (request(gateway, "/", text) for _ in range(2))
        assert (first.status, first.replayed, retry.replayed, retry.get("Idempotency-Key")) == (200, False, True, text)
    assert request(gateway, "/", "ü" * 256).status == 400
    for text in ("a%20b", '"a b"', "a" * 255):
        assert request(gateway, "/", text).all("X-Id") == request(lenient, "/", text).all("X-Id") != []


@pytest.mark.parametrize("name, method, path", [("stripe", "DELETE", "/v2/core/event_destinations/1"), ("acp", "PUT", "/carts/1")])
def test_a_second_method_is_guarded_and_still_needs_no_key(guarded, key, name, method, path):
    gateway = guarded(f"idempotency_contract {name};")
    answers = [request(gateway, path, each, method=method) for each in (key, key, None, None)]
    answers += [request(gateway, "/v1/customers/1", key, method="DELETE") for _ in range(2)]
    assert [(each.status, each.replayed) for each in answers] == [(200, False), (200, True), *[(200, False)] * 4]


@pytest.mark.durable_only
def test_the_command_finds_a_key_in_its_namespace_and_an_empty_one_changes_no_id(guarded, key):
    gateway = guarded("idempotency_contract stripe;")
    for account, words in (([], []), ([("Stripe-Account", "acct_1")], ["--namespace", "acct_1"])):
        Store(gateway)("get", key, "--scope", "alice", *words, code=1)
        request(gateway, "/", key, headers=[("Authorization", "alice"), *account])
        assert Store(gateway).get(key, "--scope", "alice", *words)["state"] == "done"
    assert len(Store(gateway).list("--scope", "alice")) == 2


def test_acp_replays_a_4xx_and_executes_again_after_any_5xx(guarded, tally):
    gateway = guarded("idempotency_contract acp;")
    for script, executions in (("status=400", 1), ("status=405", 1), ("status=500", 2), ("status=503", 2), ("status=504", 2), ("rst=1", 2)):
        before = tally.count()
        assert len({request(gateway, f"/?{script}", script).status for _ in range(2)}) == 1
        assert tally.count() - before == executions, script
    assert request(gateway, "/", "status=400").status == 422


@pytest.mark.parametrize("extra, executions", [("", 2), ("idempotency_retryable 401 403 429;", 1)])
def test_acp_with_reject_executes_again_only_after_a_500(guarded, tally, extra, executions):
    gateway = guarded("idempotency_contract acp; idempotency_in_doubt reject;" + extra)
    for status in (500, 502, 503, 504, 524) * 2:
        request(gateway, f"/{status}?status={status}", "key")
    assert (tally.count("/500"), tally.count()) == (executions, executions + 4)


def test_draft(guarded, tally, key):
    gateway = guarded("idempotency_contract draft; idempotency_wait 0;")
    answers = [request(gateway, "/"), request(gateway, "/", key), during_the_first(gateway, tally, f'"{key}"'), request(gateway, "/b", f'"{key}"')]
    assert [(each.status, each.get("Content-Type")) for each in answers] == [(status, "application/problem+json") for status in (400, 400, 409, 422)]


def test_the_policy_shows_the_answers_that_clients_get(guarded, key):
    gateway = guarded("idempotency_contract stripe;", "location = /policy { idempotency_policy /; }")
    request(gateway, "/a", key)
    reused, told = request(gateway, "/b", key), policy(gateway)
    problem = next(each for each in told["problems"] if each["code"] == "key-reused")
    assert (problem["status"], problem["content_type"], problem["example"]) == (reused.status, reused.get("Content-Type"), reused.body.decode())
    assert told["namespace"] == {"body": False}
    page = html.unescape(request(gateway, "/policy", method="GET", body=None).body.decode())
    assert reused.body.decode() in page and "namespace" in page and "RFC 9457" not in page


def test_the_policy_names_every_place_of_a_key(guarded):
    gateway = guarded("idempotency_contract cloudevents;", "location = /policy { idempotency_policy /; }")
    assert policy(gateway)["key"]["alternatives"][:2] == [[{"fields": ["Ce-Source"]}, {"fields": ["Ce-Id"]}], [{"member": "/source"}, {"member": "/id"}]]
    page = request(gateway, "/policy", method="GET", body=None).body.decode()
    assert "<code>Ce-Source</code> and the header field <code>Ce-Id</code>, or in the member <code>/source</code>" in page


def test_the_policy_names_the_guarded_calls(guarded):
    gateway = guarded("idempotency_contract jsonrpc; idempotency_jsonrpc pay a<b;", "location = /policy { idempotency_policy /; }")
    assert policy(gateway)["jsonrpc_methods"] == ["pay", "a<b"]
    assert b"<code>pay, a&lt;b</code>" in request(gateway, "/policy", method="GET", body=None).body


@pytest.mark.parametrize("name, rules, lost", [
    ("jsonrpc", "json ignore=/params/arguments/reason", "ignore=/id ignore=/params/_meta" + ROUNDS),
    ("jsonrpc", "json ignore=/id ignore=/params/_meta/trace", "ignore=/params/_meta" + ROUNDS), ("jsonrpc", "json only=/params", "ignore=/id ignore=/params/_meta" + ROUNDS),
    ("stripe-webhooks", "raw", "ignore=/pending_webhooks"), ("cloudevents", "json ignore=/time", "ignore=/traceparent ignore=/tracestate ignore=/deliveryAttempt"),
    ("jsonrpc", "json ignore=/id ignore=/params", None), ("jsonrpc", "json only=/params/arguments", None), ("jsonrpc", "off", None),
    ("standard-webhooks", "raw", None)])
@pytest.mark.parametrize("level", ["beside", "inside"])
def test_a_comparison_that_drops_what_the_contract_ignores_is_warned_of(guarded, name, rules, lost, level):
    own, contract = f"idempotency_fingerprint_body {rules};", f"idempotency_contract {name};"
    code, said = (guarded(contract + own, run=False) if level == "beside" else guarded(own, contract, run=False)).test()
    assert code == 0 and re.findall(r'\[warn\].* replaces that of contract .* add "(.*?)"', said) == [lost] * bool(lost)


def test_with_the_members_of_that_warning_a_retry_is_replayed(guarded, tally, key):
    own = "idempotency_contract jsonrpc; idempotency_fingerprint_body json ignore=/params/arguments/reason"
    gateway = guarded(own + " " + re.search(r'add "(.*?)"', guarded(own + ";", run=False).test()[1])[1] + ";")
    tally.bodies["result"] = b'{"jsonrpc":"2.0","id":1,"result":{}}'
    calls = [{"id": n, "method": "tools/call", "params": {"_meta": {"n": n}, "arguments": {"reason": n}}} for n in (1, 2)]
    assert [request(gateway, "/?is=result&h=Content-Type:application/json", key, body=json.dumps(call).encode()).replayed
            for call in calls] == [False, True]
    assert "[warn]" not in gateway.read("stderr")


@pytest.mark.parametrize("outcome", ["$upstream_http_x_outcome", "not-executed body=/busy"])
def test_the_rules_of_a_routes_contract_leave_the_gateways_own_outcome_in_force(serve, tally, outcome):
    gateway = serve("--store", "memory:", "--scope", "shared", "--contract", "/hooks cloudevents", "--set", f"outcome={outcome}").ready()
    tally.bodies.update(busy=b'{"busy":true}', retry=b'{"status":"RETRY"}')
    for script, replayed in (("is=busy&h=X-Outcome:not-executed", False), ("is=retry", False), ("", True)):
        answers = [request(gateway, f"/hooks?{script}", body=b'{"source":"s","id":"1"}') for _ in range(2)]
        assert [(each.status, each.replayed) for each in answers] == [(200, False), (200, replayed)]


@pytest.mark.parametrize("name, word, retry", [("stripe", b"api_error", "true"), ("acp", b"service_unavailable", None), ("openai", b"caller-unavailable", None)])
def test_clients_may_retry_while_the_caller_cannot_be_found_out(guarded, key, name, word, retry):
    gateway = guarded(f"idempotency_contract {name}; idempotency_whoami /me /id;", "location = /me { return 500; }")
    answer = request(gateway, "/", key, headers=[("Authorization", "alice")])
    assert (answer.status, answer.get("Stripe-Should-Retry"), answer.get("X-Should-Retry")) == (503, retry, None) and word in answer.body
