"""A streamed response reaches its client at once, is judged when it ends, and is replayed."""
import contextlib
import gzip
import queue
import zlib
from concurrent import futures

import grpc
import pytest

from harness import status
from harness.client import Http1, request
from harness.gateway import owner_of_upstream, rss_bytes, settle
from harness.outcomes import insist, problem
from harness.ports import free_port
from harness.served import Served
from harness.stores import line_to, own_server, store_line
from harness.streams import Backend, Reader
from harness.tools import stopped
from harness.wait import wait_until

FIRST, LAST = b": open\n\n", b"data: 42\n\n"
WHOLE = FIRST + LAST
LARGE = b"".join(b"data: %072d\n\n" % n for n in range(10000))  # exceeds all buffers, but not idempotency_max_response
JSON_LINES = "application/x-ndjson"

each = pytest.mark.parametrize
BOTH = each("version", [1, 2])
BUFFERING = each("buffering", ["on", "off"])
FRAMED = each("framing", ["chunked", len(WHOLE)])
LEAVING = each("version,leave", [(1, Reader.close), (1, Reader.reset), (1, Reader.shutdown), (2, Reader.close), (2, Reader.cancel)])


class Scene:
    """A gateway before a backend that the test drives, and the clients of one key."""

    def __init__(self, nginx, backend, key, version, buffering):
        self.nginx, self.backend, self.key, self.version, self.buffering = nginx, backend, key, version, buffering
        self.readers = []

    def start(self, extra="", kind="proxy", guard="keys", to=None, wait="0", workers=1, **parts):
        self.port = free_port()  # with a small send buffer, so that a stalled client soon blocks nginx
        self.gateway = self.nginx(f"""
            listen 127.0.0.1:{self.port} sndbuf=64k;
            {status.LOCATION}
            location /other {{ idempotency keys; empty_gif; }}
            location / {{
                idempotency {guard}; idempotency_wait {wait}; {kind}_buffering {self.buffering}; {extra}
                {kind}_pass {"http://" if kind == "proxy" else ""}127.0.0.1:{to or self.backend.port};
            }}""", workers=workers, **parts)
        return self.gateway

    def connect(self, *headers):
        self.readers.append(Reader(self.gateway.port2 if self.version == 2 else self.port, self.key, self.version, headers))
        return self.readers[-1]

    def open(self, *headers, framing="chunked", first=FIRST, **more):
        """Both ends of a stream whose first event has arrived."""
        client = self.connect()
        execution = self.backend.accept(framing).start(*headers, **more)
        execution.send(first)
        client.expect(first)
        return client, execution

    def lose(self, client, leave=Reader.close):
        leave(client)
        self.gateway.wait_until_idle()

    def retry(self):
        """The body of a replay, or the code of Idem's own answer."""
        answer = request(self.gateway, "/", self.key, self.version or 1)
        assert answer.replayed or problem(answer)
        return problem(answer) or answer.body

    def result(self):
        """What a retry gets once the key is no longer running."""
        wait_until(lambda: self.retry() not in ("in-progress", "store-unavailable"), what="the end of the execution")
        return self.retry()


@pytest.fixture
def version():
    return 1


@pytest.fixture
def buffering():
    return "on"


@pytest.fixture
def scene(nginx, key, version, buffering):
    with Backend() as backend:
        scene = Scene(nginx, backend, key, version, buffering)
        yield scene
        for reader in scene.readers:
            reader.close()


@pytest.fixture
def server():
    server = own_server()
    yield server
    server.thaw()
    server.stop()


# Complete streams


@pytest.mark.each_store("ci")
@BOTH
@BUFFERING
@FRAMED
def test_each_byte_arrives_at_once_and_the_stream_is_replayed(scene, framing):
    scene.start()
    client = scene.connect()
    execution = scene.backend.accept(framing).start("X-Model: m1", content_type="Text/Event-Stream; charset=utf-8")
    client.expect(b"")
    for byte in WHOLE[:-1]:
        execution.send(bytes([byte]))
        client.expect(bytes([byte]))
    assert scene.retry() == "in-progress"
    execution.finish(WHOLE[-1:])
    assert client.end() == "complete" and client.body == WHOLE and not client.replayed
    retry = scene.connect()
    assert retry.end() == "complete" and retry.replayed and retry.body == WHOLE
    assert retry.all("X-Model") == ["m1"] and retry.all("Content-Type") == client.all("Content-Type")


@pytest.mark.each_store("ci")
@pytest.mark.durable_only
def test_another_gateway_replays_a_stream(scene, tmp_path):
    shared = store_line(directory=str(tmp_path))
    scene.start(http=shared)
    client, execution = scene.open()
    scene.start(http=shared)
    assert scene.retry() == "in-progress"
    execution.finish(LARGE)
    assert client.end() == "complete" and scene.retry() == client.body == FIRST + LARGE


@each("framing,code,events", [("chunked", 200, [WHOLE]), (len(WHOLE), 200, [WHOLE]), ("chunked", 200, []), (0, 200, []), (0, 204, [])])
def test_a_short_or_empty_stream_is_replayed_on_the_same_connection(scene, key, framing, code, events):
    with Http1(scene.start().port) as client:
        client.send("/", key)
        client.send("/", key)
        scene.backend.accept(framing).start(status=code).finish(*events)
        first, retry = client.read(), client.read()
    assert retry.replayed and first.status == retry.status == code and first.body == retry.body == b"".join(events)


def test_a_silent_stream_keeps_its_lease_and_is_not_limited_by_linger_or_send_timeout(scene):
    scene.start("idempotency_lease 1s; idempotency_stream auto linger=100ms; send_timeout 100ms;")
    client, execution = scene.open()
    settle(1.5)
    assert scene.retry() == "in-progress"
    execution.finish(LAST)
    assert client.end() == "complete" and scene.retry() == WHOLE


@BOTH
def test_filters_apply_once_and_gzip_delays_no_event(scene):
    scene.start("gzip on; gzip_types *; gzip_min_length 1; add_header X-Added 1;")
    client = scene.connect(("accept-encoding", "gzip"))
    execution = scene.backend.accept().start()
    execution.send(FIRST)
    wait_until(lambda: client.end(silence=0) and zlib.decompressobj(31).decompress(client.body) == FIRST)
    execution.finish(LARGE)
    assert client.end() == "complete"
    retry = scene.connect(("accept-encoding", "gzip"))
    assert retry.end() == "complete" and retry.all("X-Added") == client.all("X-Added") == ["1"]
    assert gzip.decompress(client.body) == gzip.decompress(retry.body) == scene.retry() == FIRST + LARGE


@BOTH
@each("content_type,limit", [("text/event-stream", "1m"), ("text/html", "4")])
@each("extra,sent", [("add_before_body /part;", b"ab"), ("add_after_body /part;", b"ab"), ("ssi on;", b'ab<!--# include virtual="/part" -->')],
      ids=["before", "after", "ssi"])
def test_a_filter_can_add_a_subrequest_to_a_stream(scene, content_type, limit, extra, sent):
    scene.start(f"idempotency_max_response {limit}; {extra} addition_types *; ssi_types *; location /part {{ return 200 ab; }}")
    client = scene.connect()
    scene.backend.accept().start(content_type=content_type).finish(sent, b"ab" * 300000)
    assert client.end() == "complete" and client.body == b"ab" * 300002
    assert scene.retry() == (client.body if limit == "1m" else "response-not-kept")


@each("code,headers,result", [(502, [], "outcome-unknown"), (500, [], WHOLE), (200, ["Idempotency-Outcome: unknown"], "outcome-unknown"),
                              (429, [], None), (200, ["Idempotency-Outcome: not-executed"], None)])
def test_a_stream_is_judged_like_any_response(scene, code, headers, result):
    scene.start()
    client, execution = scene.open(*headers, status=code)
    execution.finish(LAST)
    assert client.end() == "complete" and client.status == code and not client.all("Idempotency-Outcome")
    if result:
        assert scene.retry() == result
    else:
        scene.open()


@BOTH
@each("ending", ["finish", "close"])
def test_a_duplicate_waits_for_the_end(scene, ending):
    gateway = scene.start(wait="30s")
    _, execution = scene.open()
    duplicate = scene.connect()
    status.wait_for_waiters(gateway, 1)
    execution.send(LAST)
    getattr(execution, ending)()
    assert duplicate.end() == "complete"
    assert (problem(duplicate) or duplicate.body) == (WHOLE if ending == "finish" else "outcome-unknown")


# Broken streams


@each("version", [0, 1, 2])
@each("framing,fault", [("chunked", "close"), ("chunked", "reset"), ("chunked", "timeout"), ("chunked", "bad chunk"),
                        (len(WHOLE), "close"), ("close", "reset"), ("close", "timeout")])
def test_a_broken_stream_is_in_doubt_and_its_client_can_tell(scene, framing, fault):
    scene.start("proxy_read_timeout 500ms; idempotency_late 0;" if fault == "timeout" else "idempotency_clean_close on;")
    client, execution = scene.open(framing=framing)
    if fault == "bad chunk":
        execution.socket.sendall(b"no size\r\n")
    elif fault != "timeout":
        getattr(execution, fault)()
    assert client.end() == "broken" and client.body == FIRST
    assert scene.result() == "outcome-unknown"


@pytest.mark.each_store("ci")
@BUFFERING
def test_under_retry_a_broken_stream_is_executed_again(scene):
    scene.start("idempotency_in_doubt retry;", wait="30s")
    client, execution = scene.open(first=b": attempt 1\n\n")
    execution.close()
    assert client.end() == "broken"
    client, execution = scene.open()
    execution.finish(LAST)
    assert b"Idempotency-Attempt: 2" in execution.request and client.end() == "complete" and scene.retry() == WHOLE


@each("kind", ["proxy", "uwsgi", "scgi"])
@each("extra,content_type,last,kept", [("", "text/event-stream", b"2]", False),
                                       ("idempotency_clean_close on;", "text/event-stream", b"2]", True),
                                       ("idempotency_stream on;", "application/json", b"2", False),
                                       ("idempotency_stream on;", "application/json", b"2]", True)])
def test_a_stream_that_ends_by_a_close_is_in_doubt_unless_known_to_be_whole(scene, kind, extra, content_type, last, kept):
    scene.start(extra, kind)
    client, execution = scene.open(framing="close", first=b"[1,", content_type=content_type)
    execution.finish(last)
    assert client.end() == "complete" and client.body == b"[1," + last
    assert scene.retry() == (client.body if kept else "outcome-unknown")


@BOTH
@BUFFERING
@each("limit,headers,ending,result", [
    (len(FIRST + LARGE), [], "finish", None), (len(FIRST + LARGE) - 1, [], "finish", "response-not-kept"),
    (0, [], "finish", "response-not-kept"), ("1k", [], "close", "outcome-unknown"),
    ("1m", ["Idempotency-Outcome: executed"], "close", "response-not-kept")])
def test_a_stream_is_kept_up_to_max_response(scene, limit, headers, ending, result):
    scene.start(f"idempotency_max_response {limit};")
    client, execution = scene.open(*headers)
    for start in range(0, len(LARGE), 50000):
        execution.send(LARGE[start:start + 50000])
        client.expect(LARGE[start:start + 50000])
    getattr(execution, ending)()
    assert client.end() == ("complete" if ending == "finish" else "broken")
    assert scene.result() == (result or FIRST + LARGE)


@BOTH
@BUFFERING
@each("framing", ["chunked", 50000 + len(LAST)])
@each("headers,state,result", [([], "broken", "outcome-unknown"), ([], "complete", "response-not-kept"),
                               (["Idempotency-Outcome: executed"], "broken", "response-not-kept")])
def test_an_oversized_response_is_judged_when_it_ends(scene, framing, headers, state, result):
    scene.start("idempotency_max_response 1k;")
    client = scene.connect()
    execution = scene.backend.accept(framing).start(*headers, content_type="text/csv")
    execution.send(LARGE[:50000])
    wait_until(lambda: client.end(silence=0) and client.body)
    assert scene.retry() == "in-progress"
    if state == "complete":
        execution.finish(LAST)
    execution.close()
    assert client.end() == state and scene.result() == result
    assert state == "broken" or client.body == LARGE[:50000] + LAST


# Clients that leave or stall


@LEAVING
@each("when", ["before the header", "after an event"])
@each("limit", ["1m", "4"])
def test_a_stream_outlives_its_client(scene, leave, when, limit):
    gateway = scene.start(f"idempotency_max_response {limit};")
    client, execution = scene.open() if when == "after an event" else (scene.connect(), scene.backend.accept())
    scene.lose(client, leave)
    if when == "before the header":
        execution.start().send(FIRST)
    for _ in range(3):  # only a later write to a closed socket fails
        execution.send(LAST)
        assert scene.retry() == "in-progress"
    execution.finish()
    assert scene.result() == (FIRST + 3 * LAST if limit == "1m" else "response-not-kept")
    client.close()
    gateway.stop(quick=False)  # reports leaked connections


@LEAVING
@BUFFERING
@each("framing", ["chunked", 2 * len(LARGE)])
def test_an_oversized_response_outlives_its_client(scene, leave, framing):
    scene.start("idempotency_max_response 1k;")
    client = scene.connect()
    execution = scene.backend.accept(framing).start(content_type="text/csv")
    execution.send(LARGE)
    assert scene.retry() == "in-progress"
    scene.lose(client, leave)
    execution.finish(LARGE)
    if leave is Reader.shutdown:  # it may still be sent to
        client.end()
    assert scene.result() == "response-not-kept"


@LEAVING
@each("when", ["before the header", "after an event"])
@each("linger", ["0", "100ms"])
def test_linger_ends_a_silent_stream_without_a_client(scene, leave, when, linger):
    gateway = scene.start(f"idempotency_stream auto linger={linger};")
    client, execution = scene.open() if when == "after an event" else (scene.connect(), scene.backend.accept())
    scene.lose(client, leave)
    if when == "before the header":
        execution.start()
    assert execution.is_cut_off() and scene.result() == "outcome-unknown"
    client.close()
    gateway.stop(quick=False)


@BOTH
@each("content_type,limit", [("text/event-stream", "1m"), ("text/csv", "4")])
def test_more_events_do_not_extend_linger(scene, content_type, limit):
    scene.start(f"idempotency_stream auto linger=300ms; idempotency_max_response {limit};")
    client = scene.connect()
    execution = scene.backend.accept().start(content_type=content_type)
    execution.send(LARGE[:50000])
    scene.lose(client)
    with pytest.raises(ConnectionError):
        wait_until(lambda: execution.send(LAST), what="the backend to be cut off")
    assert scene.result() == "outcome-unknown"


def test_linger_does_not_apply_to_a_response_that_is_held(scene):
    scene.start("idempotency_stream auto linger=0;")
    client, execution = scene.connect(), scene.backend.accept()
    execution.start("X-Accel-Buffering: no", content_type=JSON_LINES).send(FIRST)
    assert client.end(silence=0.1) == "open" and client.status is None
    scene.lose(client)
    execution.finish(LAST)
    assert scene.result() == WHOLE


@BOTH
@BUFFERING
@each("framing", ["chunked", len(FIRST + LARGE)])
def test_a_stalled_client_does_not_delay_the_record(scene, framing):
    scene.start("proxy_max_temp_file_size 0;")
    client, execution = scene.open(framing=framing)
    execution.finish(LARGE)
    assert scene.result() == FIRST + LARGE
    assert client.end() == "complete" and client.body == FIRST + LARGE


@BOTH
@each("limit", ["1m", "500k"])
def test_a_stalled_client_catches_up_while_the_backend_is_silent(scene, limit):
    gateway = scene.start(f"idempotency_max_response {limit};")
    client, execution = scene.open()
    execution.send(LARGE)
    gateway.wait_until_idle()
    client.expect(LARGE)
    execution.finish(LAST)
    assert client.end() == "complete" and scene.retry() == (FIRST + LARGE + LAST if limit == "1m" else "response-not-kept")


@BOTH
def test_limit_rate_does_not_delay_the_record(scene):
    scene.start("limit_rate $http_x_rate;")
    scene.connect(("x-rate", "1k"))
    scene.backend.accept().start().finish(LARGE)
    assert scene.result() == LARGE


@BOTH
@each("extra,result", [("", None), ("idempotency_max_response 1k;", "response-not-kept"),
                       ("idempotency_stream auto linger=0;", "outcome-unknown")])
def test_send_timeout_counts_as_a_disconnect(scene, extra, result):
    gateway = scene.start("send_timeout 200ms;" + extra)
    client, execution = scene.open()
    execution.send(LARGE)
    if result != "outcome-unknown":
        wait_until(lambda: "timed out" in gateway.log(), what="send_timeout")
        execution.finish(LAST)
    assert scene.result() == (result or FIRST + LARGE + LAST) and client.end() == "broken"


@BOTH
@each("client_fault", ["leaves", "stalls"])
def test_a_stream_whose_client_and_backend_both_fail_is_in_doubt(scene, client_fault):
    scene.start()
    client, execution = scene.open()
    execution.send(LARGE)
    if client_fault == "leaves":
        scene.lose(client)
    execution.close()
    assert scene.result() == "outcome-unknown"
    assert client_fault == "leaves" or client.end() == "broken"


# Faults of the store or the gateway


@pytest.mark.server_only
@each("version", [0, 1, 2])
@FRAMED
@each("limit,result", [("1m", WHOLE), ("4", "response-not-kept")])
def test_a_frozen_store_delays_only_the_end(server, scene, framing, limit, result):
    scene.start(f"idempotency_max_response {limit};", http=line_to(server, timeout="9s"))
    client, execution = scene.open(framing=framing)
    server.freeze()
    execution.send(LAST[:4])
    client.expect(LAST[:4])
    execution.finish(LAST[4:])
    assert client.end(silence=0.2) == "open"
    assert framing == "chunked" or client.body != WHOLE
    server.thaw()
    assert client.end() == "complete" and client.body == WHOLE and scene.retry() == result


@pytest.mark.server_only
@BOTH
@each("also", ["backend dies", "nothing", "client leaves"])
def test_a_store_that_fails_at_the_end_gets_the_outcome_later(server, scene, also):
    gateway = scene.start("idempotency_stream auto linger=0;", http=line_to(server))
    client, execution = scene.open()
    server.freeze()
    if also == "backend dies":
        execution.close()
        assert client.end() == "broken"
    else:
        execution.finish(LAST)
        gateway.wait_until_idle()
    if also == "client leaves":
        scene.lose(client)
    elif also == "nothing":
        assert client.end() == "complete" and client.body == WHOLE
    server.thaw()
    assert scene.result() == ("outcome-unknown" if also == "backend dies" else WHOLE)


@each("version,framing", [(0, "chunked"), (1, "chunked"), (1, len(WHOLE)), (2, "chunked")])
def test_a_stream_whose_key_was_taken_over_breaks(scene, framing):
    gateway = scene.start("idempotency_lease 600ms; idempotency_in_doubt retry;", wait="30s", workers=2)
    stale_client, stale = scene.open(framing=framing)
    with stopped(gateway, owner_of_upstream(gateway, scene.backend.port)):
        client, execution = scene.open(first=b": attempt 2\n\n")
        execution.finish(LAST)
        assert client.end() == "complete"
        stale.finish(LAST)
    assert stale_client.end() == "broken" and scene.retry() == client.body


@each("version", [0, 1, 2])
def test_a_killed_worker_breaks_its_stream(scene):
    gateway = scene.start("idempotency_lease 500ms;")
    client, _ = scene.open()
    gateway.kill_worker(*gateway.workers())
    assert client.end() == "broken" and scene.result() == "outcome-unknown"


@BOTH
def test_a_stream_without_a_client_survives_a_reload(scene):
    gateway = scene.start()
    client, execution = scene.open()
    scene.lose(client)
    gateway.reload()
    execution.finish(LAST)
    assert scene.result() == WHOLE
    wait_until(lambda: len(gateway.workers()) == 1, what="the old worker to end")


@BOTH
def test_worker_shutdown_timeout_leaves_a_stream_in_doubt(scene):
    gateway = scene.start(shutdown="200ms")
    client, execution = scene.open()
    scene.lose(client)
    gateway.reload()
    assert execution.is_cut_off() and scene.result() == "outcome-unknown"


# Other backends and configurations

ENDINGS = each("ending,state,result", [("close", "broken", "outcome-unknown"), ("finish", "complete", FIRST)])


@BUFFERING
@ENDINGS
@each("kind,framing", [("proxy", "chunked"), ("fastcgi", "fastcgi")])
def test_on_is_inherited_and_streams_any_type(scene, kind, framing, ending, state, result):
    scene.start(kind=kind, http=store_line() + "idempotency_stream on;")
    client, execution = scene.open(framing=framing, content_type=JSON_LINES)
    getattr(execution, ending)()
    assert client.end() == state and scene.result() == result


@BOTH
def test_on_replays_a_file_that_the_backend_redirects_to(scene, tmp_path):
    (tmp_path / "file").write_bytes(LARGE)
    scene.start(f"idempotency_stream on; location /file {{ internal; sendfile on; root {tmp_path}; }}")
    client = scene.connect()
    scene.backend.accept(0).start("X-Accel-Redirect: /file").finish()
    assert client.end() == "complete" and client.body == scene.retry() == LARGE


@each("ending", ["finish", "cancel", "abort"])
def test_on_streams_grpc_messages_and_judges_the_trailers(nginx, key, ending):
    messages, calls = queue.SimpleQueue(), []

    def generate(message, context):
        calls.append(message)
        context.set_trailing_metadata([("x-tokens", "2")])
        yield from (messages.get(timeout=20) for _ in range(2))
        if ending == "abort":
            context.abort(grpc.StatusCode.UNAVAILABLE, "backend")

    backend = grpc.server(futures.ThreadPoolExecutor(2), [
        grpc.method_handlers_generic_handler("Chat", {"Generate": grpc.unary_stream_rpc_method_handler(generate)})])
    port = backend.add_insecure_port("127.0.0.1:0")
    gateway = nginx(f"location / {{ idempotency keys; idempotency_stream on; grpc_pass 127.0.0.1:{port}; }}")
    backend.start()
    with contextlib.ExitStack() as stack:
        stack.callback(backend.stop, 0)
        call = stack.enter_context(grpc.insecure_channel(f"127.0.0.1:{gateway.port2}")).unary_stream("/Chat/Generate")
        first = call(b"", 15, [("idempotency-key", key)])
        messages.put(FIRST)
        assert next(first) == FIRST
        if ending == "cancel":
            first.cancel()
            wait_until(lambda: "client canceled stream" in gateway.log())
        messages.put(LAST)
        retry = call(b"", 15, [("idempotency-key", key)])
        if ending == "abort":
            for stream, text in ((first, "UNAVAILABLE"), (retry, "outcome-unknown")):
                with pytest.raises(grpc.RpcError, match=text):
                    list(stream)
        else:
            assert list(retry) == [FIRST, LAST] and ("x-tokens", "2") in retry.trailing_metadata()
            assert ending == "cancel" or list(first) == [LAST]
    assert len(calls) == 1


@ENDINGS
@each("inner", ["keys", "other"])
def test_a_stream_passes_an_inner_and_an_outer_gateway(scene, inner, ending, state, result):
    port = free_port()
    scene.start(to=port, http=store_line() + store_line("other") + f"""server {{ listen 127.0.0.1:{port};
        location / {{ idempotency {inner}; proxy_pass http://127.0.0.1:{scene.backend.port}; }} }}""")
    client, execution = scene.open()
    getattr(execution, ending)()
    assert client.end() == state and scene.result() == result


@each("buffering", ["off"])
@each("ending,state,result", [("finish", "complete", "replayed"), ("close", "broken", "in_doubt")])
def test_observe_reports_what_a_retry_would_get(scene, ending, state, result):
    scene.start("add_header X-Result $idempotency_result;", guard="keys observe")
    client, execution = scene.open()
    assert scene.open()[0].get("X-Result") == "in_progress"
    getattr(execution, ending)()
    assert client.end() == state
    assert result == wait_until(lambda: (said := scene.open()[0].get("X-Result")) != "in_progress" and said)


@pytest.mark.disk_only
@each("words,content_type", [([], "text/event-stream"), (["--set", "stream=on linger=1m"], JSON_LINES)])
def test_idem_serve_streams_and_replays(scene, tmp_path, key, words, content_type):
    with Served(tmp_path, *words, upstream=f"http://127.0.0.1:{scene.backend.port}") as served:
        scene.port = served.port
        client, execution = scene.open(content_type=content_type)
        client.close()
        execution.finish(LAST)
        assert insist(served, "/", key).body == WHOLE


@each("value,hint", [("off", "auto"), ("linger=1s", "auto"), ("on auto", "linger="), ("on wait=1s", "linger="), ("on linger=", "linger"),
                     ("on linger=soon", "linger"), ("on linger=-1", "linger"), ("", "number of arguments"),
                     ("on; idempotency_stream on", "duplicate")])
def test_a_bad_value_is_refused(nginx, value, hint):
    code, said = nginx(f"idempotency_stream {value};", run=False).test()
    assert code != 0 and "idempotency_stream" in said and hint in said


# Memory


@BOTH
@each("batches,events,limit", [(4000, 1, 1 << 20), (100, 1000, 1 << 20), (200, 1000, 1 << 16)])
@pytest.mark.ci
def test_tiny_events_take_bounded_memory(scene, batches, events, limit):
    (worker,) = scene.start(f"idempotency_max_response {limit};", http=store_line(size="8m")).workers()
    client, execution = scene.open()
    before = rss_bytes(worker)
    for _ in range(batches):
        execution.send(*[LAST] * events)
        client.expect(LAST * events)
    assert rss_bytes(worker) - before < 2 * min(len(client.body), limit) + (192 << 10)
    execution.finish()
    assert client.end() == "complete" and scene.retry() == (client.body if len(client.body) <= limit else "response-not-kept")


@BOTH
@each("client_fault", ["leaves", "stalls"])
def test_an_endless_stream_that_nobody_reads_takes_bounded_memory(scene, client_fault):
    (worker,) = scene.start().workers()
    client, execution = scene.open()
    before = rss_bytes(worker)
    if client_fault == "leaves":
        scene.lose(client)
    execution.socket.settimeout(0.3)
    with contextlib.suppress(TimeoutError):
        for _ in range(50):
            execution.send(LARGE)
    assert rss_bytes(worker) - before < 3 << 20 and scene.retry() == "in-progress"


def test_many_short_streams_take_bounded_memory(scene):
    (worker,) = scene.start("idempotency_max_response 4m;").workers()
    scene.open()
    before = rss_bytes(worker)
    for n in range(100):
        scene.key = f"stream-{n}"
        scene.open()
    assert rss_bytes(worker) - before < 100 * (48 << 10) and scene.retry() == "in-progress"


def test_events_that_wait_for_a_subrequest_are_sent_once(scene, tally):
    scene.start(f"""add_before_body /part; addition_types *;
                    location /part {{ proxy_pass http://127.0.0.1:{tally.port}/?gate=g&len=0; }}""")
    client = scene.connect()
    stream = scene.backend.accept().start()
    wait_until(tally.count)
    stream.finish(b"data: 1\n\n")
    scene.gateway.wait_until_idle()
    tally.open("g")
    assert client.end() == "complete" and client.body == b"data: 1\n\n"
