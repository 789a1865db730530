"""A used key is refused for another tenant and for a renewed JWT, while true retries and other users pass."""
import hashlib
import json
import uuid

import pytest

from harness.client import request
from harness.outcomes import describe
from harness.status import LOCATION, status
from harness.tokens import Signer, bearer, publish

SIGNER = Signer("HS256")
RAN, REPLAYED, CHANGED = "200", "200 replayed", "409 caller-changed"
ULID = "01JGZ8X4N7Q2M5T9VKB3RDWYHC"
ALICE = ("Authorization", "Bearer alice")
SHOP = ("Host", "shop.example")
ACCOUNT = ("Stripe-Account", "a")


def send(gateway, key, *headers, target="/a"):
    return describe(request(gateway, target, key, headers=list(headers)))


def jwt(**claims):
    return bearer(SIGNER.token(**claims))[0]


def list_warnings(gateway):
    return [warning["code"] for warning in status(gateway)["warnings"]]


@pytest.fixture
def verifying(guarded, tmp_path):
    return lambda extra="": guarded(f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)}; {extra}", LOCATION)


@pytest.mark.each_store("ci")
def test_another_tenant_in_a_header_is_refused_with_any_key(guarded, tally):
    gateway, token = guarded("", LOCATION), jwt()
    names = ["X-Tenant-Id", "Xero-Tenant-Id", "Stripe-Account", "x-org", "X-Scope-OrgID", "OpenAI-Organization"]
    for name in names:
        for key in f"{name}-1", str(uuid.uuid4()), f"{name}-{ULID}":
            assert [send(gateway, key, token, (name, tenant)) for tenant in "aba"] == [RAN, CHANGED, REPLAYED], (name, key)
    assert tally.count() == 3 * len(names)
    assert "header-ignored" in list_warnings(gateway) and not {"host-ignored", "caller-changed"} & set(list_warnings(gateway))


def test_another_tenant_in_a_claim_is_refused_but_a_renewed_token_is_replayed(verifying, key):
    gateway = verifying()
    for each in "invoice-1", key, ULID:
        assert [send(gateway, each, jwt(org_id=org, jti=str(n))) for n, org in enumerate("aba")] == [RAN, CHANGED, REPLAYED]
    assert list_warnings(gateway) == ["claim-ignored"]


@pytest.mark.parametrize("name, shape", [
    *((name, str) for name in ("account_id", "companyId", "https://example.com/merchant_id", "team_id", "project_id")),
    ("merchant", lambda tenant: {"id": tenant}), ("organization", lambda tenant: {tenant: {"id": "1"}}),
])
def test_accounts_and_keycloaks_organizations_are_tenants(verifying, key, name, shape):
    gateway = verifying()
    for each in "invoice-1", key:
        tokens = [jwt(**{name: shape(tenant)}, jti=str(n)) for n, tenant in enumerate("aba")]
        assert [send(gateway, each, token) for token in (*tokens, jwt())] == [RAN, CHANGED, REPLAYED, CHANGED]
        assert [send(gateway, f"2-{each}", token, SHOP) for token in (jwt(), tokens[0])] == [RAN, CHANGED]
    assert list_warnings(gateway)[0] == "claim-ignored"


def list_callers(guarded, verifying):
    """Yields gateways, each with a key and with headers, so that every kind of pin and the lack of one occur."""
    for gateway in guarded(), verifying():
        for key in "invoice-1", str(uuid.uuid4()), ULID:
            yield from ((gateway, f"{len(host)}-{key}", [jwt(), *host]) for host in ([], [SHOP]))


@pytest.mark.each_store("ci")
def test_a_missing_tenant_is_another_tenant(guarded, verifying):
    for gateway, key, headers in list_callers(guarded, verifying):
        for first, second in ([], [ACCOUNT]), ([ACCOUNT], []):
            answers = [send(gateway, f"{len(first)}-{key}", *headers, *more) for more in (first, second, first)]
            assert answers == [RAN, CHANGED, REPLAYED], (key, headers, first)


@pytest.mark.each_store("ci")
def test_a_request_that_gains_or_loses_its_tenant_corrects_a_400(guarded, verifying):
    script = "set $args status=$http_x_status;"
    for gateway, key, headers in list_callers(lambda: guarded(script), lambda: verifying(script)):
        for first, second in ([], [ACCOUNT]), ([ACCOUNT], []):
            sent = (first, 400), (first, 200), (second, 200), (second, 200), (first, 200)
            answers = [send(gateway, f"{len(first)}-{key}", *headers, *more, ("X-Status", status)) for more, status in sent]
            assert answers == ["400", "400 replayed", RAN, REPLAYED, CHANGED], (key, headers, first)


def test_a_doubt_is_retried_only_with_its_tenant_or_its_lack_of_one(verifying, key):
    gateway = verifying("set $args status=$http_x_status; idempotency_in_doubt retry;")
    for first, second in ([], [ACCOUNT]), ([ACCOUNT], []):
        sent = (first, 504), (second, 200), (first, 504), (second, 200), (first, 200), (second, 200)
        answers = [send(gateway, f"{len(first)}-{key}", jwt(), *more, ("X-Status", status)) for more, status in sent]
        assert answers == ["504", CHANGED, "504", CHANGED, RAN, CHANGED], first


def test_a_true_retry_may_differ_in_everything_else(guarded):
    gateway = guarded()
    org, account, token = ("X-Org-Id", "1"), ("X-Account-Id", "2"), SIGNER.token(org_id="a")
    pairs = [
        ([org, account], [account, ("x-org-id", "1")]),
        ([org, SHOP], [org]),
        ([org], [org, SHOP]),
        ([("X-Jwt", token)], [("X-Jwt", SIGNER.token(org_id="a", jti="2")), ("X-Forwarded-Access-Token", token)]),
        ([SHOP], [SHOP, ("Cookie", f"session={token}")]),
        *(([org, (name, "a")], [org, (name, "b")]) for name in ("X-Tid", "X-GeoIP-Org", "X-AS-Organization", "X-Discount")),
    ]
    for number, (first, second) in enumerate(pairs):
        assert [send(gateway, f"invoice-{number}", ALICE, *headers) for headers in (first, second)] == [RAN, REPLAYED], second
    assert send(gateway, "invoice-0", ALICE, ("X-Org-Id", "2"), ("X-Account-Id", "1")) == CHANGED


@pytest.mark.parametrize("directive, second", [
    ("idempotency_scope '$http_x_tenant_id $http_authorization';", RAN), ("idempotency_other_host replay;", REPLAYED)])
def test_a_setting_ends_the_refusal(guarded, directive, second):
    gateway, token = guarded(directive), jwt()
    for key in "invoice-1", ULID:
        assert [send(gateway, key, token, ("X-Tenant-Id", tenant)) for tenant in "ab"] == [RAN, second]


def test_a_key_keeps_its_tenant_when_the_scope_changes(guarded, tally, key):
    cured = "idempotency_scope '$http_x_tenant_id $http_authorization'; idempotency_former_scope $http_authorization;"
    gateway = guarded(server=f"""idempotency_fingerprint same;
        location /cured {{ idempotency keys; {cured} proxy_pass http://127.0.0.1:{tally.port}; }}""")
    token = jwt()
    for each in "invoice-1", key, ULID:
        assert send(gateway, each, token, ("X-Tenant-Id", "a")) == RAN
        assert [send(gateway, each, token, ("X-Tenant-Id", tenant), target="/cured") for tenant in "ba"] == [CHANGED, REPLAYED]


def test_a_renewed_jwt_is_refused_but_another_user_runs(guarded):
    gateway = guarded("", LOCATION)
    for key in ULID, f"pay_{ULID.lower()}", str(uuid.uuid1(node=1)), "1ec9414c-232a-6b00-b3c8-9f6bdeced846", f"pay-{uuid.uuid4().hex}":
        tokens = [jwt(jti="1"), jwt(jti="2", iat=1, exp=2 ** 32), jwt(jti="3"), jwt(sub="bob"), jwt(acting_for="carol")]
        assert [send(gateway, key, token) for token in (*tokens, tokens[0])] == [RAN, CHANGED, CHANGED, RAN, RAN, REPLAYED], key
    assert "key-shared" not in list_warnings(gateway)
    assert send(gateway, f"host-{ULID}", tokens[0], SHOP) == RAN
    assert send(gateway, f"host-{ULID}", tokens[0], ("Host", "other.example")) == CHANGED


def test_a_forged_jwt_neither_blocks_nor_detects_a_guessable_key(guarded):
    gateway = guarded()
    for key in "invoice-1", "01" + "2" * 24, hashlib.md5(b"1").hexdigest(), "0" * 32 + uuid.uuid4().hex:
        assert [send(gateway, key, jwt(jti=each)) for each in ("forged", "real")] == [RAN, RAN], key


def test_jwts_that_name_no_user_may_be_of_two_users(guarded):
    gateway = guarded()
    assert [send(gateway, ULID, jwt(sub=None, jti=each)) for each in "12"] == [RAN, RAN]
    assert [send(gateway, ULID, jwt(sub=None, user_id=7, jti=each)) for each in "12"] == [RAN, CHANGED]


@pytest.mark.parametrize("nobody", [{"user_id": None}, {"sub": ""}, {"email": False}], ids=str)
def test_jwts_with_an_empty_user_may_be_of_two_guests(guarded, nobody):
    gateway = guarded()
    tokens = [SIGNER.sign(json.dumps({**nobody, "jti": each}).encode()) for each in "12"]
    assert [send(gateway, ULID, *bearer(token)) for token in tokens] == [RAN, RAN]


def test_the_renewed_jwts_of_common_issuers_are_refused(guarded):
    gateway = guarded()
    renewals = {
        "clerk": ({"fva": [7, -1]}, {"fva": [8, -1]}),
        "cognito": ({"auth_time": 1}, {"auth_time": 2}),
        "entra": tuple(dict.fromkeys(["uti", "aio", "rh", "xms_ftd", "xms_idrel"], each) for each in "ab"),
        "flask": ({"csrf": "a", "fresh": True}, {"csrf": "b", "fresh": False}),
        "oidc": ({"at_hash": "a", "c_hash": "a", "nonce": "a"}, {"at_hash": "b"}),
        "auth0-refresh": ({}, {"gty": "refresh_token"}),
        "authentik-refresh": ({"azp": "shop", "uid": "a"}, {"azp": "shop", "uid": "b"}),
        "entra-refresh": ({"ipaddr": "192.0.2.1"}, {"ipaddr": "192.0.2.2"}),
        "cognito-login": tuple(dict.fromkeys(["origin_jti", "event_id"], each) for each in "ab"),
        "keycloak-login": tuple(dict.fromkeys(["sid", "session_state", "acr"], each) for each in "ab"),
        "supabase-login": tuple({"session_id": each, "aal": each, "amr": [{"method": each}]} for each in "ab"),
    }
    for issuer, (first, second) in renewals.items():
        tokens = jwt(**first), jwt(**second), jwt(sub="bob", **second)
        assert [send(gateway, f"{issuer}-{ULID}", token) for token in tokens] == [RAN, CHANGED, RAN], issuer


def test_uid_tells_users_apart_unless_the_token_looks_like_authentiks(guarded):
    gateway = guarded()
    assert [send(gateway, ULID, jwt(uid=each)) for each in "12"] == [RAN, RAN]


@pytest.mark.each_store("ci")
def test_a_new_login_runs_a_ulid_only_if_the_first_attempt_had_no_effect(guarded):
    gateway = guarded("set $args status=$http_x_status;")
    sent = ("a", 401), ("b", 422), ("c", 504), ("a", 200), ("d", 200)
    assert [send(gateway, ULID, jwt(sid=login), ("X-Status", status)) for login, status in sent] == ["401", "422", "504", CHANGED, CHANGED]


# ---- known issues ----

def test_a_tenant_in_an_unlisted_header_gets_the_first_response(guarded):
    gateway = guarded()
    assert [send(gateway, "invoice-1", ALICE, SHOP, ("X-Mandant", tenant)) for tenant in "ab"] == [RAN, REPLAYED]


@pytest.mark.parametrize("directive, second", [("idempotency_random_keys all;", CHANGED), ("", RAN)])
def test_a_nano_id_runs_again_with_a_renewed_token_unless_all_keys_are_random(guarded, directive, second):
    gateway = guarded(directive)
    assert [send(gateway, "q7Xk_2LmZ9-bR4tYw0NcE", jwt(jti=each)) for each in "12"] == [RAN, second]
    assert [send(gateway, ULID, ("Authorization", each)) for each in ("opaque-1", "opaque-2")] == [RAN, second]


def test_a_ulid_runs_again_if_the_renewed_jwt_has_another_claim(guarded):
    gateway = guarded()
    assert [send(gateway, ULID, jwt(session=each)) for each in "12"] == [RAN, RAN]


def test_a_retry_is_refused_if_tid_names_the_token(verifying, key):
    gateway = verifying()
    assert [send(gateway, key, jwt(tid=each)) for each in "12"] == [RAN, CHANGED]


def test_a_ulid_with_a_jwt_is_refused_by_name_after_it_came_by_address(guarded):
    gateway, token = guarded(), jwt()
    assert [send(gateway, ULID, token, *host) for host in ([], [SHOP], [])] == [RAN, CHANGED, REPLAYED]


def test_a_forged_jwt_detects_a_digest_that_looks_like_a_uuid(guarded):
    gateway = guarded()
    digests = (hashlib.md5(b"%d" % number).hexdigest() for number in range(1000))
    key = next(each for each in digests if uuid.UUID(each).version == 4)
    forged = bearer(Signer("HS256").token())[0]
    assert [send(gateway, key, token) for token in (jwt(), forged, jwt(sub="bob"))] == [RAN, CHANGED, RAN]
