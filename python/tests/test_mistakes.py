"""A wrong option or a misplaced guard is refused, with its cure. Its good neighbours work, under the frameworks' test clients."""

import json
import os
import subprocess
import sys

import pytest

import idem_middleware

WORKS = "201 201 replayed"
RUNNER = """
import gc, json, sys, textwrap
results = {}
for case in json.loads(sys.argv[2]):
    names = {"__name__": "__main__"}
    gc.collect()  # Idem checks each application that exists.
    try:
        exec(sys.argv[1] + textwrap.dedent(case), names)
        answers = [names["post"]("/a", headers={"Idempotency-Key": "1"}) for _ in range(2)]
        results[case] = " ".join(str(each.status_code) + " replayed" * ("Idempotent-Replayed" in each.headers) for each in answers)
    except Exception as error:
        results[case] = f"{type(error).__name__}: {error}"
print(json.dumps(results))
"""

FASTAPI = """
from fastapi import APIRouter, Depends, FastAPI, Header, Response
from fastapi.testclient import TestClient
from idem_middleware import Idem
from idem_middleware.fastapi import *
from sqlalchemy import create_engine, orm
app, idem, Session = FastAPI(), Idem("memory:"), orm.sessionmaker(create_engine("sqlite://"))
user = lambda: 7
def add(*guards, to=app, view=lambda: None): to.post("/a", status_code=201, dependencies=list(guards))(view)
def post(*args, **kwargs): return TestClient(app).post(*args, **kwargs)
"""
FASTAPI_CASES = {
    "add(idempotent(user=user)); install(app, idem)": WORKS,
    "install(app, idem); inner = FastAPI(); add(idempotent(user=user), to=inner); app.mount('', inner)": WORKS,
    "install(app, idem); add(idempotent(user=lambda: ('acme', 7), key=lambda: 'order'))": WORKS,
    "install(app, idem); add(idempotent(user=user)); assert 'Idempotency-Key' in str(app.openapi())": WORKS,
    # FastAPI skips a check whose header is missing, and goes on with the next dependency.
    """
    def check(token: str = Header()): pass
    install(app, idem); add(Depends(check), idempotent(user=user))
    assert post("/a", headers={"Idempotency-Key": "1", "Token": "good"}).status_code == 201""": "422 422",
    # A background task keeps the context of middleware, and can add another task.
    """
    import contextvars
    from fastapi import BackgroundTasks
    tenant, seen = contextvars.ContextVar("tenant", default="public"), []
    @app.middleware("http")
    async def choose_tenant(request, call_next):
        token = tenant.set("acme")
        try: return await call_next(request)
        finally: tenant.reset(token)
    def plan(tasks: BackgroundTasks): tasks.add_task(tasks.add_task, lambda: seen.append(tenant.get()))
    install(app, idem); add(idempotent(user=user), view=plan)
    post("/a", headers={"Idempotency-Key": "0"})
    assert seen == ["acme"], seen""": WORKS,
    # Middleware within the compression gets a plain body in a replay too.
    """
    import json
    from starlette.middleware.gzip import GZipMiddleware
    @app.middleware("http")
    async def audit(request, call_next):
        response = await call_next(request)
        body = b"".join([chunk async for chunk in response.body_iterator])
        json.loads(body)
        return Response(body, response.status_code, response.headers)
    app.add_middleware(GZipMiddleware)
    install(app, idem); add(idempotent(user=user), view=lambda: "x" * 1000)""": WORKS,
    # The inner middleware ends a failed stream, and the outer one hides the exception.
    """
    import contextlib
    from fastapi.responses import StreamingResponse
    def list_rows():
        yield "row 1"
        raise OSError
    def hide_errors(app):
        async def call(*arguments):
            with contextlib.suppress(Exception): await app(*arguments)
        return call
    app.middleware("http")(lambda request, call_next: call_next(request)); app.add_middleware(hide_errors)
    install(app, idem); add(idempotent(user=user), view=lambda: StreamingResponse(list_rows()))""": "502 409",
    # Middleware that has held a failed stream back answers with an error of its own.
    """
    import asyncio
    from fastapi.responses import StreamingResponse
    def list_rows():
        yield "row 1"
        raise OSError
    def replace_errors(app):
        async def call(scope, receive, send):
            held = asyncio.Queue()
            try: await app(scope, receive, held.put)
            except Exception: return await Response(status_code=500)(scope, receive, send)
            while not held.empty(): await send(held.get_nowait())
        return call
    app.add_middleware(replace_errors)
    install(app, idem); add(idempotent(user=user), view=lambda: StreamingResponse(list_rows()))""": "500 500 replayed",
    # The second view's 429 does not undo the work of the first.
    """
    from idem_middleware.starlette import idempotent
    guard = idempotent(user=lambda request: 7)
    charge, mail = guard(lambda request: Response(status_code=201)), guard(lambda request: Response(status_code=429))
    async def check_out(request):
        await charge(request)
        return await mail(request)
    install(app, idem); app.add_route("/a", check_out, ["POST"])""": "429 429 replayed",
    """
    from idem_middleware.starlette import idempotent
    from starlette.authentication import requires
    idempotent(user=user)(requires("admin")(lambda request: None))""": "below the decorators that check",
    "add(idempotent(user=user))": "call install(app, idem)",
    "idempotent()": "give idempotent() the option user",
    "idempotent(user=7)": "the option user must be a function",
    "idempotent(user=user, scope=user)": "not both",
    "idempotent(user=user, tll='1h')": 'no option "tll"',
    "idempotent(contract='double-submit', visitor_cookie=False)": 'no option "visitor_cookie"',
    "idempotent(user=user, ttl=60)": "the option ttl needs a unit",
    "idempotent(contract='stripe-webhook')": "contract",
    "add(view=idempotent(user=user)(lambda: None))": "call install(app, idem)",
    "install(app, idem); idempotent(user=user)(app.post('/a')(lambda: None))": "below the route's decorator",
    """
    inner, router = FastAPI(), APIRouter(); idempotent(user=user)(router.post('/a')(lambda: None))
    inner.include_router(router); app.mount('', inner); install(app, idem)""": "below the route's decorator",
    """
    install(app, idem); app.router.route_class = idempotent(user=user).routes()
    idempotent(user=user, ttl="7d")(app.post('/a')(lambda: None))""": "below the route's decorator",
    "install(app, idem); add(Depends(idempotent(user=user)(lambda: None)))": "is a dependency",
    "idempotent(user=user)(lambda: (yield))": "yields, so guard its route with dependencies=",
    "add(to=APIRouter(route_class=idempotent(user=user).routes()), view=lambda: (yield))": "yields",
    "idempotent(user=user)(lambda idempotency_attempt=Header(1): None)": "read it from request.headers",
    "idempotent(user=user)(FastAPI)": "decorate a method",
    "add(to=APIRouter(route_class=idempotent(user=user)))": "idempotent(...).routes()",
    "idempotent(user=user).routes(Session)": "takes a route class",
    """
    from starlette.authentication import requires
    idempotent(user=user)(requires("admin")(lambda request: None))""": "below the decorators that check",
    """
    import functools
    plain = idempotent(user=user)(lambda: None)
    @functools.wraps(plain)
    async def outer(**values): return plain(**values)
    install(app, idem); add(view=outer)""": "write async def",
    "add(Depends(idempotent(user=user)))": "without Depends()",
    "install(app, 'memory:')": "expected an Idem",
    "install(app, idem); add(idempotent(user=lambda: object()))": "For an object, use its id",
    "install(app, idem); add(idempotent(user=user), idempotent(user=user))": WORKS,
    "install(app, idem); add(idempotent(user=user), view=lambda db=Depends(transaction): None)": "this route has no transaction",
    "exactly_once(Idem('redis://127.0.0.1:1'), Session)": "needs a PostgreSQL store",
    "install(app, idem); app.router.route_class = exactly_once(idem, Session); add()": "exactly_once() but no guard",
    """
    install(app, idem); app.router.route_class = exactly_once(idem, Session)
    add(idempotent(user=user), view=lambda db=Depends(transaction): db.commit())""": "flush() instead of commit()",
    """
    from idem_middleware.starlette import idempotent
    install(app, idem)
    @idempotent(user=user)
    @app.post("/a")
    def view(): pass""": "below the route's decorator",
}

FLASK = """
from flask import Blueprint, Flask
from flask.views import MethodView
from idem_middleware import Idem
from idem_middleware.flask import *
from sqlalchemy import orm
app, idem, guard = Flask("app"), Idem("memory:"), idempotent(user=lambda: 7)
app.testing = True
view, user = (lambda *_: ({}, 201)), (lambda: 7)
def post(*args, **kwargs): return app.test_client().post(*args, **kwargs)
"""
FLASK_CASES = {
    "app.post('/a')(guard(view)); install(app, idem)": WORKS,
    "install(app, idem); app.post('/a')(guard(guard(view)))": WORKS,
    "install(app, idem); app.add_url_rule('/a', view_func=type('A', (MethodView,), {'post': guard(view)}).as_view('a'))": WORKS,
    """
    from werkzeug.middleware.dispatcher import DispatcherMiddleware
    inner = Flask("inner"); inner.post("/a")(guard(view)); install(inner, idem)
    app.wsgi_app = DispatcherMiddleware(inner); install(app, Idem("redis://127.0.0.1:1"))""": WORKS,
    """
    from flask import request
    inner = app.wsgi_app; app.wsgi_app = lambda environ, start: inner(dict(environ), start)
    install(app, idem); app.post("/a")(guard(lambda: (request.headers["Idempotency-Attempt"], 201)))""": WORKS,
    # Under gevent, a WebSocket finds its connection through the server's own input.
    """
    from flask import request
    install(app, idem); app.post("/a")(guard(view))
    app.get("/socket", endpoint="socket")(lambda: type(request.input_stream).__name__)
    assert app.test_client().get("/socket", environ_overrides={"wsgi.input_terminated": True}).text == "BytesIO"
    """: WORKS,
    # Idem keeps nothing of an upload that is too large for any guard.
    """
    import tracemalloc
    from flask import request
    install(app, idem); app.post("/a")(guard(view))
    @app.post("/open")
    def take():
        tracemalloc.start()
        while request.stream.read(65536): pass
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert peak < 1000000, "it keeps the upload"
        return ""
    post("/open", data=bytes(20000000))""": WORKS,
    # waitress lets Werkzeug hand the input itself to a view.
    """
    import io
    from flask import request
    install(app, idem); app.post("/a")(guard(view))
    app.post("/csv", endpoint="csv")(lambda: io.TextIOWrapper(io.BufferedReader(request.stream)).readline())
    assert post("/csv", data="a,b", environ_overrides={"wsgi.input_terminated": True}).text == "a,b"
    """: WORKS,
    # A client that reads a megabyte a second gets a single large chunk whole.
    """
    import time
    install(app, idem); app.post("/a")(guard(view))
    app.post("/large", endpoint="large")(idempotent(user=user, timeout="1s", late=0)(lambda: bytes(2000000)))
    size = 0
    for chunk in post("/large", headers={"Idempotency-Key": "0"}).iter_encoded():
        time.sleep(len(chunk) / 1000000)
        size += len(chunk)
    assert size == 2000000, size""": WORKS,
    # A client leaves within a large chunk, which the view has finished.
    """
    install(app, idem); app.post("/a")(guard(view))
    app.post("/large", endpoint="large")(idempotent(user=user, linger=0)(lambda: bytes(30000000)))
    for key in "abcde":
        with post("/large", headers={"Idempotency-Key": key}) as first: next(first.iter_encoded())
        code = post("/large", headers={"Idempotency-Key": key}).json["code"]
        assert code == "response-not-kept", code""": WORKS,
    # The later of two guarded views has worked, so the 429 of middleware releases nothing.
    """
    install(app, idem); find, create = guard(lambda: ("", 404)), guard(view)
    app.post("/a")(lambda: [find(), create()][-1])
    app.after_request(lambda response: app.make_response(("", 429)))""": "429 429 replayed",
    # A replay is as private as middleware wants it.
    """
    policies = ["private", "public"]
    install(app, idem); app.post("/a")(guard(view))
    @app.after_request
    def set_policy(response):
        response.headers["Cache-Control"] = policies.pop() if policies else "private"
        return response
    answers = [post("/a", headers={"Idempotency-Key": "0"}).headers["Cache-Control"] for _ in range(2)]
    assert answers == ["public", "private"], answers""": WORKS,
    "app.post('/a')(guard(view))": "call install(app, idem)",
    "install(app, idem); guard(app.post('/a')(view))": "below the route's decorator",
    "guard(app.post('/a')(view)); install(app, idem)": "below the route's decorator",
    "part = Blueprint('b', 'b'); guard(part.post('/a')(view)); install(app, idem); app.register_blueprint(part)": "below the route's decorator",
    "import flask_login; guard(flask_login.login_required(view))": "below the decorators that check the login",
    "guard(MethodView)": "decorate a method",
    "idempotent(view)": "idempotent() takes 0 positional arguments",
    "idempotent(user=view, transaction=True)": "such as db.session",
    "idempotent(user=view, transaction=orm.sessionmaker())": "such as db.session",
    """
    install(app, Idem("redis://127.0.0.1:1"))
    app.post("/a")(idempotent(user=user, transaction=orm.scoped_session(orm.sessionmaker()))(view))
    raise AssertionError""": "needs a PostgreSQL store",
}

DJANGO = """
import django, types
from django.conf import settings
if not settings.configured:
    settings.configure(ALLOWED_HOSTS=["*"], SECRET_KEY="secret", INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"])
    django.setup()
from django.contrib.auth.models import User
from django.http import HttpResponse
from django.test import Client, override_settings
from django.urls import path
from django.utils.decorators import method_decorator
from idem_middleware.django import *
from rest_framework.authentication import BaseAuthentication
from rest_framework.decorators import api_view, authentication_classes
from rest_framework.response import Response
from rest_framework.views import APIView
def configure(**values): override_settings(**values).enable()
configure(IDEM={"store": "memory:"}, MIDDLEWARE=["idem_middleware.django.middleware"])
def add(view): configure(ROOT_URLCONF=type("Urls", (), {"urlpatterns": [path("a", view)]}))
class Login(BaseAuthentication):
    def authenticate(self, request): return User(pk=7), None
class Base(APIView):
    authentication_classes = [Login]
    def post(self, request): return Response({}, 201)
view = lambda request: HttpResponse(status=201)
def post(*args, **kwargs): return Client().post(*args, **kwargs)
"""
DJANGO_CASES = {
    "add(type('A', (Base,), {'post': idempotent()(Base.post)}).as_view())": WORKS,
    "add(type('A', (Base,), {'post': idempotent()(idempotent()(Base.post))}).as_view())": WORKS,
    "add(method_decorator(idempotent(), name='post')(Base).as_view())": WORKS,
    "add(api_view(['POST'])(authentication_classes([Login])(idempotent()(view))))": WORKS,
    """
    from asgiref.sync import async_to_sync
    from django.test import AsyncClient
    add(idempotent(user=lambda request: 7)(view))
    @async_to_sync
    async def post(*args, **kwargs): return await AsyncClient().post(*args, {"a": 1}, "application/json", **kwargs)""": WORKS,
    # Django 6.1 asks that before it reads any body.
    "add(idempotent(user=lambda request: int(request._stream.seekable()))(view))": WORKS,
    # The later of two guarded views has worked, so a 429 after it releases nothing.
    """
    guard = idempotent(user=lambda request: 7)
    find, create = guard(lambda request: HttpResponse(status=404)), guard(view)
    add(lambda request: [find(request), create(request), HttpResponse(status=429)][-1])""": "429 429 replayed",
    "add(idempotent()(view))": "400 400",
    "idempotent()(api_view(['POST'])(view))": "below @api_view",
    "add(method_decorator(idempotent(), name='dispatch')(Base).as_view())": "below @api_view",
    "from django.contrib.auth.decorators import *; idempotent()(permission_required('a')(view))": "below the decorators that check",
    "idempotent()(Base)": "decorate a method",
    "configure(MIDDLEWARE=[]); idempotent()": "first in the setting MIDDLEWARE",
    """
    configure(MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "idem_middleware.django.middleware"])
    add(idempotent()(view))""": "would lack the cookies",
    "configure(IDEM='memory:'); idempotent()": 'add IDEM = {"store"',
    "configure(IDEM={'store': 'memory:', 'lease': 'soon'}); idempotent()": "lease",
    "configure(IDEM={'store': 'redis://127.0.0.1:1'}); idempotent(transaction=True)": "needs a PostgreSQL store",
    "configure(IDEM={'database': 'default', 'store': 'memory:'}); idempotent()": "not both",
    "configure(IDEM={'store': None}); idempotent()": "store is empty",
    "configure(IDEM={'database': 'other'}); idempotent()": "must be an alias",
    "configure(IDEM={'database': 'default', 'lease': 'soon'}); idempotent()": "lease",
    "idempotent(transaction='other')": "an alias from the setting DATABASES",
    "async def later(request): pass\nidempotent(transaction=True)(later)": "use def instead of async def",
}


@pytest.mark.parametrize(
    ("setup", "cases"), [(FASTAPI, FASTAPI_CASES), (FLASK, FLASK_CASES), (DJANGO, DJANGO_CASES)], ids=["fastapi", "flask", "django"]
)
def test_a_mistake_is_refused_with_its_cure(setup, cases):
    command = [sys.executable, "-c", RUNNER, setup, json.dumps(list(cases))]
    results = json.loads(
        subprocess.check_output(command, env={**os.environ, "PYTHONPATH": os.path.dirname(idem_middleware.__path__[0])}, timeout=120)
    )
    wrong = [f"{case}\n  gives {results[case]}" for case, words in cases.items() if words not in results[case]]
    assert not wrong, "\n".join(wrong)
