"""Half a response is never replayed as the whole: only what is known to be whole is kept."""
import gzip
import json
import socket
import struct

import pytest

from harness.client import Http1, request
from harness.raw import CGI_PARAMS, RawBackend, make_fastcgi_record

BUFFERING = pytest.mark.parametrize("buffering", ["on", "off"])
PACKED = "application/json\r\nContent-Encoding: gzip"
HALF = b'{"rows": [{"id": 1, "text": "}]"}, {"id": 2, "te'
WHOLE = HALF + b'xt": "a \\" b"}]}\n'


def code(response):
    return json.loads(response.body)["code"]


def backend_of(kind, content_type, body):
    """One that sends no length; by HTTP and its like, the response ends with the connection."""
    head = b"Content-Type: " + content_type.encode() + b"\r\n\r\n"
    if kind == "fastcgi":
        pieces = [head + body[:7], body[7:]]
        records = [(6, piece) for piece in pieces if piece] + [(6, b""), (3, struct.pack(">IBxxx", 0, 0))]
        return RawBackend(b"".join(make_fastcgi_record(number, content) for number, content in records))
    return RawBackend({"proxy": b"HTTP/1.1 201 Made\r\nConnection: close\r\n", "uwsgi": b"HTTP/1.1 201 Made\r\n",
                "scgi": b"Status: 201 Made\r\n"}[kind] + head + body)


def location(kind, port, extra=""):
    params = "" if kind == "proxy" else CGI_PARAMS.format(kind=kind)
    where = f"http://127.0.0.1:{port}" if kind == "proxy" else f"127.0.0.1:{port}"
    return f"location / {{ idempotency keys; {extra} {params} {kind}_pass {where}; }}"


@BUFFERING
@pytest.mark.parametrize("kind", ["proxy", "uwsgi", "scgi", "fastcgi"])
@pytest.mark.parametrize("content_type,body,by_close,by_record", [
    # The quick tests run only the first case, so it is one whose replay would do harm.
    pytest.param(PACKED, gzip.compress(WHOLE)[:-4], False, False, id="half a gzip"),
    ("application/json", WHOLE, True, True),
    ("application/problem+json; charset=utf-8", b"[]", True, True),
    ("application/json", HALF, False, False),
    ("application/json", HALF + b"<b>Fatal error</b>: \"}]}\"", False, False),
    ("application/json", b'{"id": 1}\n{"id": 2}\n', False, False),
    ("application/json", b"\xef\xbb\xbf[true, false, null, -1.5e3]", True, True),
    ("application/json", b"[error]", False, False),
    ("application/json", b"nul", False, False),
    pytest.param(PACKED, gzip.compress(b"[" + b"1, " * 9000 + b"1]"), True, True, id="gzip"),
    pytest.param(PACKED.replace("gzip", "br"), b"\x8b\x00\x80{}\x03", False, True, id="brotli"),
    pytest.param(PACKED, gzip.compress(HALF), False, False, id="gzip of a half"),
    ("application/json", b"123", False, True),
    ("application/json", b'"half a te', False, False),
    ("application/json", b"", False, True),
    ("text/html", WHOLE, False, True),
    ("application/x-notjson", WHOLE, False, True),
])
def test_a_response_without_a_length_is_kept_if_it_is_known_to_be_whole(nginx, key, buffering, kind, content_type, body,
                                                                        by_close, by_record):
    backend = backend_of(kind, content_type, body)
    # An executed request is not executed again, though a doubt would be.
    gateway = nginx(location(kind, backend.port, f"{kind}_buffering {buffering}; idempotency_in_doubt retry;"))
    first, retry = (request(gateway, "/a", key, headers=[("Accept-Encoding", "gzip")]) for _ in range(2))
    backend.close()
    assert first.status in (200, 201) and first.body == body and backend.served == 1
    if by_record if kind == "fastcgi" else by_close:
        assert retry.replayed and retry.same_as(first)
    else:
        assert retry.status == 409 and code(retry) == "response-not-kept"
        assert json.loads(retry.body)["original_status"] == first.status
        assert gateway.log().count("is recorded without its body") == 1


@pytest.mark.parametrize("kind", ["proxy", "uwsgi", "scgi", "fastcgi"])
def test_a_backend_that_closes_cleanly_has_its_responses_kept(nginx, key, kind):
    backend = backend_of(kind, "application/json", HALF)
    gateway = nginx(location(kind, backend.port, "idempotency_clean_close on;"))
    first, retry = request(gateway, "/a", key), request(gateway, "/a", key)
    backend.close()
    assert retry.replayed and retry.same_as(first) and first.body == HALF and backend.served == 1


@BUFFERING
def test_the_status_decides_whether_the_response_is_whole_or_not(guarded, tally, key, buffering):
    gateway = guarded(f"proxy_buffering {buffering};")
    for status, again in ((429, 2), (502, 1), (500, 1)):
        retries = [request(gateway, f"/{status}?eof=1&status={status}", f"{key}{status}") for _ in range(2)]
        assert retries[0].status == status and tally.count(f"/{status}") == again
        if status != 429:
            assert code(retries[1]) == {500: "response-not-kept", 502: "outcome-unknown"}[status]


@pytest.mark.parametrize("script,kept", [("eof=1", False), ("len=5000", True), ("status=404", False), ("rst=1", False),
                                         ("len=70000", False)])
def test_a_backend_that_can_be_asked_brings_what_was_not_kept(guarded, tally, key, script, kept):
    gateway = guarded(f'idempotency_in_doubt "ask=/asked?{script}"; idempotency_fingerprint $uri; idempotency_max_response 64k;')
    assert request(gateway, "/a?eof=1", key).status == 200
    retries = [request(gateway, "/a", key) for _ in range(2)]
    assert tally.count("/a") == 1 and tally.count("/asked") == (1 if kept else 2)
    if kept:
        assert retries[0].replayed and len(retries[0].body) == 5000 and retries[1].same_as(retries[0])
    else:
        assert [code(retry) for retry in retries] == ["response-not-kept"] * 2
        assert "and gave none that can be recorded" in gateway.log()


def test_nginx_warns_of_http_1_0(nginx, tally):
    place = f"location / {{ idempotency keys; {{}} proxy_pass http://127.0.0.1:{tally.port}; }}"
    for extra, warned in (("proxy_http_version 1.0;", True), ("proxy_http_version 1.1;", False),
                          ("proxy_http_version 1.0; idempotency_clean_close on;", False),
                          ("proxy_http_version 1.0; idempotency off;", False)):
        place_so = place.replace("{}", extra).replace("idempotency keys; proxy_http_version 1.0; idempotency off;",
                                                      "proxy_http_version 1.0;")
        status, said = nginx(place_so, run=False).test()
        assert status == 0 and ('"proxy_pass" speaks HTTP/1.0 in guarded location "/"' in said) == warned, (extra, said)


@pytest.mark.parametrize("kind,warned", [("proxy", True), ("fastcgi", False)])
def test_nginx_warns_of_http_1_0_to_a_variable_too(nginx, kind, warned):
    status, said = nginx(f"location / {{ idempotency keys; proxy_http_version 1.0; {kind}_pass $arg_to; }}", run=False).test()
    assert status == 0 and ("speaks HTTP/1.0" in said) == warned


def test_a_reset_after_a_whole_fastcgi_response_loses_none_of_it(nginx, key):
    """nginx parses its last buffer only after the error, and then does not send it."""
    with socket.create_server(("127.0.0.1", 0)) as backend:
        gateway = nginx(location("fastcgi", backend.getsockname()[1]), workers=1)
        backend.settimeout(15)
        with Http1(gateway.port) as client:
            client.send("/a", key)
            with backend.accept()[0] as peer:
                peer.recv(9999)
                peer.sendall(make_fastcgi_record(6, b"Content-Type: text/plain\r\n\r\nbody") + make_fastcgi_record(6, b""))
                gateway.wait_until_idle()
                peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            assert client.read().body == request(gateway, "/a", key).body == b"body"
