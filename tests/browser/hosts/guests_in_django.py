"""The route of test_form_keys.py that takes a form from both users and guests."""
import itertools
import os
import types
from wsgiref.simple_server import make_server

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
from idem_middleware.django import idempotent

runs = itertools.count(1)
settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["gateway"], INSTALLED_APPS=["idem_middleware.django"], IDEM={"store": "memory:"},
    SECRET_KEY="secret", SESSION_ENGINE="django.contrib.sessions.backends.cache",
    MIDDLEWARE=["idem_middleware.django.middleware", "django.contrib.sessions.middleware.SessionMiddleware", f"{__name__}.find_user"])


def find_user(get_response):
    def call(request):
        number = request.session.get("user")
        request.user = types.SimpleNamespace(pk=number, is_authenticated=number is not None)
        return get_response(request)

    return call


def sign_in(request):
    request.session["user"] = 7
    return HttpResponse()


def expire(request):
    request.session.flush()
    return HttpResponse()


def order(request):
    return HttpResponse(str(next(runs)))


guard = idempotent(contract="double-submit", window="1h")
urlpatterns = [path("sign-in", sign_in), path("expire", expire), path("orders", guard(order))]
make_server("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application()).serve_forever()
