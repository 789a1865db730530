"""Backends that answer early, badly or not at all, and close idle connections."""
import socket
import struct

import pytest

from harness.client import Http1, request
from harness.gateway import version as nginx_version
from harness.outcomes import problem
from harness.raw import RawBackend
from harness.stores import store_line

UPLOAD = bytes(8 << 20)


@pytest.fixture
def before(nginx):
    """A gateway before a backend that sends these bytes at once, and closes."""
    backends = []

    def start(answer, extra="", way="proxy_pass http://", reset=False):
        backends.append(RawBackend(answer))
        backends[-1].listener.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", reset, 0))
        return nginx(f"""location / {{ idempotency keys; client_max_body_size 0; proxy_http_version 1.1; {extra}
                                       {way}127.0.0.1:{backends[-1].port}; }}""")

    yield start
    for backend in backends:
        backend.close()


@pytest.mark.ci
@pytest.mark.parametrize("way", ["proxy_pass http://", "sendfile on; proxy_buffering off; proxy_pass http://${arg_none}", "uwsgi_pass "])
def test_a_refusal_that_comes_before_the_upload_was_read_is_used(before, key, way):
    gateway = before(b"HTTP/1.1 401 No\r\nContent-Length: 2\r\n\r\nno", way=way)
    assert [request(gateway, "/a", key, body=UPLOAD).body for _ in range(10)] == [b"no"] * 10


@pytest.mark.parametrize("size,buffering", [(100000, "on"), (1 << 20, "off"), (8 << 20, "on")])
@pytest.mark.parametrize("status,retry", [(404, "response-not-kept"), (401, None)])
def test_an_early_refusal_without_a_length_is_judged_by_its_status(before, key, size, buffering, status, retry):
    gateway = before(b"HTTP/1.0 %d No\r\n\r\nno" % status, f"proxy_buffering {buffering};")
    for n in "123":
        first, second = (request(gateway, "/a", key + n, body=UPLOAD[:size]) for _ in range(2))
        assert (first.status, first.body, problem(second)) == (status, b"no", retry)


@pytest.mark.parametrize("answer", [b"", b"HTTP/1.1 401 No\r\nCont"])
def test_an_upload_that_is_broken_off_without_an_answer_stays_in_doubt(before, key, answer):
    gateway = before(answer)
    assert [problem(request(gateway, "/a", key, body=UPLOAD)) for _ in range(2)] == ["outcome-unknown"] * 2


@pytest.mark.parametrize("buffering", ["on", "off"])
def test_a_refusal_that_stalls_is_not_sent_as_a_whole_one(nginx, key, buffering):
    with socket.create_server(("127.0.0.1", 0)) as backend:
        gateway = nginx(f"""location / {{ idempotency keys; proxy_read_timeout 500ms; idempotency_late 0; proxy_buffering {buffering};
                                          proxy_pass http://127.0.0.1:{backend.getsockname()[1]}; }}""")
        with Http1(gateway.port) as client:
            client.send("/a", key)
            with backend.accept()[0] as peer:
                peer.recv(9999)
                peer.sendall(b"HTTP/1.0 429 No\r\n\r\nhal")
                assert problem(client.read()) == "outcome-unknown"


def test_a_reset_during_an_upload_is_no_clean_end(before, key):
    gateway = before(b"HTTP/1.0 201 OK\r\n\r\nhal", "idempotency_clean_close on;", reset=True)
    assert [problem(request(gateway, "/a", key + n, body=UPLOAD)) for n in "12345"] == ["outcome-unknown"] * 5


@pytest.mark.parametrize("buffering,version", [("on", 1), ("off", 1), ("on", 2)])
@pytest.mark.parametrize("doubt,status", [("reject", 409), ("retry", 502)])
def test_a_malformed_body_is_answered_like_a_cut_one(before, key, buffering, version, doubt, status):
    gateway = before(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\nzz\r\n0\r\n\r\n",
                     f"proxy_buffering {buffering}; idempotency_in_doubt {doubt};")
    assert [request(gateway, "/a", key, version).status for _ in range(2)] == [502, status]


@pytest.mark.parametrize("extra,code", [("", "outcome-unknown"), ("idempotency_in_doubt retry;", None), ("idempotency_in_doubt ask=/ask;", None),
                                        ("error_page 502 /ask;", None)])
def test_the_first_caller_is_told_of_a_doubt_that_no_retry_ends(guarded, key, extra, code):
    gateway = guarded(extra + "add_header X-Status $status always;", "location /ask { add_header X-Status $status always; return 200; }")
    first = request(gateway, "/a?rst=1", key)
    assert (first.status, first.get("X-Status"), problem(first)) == (502, "502", code)


def test_a_request_that_is_refused_is_not_asked_for_its_body(guarded):
    with Http1(guarded().port) as client:
        client.send_raw(b"POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n")
        assert client.stream.readline().startswith(b"HTTP/1.1 400")


@pytest.mark.parametrize("upstream,way,warned", [
    ("keepalive 8;", "proxy_pass http://", True), ("keepalive 8; keepalive_timeout 1s;", "proxy_pass http://", False),
    ("keepalive 8;", "fastcgi_keep_conn on; fastcgi_pass ", True), ("keepalive 8;", "fastcgi_pass ", False),
    ("keepalive 8;", "idempotency off; proxy_pass http://", False), ("", "proxy_pass http://", nginx_version() >= (1, 29, 7))])
def test_idle_connections_without_a_time_of_their_own_are_warned_of(nginx, upstream, way, warned):
    code, said = nginx(f"idempotency keys; location / {{ {way}api; }}", run=False,
                       http=store_line() + f"upstream api {{ server 127.0.0.1:9; {upstream} }}").test()
    assert (code, "keepalive_timeout" in said) == (0, warned)


@pytest.mark.parametrize("cookie,extra,lines", [("PHPSESSID=1", "", 1), ("x=1%3B%20HttpOnly", "", 1), ("theme=dark", "", 0),
                                                ("access_token=1", "", 1), ("XSRF-TOKEN=1", "", 0),
                                                ("sid=%3B%20HttpOnly", "", 0), ("sid=1", "idempotency_hide_header Set-Cookie;", 0)])
def test_a_recorded_session_is_warned_of_once(guarded, key, cookie, extra, lines):
    gateway = guarded("idempotency_session_cookies replay;" + extra, workers=1)
    for n in "12":
        request(gateway, f"/a?h=Set-Cookie:{cookie}", key + n)
    assert gateway.log().count("sets a session cookie") == lines
