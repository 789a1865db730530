"""Rules of idempotency_outcome judge a response by its JSON body, or by the last event of its stream."""
import contextlib
import gzip
import json
import time
import uuid
import zlib

import pytest

from harness.client import Http1, request
from harness.gateway import rss_bytes
from harness.outcomes import insist, outcome, problem
from harness.stores import store_line
from harness.streams import Backend, Reader
from harness.wait import wait_until

RULES = """
    idempotency_outcome not-executed status=2xx body=/status=RETRY;
    idempotency_outcome not-executed alone body=/error/code=-7;
    idempotency_outcome unknown status=200 body=/error;
    idempotency_outcome refused body=/errors/0 absent=/data;
    idempotency_outcome refused body=/ok=false;
"""
RETRY, BUSY = b'{"status":"RETRY"}', b'{"error":{"code":-7}}'
PADDED = RETRY + b" " * 10000
EVENTS, GZIP = "h=Content-Type:text/event-stream", "h=Content-Encoding:gzip"


def events(*each):
    return b"".join(b"data: %s\n\n" % data for data in each)


def judged(gateway, tally, body, script="", path="/"):
    tally.bodies["it"] = body
    return outcome(gateway, f"{path}?is=it&{script}" + ("" if "status=" in script else "&status=200"), headers=[("Accept-Encoding", "gzip")])


def test_a_text_is_compared_with_the_whole_body(guarded, tally):
    gateway = guarded(f"""idempotency_outcome not-executed status=200 text=fail; idempotency_outcome refused 'text="a\\\\nb"';
                          idempotency_outcome unknown text={"x" * 64}; idempotency_clean_close on;""")
    for body, script, expected in [
        (b"fail", "", "not-executed"),
        (b" \n" * 100 + b"fail\r\n", "chunked=1&pieces=3", "not-executed"),
        (b"fail", "gz=1", "not-executed"),
        (b"fail", "status=201", "executed"),
        (b"fail", "cut=3", "unknown"),
        (b"fail", EVENTS, "executed"),
        *((other, "", "executed") for other in (b"", b" ", b"fai", b"failed", b"FAIL", b'"fail"', b"fail\0", b"x" * 65)),
        (b'"a\\nb"', "", "refused"),
        (b"x" * 64, "", "unknown"),
    ]:
        assert judged(gateway, tally, body, script) == expected, (body, script)


def test_the_first_matching_rule_decides(guarded, tally):
    gateway = guarded(RULES)
    for body, script, expected in [
        (RETRY, "", "not-executed"),
        (RETRY, "eof=1", "not-executed"),
        (RETRY, "status=500", "executed"),
        (RETRY, "h=Idempotency-Outcome:executed", "executed"),
        (b'{"status":"RETR\\u0059"}', "chunked=1", "not-executed"),
        (b'{"status":"RETRY!"}', "", "executed"),
        (b'{"order":{"status":"RETRY"}}', "", "executed"),
        (BUSY, "", "not-executed"),
        (b'{"error":{}}', "", "unknown"),
        (b'{"error":null}', "", "executed"),
        (b'{"errors":[{}]}', "", "refused"),
        (b'{"errors":[{}],"data":null}', "", "executed"),
        (b'{"ok":false}', "", "refused"),
        (gzip.compress(PADDED), GZIP, "not-executed"),
        (gzip.compress(RETRY[:5]) + gzip.compress(RETRY[5:]), GZIP, "not-executed"),
        (zlib.compress(RETRY), "h=Content-Encoding:deflate", "not-executed"),
        (events(b"{}", RETRY), EVENTS, "not-executed"),
        (events(RETRY, b""), EVENTS, "not-executed"),
        (events(b"") + b"\n" + events(BUSY), EVENTS, "not-executed"),
        (events(RETRY, b"{}"), EVENTS, "executed"),
        (events(RETRY, b"done"), EVENTS, "executed"),
        (events(RETRY) + b"data: {", EVENTS, "executed"),
        (b": hello\n\n" + events(b"", BUSY, b"[DONE]"), EVENTS, "not-executed"),
        (events(b"a token", BUSY, b"[DONE]"), EVENTS, "unknown"),
        (b"\xef\xbb\xbf" + events(b"{}", BUSY), EVENTS, "unknown"),
        (b'event: x\r\ndata:{"status":\r\nid: 1\rdata: "RETRY"}\r\n\r\n', EVENTS, "not-executed"),
        (gzip.compress(events(BUSY)), f"{EVENTS}&{GZIP}", "not-executed"),
    ]:
        assert judged(gateway, tally, body, script) == expected, (body, script)


def test_a_body_that_cannot_be_read_releases_no_key(guarded, tally):
    gateway = guarded(RULES + "idempotency_max_response 8k;")
    for body, script, expected in [
        (RETRY, "h=Content-Encoding:br", "executed"),
        (RETRY + b"Fatal error", "", "executed"),
        (RETRY + b"  ", f"cut={len(RETRY)}", "unknown"),
        (RETRY, "chunkcut=1", "unknown"),
        (PADDED, "", "executed without body"),
        (PADDED, "chunked=1", "executed without body"),
        (gzip.compress(PADDED), GZIP, "executed"),
        (gzip.compress(RETRY)[:-1], GZIP, "executed"),
        (events(RETRY), f"{EVENTS}&eof=1", "unknown"),
        (events(RETRY, PADDED), f"{EVENTS}&chunked=1", "executed without body"),
    ]:
        assert judged(gateway, tally, body, script) == expected, (body[:40], script)
    assert "judged without its body, because it cannot be unpacked" in gateway.log()


def test_a_status_releases_no_key_that_the_unread_body_might_keep(guarded, tally):
    gateway = guarded("""idempotency_outcome executed status=4xx body=/charged; idempotency_max_response 8k;
                         proxy_intercept_errors on; error_page 403 /text;""", "location /text { return 200 sorry; }")
    charged = b'{"charged":true}'
    for body, script, expected in [
        (charged, "status=429", "executed"),
        (b"{}", "status=429", "not-executed"),
        (b"", "status=429", "not-executed"),
        (b"<html>", "status=400", "refused"),
        (charged, "status=429&h=Content-Encoding:br", "unknown"),
        (charged + b" " * 10000, "status=400", "unknown"),
        (charged[:-1], "status=429&eof=1", "unknown"),
        (charged, "status=403", "unknown"),
        (charged, "status=403&h=Idempotency-Outcome:not-executed", "not-executed"),
        (charged, "status=511&h=Content-Encoding:br", "not-executed"),
    ]:
        assert judged(gateway, tally, body, script) == expected, (body[:40], script)


@pytest.mark.parametrize("rules, kind", [(RULES, "application/json"), ("", "application/grpc-web")], ids=["rules", "grpc-web"])
def test_the_backend_is_offered_only_a_coding_that_can_be_read(guarded, tally, key, rules, kind):
    gateway = guarded(rules + "idempotency_fingerprint $http_accept_encoding;")
    _, other = [request(gateway, "/", key, headers=[("Accept-Encoding", each), ("Content-Type", kind)]) for each in ("br, gzip, zstd", "gzip")]
    assert tally.requests[0].header("Accept-Encoding") == ["gzip"]
    assert b"key-reused" in other.body, "the fingerprint has what the client sent"


def test_rules_add_up_from_the_inside_and_an_expression_wins(guarded, tally):
    gateway = guarded("idempotency_outcome $arg_word; idempotency_outcome refused body=/error;", RULES)
    assert judged(gateway, tally, BUSY) == "refused"
    assert judged(gateway, tally, RETRY) == "not-executed"
    assert judged(gateway, tally, RETRY, "word=executed") == "executed"


def test_an_error_page_does_not_speak_for_the_backend(guarded, tally):
    gateway = guarded(RULES + "proxy_intercept_errors on; error_page 500 /text; error_page 404 /page;", f"""
        location /text {{ return 200 '{BUSY.decode()}'; }}
        location /page {{ proxy_pass http://127.0.0.1:{tally.port}/?is=busy; }}""")
    tally.bodies["busy"] = BUSY
    assert [judged(gateway, tally, b"{}", f"status={status}") for status in (500, 404)] == ["executed"] * 2


def test_a_late_response_is_judged_by_its_body(guarded, tally, key):
    gateway = guarded(RULES + "idempotency_late 1m; proxy_read_timeout 100ms;")
    tally.bodies["it"] = RETRY
    assert request(gateway, "/late?is=it&gate=work", key).status >= 400
    tally.open("work")
    assert not insist(gateway, "/late?is=it&gate=work", key).replayed
    assert tally.count("/late") == 2


def test_the_answer_to_a_question_is_judged_by_its_body(guarded, tally):
    """Like a 429, "busy" may mean that the question was not executed."""
    gateway = guarded(RULES + "idempotency_in_doubt ask=/ask;", f"""
        location /ask {{ internal; idempotency_outcome unknown body=/pending; proxy_pass http://127.0.0.1:{tally.port}/ask?is=it&$http_script; }}""")
    for tally.bodies["it"], script, expected in [
        (b"{}", "status=200", (True, 1)),
        (BUSY, "status=200", (False, 1)),
        (BUSY, "h=Idempotency-Outcome:not-executed", (False, 2)),
        (BUSY, "status=404", (False, 1)),
        (b'{"pending":1}', "status=200", (False, 1)),
        (b'{"pending":1}', "status=404&h=Content-Encoding:br", (False, 1)),
    ]:
        key = str(uuid.uuid4())
        _, retry = [request(gateway, f"/{key}?drop=1", key, headers=[("Script", script)]) for _ in range(2)]
        assert (retry.replayed, tally.count(f"/{key}")) == expected, script


@pytest.mark.parametrize("words, cure", [
    ("$arg_word body=/a", "must begin with"), ("unknown alone", 'have a condition ("body="'), ("unknown body=a", "JSON Pointer"),
    ("unknown text=", "1 to 64 bytes"), (f"unknown text={'x' * 65}", "1 to 64 bytes"), ("unknown 'text=a '", "white space"),
    ("unknown absent=/a=1", '"absent=POINTER"'), ("unknown body=/a status=200 status=201", "one status")])
def test_a_wrong_rule_is_refused(guarded, words, cure):
    code, said = guarded(f"idempotency_outcome {words};", run=False).test()
    assert code == 1 and cure in said


@pytest.fixture
def stream(nginx, key):
    """A gateway, and both ends of a stream whose first event has arrived."""
    with Backend() as backend:
        gateway = nginx(f"location / {{ idempotency keys; idempotency_wait 0; {RULES} proxy_pass http://127.0.0.1:{backend.port}; }}", workers=1)
        client = Reader(gateway.port, key)
        execution = backend.accept().start()
        execution.send(events(b"{}"))
        client.expect(events(b"{}"))
        yield gateway, backend, client, execution
        client.close()


def test_the_key_is_free_before_the_client_sees_the_event_that_says_so(stream, key):
    gateway, backend, client, execution = stream
    sent = time.monotonic()
    execution.send(events(RETRY))
    client.end(silence=0.1)
    assert RETRY not in client.body or time.monotonic() - sent > 0.9
    execution.finish()
    assert client.end() == "complete" and client.body == events(b"{}", RETRY)
    again = Reader(gateway.port, key)
    backend.accept().start().finish(events(b"{}"))
    assert again.end() == "complete"
    again.close()


@pytest.mark.parametrize("breaks", [True, pytest.param(False, marks=pytest.mark.sweep)])
def test_a_withheld_event_arrives_although_its_stream_does_not_end(stream, key, breaks):
    gateway, _, client, execution = stream
    execution.send(events(RETRY))
    if breaks:
        execution.close()
    client.expect(events(RETRY))
    execution.close()
    assert problem(insist(gateway, "/", key)) == "outcome-unknown"


@pytest.mark.parametrize("kind, form", [("application/json", b"%s"), ("text/event-stream", b"data: %s\n\n")], ids=["json", "events"])
def test_slow_readers_wait_with_bounded_memory(guarded, tally, kind, form):
    body = tally.bodies["a"] = form % json.dumps({"data": [0.123456] * 750000}).encode()
    gateway = guarded("idempotency_max_response 8m; idempotency_outcome not-executed body=/data;", workers=1, http=store_line(size="8m"))
    (worker,) = gateway.workers()
    sizes = []
    with contextlib.ExitStack() as stack:
        for key in map(str, range(10)):
            client = stack.enter_context(Http1(gateway.port))
            client.send(f"/?is=a&h=Content-Type:{kind}", key)
            assert client.read_head()[0] == 200
            wait_until(lambda: request(gateway, "/", key).status == 200)  # it has been judged, and released
            sizes.append(rss_bytes(worker))
    assert sizes[-1] - sizes[1] < 8 * 1.5 * len(body)
