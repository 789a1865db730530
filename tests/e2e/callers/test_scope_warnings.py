"""Idem notices a scope that does not identify callers reliably, and says so in the log, on the status page and by idem doctor."""
import contextlib
import itertools
import socket
import time

import pytest

from harness.browser import Browser
from harness.client import request
from harness.gateway import NGINX
from harness.idem import idem, run_doctors
from harness.status import LOCATION, status
from harness.stores import store_line
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

SIGNER = Signer("HS256")
TOKEN = SIGNER.token(exp=int(time.time()) + 10 * 3600)
COOKIE = [("Cookie", "theme=dark; connect.sid=hush-0001; session=hush-0002")]
NUMBERS = itertools.count()
MAP = r'map $http_cookie $sid { "~connect\.sid=([^;]+)" $1; }'


def send(gateway, target="/a", headers=(), times=25):
    for _ in range(times):
        request(gateway, target, f"key-{next(NUMBERS)}", headers=headers)  # a random key needs no warning


def warned(gateway):
    return sorted((warning["location"], warning["code"]) for warning in status(gateway)["scope_warnings"])


@pytest.mark.parametrize("code,scope,target,headers", [
    ("token-expires", "", "/a", bearer(TOKEN)),
    ("token-expires", "idempotency_scope '$host $arg_token';", f"/a?token={TOKEN}", []),
    ("often-empty", "", "/a", COOKIE),
    ("often-empty", "idempotency_scope '$host $cookie_connect.sid' required; idempotency_silence name-cut;", "/a", COOKIE),
    ("cookie-renewed", "idempotency_scope $cookie_session;", "/a?h=Set-Cookie:session=hush-0003", COOKIE),
    ("cookie-renewed", "idempotency_scope $sid;", "/a?h=Set-Cookie:a=b&h=set-cookie:connect.sid=hush%3B+Path=/", COOKIE),
], ids=["bearer", "argument", "default", "dot", "cookie", "map"])
def test_it_is_said_once_in_each_place_with_its_cure(guarded, code, scope, target, headers):
    gateway = guarded(scope + "idempotency_anonymous share;" * (code == "often-empty"), LOCATION, http=store_line() + MAP)
    send(gateway, target, headers)
    assert warned(gateway) == [("/", code)]
    (warning,) = status(gateway)["scope_warnings"]
    (line,) = [line for line in gateway.log().splitlines() if "are not identified reliably" in line]
    assert "[error]" in line and 'use "idempotency_' in warning["cure"]
    for text in (line, *run_doctors(gateway, 1)):
        assert 'location "/"' in text and text.count(warning["problem"]) == 1 and warning["cure"] in text
        assert "hush" not in text and "eyJ" not in text


@pytest.mark.parametrize("scope,target,headers", [
    ("", "/a", bearer("an-api-key-eyJ.x")),
    ("", "/a", [("Authorization", "Basic YWxpY2U6cGFznonce=")]),
    ("", "/a", bearer(SIGNER.token(exp=None))),
    ("idempotency_ttl 1m;", "/a", bearer(TOKEN)),
    ("", "/a?status=403", bearer(TOKEN)),
    ("idempotency_scope 'hooks of $server_name'; idempotency_silence scope-is-place;", "/a", []),
    ("idempotency_scope $cookie_session;", "/a?h=Set-Cookie:session=hush-0002%3B+Max-Age=9&h=Set-Cookie:connect.sid=x", COOKIE),
    ("idempotency_scope $cookie_session;", "/a?h=Set-Cookie:session=&h=Set-Cookie:odd&h=Set-Cookie:=", COOKIE),
], ids=["opaque", "base64", "lasting", "short-ttl", "refused", "shared", "same-cookie", "logout"])
def test_a_scope_that_holds_is_not_warned_of(guarded, scope, target, headers):
    gateway = guarded(scope, LOCATION)
    send(gateway, target, headers)
    assert warned(gateway) == []


def test_a_counter_that_equals_an_account_number_is_not_warned_of(guarded):
    gateway = guarded("idempotency_scope $http_x_account;", LOCATION)
    send(gateway, "/a?h=Set-Cookie:cart=2", [("X-Account", "1"), ("Cookie", "cart=1")], 1)
    assert warned(gateway) == []


def test_a_rare_empty_scope_is_not_warned_of_but_a_late_token_is(guarded):
    gateway = guarded("", LOCATION, workers=1)
    send(gateway, times=9)
    send(gateway, headers=bearer("an-api-key"), times=91)
    send(gateway, times=9)
    send(gateway, headers=bearer(TOKEN), times=61)
    assert warned(gateway) == [("/", "token-expires")]


def test_each_location_is_warned_of_until_a_reload_brings_the_cure(guarded, tally, tmp_path):
    gateway = guarded("if ($arg_x) { set $x 1; }",
                      LOCATION + f"location /b {{ idempotency keys observe; proxy_pass http://127.0.0.1:{tally.port}; }}")
    for target in ("/a", "/a?x=1", "/b"):
        send(gateway, target, bearer(TOKEN), 1)
    assert warned(gateway) == [("/", "token-expires"), ("/b", "token-expires")]
    assert [text.count("are not identified reliably") for text in run_doctors(gateway, 1)] == [2, 2]
    gateway.parts["server"] += f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)};"
    assert gateway.reload() == "reloaded"
    send(gateway, headers=bearer(TOKEN))
    assert all("has no warnings about scopes" in text for text in run_doctors(gateway, 0))


def test_the_doctor_says_when_it_cannot_ask(guarded):
    gateway = guarded()
    for path, why in ("/a", "the response is not Idem's status"), ("/a?status=403", "the server answered with status 403"):
        assert f"cannot be read: {why}" in idem("doctor", f"http://127.0.0.1:{gateway.port}{path}", code=3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        assert "cannot be read" in idem("doctor", "--timeout", "1s", f"http://127.0.0.1:{silent.getsockname()[1]}/", code=3)
    gateway.stop()
    assert "scopes were not checked" in idem("doctor", gateway.path("nginx.conf"), "--nginx", NGINX, code=None)


@pytest.mark.sweep
def test_the_page_shows_the_warning(guarded):
    gateway = guarded("", LOCATION)
    with contextlib.closing(Browser()) as browser:
        browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
        wait_until(lambda: "Requests are guarded" in browser.text("body"), what="the page")
        assert "are not identified reliably" not in browser.text("body")
        send(gateway, headers=bearer(TOKEN), times=1)
        wait_until(lambda: "idempotency_token /path" in browser.text("body"), what="the warning")
