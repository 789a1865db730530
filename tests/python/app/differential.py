"""The routes that tests/packages/all_hosts.py describes, in FastAPI, Flask and Django."""

import pathlib
import re

from script import CONFIG, METHODS, OPTIONS, note

from idem_middleware import Idem

FILES = pathlib.Path(CONFIG["files"])
urlpatterns = []


def read_response(name):
    """Returns the body, the status and the headers."""
    head, _, body = (FILES / name).read_bytes().partition(b"\n\n")
    status, *lines = head.decode().split("\n")
    if status == "0":
        raise RuntimeError("the lookup has failed")
    return body, int(status), [tuple(line.split(":", 1)) for line in lines]


def execute():
    note(FILES / "ledger", 1)
    return read_response("response")


def find_caller(headers):
    return headers.get("Authorization") or None


def find_cart(headers):
    found = re.search("(?:^|; )cart=([^;]*)", headers.get("Cookie", ""))
    return found and found[1]


def list_routes(adapt, ask):
    """Yields each path with its options. adapt() turns a function of the headers into one that the framework can call."""
    functions = {"ask": {"ask": ask}, "cart": {"key": adapt(find_cart)}, "scope": {"scope": adapt(find_caller)}, "user": {"user": adapt(find_caller)}}
    for path, given in CONFIG["routes"].items():
        options = {}
        for name, value in given.items():
            options |= functions.get(name, {name: value})
        yield path, options


def make_fastapi():
    from fastapi import FastAPI, Request, Response

    from idem_middleware.fastapi import idempotent, install

    def respond(body, status, headers):
        response = Response(body, status)
        for name, value in headers:
            response.headers.append(name, value)
        return response

    def adapt(find):
        async def call(request: Request):
            return find(request.headers)

        return call

    async def ask(_request):
        return respond(*read_response("lookup"))

    async def handle(request: Request):
        await request.body()
        return respond(*execute())

    app = FastAPI()
    install(app, Idem(CONFIG["uri"], **OPTIONS))
    for path, options in list_routes(adapt, ask):
        app.add_api_route(path, handle, methods=METHODS, dependencies=[idempotent(**options)])
    return app


def make_flask():
    from flask import Flask, Response, request

    from idem_middleware.flask import idempotent, install

    class Untyped(Response):
        default_mimetype = None

    def handle():
        request.get_data()
        return Untyped(*execute())

    app = Flask(__name__)
    install(app, Idem(CONFIG["uri"], **OPTIONS))
    for path, options in list_routes(lambda find: lambda: find(request.headers), lambda: Untyped(*read_response("lookup"))):
        app.add_url_rule(path, path, idempotent(**options)(lambda: handle()), methods=METHODS)
    return app


def make_django():
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import path

    from idem_middleware.django import idempotent

    def respond(body, status, headers):
        response = HttpResponse(body, status=status)
        del response["Content-Type"]
        for name, value in headers:
            if name == "Set-Cookie":
                response.cookies.load(value)
            else:
                response[name] = f"{response[name]}, {value}" if name in response else value
        return response

    def handle(request):
        request.read()
        return respond(*execute())

    settings.configure(ALLOWED_HOSTS=["*"], IDEM={"store": CONFIG["uri"], **OPTIONS}, MIDDLEWARE=["idem_middleware.django.middleware"],
                       ROOT_URLCONF=__name__, SECRET_KEY="secret")
    app = get_wsgi_application()
    for route, options in list_routes(lambda find: lambda request: find(request.headers), lambda _request: respond(*read_response("lookup"))):
        urlpatterns.append(path(route.removeprefix("/"), idempotent(**options)(lambda request: handle(request))))
    return app


def make_app(_server):
    return {"fastapi": make_fastapi, "flask": make_flask, "django": make_django}[CONFIG["framework"]]()
