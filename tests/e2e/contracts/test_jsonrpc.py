"""The contract jsonrpc, byte by byte. test_mcp.py has the official client and server."""
import contextlib
import gzip
import json
import zlib

import pytest

from harness.client import Http1, Http2, request
from harness.gateway import rss_bytes
from harness.wait import wait_until

JSON, EVENTS = "h=Content-Type:application/json", "h=Content-Type:text/event-stream&chunked=1"
MB = 1024 * 1024


def message(number, key="k", token=None, method="tools/call", amount=5):
    """number and token are JSON texts."""
    meta = f',"_meta":{{"progressToken":{token}}}' if token else ""
    arguments = json.dumps({"key": key, "amount": amount})
    return f'{{"method":"{method}","params":{{"arguments":{arguments}{meta}}},"jsonrpc":"2.0","id":{number}}}'.encode()


def error(response, status=200):
    """The id and Idem's code."""
    assert (response.status, response.get("Content-Type")) == (status, "application/json"), response.body
    document = json.loads(response.body)
    assert document.keys() == {"jsonrpc", "id", "error"} and document["error"]["message"].endswith(".")
    return document["id"], document["error"]["data"]["code"]


@pytest.fixture
def rpc(guarded):
    def start(extra="", key="body=/params/arguments/key"):
        return guarded(f"idempotency_contract jsonrpc; idempotency_key {key}; proxy_http_version 1.1; {extra}")

    return start


@pytest.mark.parametrize("version", [1, 2])
def test_a_replay_has_the_id_of_its_retry_and_all_other_bytes_of_the_record(rpc, tally, version):
    gateway = rpc()
    answer = b'{ "result":{"id":1,"n":12345678901234567890123,"x":1.10,"s":"\\u00e9\\"id\\":1\xff"},\n "\\u0069d" : %s,"jsonrpc":"2.0"}\n'
    tally.bodies["a"] = answer % b"1"
    target = f"/mcp?is=a&{JSON}&h=X-Kept:1&h=ETag:%22a%22&h=Mcp-Session-Id:first"
    assert request(gateway, target, body=message(1), version=version).get("Mcp-Session-Id") == "first"
    for number in ("2", "null", "0", "-0", "1.5e3", "98765432109876543210", '""', '"a\\"\\u00e9\\\\"', '"%s"' % ("x" * 9000), "1"):
        replay = request(gateway, target, body=message(number, token=number), version=version)
        assert replay.replayed and replay.body == answer % number.encode()
        assert [replay.get(name) for name in ("Content-Length", "X-Kept", "ETag", "Mcp-Session-Id")] == \
            [str(len(replay.body)), "1", None, None]
    assert tally.count() == 1


@pytest.mark.parametrize("eol", [b"\n", b"\r\n", b"\r"])
def test_a_stream_gets_the_id_and_the_progress_token_of_its_retry(rpc, tally, eol):
    gateway = rpc()
    start = b'\xef\xbb\xbf: "id":1\n\nid: 1\ndata: \n\ndata: {"method":"notifications/message","params":{"progressToken":1,"id":1}}\n\n'
    progress = b'event: message\ndata:{"method":"notifications/progress","params":{"progress":1,"progressToken":%s}}\n\n'
    question = b'event: message\ndata: {"method":"elicitation/create","id":1,"params":{}}\n\n'
    result = b'data: {"result":{"id":1},"id":\nid: 1\ndata: %s}\n\n'
    tally.bodies["a"] = (start + progress % b"1" + question + result % b"1").replace(b"\n", eol)
    target = f"/mcp?is=a&{EVENTS}"
    assert request(gateway, target, body=message(1, token=1)).body == tally.bodies["a"]
    replay = request(gateway, target, body=message(22, token='"t"'))
    assert replay.body == (start + progress % b'"t"' + result % b"22").replace(b"\n", eol)
    assert request(gateway, target, body=message(3)).body == (start + result % b"3").replace(b"\n", eol)
    assert tally.count() == 1


@pytest.mark.parametrize("coding, pack", [("gzip", gzip.compress), ("deflate", zlib.compress)])
@pytest.mark.parametrize("kind, answer", [(JSON, b'{"id":%d,"result":{}}'), (EVENTS, b'data: {"id":%d,"result":{}}\n\n')], ids=["json", "events"])
def test_a_compressed_response_is_replayed_unpacked(rpc, tally, coding, pack, kind, answer):
    gateway = rpc()
    tally.bodies["a"] = pack(answer % 1)
    target = f"/mcp?is=a&{kind}&h=Content-Encoding:{coding}"
    assert request(gateway, target, body=message(1)).body == tally.bodies["a"]
    replay = request(gateway, target, body=gzip.compress(message(22)), headers=[("Content-Encoding", "gzip")])
    assert (replay.body, replay.get("Content-Encoding")) == (answer % 22, None)


def progress(token, steps, number):
    """An event stream with a request of the server after each step, if token is 1."""
    step = b'data: {"method":"notifications/progress","params":{"progressToken":%s,"progress":%%d}}\n\n' % token
    ping = b'data: {"method":"ping","id":7}\n\n' if token == b"1" else b""
    return b"".join(step % n + ping for n in range(steps)) + b'data: {"id":%d,"result":{}}\n\n' % number


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("extra", ["", "gzip on; gzip_types *;"])
def test_a_long_replay_is_whole(rpc, tally, version, extra):
    gateway = rpc(extra)
    recorded, token = progress(b"1", 5000, 1), b'"%s"' % (b"t" * 100)
    tally.bodies.update(plain=recorded, packed=gzip.compress(recorded[:70001]) + gzip.compress(recorded[70001:]))
    for key, query in enumerate(["is=plain", "is=packed&h=Content-Encoding:gzip"]):
        request(gateway, f"/mcp?{query}&{EVENTS}", body=message(1, key))
        replay = request(gateway, f"/mcp?{query}&{EVENTS}", body=message(22, key, token.decode()), version=version,
                         headers=[("Accept-Encoding", "gzip")])
        assert replay.replayed and (gzip.decompress(replay.body) if extra else replay.body) == progress(token, 5000, 22)


@pytest.mark.parametrize("grows_by", ["unpacking", "tokens"])
@pytest.mark.ci
def test_stalled_retries_wait_with_bounded_memory(nginx, tally, grows_by):
    gateway = nginx(f"""location / {{ idempotency keys; idempotency_contract jsonrpc; idempotency_key body=/params/arguments/key;
                                      proxy_pass http://127.0.0.1:{tally.port}; }}""", workers=1)
    (worker,) = gateway.workers()
    token = b"7" * 96000
    if grows_by == "unpacking":
        answer = b'{"result":"%s","id":%%d}' % (b"x" * 9600000)
        tally.bodies["a"], target, expected = gzip.compress(answer % 1), f"/mcp?is=a&{JSON}&h=Content-Encoding:gzip", answer % 22
    else:
        tally.bodies["a"], target, expected = progress(b"1", 100, 1), f"/mcp?is=a&{EVENTS}", progress(token, 100, 22)
    request(gateway, target, body=message(1))
    retry = message(22, token=token.decode())
    with contextlib.ExitStack() as stack:
        def stall(count):
            for _ in range(count):
                client = stack.enter_context(Http1(gateway.port))
                client.send(target, body=retry)
                assert client.read_head()[0] == 200
            gateway.wait_until_idle()
            return rss_bytes(worker), client

        before, _ = stall(2)  # the heap keeps what one rewrite needs
        after, client = stall(10)
        assert after - before < 40 * MB
        assert client.stream.read(len(expected)) == expected
    with Http2(gateway.port2) as client:
        stream = client.send(target, body=retry)
        client.wait_for_response()
        client.reset_stream(stream)
        assert client.read(client.send(target, body=retry)).body == expected
    assert tally.count() == 1


def test_the_backend_is_offered_no_coding_that_a_replay_cannot_unpack(rpc, tally):
    gateway = rpc()
    for key, offer in enumerate(["br, gzip, zstd", "br", "gzip;q=0, br"]):
        request(gateway, "/mcp", body=message(1, key), headers=[("Accept-Encoding", offer)])
    request(gateway, "/mcp", body=message(1, method="tools/list"), headers=[("Accept-Encoding", "br")])
    assert [seen.header("Accept-Encoding") for seen in tally.seen("/mcp")] == [["gzip"], ["identity"], ["identity"], ["br"]]


def test_a_record_that_cannot_get_the_new_id_is_not_replayed(rpc, tally):
    gateway = rpc()
    tally.bodies.update(br=b"\x1b\x01", large=gzip.compress(b'{"id":1,"result":{}}'.ljust(16 * MB + 1)),
                        steps=b'data:{"method":"notifications/progress","params":{"progressToken":1}}\n\n' * 200 + RESULT)
    for key, query in enumerate(["is=br&h=Content-Encoding:br", "is=large&h=Content-Encoding:gzip", f"is=steps&{EVENTS}"]):
        request(gateway, f"/mcp?{query}", body=message(1, key))
        assert error(request(gateway, f"/mcp?{query}", body=message(2, key, token="1" * 100000))) == (2, "response-not-kept")
    assert gateway.log().count("cannot be given the id of its retry") == tally.count() == 3


def test_a_stream_that_ended_without_a_result_does_not_leave_the_retry_waiting(rpc, tally):
    gateway = rpc()
    tally.bodies["a"] = b"id: 1\ndata: \n\n"
    request(gateway, f"/mcp?is=a&{EVENTS}", body=message(1))
    assert error(request(gateway, f"/mcp?is=a&{EVENTS}", body=message(2))) == (2, "outcome-unknown")
    assert tally.count() == 1


RESULT = b'data: {"jsonrpc":"2.0","id":1,"result":7}\n\n'


@pytest.mark.parametrize("in_doubt, code", [("reject", "outcome-unknown"), ("retry", "outcome-unknown"), ("ask=/ask?status=404", "response-not-kept")])
@pytest.mark.parametrize("stream", ["auto", "on"])
def test_an_accepted_call_without_a_result_is_never_executed_again(rpc, tally, in_doubt, code, stream):
    gateway = rpc(f"idempotency_in_doubt {in_doubt}; idempotency_stream {stream};")
    tally.bodies.update(empty=b"", text=b"Accepted")
    for key, script in enumerate(["status=202&is=empty", "status=202&is=text", f"status=202&is=empty&{EVENTS}", "status=200&is=empty", "nobody=204"]):
        first, *retries = (request(gateway, f"/{key}?{script}", body=message(number, key)) for number in (1, 2, 3))
        assert tally.count(f"/{key}") == 1 and str(first.status) in script, script
        assert list(map(error, retries)) == [(2, code), (3, code)]


@pytest.mark.parametrize("script, body", [(EVENTS, b"id: 1\ndata: \n\n"), (f"{EVENTS}&h=Content-Encoding:gzip", gzip.compress(b": ping\n\n", mtime=0))],
                         ids=["stream", "packed stream"])
def test_a_call_without_a_result_is_stored_as_doubt_and_may_be_retried(rpc, tally, script, body):
    gateway = rpc("idempotency_in_doubt retry; idempotency_fingerprint $uri;")
    tally.bodies.update(a=body, b=RESULT)
    first = request(gateway, f"/mcp?is=a&{script}", body=message(1))
    assert first.status == 200 and first.body == body
    assert " in_doubt " in gateway.results(1)[0] and "(cause no-result, " in gateway.log()
    answers = [request(gateway, f"/mcp?is=b&{EVENTS}", body=message(1)) for _ in range(2)]
    assert [(answer.body, answer.replayed) for answer in answers] == [(RESULT, False), (RESULT, True)]


def test_the_backend_is_asked_about_a_call_until_it_gives_a_result(guarded, tally):
    gateway = guarded("idempotency_contract jsonrpc; idempotency_key $http_idempotency_key; idempotency_in_doubt ask=/ask; proxy_http_version 1.1;",
                      f"location = /ask {{ internal; proxy_http_version 1.1; proxy_pass http://127.0.0.1:{tally.port}/ask?is=answer&{EVENTS}; }}")
    tally.bodies.update(a=b": ping\n\n", answer=b": ping\n\n")
    request(gateway, f"/mcp?is=a&{EVENTS}", "k", body=message(1))
    assert error(request(gateway, f"/mcp?is=a&{EVENTS}", "k", body=message(2))) == (2, "outcome-unknown")
    tally.bodies["answer"] = RESULT
    assert request(gateway, f"/mcp?is=a&{EVENTS}", "k", body=message(3)).body == RESULT.replace(b'"id":1', b'"id":3')
    assert (tally.count("/mcp"), tally.count("/ask")) == (1, 2)


def test_a_call_without_a_result_is_not_repeated_if_the_backend_says_executed(rpc, tally):
    gateway, target = rpc("idempotency_in_doubt retry;"), f"/mcp?is=a&{EVENTS}&h=Idempotency-Outcome:executed"
    tally.bodies["a"] = b": ping\n\n"
    assert request(gateway, target, body=message(1)).body == b": ping\n\n"
    assert error(request(gateway, target, body=message(2))) == (2, "response-not-kept")
    assert tally.count() == 1


def test_a_call_after_a_notification_or_a_null_id_is_answered_under_its_own(rpc, tally):
    gateway = rpc()
    tally.bodies.update(none=b"", null=b'{"id":null,"result":1}')
    notification = message(1).replace(b',"id":1', b"")
    request(gateway, "/mcp?is=none&status=202", body=notification)
    assert request(gateway, "/mcp?is=none&status=202", body=notification).replayed
    assert error(request(gateway, "/mcp?is=none&status=202", body=message(2))) == (2, "outcome-unknown")
    request(gateway, "/mcp?is=null", body=message("null", "other"))
    assert request(gateway, "/mcp?is=null", body=message(2, "other")).body == b'{"id":2,"result":1}'


def test_errors_of_the_backend_are_replayed(rpc, tally):
    gateway = rpc()
    for key, (first, again) in enumerate([(b'{"id":1,"error":{}}', b'{"id":2,"error":{}}'), (b'{"id":null,"error":{}}',) * 2,
                                          (b'<p>"id":1</p>',) * 2, (b"", b"")]):
        tally.bodies["a"] = first
        request(gateway, "/mcp?is=a&status=500", body=message(1, key))
        replay = request(gateway, "/mcp?is=a&status=500", body=message(2, key))
        assert (replay.status, replay.replayed, replay.body) == (500, True, again)


@pytest.mark.parametrize("key", ["body=/params/arguments/key", "$http_idempotency_key"])
def test_own_answers_are_errors_with_the_id_of_their_request(rpc, tally, key):
    gateway = rpc("idempotency_wait 0;", key)

    def call(target, number, key, **more):
        return request(gateway, target, key, body=message(number, key, **more))

    assert error(call("/mcp", '"a\\"b"', None)) == ('a"b', "key-missing")
    assert error(call("/mcp", 12345678901234567890, "a b")) == (12345678901234567890, "key-invalid")
    with Http1(gateway.port) as first:
        first.send("/mcp?gate=g", "k", message(1))
        wait_until(lambda: tally.count() == 1)
        assert error(call("/mcp?gate=g", 2, "k")) == (2, "in-progress")
        tally.open("g")
        first.read()
    assert error(call("/mcp?gate=g", 3, "k", amount=6)) == (3, "key-reused")
    for number in (4, 5):
        assert error(call("/mcp?drop=1", number, "lost")) == (number, "outcome-unknown")
    assert tally.count() == 2


def test_a_caller_without_credentials_is_challenged(rpc):
    response = request(rpc("idempotency_scope $http_authorization required;"), "/mcp", body=message(1))
    assert (error(response, 401), response.get("WWW-Authenticate")) == ((1, "scope-missing"), "Bearer")


@pytest.mark.parametrize("key", ["body=/params/arguments/key", "$http_idempotency_key"])
def test_all_other_messages_pass(rpc, tally, key):
    gateway = rpc(key=key)
    bodies = [message(0, method="initialize"), message(1, method="tools/list"), message(1, method="tools/call2"),
              b'{"method":"notifications/cancelled"}', b'{"id":1,"result":{"method":"tools/call"}}',
              b"[%s]" % message(1, method="ping"), b"[]"]
    for header in (None, "k", "k"):
        for body in bodies:
            response = request(gateway, "/mcp", header, body=body)
            assert (response.status, response.replayed) == (200, False)
        for method in ("GET", "DELETE"):
            assert not request(gateway, "/mcp", header, body=None, method=method).replayed
    assert tally.count() == 3 * (len(bodies) + 2)


def test_other_methods_can_be_guarded_also_as_notifications(rpc, tally):
    gateway = rpc("idempotency_jsonrpc pay refund;")
    for method, replayed in (("pay", True), ("ref\\u0075nd", True), ("tools/call", False)):
        request(gateway, "/mcp", body=message(1, method[:3], method=method))
        assert request(gateway, "/mcp", body=message(2, method[:3], method=method)).replayed == replayed
    notification = b'{"method":"pay","params":{"arguments":{"key":"n"}}}'
    request(gateway, "/mcp", body=notification)
    assert request(gateway, "/mcp", body=notification).replayed


@pytest.mark.parametrize("required", ["on", "off"])
def test_a_batch_with_a_guarded_call_is_refused(rpc, tally, required):
    response = request(rpc(f"idempotency_required {required};"), "/mcp", body=b"[%s,%s]" % (message(1, method="ping"), message(2)))
    assert error(response, 400) == (None, "key-invalid") and b"within a batch" in response.body
    assert tally.count() == 0


@pytest.mark.parametrize("body", [message("NaN"), message(1).ljust(MB + 1)], ids=["no JSON", "large"])
def test_a_message_that_cannot_be_read_never_passes_in_silence(rpc, tally, body):
    assert error(request(rpc("client_max_body_size 2m;"), "/mcp", body=body), 400) == (None, "key-missing")
    assert tally.count() == 0
    optional = rpc("client_max_body_size 2m; idempotency_required off;")
    assert request(optional, "/mcp", body=body).status == 200 and "passes unguarded" in optional.log()
    by_header = rpc("client_max_body_size 2m;", "$http_idempotency_key")
    assert [request(by_header, "/mcp", "k", body=body).replayed for _ in range(2)] == [False, True]


@pytest.mark.parametrize("value", ["on", "tools/*", "a,b", "off a", '""'])
def test_a_method_that_would_match_nothing_is_refused(guarded, value):
    assert "whole name of a method" in guarded(f"idempotency_jsonrpc {value};", run=False).test()[1]


def test_idem_serve_takes_the_contract_and_a_key_of_several_parts(serve, tally):
    served = serve("--contract", "jsonrpc", "--set", "key=body=/params/arguments/amount body=/params/arguments/key")
    served.ready()
    tally.bodies["a"] = b'{"id":1,"result":{}}'
    for number, amount, replayed in ((1, 5, False), (2, 5, True), (1, 6, False)):
        response = request(served, "/mcp?is=a", body=message(number, amount=amount), headers=[("Authorization", "a")])
        assert (response.replayed, json.loads(response.body)["id"]) == (replayed, number)


OLD, NEW = ([("MCP-Protocol-Version", date)] for date in ("2025-11-25", "2026-07-28"))


def test_a_replay_gets_the_result_type_that_its_revision_requires(rpc, tally):
    gateway, added = rpc(), b'"resultType":"complete"'
    for key, (kind, answer, insertion) in enumerate([
            (JSON, b'{"id":%d,"result":{@"content":[{"resultType":1}]}}', added + b","),
            (JSON + "&gz=1", b'{"\\u0072esult" : {@ },"id":%d}', added),
            (EVENTS, b'data: {"result":\n: {\ndata: {@"content":[]},"id":%d}\n\n', added + b","),
            (JSON, b'{"id":%d,"result":{"structuredContent":{},"resultType":"complete"}}', b""),
            (JSON, b'{"id":%d,"result":[{}]}', b""), (JSON, b'{"id":%d,"error":{}}', b"")]):
        tally.bodies["a"] = answer.replace(b"@", b"") % 1
        request(gateway, f"/?is=a&{kind}", body=message(1, key), headers=OLD)
        for revision, text in ((NEW, insertion), (OLD, b""), ([], b"")):
            assert request(gateway, f"/?is=a&{kind}", body=message(22, key), headers=revision).body == answer.replace(b"@", text) % 22


def test_a_result_that_an_earlier_revision_cannot_read_is_refused_there(rpc, tally):
    gateway = rpc()
    for key, result in enumerate([{"resultType": "task", "taskId": "t"}, {"resultType": "complete", "structuredContent": [1]}]):
        tally.bodies["a"] = json.dumps({"id": 1, "result": result}).encode()
        first, old, new = (request(gateway, f"/?is=a&{JSON}", body=message(1, key), headers=each) for each in (NEW, OLD, NEW))
        assert error(old) == (1, "response-not-kept") and new.body == first.body
    assert tally.count() == 2 and "needs a client of MCP 2026-07-28" in gateway.read("error.log")


@pytest.mark.parametrize("kind, form", [(JSON, "%s"), (EVENTS, "data: %s\n\n")], ids=["json", "events"])
def test_only_an_answer_that_asks_for_another_round_releases_the_key(rpc, tally, kind, form):
    gateway, done = rpc(), {"result": {"resultType": "complete"}}

    def call(key, answer, amount=5, **more):
        tally.bodies["a"] = (form % json.dumps({"id": 1} | answer)).encode()
        body = json.loads(message(1, key, amount=amount))
        body["params"].update(more)
        return request(gateway, f"/?is=a&{kind}", body=json.dumps(body).encode())

    asking = [{"result": {"resultType": "input_required"}}, {"error": {"code": -32042, "data": {"elicitations": []}}},
              {"error": {"code": -32021, "data": {"requiredCapabilities": {}}}}, {"error": {"code": -32602, "data": {"reason": "invalid_request_state"}}}]
    final = [{"result": {"isError": True}}, {"result": {"resultType": "task", "status": "input_required"}},
             *({"error": {"code": code}} for code in (-32042, -32021, -32602))]
    for key, answer in enumerate(asking + final):
        call(key, answer)
        second = call(key, done, inputResponses={"sure": {}}, requestState="s")
        assert second.replayed == (answer in final) and call(key, {}).body == second.body
        assert error(call(key, done, amount=6)) == (1, "key-reused")
