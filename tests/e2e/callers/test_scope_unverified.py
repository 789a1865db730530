"""An unverified scope never meets a verified caller's key, while the ids of both stay as they were."""
import hashlib
import pathlib
import time

import pytest

from harness.client import request
from harness.idem import Store
from harness.load import code
from harness.scopes import ACCOUNT, ALICE, CLAIM, SESSION, SIGNER, prepare_site
from harness.status import status
from harness.stores import store_line
from harness.tokens import ISSUER, Signer, bearer


@pytest.fixture
def site(nginx, tally, tmp_path):
    return prepare_site(nginx, tally, tmp_path)


def id_of(scope, key):
    half = hashlib.sha256(b"S" + scope.encode()).digest()[:16]
    return (half + hashlib.sha256(b"K" + half + key.encode()).digest()[:16]).hex()


def has_id_of(response, scope):
    return response.get("X-Id") == id_of(scope, "id")


def assert_apart(gateway, verified, other):
    """Whoever comes first with a key, the second is executed, with any body; and each gets its own replay."""
    for n, (pair, body) in enumerate((pair, body) for pair in ((verified, other), (other, verified)) for body in (b"{}", b"other")):
        tries = [(*pair[0], b"{}"), (*pair[1], body)]
        answers = [request(gateway, target, f"key-{n}", headers=headers, body=body) for target, headers, body in tries * 2]
        assert [(answer.status, answer.replayed) for answer in answers] == [(200, False)] * 2 + [(200, True)] * 2
        assert answers[0].same_as(answers[2]) and answers[1].same_as(answers[3])


def assert_refused(gateway, verified, other):
    """With equal ids, nobody gets the other's response, and no retry is executed again."""

    def send(who, key, body):
        answer = request(gateway, who[0], key, headers=who[1], body=body)
        return code(answer) or ("replayed" if answer.replayed else "executed")

    for n, (first, second) in enumerate([(verified, other), (other, verified)]):
        assert send(first, f"key-{n}", b"{}") == "executed"
        assert [send(second, f"key-{n}", body) for body in (b"{}", b"other")] == ["outcome-unknown"] * 2
        assert send(first, f"key-{n}", b"{}") == "replayed"
    assert {warning["code"] for warning in status(gateway)["scope_warnings"]} == {"scopes-collide"}


@pytest.mark.parametrize("jwt,claims,scope", [
    ("TOKEN;", {}, ALICE),
    ("TOKEN;", {"iss": None}, "#alice"),
    ("TOKEN issuer=my#sso;", {"iss": "my#sso"}, "my%23sso#alice"),
    ("TOKEN issuer=sso; idempotency_scope '$host ${idempotency_caller}!';", {"iss": "sso"}, "gateway sso#alice!"),
    ("TOKEN; idempotency_scope $mapped_caller verified;", {}, ALICE),
    ("TOKEN; idempotency_token_claim $account /account; set $id $account; idempotency_scope 'id $id' verified;", {"account": 42}, "id 42"),
    ("TOKEN;" + ACCOUNT, {"account": 42}, "42"),
    ("TOKEN; idempotency_token_claim $account /account; idempotency_scope 'account $account';", {"account": 42}, "account 42"),
], ids=["default", "no-issuer", "odd-issuer", "composed", "map", "set", "claim", "prefixed-claim"])
@pytest.mark.parametrize("way", ["fallback", "location"])
def test_a_client_that_sends_a_verified_callers_scope_has_keys_of_its_own(site, jwt, claims, scope, way):
    other = {"location": "idempotency_scope $mapped unverified;", "fallback": jwt + "idempotency_fallback_scope $http_x_api_key;"}[way]
    gateway = site(jwt=jwt, other=other)
    token = bearer(SIGNER.token(**claims))
    assert has_id_of(request(gateway, "/jwt", "id", headers=token), scope)
    assert_apart(gateway, ("/jwt", token), ("/other", [("X-Api-Key", scope)]))


@pytest.mark.parametrize("jwt,scope", [("TOKEN;", ALICE), ("TOKEN;" + ACCOUNT, "42")],
                         ids=["default", "claim"])
@pytest.mark.parametrize("other,sub", [("", None), ("TOKEN; idempotency_scope $http_x_api_key;", "mallory"),
                                       (SESSION + "$http_x_api_key;", None)])
def test_a_scope_from_the_request_is_refused_beside_a_verified_one(site, jwt, scope, other, sub):
    credentials = bearer(SIGNER.token(sub=sub)) if sub else [("Authorization", scope)]
    assert_refused(site(jwt=jwt, other=other), ("/jwt", bearer(SIGNER.token(account=42))), ("/other", [*credentials, ("X-Api-Key", scope)]))


@pytest.mark.parametrize("first,other,asked", [
    ("TOKEN;", "idempotency_scope $mapped;", True), ("TOKEN;", SESSION + "$mapped;", True),
    ("", "TOKEN; idempotency_scope $mapped_caller;", True),
    ("TOKEN;", "idempotency_scope $mapped unverified;", False), ("TOKEN;", "idempotency other; idempotency_scope $mapped;", False),
    ("", "idempotency_scope $mapped;", False), ("TOKEN;", SESSION + ";", False)])
def test_a_scope_of_unknown_origin_is_asked_about_where_it_matters(site, first, other, asked):
    failed, text = site(run=False, first=first, other=other).test()
    assert not failed and ('location "/other" may or may not be chosen by clients' in text) == asked


def test_a_mapped_api_key_does_not_get_a_token_callers_record(site, key):
    gateway = site(jwt="TOKEN;", other="idempotency_scope $mapped;")
    request(gateway, "/jwt", key, headers=bearer(SIGNER.token()))
    assert code(request(gateway, "/other", key, headers=[("X-Api-Key", ALICE)])) == "outcome-unknown"


def test_an_account_is_verified_also_where_an_earlier_location_has_set_it(site, key):
    gateway = site(app="idempotency_scope $user;", routed=SESSION.partition("idempotency_scope")[0] + "try_files /none /app;",
                   direct=SESSION + ";", other="")
    first = request(gateway, "/routed", key, headers=[("X-Session", "42")])
    assert request(gateway, "/direct", key, headers=[("X-Session", "42")]).body == first.body
    assert code(request(gateway, "/other", key, headers=[("Authorization", "42")])) == "outcome-unknown"


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("lines,headers", [
    (SESSION + ";", [("X-Session", "alice")]), ("idempotency_scope $http_x_user verified;", [("X-User", "alice")]),
    ("auth_basic shop; auth_basic_user_file PASSWORDS; idempotency_scope $remote_user;", [("Authorization", "Basic YWxpY2U6cHc=")])],
    ids=["auth_request", "declared", "auth_basic"])
def test_callers_that_nginx_has_verified_are_protected_like_a_tokens(site, open_place, lines, headers):
    passwords = pathlib.Path(open_place, "passwords")
    passwords.write_text("alice:{PLAIN}pw\n")
    gateway = site(login=lines.replace("PASSWORDS", str(passwords)), other="")
    assert has_id_of(request(gateway, "/login", "id", headers=headers), "alice") and status(gateway)["scope_warnings"] == []
    assert_refused(gateway, ("/login", headers), ("/other", [("Authorization", "alice")]))


@pytest.mark.durable_only
def test_idem_get_finds_the_key_of_a_fallback_scope(site, key):
    gateway = site(api="TOKEN; idempotency_fallback_scope $http_x_api_key;")
    request(gateway, "/api", key, headers=[("X-Api-Key", "one")])
    assert Store(gateway).get(key, "--scope", "unverified\none")["state"] == "done"


@pytest.mark.durable_only
def test_a_resolved_record_is_kept_from_a_gateway_that_verifies_no_tokens(site, guarded, key):
    first, token = site(jwt="TOKEN;" + ACCOUNT), bearer(SIGNER.token(account=42))
    request(first, "/jwt?rst=1", key, headers=token)
    assert Store(first).get(key, "--scope", "42")["state"] != "done"
    Store(first)("resolve", key, "--scope", "42", "--done", "-", "--yes", input=b"HTTP/1.1 201 Created\r\n\r\n")
    second = guarded("idempotency_fingerprint same;", http=store_line(directory=first.dir))
    assert code(request(second, "/a", key, headers=[("Authorization", "42")])) == "outcome-unknown"
    assert request(first, "/jwt", key, headers=token).status == 201


@pytest.mark.parametrize("jwt", ["TOKEN;", f"TOKEN issuer={ISSUER};"])
def test_a_callers_record_without_a_mark_is_protected_by_its_form(site, key, jwt):
    gateway = site(jwt="", other="")  # like a gateway of 0.2.0, it marks nothing
    first = request(gateway, "/jwt", key, headers=[("Authorization", ALICE)])
    gateway.parts["server"] = site(run=False, jwt=jwt, other="").parts["server"]
    assert gateway.reload() == "reloaded"
    assert code(request(gateway, "/other", key, headers=[("Authorization", ALICE)])) == "outcome-unknown"
    assert request(gateway, "/jwt", key, headers=bearer(SIGNER.token())).same_as(first)
    assert [(each["location"], each["code"]) for each in status(gateway)["scope_warnings"]] == [("/other", "scopes-collide")]


@pytest.mark.parametrize("jwt,other,value,scope", [
    ("TOKEN;", "idempotency_scope $http_x_api_key;", ALICE, ALICE),
    ("TOKEN;", "idempotency other; idempotency_scope $http_x_api_key;", ALICE, ALICE),
    ("TOKEN;", "idempotency_scope $http_x_api_key verified;", ALICE, ALICE),
    ("TOKEN;", "idempotency_scope $scheme://$host#$http_x_api_key;", "one", "http://gateway#one"),
    ("TOKEN;", "idempotency_scope $http_x_api_key;", "p4ss#word", "p4ss#word"),
    ("TOKEN; idempotency_scope $mapped_caller;", "idempotency_scope $http_x_api_key;", "one", "one"),
    ("TOKEN;" + ACCOUNT, "idempotency_scope $http_x_api_key;", "42", "42"),
    ("TOKEN;" + ACCOUNT, "idempotency_scope '$host $http_x_api_key';", "42", "gateway 42"),
    ("TOKEN;", CLAIM + "set $id $account; idempotency_scope $id;", None, "team#1"),
    ("TOKEN;", SESSION + ";", ALICE, ALICE)])
def test_other_scopes_keep_their_ids(site, key, jwt, other, value, scope):
    gateway = site(jwt=jwt, other=other)
    answer = request(gateway, "/other", key, headers=[("X-Api-Key", value), ("X-Session", value), *bearer(SIGNER.token(account=scope))])
    assert answer.get("X-Id") == id_of(scope, key)


KEY = "idempotency_scope $http_x_api_key;"
FORMER_KEY = "idempotency_former_scope $http_x_api_key;"


@pytest.mark.parametrize("old,new", [
    ("idempotency_scope $cookie_sid;", SESSION + " required verified; idempotency_former_scope $cookie_sid;"),
    (KEY, SESSION.replace("idempotency_scope", "idempotency_former_scope") + " required verified;" + KEY),
    (KEY, "TOKEN;" + ACCOUNT + FORMER_KEY),
    ("idempotency_scope $http_x_session;", "TOKEN;" + ACCOUNT + "idempotency_former_scope $http_x_session;"),
    (KEY, "idempotency_scope $http_x_api_key verified;" + FORMER_KEY),
    ("TOKEN;" + ACCOUNT, "idempotency_scope $http_x_session; idempotency_former_scope $http_x_session verified;"),
    ("TOKEN; idempotency_scope $mapped_caller;", "TOKEN;" + ACCOUNT + "idempotency_former_scope $mapped_caller;"),
    (CLAIM + "set $id $account; idempotency_scope $id;", CLAIM + "set $id $account; idempotency_former_scope $id;"),
    ("TOKEN; idempotency_scope $mapped;", "TOKEN; idempotency_former_scope $mapped;"),
    (KEY, "idempotency_scope $http_x_api_key unverified;" + FORMER_KEY),
    ("idempotency_scope $http_x_api_key unverified;", "TOKEN; idempotency_former_scope $http_x_api_key unverified;"),
], ids=["cookie", "first-round", "claim", "same-text", "declared", "back", "map", "set", "mapped-key", "apart", "from-apart"])
def test_a_former_scope_finds_its_records_whichever_scope_is_verified(site, key, old, new):
    headers = [*bearer(SIGNER.token(account=42)), ("X-Api-Key", "one"), ("X-Session", "42"), ("Cookie", "sid=abc")]
    gateway = site(api=old, jwt="TOKEN;")
    first = request(gateway, "/api", key, headers=headers)
    gateway.parts["server"] = site(run=False, api=new, jwt="TOKEN;").parts["server"]
    assert gateway.reload() == "reloaded"
    again = request(gateway, "/api", key, headers=headers)
    assert again.replayed and again.body == first.body and status(gateway)["scope_warnings"] == []


# The fallback scope


def test_api_keys_and_tokens_share_a_location(site):
    gateway = site(api="TOKEN; idempotency_fallback_scope $http_authorization;")
    assert_apart(gateway, ("/api", bearer(SIGNER.token())), ("/api", bearer("sk_live_1")))
    assert not request(gateway, "/api", "key-0", headers=bearer("sk_live_2")).replayed
    assert request(gateway, "/api", "key-0", headers=bearer(SIGNER.token())).replayed
    for n in range(25):
        request(gateway, "/api", f"many-{n}", headers=bearer("sk_live_1"))
    assert status(gateway)["scope_warnings"] == []


@pytest.mark.parametrize("fallback", ["$http_x_api_key", "'$http_x_api_key $http_authorization'"])
def test_the_fallback_is_no_way_round_a_bad_token(site, tally, key, fallback):
    gateway = site(api=f"TOKEN issuer={ISSUER}; idempotency_fallback_scope {fallback};")
    good = SIGNER.token()
    for token in (SIGNER.token(exp=int(time.time()) - 5), SIGNER.token(iss="other"), SIGNER.token(sub=None), Signer("HS256").token(),
                  good[:-9], good.rpartition(".")[0], good + "!", *(["garbage"] if fallback[0] == "$" else [])):
        assert code(request(gateway, "/api", key, headers=[*bearer(token), ("X-Api-Key", "one")])) == "token-invalid", token
    assert tally.count() == 0


@pytest.mark.parametrize("fallback,headers", [
    ("$http_x_api_key", []), ("$mapped", []), ("'api-key $http_x_api_key'", [("X-Api-Key", "")]),
    ("'$host $http_x_tenant $http_x_api_key'", [("X-Tenant", "a")]), ("$http_authorization", [("Authorization", "Bearer ")])])
def test_anonymous_callers_get_no_fallback(site, tally, key, fallback, headers):
    answer = request(site(api=f"TOKEN; idempotency_fallback_scope {fallback};"), "/api", key, headers=headers)
    assert answer.status == 401 and answer.get("WWW-Authenticate") and tally.count() == 0


@pytest.mark.parametrize("lines,said", [
    ("TOKEN; idempotency_fallback_scope anonymous;", "anonymous callers would share"),
    ("TOKEN; idempotency_fallback_scope 'at $host';", "anonymous callers would share"),
    ("idempotency_fallback_scope $http_x_api_key;", 'fallback scope of guarded location "/api" needs "idempotency_token"'),
    ("idempotency_former_scope $idempotency_caller;", 'former scope of guarded location "/api" needs "idempotency_token"'),
    ("idempotency_former_scope $http_a optional;", '"required", "verified" or "unverified"'),
    ("idempotency_former_scope $http_a; idempotency_former_scope off;", "is duplicate")])
def test_a_scope_that_cannot_work_is_refused(site, lines, said):
    failed, text = site(run=False, api=lines).test()
    assert failed and said in text
