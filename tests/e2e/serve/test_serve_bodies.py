"""The gateway's default limit on request bodies holds only on guarded routes."""
import pytest

from harness.client import Http1, request
from harness.recipes import serve_lines

LARGE = 70 << 20
PUSH = "/alice/shop.git/git-receive-pack"
ONLY_ROUTES = "caller shared\nroute POST /orders\n"
ALL_BUT_PUSHES = "caller shared\nroute POST /{owner}/{repository}/git-receive-pack off\n"


def is_refused(gateway, path, length=LARGE):
    """Only announces the body."""
    with Http1(gateway.port) as client:
        client.send(path, "k", b"", headers=[("Expect", "100-continue")], length=length)
        return {b"HTTP/1.1 413": True, b"HTTP/1.1 100": False}[client.stream.read(12)]


def is_chunk_refused(gateway, path):
    with Http1(gateway.port) as client:
        client.send_raw(f"POST {path} HTTP/1.1\r\nHost: a\r\nIdempotency-Key: k\r\nTransfer-Encoding: chunked\r\n\r\n{LARGE:x}\r\nx".encode())
        return client.read().status == 413


@pytest.mark.parametrize("lines", [ONLY_ROUTES, ALL_BUT_PUSHES, "caller shared\nguard /orders\n"], ids=["routes", "off", "prefix"])
@pytest.mark.parametrize("observe", ["off", "on"])
def test_only_guarded_routes_have_a_default_limit(serve, tmp_path, lines, observe):
    gateway = serve_lines(serve, tmp_path, f"{lines}observe {observe}\n")
    assert not is_refused(gateway, PUSH)
    assert is_refused(gateway, "/orders") == (observe == "off")
    assert observe == "on" or is_chunk_refused(gateway, "/orders")
    assert not is_refused(gateway, "/orders", 64 << 20)


def test_a_large_push_in_chunks_reaches_the_api(serve, tally, tmp_path):
    gateway = serve_lines(serve, tmp_path, ALL_BUT_PUSHES)
    with Http1(gateway.port, 60) as client:
        client.send_raw(f"POST {PUSH} HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n{LARGE:x}\r\n".encode())
        client.send_raw(bytes(LARGE) + b"\r\n0\r\n\r\n")
        assert client.read().status == 200
    assert tally.seen(PUSH)[0].body.startswith(b"%d " % LARGE)
    assert [request(gateway, "/orders", "k", chunked=True).replayed for _ in range(2)] == [False, True]


@pytest.mark.parametrize("lines", [ONLY_ROUTES, ALL_BUT_PUSHES], ids=["routes", "off"])
@pytest.mark.parametrize("limit", ["max-body 1k", "set server include={}/limit.conf"])
def test_the_operators_limit_holds_on_all_routes(serve, tmp_path, lines, limit):
    (tmp_path / "limit.conf").write_text("client_max_body_size 1k;\n")
    gateway = serve_lines(serve, tmp_path, lines + limit.format(tmp_path))
    assert [is_refused(gateway, path, length) for path in (PUSH, "/orders") for length in (1024, 1025)] == [False, True] * 2
