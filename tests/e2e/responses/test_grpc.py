"""gRPC calls, from a real client to a real server."""
import json
import threading
from concurrent import futures

import grpc
import pytest

from harness.wait import wait_until

RETRY_POLICY = json.dumps({"methodConfig": [{"name": [{"service": "pay.Api"}], "retryPolicy": {
    "maxAttempts": 5, "initialBackoff": "0.05s", "maxBackoff": "0.1s", "backoffMultiplier": 2,
    "retryableStatusCodes": ["UNAVAILABLE", "RESOURCE_EXHAUSTED"]}}]})


class Api:
    """A message is the script of its call: the name of a status, and words that the handler looks for."""

    def __init__(self):
        self.deadlines = []
        self.gate = threading.Event()
        self.server = grpc.server(futures.ThreadPoolExecutor(4), options=[("grpc.max_send_message_length", 1000)])
        methods = {"Charge": grpc.unary_unary_rpc_method_handler(self.charge), "Report": grpc.unary_stream_rpc_method_handler(self.report)}
        self.server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("pay.Api", methods),))
        self.port = self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def charge(self, message, context):
        status, *words = message.decode().split()
        self.deadlines.append(context.time_remaining())
        context.set_trailing_metadata([("idempotency-outcome", word[5:]) for word in words if word.startswith("says=")]
                                      + [(word, "1") for word in words if word.startswith("x-")])
        if "header" in words:
            context.send_initial_metadata([("x-first", "1")])
        if "slow" in words:
            self.gate.wait(60)
        if status != "OK" and not ("once" in words and len(self.deadlines) > 1):
            context.abort(grpc.StatusCode[status], "backend")
        return message

    def report(self, message, context):
        yield b"charged"
        yield self.charge(message, context)


@pytest.fixture
def api():
    server = Api()
    yield server
    server.gate.set()
    server.server.stop(0)


@pytest.fixture
def connect(nginx, api):
    channels = []

    def start(extra="", retries=False, streams=False):
        gateway = nginx(f"location / {{ idempotency keys; {extra} grpc_pass grpc://127.0.0.1:{api.port}; }}")
        channels.append(grpc.insecure_channel(f"127.0.0.1:{gateway.port2}",
                                              [("grpc.service_config", RETRY_POLICY)] if retries else []))
        method = channels[-1].unary_stream("/pay.Api/Report") if streams else channels[-1].unary_unary("/pay.Api/Charge").future
        return lambda script, key: method(script.encode(), 30, [("idempotency-key", key)] if key else [])

    yield start
    for channel in channels:
        channel.close()


def end(call):
    """Its status, and the first word of its message."""
    assert "idempotency-outcome" not in dict([*call.initial_metadata(), *call.trailing_metadata()])
    return call.code().name, call.details().partition(":")[0]


@pytest.mark.parametrize("form", ["", " header"], ids=["trailers only", "header and trailers"])
def test_a_call_is_judged_by_its_word_and_its_grpc_status(connect, api, form):
    call = connect()
    released = ["UNAUTHENTICATED", "RESOURCE_EXHAUSTED", "UNAVAILABLE says=not-executed"]
    doubted = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "OK says=unknown"]
    for number, script in enumerate({*grpc.StatusCode.__members__, *released, *doubted, "CANCELLED says=executed"}):
        api.deadlines.clear()
        first, retry = (end(call(script + form, f"k{number}")) for _ in range(2))
        assert first[0] == script.split()[0]
        assert retry == (("FAILED_PRECONDITION", "outcome-unknown") if script in doubted else first), script
        assert len(api.deadlines) == (2 if script in released else 1), script


def test_a_hidden_trailer_reaches_only_the_first_client(connect, key):
    call = connect("idempotency_hide_header X-Secret;")
    assert [set(dict(call("OK x-secret x-sum", key).trailing_metadata())) for _ in range(2)] == [{"x-secret", "x-sum"}, {"x-sum"}]


@pytest.mark.parametrize("hidden", [("X-Secret", "X-Other"), ("X-Other", "X-Secret")], ids=["in its record", "in its replay"])
def test_a_trailer_is_not_replayed_if_it_was_hidden_only_before_or_only_after_a_reload(nginx, api, key, hidden):
    def list_trailers():
        with grpc.insecure_channel(f"127.0.0.1:{gateway.port2}") as channel:
            _, call = channel.unary_unary("/pay.Api/Charge").with_call(b"OK x-secret x-sum", 30, [("idempotency-key", key)])
            return set(dict(call.trailing_metadata()))

    before, after = (f"location / {{ idempotency keys; idempotency_hide_header {name}; grpc_pass grpc://127.0.0.1:{api.port}; }}" for name in hidden)
    gateway = nginx(before)
    assert list_trailers() == {"x-secret", "x-sum"}
    gateway.parts["server"] = after
    assert gateway.reload() == "reloaded"
    assert (list_trailers(), len(api.deadlines)) == ({"x-sum"}, 1)


def test_a_map_in_another_order_is_refused_and_not_executed(connect, api, key):
    call = connect()
    one, other = (f"\x0a\x05\x0a\x01{name}\x10\x01" for name in "ab")  # entries of map<string, bool>
    assert end(call(f"OK {one}{other}", key))[0] == "OK"
    assert end(call(f"OK {other}{one}", key)) == ("INVALID_ARGUMENT", "key-reused") and len(api.deadlines) == 1


@pytest.mark.parametrize("extra", ["", "idempotency_stream on;"])
def test_after_a_message_only_the_backends_word_releases_the_key(connect, api, extra):
    call = connect(extra, streams=True)
    for number, (script, executions) in enumerate([("RESOURCE_EXHAUSTED", 1), ("UNAUTHENTICATED", 1), ("RESOURCE_EXHAUSTED says=not-executed", 2)]):
        api.deadlines.clear()
        for _ in range(2):
            with pytest.raises(grpc.RpcError, match=script.split()[0]):
                list(call(script, f"k{number}"))
        assert len(api.deadlines) == executions, script


@pytest.mark.parametrize("form", ["", "header "], ids=["trailers only", "header and trailers"])
def test_a_reply_that_is_too_large_to_send_does_not_release_the_key(connect, api, key, form):
    call = connect(retries=True)
    assert [call(f"OK {form}{'x' * 1000}", key).code().name for _ in range(2)] == ["RESOURCE_EXHAUSTED"] * 2
    assert len(api.deadlines) == 1


def test_a_repeatable_call_runs_again_only_after_a_servers_error(connect, api):
    call = connect("idempotency_repeatable on;")
    for name, executions in (("INTERNAL", 2), ("NOT_FOUND", 1)):
        api.deadlines.clear()
        assert [call(name, name).code().name for _ in range(2)] == [name, name]
        assert len(api.deadlines) == executions


def test_a_rejected_retry_leaves_a_repeatable_call_unfinished(connect, key):
    call = connect("idempotency_repeatable on; idempotency_fingerprint_body off;")
    names = ["INTERNAL", "UNIMPLEMENTED", "ALREADY_EXISTS", "OK"]
    assert [call(name, key).code().name for name in [*names, "INTERNAL"]] == [*names, "OK"]


def test_the_deadline_of_a_caller_is_not_the_deadline_of_the_execution(connect, api, key):
    call = connect("idempotency_required off;")
    impatient = call("OK slow", key)
    wait_until(lambda: api.deadlines)
    impatient.cancel()
    api.gate.set()
    assert call("OK slow", key).result() == b"OK slow"
    assert call("OK", None).result() == b"OK"
    guarded, unguarded = api.deadlines
    assert (guarded is None or guarded > 3600) and unguarded < 60


def test_own_refusals_are_grpc_statuses_with_a_message(connect, api):
    call = connect("idempotency_wait 0; idempotency_max_response 100;")
    running = call("OK slow", "running")
    wait_until(lambda: api.deadlines)
    large = "OK " + "x" * 200
    call(large, "large").result()
    assert end(call("OK", None)) == ("INVALID_ARGUMENT", "key-missing")
    assert end(call("OK", "a b")) == ("INVALID_ARGUMENT", "key-invalid")
    assert end(call("OK", "running")) == ("INVALID_ARGUMENT", "key-reused")
    assert end(call("OK slow", "running")) == ("UNAVAILABLE", "in-progress")
    assert end(call(large, "large")) == ("ALREADY_EXISTS", "response-not-kept")
    assert end(connect("idempotency_scope $http_x_id required;")("OK", "k")) == ("UNAUTHENTICATED", "scope-missing")
    assert not running.done()


@pytest.mark.parametrize("status,wanted,calls", [("RESOURCE_EXHAUSTED", ("OK", ""), 2),
                                                 ("UNAVAILABLE", ("FAILED_PRECONDITION", "outcome-unknown"), 1)])
def test_a_retry_policy_repeats_only_what_was_not_executed(connect, api, key, status, wanted, calls):
    assert end(connect(retries=True)(status + " once", key)) == wanted
    assert len(api.deadlines) == calls


@pytest.mark.parametrize("script", ["OK slow", "OK header slow"])
def test_a_late_reply_is_kept_for_the_retry(connect, api, key, script):
    call = connect("idempotency_late 1m; grpc_read_timeout 200ms;")
    assert end(call(script, key)) == ("UNAVAILABLE", "in-progress")
    api.gate.set()
    assert call(script, key).result() == script.encode() and len(api.deadlines) == 1
