"""idempotency_token takes keys and tokens in the shapes that issuers give them, and names those that it does not take."""
import base64
import datetime
import hmac
import json
import time

import jwt
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, utils
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from harness.client import request
from harness.gateway import NGINX
from harness.served import Served
from harness.tokens import ISSUER, Signer, b64, pay, publish, refusal
from harness.wait import wait_until

EC, RSA, ED = Signer(), Signer("RS256", "rsa"), Signer("Ed25519", "ed")


@pytest.fixture
def keys(tmp_path):
    return publish(tmp_path / "jwks.json", EC.jwk, RSA.jwk, ED.jwk)


def certificate(signer):
    """An expired one."""
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "login")])
    builder = x509.CertificateBuilder(name, name, signer.key.public_key(), 1, datetime.datetime(2020, 1, 1), datetime.datetime(2021, 1, 1))
    return builder.sign(signer.key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()


def signed(signer, header, claims=b'{"sub": "alice"}', encode=b64):
    """With exactly these bytes as header and claims."""
    message = f"{encode(header)}.{encode(claims)}"
    return f"{message}.{encode(jwt.algorithms.get_default_algorithms()[signer.alg].sign(message.encode(), signer.key))}"


# Where the token is

def test_the_token_comes_from_the_first_header_or_cookie_that_is_there(guarded, tally, keys, key):
    gateway = guarded(f"idempotency_token {keys} header=X-Assertion cookie=__Host-a.b header=authorization;")
    bob = EC.token(sub="bob")
    assert not request(gateway, "/a", key, headers=[("x-assertion", EC.token())]).replayed
    for headers in ([("X-Assertion", "Bearer " + EC.token()), ("Cookie", f"__Host-a.b={bob}")],
                    [("X-Assertion", ""), ("Cookie", f"x__Host-a.b={bob}; __host-a.b={bob};flag; __Host-a.b={EC.token()} ;c=d")],
                    [("Cookie", "a=b"), ("Cookie", f'__Host-a.b="{EC.token()}"'), ("Authorization", f"Bearer {bob}")],
                    [("Authorization", "JWT " + EC.token())], [("X-Assertion", EC.token())] * 2):
        for version in (1, 2):
            assert request(gateway, "/a", key, headers=headers, version=version).replayed, headers
    assert "expired" in refusal(request(gateway, "/a", key, headers=[("X-Assertion", EC.token(exp=1)), ("Authorization", bob)]))
    assert tally.count() == 1


def test_no_other_place_counts_and_two_tokens_are_refused(guarded, tally, keys, key):
    gateway = guarded(f"idempotency_token {keys} header=X-Assertion cookie=session;")
    alice, bob = EC.token(), EC.token(sub="bob")
    for headers in ([("X-Assertion", alice), ("X-Assertion", bob)], [("Cookie", f"session={alice}; session={bob}")],
                    [("Cookie", "session="), ("Cookie", f"session={bob}")]):
        assert "two different tokens" in refusal(request(gateway, "/a", key, headers=headers))
    response = pay(gateway, key, alice)
    assert (response.status, response.get("WWW-Authenticate")) == (401, "Bearer") and b"header field or cookie" in response.body
    assert tally.count() == 0


def test_idem_serve_takes_sources_audiences_and_an_optional_claim(tally, keys, key, tmp_path):
    words = ("-u", f"http://127.0.0.1:{tally.port}", "--store", "memory:", "--nginx", NGINX,
             "--token", f"{keys} issuer={ISSUER} audience=other audience=payments header=X-Assertion cookie=session",
             "--set", "token_claim=$org /org_id optional")
    with Served(tmp_path, *words, scope="$org $idempotency_caller") as served:
        sent = [("X-Assertion", ED.token()), ("Cookie", f"session={ED.token()}"), ("X-Assertion", ED.token(org_id="a"))]
        responses = [request(served, "/a", key, headers=[field]) for field in sent]
    assert [(each.status, each.replayed) for each in responses] == [(200, False), (200, True), (200, False)]
    assert tally.seen("/a")[0].header("X-Assertion") == [sent[0][1]]


def test_one_of_several_audiences_is_enough(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys} audience=a issuer={ISSUER} audience=b,c;")
    assert [pay(gateway, key, EC.token(aud=aud)).status for aud in ("a", "b,c", ["x", "b,c"], "b", ["x"])] == [200] * 3 + [401] * 2


@pytest.mark.parametrize("words,code,message", [
    ("header=", 1, "needs one name"), ("header=$http_a", 1, "needs one name"), ("cookie=a,b", 1, "needs one name"),
    ("audience=", 1, "needs a text"), ("issuer=a issuer=b", 1, "only once"), ("from=a", 1, '"header=NAME" or "cookie=NAME"'),
    ("header=X-Token; idempotency_scope $http_x_token", 0, "is the token itself"),
    ("; idempotency_token_claim $a /a maybe", 1, 'must be "optional"'),
    ("; idempotency_token_claim $a /a; idempotency_token_claim $a /a optional", 1, 'duplicate "a" variable'),
])
def test_a_mistake_in_the_directives_is_named(guarded, keys, words, code, message):
    result, said = guarded(f"idempotency_token {keys} {words};", run=False).test()
    assert result == code and message in said


# The file

def test_the_file_may_be_one_jwk_or_pem_however_it_was_saved(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys};", workers=1)
    pay(gateway, key, EC.token())
    private = EC.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    p384, ed448 = Signer("ES384"), Signer("Ed448")
    files = [(json.dumps(ED.jwk, indent=2), [ED]), (RSA.pem(PublicFormat.PKCS1), [RSA, Signer("PS512", None)]), (certificate(EC), [EC]),
             (f"# old\n{p384.pem()}\n{private}-----BEGIN PUBLIC KEY-----\n!\n-----END PUBLIC KEY-----\n{RSA.pem()}{ed448.pem()}",
              [p384, RSA, ed448])]
    for text, signers in files:
        for saved in (text, "\ufeff" + text.rstrip().replace("\n", "\r\n")):
            publish(keys, Signer(kid="marker").jwk)
            assert pay(gateway, key, Signer(kid="absent").token()).status == 503  # has the file read
            keys.write_bytes(saved.encode())
            assert all(pay(gateway, key, signer.token()).replayed for signer in signers), saved
            assert refusal(pay(gateway, key, Signer(kid=None).token()))
    assert "key 2 is a private key" in gateway.log() and "key 3 is malformed PEM" in gateway.log()
    assert private.splitlines()[1] not in gateway.log()


def unusable_keys():
    """Each with its reason."""
    x = base64.urlsafe_b64decode(EC.jwk["x"] + "=")
    order_8, p = 0x5fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826, 2**255 - 19
    weak = [("Ed25519", y.to_bytes(32, "little")) for y in (0, 1, 1 + 2**255, p - 1, p + 1, order_8, p - order_8)]
    weak += [("Ed448", y.to_bytes(57, "little")) for y in (0, 1, 2**448 - 2**224 - 2)]
    return [({**EC.jwk, "x": b64(x[1:])}, "full length"), ({**EC.jwk, "y": EC.jwk["x"]}, "not a point"),
            ({**EC.jwk, "crv": "secp256k1"}, '"crv"'), ({**ED.jwk, "crv": "X25519"}, '"crv"'), ({**ED.jwk, "x": "AA"}, "full length"),
            ({**EC.jwk, "use": "signature"}, 'unknown "use"'), ({**EC.jwk, "use": "SIG"}, 'unknown "use"'),
            ({**EC.jwk, "use": ""}, 'empty "use"'), ({**EC.jwk, "key_ops": ["sign"]}, '"key_ops"'),
            ({**EC.jwk, "alg": "ES384"}, "does not fit"), ({**RSA.jwk, "alg": "HS256"}, "does not fit"), ({**RSA.jwk, "alg": "rs256"}, '"alg"'),
            ({**RSA.jwk, "e": "AQ"}, "exponent"), ({**RSA.jwk, "n": 7.5}, 'needs "n"'), (Signer("RS256", bits=1024).jwk, "too short"),
            ({**EC.jwk, "d": "hush"}, "private"), ({"kty": "oct", "k": "hush"}, "too short"), ({"kty": "AKP"}, '"kty"'), ({}, '"kty"'),
            *(({"kty": "OKP", "crv": curve, "x": b64(point)}, "weak") for curve, point in weak)]


def test_an_unusable_key_is_skipped_and_logged(guarded, keys, key):
    bad = [{**jwk, "kid": f"bad-{n}"} for n, (jwk, _) in enumerate(unusable_keys())]
    gateway = guarded(f"idempotency_token {keys};")
    new = Signer(kid="new")
    publish(keys, *bad, None, {**RSA.jwk, "use": "enc", "alg": "RSA-OAEP"}, new.jwk)
    assert pay(gateway, key, new.token()).status == 200
    wait_until(lambda: "is for encryption" in gateway.log(), what="the last skipped key")
    code, said = gateway.test()
    assert code == 0
    for text, level in ((gateway.log(), "[error]"), (said, "[warn]")):
        for n, (_, reason) in enumerate(unusable_keys()):
            (line,) = [line for line in text.splitlines() if f'key {n + 1} ("bad-{n}")' in line and level in line]
            assert str(keys) in line and reason in line
        assert "hush" not in text and not any("for encryption" in line and level in line for line in text.splitlines())
    assert "cannot use" in refusal(pay(gateway, key, EC.token({"kid": "bad-5"})))


ODD = rb'"a": 1, "a": 2, "b": 1e999, "c": 18446744073709551616, "g": "\u0000\ud800", "\u0000": 0, "h": "' + b'\xe9", "f": ' + b"[" * 2100 + b"]" * 2100


def test_what_idem_does_not_use_spoils_neither_a_key_nor_a_token(guarded, keys, key):
    n = base64.b64encode(b"\0" + RSA.key.public_key().public_numbers().n.to_bytes(256, "big")).decode()
    jwk = json.dumps({**RSA.jwk, "n": n, "x5c": "none", "x5t": 1, "p": [], "crv": 5}).encode()
    keys.write_bytes(b'{%s, "keys": [%s, %s}]}' % (ODD, jwk[:-1], ODD))
    gateway = guarded(f"idempotency_token {keys};", "large_client_header_buffers 4 32k;")
    token = signed(RSA, b'{"alg": "RS256", "kid": null, "typ": 1, "jku": [], %s}' % ODD,
                   b'{"sub": 7, "iat": "today", "aud": {}, "aud": 1, "nbf": null, "exp": 1e999, %s}' % ODD)
    assert pay(gateway, key, token).status == 200
    assert pay(gateway, key, RSA.token(iss=None, sub="7")).replayed


def test_what_idem_uses_must_be_unmistakable(guarded, keys, key):
    gateway = guarded(f"idempotency_token {keys}; idempotency_token_claim $org /org optional; idempotency_scope '$org $idempotency_caller';")
    header = b'{"alg": "ES256"}'
    assert pay(gateway, key, signed(EC, b'{"alg": "ES256", "alg": "ES256", "kid": "one", "kid": "one"}')).status == 200
    for claims in (b'"sub": "a", "exp": null', rb'"sub": "\ud800"', b'"sub": "\xe9"', b'"sub": "a", "iss": "\xc0\x8a"', b'"sub": "a", "org": "\xe9"'):
        assert refusal(pay(gateway, key, signed(EC, header, b"{%s}" % claims))), claims
    assert "well-formed" in refusal(pay(gateway, key, signed(EC, b'{"alg": "none", "alg": "ES256"}')))
    token = next(each for each in iter(EC.token, None) if "-" in each.split(".")[2])
    message, signature = token.rsplit(".", 1)
    for other in (token + "=", f"{message}.{signature.replace('-', '+')}"):
        assert "well-formed" in refusal(pay(gateway, key, other))


# Signatures

def test_a_signature_of_another_shape_is_wrong(guarded, tally, keys, key):
    secret = Signer("HS512", "secret")
    keys.write_text(json.dumps({"keys": [EC.jwk, RSA.jwk, ED.jwk, secret.jwk]}))
    gateway = guarded(f"idempotency_token {keys};")

    def token(alg, sign):
        message = b64(json.dumps({"alg": alg}).encode()) + "." + b64(b'{"sub": "alice"}')
        return f"{message}.{b64(sign(message.encode()))}"

    def der(message):
        return EC.key.sign(message, ec.ECDSA(hashes.SHA256()))

    def pair(message, size=32):
        return b"".join(half.to_bytes(size, "big") for half in utils.decode_dss_signature(der(message)))

    def pss(salt):
        return lambda message: RSA.key.sign(message, padding.PSS(padding.MGF1(hashes.SHA256()), salt), hashes.SHA256())

    def pkcs1(message):
        return RSA.key.sign(message, padding.PKCS1v15(), hashes.SHA256())

    right = [("ES256", pair), ("PS256", pss(32)), ("RS256", pkcs1), ("EdDSA", ED.key.sign), ("Ed25519", ED.key.sign),
             ("HS512", lambda m: hmac.digest(secret.key, m, "sha512"))]
    wrong = [("ES256", der), ("ES256", lambda m: pair(m, 33)), ("ES256", lambda m: bytes(64)), ("ES256", lambda m: b"\xff" * 64),
             ("ES256", lambda m: bytes(32) + pair(m)[32:]), ("ES256", lambda m: pair(m)[:32] + bytes(32)), ("ES384", pair),
             ("PS256", pss(0)), ("PS256", pss(64)), ("PS256", pkcs1), ("RS256", pss(32)), ("RS384", pkcs1), ("Ed448", ED.key.sign),
             ("HS256", lambda m: hmac.digest(secret.key, m, "sha512")[:32]), ("HS256", lambda m: hmac.digest(b"", m, "sha256")),
             *(("HS256", lambda m, each=each: hmac.digest(each.pem().encode(), m, "sha256")) for each in (EC, RSA, ED))]
    for alg, sign in right:
        wrong += [(alg, lambda m, s=sign, change=change: change(s(m))) for change in
                  (lambda s: s[:-1], lambda s: s[:len(s) // 2], lambda s: s + b"\0", lambda s: b"\0" + s, lambda s: s[:-1] + bytes([s[-1] ^ 1]))]
    for number, (alg, sign) in enumerate(wrong):
        assert pay(gateway, key, token(alg, sign)).status == 401, (number, alg)
    assert tally.count() == 0
    assert [pay(gateway, key, token(alg, sign)).status for alg, sign in right] == [200] * len(right)


def test_a_shape_that_is_not_supported_is_named(guarded, tally, keys, key):
    gateway = guarded(f"idempotency_token {keys};")
    shapes = {"DPoP": "DPoP " + EC.token(), "Opaque": "Bearer 2YotnFZFEjr1zCsicMWpAA", "PASETO": "Bearer v4.public.AAAA",
              "JWE": "Bearer " + b64(b'{"alg": "dir", "enc": "A256GCM"}') + "..AAAA.AAAA.AAAA",
              "zip": "Bearer " + signed(EC, b'{"alg": "ES256", "zip": "DEF"}', b"\x01"), "crit": "Bearer " + EC.token({"crit": ["x"]}),
              "Other algorithms": "Bearer " + signed(EC, b'{"alg": "ES256K"}')}
    for name, value in shapes.items():
        detail = refusal(request(gateway, "/a", key, headers=[("Authorization", value)]))
        assert name in detail and "not supported" in detail and "auth_request" in detail
        assert name == "DPoP" or "whoami" in detail
    assert "Microsoft Graph" in refusal(pay(gateway, key, RSA.token({"nonce": "a"})[:-4] + "AAAA"))
    assert tally.count() == 0


# Issuers

def issuers():
    """The file, the directive's options, the field with the token, the signer, and what its tokens have beside the usual."""
    pem = certificate(RSA)
    x509s = {"x5c": ["".join(pem.splitlines()[1:-1])], "x5t": "dGh1bWI"}
    plain = {name: RSA.jwk[name] for name in ("kty", "kid", "n", "e")}
    rsa, cognito = {**plain, "use": "sig", "alg": "RS256"}, Signer("RS256", "ab+c/d=")
    bearer = ("Authorization", "Bearer {}")
    cloudflare = {"keys": [rsa], "public_cert": {"kid": "rsa", "cert": pem}, "public_certs": [{"kid": "rsa", "cert": pem}]}
    return {
        "cloudflare": (cloudflare, "header=Cf-Access-Jwt-Assertion audience=payments", ("cf-access-jwt-assertion", "{}"), RSA,
                       {"aud": ["payments"], "type": "app"}),
        "cloudflare-cookie": (cloudflare, "cookie=CF_Authorization", ("Cookie", "CF_AppSession=a; CF_Authorization={}"), RSA, {}),
        "iap": ({"keys": [{**EC.jwk, "alg": "ES256", "use": "sig"}]}, "header=X-Goog-IAP-JWT-Assertion audience=/projects/1/apps/a",
                ("x-goog-iap-jwt-assertion", "{}"), EC, {"aud": "/projects/1/apps/a", "sub": "accounts.google.com:1", "google": {}}),
        "auth0": ({"keys": [{**rsa, **x509s}]}, "audience=payments", bearer, RSA, {"aud": ["payments", ISSUER + "userinfo"], "sub": "auth0|1"}),
        "keycloak": ({"keys": [{**rsa, "kid": "other", "use": "enc", "alg": "RSA-OAEP"}, {**rsa, **x509s, "x5t#S256": "a"}]}, "", bearer, RSA,
                     {"nbf": 0, "realm_access": {"roles": []}}),
        "entra": ({"keys": [{**plain, **x509s, "use": "sig", "issuer": "https://login.example.com/{tenantid}/v2.0"}]},
                  "audience=api://payments audience=payments", bearer, RSA, {"tid": "a", "nbf": int(time.time()) + 1}),
        "okta": ({"keys": [rsa]}, "audience=api://default", bearer, RSA, {"aud": "api://default", "ver": 1, "scp": ["pay"]}),
        "cognito": ({"keys": [{**rsa, "kid": cognito.kid}]}, "", bearer, cognito, {"aud": None, "client_id": "a", "token_use": "access"}),
    }


@pytest.mark.parametrize("name", list(issuers()))
def test_a_renewed_token_of_a_common_issuer_gets_the_replay(guarded, keys, key, name):
    file, options, (field, value), signer, claims = issuers()[name]
    keys.write_text(json.dumps(file))
    gateway = guarded(f"idempotency_token {keys} issuer={ISSUER} {options};", workers=1)
    responses = [request(gateway, "/a", key, headers=[(field, value.format(signer.token(iat=int(time.time()), **claims)))]) for _ in "ab"]
    assert [(each.status, each.replayed) for each in responses] == [(200, False), (200, True)]
    assert not [line for line in (gateway.log() + gateway.read("stderr")).splitlines() if "skipped" in line and "[notice]" not in line]


def test_the_padded_tokens_of_an_aws_load_balancer_verify(guarded, keys, key):
    keys.write_text(EC.pem())
    gateway = guarded(f"idempotency_token {keys} header=X-Amzn-Oidc-Data;")
    token = signed(EC, b'{"alg": "ES256", "kid": "a"}', encode=lambda data: base64.urlsafe_b64encode(data).decode())
    assert token.count("=.") == 2 and request(gateway, "/a", key, headers=[("x-amzn-oidc-data", token)]).status == 200
