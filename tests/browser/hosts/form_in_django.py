"""The form of test_form_keys.py. It shows its errors with status 200, as Django's views do."""
import itertools
import json
import os
from wsgiref.simple_server import make_server

from django import forms
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.shortcuts import redirect
from django.template import engines
from django.urls import path
from idem_middleware.django import idempotent

runs = itertools.count(1)
settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], INSTALLED_APPS=["idem_middleware.django"], IDEM={"store": "memory:"},
    MIDDLEWARE=["idem_middleware.django.middleware"],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates",
                "OPTIONS": {"context_processors": ["django.template.context_processors.request"]}}])


class Bill(forms.Form):
    amount = forms.IntegerField()


@idempotent(contract="double-submit", user=lambda request: 7, ignore=["/csrfmiddlewaretoken"], answers=json.loads(os.environ["ANSWERS"]))
def pay(request):
    form = Bill(request.POST or None)
    if form.is_valid():
        return redirect(f"/thanks?done={request.POST['idempotency_key']}&run={next(runs)}")
    page = engines["django"].from_string(os.environ["TEMPLATE"])
    return HttpResponse(page.render({"errors": form.errors}, request), headers={"Cache-Control": os.environ["CACHING"]})


urlpatterns = [path("bills", pay)]
make_server("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application()).serve_forever()
