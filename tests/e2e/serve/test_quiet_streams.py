"""The gateway keeps an unguarded event stream or WebSocket open while it is quiet."""
import collections.abc
import contextlib
import pathlib
import socket
import types

import pytest

from harness.client import Http1
from harness.gateway import settle
from harness.wait import wait_until

TIMEOUT_S = 1.5
EVENTS = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream; charset=utf-8\r\nTransfer-Encoding: chunked\r\n"
HEADS = {
    "/events": EVENTS,
    "/unbuffered": EVENTS + b"X-Accel-Buffering: no\r\n",
    "/socket": b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n",
    "/observed": EVENTS,
    "/guarded": EVENTS,
    "/limited": EVENTS,
    "/page": b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nTransfer-Encoding: chunked\r\n",
}
KEPT = {"/events", "/unbuffered", "/socket", "/observed"}


@pytest.fixture
def scene(serve) -> collections.abc.Iterator[types.SimpleNamespace]:
    """A gateway, and for each path of HEADS the client's and the API's end of a response that has begun."""
    with contextlib.ExitStack() as stack:
        api = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        gateway = serve("--upstream-timeout", f"{TIMEOUT_S * 1000:.0f}ms", "--late", "0", "--route", "POST /guarded", "--route", "POST /observed observe=on",
                        "--set", f"/limited proxy_read_timeout={TIMEOUT_S * 1000:.0f}ms", upstream=f"http://127.0.0.1:{api.getsockname()[1]}").ready()
        ends = {}
        for path, head in HEADS.items():
            client = stack.enter_context(Http1(gateway.port))
            if path in ("/guarded", "/observed"):
                client.send(path, path[1:])
            else:
                client.send(path, body=None, method="GET", headers=[("Connection", "Upgrade"), ("Upgrade", "websocket")] * (path == "/socket"))
            peer = stack.enter_context(api.accept()[0])
            peer.recv(9999)
            peer.sendall(head + b"\r\n1\r\na\r\n")
            client.read_head()
            assert client.stream.read(6) == b"1\r\na\r\n"
            ends[path] = client, peer
        yield types.SimpleNamespace(gateway=gateway, ends=ends)


def delivers(client: Http1, peer: socket.socket) -> bool:
    with contextlib.suppress(ConnectionError):
        peer.sendall(b"1\r\nb\r\n")
        return client.stream.read(6) == b"1\r\nb\r\n"
    return False


def test_only_an_unguarded_stream_outlasts_the_timeout_and_it_does_not_prevent_a_stop(scene) -> None:
    settle(2 * TIMEOUT_S)
    assert {path for path, ends in scene.ends.items() if delivers(*ends)} == KEPT
    assert scene.gateway.end() == 0


def has_keepalive(local_port: int, remote_port: int) -> bool:
    """In /proc/net/tcp, the timer 02 is that of TCP's keepalive."""
    rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines())
    return any(row[1].endswith(f":{local_port:04X}") and row[2].endswith(f":{remote_port:04X}") and row[5].startswith("02:") for row in rows)


def test_the_gateway_looks_for_a_peer_that_has_vanished_and_closes_the_stream_of_one_that_has_left(scene) -> None:
    client, peer = scene.ends["/events"]
    for end in client.socket, peer:
        wait_until(lambda: has_keepalive(end.getpeername()[1], end.getsockname()[1]), seconds=5, what="TCP's keepalive")
    client.close()
    peer.settimeout(20)
    assert peer.recv(1) == b""
