"""A Django application with sessions and CSRF protection, which demands HTTPS from its balancer."""
import json
import os
import time
from wsgiref.simple_server import make_server

from django.conf import settings
from django.contrib import auth
from django.contrib.auth.decorators import login_required
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt

settings.configure(
    SECRET_KEY="for tests", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"],
    SECURE_SSL_REDIRECT=True, SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"), SECURE_REDIRECT_EXEMPT=["^count$"],
    SESSION_COOKIE_SECURE=True, CSRF_COOKIE_SECURE=True,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"],
    MIDDLEWARE=["django.middleware.security.SecurityMiddleware", "django.contrib.sessions.middleware.SessionMiddleware",
                "django.middleware.common.CommonMiddleware", "django.middleware.csrf.CsrfViewMiddleware",
                "django.contrib.auth.middleware.AuthenticationMiddleware"])
refunds = []


@csrf_exempt
def login(request):
    auth.login(request, auth.get_user_model().objects.get_or_create(username=request.POST["user"])[0])
    return HttpResponse()


@login_required
def me(request):
    return JsonResponse({"id": request.user.pk})


@login_required
def refund(request, order):
    refunds.append(json.loads(request.body)["amount"])
    time.sleep(0.4)  # "idem check" needs time in which to race, and to hang up.
    return JsonResponse({"id": len(refunds), "order": order}, status=201)


urlpatterns = [path("login", login), path("me", me), path("orders/<int:order>/refunds", refund), path("count", lambda _: HttpResponse(len(refunds)))]
application = get_wsgi_application()
call_command("migrate", verbosity=0)
server = make_server("127.0.0.1", int(os.environ["PORT"]), application)
server.socket.listen(128)
server.serve_forever()
