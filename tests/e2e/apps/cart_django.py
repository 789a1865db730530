"""A cart in Django, whose orders, receipts and exports wait at the tally.

SESSION says what an order does with the session: "keeps", "renews" or "clears" it, or "rewrites" a session that is all in its cookie.
An order that keeps the session sets no other cookie either. Any other also puts its thanks into a cookie.
"""
import os
import urllib.request

from django.conf import settings
from django.contrib import messages
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect
from django.middleware.csrf import get_token
from django.urls import path

SESSION = os.environ["SESSION"]

settings.configure(SECRET_KEY="for tests", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"],
                   SESSION_ENGINE="django.contrib.sessions.backends." + ("signed_cookies" if SESSION == "rewrites" else "cache"),
                   MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware",
                               "django.middleware.common.CommonMiddleware", "django.contrib.messages.middleware.MessageMiddleware"])


def visit_tally(name, script=""):
    with urllib.request.urlopen(f"{os.environ['TALLY']}/{name}?gate={name}&{script}") as answer:
        return answer.read()


def render_form(request, action):
    return HttpResponse(f"<form method=post action={action}><button>Send</button><input type=hidden name=cart value=7>"
                        f'<input type=hidden name=csrfmiddlewaretoken value="{get_token(request)}"></form>')


def item(request):
    return render_form(request, "/items")


def items(request):
    request.session["items"] = 1
    return HttpResponseRedirect("/cart")


def cart(request):
    return render_form(request, "/orders")


def orders(request):
    visit_tally("order")
    request.session["items"] = 0
    if SESSION == "renews":
        request.session.cycle_key()
    elif SESSION == "clears":
        request.session.flush()
    if SESSION != "keeps":
        messages.success(request, "Thank you")
    return HttpResponseRedirect("/receipt")


def receipt(request):
    visit_tally("receipt")
    return HttpResponse(f"<h1>{' '.join(map(str, messages.get_messages(request)))}: {request.session.get('items', 0)} in the cart</h1>")


def exports(request):
    return HttpResponse(visit_tally("export", "len=2097152"), headers={"Content-Disposition": "attachment; filename=export.bin"})


def whoami(request):
    """Whoever has a session counts as signed in."""
    return HttpResponse(headers={"X-Account": "ann"}) if "items" in request.session else HttpResponse(status=401)


urlpatterns = [path(view.__name__, view) for view in (item, items, cart, orders, receipt, exports, whoami)]
run("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application(), threading=True)
