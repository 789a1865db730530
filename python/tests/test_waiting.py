"""A duplicate that waits for the first response must harm neither that request nor any other."""

import concurrent.futures
import contextlib
import importlib
import threading
import uuid

import django.conf
import django.db
import django.http
import django.test
import flask
import pytest
from django.core.handlers.wsgi import WSGIHandler
from django.utils.decorators import async_only_middleware
from starlette.datastructures import MutableHeaders
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.requests import Request
from werkzeug.test import Client

from idem_middleware import _admin
from idem_middleware._http import places
from shops import Answer, serve_django_by_asgi
from tools import wait_until

BUSY = "409 in-progress"
PATIENT = [{"wait": "1m"}, {"contract": "double-submit"}]
SERVERS = pytest.mark.parametrize(
    ("framework", "server"),
    [
        ("django", "wsgi"),
        ("django", "asgi"),
        ("django", "asgi with plain middleware"),
        ("flask", "wsgi"),
        ("starlette", "asgi"),
        ("fastapi", "asgi"),
        ("fastapi-dependency", "asgi"),
    ],
)
BLOCKING = pytest.mark.parametrize("framework", ["django", "flask"])


class Site:
    """A shop behind middleware that saves each request's session, whether or not that has changed.

    The first request for each key stays in its handler until release().
    """

    current = None

    def __init__(self, shop, cleanup):
        Site.current = self
        self.shop = shop
        self.session, self.cookie, self.refusal = {"cart": "full"}, None, None
        self.first_status, self.seen, self.passes = 201, [], 0
        self._may_end = threading.Event()
        self._clients = cleanup.enter_context(concurrent.futures.ThreadPoolExecutor(32))
        cleanup.callback(self._may_end.set)

    def load(self, earlier):
        assert earlier is None, "The request has the marks of an earlier pass."
        return dict(self.session)

    def save(self, session, status, headers):
        self.session = session
        headers.setdefault("Referrer-Policy", "origin")
        headers["X-Request-Id"] = uuid.uuid4().hex
        headers["Set-Cookie"] = self.cookie or f"cart={session['cart']}"
        if status >= 400:
            headers["HX-Retarget"] = "#errors"
        self.passes += 1

    def handle(self, session, body):
        self.seen.append((session["cart"], body))
        is_held = not self._may_end.is_set()
        self._may_end.wait(60)
        status = self.first_status if is_held else 201
        session["cart"] = "empty" if status < 400 else "declined"
        return self.shop.respond(status, {"Referrer-Policy": "no-referrer"})

    def send(self, **request):
        return self._clients.submit(self.shop.request, **request)

    def hold(self, **request):
        runs = len(self.seen)
        first = self.send(**request)
        wait_until(lambda: len(self.seen) > runs)
        return first

    def send_waiter(self, **request):
        """Returns when the duplicate waits, and has left the middleware."""
        passes, waiters = self.passes, self.count_waiters()
        duplicate = self.send(**request)
        wait_until(lambda: self.count_waiters() > waiters or duplicate.done())
        wait_until(lambda: self.passes > passes, seconds=10)
        return duplicate

    def count_waiters(self):
        return self.shop.idem.stats()["waiters"]

    def release(self):
        self._may_end.set()


def enter_django(request):
    request.session = Site.current.load(getattr(request, "session", None) or request.META.get("shop.session"))
    request.META["shop.session"] = request.session
    assert request.body


def leave_django(request, response):
    if Site.current.refusal:
        response = django.http.HttpResponse(status=Site.current.refusal(response.status_code))
    Site.current.save(request.session, response.status_code, response)
    return response


def plain_middleware(get_response):
    return lambda request: enter_django(request) or leave_django(request, get_response(request))


@async_only_middleware
def async_middleware(get_response):
    async def call(request):
        enter_django(request)
        return leave_django(request, await get_response(request))

    return call


def add_flask_middleware(app):
    def enter():
        environ = flask.request.environ
        environ["shop.session"] = Site.current.load(environ.get("shop.session"))

    def leave(response):
        if Site.current.refusal:
            response = flask.Response(status=Site.current.refusal(response.status_code))
        Site.current.save(flask.request.environ["shop.session"], response.status_code, response.headers)
        return response

    app.before_request(enter)
    app.after_request(leave)


class AsgiMiddleware:
    def __init__(self, app):
        self.app = app

    async def __call__(self, scope, receive, send):
        async def save(message):
            if message["type"] == "http.response.start":
                message["status"] = (Site.current.refusal or int)(message["status"])
                Site.current.save(scope["session"], message["status"], MutableHeaders(scope=message))
            await send(message)

        async def receive_body():
            return messages.pop() if messages else await receive()

        scope["session"] = Site.current.load(scope.get("session"))
        scope["body"] = await Request(scope, receive).body()
        messages = [{"type": "http.request", "body": scope["body"]}]
        await self.app(scope, receive_body, save)


def serve_with_threads(shop, framework):
    app = WSGIHandler() if framework == "django" else shop.app

    def send(method, target, headers, body):
        response = Client(app, use_cookies=False).open(target, method=method, headers=headers, data=body, multithread=True, buffered=True)
        return Answer(response.status_code, list(response.headers), response.data)

    shop.send = send


@pytest.fixture
def server():
    return "wsgi"


@pytest.fixture
def open_site(open_shop, framework, server, cleanup, monkeypatch):
    monkeypatch.setattr(places, "_threads", type(places._threads)())

    def open_one(**options):
        site = Site(shop := open_shop(**options), cleanup)
        if framework == "django":
            own = "async_middleware" if server == "asgi" else "plain_middleware"
            cleanup.enter_context(django.test.override_settings(MIDDLEWARE=["idem_middleware.django.middleware", f"{__name__}.{own}"]))
            shop.work_with = lambda request: site.handle(request.session, request.body)
            if server != "wsgi":
                serve_django_by_asgi(shop)
        elif framework == "flask":
            add_flask_middleware(shop.app)
            shop.work_with = lambda request: site.handle(request.environ["shop.session"], request.get_data())
        else:
            shop.app.add_middleware(AsgiMiddleware)
            shop.work_with = lambda request: site.handle(request.session, request.scope["body"])
        return site

    return open_one


def read(*requests):
    return [str(request.result(60)) for request in requests]


@SERVERS
@pytest.mark.parametrize("options", PATIENT, ids=str)
def test_a_waiter_does_not_restore_the_session_that_it_has_loaded(open_site, options):
    site, request = open_site(**options), {"key": None if "contract" in options else "order-1", "headers": {"Cookie": "a=b; cart=full"}}
    first, duplicate = site.hold(**request), site.send_waiter(**request)
    site.release()
    assert read(first, duplicate) == ["201", "201 replayed"]
    assert (site.session, len(site.seen), site.passes) == ({"cart": "empty"}, 1, 2)
    original, replay = first.result(), duplicate.result()
    assert replay.body == original.body
    assert set(replay.list_values("Set-Cookie")) <= {"cart=empty"}
    assert replay.list_values("Referrer-Policy") == ["no-referrer"]
    assert replay.list_values("X-Request-Id") not in ([], original.list_values("X-Request-Id"))
    assert replay.list_values("Retry-After") + replay.list_values("HX-Retarget") == []


@SERVERS
def test_a_waiter_gets_the_token_that_its_middleware_has_rotated(open_site):
    site, request = open_site(wait="1m"), {"headers": {"Cookie": "token=1"}}
    site.cookie = "token=2"
    site.hold(**request)
    duplicate = site.send_waiter(**request)
    site.release()
    assert duplicate.result().list_values("Set-Cookie") == ["token=2"]


@SERVERS
def test_a_duplicate_that_is_in_the_middleware_when_the_first_request_ends_still_saves_last(open_site, monkeypatch):
    """This is a known issue. The way around it is middleware that saves only a changed session."""
    site = open_site(wait="1m")
    site.release()
    assert site.shop.post() == "201"
    monkeypatch.setattr(site, "load", lambda earlier: {"cart": "full"})  # as it was just before
    assert (site.shop.post(), site.session) == ("201 replayed", {"cart": "full"})


@SERVERS
@pytest.mark.parametrize("size", [2, 1_500_000])
def test_after_a_release_one_waiter_runs_with_a_fresh_session(open_site, size):
    results = []
    site, body = open_site(wait="1m", inherited={"on_result": results.append}), b"{}".ljust(size)
    site.first_status = 429
    first, *duplicates = site.hold(body=body), site.send_waiter(body=body), site.send_waiter(body=body)
    site.release()
    assert (read(first), sorted(read(*duplicates))) == (["429"], ["201", "201 replayed"])
    assert (site.seen, site.session) == ([("full", body), ("declined", body)], {"cart": "empty"})
    assert sorted(each.result for each in results) == ["executed", "released", "replayed"]


@SERVERS
def test_a_waiter_asks_about_the_doubt_that_it_has_waited_for(open_site):
    site = open_site(wait="1m", ask=lambda: "not-executed")
    site.first_status = 504
    first, duplicate = site.hold(), site.send_waiter()
    site.release()
    assert read(first, duplicate) == ["504", "201"]


@SERVERS
def test_a_wait_that_ends_in_vain_gives_the_whole_error(open_site):
    site = open_site(wait="50ms", answers={"in-progress": {"headers": {"X-Own": "yes"}}})
    site.hold()
    answer = site.shop.request()
    assert (str(answer), answer.list_values("X-Own"), answer.list_values("Retry-After")) == (BUSY, ["yes"], ["1"])


@SERVERS
@pytest.mark.parametrize(
    ("refusal", "expected"),
    [(lambda status: 403, "403"), (lambda status: 400 if status == 409 else status, "201 replayed")],
    ids=["ban", "mapping"],
)
def test_middleware_that_changes_the_error_decides_about_the_replay(open_site, refusal, expected):
    site = open_site(wait="1m")
    first = site.hold()
    site.refusal = lambda status: status if site.passes == 1 else refusal(status)  # The first request passes second.
    duplicate = site.send_waiter()
    site.release()
    assert read(first, duplicate) == ["201", expected]


@SERVERS
@pytest.mark.parametrize(
    ("change", "expected"),
    [({"key": None}, "201"), ({"key": "cart-8"}, BUSY), ({"user": "bob"}, BUSY)],
    ids=["no cart", "other cart", "other user"],
)
def test_a_waiter_runs_only_under_the_claim_that_it_has_waited_for(open_site, change, expected):
    found = {"key": "cart-7", "user": "alice"}
    site = open_site(wait="1m", required=False, key=lambda: found["key"], user=lambda: found["user"])
    site.first_status = 429
    first, duplicate = site.hold(), site.send_waiter()
    found |= change
    site.release()
    assert read(first, duplicate) == ["429", expected]
    found |= {"key": "cart-7", "user": "alice"}
    assert site.shop.post() == ("201" if expected == BUSY else "201 replayed")


@SERVERS
def test_a_waiter_that_no_longer_reaches_its_guard_frees_the_key(open_site, monkeypatch):
    site = open_site(wait="1m")
    site.first_status = 429
    first, duplicate = site.hold(), site.send_waiter()
    with monkeypatch.context() as patch:
        patch.setattr(site, "load", lambda earlier: 1 / 0)
        site.release()
        assert read(first) == ["429"]
        with contextlib.suppress(KeyError):  # Flask's after_request() misses the session.
            assert read(duplicate) == ["500"]
    assert site.shop.post() == "201"


@pytest.mark.parametrize("framework", ["django", "flask", "starlette"])
def test_a_waiter_whose_nonce_its_first_pass_has_used_is_asked_to_retry(open_shop, framework, cleanup):
    def is_new(request):
        site.passes += 1
        is_known = request.headers["X-Nonce"] in nonces
        nonces.add(request.headers["X-Nonce"])
        return not is_known

    async def check_async(request, call_next):
        return await call_next(request) if is_new(request) else shop.respond(401)

    site, nonces = Site(shop := open_shop(wait="1m"), cleanup), set()
    site.first_status, site.is_new, shop.work = 429, is_new, lambda: site.handle({"cart": ""}, None)
    if framework == "django":
        cleanup.enter_context(django.test.override_settings(MIDDLEWARE=["idem_middleware.django.middleware", f"{__name__}.check_nonce"]))
    elif framework == "flask":
        shop.app.before_request(lambda: None if is_new(flask.request) else shop.respond(401))
    else:
        shop.app.add_middleware(BaseHTTPMiddleware, dispatch=check_async)
    first, duplicate = site.hold(headers={"X-Nonce": "1"}), site.send_waiter(headers={"X-Nonce": "2"})
    site.release()
    assert (read(first, duplicate), shop.post(headers={"X-Nonce": "3"})) == (["429", BUSY], "201")


def check_nonce(get_response):
    return lambda request: get_response(request) if Site.current.is_new(request) else django.http.HttpResponse(status=401)


@BLOCKING
@pytest.mark.expects_warning("in-doubt")
def test_a_waiter_does_not_run_on_a_claim_that_has_timed_out(open_site, monkeypatch):
    def load_slowly(earlier):
        wait_until(lambda: [key["state"] for key in _admin.list_keys(site.shop.idem._store, {})] == ["in_doubt"])
        return dict(site.session)

    site = open_site(wait="1m", timeout="2s", late=0)
    site.first_status = 429
    first, duplicate = site.hold(), site.send_waiter()
    monkeypatch.setattr(site, "load", load_slowly)
    site.release()
    assert (read(first, duplicate), len(site.seen)) == (["429", BUSY], 1)


@pytest.mark.parametrize(("framework", "server"), [("django", "wsgi"), ("django", "asgi"), ("django", "asgi with plain middleware")])
def test_a_waiter_of_django_gives_its_connection_back(open_site, monkeypatch):
    def connect():
        django.db.connection.ensure_connection()
        opened.append(django.db.connections["default"])
        return "alice"

    site, opened, closed = open_site(wait="1m", user=connect), [], []
    monkeypatch.setattr(type(django.db.connections["default"]), "close", lambda connection: closed.append(connection))
    first, duplicate = site.hold(), site.send_waiter()
    wait_until(lambda: opened[1] in closed, seconds=5)
    site.release()
    assert read(first, duplicate) == ["201", "201 replayed"]
    for connection in opened:
        connection.connection.close()


# ---- the default in Django and Flask ----


@BLOCKING
def test_without_threads_a_retry_does_not_wait_by_default(open_site):
    site = open_site()
    site.hold()
    duplicate = site.send_waiter()
    site.release()
    assert read(duplicate) == [BUSY]


@pytest.mark.parametrize(("framework", "server"), [("django", "wsgi"), ("django", "asgi"), ("flask", "wsgi")])
def test_with_threads_the_newest_retry_waits_by_default(open_site, framework, server):
    site = open_site()
    if server == "wsgi":
        serve_with_threads(site.shop, framework)
    first, older = site.hold(), site.send_waiter()
    newer = site.send()
    assert read(older) == [BUSY]
    site.release()
    assert read(first, newer) == ["201", "201 replayed"]


@BLOCKING
@pytest.mark.parametrize(
    ("options", "running", "waiters"), [({}, 3, 1), ({}, 7, 2), ({}, 24, 4), ({"wait": "20s"}, 3, 3), ({"wait": 0}, 3, 0)], ids=str
)
def test_only_the_default_wait_is_limited_to_a_quarter_of_the_threads(open_site, framework, options, running, waiters):
    site, keys = open_site(**options), [f"order-{number}" for number in range(running)]
    serve_with_threads(site.shop, framework)
    for key in keys:
        site.hold(key=key)
    duplicates = [site.send_waiter(key=key) for key in keys[: waiters + 1]]
    assert read(*duplicates[waiters:]) == [BUSY] * (waiters < running)
    site.release()
    assert read(*duplicates[:waiters]) == ["201 replayed"] * waiters


# ---- the frameworks' own sessions ----


@pytest.mark.parametrize("framework", ["django"])
@pytest.mark.parametrize("engine", ["cache", "signed_cookies"])
def test_an_ordered_cart_stays_empty_if_django_saves_every_session(open_shop, cleanup, engine):
    site = Site(shop := open_shop(contract="double-submit"), cleanup)
    shop.work_with = lambda request: site.handle(request.session, None)
    engine = f"django.contrib.sessions.backends.{engine}"
    names = ["idem_middleware.django.middleware", f"{__name__}.count_passes", "django.contrib.sessions.middleware.SessionMiddleware"]
    names.append(f"{__name__}.read_session")
    cleanup.enter_context(django.test.override_settings(MIDDLEWARE=names, SESSION_ENGINE=engine, SESSION_SAVE_EVERY_REQUEST=True))
    store = importlib.import_module(engine).SessionStore
    session = store()
    session["cart"] = "full"
    session.save()
    click = {"key": None, "headers": {"Cookie": f"sessionid={session.session_key}"}}
    first, duplicate = site.hold(**click), site.send_waiter(**click)
    site.release()
    assert read(first, duplicate) == ["201", "201 replayed"]
    (cookie,) = duplicate.result().list_values("Set-Cookie")
    assert store(cookie.partition(";")[0].removeprefix("sessionid="))["cart"] == "empty"


def read_session(get_response):
    """Loads the session before the guard, as request.user does."""
    return lambda request: request.session.get("cart") and get_response(request)


def count_passes(get_response):
    def call(request):
        response = get_response(request)
        Site.current.passes += 1
        return response

    return call


@pytest.mark.parametrize("framework", ["flask"])
def test_a_waiter_does_not_send_the_old_cookie_of_a_permanent_session(open_shop, cleanup):
    site = Site(shop := open_shop(wait="1m"), cleanup)
    shop.app.secret_key = "secret"
    shop.work_with = lambda request: site.handle(flask.session, None)
    shop.app.teardown_request(lambda error: setattr(site, "passes", site.passes + 1))
    cookie = shop.app.session_interface.get_signing_serializer(shop.app).dumps({"_permanent": True, "cart": "full"})
    request = {"headers": {"Cookie": f"session={cookie}"}}
    first, duplicate = site.hold(**request), site.send_waiter(**request)
    site.release()
    assert read(first, duplicate) == ["201", "201 replayed"]
    assert (len(first.result().list_values("Set-Cookie")), duplicate.result().list_values("Set-Cookie")) == (1, [])
