"""The API of README.md in Django. This file is the settings, the URLs and the views."""

import json
import os
import time

import work
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, transaction
from django.http import HttpRequest, JsonResponse, StreamingHttpResponse
from django.urls import path
from work import DATABASE, STORE, Receipt, make_receipt

settings.configure(
    SECRET_KEY="bench", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__,
    INSTALLED_APPS=["idem_middleware.django"] if STORE else [],
    MIDDLEWARE=[*(["idem_middleware.django.middleware"] if STORE else []), "django.middleware.gzip.GZipMiddleware"],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "HOST": os.environ["PGHOST"], "USER": "owner", "NAME": "postgres",
                           "CONN_MAX_AGE": None}} if DATABASE else {},
    IDEM={"database": "default"} if DATABASE else {"store": STORE})
app = get_wsgi_application()
if STORE:
    from idem_middleware.django import get_idem, idempotent

    get_idem().start()
    once = get_idem().once
else:
    idempotent = once = work.leave_unguarded
job = work.make_job(once)


def log_in(request: HttpRequest) -> str:
    return request.headers["Authorization"]


def read_size(request: HttpRequest) -> int:
    """Parses the body too, as each of these views would."""
    json.loads(request.body)
    return int(request.GET.get("kb", 0))


@idempotent(user=log_in)
def order(request: HttpRequest) -> JsonResponse:
    return JsonResponse(make_receipt(read_size(request)))


@idempotent(user=log_in)
def stream(request: HttpRequest) -> StreamingHttpResponse:
    json.loads(request.body)
    return StreamingHttpResponse(work.make_events(int(request.GET["events"])), content_type="text/event-stream")


@idempotent(user=log_in)
def upload(request: HttpRequest) -> JsonResponse:
    request.FILES["file"].read()
    return JsonResponse(make_receipt())


@idempotent(user=log_in, wait="20s")
def slow(request: HttpRequest) -> JsonResponse:
    time.sleep(work.SLOW_SECONDS)
    return JsonResponse(make_receipt(read_size(request)))


@idempotent(contract="stripe-webhooks")
def hook(request: HttpRequest) -> JsonResponse:
    return JsonResponse(make_receipt(read_size(request)))


@idempotent(contract="double-submit", user=log_in)
def form(request: HttpRequest) -> JsonResponse:
    request.POST["cart"]
    return JsonResponse(make_receipt())


@idempotent(contract="checkout", key=lambda request: request.COOKIES["cart"])
def checkout(request: HttpRequest) -> JsonResponse:
    request.POST["cart"]
    return JsonResponse(make_receipt())


def run_job(request: HttpRequest) -> JsonResponse:
    return JsonResponse(job(request.headers["Idempotency-Key"], json.loads(request.body), int(request.GET["kb"])))


urlpatterns = [path("executions", lambda _request: JsonResponse(len(work.executions), safe=False)), path("orders", order), path("compressed", order),
               path("streams", stream), path("uploads", upload), path("slow", slow), path("hooks", hook), path("forms", form),
               path("checkouts", checkout), path("jobs", run_job)]

if DATABASE:
    def insert(kb: int) -> Receipt:
        with connection.cursor() as cursor:
            cursor.execute(work.INSERT)
        return make_receipt(kb)

    @(once("insert", key=lambda key: key, ttl="30d", transaction=True) if STORE else transaction.atomic)
    def job_with_transaction(key: str, order: object, kb: int) -> Receipt:
        return insert(kb)

    @(idempotent(user=log_in, transaction=True) if STORE else transaction.atomic)
    def view_with_transaction(request: HttpRequest) -> JsonResponse:
        return JsonResponse(insert(read_size(request)))

    def run_job_with_transaction(request: HttpRequest) -> JsonResponse:
        return JsonResponse(job_with_transaction(request.headers["Idempotency-Key"], json.loads(request.body), int(request.GET["kb"])))

    urlpatterns += [path("transactions", view_with_transaction), path("job-transactions", run_job_with_transaction)]
