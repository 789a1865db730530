"""Signed requests, from real signers: the default scope is warned of, and examples/callers/signed.conf executes each once."""
import contextlib
import hashlib
import hmac
import http.server
import re
import subprocess
import threading
import uuid

import pytest

from harness.client import request
from harness.recipes import start_recipe
from harness.status import LOCATION, status

SECRETS = {"alice": "secret-of-alice", "bob": "secret-of-bob"}


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def check_sigv4(method, target, headers, body):
    user, scope, names, signature = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(\w+)/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)",
                                                 headers["Authorization"]).groups()
    path, _, query = target.partition("?")
    fields = "".join(f"{name}:{headers[name]}\n" for name in names.split(";"))
    canonical = "\n".join([method, path, query, fields, names, sha256(body)])
    secret = f"AWS4{SECRETS[user]}".encode()
    for part in (*scope.split("/"), "\n".join(["AWS4-HMAC-SHA256", headers["X-Amz-Date"], scope, sha256(canonical.encode())])):
        secret = hmac.digest(secret, part.encode(), "sha256")
    return secret.hex() == signature and user


def check_digest(method, target, headers, _):
    said = {name: value.strip('"') for name, value in re.findall(r'(\w+)=("[^"]*"|[^, ]+)', headers["Authorization"])}
    user = said["username"]
    parts = [sha256(f"{user}:shop:{SECRETS[user]}".encode()), said["nonce"], said["nc"], said["cnonce"], "auth",
             sha256(f"{method}:{target}".encode())]
    return sha256(":".join(parts).encode()) == said["response"] and user


def check_oauth(method, target, headers, body):
    from oauthlib import oauth1

    class Validator(oauth1.RequestValidator):
        enforce_ssl = False
        client_key_length = (1, 30)

        def validate_timestamp_and_nonce(self, *_, **__):
            return True

        def validate_client_key(self, user, _):
            return user in SECRETS

        def get_client_secret(self, user, _):
            return SECRETS[user]

    valid, parsed = oauth1.SignatureOnlyEndpoint(Validator()).validate_request(f"http://{headers['Host']}{target}", method,
                                                                               body.decode(), dict(headers))
    return valid and parsed.client_key


class Shop(http.server.BaseHTTPRequestHandler):
    """Checks the signature on every route. All but /whoami charge."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        asked = self.path == "/whoami"
        method, target = (self.headers["X-Original-Method"], self.headers["X-Original-URI"]) if asked else ("POST", self.path)
        check = {"AWS4-HMAC-SHA256": check_sigv4, "Digest": check_digest, "OAuth": check_oauth}.get(
            self.headers.get("Authorization", "").partition(" ")[0])
        user = check and check(method, target, self.headers, body)
        if not user:
            self.answer(401, "WWW-Authenticate", f'Digest realm="shop", qop="auth", algorithm=SHA-256, nonce="{uuid.uuid4()}"')
        elif asked:
            self.answer(200, "X-Account", user)
        else:
            self.server.charges.append((user, body))
            self.answer(201, "X-Charge", str(len(self.server.charges)))

    def answer(self, code, name, value):
        self.send_response(code)
        self.send_header(name, value)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def shop():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Shop) as server, contextlib.ExitStack() as stack:
        server.charges, server.port = [], server.server_port
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        stack.callback(server.shutdown)
        yield server


def curl(*options):
    def send(gateway, key, user, secret, body):
        # SigV4 signs every header, and has the time only in seconds.
        said = subprocess.run(["curl", "-sS", "--noproxy", "*", *options, "-u", f"{user}:{secret}", "-H", f"Idempotency-Key: {key}",
                               "-H", f"X-Try: {uuid.uuid4()}", "--data-binary", "@-", "-o", "/dev/null",
                               "-w", "%{http_code} %header{x-charge}", f"http://127.0.0.1:{gateway.port}/charges?a=1"],
                              input=body, capture_output=True, text=True, check=True, timeout=30).stdout
        return said.strip()

    return send


def oauth(gateway, key, user, secret, body):
    from oauthlib import oauth1

    _, headers, _ = oauth1.Client(user, secret).sign("http://gateway/charges?a=1", "POST", body,
                                                     {"Content-Type": "application/x-www-form-urlencoded"})
    answer = request(gateway, "/charges?a=1", key, body=body.encode(), headers=headers.items())
    return f"{answer.status} {answer.get('X-Charge') or ''}".strip()


SIGNERS = pytest.mark.parametrize("send", [
    pytest.param(curl("--aws-sigv4", "aws:amz:eu:shop"), id="sigv4"), pytest.param(curl("--digest"), id="digest"),
    pytest.param(oauth, id="oauth1", marks=pytest.mark.sweep)])


@SIGNERS
def test_a_signature_as_the_scope_is_warned_of(nginx, shop, plain_key, send):
    gateway = nginx(f"""location / {{ idempotency keys; proxy_set_header Host $http_host;
                        proxy_pass http://127.0.0.1:{shop.port}; }}""" + LOCATION)
    assert send(gateway, plain_key, "alice", "wrong", "amount=5") == "401" and status(gateway)["scope_warnings"] == []
    assert [send(gateway, plain_key, "alice", SECRETS["alice"], "amount=5") for _ in range(2)] == ["201 1", "201 2"]
    assert [warning["code"] for warning in status(gateway)["scope_warnings"]] == ["request-signed"]


@SIGNERS
@pytest.mark.parametrize("size", [1, 500_000])
def test_the_recipe_executes_once_and_replays_only_to_the_signer(nginx, shop, key, send, size):
    gateway = start_recipe(nginx, "signed.conf", shop)
    body = "amount=5&note=" + "x" * size
    assert [send(gateway, key, "alice", SECRETS["alice"], body) for _ in range(3)] == ["201 1"] * 3
    assert send(gateway, key, "alice", "wrong", body) == "401"
    assert send(gateway, key, "alice", SECRETS["alice"], body + "y") == "422"
    assert send(gateway, key, "bob", SECRETS["bob"], body) == "201 2"
    assert shop.charges == [("alice", body.encode()), ("bob", body.encode())]
    assert status(gateway)["scope_warnings"] == [] and "[warn]" not in gateway.log()
