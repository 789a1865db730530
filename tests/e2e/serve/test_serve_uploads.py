"""A large upload that no guard needs does not wait on the gateway's disk, and a dry run refuses none."""
import collections.abc
import contextlib
import json
import socket

import pytest

from harness.client import Http1, request
from harness.recipes import serve_lines
from harness.wait import wait_until

LARGE = (64 << 20) + 1
ROUTE = "route POST /orders\n"
OBSERVE = "observe on\nlog-format json\n"


@pytest.fixture
def api() -> collections.abc.Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(20)
        yield listener


@pytest.fixture
def is_streamed(serve, tmp_path, api) -> collections.abc.Callable[..., bool]:
    """Tells whether the API gets the start of an upload before the client has sent the rest."""
    def start_upload(lines: str, path: str, length: int | None = LARGE) -> bool:
        (tmp_path / "idem.conf").write_text("caller shared\n" + lines)
        gateway = serve("--config", str(tmp_path / "idem.conf"), scope=None, workers=1, upstream=f"http://127.0.0.1:{api.getsockname()[1]}").ready()
        wait_until(lambda: "start worker process " in gateway.said(), what="the worker")
        framing = f"Content-Length: {length}\r\n\r\n" if length else f"Transfer-Encoding: chunked\r\n\r\n{LARGE:x}\r\n"
        with Http1(gateway.port) as upload, Http1(gateway.port) as later:
            upload.send_raw(f"POST {path} HTTP/1.1\r\nHost: a\r\nIdempotency-Key: k\r\nExpect: 100-continue\r\n{framing}start".encode())
            assert upload.stream.read(12) == b"HTTP/1.1 100"
            later.send("/later", body=None, method="GET")
            with api.accept()[0] as first:
                return first.recv(4).startswith(b"POST")

    return start_upload


@pytest.mark.parametrize("lines, path", [(ROUTE, "/files"), ("route POST /files off\n", "/files"), (OBSERVE, "/files"), (OBSERVE + ROUTE, "/orders")],
                         ids=["no route", "off", "dry run", "dry run of a route"])
def test_a_large_upload_reaches_the_api_while_it_is_sent(is_streamed, lines: str, path: str) -> None:
    assert is_streamed(lines, path)


@pytest.mark.parametrize("lines, path, length", [
    (ROUTE, "/files", LARGE - 1), (ROUTE, "/files", None), (ROUTE + "max-body 1g\n", "/orders", LARGE), (OBSERVE + "max-body 1g\n", "/orders", LARGE),
    (ROUTE + "set server proxy_request_buffering=on\n", "/files", LARGE), (ROUTE + "set /files mirror=/copy\n", "/files", LARGE),
    (ROUTE + "set server proxy_next_upstream=error http_503\n", "/files", LARGE),
], ids=["smaller", "chunked", "guarded", "observed", "buffering is set", "mirror", "resends"])
def test_other_bodies_are_read_whole_first(is_streamed, lines: str, path: str, length: int | None) -> None:
    assert not is_streamed(lines, path, length)


@pytest.mark.parametrize("chunked", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_dry_run_passes_a_large_body_whole_and_logs_that_a_guard_would_not(serve, tally, tmp_path, chunked: bool) -> None:
    gateway = serve_lines(serve, tmp_path, "caller shared\n" + OBSERVE)
    with contextlib.closing(Http1(gateway.port, 60)) as client:
        client.send("/files", "k", bytes(LARGE), chunked=chunked)
        assert client.read().status == 200
    assert tally.seen("/files")[0].body.startswith(b"%d " % LARGE)
    assert request(gateway, "/orders", "other").status == 200
    assert {line["uri"]: line["failure"] for line in map(json.loads, gateway.logged(2))} == {"/files": f"body-too-large={LARGE}", "/orders": ""}
