"""What FastAPI's dependencies, tasks, routers and OpenAPI add to a guard."""

import asyncio
import functools
import inspect
import json
import tempfile
import threading
import tracemalloc
from typing import Annotated

import anyio.to_thread
import fastapi.dependencies.utils
import pytest
import sqlalchemy
import sqlalchemy.orm
from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, Header, HTTPException, Request, Response
from fastapi.responses import StreamingResponse
from pydantic import BaseModel
from starlette.background import BackgroundTask
from starlette.datastructures import Headers

import idem_middleware.starlette
from idem_middleware.fastapi import exactly_once, idempotent, install, transaction
from shops import Answer
from tools import list_codes, refuses, wait_until

ONCE = ["200", "200 replayed"]


class Charge(BaseModel):
    amount: int


async def user_id():
    return 7


async def forbid_banned(banned: str = Header("")):
    if banned:
        raise HTTPException(403)


class Client:
    """Sends one request as a server would. Unlike the test client, it can leave, and has the response before the tasks end."""

    def __init__(self, app, path="/a", key="order-1", method="POST", chunks=(b"{}",), **headers):
        headers |= {"content-type": "application/json", "idempotency-key": key}
        fields = [(name.encode(), value.encode()) for name, value in headers.items() if value]
        scope = {"type": "http", "method": method, "path": path, "query_string": b"", "headers": fields}
        self.chunks, self.sent, self.left = iter(chunks), asyncio.Queue(), asyncio.Event()
        self.served = asyncio.create_task(app(scope, self.receive, self.sent.put))

    async def receive(self):
        if not self.chunks:
            await self.left.wait()
            return {"type": "http.disconnect"}
        if not (chunk := next(self.chunks, b"")):
            self.chunks = None
        return {"type": "http.request", "body": chunk, "more_body": bool(chunk)}

    async def read(self):
        start, end = [await asyncio.wait_for(self.sent.get(), 60) for _ in range(2)]
        return str(Answer(start["status"], [(name.decode(), value.decode()) for name, value in start["headers"]], end["body"]))


async def post(app, *args, **kwargs):
    client = Client(app, *args, **kwargs)
    await client.served
    return await client.read()


async def post_twice(app, *args, **kwargs):
    return [await post(app, *args, **kwargs) for _ in range(2)]


@pytest.fixture
def app(idem):
    app = FastAPI()
    install(app, idem)
    return app


@pytest.fixture(params=["decorator", "dependency"])
def route(request, app):
    """Its function takes the dependencies that precede the guard, and the guard's options."""

    def make_decorator(*earlier, **options):
        guard, dependencies = idempotent(user=user_id, **options), list(map(Depends, earlier))
        if request.param == "dependency":
            return app.post("/a", dependencies=[*dependencies, guard])
        return lambda endpoint: app.post("/a", dependencies=dependencies)(guard(endpoint))

    return make_decorator


# ---- the decorator ----


async def test_checks_and_validation_spend_no_key_and_precede_a_replay(app):
    @app.post("/a")
    @idempotent(user=user_id)
    async def charge(body: "Charge", _: "Annotated[None, Depends(forbid_banned)]") -> "Charge":
        return body

    assert await post(app) == "422"
    answers = [await post(app, chunks=[b'{"amount": 5}'], banned=banned) for banned in ("yes", "") * 2]
    assert answers == ["403", "200", "403", "200 replayed"]


async def test_the_decorator_replays_the_records_of_the_dependency(app, idem):
    older = FastAPI()
    install(older, idem)
    older.post("/a", dependencies=[idempotent(user=user_id)])(lambda: None)
    app.post("/a")(idempotent(user=user_id)(lambda: None))
    assert [await post(older), await post(app)] == ONCE


async def test_partial_functions_objects_and_methods_can_be_endpoints(app):
    class Till:
        async def __call__(self, amount: int = 1):
            return amount

    for number, endpoint in enumerate([Till(), Till().__call__, functools.partial(Till.__call__, None)]):
        app.post(f"/{number}")(idempotent(user=user_id)(endpoint))
        assert await post_twice(app, f"/{number}", key=f"order-{number}") == ONCE


@pytest.mark.expects_warning("wrong-form")
async def test_a_direct_call_runs_the_function_and_warns_only_in_an_unguarded_write(app):
    double = idempotent(user=user_id)(lambda amount: 2 * amount)
    app.post("/a")(idempotent(user=user_id)(lambda: double(1)))
    app.post("/open")(lambda: double(1))
    assert (double(2), await post_twice(app), list_codes()) == (4, ONCE, [])
    assert (await post(app, "/open"), list_codes()) == ("200", ["wrong-form"])


@pytest.mark.parametrize(("status", "retry"), [(200, "429 replayed"), (429, "429")])
async def test_the_429_of_an_outer_decorator_releases_nothing_after_a_success(app, status, retry):
    @idempotent(user=user_id)
    def charge(response: Response):
        response.status_code = status

    @app.post("/a")
    @functools.wraps(charge)
    def limit(**values):
        charge(**values)
        raise HTTPException(429)

    assert await post_twice(app) == ["429", retry]


async def test_a_thread_that_outlives_its_request_leaves_the_key_free(app):
    runs, late_calls = [], []
    charge = idempotent(user=user_id)(lambda: runs.append(1))

    @app.post("/a")
    @functools.wraps(charge)
    def time_out_once(**values):
        if late_calls:
            return charge(**values)
        late_calls.append(values)
        raise HTTPException(504)

    assert await post(app) == "504"
    await asyncio.to_thread(charge, **late_calls[0])
    assert (runs[:], await post(app)) == ([], "200")


@pytest.mark.parametrize("key", ["order-1", None])
@pytest.mark.parametrize("inner_form", ["decorator", "dependency"])
async def test_an_outer_guard_covers_an_inner_one_only_if_it_has_claimed(app, route, key, inner_form):
    inner = idempotent(user=user_id, contract="double-submit", window="1h")
    route(required=False)(inner(lambda: None) if inner_form == "decorator" else lambda _=inner: None)
    assert await post_twice(app, key=key) == ONCE


@pytest.mark.parametrize(("methods", "answers"), [(["POST"], ONCE), (["PUT"], ["200", "200"])])
async def test_an_inner_guard_of_starlette_takes_what_the_outer_one_passes(app, methods, answers):
    guard = functools.partial(idem_middleware.starlette.idempotent, user=lambda request: 7)
    inner = guard(key=lambda request: "order-1", methods=methods)
    app.add_route("/a", guard(required=False)(inner(lambda request: Response())), ["POST"])
    assert await post_twice(app, key=None) == answers


@pytest.mark.parametrize("converts_errors", [False, True])
async def test_an_outer_decorator_can_use_the_result_and_can_deny_a_replay(app, converts_errors):
    charge = idempotent(user=user_id)(lambda banned=Header(""): {"id": 1})

    @app.post("/a")
    @functools.wraps(charge)
    def audit(**values):
        result = charge(**values)
        if values["banned"]:
            raise HTTPException(403)
        try:
            return result["id"]
        except Exception as error:
            raise HTTPException(400) if converts_errors else error from None

    assert [*await post_twice(app), await post(app, banned="yes")] == [*ONCE, "403"]


async def test_a_replay_has_the_fresh_cookie_of_a_dependency_and_the_functions_policy(app):
    def renew(response: Response, number: str = Header()):
        response.headers.update({"Set-Cookie": f"session={number}", "Referrer-Policy": "origin"})

    @app.post("/a", dependencies=[Depends(renew)])
    @idempotent(user=user_id)
    def charge(response: Response):
        response.headers["Referrer-Policy"] = "no-referrer"

    await post(app, number="1")
    fields = dict((await Client(app, number="2").sent.get())["headers"])
    assert (fields[b"set-cookie"], fields[b"referrer-policy"]) == (b"session=2", b"no-referrer")


async def test_a_misplaced_decorator_fails_the_start(app):
    idempotent(user=user_id)(app.post("/a")(lambda: None))
    messages = asyncio.Queue()
    messages.put_nowait({"type": "lifespan.startup"})
    with refuses("below the route's decorator"):
        await app({"type": "lifespan"}, messages.get, messages.put)
    assert messages.get_nowait()["type"] == "lifespan.startup.failed"


# ---- the route class ----


@pytest.mark.parametrize("is_repeated", [False, True])
@pytest.mark.expects_warning("wrong-form")
async def test_an_included_router_without_the_route_class_is_reported(app, is_repeated):
    outer = APIRouter(route_class=idempotent(user=user_id).routes())
    inner = APIRouter(route_class=outer.route_class) if is_repeated else APIRouter()
    inner.get("/a")(inner.post("/a")(lambda: None))
    inner.post("/own", dependencies=[idempotent(user=user_id)])(lambda: None)
    outer.get("/health")(lambda: None)
    outer.include_router(inner)
    app.include_router(outer)
    app.post("/open")(lambda: None)
    await post(app)
    assert list_codes() == ([] if is_repeated else ["wrong-form"])


@pytest.mark.parametrize("has_own_guard", [False, True])
async def test_a_route_class_reports_the_decorators_that_a_replay_skips(app, has_own_guard):
    guard = idempotent(user=user_id)
    app.router.route_class = guard.routes()
    charge = guard(lambda: None) if has_own_guard else lambda: None
    app.post("/a")(functools.wraps(charge)(lambda **values: charge(**values)))
    assert (await post_twice(app), list_codes()) == (ONCE, [] if has_own_guard else ["check-skipped"])


async def test_a_route_class_guards_the_writes_that_lack_a_decorator(app):
    logins = []
    router = APIRouter(route_class=idempotent(user=lambda: logins.append(1) or 7).routes())
    router.get("/a")(router.post("/a", dependencies=[Depends(forbid_banned)])(lambda: None))
    router.post("/own")(idempotent(user=user_id, required=False)(lambda: None))
    router.post("/lines", dependencies=[idempotent(user=user_id)])(lambda: (yield 1))
    app.include_router(router)
    assert (await post(app, method="GET"), await post(app, "/own", key=None), logins) == ("200", "200", [])
    assert [*await post_twice(app), await post(app, banned="yes")] == [*ONCE, "403"]
    assert await post_twice(app, "/lines", key="order-2") == ONCE


async def test_a_route_class_commits_once_and_runs_again_after_a_failed_commit(app, idem, tmp_path, cleanup):
    engine, failures = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/db"), [OSError("no commit")]
    cleanup.callback(engine.dispose)
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE notes (author)")

    class Session(sqlalchemy.orm.Session):
        def commit(self):
            if failures:
                raise failures.pop()
            super().commit()

    def audit(db=Depends(transaction)):
        db.execute(sqlalchemy.text("INSERT INTO notes VALUES ('dependency')"))

    router = APIRouter(route_class=idempotent(user=user_id).routes(exactly_once(idem, lambda: Session(engine))))

    @router.post("/a", dependencies=[Depends(audit), Depends(forbid_banned)])
    def order(db=Depends(transaction)):
        db.execute(sqlalchemy.text("INSERT INTO notes VALUES ('endpoint')"))

    app.include_router(router)
    with refuses("no commit", OSError):
        await post(app)
    assert [*await post_twice(app), await post(app, banned="yes")] == [*ONCE, "403"]
    with engine.connect() as connection:
        assert connection.exec_driver_sql("SELECT * FROM notes").scalars().all() == ["dependency", "endpoint"]


# ---- dependencies and tasks ----


@pytest.mark.parametrize("error", [HTTPException(400), RuntimeError()])
async def test_a_dependency_that_converts_errors_does_not_hide_a_replay(app, route, error):
    async def get_db():
        try:
            yield
        except Exception:
            raise error from None

    route(get_db)(lambda: None)
    assert [*await post_twice(app), await post(app, chunks=[b"[]"])] == [*ONCE, "422 key-reused"]


@pytest.mark.parametrize(("way", "has_middleware"), [("parameter", False), ("parameter", True), ("response", True), ("stream", False)])
async def test_tasks_follow_the_record_and_precede_the_end_of_dependencies(app, way, has_middleware):
    events, may_ship = [], asyncio.Event()

    async def get_db():
        db = {"is_open": True}
        yield db
        db["is_open"] = False

    async def ship(db):
        await may_ship.wait()
        events.append(dict(db))

    @app.post("/a")
    @idempotent(user=user_id)
    async def order(tasks: BackgroundTasks, db=Depends(get_db)):
        if way == "response":
            return Response(background=BackgroundTask(ship, db))
        tasks.add_task(ship, db)
        return StreamingResponse(iter("ab")) if way == "stream" else None

    if has_middleware:
        app.middleware("http")(lambda request, call_next: call_next(request))
    first = Client(app)
    assert [await first.read(), await post(app)] == ONCE
    may_ship.set()
    await first.served
    assert (events, first.sent.empty(), list_codes()) == ([{"is_open": True}], True, [])


async def test_a_task_of_starlette_runs_within_middleware(app):
    def open_session(app):
        async def call(*arguments):
            await app(*arguments)
            events.append("closed")

        return call

    events, guard = [], idem_middleware.starlette.idempotent(user=lambda request: 7)
    app.add_middleware(open_session)
    app.add_route("/a", guard(lambda request: Response(background=BackgroundTask(events.append, "task"))), ["POST"])
    assert (await post_twice(app), events) == (ONCE, ["task", "closed", "closed"])


@pytest.mark.parametrize("has_middleware", [False, True])
async def test_a_failed_task_changes_no_response(app, route, has_middleware):
    async def ship():
        raise OSError("no mail")

    @route()
    async def order(tasks: BackgroundTasks):
        tasks.add_task(ship)

    if has_middleware:
        app.middleware("http")(lambda request, call_next: call_next(request))
    first = Client(app)
    await asyncio.gather(first.served, return_exceptions=True)
    assert ([await first.read(), await post(app)], list_codes()) == (ONCE, [])


@pytest.mark.expects_warning("wrong-form")
async def test_a_failed_task_that_may_have_skipped_a_commit_is_reported(app):
    @app.post("/a", dependencies=[Depends(lambda: (yield))])
    @idempotent(user=user_id)
    def order(tasks: BackgroundTasks):
        tasks.add_task(int, "no number")

    with refuses("no number", ValueError):
        await post(app)
    assert list_codes() == ["wrong-form"]


FAILED_COMMITS = [(False, {}, "500", []), (True, {}, "200", ["wrong-form"])]
if "scope" in inspect.signature(Depends).parameters:
    FAILED_COMMITS.append((True, {"scope": "function"}, "500", []))


@pytest.mark.parametrize(("has_task", "options", "status", "codes"), FAILED_COMMITS)
@pytest.mark.expects_warning("wrong-form")
async def test_a_failed_commit_after_yield_is_recorded_or_logged(app, has_task, options, status, codes):
    async def get_db():
        changes = []
        yield changes
        if changes:
            raise OSError("no commit")

    @app.post("/a")
    @idempotent(user=user_id)
    async def order(tasks: BackgroundTasks, db=Depends(get_db, **options)):
        db.append("order")
        if has_task:
            tasks.add_task(int)

    with refuses("no commit", OSError):
        await post(app)
    assert (await post(app), list_codes()) == (f"{status} replayed", codes)


class Orders:
    def __init__(self, db):
        self.db = db

    def ship(self):
        pass


@pytest.mark.parametrize(
    ("make_task", "codes"),
    [
        (lambda db: (id, db), ["wrong-form"]),
        (lambda db: (lambda: db,), ["wrong-form"]),
        (lambda db: (functools.partial(id, db),), ["wrong-form"]),
        (lambda db: (Orders(db).ship,), ["wrong-form"]),
        (lambda db: (id, sqlalchemy.orm.sessionmaker()), []),
        (lambda db: (id, 7), []),
    ],
)
@pytest.mark.expects_warning("wrong-form")
async def test_the_dependency_warns_of_a_task_with_a_session(app, make_task, codes):
    @app.post("/a", dependencies=[idempotent(user=user_id)])
    def order(tasks: BackgroundTasks):
        tasks.add_task(*make_task(sqlalchemy.orm.Session()))

    assert (await post(app), list_codes()) == ("200", codes)


# ---- waiting duplicates ----


class Gate:
    """An endpoint that occupies a thread until it is opened."""

    def __init__(self):
        self.entered, self.opened = threading.Event(), threading.Event()

    def __call__(self):
        self.entered.set()
        self.opened.wait(120)

    async def hold(self, client):
        assert await asyncio.to_thread(self.entered.wait, 60)
        return client


async def count_waiters(idem, expected):
    await asyncio.to_thread(wait_until, lambda: idem.stats()["waiters"] == expected)


@pytest.mark.parametrize("options", [{}, {"contract": "double-submit", "window": "1h"}])
async def test_waiting_duplicates_hold_neither_a_connection_nor_a_thread(app, idem, route, options):
    async def get_db():
        async with pool:
            yield

    pool, gate, key = asyncio.Semaphore(2), Gate(), None if options else "order-1"
    anyio.to_thread.current_default_thread_limiter().total_tokens = 2
    route(get_db, wait="2m", **options)(gate)
    app.post("/open", dependencies=[Depends(get_db)])(lambda: None)
    first = await gate.hold(Client(app, key=key))
    duplicates = [Client(app, key=key) for _ in range(20)]
    await count_waiters(idem, 20)
    assert await Client(app, "/open").read() == "200"
    gate.opened.set()
    assert (await first.read(), {await each.read() for each in duplicates}) == ("200", {"200 replayed"})
    assert list_codes() == []


async def test_a_waiter_that_runs_gets_its_body_and_fresh_dependencies_behind_http_middleware(app, idem, route):
    async def count_passes(request: Request):
        passes.append(request.state.number)

    @app.middleware("http")
    async def add_number(request, call_next):
        assert not hasattr(request.state, "number")
        request.state.number = len(passes)
        return await call_next(request)

    @route(count_passes)
    def charge(body: Charge, request: Request):
        gate()
        return Response(status_code=429 if request.state.number == 0 else body.amount)

    passes, gate, chunks = [], Gate(), [b'{"amount"', b": 201}"]
    first, duplicate = await gate.hold(Client(app, chunks=chunks)), Client(app, chunks=chunks)
    await count_waiters(idem, 1)
    gate.opened.set()
    assert ([await first.read(), await duplicate.read()], passes) == (["429", "201"], [0, 1, 2])


async def test_in_a_mounted_application_only_a_keys_newest_duplicate_holds_the_outer_connection(app, idem, route):
    site, gate = FastAPI(), Gate()
    site.mount("/api", app)
    route(lambda: (yield), wait="2m")(gate)
    first = await gate.hold(Client(site, "/api/a"))
    duplicates = asyncio.as_completed([Client(site, "/api/a").read() for _ in range(5)])
    assert [await next(duplicates) for _ in range(4)] == ["409 in-progress"] * 4
    gate.opened.set()
    assert [await first.read(), await next(duplicates)] == ONCE


async def test_a_dependencys_background_task_does_not_delay_a_waiters_replay(app, idem):
    def audit(tasks: BackgroundTasks):
        tasks.add_task(audited.wait)

    gate, audited = Gate(), asyncio.Event()
    app.post("/a", dependencies=[Depends(audit)])(idempotent(user=user_id)(gate))
    first, duplicate = await gate.hold(Client(app)), Client(app)
    await count_waiters(idem, 1)
    gate.opened.set()
    assert [await first.read(), await duplicate.read()] == ONCE
    audited.set()
    await asyncio.gather(first.served, duplicate.served)


async def test_ask_needs_no_second_shared_thread(app):
    anyio.to_thread.current_default_thread_limiter().total_tokens = 1
    app.post("/a")(idempotent(user=user_id, ask=lambda request: Response())(lambda: Response(status_code=504)))
    assert [await Client(app).read() for _ in range(2)] == ["504", "200 replayed"]


async def test_a_duplicate_stops_waiting_when_its_client_leaves(app, route):
    gate = Gate()
    route(wait="2m")(gate)
    first = await gate.hold(Client(app))
    duplicate = Client(app)
    duplicate.left.set()
    assert await duplicate.read() == "409 in-progress"
    gate.opened.set()
    assert [await first.read(), await post(app)] == ONCE


# ---- uploads ----


async def test_an_unguarded_upload_is_not_held_in_memory(app, cleanup):
    @app.post("/open")
    async def take(request: Request):
        tracemalloc.start()
        assert sum([len(chunk) async for chunk in request.stream()]) == 15_000_000
        assert tracemalloc.get_traced_memory()[1] < 1_000_000

    cleanup.callback(tracemalloc.stop)
    assert await post(app, "/open", chunks=(bytes(50_000) for _ in range(300))) == "200"


async def test_a_large_body_is_compared_with_and_without_a_temporary_directory(app, monkeypatch, tmp_path):
    app.post("/a")(idempotent(user=user_id)(lambda: None))
    chunks = [letter * 200_000 for letter in (b"a", b"b", b"c")]
    assert await post(app, chunks=chunks) == "200"
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    assert [await post(app, chunks=chunks), await post(app, chunks=chunks[::-1])] == ["200 replayed", "422 key-reused"]


# ---- OpenAPI ----


def list_keys(document):
    """Tells of each operation whether its parameters for the key are required."""
    return {
        f"{method} {path}": [each["required"] for each in operation.get("parameters", ()) if each["name"].lower() == "idempotency-key"]
        for path, operations in document["paths"].items()
        for method, operation in operations.items()
    }


def test_openapi_shows_the_key_and_the_errors_of_writes(app):
    router = APIRouter(route_class=idempotent(user=user_id).routes())
    for add in (router.get, router.post, router.put):
        add("/a")(lambda amount: None)
    router.post("/declared")(lambda idempotency_key=Header(None): None)
    router.post("/optional")(idempotent(user=user_id, required=False, conflict_status=429)(lambda: None))
    router.post("/computed")(idempotent(user=user_id, key=user_id)(lambda: None))
    router.post("/webhook")(idempotent(contract="stripe-webhooks")(lambda: None))
    app.include_router(router, prefix="/v1")
    document = json.loads(json.dumps(app.openapi()))
    assert list_keys(document) == {
        "get /v1/a": [],
        "post /v1/a": [True],
        "put /v1/a": [False],
        "post /v1/declared": [True],
        "post /v1/optional": [False],
        "post /v1/computed": [],
        "post /v1/webhook": [],
    }
    read, write = (document["paths"]["/v1/a"][method]["responses"] for method in ("get", "post"))
    assert (sorted(read), sorted(write)) == (["200", "422"], ["200", "400", "409", "422", "503"])
    assert list(write["422"]["content"]) == ["application/json", "application/problem+json"]
    assert "429" in document["paths"]["/v1/optional"]["post"]["responses"]
    assert app.openapi() == document


async def test_openapi_of_a_mounted_application_shows_the_key(app):
    inner = FastAPI()
    inner.post("/a")(idempotent(user=user_id)(lambda: None))
    app.mount("/v1", inner)
    assert (await post_twice(app, "/v1/a"), list_keys(inner.openapi())) == (ONCE, {"post /a": [True]})


# ---- changed internals ----


async def test_the_dependency_replays_nothing_if_fastapi_renames_its_errors(app, monkeypatch):
    solve = fastapi.dependencies.utils.solve_dependencies
    names = tuple("faults" if name == "errors" else name for name in solve.__code__.co_varnames)
    monkeypatch.setattr(solve, "__code__", solve.__code__.replace(co_varnames=names))
    app.post("/a", dependencies=[Depends(lambda token=Header(): None), idempotent(user=user_id)])(lambda: None)
    assert await post(app, token="good") == "200"
    with refuses("as a decorator", RuntimeError):
        await post(app)


async def test_a_clients_claim_never_passes_another_cache_of_headers(app, route, monkeypatch):
    @route()
    def order(request: Request):
        assert "idempotency-claim" not in request.headers

    def cache_in(find_cache):
        monkeypatch.setattr(Request, "headers", property(lambda self: find_cache(self).setdefault("_renamed", Headers(scope=self.scope))))

    cache_in(lambda request: request.scope)
    with refuses("upgrade Idem", RuntimeError):
        await post(app, **{"idempotency-claim": "forged"})
    cache_in(vars)
    assert await post(app, **{"idempotency-claim": "forged"}) == "200"


def test_another_event_loop_than_asyncio_is_refused(app, route):
    async def ignore(*_):
        pass

    route()(lambda: None)
    with refuses("Trio is not supported", RuntimeError):
        app({"type": "http", "method": "POST", "path": "/a", "query_string": b"", "headers": []}, ignore, ignore).send(None)
