"""The option transaction, and `idem check`, in Python and Go on real stores."""

import concurrent.futures
import contextlib
import os
import random
import signal
import sqlite3
import uuid

import pytest

from harness.check import ALICE, CHARGE, SLOW_ENOUGH, Report
from harness.go_service import GoService
from harness.outcomes import describe
from harness.postgres import Postgres
from harness.python_service import PythonService
from harness.wait import wait_until

pytestmark = pytest.mark.ci

FORMS = ["go", "fastapi", "fastapi-decorator", "django", "flask", "fastapi-oldest", "django-oldest", "flask-oldest", "django-asgi", "go-sql", "go-helper"]


@pytest.fixture
def start(tmp_path):
    services = []

    def start_service(form, uri, options=(), **config):
        kind = GoService if form.startswith("go") else PythonService
        if kind is GoService:
            config["driver"] = form.partition("-")[2] or "pgx"
        services.append(kind(tmp_path, form, uri, options=dict(options), caller="user", **config))
        return services[-1].start()

    yield start_service
    for service in services:
        service.stop()
        print(service.said())


@pytest.fixture(scope="module")
def server():
    server = Postgres()
    server.need("idem")
    server.need("other")
    server.sql("CREATE TABLE rows (key text)")
    yield server
    server.stop()


@pytest.fixture
def start_on_postgres(server, start):
    def start_service(form, schema="idem", store=None, **options):
        database = f"postgresql+psycopg://owner@/postgres?host={server.dir}&port={server.port}"
        if form.startswith("django"):
            database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "owner", "HOST": server.dir, "PORT": server.port}
        elif form.startswith("go"):
            database = f"host={server.dir} port={server.port} user=owner dbname=postgres"
        return start(form, store or server.uri(schema) + "&timeout=10s", options, database=database)

    server.sql("TRUNCATE rows, idem.cells, other.cells")
    return start_service


def post(service, *what, **more):
    """Go's server closes the connection after a panic."""
    try:
        return describe(service.post(*what, **more))
    except OSError:
        return "closed"


def play(service, script, key):
    return [post(service, f"/transaction?row&{script}", key) for _ in range(2)]


@pytest.mark.parametrize(("form", "schema"), [*((form, "idem") for form in FORMS), *((form, "other") for form in FORMS[:4])])
def test_work_is_committed_only_together_with_its_record(start_on_postgres, server, form, schema):
    service = start_on_postgres(form, schema)
    assert play(service, "status=201", "kept") == ["201", "201 replayed"]
    assert post(service, "/transaction?row&status=201", "kept", body=b"{ }") == "201 replayed"
    assert play(service, "raise", "raised") == ["500", "500"]
    assert play(service, "status=503", "failed") == ["503", "503"]
    assert play(service, "status=429&h=Idempotency-Outcome:not-executed", "refused") == ["429", "429"]
    assert post(service, "/transaction?row", None) == "400 key-missing"
    assert server.sql("SELECT key FROM rows").split() == ["kept"]
    assert server.sql(f"SELECT count(*) FROM {'idem' if schema == 'other' else 'other'}.cells") == "0"
    assert service.count() == 7


def test_a_panic_is_rolled_back_and_runs_again(start_on_postgres, server):
    service = start_on_postgres("go")
    assert play(service, "panic", "panicked") == ["closed", "closed"]
    assert (server.sql("SELECT count(*) FROM rows"), service.count()) == ("0", 2)


def test_a_rejected_webhook_is_rolled_back_and_runs_again(start_on_postgres, server):
    service = start_on_postgres("go", contract="github-webhooks")

    def deliver(status):
        return post(service, f"/transaction?status={status}", None, headers=[("X-GitHub-Delivery", "72d3162e-cc78-11e3-81ab-4c9367dc0958")])

    assert [deliver(400), deliver(400), server.sql("SELECT count(*) FROM rows")] == ["400", "400", "0"]
    assert [deliver(200), deliver(200)] == ["200", "200 replayed"]
    assert (server.sql("SELECT count(*) FROM rows"), service.count()) == ("1", 3)


@pytest.mark.parametrize("form", ["go", "go-helper", "fastapi", "django", "flask"])
@pytest.mark.parametrize("contract", ["double-submit", pytest.param("cloudevents", marks=pytest.mark.sweep)])
def test_the_memory_store_answers_and_commits_as_postgres_does(start_on_postgres, server, form, contract):
    statuses = [f"status={status}" for status in (201, 400, 403, 409, 429, 500, 503)]
    scripts = [*statuses, "raise", "status=403&h=Idempotency-Outcome:executed", "status=200&text=%7B%22status%22:%22RETRY%22%7D",
               "status=302&h=Location:/login"]
    catches = form not in ("fastapi", "django")  # Their applications lack this step. tests/helpers has it on PostgreSQL.
    if catches:
        scripts += ["caught&status=409", "caught&status=201"]
    options = {"window": "1m", "login_page": "/login"} if contract == "double-submit" else {}

    def tell(service, script, key):
        server.sql("TRUNCATE rows")
        event = [("Ce-Id", str(uuid.uuid4())), ("Ce-Source", "shop")]
        answers = [post(service, f"/transaction?row&{script}", key and str(uuid.uuid5(key, script)), headers=event) for _ in range(2)]
        return *answers, int(server.sql("SELECT count(*) FROM rows"))

    keys = [None, uuid.uuid4()] if contract == "double-submit" else [None]
    services = [start_on_postgres(form, store=store, contract=contract, **options) for store in (None, "memory:")]
    real, in_memory = ({(script, key): tell(service, script, key) for script in scripts for key in keys} for service in services)
    assert in_memory == real
    assert (real["status=201", None], real["status=403", None]) == (("201", "201 replayed", 1), ("403", "403", 0))
    if catches:
        assert (real["caught&status=409", None], real["caught&status=201", None]) == (("409", "409", 0), ("500", "500", 0))


@pytest.mark.parametrize("form", ["go", "fastapi", "django", "flask"])
def test_a_request_without_a_key_has_an_ordinary_transaction(start_on_postgres, server, form):
    service = start_on_postgres(form, required=False)
    assert play(service, "status=201", None) + play(service, "raise", None) == ["201", "201", "500", "500"]
    assert server.sql("SELECT count(*) FROM rows").strip() == "2"
    assert "has no claim" not in service.said()


@pytest.mark.parametrize("form", ["fastapi", "django", "flask"])
def test_on_the_memory_store_a_transaction_works_with_sqlite(start, tmp_path, form):
    path = str(tmp_path / "db.sqlite3")
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.execute("CREATE TABLE rows (key text)")
        service = start(form, "memory:", database={"ENGINE": "django.db.backends.sqlite3", "NAME": path} if form == "django" else f"sqlite:///{path}")
        assert play(service, "status=201", "kept") + play(service, "raise", "raised") == ["201", "201 replayed", "500", "500"]
        assert db.execute("SELECT key FROM rows").fetchall() == [("kept",)]


@pytest.mark.parametrize(("form", "path"), [
    ("go", "/transaction"), ("go-sql", "/job"), ("go", "/job-in-route"), ("fastapi", "/transaction"), ("django", "/transaction"),
    *(pytest.param(*row, marks=pytest.mark.sweep)
      for row in (("go", "/job"), ("go-sql", "/transaction"), ("go-helper", "/transaction"), ("flask", "/transaction")))])
def test_400_requests_or_jobs_leave_400_rows_under_kills(start_on_postgres, server, form, path):
    service, chance = start_on_postgres(form, lease="1s"), random.Random(94)
    keys, broken = [str(uuid.uuid4()) for _ in range(400)], []

    def is_done(key):
        try:
            return service.post(f"{path}?row", key).status == 201
        except OSError:
            broken.append(key)
            return False

    with concurrent.futures.ThreadPoolExecutor(8) as clients:
        results = [clients.submit(wait_until, lambda key=key: is_done(key), 120) for key in keys]
        for count in sorted(chance.sample(range(10, 380), 6)):
            wait_until(lambda count=count: service.count() >= count, 120)
            if form.startswith(("go", "fastapi")):
                service.stop()
                service.start()
            elif workers := service.list_workers():
                os.kill(workers[0], signal.SIGKILL)
        for result in results:
            result.result()
    assert sorted(server.sql("SELECT key FROM rows").split()) == sorted(keys)
    assert broken


@pytest.mark.parametrize(
    ("form", "store"),
    [("go", "redis"), ("go", "postgres"), ("fastapi", "redis"), ("fastapi", "postgres"),
     ("django", "redis"), ("django-asgi", "postgres"), ("flask", "postgres")]
)
def test_idem_check_passes(start, form, uri):
    service = start(form, uri, workers=2 if form in ("django", "flask") else 1)
    count = f"wc -l < {service.directory}/ledger"
    (service.directory / "ledger").touch()
    report = Report(f"http://127.0.0.1:{service.port}/a?{SLOW_ENOUGH}", *ALICE, *CHARGE, "--other-caller", "Authorization: Bearer bob-token", count=count)
    assert not {rule: report.evidence[rule] for rule in report.failed | report.untold}


@pytest.mark.parametrize(("form", "store"), [("fastapi", "redis"), ("flask", "postgres"), ("go", "redis"), ("go", "postgres")])
def test_a_deploy_under_traffic_leaves_no_doubt(start, form, uri, key):
    old, new = start(form, uri), start(form, uri)
    answers = {}

    def send_until_it_has_ended():
        while old.process.poll() is None:
            each = str(uuid.uuid4())
            answers[each] = post(old, "/a", each)

    with concurrent.futures.ThreadPoolExecutor(4) as clients, old.send("/a?gate", key) as waiting:
        with old.send("/a?gate", f"left-{key}"):
            wait_until(lambda: old.count() == 2)
        traffic = [clients.submit(send_until_it_has_ended) for _ in range(4)]
        try:
            wait_until(lambda: old.count() > 50, 60)
        finally:
            old.process.terminate()
            if form != "flask":  # gunicorn's worker keeps its socket open.
                wait_until(lambda: "closed" in list(answers.values()), 60)
            old.open()
        first = waiting.read()
        assert old.process.wait(30) == (-signal.SIGTERM if form == "fastapi" else 0)
    for each in traffic:
        each.result()
    retry = new.post("/a?gate", key)
    assert (retry.replayed, retry.body, post(new, "/a?gate", f"left-{key}"), new.count()) == (True, first.body, "201 replayed", 0)
    assert {post(new, "/a", each) for each, answer in answers.items() if answer == "201"} == {"201 replayed"}
    assert old.count() == 2 + list(answers.values()).count("201")


def test_several_workers_refuse_the_memory_store(start, key):
    service = start("flask", "memory:", workers=2)
    assert (service.post("/a", key).status, service.count()) == (500, 0)
    wait_until(lambda: "each process would have its own memory: store" in service.said())
