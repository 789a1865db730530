"""Mistakes that only a gateway can make. Each gets a warning, and its cure gets none."""
import re
import socket
import types

import pytest

from harness.admin import TOKEN, Admin, admin_location
from harness.client import request
from harness.ports import free_ports
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

REAL_IP = "set_real_ip_from 127.0.0.1;"


def stop_for_codes(gateway):
    gateway.stop(quick=False)
    return re.findall(r"\[([a-z]+(?:-[a-z]+)+)\]", gateway.log())


@pytest.mark.parametrize("kind", ["fastcgi", "uwsgi", "scgi"])
@pytest.mark.parametrize("method, codes", [("$request_method", ["login-repeats"]), ("GET", [])])
def test_a_login_that_gets_the_clients_request(guarded, key, kind, method, codes):
    gateway = guarded("auth_request /who;", f"""location = /who {{
        {kind}_param REQUEST_METHOD {method}; {kind}_param REQUEST_URI $request_uri; {kind}_pass unix:/nonexistent; }}""")
    request(gateway, "/a", key)
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("method, codes", [("POST", ["mirror-unguarded"]), ("GET", [])])
def test_a_mirror(guarded, tally, key, method, codes):
    gateway = guarded("mirror /copy;", f"location = /copy {{ proxy_pass http://127.0.0.1:{tally.port}; }}")
    request(gateway, "/a", key, method=method)
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("directives, headers, codes", [
    ("", {"Origin": "http://shop.example"}, ["cors-missing"]),
    ("", {"Origin": "http://api.example:81", "Sec-Fetch-Site": "same-site", "Sec-Fetch-Mode": "cors"}, ["cors-missing"]),
    ("", {"Origin": "http://api.example"}, []),
    ("", {"Origin": "http://shop.example", "Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}, []),
    ("add_header Access-Control-Allow-Origin * always;", {"Origin": "http://shop.example"}, []),
])
def test_an_answer_that_a_page_cannot_read(guarded, directives, headers, codes):
    gateway = guarded(directives)
    for method in "OPTIONS", "POST":
        request(gateway, "/a?h=Access-Control-Allow-Origin:*", None, method=method, headers=[("Host", "api.example"), *headers.items()])
    assert stop_for_codes(gateway) == codes


def test_an_origin_that_the_api_does_not_admit_needs_no_answer(guarded, key):
    gateway = guarded()
    for origin, each in ("shop", key), ("stranger", key), ("stranger", None):
        request(gateway, "/a?h=Access-Control-Allow-Origin:http://shop.example", each, headers=[("Origin", f"http://{origin}.example")])
    assert stop_for_codes(gateway) == []


@pytest.mark.parametrize("body, codes", [(b"ab", ["upload-buffered"]), (b"abcd", [])])
def test_a_resumable_upload(guarded, body, codes):
    gateway = guarded()
    with socket.create_connection(("127.0.0.1", gateway.port)) as client:
        client.sendall(b"PATCH /a HTTP/1.1\r\nHost: a\r\nIdempotency-Key: k\r\nTus-Resumable: 1.0.0\r\nContent-Length: 4\r\n\r\n" + body)
    wait_until(gateway.results)
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("address, directives, codes", [
    ("192.0.2.1", "", ["status-public", "admin-without-tls"]),
    ("192.0.2.1", "allow 192.0.2.0/24; deny all; idempotency_silence admin-without-tls;", []),
    ("10.0.0.1", "", ["admin-without-tls"]),
    ("::1", "", []),
])
def test_pages_that_strangers_can_reach(guarded, tmp_path, address, directives, codes):
    gateway = guarded(server=REAL_IP + directives + "location /status { idempotency_status; }" + admin_location(tmp_path))
    headers = [("X-Real-IP", address)]
    assert request(gateway, "/status/json", method="GET", headers=headers).status == 200
    Admin(gateway)("GET", "keys/" + "0" * 64, headers=headers)
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("silenced, left", [("status-public", "admin-without-tls"), ("admin-without-tls", "status-public")])
def test_idem_serve_silences_the_warnings_of_its_pages(serve, tmp_path, silenced, left):
    status, admin = (types.SimpleNamespace(port=port) for port in free_ports(2))
    (tmp_path / "token").write_text(TOKEN)
    served = serve("--status", f"127.0.0.1:{status.port}", "--admin", f"127.0.0.1:{admin.port}", "--admin-token-file", str(tmp_path / "token"),
                   "--set", "http set_real_ip_from=127.0.0.1", "--set", f"silence=old-http {silenced}").ready()
    headers = [("X-Real-IP", "192.0.2.1")]
    assert request(status, "/json", method="GET", headers=headers).status == 200
    Admin(admin, "/")("GET", "keys/" + "0" * 64, headers=headers)
    assert served.end() == 0
    assert f"[{left}]" in served.said() and f"[{silenced}]" not in served.said()


@pytest.mark.parametrize("issuer, codes", [("https://b.example/1", ["issuers-mixed"]), ("https://a.example/2", [])])
def test_keys_that_verify_unrelated_issuers(guarded, tmp_path, key, issuer, codes):
    signer = Signer("HS256")
    gateway = guarded(f"idempotency_token {publish(tmp_path / 'jwks.json', signer.jwk)};")
    for name in "https://a.example/1", issuer:
        request(gateway, "/a", key, headers=bearer(signer.token(iss=name)))
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("directives, codes", [("", ["doubt-retried"]), ("idempotency_in_doubt reject;", [])])
def test_a_lost_response_under_acp(guarded, key, directives, codes):
    gateway = guarded("idempotency_contract acp;" + directives)
    for _ in range(2):
        request(gateway, "/a?rst=1", key, headers=[("Authorization", "a")])
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("script, codes", [("text=welcome", ["ask-constant"]), ("", [])])
def test_a_route_that_always_says_yes(guarded, tally, script, codes):
    gateway = guarded("idempotency_in_doubt ask=/ask;", f"location = /ask {{ proxy_pass http://127.0.0.1:{tally.port}/?{script}; }}")
    for key in "aabbcc":
        request(gateway, "/a?status=504", key, headers=[("Authorization", "a")])
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("script, codes", [("status=409", ["conflict-recorded"]), ("status=409&h=Retry-After:1", [])])
def test_a_conflict_after_an_earlier_attempt(guarded, key, script, codes):
    gateway = guarded("idempotency_in_doubt retry; idempotency_fingerprint $uri;")
    for query in "status=504", script:
        request(gateway, "/a?" + query, key)
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("script, codes", [("h=Via:varnish", ["proxy-released"]), ("", []), ("h=Via:varnish&h=Idempotency-Outcome:not-executed", [])])
def test_a_503_of_a_proxy(guarded, key, script, codes):
    gateway = guarded()
    request(gateway, "/a?status=503&h=Retry-After:5&" + script, key)
    assert stop_for_codes(gateway) == codes


@pytest.mark.parametrize("directives, code", [
    ("error_page 429 = @other;", "second-backend"), ("proxy_http_version 1.0;", "old-http"),
    ("idempotency_key body=/id; idempotency_required off;", "key-unreadable"), ("idempotency_whoami /me?text=[0] /0;", "whoami-guest")])
def test_a_warning_of_the_module_has_a_code_that_silences_it(guarded, key, directives, code):
    for silenced in "none", code:
        gateway = guarded(f"{directives} idempotency_silence {silenced};")
        request(gateway, "/a", key, body=b"no JSON")
        assert (f"[{code}]" in gateway.test()[1] + gateway.log()) == (silenced == "none")
