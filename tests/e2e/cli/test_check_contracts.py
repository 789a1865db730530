"""idem check against Idem itself, and what --contract demands of other APIs."""
import hashlib
import hmac
import json
import pathlib

import pytest

from harness.check import ALICE, CALLERS, CHARGE, Report, check, run, shop
from harness.clicks import VISITOR
from harness.gateway import ROOT

assert shop

EVENT = ("--json", '{"id":"evt_1","source":"/shop","type":"paid","data":{"amount":1}}')
REQUESTS = {
    "a2a": (*ALICE, "--json", '{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":{"messageId":"m","parts":[{"text":"pay"}]}}}'),
    "acp": (*ALICE, *CHARGE),
    "cloudevents": EVENT,
    "double-submit": (*ALICE, *CHARGE, "-H", f"Cookie: {VISITOR}"),
    "draft": (*ALICE, *CHARGE),
    "github-webhooks": (*EVENT, "-H", "X-GitHub-Delivery: 1"),
    "jsonrpc": (*ALICE, "--json", '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"pay","arguments":{"amount":1}}}'),
    "openai": (*ALICE, "--json", '{"model":"m","messages":[{"role":"user","content":"hello"}]}'),
    "repeatable-requests": (*ALICE, *CHARGE, "-H", "Repeatability-First-Sent: Tue, 26 Mar 2019 16:06:51 GMT"),
    "shopify-webhooks": EVENT,
    "standard-webhooks": (*EVENT, "-H", "webhook-id: msg_1"),
    "stripe": (*ALICE, "-d", "amount=100"),
    "stripe-webhooks": EVENT,
}


@pytest.fixture
def behind_idem(shop, nginx):
    """Checks an API that guards nothing itself, behind a gateway with these directives."""

    def start(directives, *words, **settings):
        api = shop(**{"fault": "no guard", "missing": None, "callers": None, **settings})
        gateway = nginx(f"location / {{ idempotency keys; {directives} proxy_http_version 1.1; "
                        f"proxy_pass http://127.0.0.1:{api.server_port}; }}")
        return Report(f"http://127.0.0.1:{gateway.port}/charges", *words, count=api.count)

    return start


@pytest.mark.parametrize("directives,work", [("", 0.06), ("idempotency_wait 0;", 0.06), ("idempotency_required off;", 0)])
def test_idem_passes(behind_idem, directives, work):
    report = behind_idem(directives, *ALICE, *CHARGE, *CALLERS[:2], work=work)
    assert report.json["verdict"] == "passed" and report.not_tried == {"renewed"}, report


@pytest.mark.parametrize("contract", ["off", "stripe"])
def test_a_retry_that_gets_caller_changed_passes(behind_idem, contract):
    report = behind_idem(f"idempotency_contract {contract};", *ALICE, *CHARGE, *CALLERS, work=0)
    assert {"renewed", "other-caller"} <= report.passed and "caller-changed" in report.evidence["renewed"], report


@pytest.mark.parametrize("directives,words,failed", [
    ("idempotency_scope shared;", CALLERS, {"other-caller", "no-credentials"}),
    ("idempotency_scope $http_authorization; idempotency_new_credential execute;", CALLERS, {"renewed"}),
    ("idempotency_fingerprint_body off;", (), {"other-body"}),
])
def test_a_careless_configuration_of_idem_fails(behind_idem, directives, words, failed):
    callers = {"Bearer alice-token": 1, "Bearer alice-renewed": 1, "Bearer bob-token": 2}
    assert behind_idem(directives, *ALICE, *CHARGE, *words, callers=callers, work=0).failed == failed


@pytest.mark.parametrize("name", [
    pytest.param(path.stem, marks=pytest.mark.sweep if path.stem.endswith(("-webhooks", "a2a", "openai")) else ())
    for path in sorted(pathlib.Path(ROOT, "contracts").glob("*.conf")) if path.stem != "checkout"])  # Only a shop can fill a cart.
@pytest.mark.ci
def test_idem_passes_with_each_contract(behind_idem, name):
    def json_rpc(number, request):
        return {"jsonrpc": "2.0", "id": json.loads(request.body)["id"], "result": {"content": [{"text": f"charge {number}"}]}}

    report = behind_idem(f"idempotency_contract {name}; idempotency_wait 0;", "--contract", name, *REQUESTS[name],
                         **({"result": json_rpc, "status": 200} if name in ("a2a", "jsonrpc") else {}))
    assert report.json["verdict"] == "passed" and report.json["contract"] == name, report
    assert ("other-body" in report.not_tried) == (EVENT[1] in REQUESTS[name])


@pytest.mark.parametrize("name, headers, passes", [
    ("standard-webhooks", ["svix-id"], True), ("standard-webhooks", ["X-Request-Id", "Acme-Event-Id"], False),
    ("shopify-webhooks", ["X-Shopify-Webhook-Id", "X-Shopify-Event-Id"], True)], ids=["svix", "other sender", "shopify"])
def test_a_pasted_delivery_gets_no_further_header(shop, nginx, name, headers, passes):
    api = shop(fault="no guard", missing=None, callers=None, work=0)
    gateway = nginx(f"location / {{ idempotency keys; idempotency_contract {name}; proxy_pass http://127.0.0.1:{api.server_port}; }}")
    report = Report(f"http://127.0.0.1:{gateway.port}/charges", "--contract", name, *EVENT,
                    *(word for header in headers for word in ("-H", f"{header}: 1")), count=api.count)
    assert report.json["verdict"] == "passed" if passes else "retry" in report.failed, report
    assert {field.lower() for request in api.requests for field in request.headers if field.lower().endswith("-id")} == {*map(str.lower, headers)}


@pytest.mark.parametrize("header", ["Acme-Signature: 1", "X-Acme-Event: Push"])
def test_a_delivery_without_an_id_is_not_sent(shop, header):
    api = shop()
    said = run(api.url, "--contract", "standard-webhooks", *EVENT, "-H", header, "--yes", code=2)
    assert "reads the id from the header Webhook-Id, which this delivery lacks" in said and not api.requests


def test_idem_without_the_contract_breaks_it(behind_idem):
    report = behind_idem("idempotency_wait 0;", "--contract", "stripe", *REQUESTS["stripe"], work=0.3)
    assert report.failed == {"race", "other-body", "missing-key"}, report
    assert report.evidence["other-body"].endswith("refused with 422, but the contract stripe requires 400")
    assert report.evidence["race"].endswith("requires the member /error")


@pytest.mark.parametrize("name,settings,rule,said", [
    ("acp", {"missing": None}, "missing-key", "requires a key"),
    ("acp", {"error": {"type": "invalid_request", "code": "no", "message": ""}}, "other-body", '"idempotency_conflict" in /code'),
    ("stripe", {"reused": 400, "error": {"error": {"type": "card_error"}}}, "other-body", '"idempotency_error" in /error/type'),
    ("draft", {"reused": 409}, "other-body", "requires 422"),
])
def test_a_contract_demands_its_own_dialect(shop, name, settings, rule, said):
    report = check(shop(work=0, **settings), "--contract", name, *ALICE, *CHARGE, counted=False)
    assert rule in report.failed and said in report.evidence[rule]


@pytest.mark.parametrize("missing", [400, None])
def test_the_draft_has_quoted_keys_and_leaves_it_to_the_api_to_require_them(shop, missing):
    api = shop(missing=missing, work=0)
    assert check(api, "--contract", "draft", *ALICE, *CHARGE).json["verdict"] == "passed"
    assert api.key_of(api.requests[0]).startswith('"')


@pytest.mark.parametrize("name,method", [("acp", "PUT"), ("stripe", "DELETE")])
def test_a_method_with_optional_keys_needs_none(shop, name, method):
    api = shop(work=0, missing=None)
    api.url = api.url.replace("/charges", "/v2/charges")
    assert "missing-key" in check(api, "--contract", name, "-X", method, *ALICE, counted=False).passed


@pytest.mark.parametrize("name,words,said", [
    ("stripe", ("-X", "DELETE"), "does not cover DELETE, only POST, DELETE under /v2/"),
    ("a2a", REQUESTS["jsonrpc"], "the key is read from /params/message/messageId in the body, which the request lacks")])
def test_a_request_outside_the_contract_is_not_sent(shop, name, words, said):
    api = shop()
    assert said in run(api.url, "--contract", name, *words, "--yes", code=2) and not api.requests


@pytest.mark.parametrize("name,body", [("jsonrpc", {"result": {"resultType": "input_required"}}), ("cloudevents", {"status": "RETRY"}),
                                       ("openai", {"error": {"type": "server_error"}})])
def test_a_200_that_the_contract_does_not_record_is_no_success(shop, name, body):
    api = shop(intercept=lambda _: (200, body))
    assert "was not completed" in run(api.url, "--contract", name, *REQUESTS[name], "--yes", code=3)


def sign(key, body):
    return hmac.new(b"secret", key.encode() + body, hashlib.sha256).hexdigest()


@pytest.mark.parametrize("fault", [None, "no guard"])
def test_a_signed_key_tells_only_about_retries(shop, fault):
    api = shop(work=0, callers=None, fault=fault, key_of=lambda request: request.headers["webhook-id"],
               intercept=lambda request: request.headers["webhook-signature"] != sign(api.key_of(request), request.body) and (401, {}))
    words = ("--contract", "standard-webhooks", *REQUESTS["standard-webhooks"], "-H")
    report = check(api, *words, "webhook-signature: " + sign("msg_1", EVENT[1].encode()))
    assert (report.failed if fault else report.passed) == {"retry", "replay"}
    assert report.untold == {"new-key", "race", "hang-up"} and "signature" in report.evidence["race"]
    assert all(json.loads(request.body) == json.loads(EVENT[1]) for request in api.requests)
    assert "signature, which may have expired" in run(api.url, *words, "webhook-signature: old", "--yes", code=3)
