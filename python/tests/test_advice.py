"""Code that only advises stops no application, and its failure lets no unsafe guard pass."""

import contextlib
import sys
import types

import django.test
import pytest
from django.http import HttpResponse
from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, WebSocket
from fastapi.testclient import TestClient
from sqlalchemy.orm import Session
from starlette.responses import PlainTextResponse

import idem_middleware.django
from idem_middleware.fastapi import idempotent, install
from tools import by_order, list_codes, records, refuses

KEY = {"Idempotency-Key": "1"}
ONCE = [(200, False), (200, True)]
guard = idempotent(user=lambda: 7)


def fail(*_):
    raise AttributeError("this version is different")


def describe(responses):
    return [(each.status_code, "Idempotent-Replayed" in each.headers) for each in responses]


def check_warnings(count):
    assert list_codes() == ["wrong-form"] * count
    assert sum("this version is different" in str(record.exc_info) for record in records) == count


@pytest.fixture
def app(idem):
    @contextlib.asynccontextmanager
    async def lifespan(app):
        app.state.greeting = "started"
        yield

    app = FastAPI(lifespan=lifespan)
    app.get("/page")(lambda: app.state.greeting)
    app.post("/charges")(guard(lambda: None))
    install(app, idem)
    return app


@pytest.fixture
def unreadable_routes(monkeypatch):
    monkeypatch.setattr("idem_middleware._starlette.routes.find_flattener", lambda: fail)


def check_service(app, prefix=""):
    """Returns the text of OpenAPI."""
    with TestClient(app) as client:
        assert client.get(f"{prefix}/page").json() == "started"
        assert describe(client.post(f"{prefix}/charges", headers=KEY) for _ in range(2)) == ONCE
        return client.get(f"{prefix}/openapi.json").text


def test_an_included_router_may_have_other_kinds_of_routes(app):
    router = APIRouter()
    router.add_route("/plain", lambda _: PlainTextResponse())

    @router.websocket("/feed")
    async def feed(socket: WebSocket):
        await socket.accept()
        await socket.send_text("news")

    app.include_router(router)
    assert "Idempotency-Key" in check_service(app)
    with TestClient(app).websocket_connect("/feed") as socket:
        assert socket.receive_text() == "news"
    check_warnings(0)


@pytest.mark.parametrize("prefix", ["/api", "/router", "/other/back"])
def test_an_application_may_mount_itself(app, prefix):
    other = FastAPI()
    other.mount("/back", app)
    for path, mounted in ("/api", app), ("/router", app.router), ("/other", other):
        app.mount(path, mounted)
    assert "Idempotency-Key" in check_service(app, prefix)
    check_warnings(0)


@pytest.mark.expects_warning("wrong-form")
def test_unreadable_routes_are_served_and_guarded(app, unreadable_routes):
    assert "/charges" in check_service(app)
    check_warnings(2)


@pytest.mark.expects_warning("wrong-form")
def test_unreadable_routes_do_not_replace_an_error_after_the_response(app, unreadable_routes):
    def commit():
        yield
        raise OSError("the commit has failed")

    app.post("/late", dependencies=[Depends(commit)])(guard(lambda: None))
    with refuses("the commit has failed", OSError):
        TestClient(app).post("/late", headers=KEY)


@pytest.mark.parametrize("place", ["function", "route", "inclusion"])
@pytest.mark.expects_warning("wrong-form")
def test_unreadable_routes_hide_no_unsafe_guard(app, unreadable_routes, place):
    mounted, outer, inner = FastAPI(), APIRouter(), APIRouter()
    wrong = {place: [Depends(guard(lambda: None))]}
    function = inner.post("/", dependencies=wrong.get("route"))(lambda: None)
    if place == "function":
        guard(function)
    outer.include_router(inner, dependencies=wrong.get("inclusion"))
    mounted.include_router(outer)
    app.mount("/shop", mounted)
    with refuses("without its guard" if place == "function" else "is a dependency"):
        TestClient(app).post("/shop/", headers=KEY)


@pytest.mark.expects_warning("wrong-form")
async def test_a_failed_search_for_unsafe_guards_fails_the_start(app, monkeypatch):
    """Without that message, uvicorn would skip the startup handlers, and listen."""
    monkeypatch.setattr("idem_middleware._fastapi.placement.list_dependencies", fail)
    sent = []

    async def receive():
        return {"type": "lifespan.startup"}

    async def send(message):
        sent.append(message["type"])

    with refuses("this version is different"):
        await app({"type": "lifespan"}, receive, send)
    assert sent == ["lifespan.startup.failed"]


@pytest.mark.expects_warning("wrong-form")
def test_an_own_document_of_openapi_is_served(app):
    app.openapi = lambda: {"paths": {"/charges": {"post": {"parameters": None}}}}
    assert "/charges" in check_service(app)
    assert list_codes() == ["wrong-form"]


@pytest.mark.expects_warning("wrong-form")
def test_a_background_task_may_get_a_proxy(app):
    class Proxy:
        __dict__ = property(fail)

    done = []

    @app.post("/mail", dependencies=[guard])
    def mail(tasks: BackgroundTasks):
        tasks.add_task(done.append, Proxy())

    assert describe(TestClient(app).post("/mail", headers=KEY) for _ in range(2)) == ONCE
    assert (len(done), list_codes()) == (1, ["wrong-form"])


@pytest.mark.parametrize(("silence", "warnings"), [(None, 1), (["wrong-form"], 0)])
@pytest.mark.expects_warning("wrong-form")
def test_a_job_may_use_an_unreadable_session(idem, queue, silence, warnings):
    db = Session()
    db.get_transaction = fail
    job = idem.once(queue, key=by_order, silence=silence)(lambda order: db.is_active)
    assert [job(1), job(1)] == [True, True]
    check_warnings(warnings)


@pytest.mark.expects_warning("wrong-form")
def test_a_view_of_django_runs_although_its_checks_fail(monkeypatch, cleanup):
    monkeypatch.setitem(sys.modules, "ninja", types.SimpleNamespace(Router=fail))
    monkeypatch.setattr("idem_middleware._django.guard.describe_skipped_check", fail)
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(idem_middleware.django.get_idem().close)
    view = idem_middleware.django.idempotent(user=lambda _: 7)(lambda request: HttpResponse())
    assert describe(view(django.test.RequestFactory().post("/", headers=KEY)) for _ in range(2)) == ONCE
    check_warnings(2)
