"""Under uvicorn, /a is an asynchronous view. /upload and /transaction are views of REST framework."""

import time

import django
from django.conf import settings
from django.db import connection
from django.http import HttpResponse, StreamingHttpResponse
from django.urls import path
from django.utils.deprecation import MiddlewareMixin
from script import CONFIG, DATABASE, INSERT, OPTIONS, Script, choose_guard_options, describe_found, is_gate_open, note

from idem_middleware.django import get_idem, idempotent

urlpatterns = []


class StatusError(Exception):
    pass


class Neighbour(MiddlewareMixin):
    def process_view(self, request, *_):
        if CONFIG.get("has_middleware"):
            request.POST.get("csrf_token")

    def process_exception(self, _request, error):
        return HttpResponse(status=error.args[0]) if isinstance(error, StatusError) else None

    def process_response(self, request, response):
        if "Origin" in request.headers:
            response["Access-Control-Allow-Origin"] = request.headers["Origin"]
        response.setdefault("Cache-Control", "max-age=60")
        if "X-Overrule" in request.headers:
            response.status_code, response.reason_phrase = 429, None
        return response


def blocking_middleware(get_response):
    """As WhiteNoise's, it makes Django call all earlier middleware on a thread."""

    def call(request):
        if "early" not in request.GET:
            return get_response(request)
        note("outer", "entered")
        while not is_gate_open():
            time.sleep(0.01)
        try:
            return get_response(request)
        finally:
            note("outer", "left")

    return call


def begin(request):
    script = Script(request.META["QUERY_STRING"], request.headers)
    if "row" in script:
        with connection.cursor() as cursor:
            cursor.execute(INSERT.replace(":key", "%s"), [script.row["key"]])
    if "session" in script:
        request.session["text"] = script.get("session")
    return script


def respond(request, script, stream):
    body = script.make_body("echo" in script and (request.FILES["file"].read() if request.FILES else request.body), StatusError)
    make = StreamingHttpResponse if script.is_stream else HttpResponse
    response = make(stream() if script.is_stream else body, status=script.status, content_type=script.type)
    for name, value in script.headers:
        if name == "Set-Cookie":
            response.cookies.load(value)
        else:
            response[name] = value
    return response


def answer(request):
    script = begin(request)
    script.wait()
    return respond(request, script, script.stream)


async def answer_async(request):
    script = begin(request)
    await script.wait_async()
    return respond(request, script, script.stream_async)


def call_twice(view, is_async):
    async def call_async(request):
        await view(request)
        return await view(request)

    return call_async if is_async else lambda request: [view(request), view(request)][-1]


def find_caller(request):
    return request.headers.get("Authorization")


def ask(request):
    body, status, headers = describe_found(request.headers)
    return HttpResponse(body, status=status, headers=headers)


def make_app(server):
    inner = ["django.contrib.sessions.middleware.SessionMiddleware", f"{__name__}.Neighbour"]
    if server == "daphne":
        inner.insert(0, "whitenoise.middleware.WhiteNoiseMiddleware")
    settings.configure(
        ALLOWED_HOSTS=["*"],
        DATABASES={"default": DATABASE} if DATABASE else {},
        IDEM={"store": CONFIG["uri"], **OPTIONS},
        LOGGING={"version": 1, "disable_existing_loggers": False, "handlers": {"log": {"class": "logging.StreamHandler"}},
                 "loggers": {"django": {"handlers": ["log"], "level": "ERROR"}}},
        MIDDLEWARE=["idem_middleware.django.middleware", *inner, *[f"{__name__}.blocking_middleware"] * ("blocking" in CONFIG["form"])],
        REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None},
        ROOT_URLCONF=__name__,
        SECRET_KEY="secret",
        SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    )
    django.setup()
    from django.core.asgi import get_asgi_application
    from django.core.wsgi import get_wsgi_application
    from rest_framework.decorators import api_view

    options = choose_guard_options(find_caller, ask)
    urlpatterns.append(path("a", idempotent(**options)(answer_async if server == "uvicorn" else answer)))
    urlpatterns.append(path("waiters", lambda request: HttpResponse(str(get_idem().stats()["waiters"]))))
    urlpatterns.append(path("open", answer_async if server == "daphne" else answer))
    urlpatterns.append(path("twice", call_twice(urlpatterns[0].callback, is_async=server == "uvicorn")))
    urlpatterns.append(path("upload", api_view(["POST"])(idempotent(**options)(answer))))
    if DATABASE:
        urlpatterns.append(path("transaction", api_view(["POST"])(idempotent(transaction=True, **options)(answer))))
    return get_wsgi_application() if server == "gunicorn" else get_asgi_application()
