"""Every way of passing a request on: FastCGI, uwsgi, SCGI, gRPC, and what their cut answers mean."""
import json
import socket
import threading

import grpc
import h2.config
import h2.connection
import h2.events
import pytest

from harness.client import Http1, Http2, request
from harness.ports import free_port
from harness.raw import CGI_PARAMS, RawBackend, make_fastcgi_record
from harness.tools import Server, tool
from harness.wait import wait_until

BOTH = pytest.mark.parametrize("version", [1, 2])

WSGI = """
import os
import time
executions = 0

def application(environ, start_response):
    global executions
    executions += 1
    query = environ["QUERY_STRING"]
    if query == "die":
        os._exit(1)
    if query == "slow":
        begun = os.path.join(os.path.dirname(__file__), "begun")
        open(begun, "w").close()
        while os.path.exists(begun):
            time.sleep(0.005)
    body = b"execution %d attempt %s\\n" % (executions, environ.get("HTTP_IDEMPOTENCY_ATTEMPT", "none").encode())
    start_response(query[7:] + " Told" if query.startswith("status=") else "201 Created",
                   [("Content-Type", "text/plain"), ("Content-Length", str(len(body))), ("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")])
    return [body]
"""


@pytest.fixture
def backend(request, tmp_path):
    """A real server of the asked kind: its name and its port."""
    kind, port = request.param, free_port()
    if kind == "fastcgi":
        server = Server([tool("fcgi_tally"), f":{port}"], port, cwd=tmp_path)
    else:
        (tmp_path / "app.py").write_text(WSGI)
        option = {"uwsgi": "--socket", "scgi": "--scgi-socket"}[kind]
        server = Server(["uwsgi", "--plugin", "python3", option, f"127.0.0.1:{port}", "--wsgi-file",
                         str(tmp_path / "app.py"), "--need-app", "--master", "--die-on-term"], port)
    yield kind, port
    server.stop()


KINDS = pytest.mark.parametrize("backend", ["fastcgi", "uwsgi", "scgi"], indirect=True)


def location(kind, port, extra="", path="/"):
    return f"location {path} {{ idempotency keys; {extra} {CGI_PARAMS.format(kind=kind)} {kind}_pass 127.0.0.1:{port}; }}"


@BOTH
@KINDS
@pytest.mark.parametrize("buffering", ["on", "off"])
def test_a_response_is_kept_and_replayed(nginx, backend, key, version, buffering):
    kind, port = backend
    gateway = nginx(location(kind, port, f"{kind}_buffering {buffering};"))
    first = request(gateway, "/a", key, version)
    assert first.status == 201 and b"attempt 1" in first.body and first.all("Set-Cookie") == ["a=1", "b=2"]
    second = request(gateway, "/a", key, version)
    assert second.replayed and second.same_as(first)


@KINDS
def test_a_client_that_leaves_is_awaited(nginx, backend, tmp_path, key):
    kind, port = backend
    gateway = nginx(location(kind, port, "idempotency_wait 20s;"))
    for version, client in ((1, Http1(gateway.port)), (2, Http2(gateway.port2))):
        client.send("/a?slow", key + str(version))
        wait_until((tmp_path / "begun").exists)
        client.close()
        gateway.wait_until_idle()
        (tmp_path / "begun").unlink()
        response = request(gateway, "/a?slow", key + str(version))
        assert response.status == 201 and response.replayed


@KINDS
def test_what_becomes_of_a_key_is_as_behind_http(nginx, backend, key):
    kind, port = backend
    gateway = nginx(location(kind, port) + location(kind, port, "idempotency_max_response 5;", "/small"))

    def second(target):
        return [request(gateway, target, key + target.replace("?", "-")) for _ in range(2)][1]

    assert second("/a?status=500").replayed
    again = second("/a?status=429")
    assert again.status == 429 and not again.replayed and b"attempt 1" in again.body
    for target, code in (("/a?status=504", "outcome-unknown"), ("/small", "response-not-kept"),
                         ("/a?die", "outcome-unknown")):
        assert json.loads(second(target).body)["code"] == code


def test_a_request_that_never_left_is_released_by_whatever_it_is_passed(nginx, key):
    port = free_port()
    kinds = ("fastcgi", "uwsgi", "scgi")
    gateway = nginx("".join(location(kind, port, path="/" + kind) for kind in kinds)
                    + f"location /grpc {{ idempotency keys; grpc_pass grpc://127.0.0.1:{port}; }}")
    for kind in (*kinds, "grpc"):
        assert request(gateway, "/" + kind, key + kind, 2).status == 502
    assert all(" released " in line for line in gateway.results(4))


def whole_or_in_doubt(gateway, backend, key, whole):
    request(gateway, "/a", key)
    retry = request(gateway, "/a", key)
    backend.close()
    assert retry.replayed == whole and backend.served == 1
    assert whole or json.loads(retry.body)["code"] == "outcome-unknown"


@pytest.mark.parametrize("buffering", ["on", "off"])
@pytest.mark.parametrize("records,whole", [
    ([(6, b"Content-Type: text/plain\r\n\r\nbody")], False),
    ([(6, b"Content-Type: text/plain\r\n\r\nbody"), (6, b""), (3, bytes(8))], True),
    ([(6, b"Content-Type: text/plain\r\n\r\n"), (6, b"body"), (3, bytes(8))], True),
    ([(6, b"Status: 204\r\n\r\n"), (3, bytes(8))], True),
    ([(6, b"Content-Type: text/plain\r\n\r\n")], False),
    ([(6, b"Content-Type: text/plain\r\nContent-Length: 9\r\n\r\nbody"), (6, b""), (3, bytes(8))], False),
    ([(6, b"Content-Type: text/plain\r\nContent-Length: 9\r\n\r\n")], False),
])
def test_a_fastcgi_answer_is_whole_when_its_end_record_came(nginx, key, buffering, records, whole):
    backend = RawBackend(b"".join(make_fastcgi_record(kind, content) for kind, content in records))
    gateway = nginx(location("fastcgi", backend.port, f"fastcgi_buffering {buffering};"))
    whole_or_in_doubt(gateway, backend, key, whole)


@pytest.mark.parametrize("buffering", ["on", "off"])
@pytest.mark.parametrize("kind,status", [("scgi", b"Status: 200 Fine\r\n"), ("uwsgi", b"HTTP/1.1 200 Fine\r\n")])
@pytest.mark.parametrize("rest,whole", [(b"Content-Length: 9\r\n\r\nbody", False),
                                        (b"Content-Length: 4\r\n\r\nbody", True), (b"X-Half", False)])
def test_an_scgi_or_uwsgi_answer_is_whole_by_its_length(nginx, key, buffering, kind, status, rest, whole):
    backend = RawBackend(status + rest)
    gateway = nginx(location(kind, backend.port, f"{kind}_buffering {buffering};"))
    whole_or_in_doubt(gateway, backend, key, whole)


class Grpc:
    """A gRPC server with one unary method that counts, and a client of it through the gateway."""

    def __init__(self):
        from concurrent import futures
        self.attempts = []
        self.server = grpc.server(futures.ThreadPoolExecutor(4))
        handler = grpc.unary_unary_rpc_method_handler(self._charge)
        self.server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("pay.Api", {"Charge": handler}),))
        self.port = self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def _charge(self, message, context):
        metadata = dict(context.invocation_metadata())
        self.attempts.append(metadata.get("idempotency-attempt"))
        context.set_trailing_metadata((("x-number", str(len(self.attempts))),))
        if message == b"refuse":
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "no money")
        return b"charged %s as %d" % (message, len(self.attempts))


def call(gateway, message, key):
    with grpc.insecure_channel(f"127.0.0.1:{gateway.port2}") as channel:
        method = channel.unary_unary("/pay.Api/Charge")
        try:
            answer, state = method.with_call(message, metadata=(("idempotency-key", key),), timeout=10)
            return "OK", answer, dict(state.trailing_metadata())
        except grpc.RpcError as error:
            return error.code().name, error.details(), dict(error.trailing_metadata())


def test_a_unary_grpc_call_is_replayed_with_its_trailers(nginx, key):
    server = Grpc()
    gateway = nginx(f"location / {{ idempotency keys; grpc_pass grpc://127.0.0.1:{server.port}; }}")
    first = call(gateway, b"10", key)
    second = call(gateway, b"10", key)
    assert first[:2] == second[:2] == ("OK", b"charged 10 as 1")
    assert first[2]["x-number"] == second[2]["x-number"] == "1"
    refused, again = call(gateway, b"refuse", key + "2"), call(gateway, b"refuse", key + "2")
    assert refused[:2] == again[:2] == ("FAILED_PRECONDITION", "no money")
    assert server.attempts == ["1", "1"]
    assert call(gateway, b"11", key)[0] == "INVALID_ARGUMENT"
    server.server.stop(0)


GRPC_HEAD = [(":status", "200"), ("content-type", "application/grpc")]


@pytest.mark.parametrize("begun,reset", [(True, False), (False, False), (True, True)])
def test_a_grpc_call_without_its_end_is_in_doubt(nginx, key, begun, reset):
    listener = socket.create_server(("127.0.0.1", 0))
    served = []

    def serve():
        connection, _ = listener.accept()
        state = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        state.initiate_connection()
        while not served:
            events = state.receive_data(connection.recv(65536))
            served.extend(event.stream_id for event in events if isinstance(event, h2.events.StreamEnded))
            if served and begun:
                state.send_headers(served[0], GRPC_HEAD)
                state.send_data(served[0], bytes(5))
            if served and reset:
                state.reset_stream(served[0], 2)
            connection.sendall(state.data_to_send())
        connection.close()

    threading.Thread(target=serve, daemon=True).start()
    gateway = nginx(f"location / {{ idempotency keys; grpc_pass grpc://127.0.0.1:{listener.getsockname()[1]}; }}")
    assert request(gateway, "/pay.Api/Charge", key, 2).status == 502
    assert json.loads(request(gateway, "/pay.Api/Charge", key, 2).body)["code"] == "outcome-unknown"
    listener.close()
