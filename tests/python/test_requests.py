"""What each framework adds to the hosts' table: hang-ups, errors, bodies, streams, middleware and forms."""

import gzip
import hashlib
import json
import os
import uuid

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.outcomes import describe
from harness.python_service import BLOCKING_FORMS, FORMS, PythonService
from harness.wait import wait_until

pytestmark = pytest.mark.ci

DOUBT = "409 outcome-unknown"
FORM_TYPE = ("Content-Type", "application/x-www-form-urlencoded")
OVERRULE = [("X-Overrule", "yes")]
IN_SWEEP = "fastapi-decorator-oldest", "starlette-oldest", "django-asgi-oldest"


def choose_tier(form):
    if form in IN_SWEEP:
        return pytest.mark.sweep
    return pytest.mark.release if form.endswith("-oldest") else ()


def list_forms(without=()):
    return [pytest.param(form, marks=choose_tier(form)) for form in FORMS if form not in without]


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    """Returns a service on memory:. Tests that follow each other share one."""
    running = {}

    def find_service(form, options=(), **config):
        name = repr((form, options, config))
        if name not in running:
            for other in [each for each in running if not each.startswith(f"({form!r},")]:
                running.pop(other).stop()
            options = dict(options)
            running[name] = PythonService(tmp_path_factory.mktemp("service"), form, "memory:", options=options, **config).start()
        running[name].forget()
        return running[name]

    yield find_service
    for each in running.values():
        each.stop()


@pytest.fixture(scope="module", params=list_forms())
def form(request):
    return request.param


@pytest.fixture
def service(services, form):
    found = services(form, {"linger": "3s", "max_body": "4m"}, caller="user", has_middleware=True)
    yield found
    found.open()
    print(found.said())


def retry(service, target, key, **more):
    """Returns the first answer that is not "in progress"."""
    answers = []
    wait_until(lambda: answers.append(service.post(target, key, **more)) or "in-progress" not in describe(answers[-1]))
    return answers[-1]


def hang_up(service, client):
    """Returns when the server has had the chance to notice."""
    client.reset()
    assert service.post("/open", None).status == 201


def digest(data):
    return hashlib.sha256(data).hexdigest().encode()


# ---- handlers ----


def test_a_hang_up_does_not_cancel_the_handler(service, key):
    client = service.send("/a?gate&text=done", key)
    wait_until(service.count)
    hang_up(service, client)
    service.open()
    answer = retry(service, "/a?gate&text=done", key)
    assert (describe(answer), answer.body, service.count()) == ("201 replayed", b"done", 2)


def test_a_hang_up_before_the_guard_leaves_no_doubt(services, key):
    """Django cancels the request, but cannot stop the thread of blocking middleware."""
    service = services("django-asgi-blocking")
    client = service.send("/a?early", key)
    wait_until(lambda: service.noted("outer"))
    hang_up(service, client)
    service.open()
    wait_until(lambda: service.noted("outer") == ["entered", "left"])
    assert (describe(service.post("/a?early", key)), service.count()) == ("201", 2)
    assert "Traceback" not in service.said()


def test_a_duplicate_waits_by_default_on_a_server_with_threads(service, key):
    with service.send("/a?gate", key) as first:
        wait_until(service.count)
        with service.send("/a?gate", key) as second:
            settle(0.3)  # An error would have come by now.
            service.open()
            assert [describe(first.read()), describe(second.read())] == ["201", "201 replayed"]
    assert service.count() == 1


def test_an_exception_is_replayed_as_a_500_and_is_logged(service, key):
    assert [describe(service.post("/a?raise", key)) for _ in range(2)] == ["500", "500 replayed"]
    assert service.count() == 1
    wait_until(lambda: "RuntimeError: as the script says" in service.said())


@pytest.mark.parametrize("step", ["foreign", "grouped"])
def test_the_429_of_another_api_does_not_release_the_key(service, key, step):
    assert [describe(service.post(f"/a?{step}&status=429", key)) for _ in range(2)] == ["429", "429 replayed"]


@pytest.mark.parametrize("which", list_forms(without=[form for form in FORMS if form.startswith("fastapi")]))
def test_a_replay_runs_no_later_guarded_view_of_its_request(services, which, key):
    service = services(which)
    assert ([describe(service.post("/twice", key)) for _ in range(2)], service.count()) == (["201", "201 replayed"], 2)


def test_the_429_of_middleware_does_not_release_the_key_after_a_success(service, key):
    assert [describe(service.post("/a", key, headers=OVERRULE)) for _ in range(2)] == ["429", "429 replayed"]
    assert service.count() == 1


def test_middleware_can_deny_a_replay(service, key):
    assert [describe(service.post("/a", key, headers=headers)) for headers in ([], OVERRULE, [])] == ["201", "429", "201 replayed"]


def test_a_request_with_two_keys_is_refused(service, key):
    """WSGI joins them with a comma."""
    assert (service.post("/a", key, headers=[("Idempotency-Key", "other")]).status, service.count()) == (400, 0)


def test_each_user_has_keys_of_their_own(service):
    key = f"order-{uuid.uuid4()}-1"
    answers = [service.post("/a", key, caller) for caller in ("alice", "bob", "alice")]
    assert [describe(answer) for answer in answers] == ["201", "201", "201 replayed"]
    assert answers[0].body == answers[2].body != answers[1].body


def test_a_user_that_was_formatted_from_nothing_is_an_error(service, key):
    assert (service.post("/a", key, "acme:None").status, service.count()) == (500, 0)
    wait_until(lambda: 'the scope contains "None"' in service.said())


def test_a_clients_claim_never_reaches_the_handler(service, key):
    answer = service.post("/a?claim", key, headers=[("Idempotency-Claim", "forged"), ("Idempotency-Attempt", "7")])
    assert json.loads(answer.body) == ["1", None]


def test_other_methods_and_routes_pass(service, key):
    for target, method in (("/a", "GET"), ("/open", "POST")) * 2:
        assert describe(service.post(target, key, method=method, body=b"")) == "201"


def test_a_replay_has_the_fresh_headers_of_middleware_once(service, key):
    answers = [service.post("/a?h=X-Order:7", key, headers=[("Origin", f"https://{name}.example")]) for name in "ab"]
    assert [answer.all("Access-Control-Allow-Origin") for answer in answers] == [["https://a.example"], ["https://b.example"]]
    assert answers[1].replayed
    assert [answers[1].all(name) for name in ("X-Order", "Content-Type", "Content-Length")] == [["7"], ["text/plain"], ["36"]]


def test_a_default_of_middleware_does_not_loosen_the_handlers_policy(service, key):
    answers = [service.post("/a?h=Cache-Control:no-store", key) for _ in range(2)]
    assert [(describe(answer), answer.all("Cache-Control")) for answer in answers] == [("201", ["no-store"]), ("201 replayed", ["no-store"])]


def test_a_response_without_a_body_is_replayed(service, key):
    assert [describe(service.post("/a?status=204&text=", key)) for _ in range(2)] == ["204", "204 replayed"]


def test_a_response_that_is_too_large_to_keep_arrives_whole(service, key):
    assert service.post("/a?len=3000000", key).body == b"x" * 3000000
    assert describe(service.post("/a?len=3000000", key)) == "409 response-not-kept"


# ---- bodies ----


@pytest.mark.parametrize("size", [0, 1, 70000, 2500000])
def test_the_handler_reads_the_body_that_the_guard_has_compared(service, key, size):
    body = os.urandom(size)
    assert service.post("/a?echo", key, body=body).body == digest(body)
    assert describe(service.post("/a?echo", key, body=body[:-1] + b"yz")) == "422 key-reused"


def test_an_upload_counts_by_its_content(service, key):
    """Django's own limit for request.body is lower. Middleware has read the form before the guard."""
    content = os.urandom(3000000)

    def upload(boundary, data):
        body = b'--%s\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n%s\r\n--%s--\r\n' % (boundary, data, boundary)
        headers = [("Authorization", "alice"), ("Content-Type", f"multipart/form-data; boundary={boundary.decode()}")]
        return request(service, "/upload?echo", key, body=body, headers=headers)

    assert upload(b"first-boundary", content).body == digest(content)
    assert describe(upload(b"other-boundary", content)) == "201 replayed"
    assert describe(upload(b"first-boundary", content + b"!")) == "422 key-reused"


def test_a_body_above_the_limit_is_refused(service, key):
    with service.send("/a", key, body=b"x" * 100, length=5000000) as client:
        if service.config["form"].startswith("django-asgi"):  # It reads every body first.
            client.send_raw(b"x" * 4999900)
        answer = client.read()
    assert (answer.status, service.count()) == (413, 0)
    assert b"max_body" in answer.body


def test_half_an_upload_is_not_executed_and_leaves_the_key_free(service, key):
    with service.send("/a?echo", key, body=b"12345", length=10) as client:
        client.socket.shutdown(1)
        assert b" 201 " not in client.stream.read()
    assert service.post("/a?echo", key, body=b"1234567890").body == digest(b"1234567890")
    assert service.count() == 1


# ---- streams ----

EVENTS = b"".join(b"data: %d\n\n" % number for number in range(5))


def begin_stream(service, target, key):
    client = service.send(target, key)
    assert client.read_head()[0] == 201
    assert b"data: 0\n" in (client.stream.readline(), client.stream.readline())
    return client


def test_a_stream_arrives_before_its_end_and_is_replayed(service, key):
    with begin_stream(service, "/a?events=5", key) as client:
        service.open()
        while client.stream.readline() not in (b"0\r\n", b""):
            pass
    answer = service.post("/a?events=5", key)
    assert (answer.replayed, answer.body) == (True, EVENTS)


def test_a_stream_is_recorded_whole_after_a_hang_up(service, key):
    hang_up(service, begin_stream(service, "/a?events=5", key))
    service.open()
    answer = retry(service, "/a?events=5", key)
    assert (answer.replayed, answer.body) == (True, EVENTS)


def test_a_stream_that_fails_is_cut_off_and_leaves_a_doubt(service, key):
    service.open()
    with pytest.raises(ConnectionError):
        service.post("/a?events=5&break", key)
    assert describe(retry(service, "/a?events=5&break", key)) == DOUBT


@pytest.mark.parametrize("which", list_forms())
def test_an_endless_stream_is_closed_when_its_client_has_left(services, which, key):
    service = services(which, {"linger": "200ms"})
    service.open()
    begin_stream(service, "/a?endless", key).reset()
    wait_until(lambda: service.noted("events") == ["closed"])
    assert describe(retry(service, "/a?endless", key)) == DOUBT


def test_a_slow_handler_is_recorded_after_its_timeout(services, form, key):
    service = services(form, {"timeout": "100ms", "wait": 0})
    with service.send("/a?gate", key) as client:
        wait_until(lambda: service.count() and service.post("/a?gate", key).status == 409)
        assert form in BLOCKING_FORMS or describe(client.read()) == "504 in-progress"
        service.open()
        assert retry(service, "/a?gate", key).replayed


# ---- contracts ----


def test_a_webhook_runs_once_for_its_event(services, form):
    service = services(form, {"contract": "stripe-webhooks"}, caller="nobody")
    bodies = [json.dumps({"id": name, "pending_webhooks": count}).encode() for name, count in (("evt_1", 2), ("evt_1", 1), ("evt_2", 1))]
    assert [describe(service.post("/a", None, body=body)) for body in bodies] == ["201", "201 replayed", "201"]
    assert service.post("/a", None, body=gzip.compress(bodies[2]), headers=[("Content-Encoding", "gzip")]).replayed


def test_a_second_click_gets_the_session_of_the_first(services, form):
    service = services(form, {"contract": "double-submit"}, caller="user", has_middleware=True)

    def visit(user):
        page = request(service, "/open?session=guest&status=200&h=Content-Type:text/html", None, method="GET", body=None)
        [session] = page.all("Set-Cookie")
        return [FORM_TYPE, ("Authorization", user), ("Cookie", session.split(";")[0])]

    one, other = visit("alice"), visit("bob")
    with Http1(service.port) as first, Http1(service.port) as second:
        first.send("/a?gate&session=ordered", None, b"item=7", headers=one)
        wait_until(lambda: service.count() == 3)
        second.send("/a?gate&session=ordered", None, b"item=7", headers=one)
        assert request(service, "/open", None).status == 201
        service.open()
        answers = first.read(), second.read()
    assert [describe(answer) for answer in answers] == ["201", "201 replayed"]
    assert answers[0].all("Set-Cookie") == answers[1].all("Set-Cookie") != []
    assert describe(request(service, "/a?gate&session=ordered", None, body=b"item=7", headers=other)) == "201"


def test_a_request_without_a_key_may_pass_whatever_its_size(services, form):
    service = services(form, {"required": False, "max_body": "1k"})
    assert [service.post("/a?echo", None, body=b"x" * 2000).body for _ in range(2)] == [digest(b"x" * 2000)] * 2
    assert service.count() == 2


# ---- FastAPI's dependencies ----


@pytest.mark.parametrize("version", ["fastapi", "fastapi-oldest"])
def test_a_commit_that_fails_after_yield_is_no_success(services, version, key):
    service = services(version)
    assert [describe(service.post("/failing-commit", key)) for _ in range(2)] == ["500", "500 replayed"]


@pytest.mark.parametrize("version", ["fastapi", "fastapi-oldest"])
def test_background_tasks_follow_the_response_and_run_once(services, version, key):
    service = services(version)
    assert [describe(service.post("/background", key)) for _ in range(2)] == ["200", "200 replayed"]
    service.open()
    wait_until(lambda: service.noted("outer"))
    assert service.post("/open", None).status == 201
    assert service.noted("outer") == ["background"]


@pytest.mark.parametrize("version", ["fastapi", "fastapi-oldest"])
def test_a_background_task_can_read_an_upload(services, version, key):
    service = services(version)
    body = b'--b\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\ncontent\r\n--b--\r\n'
    headers = [("Authorization", "alice"), ("Content-Type", "multipart/form-data; boundary=b")]
    assert request(service, "/background-upload", key, body=body, headers=headers).status == 200
    wait_until(lambda: service.noted("outer") or "closed file" in service.said())
    assert service.noted("outer") == ["content"]


@pytest.mark.parametrize(("query", "retry_gets"), [("", "429 replayed"), ("?refuses=true", "429")])
def test_a_429_after_yield_releases_the_key_only_if_the_route_has_raised(services, key, query, retry_gets):
    assert [describe(services("fastapi").post("/late-limit" + query, key)) for _ in range(2)] == ["429", retry_gets]
