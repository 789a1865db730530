"""One guarded route in each framework, behind that framework's test client."""

import asyncio
import json
import types
import uuid
from typing import NamedTuple

import django.conf
import django.http
import django.test
import django.urls
import fastapi
import flask
import httpx
import starlette.applications
import starlette.routing
import starlette.testclient
from django.core.handlers.asgi import ASGIHandler

import idem_middleware.django
import idem_middleware.fastapi
import idem_middleware.flask
import idem_middleware.starlette
from idem_middleware import Idem

METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"]
FUNCTIONS = "user", "scope", "key", "ask", "former_user", "former_scope"

django.conf.settings.configure(
    ALLOWED_HOSTS=["*"],
    SECRET_KEY="secret",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    MIDDLEWARE=["idem_middleware.django.middleware", "shops.DjangoMiddleware"],
)
django.setup()


class RateLimitError(Exception):
    """Each application answers this with 429."""


class Answer(NamedTuple):
    status: int
    fields: list
    body: bytes

    def list_values(self, name):
        return [value for each, value in self.fields if each.lower() == name.lower()]

    def __str__(self):
        """Returns the status, and "replayed" or the code of Idem's error."""
        if self.list_values("Idempotent-Replayed"):
            return f"{self.status} replayed"
        if self.list_values("Content-Type") == ["application/problem+json"]:
            return f"{self.status} {json.loads(self.body)['code']}"
        return str(self.status)


def pass_request(options, names=FUNCTIONS):
    """The tests' functions take no argument, as in Flask."""
    return options | {name: lambda request, find=options[name]: find() for name in names if options.get(name)}


class Shop:
    """Its route returns what work() does. The list runs has the request's headers of each execution."""

    def __init__(self, cleanup, store, inherited, options):
        self.cleanup, self.runs, self.work = cleanup, [], self.respond
        self.idem = self.open_store(store, inherited)
        cleanup.callback(self.idem.close)
        self.add_route(options)

    def open_store(self, store, inherited):
        return Idem(store, **inherited)

    def handle(self, request):
        self.runs.append({name.lower(): value for name, value in request.headers.items()})
        return self.work_with(request)

    def work_with(self, request):
        return self.work()

    def respond(self, status=201, headers=None, body=None):
        return self.make_response(uuid.uuid4().hex if body is None else body, status, headers)

    def request(self, method="POST", query="", key="order-1", headers=None, body="{}"):
        usual = {"Host": "shop.example", "Content-Type": "application/json"}
        if key:
            usual["Idempotency-Key"] = key
        return self.send(method, f"/charges{query}", usual | (headers or {}), body)

    def post(self, **request):
        return str(self.request(**request))


class FlaskShop(Shop):
    make_response = make_stream = flask.Response

    def add_route(self, options):
        self.app = flask.Flask(__name__)
        idem_middleware.flask.install(self.app, self.idem)
        self.app.register_error_handler(RateLimitError, lambda error: self.respond(429))
        guard = idem_middleware.flask.idempotent(**options)
        self.app.route("/charges", methods=METHODS)(guard(lambda: self.handle(flask.request)))

    def send(self, method, target, headers, body):
        response = self.app.test_client(use_cookies=False).open(target, method=method, headers=headers, data=body, buffered=True)
        return Answer(response.status_code, list(response.headers), response.data)


class DjangoMiddleware:
    """Logs in the user whose number is in X-User, replaces the response with the status in X-Refuse, and answers a RateLimitError."""

    def __init__(self, get_response):
        self.get_response = get_response

    def __call__(self, request):
        number = int(request.headers.get("X-User", 0))
        request.user = types.SimpleNamespace(pk=number, is_authenticated=number > 0)
        response = self.get_response(request)
        return django.http.HttpResponse(status=int(request.headers["X-Refuse"])) if "X-Refuse" in request.headers else response

    def process_exception(self, request, error):
        return django.http.HttpResponse(status=429) if isinstance(error, RateLimitError) else None


class DjangoShop(Shop):
    def make_response(self, body, status, headers):
        return django.http.HttpResponse(body, status=status, headers=headers)

    def make_stream(self, chunks, status, headers):
        return django.http.StreamingHttpResponse(chunks, status=status, headers=headers)

    def open_store(self, store, inherited):
        self.cleanup.enter_context(django.test.override_settings(IDEM={"store": store, **inherited}))
        return idem_middleware.django.get_idem()

    def add_route(self, options):
        view = idem_middleware.django.idempotent(**pass_request(options))(self.handle)
        urls = type("Urls", (), {"urlpatterns": [django.urls.path("charges", view)]})
        self.cleanup.enter_context(django.test.override_settings(ROOT_URLCONF=urls))

    def send(self, method, target, headers, body):
        response = django.test.Client(raise_request_exception=False).generic(method, target, body, headers=headers)
        cookies = [("Set-Cookie", cookie.OutputString()) for cookie in response.cookies.values()]
        return Answer(response.status_code, [*response.items(), *cookies], response.getvalue())


def serve_django_by_asgi(shop):
    """Unlike Django's AsyncClient, this gives the raw path, as uvicorn does."""

    async def app(scope, *channel):
        """The oldest httpx appends the query to that path, which no server does."""
        await ASGIHandler()({**scope, "raw_path": scope["raw_path"].partition(b"?")[0]}, *channel)

    async def send(method, target, headers, body):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as client:
            response = await client.request(method, f"http://shop.example{target}", headers=headers, content=body)
        return Answer(response.status_code, response.headers.multi_items(), response.content)

    shop.send = lambda *request: asyncio.run(send(*request))


class StarletteShop(Shop):
    make_response = fastapi.Response
    make_stream = fastapi.responses.StreamingResponse

    def make_app(self, options):
        endpoint = idem_middleware.starlette.idempotent(**pass_request(options))(self.handle)
        return starlette.applications.Starlette(routes=[starlette.routing.Route("/charges", endpoint, methods=METHODS)])

    def add_route(self, options):
        self.app = self.make_app(options)
        idem_middleware.starlette.install(self.app, self.idem)
        self.app.add_exception_handler(RateLimitError, lambda request, error: self.respond(429))

    def send(self, method, target, headers, body):
        client = starlette.testclient.TestClient(self.app, raise_server_exceptions=False)
        response = client.request(method, target, headers=headers, content=body, follow_redirects=False)
        return Answer(response.status_code, response.headers.multi_items(), response.content)


class FastapiShop(StarletteShop):
    def make_app(self, options):
        def charge(request: fastapi.Request):
            return self.handle(request)

        app = fastapi.FastAPI()
        self.register(app, charge, idem_middleware.fastapi.idempotent(**pass_request(options, ["ask"])))
        return app

    def register(self, app, endpoint, guard):
        app.add_api_route("/charges", guard(endpoint), methods=METHODS)


class FastapiDependencyShop(FastapiShop):
    def register(self, app, endpoint, guard):
        app.add_api_route("/charges", endpoint, methods=METHODS, dependencies=[guard])


SHOPS = {
    "django": DjangoShop,
    "fastapi": FastapiShop,
    "fastapi-dependency": FastapiDependencyShop,
    "flask": FlaskShop,
    "starlette": StarletteShop,
}
