"""What Python's guards decide themselves, with the package's own defaults."""

import asyncio
import concurrent.futures
import contextlib
import datetime
import io
import itertools
import threading
import types
import uuid

import django.db
import flask
import pytest
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.responses import StreamingResponse

from idem_middleware import Idem, IdemError, _admin
from shops import RateLimitError
from tools import list_codes, refuses, wait_until

DOUBT = "409 outcome-unknown"


def only(*frameworks):
    return pytest.mark.parametrize("framework", frameworks)


def raising(error):
    def work():
        raise error

    return work


def leave_doubt(shop):
    shop.work = lambda: shop.respond(504)
    assert shop.post() == "504"
    shop.work = shop.respond


# ---- callers and keys ----


@only("django")
def test_the_default_caller_is_the_user_who_has_logged_in(open_shop):
    shop = open_shop(user=None)
    answers = [shop.request(headers={"X-User": number}) for number in "1210"]
    assert list(map(str, answers)) == ["201", "201", "201 replayed", "400 scope-missing"]
    assert answers[0].body == answers[2].body != answers[1].body


@only("django")
def test_the_default_caller_counts_for_double_clicks_too(open_shop):
    shop = open_shop(user=None, contract="double-submit", window="1h")
    assert [shop.post(key=None, headers={"X-User": number}) for number in "112"] == ["201", "201 replayed", "201"]


@only("django")
def test_a_scope_replaces_the_default_caller(open_shop):
    shop = open_shop(user=None, scope=lambda: "team")
    assert [shop.post(headers={"X-User": number}) for number in "12"] == ["201", "201 replayed"]


def test_each_part_of_a_user_counts(open_shop):
    users = iter([("a", 1), ("b", 1), ("a", 2), uuid.UUID(int=1), uuid.UUID(int=2), ("a", 1), ("a", None), None])
    shop = open_shop(user=lambda: next(users))
    assert [shop.post() for _ in range(8)] == ["201"] * 5 + ["201 replayed"] + ["400 scope-missing"] * 2


@pytest.mark.parametrize("user", [True, object(), "acme:None"])
def test_a_user_that_is_no_id_runs_nothing(open_shop, user):
    shop = open_shop(user=lambda: user)
    assert (shop.post(), shop.runs) == ("500", [])


@pytest.mark.parametrize(("required", "without_key"), [(True, "400 key-missing"), (False, "201")])
def test_a_computed_key_replaces_the_header(open_shop, required, without_key):
    keys = iter([0, 0, 1, None, None])
    shop = open_shop(key=lambda: next(keys), required=required)
    assert [shop.post(key=header) for header in (None, "a", "a", "a", "a")] == ["201", "201 replayed", "201", without_key, without_key]


def test_a_clients_claim_never_reaches_the_handler(open_shop):
    shop = open_shop(required=False)
    forged = {"idempotency-attempt": "7", "idempotency-claim": "forged", "idempotency-rollback": "200"}
    for method in ("POST", "PUT", "PATCH", "DELETE"):
        shop.runs.clear()
        for key in (f"order-{method}", None):
            shop.post(method=method, key=key, headers=forged)
        assert [[run.get(name) for name in forged] for run in shop.runs] == [["1", None, None], [None] * 3], method


@only("flask")
def test_half_an_upload_leaves_its_key_free(open_shop):
    shop = open_shop()
    cut = {"CONTENT_LENGTH": "2", "wsgi.input": io.BytesIO(b"{")}
    first = shop.app.test_client().post("/charges", headers={"Idempotency-Key": "order-1"}, environ_overrides=cut)
    assert (first.status_code, shop.post(), len(shop.runs)) == (400, "201", 1)


# ---- releases ----


def test_an_exception_is_replayed_as_a_500(open_shop):
    shop = open_shop()
    shop.work = raising(ValueError)
    assert [shop.post(), shop.post(), len(shop.runs)] == ["500", "500 replayed", 1]


@only("django", "flask")
@pytest.mark.parametrize("error", [SystemExit, KeyboardInterrupt, BaseException])  # gunicorn's timeout, Ctrl-C, and gevent's timeout
def test_an_interrupted_handler_leaves_a_doubt(open_shop, error):
    shop = open_shop(wait="20s")
    shop.work = raising(error)
    with pytest.raises(error):
        shop.post()
    shop.work = shop.respond
    assert shop.post() == DOUBT


@pytest.mark.parametrize(
    ("cause", "retry"),
    [
        pytest.param({}, "429", id="own"),
        pytest.param({"http_status": 429}, "429 replayed", id="stripe"),
        pytest.param({"response": types.SimpleNamespace(status_code=429)}, "429 replayed", id="requests"),
        pytest.param({"response": {"ResponseMetadata": {"HTTPStatusCode": 429}}}, "429 replayed", id="boto"),
        pytest.param({"request_info": None, "status": 429}, "429 replayed", id="aiohttp"),
        pytest.param({"url": "", "status": 429}, "429 replayed", id="urllib"),
        pytest.param({"uri": "", "status": 429}, "429 replayed", id="twilio"),
    ],
)
@pytest.mark.parametrize("link", ["__cause__", "__context__", "group"])
def test_only_the_handlers_own_429_releases_its_key(open_shop, cause, retry, link):
    def work():
        error, behind = RateLimitError(), type("ApiError", (Exception,), cause)()
        if link == "group":
            error.exceptions = (ValueError(), behind)  # as in an ExceptionGroup
        else:
            setattr(error, link, behind)
        raise error

    shop = open_shop()
    shop.work = work
    assert [shop.post(), shop.post()] == ["429", retry]


def add_refusal(shop, framework):
    """After the handler, middleware replaces the response with the status in the request's X-Refuse."""

    def refuse(headers, response):
        return shop.respond(int(headers["X-Refuse"])) if "X-Refuse" in headers else response

    async def refuse_async(request, call_next):
        return refuse(request.headers, await call_next(request))

    if framework == "flask":
        shop.app.after_request(lambda response: refuse(flask.request.headers, response))
    elif framework != "django":  # DjangoMiddleware does it.
        shop.app.add_middleware(BaseHTTPMiddleware, dispatch=refuse_async)


def test_the_4xx_of_middleware_releases_nothing_after_a_success(open_shop, framework):
    shop = open_shop()
    add_refusal(shop, framework)
    for success, refusal in itertools.product((200, 201, 204, 303), ("401", "403", "429")):
        shop.work = lambda status=success: shop.respond(status, body="")
        key = f"order-{success}-{refusal}"
        assert [shop.post(key=key, headers={"X-Refuse": refusal}), shop.post(key=key)] == [refusal, f"{refusal} replayed"], success


def test_middleware_can_deny_a_replay(open_shop, framework):
    shop = open_shop()
    add_refusal(shop, framework)
    for success, refusal in itertools.product((200, 201, 303), ("400", "401", "403", "429")):
        shop.work = lambda status=success: shop.respond(status)
        answers = [shop.post(key=f"order-{success}-{refusal}", headers=headers) for headers in ({}, {"X-Refuse": refusal}, {})]
        assert answers == [f"{success}", refusal, f"{success} replayed"]


@only("django")
def test_a_transaction_is_rolled_back_after_an_error_and_runs_again(open_shop):
    def work():
        cursor.execute("INSERT INTO orders VALUES (%s)", [len(shop.runs)])
        return shop.respond([500, 502, 503, 504, 201][len(shop.runs) - 1])

    shop, cursor = open_shop(transaction=True), django.db.connection.cursor()
    shop.work = work
    cursor.execute("CREATE TABLE orders (run int)")
    assert [shop.post() for _ in range(6)] == ["500", "502", "503", "504", "201", "201 replayed"]
    assert cursor.execute("SELECT run FROM orders").fetchall() == [(5,)]


# ---- whole responses ----


@pytest.mark.parametrize("status", [204, 304])
def test_a_status_without_a_body_is_whole_whatever_length_it_announces(open_shop, status):
    shop = open_shop()
    shop.work = lambda: shop.respond(status, {"Content-Length": "10"}, "")
    assert [shop.post(), shop.post()] == [f"{status}", f"{status} replayed"]


@pytest.mark.parametrize(("size", "retry"), [(1024, "201 replayed"), (1025, "409 response-not-kept")])
def test_a_response_is_kept_up_to_exactly_the_limit(open_shop, size, retry):
    shop = open_shop(max_response="1k")
    shop.work = lambda: shop.respond(body="x" * size)
    assert (shop.request().body, shop.post()) == (b"x" * size, retry)


@pytest.mark.parametrize("kind", ["text/csv", "text/event-stream"])
def test_half_a_body_is_never_replayed(open_shop, framework, kind):
    def generate():
        yield "data: half\n\n"
        raise ValueError

    shop = open_shop(wait="20s")
    # Starlette's error page takes the place of a body that was held back.
    retry = "500 replayed" if kind == "text/csv" and framework not in ("django", "flask") else DOUBT
    for status in (200, 201, 202, 303):
        shop.work = lambda status=status: shop.make_stream(generate(), status, {"Content-Type": kind})
        with contextlib.suppress(ValueError, IdemError):  # The test clients raise what would make a server cut the response off.
            shop.post(key=f"order-{status}")
        assert shop.post(key=f"order-{status}") == retry, status


# ---- doubts ----


@pytest.mark.parametrize(("found", "retry"), [(None, DOUBT), ("executed", DOUBT), (False, DOUBT), ("not-executed", "201")])
def test_only_the_word_of_ask_lets_a_retry_run(open_shop, found, retry):
    shop = open_shop(ask=lambda: found)
    leave_doubt(shop)
    assert shop.post() == retry


def test_an_exception_in_ask_keeps_the_doubt(open_shop):
    shop = open_shop(ask=raising(ConnectionError))
    leave_doubt(shop)
    assert shop.post() == DOUBT and "ask-failed" in list_codes()


@pytest.mark.parametrize(
    ("status", "proof", "retry"),
    [(200, None, "200 replayed"), (409, None, DOUBT), (404, None, DOUBT), (200, "strict", DOUBT)],
)
def test_the_response_of_ask_needs_its_proof(open_shop, status, proof, retry):
    shop = open_shop(ask=lambda: shop.respond(status), ask_proof=proof)
    leave_doubt(shop)
    assert shop.post() == retry


# ---- times ----


def test_a_timedelta_overrides_the_time_of_the_store(open_shop):
    shop = open_shop(inherited={"ttl": "1h"}, ttl=datetime.timedelta(days=2, hours=3))
    shop.post()
    assert [round(key["expires_in_ms"] / 3_600_000) for key in _admin.list_keys(shop.idem._store, {})] == [51]


def test_racing_duplicates_get_one_response(open_shop):
    shop = open_shop(wait="20s", user=lambda: arrivals.append(1) or "alice")
    arrivals, shop.work = [], lambda: wait_until(lambda: len(arrivals) == 5) or shop.respond()
    with concurrent.futures.ThreadPoolExecutor(5) as clients:
        bodies = set(clients.map(lambda _: shop.request().body, range(5)))
    assert (len(bodies), len(shop.runs)) == (1, 1)


# ---- streams ----


def hang_up_in_stream(shop, chunks):
    shop.work = lambda: shop.respond(body=chunks)
    headers = {"Host": "shop.example", "Idempotency-Key": "order-1"}
    shop.app.test_client().post("/charges", json={}, headers=headers).close()


@only("flask")
def test_a_stream_is_recorded_whole_after_a_hang_up(open_shop):
    shop = open_shop()
    hang_up_in_stream(shop, iter("abc"))
    assert (shop.request().body, len(shop.runs)) == (b"abc", 1)


@only("flask")
def test_an_endless_stream_leaves_a_doubt_after_linger(open_shop):
    shop = open_shop(linger="100ms")
    hang_up_in_stream(shop, itertools.repeat("a"))
    assert shop.post() == DOUBT


async def call_as_server(shop, sent):
    """Unlike the test client, this shows each message as it is sent."""
    incoming, headers = asyncio.Queue(), [(b"idempotency-key", b"order-1")]
    incoming.put_nowait({"type": "http.request"})
    await shop.app({"type": "http", "method": "POST", "path": "/charges", "query_string": b"", "headers": headers}, incoming.get, sent.put)


@only("fastapi", "starlette")
@pytest.mark.parametrize(
    ("stream", "kind", "is_held"), [(None, "text/csv", True), ("on", "text/csv", False), (None, "text/event-stream", False)]
)
async def test_a_stream_is_held_unless_its_type_or_the_option_says_otherwise(open_shop, stream, kind, is_held):
    async def generate():
        yield "a"
        seen.append(sent.empty())

    shop, sent, seen = open_shop(stream=stream), asyncio.Queue(), []
    shop.work = lambda: StreamingResponse(generate(), media_type=kind)
    await call_as_server(shop, sent)
    assert seen == [is_held]


@only("fastapi", "starlette")
async def test_a_slow_handler_gets_504_and_is_recorded_later(open_shop):
    shop, sent, retried, may_end = open_shop(timeout="100ms"), asyncio.Queue(), asyncio.Queue(), threading.Event()
    shop.work = lambda: may_end.wait(30) and shop.respond()
    first = asyncio.create_task(call_as_server(shop, sent))
    assert (await sent.get())["status"] == 504
    may_end.set()
    await first
    await call_as_server(shop, retried)
    assert ((await retried.get())["status"], len(shop.runs)) == (201, 1)


# ---- the store ----


@pytest.mark.parametrize("variable", ["KUBERNETES_SERVICE_HOST", "AWS_LAMBDA_FUNCTION_NAME", "DYNO", "VERCEL", "WEB_CONCURRENCY"])
def test_replicas_refuse_the_memory_store(monkeypatch, variable):
    monkeypatch.setenv(variable, "2")
    Idem("memory:")  # A unit test may have it, as in a CI pod.
    for name in ("PYTEST_VERSION", "PYTEST_CURRENT_TEST"):
        monkeypatch.delenv(name, raising=False)
    with refuses("local_store"):
        Idem("memory:")
    Idem("memory:", local_store="allow")
    monkeypatch.setenv(*(("VERCEL_ENV", "development") if variable == "VERCEL" else (variable, "")))
    Idem("memory:")


def test_close_empties_the_memory_store(open_shop):
    shop = open_shop()
    shop.post()
    shop.idem.close()
    assert shop.post() == "201"
