"""Clients that speak HTTP/3: what holds for the others holds for them, also if they leave."""
import subprocess

import pytest

from harness.client import request
from harness.http3 import CURL, Http3, Leaver, words_for
from harness.ports import free_port
from harness.wait import wait_until

pytestmark = pytest.mark.http3_only


@pytest.fixture
def listening(guarded, certificate):
    """A guarded location for HTTP/1.1 and for HTTP/3, and the port of the latter."""

    def start(extra="", server="", **parts):
        port = free_port()
        cert, key = certificate
        return guarded(extra, server=f"""
            {server}
            listen 127.0.0.1:{port} quic reuseport;
            ssl_certificate {cert};
            ssl_certificate_key {key};""", **parts), port

    return start


@pytest.mark.parametrize("first", [1, 3])
def test_a_retry_by_another_version_gets_the_first_response(listening, tally, key, first):
    gateway, port = listening()
    uri, body = "/a?status=201&len=300000&h=Set-Cookie:a=1&h=Set-Cookie:b=2", b"x" * 200000
    ways = {1: lambda: request(gateway, uri, key, body=body), 3: lambda: Http3(port, uri, key, body).read()}
    executed, replay = ways[first](), ways[4 - first]()
    assert not executed.replayed and replay.replayed and tally.count("/a") == 1
    assert replay.status == 201 and replay.body == executed.body and replay.all("set-cookie") == ["a=1", "b=2"]
    assert Http3(port, uri, key, body + b"x").read().status == 422


@pytest.mark.parametrize("beside", [None, "/beside?gate=g"], ids=["closes", "cancels"])
@pytest.mark.parametrize("uri,asked_for", [("/a?gate=g&len=500000", "/a"), ("/a?h=X-Accel-Redirect:/asked", "/ask")],
                         ids=["answer", "file after a subrequest"])
def test_a_client_that_leaves_finds_its_response_later(listening, tally, tmp_path, key, uri, asked_for, beside):
    (tmp_path / "file").write_bytes(b"x" * 500000)
    to_tally = f"proxy_pass http://127.0.0.1:{tally.port}"
    gateway, port = listening("idempotency_wait 20s;", server=f"""
        location = /asked {{ internal; auth_request /ask; alias {tmp_path}/file; }}
        location = /ask {{ internal; proxy_method GET; proxy_pass_request_body off; proxy_set_header Content-Length "";
                           {to_tally}/ask?gate=g; }}""")
    leaver = Leaver(port, uri, key, beside)
    wait_until(lambda: tally.count(asked_for) == 1)
    leaver.wait()
    gateway.wait_until_idle()  # nginx has heard of it
    tally.open("g")
    retry = request(gateway, uri, key)
    assert retry.replayed and len(retry.body) == 500000 and tally.count("/a") == 1
    leaver.end()


def test_a_connection_that_a_cancelled_execution_fills_is_shut_down_gracefully(listening, tally, key):
    """curl sends its third request when it has cancelled the second. The first is still open."""
    gateway, port = listening(server="http3_max_concurrent_streams 2;")
    words = [*words_for(port, "/live?gate=live&status=201", f"{key}-live", "-d", "{}"), "--next",
             *words_for(port, "/a?gate=g", key, "-d", "{}", "--max-time", "2"), "--next",
             *words_for(port, "/later?status=202", f"{key}-later", "-d", "{}")]
    with subprocess.Popen([CURL, "-Z", "--parallel-max", "2", *words], stdout=subprocess.PIPE) as curl:
        try:
            wait_until(lambda: "closing a connection gracefully" in gateway.log() and tally.count("/later"))
        finally:
            tally.open("live")
        said = curl.stdout.read()
    assert b"HTTP/3 201" in said and b"HTTP/3 202" in said
    tally.open("g")
    assert request(gateway, "/a?gate=g", key).replayed and tally.count("/a") == 1


def test_a_client_that_is_heard_of_no_more_finds_its_response_later(listening, tally, key):
    """nginx gives up the connection after keepalive_timeout, which is long before the backend answers."""
    gateway, port = listening("idempotency_wait 20s;", server="keepalive_timeout 1s;")
    leaver = Http3(port, "/a?sleep=4", key)
    wait_until(lambda: tally.count("/a"))
    leaver.vanish()
    assert request(gateway, "/a?sleep=4", key).replayed and tally.count("/a") == 1


def test_nothing_is_executed_if_the_client_leaves_during_its_upload(listening, tally, key):
    gateway, port = listening(workers=1)
    body = b"x" * 1000000
    assert Http3(port, "/a", key, body, "--limit-rate", "100k", "--max-time", "2").read() is None
    assert Http3(port, "/b", key + "b").read().status == 200
    assert tally.count("/a") == 0
    assert not request(gateway, "/a", key, body=body).replayed and tally.count("/a") == 1


def test_who_waits_may_leave(listening, tally, key):
    gateway, port = listening("idempotency_wait 20s;")
    first = Http3(port, "/a?gate=g", key)
    wait_until(lambda: tally.count("/a"))
    assert Http3(port, "/a?gate=g", key, b"{}", "--max-time", "1").read() is None
    tally.open("g")
    assert first.read().status == 200
    assert request(gateway, "/a?gate=g", key).replayed and tally.count("/a") == 1


def test_an_execution_that_the_shutdown_timeout_ends_is_unknown_at_once(listening, tally, key):
    gateway, port = listening("idempotency_wait 0;", shutdown="500ms")
    first = Http3(port, "/a?gate=g", key, b"{}", "--max-time", "20")
    wait_until(lambda: tally.count("/a"))
    assert gateway.reload() == "reloaded"
    wait_until(lambda: b"outcome-unknown" in request(gateway, "/a?gate=g", key).body, 5)
    first.vanish()
    assert tally.count("/a") == 1


def test_the_answer_at_a_timeout_ends_its_stream_and_the_late_response_is_kept(listening, tally, key):
    _, port = listening("idempotency_late 1m; proxy_read_timeout 100ms;")
    first = Http3(port, "/a?gate=g", key, b"{}", "--max-time", "20")
    assert first.read().status == 504 and first.process.returncode == 0
    tally.open("g")
    assert Http3(port, "/a?gate=g", key).read().replayed and tally.count() == 1
