"""A guest's cart in Django, with its session and its notices in cookies. Its forms and receipts wait at the tally."""
import os
import urllib.request
import uuid

from django.conf import settings
from django.contrib import messages
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect
from django.middleware.csrf import get_token
from django.urls import path
from django.views.decorators.csrf import csrf_exempt

settings.configure(SECRET_KEY="for tests", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"],
                   SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
                   MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware",
                               "django.middleware.common.CommonMiddleware", "django.contrib.messages.middleware.MessageMiddleware"])


def visit_tally(name, script=""):
    with urllib.request.urlopen(f"{os.environ['TALLY']}/{name}?gate={name}&{script}") as answer:
        return answer.read()


def item(request):
    """Sets no cookie, so a guest has no session until it adds the item."""
    return HttpResponse("<form method=post action=/items><button>Add</button></form>", headers={"Cache-Control": "private"})


@csrf_exempt
def items(request):
    visit_tally("add")
    request.session.setdefault("cart", uuid.uuid4().hex)
    request.session["items"] = request.session.get("items", 0) + 1
    return HttpResponseRedirect("/added")


def added(request):
    return HttpResponse(f"<h1>{request.session['items']} in the cart</h1><p>{request.session['cart']}</p>")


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


def exports(request):
    return HttpResponse(visit_tally("export", "len=2097152"), headers={"Content-Disposition": "attachment; filename=export.bin"})


urlpatterns = [path("", cart), *(path(view.__name__, view) for view in (item, items, added, orders, receipt, exports))]
run("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application(), threading=True)
