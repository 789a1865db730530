"""A client follows a redirect with its key, and no retry repeats the work before it."""
import functools
import re
import select
import urllib.parse

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.outcomes import describe
from harness.wait import wait_until

CHANGED, REPLAYED, UNKNOWN = "409 caller-changed", "201 replayed", "409 outcome-unknown"


@pytest.fixture
def send(guarded, tally, key):
    """Starts a gateway, and returns a client. Its requests name the backend's answer in a header, which is not compared."""
    def start(directives=""):
        gateway = guarded(server=f"""location /shop/ {{ idempotency keys; {directives} proxy_pass http://127.0.0.1:{tally.port}/?$http_script; }}
            location = /ask {{ proxy_pass http://127.0.0.1:{tally.port}/?h=Idempotency-Status:302&h=Location:/shop/b; }}""")

        def client(path, status=201, to=None, token="one", host="a.example", scheme="http", method="PUT", **more):
            script = f"status={status}" + (f"&h=Location:{urllib.parse.quote(to)}" if to else "")
            fields = [("Authorization", token), ("Host", host), ("X-Forwarded-Proto", scheme), ("Script", script)]
            return describe(request(gateway, "/shop/" + path, key, method=method, headers=fields, **more))
        client.log = gateway.log
        return client
    return start


@pytest.mark.parametrize("directives", ["", "idempotency_fingerprint same;"])
@pytest.mark.parametrize("status, location, follower", [
    *((status, "/shop/a/", {"path": "a/"}) for status in (301, 302)),
    *((status, "b", {"path": "b"}) for status in (301, 302)),
    (301, "http://WWW.a.example:81/shop/a", {"path": "a", "host": "www.a.example"}),
    (301, "?v=2", {"path": "a?v=2"}),
    (301, "https://a.example/shop/a", {"path": "a", "scheme": "https"}),
])
def test_a_put_arrives_and_each_link_runs_once(send, tally, directives, status, location, follower):
    put = send(directives)
    assert [put("a", status, location), put("a"), put(**follower), put("a"), put(**follower)] == [
        str(status), f"{status} replayed", "201", f"{status} replayed", REPLAYED]
    assert put("a", host="alias.example") == f"{status} replayed" and put(**follower, token="two") == CHANGED
    assert {put("a") for _ in range(8)} == {f"{status} replayed"} and "[redirect-loop]" not in put.log()
    assert tally.count() == 2


@pytest.mark.parametrize("status, location, follower", [
    *((status, location, {"path": "a?ok=1"}) for status in (302, 303) for location in ("/shop/a?ok=1", "?ok=1", "/api/shop/a?ok=1")),
    (303, "a/", {"path": "a/"}),
    (302, "http://www.a.example/shop/a", {"path": "a", "host": "www.a.example"}),
])
def test_a_handler_that_redirects_to_its_own_path_runs_once(send, tally, status, location, follower):
    put = send()
    assert put("a", status, location, body=b"") == str(status) and put(**follower, body=b"") != "201" and tally.count() == 1


@pytest.mark.parametrize("location", ["/shop/a", "http://a.example/shop/a", "#top", "./a", "%61"])
def test_a_redirect_to_the_request_itself_is_replayed_until_a_warning(send, location):
    put = send()
    assert [put("a", 302, location) for _ in range(8)] == ["302", *["302 replayed"] * 7] and "[redirect-loop]" not in put.log()
    assert put("a") == "302 replayed" and "[redirect-loop]" in put.log()


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("circle", [["pay", "refresh"], ["pay", "sso", "refresh"]])
def test_a_circle_is_refused(send, tally, circle):
    put = send()
    assert {put(path, 307, following) for path, following in zip(circle, [*circle[1:], "pay"])} == {"307"}
    assert put("pay") == UNKNOWN and "[redirect-loop]" in put.log() and tally.count() == len(circle)


def test_a_circle_of_303s_is_refused_too(send):
    post = functools.partial(send(), method="POST", body=b"")
    assert [post("a", 303, "b"), post("b", 303, "a"), post("a")] == ["303", "303", UNKNOWN]


def test_a_circle_through_a_login_page_arrives(send):
    put = send("idempotency_login_page /shop/refresh;")
    assert [put("pay", 307, "refresh"), put("refresh", 307, "pay"), put("pay"), put("pay")] == ["307", "307", "201", REPLAYED]


def test_a_redirect_that_asking_has_found_can_be_followed(send):
    put = send("idempotency_in_doubt ask=/ask;")
    assert [put("a", 504), put("a"), put("b"), put("b")] == ["504", "302 replayed", "201", REPLAYED]


@pytest.mark.parametrize("last", ["v2/pay", "https://bank.example/shop/pay"])
def test_a_chain_that_ends_like_its_start_is_no_circle(send, last):
    put = send()
    assert [put("pay", 308, "x"), put("x", 307, last), put("pay")] == ["308", "307", "308 replayed"]


@pytest.mark.parametrize("status", [302, 303, 307])
@pytest.mark.parametrize("token", ["one", "two"])
def test_a_retry_after_a_login_is_explained_and_cured(send, status, token):
    post = functools.partial(put := send(), method="POST")
    assert post("pay", status, "/login?next=/pay") == str(status) and "[redirect-recorded]" not in put.log()
    assert post("pay", token=token) == (CHANGED if token == "two" else f"{status} replayed")
    assert re.search(rf"a {status} redirect.*idempotency_login_page.*\[redirect-recorded\]", put.log())
    post = functools.partial(send("idempotency_login_page /login;"), method="POST")
    assert [post("pay", status, "/login?next=/pay"), post("pay", token=token)] == [str(status), "201"]


@pytest.mark.parametrize("pages, location, releases", [
    ("/login", "/receipt?then=/login", False),
    ("/other /login", "https://A.example:8443/login/#form", True),
    ("/login", "../login", True),
    ("/login", "https://bank.example/login", False),
    ("/login", "/login-done", False),
    ("https://id.example/authorize", "https://id.example/authorize?state=1", True),
    ("https://id.example/authorize", "/authorize", False),
    ("/login?next=", "/login?lang=en&next=/pay", True),
    ("/login?next=", "/login?registered=1", False),
    ("off", "/login", False),
])
def test_only_a_redirect_to_the_login_page_releases_its_key(send, pages, location, releases):
    put = send(f"idempotency_login_page {pages};")
    assert [put("pay", 302, location), put("pay")] == ["302", "201" if releases else "302 replayed"]


def test_a_correction_after_a_slash_is_explained_and_cured(send):
    for directives, corrected in ("", "422 key-reused"), ("idempotency_outcome not-executed status=301;", "301"):
        put = send(directives)
        assert [put("a", 301, "a/"), put("a/", 422), put("a", 301, "a/", body=b"right")] == ["301", "422", corrected]
        assert ("[redirect-recorded]" in put.log()) == (not directives)


@pytest.mark.parametrize("directive", ["login_page login", "login_page /login*", "login_page /$uri", "login_page https://", 'login_page ""',
                                       "outcome not-executed status=3xx", "outcome not-executed status=504", "outcome refused status=200"])
def test_a_cure_that_cannot_work_or_is_too_wide_is_refused(guarded, directive):
    assert "invalid value" in guarded(f"idempotency_{directive};", run=False).test()[1]


def test_an_observer_records_a_redirect_before_its_client_can_follow(nginx, tally, key):
    gateway = nginx(f"location / {{ idempotency keys observe; proxy_buffering off; proxy_pass http://127.0.0.1:{tally.port}; }}")
    with Http1(gateway.port) as client:
        client.send("/a?status=301&h=Location:/b&sse=1&h=Content-Type:text/html", key, headers=[("Authorization", "one")])
        wait_until(tally.count)
        settle(0.3)
        assert select.select([client.socket], [], [], 0)[0] == []
        tally.open("sse")
        assert client.read().status == 301
