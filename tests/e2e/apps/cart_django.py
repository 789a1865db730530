"""A guest's cart in Django, with its session and its notices in cookies. Orders and receipts wait at the tally."""
import os
import urllib.request

from django.conf import settings
from django.contrib import messages
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect
from django.middleware.csrf import get_token
from django.urls import path

settings.configure(SECRET_KEY="for tests", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"],
                   SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
                   MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware",
                               "django.middleware.common.CommonMiddleware", "django.contrib.messages.middleware.MessageMiddleware"])


def visit_tally(name):
    urllib.request.urlopen(f"{os.environ['TALLY']}/{name}?gate={name}").close()


def cart(request):
    request.session["items"] = 2
    return HttpResponse(f'<form method=post action="/orders?{request.GET.urlencode()}"><button>Order</button>'
                        f'<input type=hidden name=csrfmiddlewaretoken value="{get_token(request)}"></form>')


def orders(request):
    visit_tally("order")
    request.session["items"] = 0
    messages.success(request, "Thank you")
    return HttpResponseRedirect("/receipt")


def receipt(request):
    visit_tally("receipt")
    return HttpResponse(f"<h1>{' '.join(map(str, messages.get_messages(request)))}: {request.session['items']} in the cart</h1>")


urlpatterns = [path("", cart), path("orders", orders), path("receipt", receipt)]
run("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application(), threading=True)
