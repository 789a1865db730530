"""The routes of test_form_keys.py that take a form from both users and guests."""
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


def deploy(request):
    """Goes on to the next version of the route, which keeps the store."""
    versions.pop(0)
    return HttpResponse()


versions = [eval(f"idempotent(contract='double-submit', {options})", {"idempotent": idempotent})(order) for options in os.environ["OPTIONS"].split(";")]
urlpatterns = [path("sign-in", sign_in), path("expire", expire), path("deploy", deploy), path("orders", lambda request: versions[0](request))]
make_server("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application()).serve_forever()
