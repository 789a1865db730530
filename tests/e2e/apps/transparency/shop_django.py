"""The shop of serve/shops.py in Django. It adds a slash with 301, and sends guests to the login with 302."""
import json
import os
import pathlib
import types

import jwt
from django import forms
from django.conf import settings
from django.contrib.auth.decorators import login_required
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.urls import path
from django.views.decorators.http import etag, require_http_methods

settings.configure(
    SECRET_KEY=os.environ["SECRET"], ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, LOGIN_URL="/login",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    MIDDLEWARE=["django.middleware.gzip.GZipMiddleware", "django.middleware.common.CommonMiddleware", f"{__name__}.authenticate"])


class Order(forms.Form):
    amount = forms.IntegerField(min_value=1, required=False)


def authenticate(get_response):
    def middleware(request):
        token = request.headers.get("Authorization", "").removeprefix("Bearer ")
        try:
            name = jwt.decode(token, settings.SECRET_KEY, ["HS256"])["sub"]
        except jwt.InvalidTokenError:
            name = None
        request.user = types.SimpleNamespace(name=name, is_authenticated=name is not None)
        return get_response(request)

    return middleware


def redirect(status, location):
    return HttpResponse(status=status, headers={"Location": location})


@require_http_methods(["POST", "PUT", "PATCH", "DELETE"])
@etag(lambda request: "new")
def order(request):
    if not request.user.is_authenticated:
        return HttpResponse(status=401, headers={"WWW-Authenticate": "Bearer"})
    form = Order(json.loads(request.body or "{}"))
    if not form.is_valid():
        return JsonResponse(form.errors, status=request.GET.get("error", 422))
    if pathlib.Path("limited").exists():
        return HttpResponse(status=request.GET.get("error", 429), headers={"Retry-After": "1"})
    effect = f"{request.user.name} {request.method} {form.cleaned_data['amount']}"
    with open("ledger", "a", encoding="utf-8") as ledger:
        print(effect, file=ledger)
    if "then" in request.GET:
        return redirect(int(request.GET["then"]), "/receipt")
    return JsonResponse({"effect": effect, "text": "x" * int(request.GET.get("size", 0))}, status=201)


def moved(request, status, rest):
    return redirect(status, request.get_full_path().removeprefix(f"/moved/{status}"))


def pay(request, status):
    return redirect(status, f"/refresh?status={status}") if pathlib.Path("stale").exists() else order(request)


def refresh(request):
    pathlib.Path("stale").unlink(missing_ok=True)
    return redirect(int(request.GET["status"]), f"/pay/{request.GET['status']}")


def again(request):
    if not pathlib.Path("stale").exists():
        return order(request)
    pathlib.Path("stale").unlink()
    return redirect(302, request.path)


@login_required
def me(request):
    return JsonResponse({"id": request.user.name})


def page(request):
    return HttpResponse(request.path)


urlpatterns = [
    path("orders/", order),
    path("account/", login_required(order)),
    path("moved/<int:status>/<path:rest>", moved),
    path("pay/<int:status>", pay),
    path("refresh", refresh),
    path("again", again),
    path("me", me),
    path("login", page),
    path("receipt", page),
]
application = get_wsgi_application()
