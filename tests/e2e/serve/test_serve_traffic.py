"""Through idem serve, an API sends and receives what it would without the gateway."""
import queue
import subprocess
import types
from concurrent import futures
from urllib.parse import quote

import grpc
import pytest

from harness.client import Http1, request
from harness.load import code
from harness.served import Served
from harness.streams import Backend, Reader
from harness.tally import Tally

pytestmark = pytest.mark.disk_only

# What belongs to one connection, and what a gateway adds.
OWN = {"connection", "keep-alive", "transfer-encoding", "content-length", "date", "server", "x-forwarded-for", "x-forwarded-proto",
       "idempotency-attempt", "idempotency-execution"}


def header(name, value):
    return "h=" + quote(f"{name}:{value}")


def without_own(headers):
    added = [(name, value) for name, value in headers if name.lower() == "x-request-id" and len(value) == 32]
    headers = [each for each in headers if each not in added]
    return sorted((name.lower(), value) for name, value in headers if name.lower() not in OWN)


@pytest.fixture(scope="module")
def both(tmp_path_factory):
    tally = Tally()
    with Served(tmp_path_factory.mktemp("traffic"), "--guard", "/guarded/", upstream=f"http://127.0.0.1:{tally.port}") as served:
        yield tally, served
    tally.close()


EXCHANGES = {
    "5 kB of response headers": ("x?status=201&" + header("Link", "l" * 5000), {}),
    "many cookies": ("x?" + "&".join(header("Set-Cookie", f"c{n}=" + "v" * 500) for n in range(50)), {}),
    "an id of the client": ("x?" + header("X-Request-Id", "answer-1"), {"headers": [("X-Request-Id", "request-1")]}),
    "a large cookie": ("x?", {"headers": [("Cookie", "c=" + "v" * 20000)]}),
    "a long target": ("x?q=" + "q" * 20000, {}),
    "odd header names": ("x?" + header("X_Odd.Name", "1"), {"headers": [("api_key", "1"), ("x.trace", "2"), ("X~Y", "3")]}),
    "repeated and empty headers": ("x?", {"headers": [("X-A", "1"), ("X-A", "2"), ("X-Empty", "")]}),
    "an unnormalised path": ("a//b/%2F/../c;v=1?", {}),
    "headers that nginx hides": ("x?" + "&".join(header(name, "no") for name in ("X-Pad", "X-Accel-Buffering")) + "&" + header("X-Accel-Expires", "5"), {}),
    "a redirect to the upstream's name": ("x?status=302&" + header("Location", "http://api/next") + "&" + header("Refresh", "1; url=http://api/"), {}),
    "a relative redirect": ("x?status=303&" + header("Location", "/next"), {}),
    "an error of the API": ("x?status=418&reason=Short+And+Stout", {}),
    "a body of 3 MB": ("x?", {"body": b"\xff" * 3000000}),
    "a chunked response": ("x?chunked=1", {}),
    "a compressed response": ("x?gz=1", {"headers": [("Accept-Encoding", "gzip")]}),
    "conditions and ranges": ("x?" + header("ETag", '"a"'), {"method": "GET", "headers": [("If-None-Match", '"a"'), ("Range", "bytes=1-2")]}),
    "another method": ("x?", {"method": "QUERY"}),
    "no content": ("x?nobody=204", {"method": "DELETE", "body": None}),
}


@pytest.mark.parametrize("prefix", ["/guarded/", "/other/"])
@pytest.mark.parametrize("name", EXCHANGES)
def test_both_sides_see_what_they_would_see_directly(both, key, prefix, name):
    tally, served = both
    target, options = EXCHANGES[name]
    target = f"{prefix}{target}&is=answer&{header('Server', 'api/1')}"
    tally.bodies["answer"] = options.get("body") or b"the same each time"
    seen = []
    for peer in (tally, served):
        response = request(peer, target, key, **options)
        got = tally.requests[-1]
        seen.append((got.method, got.target, without_own(got.headers), got.body,
                     response.status, response.reason, without_own(response.headers), response.body))
    assert seen[0] == seen[1]
    if prefix == "/guarded/" and not {"method", "body"} & set(options):  # others are not guarded, or too large to keep
        retry = request(served, target, key, **options)
        assert retry.replayed and retry.same_as(response)


def test_the_name_of_the_server_can_be_passed(serve):
    served = serve("--set", "server proxy_pass_header=Server").ready()
    assert request(served, "/a?" + header("Server", "api/1"), method="GET").get("Server") == "api/1"


def test_a_large_header_is_replayed(serve, key):
    with Backend() as backend:
        served = serve(upstream=f"http://127.0.0.1:{backend.port}").ready()
        with Http1(served.port) as client:
            client.send("/a", key)
            execution = backend.accept(2)
            execution.start("Link: " + "l" * 60000, status=201, content_type="application/json")
            execution.finish(b"{}")
            assert client.read().status == 201
        retry = request(served, "/a", key)
    assert retry.replayed and len(retry.get("Link")) == 60000


@pytest.mark.parametrize("texts,size", [
    (["proxy_max_temp_file_size=0"], 30000), (["proxy_buffers=8 8k"], 14000), (["proxy_busy_buffers_size=16k"], 8000),
    (["server proxy_buffer_size=1m"], 30000), (["server proxy_buffer_size=32k", "/a proxy_temp_file_write_size=1m"], 15000)])
def test_other_buffer_sizes_leave_room_for_large_headers(serve, key, texts, size):
    served = serve(*(word for text in texts for word in ("--set", text))).ready()
    assert len(request(served, "/a?" + header("Link", "l" * size), key).get("Link")) == size


def test_a_redirect_can_be_left_to_an_outer_nginx(serve, key):
    served = serve("--set", "server proxy_ignore_headers=X-Accel-Redirect").ready()
    responses = [request(served, "/a?" + header("X-Accel-Redirect", "/file"), key) for _ in range(2)]
    assert [(each.replayed, each.get("X-Accel-Redirect")) for each in responses] == [(False, "/file"), (True, "/file")]


def test_a_redirect_that_is_obeyed_stays_hidden(both, key):
    tally, served = both
    responses = [request(served, "/guarded/a?" + header("X-Accel-Redirect", "/inner"), key) for _ in range(2)]
    assert [(each.status, each.get("X-Accel-Redirect")) for each in responses] == [(200, None)] * 2 and tally.count("/inner") == 1


def test_a_path_without_the_slash_of_a_guard_is_guarded_and_not_redirected(both, key):
    """Most frameworks route both to one handler."""
    tally, served = both
    assert [request(served, "/guarded", key).replayed for _ in range(2)] == [False, True] and tally.count("/guarded") == 1


def test_a_request_without_a_host_gets_one(both):
    tally, served = both
    with Http1(served.port) as client:
        client.send_raw(b"GET /old HTTP/1.0\r\n\r\n")
        assert client.read().status == 200
    assert tally.seen("/old")[0].header("Host") == [f"127.0.0.1:{tally.port}"]


def test_an_unguarded_response_is_not_held_back(serve, key):
    with Backend() as backend:
        served = serve("--guard", "/other", upstream=f"http://127.0.0.1:{backend.port}").ready()
        reader = Reader(served.port, key)
        execution = backend.accept(100)
        execution.start(content_type="application/x-ndjson")
        execution.send(b"{}\n")
        reader.expect(b"{}\n")
        reader.close()


def test_a_header_cannot_pose_as_one_that_the_gateway_reads_or_sets(serve, tally, key):
    served = serve("--set", "proxy_set_header=X-Verified yes", "--set", "proxy_set_header=X_Role none", scope="$http_x_user required").ready()
    assert request(served, "/a", key, headers=[("X-User", "alice")]).status == 200
    assert code(request(served, "/a", key, headers=[("X_User", "alice")])) == "scope-missing"
    posing = ["X_User", "X.User", "X_Verified", "X.Role", "Idempotency_Attempt", "X_Forwarded_For", "Transfer_Encoding", "Content_Length"]
    assert not request(served, "/a", key, headers=[*((name, "alice") for name in posing), ("X-User", "bob")]).replayed
    assert [name for name in posing if tally.requests[-1].header(name)] == []
    assert 'dropped a request header that the backend could mistake for "x-user"' in served.said()


def test_a_scope_may_be_a_header_with_an_underscore(serve, tally, key):
    served = serve("--set", "server underscores_in_headers=on", scope="$http_api_key required").ready()
    assert [request(served, "/a", key, headers=[("api_key", name)]).replayed for name in "aba"] == [False, False, True]
    assert request(served, "/a", key, headers=[("api-key", "a"), ("api_key", "b")]).status == 400
    assert request(served, "/b", key, headers=[("api.key", "a"), ("api_key", "c")]).status == 200
    assert tally.requests[-1].header("api.key") == []


FORWARDED = [("X-Forwarded-For", "203.0.113.9, 198.51.100.7"), ("X-Forwarded-For", "10.1.1.1"), ("X-Forwarded-Proto", "https"),
             ("X-Forwarded-Host", "shop.example"), ("Forwarded", "proto=https"), ("X-Real-IP", "198.51.100.7")]
CHAIN = "203.0.113.9, 198.51.100.7, 10.1.1.1, 127.0.0.1"


@pytest.mark.parametrize("trusted,sent,client,seen", [
    (["10.0.0.0/8"], FORWARDED, "127.0.0.1", [["127.0.0.1"], ["http"], [], [], []]),
    (["127.0.0.0/8", "10.0.0.0/8"], FORWARDED, "198.51.100.7", [[CHAIN], ["https"], ["shop.example"], ["proto=https"], ["198.51.100.7"]]),
    (["127.0.0.1"], [], "127.0.0.1", [["127.0.0.1"], ["http"], [], [], []]),
    ([], FORWARDED, "127.0.0.1", [[CHAIN], ["http"], ["shop.example"], ["proto=https"], ["198.51.100.7"]]),
])
def test_only_a_trusted_proxy_names_the_client(serve, tally, trusted, sent, client, seen):
    served = serve(*(word for cidr in trusted for word in ("--trusted-proxy", cidr))).ready()
    with Http1(served.port) as connection:
        for key in "12":  # the peer is still known on a connection's second request
            connection.send("/a", key, headers=sent)
            assert connection.read().status == 200
            assert [tally.requests[-1].header(name) for name in dict(FORWARDED)] == seen
    assert [line.split()[1] for line in served.logged(2)] == [client] * 2


def test_a_proxy_on_a_unix_socket_can_be_trusted(serve, tally, open_place):
    served = serve("--listen", f"unix:{open_place}/s", "--trusted-proxy", "unix:").ready()
    subprocess.run(["curl", "-sf", "--unix-socket", f"{open_place}/s", "-H", "X-Forwarded-Proto: https", "http://a/"], check=True, capture_output=True)
    request(served, "/", method="GET", headers=[("X-Forwarded-Proto", "https")])
    assert [seen.header("X-Forwarded-Proto") for seen in tally.requests] == [["https"], ["http"]]


def test_the_timeout_is_the_one_that_was_asked_for(serve, tally, key):
    served = serve("--upstream-timeout", "300ms", "--set", "/slow proxy_read_timeout=1m").ready()
    assert code(request(served, "/a?gate=late", key)) == "in-progress"
    tally.open("late")
    assert request(served, "/slow?sleep=0.6", key + "2").status == 200


@pytest.fixture
def grpc_api(certificate):
    api = types.SimpleNamespace(calls=[])

    def charge(message, context):
        api.calls.append(dict(context.invocation_metadata()))
        context.send_initial_metadata([("x-large", "l" * 6000)])
        context.set_trailing_metadata([("x-last", str(len(api.calls)))])
        return message

    server = grpc.server(futures.ThreadPoolExecutor(4))
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("pay.Api", {
        "Charge": grpc.unary_unary_rpc_method_handler(charge),
        "Count": grpc.stream_unary_rpc_method_handler(lambda messages, _: b"%d" % sum(map(len, messages))),
        "Talk": grpc.stream_stream_rpc_method_handler(lambda messages, _: (message.upper() for message in messages))}),))
    cert, key = (open(name, "rb").read() for name in certificate)
    api.urls = {"grpc": f"grpc://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}",
                "grpcs": f"grpcs://localhost:{server.add_secure_port('127.0.0.1:0', grpc.ssl_server_credentials([(key, cert)]))}"}
    server.start()
    yield api
    server.stop(0)


@pytest.mark.parametrize("scheme", ["grpc", "grpcs"])
def test_grpc_calls_are_replayed_and_streams_pass(serve, grpc_api, certificate, key, scheme):
    served = serve("--guard", "/pay.Api/Charge", *(("--upstream-ca", certificate[0]) if scheme == "grpcs" else ()),
                   upstream=grpc_api.urls[scheme]).ready()
    with grpc.insecure_channel(f"127.0.0.1:{served.port}") as channel:
        for _ in range(2):
            answer, call = channel.unary_unary("/pay.Api/Charge").with_call(b"ten", 30, [("idempotency-key", key), ("tenant_id", "7")])
            assert answer == b"ten" and dict(call.trailing_metadata())["x-last"] == "1"
        outgoing = queue.Queue()
        answers = channel.stream_stream("/pay.Api/Talk")(iter(outgoing.get, None), 30)
        for message in (b"a", b"b"):
            outgoing.put(message)
            assert next(answers) == message.upper()
        outgoing.put(None)
    assert [call["tenant_id"] for call in grpc_api.calls] == ["7"] and "[warn]" not in served.said()


def test_a_grpc_stream_is_longer_than_a_body_may_be(serve, grpc_api):
    served = serve("--guard", "/pay.Api/Charge", upstream=grpc_api.urls["grpc"]).ready()
    with grpc.insecure_channel(f"127.0.0.1:{served.port}") as channel:
        assert channel.stream_unary("/pay.Api/Count")(iter([b"x" * 1000000] * 70), 60) == b"70000000"


@pytest.mark.release
@pytest.mark.parametrize("level, files", [("notice", 0), ("info", 12)])
def test_large_bodies_go_through_files_without_a_warning(serve, tally, key, level, files):
    with serve("--guard", "/guarded", "--route", "POST /route", "--set", f"main error_log=stderr {level}") as served:
        for path in "/guarded", "/route", "/other":
            for size, is_chunked in (30000, False), (30000, True), (3000000, False), (3000000, True):
                with Http1(served.port) as client:
                    client.send(f"{path}?len=8000000", f"{key}{path}{size}{is_chunked}", body=b"a" * size, chunked=is_chunked)
                    assert len(client.read().body) == 8000000
    assert [line.split()[2] for line in served.said().splitlines() if "temporary file" in line] == ["[info]"] * files
