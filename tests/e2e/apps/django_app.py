"""A Django application that renews the session with each charge."""
import os
import uuid
from wsgiref.simple_server import make_server

from django.conf import settings
from django.contrib import auth
from django.contrib.auth.decorators import login_required
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.urls import path

settings.configure(
    SECRET_KEY="for tests", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["gateway"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.common.CommonMiddleware",
                "django.contrib.auth.middleware.AuthenticationMiddleware"])


def login(request):
    auth.login(request, auth.get_user_model().objects.get_or_create(username=request.GET["user"])[0])
    return HttpResponse()


def charge(request):
    request.session.cycle_key()
    return HttpResponse(str(uuid.uuid4()), status=201)


@login_required
def me(request):
    return JsonResponse({"user": {"id": request.user.pk}})


# EXAMPLE whoami/django_view.py

urlpatterns = [path("login", login), path("charges", charge), path("api/me", me), path("whoami", globals()["whoami"])]
application = get_wsgi_application()
call_command("migrate", verbosity=0)
make_server("127.0.0.1", int(os.environ["PORT"]), application).serve_forever()
