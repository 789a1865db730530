"""What clients get from each framework, whatever the handlers and the middleware around them do."""
import gzip
import json

import pytest

from harness.check import SLOW_ENOUGH, Report
from harness.client import Http2
from harness.node import FORMS, WASM, NodeService, run_node
from harness.outcomes import describe
from harness.wait import wait_until

pytestmark = pytest.mark.ci

ROUTES = {
    "/small": {"maxBody": "1k"},
    "/brief": {"maxResponse": "1k"},
    "/late": {"timeout": "100ms"},
    "/limited": {"timeout": "100ms", "late": 0},
    "/patient": {"timeout": "10s"},
    "/unattended": {"linger": 0},
    "/impatient": {"wait": 0},
    "/optional": {"required": False},
    "/hooks": {"key": "(req) => req.body.id", "fingerprintBody": "json"},
    "/whole-user": {"scope": "(req) => req.user"},
    "/half-user": {"scope": "(req) => `acme:${req.user.name}`"},
    "/no-login": {"scope": "() => Promise.reject()"},
    "/moved": {"scope": "async () => 7", "formerScope": "(req) => req.user.id", "fingerprint": "() => 'POST /a'"},
    "/asks": {"ask": "async (req) => JSON.parse(req.headers['x-found'])",
              "outcome": "({ status }) => ({ 202: 'unknown', 502: 'executed' })[status]"},
}
EVENTS = b"id: 1\ndata: one\n\nid: 2\ndata: two\n\n"
LAYERED = ["fetch", "hono", "koa", *(pytest.param(form, marks=pytest.mark.sweep) for form in ("nest", "nest-fastify"))]
every_form = pytest.mark.parametrize("form", [*FORMS, "wasm", *LAYERED])
middleware = pytest.mark.parametrize("form", ["express4", "express5"])


@pytest.fixture(scope="module")
def services():
    started = {}
    yield started
    for each in started.values():
        each.stop()


@pytest.fixture
def api(form, services, tmp_path):
    if form not in services:
        services[form] = NodeService(tmp_path, form, "memory:", routes=ROUTES, environment=WASM if form == "wasm" else {}).start()
    services[form].forget()
    yield services[form]
    assert services[form].process.poll() is None, services[form].said()


def assert_replayed(api, first, *what, **more):
    retry = api.post(*what, **more)
    assert (retry.replayed, retry.status, retry.reason, retry.body, api.count()) == (True, first.status, first.reason, first.body, 1)
    return retry


def leave(api, client, how="close"):
    """Returns when the service has noticed it, because it has answered a later request."""
    getattr(client, how)()
    assert api.post("/a", None).status == 400


@every_form
@pytest.mark.parametrize("script", ["status=201", "len=3000", "status=204", "throw=1", "h=X-Name:m%C3%BCller&h=X-Empty:"])
def test_a_replay_equals_the_first_response(api, key, script):
    first = api.post(f"/a?{script}", key)
    retry = assert_replayed(api, first, f"/a?{script}", key)
    assert {name.lower() for name, _ in set(first.headers) ^ set(retry.headers) if first.all(name) != retry.all(name)} <= {"date", "idempotent-replayed"}


@every_form
def test_idem_check_passes(api):
    report = Report(f"http://127.0.0.1:{api.port}/a?{SLOW_ENOUGH}", "-H", "Authorization: alice", "-H", "Content-Type: application/json",
                    "-d", '{"amount":1}', "--other-caller", "Authorization: bob", count=f"cat {api.directory}/ledger 2>/dev/null | wc -l")
    assert not {rule: report.evidence[rule] for rule in report.failed | report.untold} and report.not_tried == {"renewed"}


@every_form
def test_handlers_and_events_keep_their_asynchronous_context(api, key):
    key += "-1"  # not random, so that all callers can use it
    callers = [f"tenant{number}" for number in range(8)]
    for caller, client in [(caller, api.send("/a", key, caller)) for caller in callers]:
        with client:
            assert json.loads(client.read().body)["tenant"] == caller
    api.post("/a", key, "tenant1")
    api.post("/a", key, "tenant2", body=b"[]")
    assert sorted((event["result"], event["tenant"], event.get("code")) for event in api.noted("events")) == [
        *(("executed", caller, None) for caller in callers), ("refused", "tenant2", "key-reused"), ("replayed", "tenant1", None)]


@pytest.mark.parametrize("form", LAYERED)
def test_outer_layers_finish_after_a_replay_or_a_refusal(api, key):
    answers = [api.post("/a", key), api.post("/a", key), api.post("/a", key, body=b"[]"), api.post("/a", None)]
    assert [answer.status for answer in answers] == api.noted("outer") == [201, 201, 422, 400]


@every_form
def test_nothing_runs_without_a_caller(api, key):
    assert [describe(api.post(path, key, "")) for path in ("/a", "/whole-user", "/half-user", "/no-login")] == ["400 scope-missing", *["500"] * 3]
    for credential in "Bearer undefined", "Bearer null", "bearer undefined", "Token null":
        assert describe(api.post("/a", key, credential)) == "400 scope-missing"
    assert api.count() == 0


@every_form
def test_routes_have_their_own_options(api, key):
    assert_replayed(api, api.post("/a", key), "/moved", key)
    api.forget()
    assert_replayed(api, api.post("/hooks", None, body=b'{"id":"evt 1","a":1}'), "/hooks", None, body=b'{"a": 1, "id": "evt 1"}')
    assert describe(api.post("/hooks", None)) == "400 key-missing"
    assert api.post("/a", None, method="PUT").status == 201


@every_form
@pytest.mark.parametrize("found, answer, executions", [
    ('{"status": 201, "body": {"id": 1}}', "201 replayed", 1), ('"not-executed"', "504", 2),
    ("null", "409 outcome-unknown", 1), ("throws", "409 outcome-unknown", 1), ('{"id": 1}', "409 outcome-unknown", 1),
    ('"not executed"', "409 outcome-unknown", 1)])
def test_ask_resolves_a_doubt(api, key, found, answer, executions):
    api.post("/asks?status=504", key)
    assert (describe(api.post("/asks?status=504", key, headers=[("X-Found", found)])), api.count()) == (answer, executions)


@pytest.mark.parametrize("form", ["express5", "wasm"])
@pytest.mark.parametrize("status, headers, recorded", [
    *((status, {}, None) for status in (503, 504, 429, 401, 202, 402, 422, 500, 502)),
    (503, {"Retry-After": "1"}, None), (201, {"Idempotency-Outcome": "unknown"}, None), (201, {}, 201),
    *((200, {"Idempotency-Status": status}, status) for status in (402, 422)),
    (200, {"Idempotency-Status": 503, "Idempotency-Outcome": "executed"}, 503)])
def test_only_a_successful_response_of_ask_is_recorded(api, key, status, headers, recorded):
    api.post("/asks?status=504", key)
    answers = [describe(api.post("/asks?status=504", key, headers=[("X-Found", json.dumps(found))]))
               for found in ({"status": status, "headers": headers}, {"status": 200})]
    assert answers == ([f"{recorded} replayed"] * 2 if recorded else ["409 outcome-unknown", "200 replayed"])
    assert api.count() == 1


@every_form
def test_a_4xx_that_leaves_a_doubt_becomes_a_5xx(api, key):
    answer = api.post("/a?status=408&h=X-Own:1&session=1", key)
    assert (describe(answer), answer.get("X-Own"), bool(answer.get("X-Session")), api.warnings()) == ("504 outcome-unknown", None, True, {"in-doubt"})


@pytest.mark.parametrize("form", ["express5", "wasm"])
@pytest.mark.parametrize("field, retry, warning", [
    ("X" * 256 + ":1", "409 response-not-kept", "record-limits"), ("Idempotency-Outcome:perhaps", "201 replayed", "outcome-invalid")], ids=["long", "wrong"])
def test_an_unusable_header_is_reported(api, key, field, retry, warning):
    assert ([describe(api.post(f"/a?h={field}", key)) for _ in range(2)], api.warnings()) == (["201", retry], {warning})


@pytest.mark.parametrize("form", ["express5"])
def test_a_gateway_that_may_hold_the_key_is_reported(api, key):
    with api.send("/impatient?gate=1", key) as first:
        wait_until(api.count)
        for headers, warnings in ([], set()), ([("Idempotency-Attempt", "1")], {"behind-gateway"}):
            assert (describe(api.post("/impatient?gate=1", key, headers=headers)), api.warnings()) == ("409 in-progress", warnings)
        api.open()
        assert first.read().status == 201


# ---- request bodies ----

@middleware
@pytest.mark.parametrize("target", ["/a", "/early", "/early?slowLogin=1"])
@pytest.mark.parametrize("size, chunked", [(1, False), (1, True), (600_000, False), (600_000, True)])
def test_the_guard_works_before_and_after_the_parser(api, key, target, size, chunked):
    body = b'["%s", 9007199254740992]' % (b"x" * size)
    first = api.post(target, key, body=body, chunked=chunked)
    assert json.loads(first.body)["body"] == json.loads(body)
    assert_replayed(api, first, target, key, body=body)
    assert describe(api.post(target, key, body=body.replace(b"992]", b"993]"))) == "422 key-reused"  # The parser rounds both to one number.


@middleware
@pytest.mark.parametrize("body, chunked", [(None, False), (b"", False), (b"", True)])
def test_a_request_may_have_no_body(api, key, body, chunked):
    assert api.post("/early", key, body=body, chunked=chunked).status == 201


@every_form
@pytest.mark.parametrize("chunked", [False, True])
def test_a_body_above_the_limit_is_refused(api, key, chunked):
    assert (api.post("/small", key, body=b"[%s]" % (b" " * 1023), chunked=chunked).status, api.count()) == (413, 0)


@middleware
def test_a_request_that_never_reached_its_handler_leaves_no_doubt(api, key):
    leave(api, api.send("/early", key, length=100))
    assert (api.post("/early", key, body=b"{,").status, api.post("/early", key).status, api.count()) == (400, 201, 1)


# ---- responses ----

@every_form
@pytest.mark.parametrize("way", ["send", "flat"])
def test_repeated_headers_are_kept(api, key, way):
    target = f"/a?do={way}&h=Set-Cookie:a=1&h=Set-Cookie:b=2"
    first = api.post(target, key)
    assert first.all("Set-Cookie") == assert_replayed(api, first, target, key).all("Set-Cookie") == ["a=1", "b=2"]


@every_form
def test_a_replay_has_the_new_headers_of_earlier_middleware(api, key):
    first, retry = (api.post("/a?session=1&h=Set-Cookie:a=1", key) for _ in range(2))
    assert retry.get("X-Session") not in (None, first.get("X-Session"))
    assert len(retry.all("Set-Cookie")) == 2 and set(retry.all("Set-Cookie")) & set(first.all("Set-Cookie")) == {"a=1"}


@every_form
def test_a_replay_gives_nobody_the_session_of_a_colleague(api, key):
    cookies = ["cart=1", "sid=;Max-Age=0", "XSRF-TOKEN=1", "connect.SID=1", "sessionId=1", "who=1;HttpOnly", "my_auth=1", "JWT=1", "access_token=1"]
    first, retry = (api.post("/a?" + "&".join(f"h=Set-Cookie:{cookie}" for cookie in cookies), key) for _ in range(2))
    assert (first.all("Set-Cookie"), retry.all("Set-Cookie")) == (cookies, cookies[:3])


@middleware
@pytest.mark.parametrize("path", ["/zipped", "/zipping"])
def test_compression_works_on_either_side(api, key, path):
    first, retry = (api.post(f"{path}?len=3000&h=Content-Type:text/plain", key, headers=[("Accept-Encoding", "gzip")]) for _ in range(2))
    assert retry.replayed and gzip.decompress(first.body) == gzip.decompress(retry.body) == b"\0\xff\xc8" * 1000


@middleware
@pytest.mark.parametrize("way", ["throwsAfter", "twice"])
def test_a_handlers_first_answer_stands(api, key, way):
    first = api.post(f"/a?do={way}", key)
    assert (first.status, first.get("X-Second")) == (201, None)
    assert_replayed(api, first, f"/a?do={way}", key)


@middleware
@pytest.mark.parametrize("way", ["throwsWithin", "destroys", "short"])
def test_half_a_response_leaves_a_doubt(api, key, way):
    with api.send(f"/a?do={way}", key):
        wait_until(api.count)
        assert (describe(api.post(f"/a?do={way}", key)), api.count()) == ("409 outcome-unknown", 1)


@every_form
@pytest.mark.parametrize("way", ["send", "pieces"])
def test_an_oversized_response_reaches_only_the_first_client(api, key, way):
    target = f"/a?len=3000000&do={way}"
    assert api.post(target, key).body == b"\0\xff\xc8" * 1000000
    assert (describe(api.post(target, key)), api.count()) == ("409 response-not-kept", 1)


@every_form
@pytest.mark.parametrize("length, answer", [(1024, "201 replayed"), (1025, "409 response-not-kept")])
def test_a_response_is_kept_up_to_exactly_the_limit(api, key, length, answer):
    assert [describe(api.post(f"/brief?len={length}", key)) for _ in range(2)] == ["201", answer]


@pytest.mark.parametrize("status, is_reported", [(404, True), (402, False)])
def test_many_replays_of_a_404_are_reported(start, key, status, is_reported):
    service = start("memory:")
    for _ in range(12):
        service.post(f"/a?status={status}", key)
    assert ("errors-replayed" in service.warnings()) == is_reported


def read_first_event(client):
    client.read_head()
    assert b"data: one\n" in iter(client.stream.readline, b"")
    return client


@every_form
def test_events_arrive_at_once_and_can_be_resumed(api, key):
    with read_first_event(api.send("/a?events=1", key)) as client:
        api.open()
        assert b"0\r\n" in iter(client.stream.readline, b"")
    assert api.post("/a?events=1", key).body == EVENTS
    assert (api.post("/a?events=1", key, headers=[("Last-Event-ID", "1")]).body, api.count()) == (b"id: 2\ndata: two\n\n", 1)


@pytest.mark.parametrize("form", ["express5"])
def test_an_outer_idem_gets_all_events_because_it_records_them(api, key):
    api.open()
    first = api.post("/brief?events=1", key)
    assert_replayed(api, first, "/brief?events=1", key, headers=[("Last-Event-ID", "1"), ("Idempotency-Attempt", "1")])


# ---- clients that leave, and handlers that take long ----

@every_form
@pytest.mark.parametrize("how", ["close", "reset"])
@pytest.mark.parametrize("script, body", [("gate=1&len=3", b"\0\xff\xc8"), ("events=1", EVENTS)], ids=["whole", "stream"])
def test_an_execution_outlives_its_client(api, key, how, script, body):
    client = api.send(f"/a?{script}", key)
    wait_until(api.count)
    leave(api, client, how)
    api.open()
    assert (api.post(f"/a?{script}", key).body, api.count()) == (body, 1)


@every_form
def test_a_stream_can_end_with_its_client(api, key):
    leave(api, read_first_event(api.send("/unattended?events=1", key)))
    assert describe(api.post("/unattended?events=1", key)) == "409 outcome-unknown"


@every_form
def test_a_duplicate_stops_waiting_when_its_client_leaves(api, key):
    with api.send("/a?gate=1&status=429", key) as first:
        wait_until(api.count)
        duplicate = api.send("/a?gate=1&status=429", key)
        assert api.post("/a", None).status == 400
        leave(api, duplicate)
        wait_until(lambda: "withdrawn" in [event["result"] for event in api.noted("events")])
        api.open()
        assert (first.read().status, api.count()) == (429, 1)


@every_form
def test_a_late_response_is_recorded(api, key):
    target = "/late?gate=1&h=X-Order:7"
    assert describe(api.post(target, key)) == "504 in-progress"
    api.open()
    retry = api.post(target, key)
    assert (describe(retry), retry.reason, retry.get("X-Order"), retry.get("Retry-After"), api.count()) == ("201 replayed", "Created", "7", None, 1)


@pytest.mark.sweep
@pytest.mark.parametrize("form", ["express5"])
def test_only_silence_counts_against_the_timeout(api, key):
    assert api.post("/patient?do=drips", key).body == b"x" * 120


@every_form
def test_a_handler_that_never_answers_is_given_up(api, key):
    assert [describe(api.post("/limited?gate=1", key)) for _ in range(2)] == ["504 outcome-unknown", "409 outcome-unknown"]
    api.open()
    assert api.post("/a?gate=1", key + "2").status == 201 and "HEADERS_SENT" not in api.said()


@pytest.mark.parametrize("form", ["http2"])
def test_fastify_is_guarded_over_http2(api, key):
    with Http2(api.port) as client:
        first, retry, other = (client.read(client.send("/a", key, body, headers=[("authorization", "alice")])) for body in (b"1", b"1", b"2"))
    assert ([describe(answer) for answer in (first, retry, other)], retry.body) == (["201", "201 replayed", "422 key-reused"], first.body)


@pytest.mark.parametrize("form", ["http2"])
def test_a_stream_is_recorded_over_http2(api, key):
    api.open()
    with Http2(api.port) as client:
        answers = [client.read(client.send("/a?events=1", key, b"1", headers=[("authorization", "alice")])) for _ in range(2)]
    assert [(describe(answer), answer.body) for answer in answers] == [("200", EVENTS), ("200 replayed", EVENTS)]


def test_only_the_applications_own_error_releases_a_key():
    run_node("errors.test.js")
