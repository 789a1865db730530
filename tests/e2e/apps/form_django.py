"""A Django form with a CSRF token. Django shows a form's errors with the status 200."""
import os
import uuid
from wsgiref.simple_server import make_server

from django import forms
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.middleware.csrf import get_token
from django.urls import path

settings.configure(SECRET_KEY="for tests", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"],
                   MIDDLEWARE=["django.middleware.common.CommonMiddleware", "django.middleware.csrf.CsrfViewMiddleware"])


class Order(forms.Form):
    amount = forms.IntegerField()


def orders(request):
    if request.method == "GET":
        return HttpResponse(get_token(request))
    form = Order(request.POST)
    if not form.is_valid():
        return HttpResponse(form.errors.as_json(), headers={"Idempotency-Outcome": "refused"})
    return HttpResponse(str(uuid.uuid4()), status=201)


urlpatterns = [path("orders", orders)]
make_server("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application()).serve_forever()
