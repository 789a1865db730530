"""idempotency_token: a caller is who a verified token says."""
import hmac
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from harness.client import Http1, request
from harness.gateway import NGINX, rss_bytes
from harness.idem import idem
from harness.manual import find_text
from harness.ports import free_port
from harness.served import Served
from harness.status import LOCATION, store
from harness.stores import store_line
from harness.tokens import ISSUER, Signer, b64, bearer, pay, publish, refusal
from harness.wait import wait_until

SIGNER = Signer()
LARGE = "large_client_header_buffers 4 32k;"
RELOADED = "new token keys were read"


@pytest.fixture
def keys(tmp_path):
    return publish(tmp_path / "jwks.json", SIGNER.jwk)


# Who the caller is

@pytest.mark.parametrize("version", [1, 2])
def test_a_retry_after_a_401_and_a_new_token_is_a_replay(guarded, tally, keys, key, version):
    gateway = guarded(f"idempotency_token {keys} issuer={ISSUER} audience=payments;")
    first = pay(gateway, key, SIGNER.token(), version=version)
    assert "expired" in refusal(pay(gateway, key, SIGNER.token(exp=1), version=version))
    again = pay(gateway, key, SIGNER.token(aud=["other", "payments"], nbf=time.time() + 30), version=version)
    assert again.replayed and again.body == first.body and tally.count() == 1


def test_each_algorithm_verifies_what_was_signed_and_nothing_else(guarded, tally, keys, key):
    signers = [Signer(family + bits, family + bits) for family in ("RS", "PS", "ES", "HS") for bits in ("256", "384", "512")]
    signers += [Signer(curve, curve) for curve in ("Ed25519", "Ed448")]
    publish(keys, {"kty": "OKP", "crv": "Ed25519", "x": "AA"}, *(signer.jwk for signer in signers))
    gateway = guarded(f"idempotency_token {keys};", workers=1)
    assert not pay(gateway, key, signers[0].token()).replayed
    for signer in signers:
        signed, signature = signer.token().rsplit(".", 1)
        assert pay(gateway, key, f"{signed}.{signature}").replayed, signer.alg
        for wrong in (signer.token().split(".")[2], signature[:4], signature + "AAAA", "A" * len(signature)):
            assert "signature" in refusal(pay(gateway, key, f"{signed}.{wrong}")), signer.alg
        signer.kid = None
        assert pay(gateway, key, signer.token()).replayed, signer.alg
    assert tally.count() == 1


def test_a_caller_is_issuer_and_subject_together(guarded, tally, keys, key):
    gateway = guarded(f"idempotency_token {keys}; proxy_set_header X-Caller $idempotency_caller;")
    callers = {"a#alice": ("a", "alice"), "b#alice": ("b", "alice"), "a#bob": ("a", "bob"), "a#b#c": ("a", "b#c"),
               "a%23b#c": ("a#b", "c"), "a%2523b#c": ("a%23b", "c"), "#alice": (None, "alice"), "a#42": ("a", 42)}
    for iss, sub in callers.values():
        assert not pay(gateway, key, SIGNER.token(iss=iss, sub=sub, exp=None)).replayed
    assert [seen.header("X-Caller")[0] for seen in tally.seen("/a")] == list(callers)


def test_a_claim_of_64_bits_does_not_spoil_a_token(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys};")
    assert pay(gateway, key, SIGNER.token(permissions=2**64 - 1)).status == 200
    assert pay(gateway, key, SIGNER.token(sub=7, permissions=2**64 - 1)).status == 200
    assert [pay(gateway, key, SIGNER.token(sub=2**64 - n)).replayed for n in (1, 2, 1)] == [False, False, True]


def test_another_claim_can_be_the_scope(guarded, tally, keys, key):
    gateway = guarded(f"""idempotency_token {keys}; idempotency_token_claim $account /org/accountId;
        idempotency_token_claim $name /https:~1~1example.com~1name; proxy_set_header X-Name $name;
        idempotency_scope "$host $account" required;""", "idempotency_token_claim $account /org/accountId;")
    name = "https://example.com/name"
    assert not pay(gateway, key, SIGNER.token(org={"accountId": 7}, **{name: "Al"})).replayed
    assert pay(gateway, key, SIGNER.token(sub=None, org={"accountId": 7})).replayed
    assert not pay(gateway, key, SIGNER.token(org={"accountId": "8"}, **{name: "Al\r\nX-Admin: 1"})).replayed
    for org in (None, {"accountId": ""}, {"accountId": [7]}):
        assert "lacks the claim" in refusal(pay(gateway, key, SIGNER.token(org=org)))
    assert [seen.header("X-Name") + seen.header("X-Admin") for seen in tally.seen("/a")] == [["Al"], []]


def test_a_claim_can_be_an_optional_part_of_the_scope(guarded, tally, keys, key):
    gateway = guarded(f"""idempotency_token {keys}; idempotency_token_claim $org /org_id optional;
        idempotency_scope "$org $idempotency_caller";""")
    orgs = (None, "a", "b", 7, "a", None, "")
    assert [pay(gateway, key, SIGNER.token(org_id=org)).replayed for org in orgs] == [False] * 4 + [True] * 3
    twice = SIGNER.sign(b'{"sub": "alice", "org_id": "a", "org_id": "b"}')
    for token in (twice, *(SIGNER.token(org_id=org) for org in (["a", "b"], {"name": "a"}, "a\n", 1.5, True))):
        assert "one string or integer" in refusal(pay(gateway, key, token))
    assert "lacks the claim" in refusal(pay(gateway, key, SIGNER.token(sub=None, org_id="a")))
    assert tally.count() == 4


def test_the_manuals_lines_for_identityserver_accept_machines_and_users(tmp_path, tally):
    def serve(document):
        return f"http://127.0.0.1:{tally.port}/?text={urllib.parse.quote(json.dumps(document))}"

    discovery = serve({"issuer": "https://id.example", "jwks_uri": serve({"keys": [SIGNER.jwk]})})
    lines = find_text(r"^token https://id\.example/[^`]*")
    (tmp_path / "idem.conf").write_text(lines.replace(lines.split()[1], discovery), "ascii")
    callers = [(None, "billing"), (None, "reports"), ("billing", "reports"), ("alice", "reports")]
    with Served(tmp_path, "--config", str(tmp_path / "idem.conf"), upstream=f"http://127.0.0.1:{tally.port}", scope=None) as served:
        answers = [pay(served, "order-1", SIGNER.token(iss="https://id.example", aud="payments", sub=user, client_id=client, jti=str(number)))
                   for number, (user, client) in enumerate(callers * 2)]
    assert [(answer.status, answer.replayed) for answer in answers] == [(200, False)] * 4 + [(200, True)] * 4


def test_one_of_the_optional_claims_must_name_the_caller(guarded, keys, key):
    gateway = guarded(f"""idempotency_token {keys}; idempotency_token_claim $issuer /iss;
        idempotency_token_claim $user /sub optional; idempotency_token_claim $service /common_name optional;
        idempotency_scope "$issuer $user $service";""")
    callers = ({"sub": "a"}, {"sub": "", "common_name": "a"}, {"sub": "", "common_name": "b"})
    assert [pay(gateway, key, SIGNER.token(**caller)).replayed for caller in callers * 2] == [False] * 3 + [True] * 3
    assert "lacks the claim" in refusal(pay(gateway, key, SIGNER.token(sub="")))


@pytest.mark.parametrize("first,second,scope,cause", [
    ("", None, "$account", 'has no "issuer="'),
    ("audience=a", None, '"$host $account"', 'has no "issuer="'),
    ("issuer=a", "issuer=b", "$account", 'another "issuer="'),
    ("issuer=a", "issuer=a audience=b", "$account", None),
    ("issuer=a", "issuer=b", '"$host $account"', None),
    ("", "issuer=b", '"$issuer $account"', None),
    ("", None, '"$account $idempotency_caller"', None),
])
def test_a_claim_scope_that_issuers_would_share_is_warned_of(guarded, keys, first, second, scope, cause):
    other = f"location /b {{ idempotency keys; idempotency_token {keys} {second}; proxy_pass http://127.0.0.1:1; }}"
    code, said = guarded(f"idempotency_token {keys} {first};", f"""idempotency_token_claim $account /accountId;
        idempotency_token_claim $issuer /iss; idempotency_scope {scope}; {other if second else ""}""", run=False).test()
    warnings = [line for line in said.splitlines() if "callers of two issuers" in line]
    assert code == 0 and [cause in line and "[warn]" in line for line in warnings] == [True] * bool(cause)


def test_tokens_whose_scope_is_empty_share_no_keys(guarded, tally, keys, key):
    gateway = guarded(f"""idempotency_token {keys}; idempotency_token_claim $account /account;
        set $tenant $account; idempotency_scope $tenant;""")
    assert "names no caller" in refusal(pay(gateway, key, SIGNER.token()))
    assert pay(gateway, key, SIGNER.token(account="a")).status == 200 and tally.count() == 1


def test_the_token_is_inherited_and_can_be_switched_off(guarded, tally, keys, plain_key):
    backend = f"proxy_pass http://127.0.0.1:{tally.port};"
    gateway = guarded("", f"""idempotency_token {keys};
        location /off {{ idempotency keys; idempotency_token off; {backend} }}
        location /named {{ idempotency keys; idempotency_scope $http_authorization; {backend} }}""")
    for target, replayed in (("/a", True), ("/off", False), ("/named", False)):
        assert [pay(gateway, plain_key, SIGNER.token(), target).replayed for _ in range(2)] == [False, replayed]
    assert pay(gateway, plain_key, "opaque", "/off").status < 300
    assert refusal(pay(gateway, plain_key, "opaque", "/named"))


def test_an_old_scope_that_overrides_the_token_is_warned_of(guarded, keys):
    for scope, warnings in (("idempotency_scope $http_authorization required;", 1), ("", 0)):
        code, said = guarded(f"idempotency_token {keys};", scope, run=False).test()
        assert (code, said.count("is the token itself")) == (0, warnings)


def test_the_caller_stays_through_an_internal_redirect(nginx, tally, keys, key):
    gateway = nginx(f"""location / {{ idempotency keys; idempotency_token {keys}; try_files $uri @api; }}
                        location @api {{ proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert [pay(gateway, key, SIGNER.token(sub=sub)).replayed for sub in "aba"] == [False, False, True]


@pytest.mark.parametrize("there,warnings", [("", 1), ("idempotency_token KEYS;", 0), ("idempotency_token off;", 0)])
def test_a_token_that_try_files_leaves_behind_is_warned_of(nginx, tally, keys, plain_key, there, warnings):
    gateway = nginx(f"""idempotency keys; location = /seen/json {{ idempotency_status; }}
        location / {{ idempotency_token KEYS; try_files $uri @api; }}
        location @api {{ {there} proxy_pass http://127.0.0.1:{tally.port}; }}""".replace("KEYS", str(keys)))
    assert [pay(gateway, plain_key, SIGNER.token(exp=None)).status for _ in range(2)] == [200, 200]
    assert gateway.log().count('repeat "idempotency_token"') == warnings
    with urllib.request.urlopen(f"http://127.0.0.1:{gateway.port}/seen/json") as status:
        shown = json.load(status)["scope_warnings"]
    assert [(each["code"], each["location"]) for each in shown] == [("token-dropped", "@api")] * warnings


def test_a_scope_from_a_token_that_nobody_verifies_is_not_shared(nginx, tally, key):
    gateway = nginx(f"""location / {{ idempotency keys; idempotency_scope $idempotency_caller; try_files $uri @api; }}
                        location @api {{ proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert [pay(gateway, key, SIGNER.token(sub=sub)).status for sub in "ab"] == [500, 500]
    assert tally.count() == 0 and 'has no "idempotency_token"' in gateway.log()


OWN_VARIABLES = pytest.mark.parametrize("http,lines", [
    ("map $http_x_user $NAME { default $http_x_user; }", ""),
    ("", "set $NAME $http_x_user;"),
    ("", "auth_request /auth; auth_request_set $NAME $http_x_user;"),
], ids=["map", "set", "auth_request_set"])
AUTH = "location = /auth { return 204; }"


@OWN_VARIABLES
@pytest.mark.parametrize("name", ["idempotency_caller", "idempotency_client_key", "idempotency_label"])
def test_a_configuration_keeps_its_own_variable_of_a_name_that_0_1_left_free(guarded, tally, plain_key, http, lines, name):
    other = f"""location /other {{ idempotency keys; idempotency_label x; add_header X-Own "[${name}]";
                                   proxy_pass http://127.0.0.1:{tally.port}; }}"""
    gateway = guarded(f"{lines} idempotency_scope $NAME;".replace("NAME", name), AUTH + other,
                      http=store_line() + http.replace("NAME", name))
    assert [request(gateway, "/a", plain_key, headers=[("X-User", user)]).replayed for user in "aba"] == [False, False, True]
    assert request(gateway, "/other", plain_key, headers=[("Authorization", "c")]).all("X-Own") == ["[]"]


@OWN_VARIABLES
def test_no_variable_of_a_configuration_replaces_the_verified_caller(guarded, keys, http, lines):
    http, lines = (text.replace("NAME", "idempotency_caller") for text in (http, lines))
    code, said = guarded(f"idempotency_token {keys}; {lines}", AUTH, http=store_line() + http, run=False).test()
    assert code != 0 and '"idempotency_caller" variable' in said and "another name" in said


def test_a_remembered_token_expires_but_not_within_a_request(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys}; idempotency_key body=/id;", workers=1)
    body = json.dumps({"id": key}).encode()
    first = pay(gateway, None, SIGNER.token(), body=body)
    token = SIGNER.token(exp=int(time.time()) + 4)
    with Http1(gateway.port) as slow:
        slow.send("/a", body=body[:1], length=len(body), headers=bearer(token))
        assert pay(gateway, None, token, body=body).replayed
        wait_until(lambda: pay(gateway, None, token, body=body).status == 401, what="the end of the token")
        slow.send_raw(body[1:])
        assert slow.read().body == first.body


# What is refused

def unsigned(header):
    return b64(json.dumps(header).encode()) + "." + SIGNER.token().split(".")[1]


def test_a_token_that_does_not_verify_gets_401_before_the_key_is_looked_at(guarded, tally, keys, key):
    rsa = Signer("RS256", "rsa")
    publish(keys, SIGNER.jwk, {**rsa.jwk, "alg": "RS256"}, {**rsa.jwk, "kid": "any"}, {**rsa.jwk, "kid": "enc", "use": "enc"},
            {**rsa.jwk, "kid": "wrap", "key_ops": ["wrapKey"]})
    gateway = guarded(f"idempotency_token {keys} issuer={ISSUER} audience=payments;", LARGE + LOCATION)
    public = rsa.key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    confused, stranger = unsigned({"alg": "HS256", "kid": "any"}), Signer()
    bad = {
        "expired": [SIGNER.token(exp=time.time() - 1), SIGNER.token(exp=-1e300), Signer(kid="retired").token(exp=1)],
        "not valid yet": [SIGNER.token(nbf=time.time() + 500)],
        "issuer": [SIGNER.token(iss=ISSUER + "x"), SIGNER.token(iss=None), Signer(kid="theirs").token(iss="x")],
        "audience": [SIGNER.token(aud=aud) for aud in (None, "pay", [], ["x", 1], [["payments"]])],
        "signature": [stranger.token(), stranger.token({"jwk": stranger.jwk})],
        "algorithm": [unsigned({"alg": "none"}) + ".AAAA", unsigned({"alg": "none", "kid": "unknown"}) + ".AAAA",
                      f"{confused}.{b64(hmac.digest(public, confused.encode(), 'sha256'))}", Signer("PS256", "rsa").token(),
                      Signer("ES384").token(), Signer("RS256", "enc").token(), Signer("RS256", "wrap").token()],
        "lacks the claim": [SIGNER.token(sub=sub) for sub in (None, "", ["a"], "a\nb")],
        "16 kB": [SIGNER.token(pad="x" * 12300), "x" * 16385],
        "well-formed": ["opaque", "x" * 16384, "..", "a.b.c", "AA.AA.AA", "\xe9\xe9.\xe9\xe9.\xe9\xe9", SIGNER.token() + ".AA",
                        SIGNER.token() + " x", unsigned({"alg": "none"}) + ".", SIGNER.token({"crit": ["x"], "x": 1}),
                        *(unsigned(header) + ".AAAA" for header in ([], {}, {"alg": 1}, {"alg": "nOnE"}, {"alg": "ES256", "kid": 1})),
                        SIGNER.token(exp="1"), SIGNER.token(iss=[ISSUER]), SIGNER.token(sub="a\0b"), SIGNER.sign(b"[]"),
                        SIGNER.sign(b'{"sub":"a","sub":"b"}'), SIGNER.sign(b"[" * 9000)],
    }
    for reason, tokens in bad.items():
        for token in tokens:
            for sent in (key, None, "not a key"):
                assert reason in refusal(pay(gateway, sent, token)), token
    assert tally.count() == 0 and sum(store(gateway)["operations"]["claim"]["outcomes"].values()) == 0
    assert pay(gateway, key, SIGNER.token(pad="x" * 11900)).status < 300
    assert "eyJ" not in gateway.log()


def test_only_guarded_requests_need_a_token(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys}; idempotency_required off;")
    for headers in ([], [("Authorization", "Basic YTpi")], [("Authorization", "Bearer")]):
        response = request(gateway, "/a", key, headers=headers)
        assert (response.status, response.get("WWW-Authenticate")) == (401, "Bearer")
    assert request(gateway, "/a", key, headers=[("Authorization", "bEARER  " + SIGNER.token())]).status < 300
    assert pay(gateway, None, "bad").status < 300 and pay(gateway, key, "bad", method="GET", body=None).status < 300


def test_observing_refuses_no_token(nginx, tally, keys, key):
    gateway = nginx(f"location / {{ idempotency keys observe; idempotency_token {keys}; proxy_pass http://127.0.0.1:{tally.port}; }}")
    response = pay(gateway, key, "bad")
    assert response.status < 300 and not response.all("WWW-Authenticate") and tally.seen("/a")[0].body == b"{}"
    assert 'would have answered "token-invalid"' in gateway.log()


def test_the_policy_names_the_answers_for_tokens(guarded, keys):
    gateway = guarded(f"idempotency_token {keys};", "location = /policy { idempotency_policy /; }")
    told = request(gateway, "/policy", method="GET", body=None, headers=[("Accept", "application/json")]).body
    assert b"token-invalid" in told and b"token-key-unknown" in told


def test_a_wrong_signature_leaves_no_error_behind_for_tls(guarded, keys, certificate):
    rsa, port = Signer("RS256"), free_port()
    gateway = guarded(f"idempotency_token {publish(keys, rsa.jwk)};",
                      f"listen 127.0.0.1:{port} ssl; ssl_certificate {certificate[0]}; ssl_certificate_key {certificate[1]};", workers=1)
    assert "signature" in refusal(pay(gateway, "k", rsa.token()[:-8] + "A" * 8))
    urllib.request.urlopen(f"https://127.0.0.1:{port}/a", context=ssl.create_default_context(cafile=certificate[0])).close()
    assert "SSL error" not in gateway.log()


# The file

def test_an_unknown_kid_has_the_file_read_again_and_then_gets_503(guarded, tally, keys, key):
    gateway = guarded(f"idempotency_token {keys}; idempotency_store_error pass;", workers=1)
    new = Signer(kid="new\nline")
    pay(gateway, key, SIGNER.token())
    for _ in range(3):
        response = pay(gateway, key, new.token())
        assert (response.status, response.get("Retry-After"), json.loads(response.body)["code"]) == (503, "1", "token-key-unknown")
    (line,) = [line for line in gateway.log().splitlines() if "[error]" in line and "a token names" in line]
    assert f'the key "new%0Aline", which is not in "{keys}"' in line
    publish(keys, SIGNER.jwk, new.jwk)
    assert pay(gateway, key, new.token()).replayed and tally.count() == 1


def test_members_that_are_null_or_empty_count_as_absent(guarded, keys, key):
    publish(keys, {**SIGNER.jwk, "alg": None, "use": None, "d": None, "key_ops": [], "x5c": []})
    assert pay(guarded(f"idempotency_token {keys};"), key, SIGNER.token()).status == 200


def test_a_key_that_is_replaced_takes_its_remembered_tokens_with_it(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys};", workers=1)
    token, new = SIGNER.token(), Signer()
    pay(gateway, key, token)
    publish(keys, new.jwk)
    wait_until(lambda: RELOADED in gateway.log(), what="the new keys")
    assert "signature" in refusal(pay(gateway, key, token))
    gateway.kill_worker(gateway.workers()[0])  # its successor does not go back to the master's keys
    wait_until(lambda: gateway.log().count(RELOADED) == 2, what="a new worker")
    assert "signature" in refusal(pay(gateway, key, token)) and pay(gateway, key, new.token()).replayed


def test_a_weak_key_of_the_issuer_does_not_block_its_other_keys(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys};", workers=1)
    weak, new = Signer("RS256", "legacy", 1024), Signer(kid="new")
    publish(keys, weak.jwk, new.jwk)
    assert pay(gateway, key, new.token()).status == 200
    assert refusal(pay(gateway, key, weak.token()))


def broken_files():
    def of(*jwks):
        return json.dumps({"keys": jwks})

    return [(" \n", "is empty"), ('{"keys": [{"kty": "oct", "k": "hush', "not JSON"), ("<html>\n<p>hush", "line 1 is not JSON"),
            ("-----BEGIN PUBLIC KEY-----\nhush\n", "malformed PEM"), ("  -----BEGIN PUBLIC KEY-----\n", "not indented"),
            ('{"one": "-----BEGIN PUBLIC KEY-----"}', "JWK set"), ('{"jwks_uri": "hush"}', 'at its "jwks_uri"'),
            (of(), "no key"), (of(1), 'key 1 has no "kty"'), (of(1, {"kty": "RSA", "e": "AQAB"}), 'key 2 needs "n"'),
            (of({**SIGNER.jwk, "x": SIGNER.jwk["y"]}), "not a point"), (of({"kty": "oct", "k": "hush!" * 12}), "base64url"),
            (of({**SIGNER.jwk, "d": "AA"}), "private"), (of({"kty": "oct", "k": "hush"}), "too short"),
            (of(Signer("RS256", bits=1024).jwk), "too short"), (of(SIGNER.jwk) + " " * 300000, "at most 256 kB")]


def test_a_broken_file_leaves_the_old_keys_in_force(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys};", workers=1)
    new = Signer(kid="new")
    pay(gateway, key, SIGNER.token())

    def all_is_as_before():
        return pay(gateway, key, new.token()).status == 503 and pay(gateway, key, SIGNER.token()).replayed

    for text, _ in broken_files():
        keys.write_text(text)
        assert all_is_as_before()
    keys.unlink()
    assert all_is_as_before()
    os.mkfifo(keys)
    assert all_is_as_before() and gateway.log().count("the old token keys stay in force") == 1
    keys.unlink()
    keys.write_text(json.dumps({"keys": [new.jwk]}, indent=1) + "\n\n", encoding="utf-8-sig", newline="\r\n")
    assert pay(gateway, key, new.token()).replayed


def test_nginx_takes_signals_while_the_file_is_broken(guarded, keys):
    gateway = guarded(f"idempotency_token {keys};")
    keys.write_text("")
    subprocess.run(gateway.command("-s", "reopen"), check=True)
    wait_until(lambda: "reopening logs" in gateway.log(), what="the signal")


def test_nginx_does_not_start_with_a_broken_file(guarded, keys):
    gateway = guarded(f"idempotency_token {keys};", run=False)
    for text, reason in broken_files():
        keys.write_text(text)
        code, said = gateway.test()
        assert code == 1 and str(keys) in said and reason in said and "hush" not in said, text[:200]


def test_workers_that_are_not_root_read_the_file(tally, key, monkeypatch):
    with tempfile.TemporaryDirectory(prefix="with blank ") as name:
        os.chmod(name, 0o755)
        monkeypatch.chdir(name)
        keys, new = publish(pathlib.Path("jwks.json"), SIGNER.jwk), Signer(kid="new")
        words = ("-u", f"http://127.0.0.1:{tally.port}", "--store", "memory:", "--nginx", NGINX,
                 "--token", f"jwks.json issuer={ISSUER}  audience=payments")
        with Served(name, *words, scope=None, user="nobody") as served:
            assert not pay(served, key, SIGNER.token()).replayed
            publish(keys, new.jwk)
            assert pay(served, key, new.token(pad="x" * 11000)).replayed
            assert "audience" in refusal(pay(served, key, new.token(aud="x")))
            assert "16 kB" in refusal(pay(served, key, new.token(pad="x" * 20000)))
        keys.chmod(0)
        refused = Served(name, *words, "--check", user="nobody")
        assert refused.process.wait(30) == 2 and "cannot read it: Permission denied" in refused.said()


@pytest.mark.root
@pytest.mark.release
def test_the_file_is_checked_with_the_group_of_the_workers(guarded):
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        keys = publish(pathlib.Path(name, "jwks.json"), SIGNER.jwk)
        keys.chmod(0o640)
        gateway = guarded(f"idempotency_token {keys};", http="idempotency_store keys memory:;", run=False)
        gateway.write()
        conf = pathlib.Path(gateway.path("nginx.conf"))
        conf.write_text(conf.read_text().replace("user root;", "user nobody daemon;"))
        codes = []
        for group in ("daemon", "nogroup"):
            shutil.chown(keys, group=group)
            codes.append(subprocess.call(gateway.command("-t")))
        assert codes == [0, 1]


def test_idem_serve_takes_tokens_and_claims_by_set(tmp_path):
    conf = tmp_path / "idem.conf"
    conf.write_text("token /old\nset token_claim=$a /a\n")
    words = ("serve", "-u", "http://a", "-c", str(conf), "--print-config", "--set", "token_claim=$b /b", "--set")
    text = idem(*words, "token=/new")
    assert "idempotency_token /new;" in text and "idempotency_token /old" not in text and "idempotency_scope" not in text
    assert text.count("idempotency_token_claim") == 2
    assert '"$http_authorization" required' in idem(*words, "token=off")


@pytest.mark.sweep
def test_remembered_tokens_take_bounded_memory(guarded, keys):
    signer = Signer("HS256")
    gateway = guarded(f"idempotency_token {publish(keys, signer.jwk)};", workers=1)
    sizes = []
    with Http1(gateway.port) as client:
        for _ in range(2):
            for _ in range(3000):  # 15 MB of subjects
                client.send("/a", headers=bearer(signer.token(sub="x" * 5000)))
                assert b"key-missing" in client.read().body
            sizes.append(rss_bytes(gateway.workers()[0]))
    assert sizes[1] - sizes[0] < 1 << 20
