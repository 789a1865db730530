"""Requests that nginx itself has refused, or that have no header, and that an error page leads to a guarded location."""
import ssl

import pytest

from harness.client import Http1, request
from harness.ports import free_ports

REFUSED = {
    "bad host in its line": b"POST http://a..b/x HTTP/1.1\r\n\r\n",
    "no header at all": b"GET /x\r\n",
    "HTTP/0.9 with another method": b"POST /x\r\n",
    "rubbish": b"\x16\x03\x01\x00\x05hello\r\n\r\n",
    "a version of the future": b"POST /x HTTP/9.1\r\nHost: a\r\n\r\n",
    "a path above the root": b"POST /../x HTTP/1.1\r\nHost: a\r\n\r\n",
    "a line that is too long": b"POST /" + b"x" * 40000 + b" HTTP/1.1\r\nHost: a\r\n\r\n",
    "a field that is too long": b"POST /x HTTP/1.1\r\nHost: a\r\nX-Long: " + b"x" * 40000 + b"\r\n\r\n",
    "a field that is none": b"POST /x HTTP/1.1\r\nHost: a\r\nIdempotency-Key: a\r\n\0: b\r\n\r\n",
    "no host": b"POST /x HTTP/1.1\r\nIdempotency-Key: a\r\n\r\n",
    "two hosts": b"POST /x HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
    "a length that is none": b"POST /x HTTP/1.1\r\nHost: a\r\nContent-Length: x\r\n\r\n",
    "two framings": b"POST /x HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
    "an unknown coding": b"POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: rot13\r\n\r\n",
    "a chunk that is none": b"POST /x HTTP/1.1\r\nHost: a\r\nIdempotency-Key: a\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n\r\n",
    "too large a body": b"POST /x HTTP/1.1\r\nHost: a\r\nIdempotency-Key: a\r\nContent-Length: 9000\r\n\r\n" + b"x" * 9000,
    "too large a body in chunks": b"POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2000\r\n" + b"x" * 8192,
    "a method that nginx forbids": b"TRACE /x HTTP/1.1\r\nHost: a\r\n\r\n",
    "plain HTTP where TLS is spoken": None,
    "no certificate of the client": None,
}

LED = pytest.mark.parametrize("led", ["= @guarded", "@guarded", "= /guarded", "/guarded", "=200 /guarded"])
CODES = "400 405 408 413 414 494 495 496 497 501 505"

# What reads a request, each in its own way.
READERS = ["idempotency_key $idempotency_body_sha256;",
           "idempotency_key $request_id$http_x_none; idempotency_scope $http_authorization$request_uri;"
           "idempotency_label '$request $http_host'; idempotency_trace_header X-Trace;",
           "idempotency_key $request_id; idempotency_fingerprint_body json; idempotency_in_doubt ask=/asked;",
           "idempotency_required off;", "idempotency_key body=/id;"]


def say(port, data, context=None):
    """What the server answers until it closes the connection; nothing, if it does so without a word."""
    with Http1(port, 10) as client:
        client.socket = context.wrap_socket(client.socket, server_hostname="localhost") if context else client.socket
        try:
            client.send_raw(data)
            client.socket.settimeout(10)
            answer = b""
            while piece := client.socket.recv(65536):
                answer += piece
        except ConnectionError:
            pass
        return answer


@LED
@pytest.mark.parametrize("reader", READERS)
def test_a_request_that_nginx_refused_gets_an_answer_wherever_it_is_led(nginx, tally, certificate, led, reader):
    tls, verified = free_ports(2)
    guard = f"idempotency keys; idempotency_methods GET POST; idempotency_silence value-varies; {reader} proxy_pass http://127.0.0.1:{tally.port};"
    gateway = nginx(f"""
        listen 127.0.0.1:{tls} ssl; listen 127.0.0.1:{verified} ssl;
        ssl_certificate {certificate[0]}; ssl_certificate_key {certificate[1]};
        ssl_client_certificate {certificate[0]}; ssl_verify_client on;
        keepalive_timeout 0; lingering_close off; client_max_body_size 4k; error_page {CODES} {led};
        proxy_next_upstream off;
        location / {{ {guard} }}
        location = /guarded {{ {guard} }}
        location @guarded {{ {guard} }}
        location = /asked {{ internal; return 404; }}""")
    unverified = ssl.create_default_context(cafile=certificate[0])
    for what, data in REFUSED.items():
        for _ in range(2):
            if what == "plain HTTP where TLS is spoken":
                answer = say(tls, b"POST /x HTTP/1.1\r\nHost: a\r\n\r\n")
            elif what == "no certificate of the client":
                answer = say(verified, b"POST /x HTTP/1.1\r\nHost: a\r\n\r\n", unverified)
            else:
                answer = say(gateway.port, data)
            assert answer, what


@LED
def test_so_does_one_of_http2(nginx, tally, led):
    guard = f"idempotency keys; idempotency_methods GET POST; {READERS[0]} proxy_pass http://127.0.0.1:{tally.port};"
    gateway = nginx(f"""
        client_max_body_size 4k; error_page {CODES} {led}; proxy_next_upstream off;
        location / {{ {guard} }}
        location = /guarded {{ {guard} }}
        location @guarded {{ {guard} }}""")
    for target, headers, body in [("/../x", [], b"{}"), ("/x", [("Host", "a..b")], b"{}"), ("/x", [], b"x" * 9000)]:
        assert request(gateway, target, version=2, body=body, headers=headers).status


@pytest.mark.parametrize("page", ["idempotency_status;", "idempotency_policy /;"])
@pytest.mark.parametrize("led", ["= /page", "/page"])
def test_so_does_one_that_is_led_to_a_page_of_ours(guarded, page, led):
    gateway = guarded(server=f"""keepalive_timeout 0; lingering_timeout 100ms; client_max_body_size 4k; error_page {CODES} {led};
                                 location /page {{ {page} }}""")
    for what, data in REFUSED.items():
        assert data is None or say(gateway.port, data), what
