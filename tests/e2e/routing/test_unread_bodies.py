"""A backend sends a body that HTTP forbids, and the next payment must not take it for its response."""
import contextlib
import http.client
import select

import pytest

from harness.client import request
from harness.stores import store_line
from harness.tally import Tally
from harness.wait import wait_until


class Sloppy(Tally):
    """Answers /page with the query's status and fields. The body, if it has one, follows only when the connection is used again."""

    def __init__(self):
        super().__init__()
        self.connections = []

    def _answer(self, connection, sent, number):
        self.connections.append(connection)
        if sent.path == "/garbage":
            connection.sendall(b"no status line\n")
            return False
        if sent.path != "/page":
            return super()._answer(connection, sent, number)
        lines = [f"HTTP/1.1 {sent.arg('status', 200)} Fine", *sent.query.get("h", []), "", ""]
        connection.sendall("\r\n".join(lines).encode())
        select.select([connection], [], [], 60)
        connection.sendall(sent.arg("text", "").encode())
        return True


@pytest.fixture
def tally():
    with contextlib.closing(Sloppy()) as backend:
        yield backend


@pytest.fixture
def gateway(nginx, tally):
    return nginx("""proxy_http_version 1.1; proxy_set_header Connection "";
        location / { idempotency keys; proxy_pass http://api; }
        location = /page { proxy_pass http://api; proxy_intercept_errors on; error_page 404 /sorry; }
        location = /peek { proxy_pass http://api/page; proxy_method HEAD; }
        location = /sorry { return 404; }""",
                 http=store_line() + f"upstream api {{ server 127.0.0.1:{tally.port}; keepalive 4; }}", workers=1)


def visit(gateway, method, target):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", gateway.port, timeout=20)) as client:
        client.request(method, target)
        client.getresponse().read()


@pytest.mark.parametrize("method, target", [
    ("HEAD", "/page?h=Content-Length:2"), ("HEAD", "/page?h=Transfer-Encoding:chunked"), ("HEAD", "/page?"),
    ("HEAD", "/page?status=404&h=Content-Length:2"), ("GET", "/peek?"), ("DELETE", "/page?status=204&h=Content-Type:text/plain"),
    ("DELETE", "/page?status=204&h=Content-Type:text/plain&h=Server:uvicorn"),
    ("DELETE", "/page?status=204&h=Content-Length:2"), ("GET", "/page?status=304&h=Transfer-Encoding:chunked")])
def test_a_payment_does_not_get_the_body_of_an_earlier_response(gateway, tally, key, method, target):
    visit(gateway, method, target + "&text=ok")
    first, retry = (request(gateway, "/charges?status=201", key) for _ in range(2))
    assert (first.status, retry.replayed, tally.count("/charges")) == (201, True, 1)


@pytest.mark.parametrize("method, target", [
    ("HEAD", "/page?h=Content-Length:0"), ("DELETE", "/page?status=204"), ("GET", "/page?status=304"), ("GET", "/other?keep=1")])
def test_a_connection_without_unread_bytes_is_kept(gateway, tally, key, method, target):
    visit(gateway, method, target)
    assert request(gateway, "/charges?status=201", key).status == 201
    assert len(set(tally.connections)) == 1


@pytest.mark.parametrize("guard, is_redirected, connections", [
    ("proxy_pass http://api;", True, 3), ("proxy_pass http://api;", False, 1),
    ("proxy_pass http://$arg_to;", False, 3), ("proxy_pass http://api; error_page 502 = /page;", False, 3)])
def test_an_upstream_is_left_alone_unless_a_guard_may_use_it(nginx, tally, key, guard, is_redirected, connections):
    upstreams = "".join(f"upstream {name} {{ server 127.0.0.1:{tally.port}; keepalive 4; }}" for name in ("api", "pages"))
    gateway = nginx(f"""proxy_http_version 1.1; proxy_set_header Connection "";
        location / {{ idempotency keys; {guard} }}
        location /page {{ proxy_pass http://pages; }}""", http=store_line() + upstreams, workers=1)
    if is_redirected:
        assert request(gateway, "/charges?h=X-Accel-Redirect:/page/receipt", key).status == 200
        tally.connections.clear()
    for _ in range(3):
        visit(gateway, "DELETE", "/page?status=204&h=Content-Type:text/plain")
    assert len(set(tally.connections)) == connections


def test_an_answer_that_is_not_http_is_named_as_the_cause(gateway, key):
    with contextlib.suppress(Exception):  # nginx passes it on as HTTP/0.9
        request(gateway, "/garbage", key)
    wait_until(lambda: "is in doubt" in gateway.log(), what="the doubt")
    assert "cause bad-response" in gateway.log()
