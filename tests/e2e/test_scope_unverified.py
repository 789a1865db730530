"""An unverified scope never meets a verified caller's key, while the ids of both stay as they were."""
import hashlib
import time

import pytest

from harness.client import request
from harness.idem import Store
from harness.load import code
from harness.status import LOCATION, status
from harness.stores import store_line
from harness.tokens import ISSUER, Signer, bearer, publish

SIGNER = Signer("HS256")
ALICE = f"{ISSUER}#alice"
ACCOUNT = "idempotency_token_claim $account /account; idempotency_scope $account;"
SESSION = "auth_request /whoami; auth_request_set $user $found; idempotency_scope $user"
SERVER = """add_header X-Id $idempotency_id always; idempotency_fingerprint same;
            location = /whoami { set $found $http_x_session; return 204; }"""
MAPS = "map $http_x_api_key $mapped { default $http_x_api_key; } map $host $mapped_caller { default $idempotency_caller; }"


@pytest.fixture
def site(nginx, tally, tmp_path):
    """A location for each argument, on one store. TOKEN stands for the directive without its semicolon."""
    token = f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)}"

    def start(run=True, **locations):
        text = "".join(f"location /{name} {{ {'' if 'idempotency other' in lines else 'idempotency keys;'} {lines} "
                       f"proxy_pass http://127.0.0.1:{tally.port}; }}" for name, lines in locations.items())
        return nginx(text.replace("TOKEN", token) + SERVER + LOCATION, http=store_line() + store_line("other") + MAPS, run=run)

    return start


def has_id_of(response, scope):
    return response.get("X-Id")[:32] == hashlib.sha256(b"S" + scope.encode()).hexdigest()[:32]


def assert_apart(gateway, verified, other):
    """Whoever comes first with a key, the second is executed, with any body; and each gets its own replay."""
    for n, (pair, body) in enumerate((pair, body) for pair in ((verified, other), (other, verified)) for body in (b"{}", b"other")):
        tries = [(*pair[0], b"{}"), (*pair[1], body)]
        answers = [request(gateway, target, f"key-{n}", headers=headers, body=body) for target, headers, body in tries * 2]
        assert [(answer.status, answer.replayed) for answer in answers] == [(200, False)] * 2 + [(200, True)] * 2
        assert answers[0].same_as(answers[2]) and answers[1].same_as(answers[3])


@pytest.mark.parametrize("jwt,claims,scope", [
    ("TOKEN;", {}, ALICE),
    ("TOKEN;", {"iss": None}, "#alice"),
    ("TOKEN issuer=my#sso;", {"iss": "my#sso"}, "my%23sso#alice"),
    ("TOKEN issuer=sso; idempotency_scope '$host ${idempotency_caller}!';", {"iss": "sso"}, "gateway sso#alice!"),
    ("TOKEN; idempotency_scope $mapped_caller;", {}, ALICE),
    ("TOKEN; idempotency_token_claim $account /account; set $id $account; idempotency_scope 'id $id';", {"account": 42}, "id 42"),
    ("TOKEN;" + ACCOUNT, {"account": 42}, "42"),
    ("TOKEN; idempotency_token_claim $account /account; idempotency_scope 'account $account';", {"account": 42}, "account 42"),
], ids=["default", "no-issuer", "odd-issuer", "composed", "map", "set", "claim", "prefixed-claim"])
@pytest.mark.parametrize("way", ["location", "fallback", "former"])
def test_a_client_that_sends_a_verified_callers_scope_has_keys_of_its_own(site, jwt, claims, scope, way):
    other = {"location": "idempotency_scope $mapped;", "fallback": jwt + "idempotency_fallback_scope $http_x_api_key;",
             "former": "idempotency_scope mallory$host; idempotency_former_scope $http_x_api_key;"}[way]
    gateway = site(jwt=jwt, other=other)
    token = bearer(SIGNER.token(**claims))
    assert has_id_of(request(gateway, "/jwt", "id", headers=token), scope)
    assert_apart(gateway, ("/jwt", token), ("/other", [("X-Api-Key", scope)]))


@pytest.mark.parametrize("other,sub", [
    ("", None), ("TOKEN; idempotency_scope $http_x_api_key;", "mallory"), ("TOKEN; idempotency_scope $mapped;", "ali"),
    ("TOKEN; idempotency_former_scope $mapped;", "mallory"), (f"idempotency_scope '{ISSUER}#$http_x_name';", None)])
def test_neither_the_default_scope_nor_a_token_of_ones_own_leads_to_another_caller(site, other, sub):
    credentials = bearer(SIGNER.token(sub=sub)) if sub else [("Authorization", ALICE)]
    assert_apart(site(jwt="TOKEN;", other=other), ("/jwt", bearer(SIGNER.token())),
                 ("/other", [*credentials, ("X-Api-Key", ALICE), ("X-Name", "alice")]))


@pytest.mark.durable_only
def test_a_gateway_that_verifies_no_tokens_keeps_away_from_the_callers_of_one_that_does(site, guarded, key):
    first = site(jwt="TOKEN;")
    request(first, "/jwt", key, headers=bearer(SIGNER.token()))
    second = guarded("idempotency_fingerprint same;", http=store_line(directory=first.dir))
    assert not request(second, "/a", key, headers=[("Authorization", ALICE)]).replayed
    assert Store(first).get(key, "--scope", ALICE)["state"] == "done"


@pytest.mark.parametrize("jwt,other,header,scope,warned", [
    ("", "", "Authorization", "a#b", False),
    (f"TOKEN issuer={ISSUER};", "", "Authorization", "a#b", False),
    ("TOKEN;", "idempotency_scope $http_x_api_key;", "X-Api-Key", "sk_live_1", False),
    ("TOKEN;", "TOKEN; idempotency_fallback_scope $http_x_api_key;", "X-Api-Key", "sk_live_1", False),
    ("TOKEN;" + ACCOUNT, "", "Authorization", "Bearer sk_live_1", True),
    ("TOKEN;" + ACCOUNT, "", "Authorization", "basic YTpi", True),
    ("TOKEN;" + ACCOUNT, "idempotency_scope 'api-key $http_x_api_key';", "X-Api-Key", "api-key 42", False),
    ("TOKEN;" + ACCOUNT, "idempotency other; idempotency_scope $http_x_api_key;", "X-Api-Key", "42", False),
    ("TOKEN;" + ACCOUNT, "idempotency_scope $http_x_api_key verified;", "X-Api-Key", "42", False),
    ("TOKEN;" + ACCOUNT, SESSION + ";", "X-Session", "42", False),
    ("TOKEN;", SESSION + ";", "X-Session", ALICE, False),
    (SESSION + ";", "idempotency_scope $http_x_api_key;", "X-Api-Key", "42", True),
])
def test_other_scopes_keep_their_ids(site, key, jwt, other, header, scope, warned):
    gateway = site(jwt=jwt, other=other)
    assert has_id_of(request(gateway, "/other", key, headers=[(header, scope.removeprefix("api-key "))]), scope)
    assert ('of location "/other"' in gateway.test()[1]) == warned


def test_ids_that_a_bare_claim_moves_are_warned_of_and_a_former_scope_finds_them(site, key):
    gateway = site(jwt="TOKEN;", other="idempotency_scope $http_x_api_key;")
    first = request(gateway, "/other", key, headers=[("X-Api-Key", "one")])
    gateway.parts["server"] = gateway.parts["server"].replace("location /jwt {", "location /jwt {" + ACCOUNT)
    assert 'unverified scopes of location "/other" may equal verified ones of location "/jwt"' in gateway.test()[1]
    gateway.parts["server"] = gateway.parts["server"].replace(
        "location /other {", "location /other { idempotency_former_scope $http_x_api_key verified;")
    assert gateway.reload() == "reloaded"
    again = request(gateway, "/other", key, headers=[("X-Api-Key", "one")])
    assert again.replayed and again.body == first.body


def test_one_prefix_for_verified_and_unverified_scopes_is_warned_of(site):
    gateway = site(run=False, jwt="TOKEN; idempotency_token_claim $account /account; idempotency_scope 'id $account';",
                   other="idempotency_scope 'id $http_x_id';")
    assert 'unverified scopes of location "/other"' in gateway.test()[1]


def test_an_account_that_is_declared_verified_is_protected_like_a_tokens(site):
    gateway = site(session=SESSION + " required verified;", other="")
    assert has_id_of(request(gateway, "/session", "id", headers=[("X-Session", "42")]), "42")
    assert_apart(gateway, ("/session", [("X-Session", "42")]), ("/other", [("Authorization", "42")]))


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
    ("idempotency_former_scope $http_a optional;", '"required" or "verified"'),
    ("idempotency_former_scope $http_a; idempotency_former_scope off;", "is duplicate")])
def test_a_scope_that_cannot_work_is_refused(site, lines, said):
    failed, text = site(run=False, api=lines).test()
    assert failed and said in text
