"""The option transaction, and `idem check`, on real stores."""

import concurrent.futures
import contextlib
import os
import random
import signal
import sqlite3
import uuid

import pytest

from harness.check import ALICE, CHARGE, Report
from harness.outcomes import describe
from harness.postgres import Postgres
from harness.python_service import PythonService
from harness.wait import wait_until

pytestmark = pytest.mark.extra

forms = pytest.mark.parametrize("form", ["fastapi", "django", "flask", "fastapi-oldest", "django-oldest", "flask-oldest", "django-asgi"])


@pytest.fixture
def start(tmp_path):
    services = []

    def start_service(form, uri, options=(), **config):
        services.append(PythonService(tmp_path, form, uri, options={"defaults": "0.5", **dict(options)}, caller="user", **config))
        return services[-1].start()

    yield start_service
    for service in services:
        service.stop()
        print(service.said())


@pytest.fixture(scope="module")
def server():
    server = Postgres()
    server.need("idem")
    server.sql("CREATE TABLE rows (key text)")
    yield server
    server.stop()


@pytest.fixture
def start_on_postgres(server, start):
    def start_service(form, **options):
        database = f"postgresql+psycopg://owner@/postgres?host={server.dir}&port={server.port}"
        if form.startswith("django"):
            database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "owner", "HOST": server.dir, "PORT": server.port}
        return start(form, server.uri("idem") + "&timeout=10s", options, database=database)

    server.sql("TRUNCATE rows, idem.cells")
    return start_service


def play(service, script, key):
    return [describe(service.post(f"/transaction?row&{script}", key)) for _ in range(2)]


@forms
def test_work_is_committed_only_together_with_its_record(start_on_postgres, server, form):
    service = start_on_postgres(form)
    assert play(service, "status=201", "kept") == ["201", "201 replayed"]
    assert play(service, "raise", "raised") == ["500", "500"]
    assert play(service, "status=503", "failed") == ["503", "503"]
    assert play(service, "status=429&h=Idempotency-Outcome:not-executed", "refused") == ["429", "429"]
    assert server.sql("SELECT key FROM rows").split() == ["kept"]
    assert service.count() == 7


@pytest.mark.parametrize("form", ["fastapi", "django", "flask"])
def test_a_request_without_a_key_has_an_ordinary_transaction(start_on_postgres, server, form):
    service = start_on_postgres(form, required=False)
    assert play(service, "status=201", None) + play(service, "raise", None) == ["201", "201", "500", "500"]
    assert server.sql("SELECT count(*) FROM rows").strip() == "2"


@pytest.mark.parametrize("form", ["fastapi", "django", "flask"])
def test_on_the_memory_store_a_transaction_works_with_sqlite(start, tmp_path, form):
    path = str(tmp_path / "db.sqlite3")
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.execute("CREATE TABLE rows (key text)")
        service = start(form, "memory:", database={"ENGINE": "django.db.backends.sqlite3", "NAME": path} if form == "django" else f"sqlite:///{path}")
        assert play(service, "status=201", "kept") + play(service, "raise", "raised") == ["201", "201 replayed", "500", "500"]
        assert db.execute("SELECT key FROM rows").fetchall() == [("kept",)]


@pytest.mark.parametrize("form", ["fastapi", "django", pytest.param("flask", marks=pytest.mark.sweep)])
def test_400_requests_leave_400_rows_under_kills(start_on_postgres, server, form):
    service, chance = start_on_postgres(form, lease="1s"), random.Random(94)
    keys, broken = [str(uuid.uuid4()) for _ in range(400)], []

    def is_done(key):
        try:
            return service.post("/transaction?row", key).status == 201
        except OSError:
            broken.append(key)
            return False

    with concurrent.futures.ThreadPoolExecutor(8) as clients:
        results = [clients.submit(wait_until, lambda key=key: is_done(key), 120) for key in keys]
        for count in sorted(chance.sample(range(10, 380), 6)):
            wait_until(lambda count=count: service.count() >= count, 120)
            if workers := service.list_workers():
                os.kill(workers[0], signal.SIGKILL)
            elif form == "fastapi":
                service.stop()
                service.start()
        for result in results:
            result.result()
    assert sorted(server.sql("SELECT key FROM rows").split()) == sorted(keys)
    assert broken


@pytest.mark.parametrize(
    ("form", "store"), [("fastapi", "redis"), ("fastapi", "postgres"), ("django", "redis"), ("django-asgi", "postgres"), ("flask", "postgres")]
)
def test_idem_check_passes(start, form, uri):
    service = start(form, uri, workers=1 if form in ("fastapi", "django-asgi") else 2)
    count = f"wc -l < {service.directory}/ledger"
    (service.directory / "ledger").touch()
    report = Report(f"http://127.0.0.1:{service.port}/a", *ALICE, *CHARGE, "--other-caller", "Authorization: Bearer bob-token", count=count)
    assert report.json["verdict"] == "passed", report


@pytest.mark.parametrize(("form", "store"), [("fastapi", "redis"), ("flask", "postgres")])
def test_a_deploy_under_traffic_leaves_no_doubt(start, form, uri, key):
    old, new = start(form, uri), start(form, uri)
    with old.send("/a?gate", key) as client:
        wait_until(old.count)
        old.process.terminate()
        old.open()
        first = client.read()
    old.process.wait(30)
    retry = new.post("/a?gate", key)
    assert (retry.replayed, retry.body, new.count()) == (True, first.body, 0)


def test_several_workers_refuse_the_memory_store(start, key):
    service = start("flask", "memory:", workers=2)
    assert (service.post("/a", key).status, service.count()) == (500, 0)
    wait_until(lambda: "each process would have its own memory: store" in service.said())
