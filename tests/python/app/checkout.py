"""The shop that tests/e2e/harness/till.py describes, in FastAPI, Flask and Django."""

import asyncio
import http.client

from script import CONFIG, OPTIONS

from idem_middleware import Idem

ANSWERS = {"outcome-unknown": {"headers": {"X-Support": "call us"}}}
urlpatterns = []


def ask(path, cookie, form=b""):
    connection = http.client.HTTPConnection(CONFIG["till"].removeprefix("http://"))
    try:
        connection.request("POST", path, form, {"Cookie": cookie or ""})
        response = connection.getresponse()
        return response.read(), response.status, {name: value for name, value in response.getheaders() if name in ("Set-Cookie", "Retry-After")}
    finally:
        connection.close()


def load_cart(cookie):
    return ask("/load", cookie)[0].decode()


def make_fastapi():
    from fastapi import FastAPI, Request, Response

    from idem_middleware.fastapi import idempotent, install

    app = FastAPI()

    @app.middleware("http")
    async def load(request, call_next):
        request.state.loaded = await asyncio.to_thread(load_cart, request.headers.get("Cookie"))
        return await call_next(request)

    async def find_cart(request: Request):
        return request.cookies.get("cart")

    @app.post("/orders", dependencies=[idempotent(contract="checkout", key=find_cart, answers=ANSWERS)])
    async def place_order(request: Request):
        return Response(*await asyncio.to_thread(ask, f"/orders?loaded={request.state.loaded}", request.headers.get("Cookie"), await request.body()))

    install(app, Idem(CONFIG["uri"], **OPTIONS))
    return app


def make_flask():
    from flask import Flask, g, request

    from idem_middleware.flask import idempotent, install

    app = Flask(__name__)
    install(app, Idem(CONFIG["uri"], **OPTIONS))

    @app.before_request
    def load():
        g.loaded = load_cart(request.headers.get("Cookie"))

    @app.post("/orders")
    @idempotent(contract="checkout", key=lambda: request.cookies.get("cart"), answers=ANSWERS)
    def place_order():
        return ask(f"/orders?loaded={g.loaded}", request.headers.get("Cookie"), request.get_data())

    return app


def load_in_django(get_response):
    def load(request):
        request.loaded = load_cart(request.headers.get("Cookie"))
        return get_response(request)

    return load


def make_django():
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import path

    from idem_middleware.django import idempotent

    settings.configure(ALLOWED_HOSTS=["*"], IDEM={"store": CONFIG["uri"], **OPTIONS}, INSTALLED_APPS=["idem_middleware.django"],
                       MIDDLEWARE=["idem_middleware.django.middleware", f"{__name__}.load_in_django"], ROOT_URLCONF=__name__, SECRET_KEY="secret")
    app = get_asgi_application() if CONFIG["server"] == "uvicorn" else get_wsgi_application()

    @idempotent(contract="checkout", key=lambda request: request.COOKIES.get("cart"), answers=ANSWERS)
    def place_order(request):
        body, status, headers = ask(f"/orders?loaded={request.loaded}", request.headers.get("Cookie"), request.body)
        response = HttpResponse(body, status=status)
        response.cookies.load(headers.pop("Set-Cookie", ""))
        for name, value in headers.items():
            response[name] = value
        return response

    urlpatterns.append(path("orders", place_order))
    return app


def make_app(_server):
    return {"fastapi": make_fastapi, "flask": make_flask, "django": make_django}[CONFIG["framework"]]()
