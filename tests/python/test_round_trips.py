"""How often a route or a job with one INSERT waits for PostgreSQL. Without Idem, that is three times.

Also how often it sends a large response there.
"""

import contextlib
import json
import os
import subprocess
import uuid

import pytest

from harness.gateway import ROOT
from harness.outcomes import describe
from harness.postgres import Pooler, Postgres
from harness.python_package import find_package, find_python
from harness.python_service import APP, PythonService
from harness.wire import CountingWire

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def server():
    server = Postgres()
    server.need("idem")
    server.sql("CREATE TABLE rows (key text UNIQUE INITIALLY DEFERRED)")
    yield server
    server.stop()


@contextlib.contextmanager
def serve(directory, form, store_port, port, **options):
    database = f"postgresql+psycopg://owner@127.0.0.1:{port}/postgres"
    if form.startswith("django"):
        address = {"NAME": "postgres", "USER": "owner", "HOST": "127.0.0.1", "PORT": port}
        database = {"ENGINE": "django.db.backends.postgresql", "CONN_MAX_AGE": None, "OPTIONS": options, **address}
    store = f"postgres://gateway@127.0.0.1:{store_port}/postgres?timeout=10s"
    service = PythonService(directory, form, store, caller="user", database=database, threads=1).start()
    try:
        yield service
    finally:
        service.stop()
        print(service.said())


@pytest.mark.parametrize(("form", "expected"), [("django", 9), ("flask", 9), ("fastapi", 9)])
def test_a_transaction_has_few_round_trips(tmp_path, server, form, expected):
    with contextlib.closing(CountingWire(server.port)) as wire, serve(tmp_path, form, wire.port, wire.port) as service:

        def post():
            assert service.post("/transaction?row", str(uuid.uuid4())).status == 201

        assert wire.count_trips(post) == expected


@pytest.mark.parametrize(("form", "options"), [("django", {}), ("django", {"server_side_binding": True}), ("django-oldest", {}), ("flask", {}), ("fastapi", {})])
def test_a_large_response_is_sent_only_to_commit_it_and_to_replace_that(tmp_path, request, server, key, form, options):
    size, pooler = 900_000, Pooler(server, "owner")
    request.addfinalizer(pooler.stop)
    with contextlib.closing(CountingWire(pooler.port)) as wire, serve(tmp_path, form, wire.port, wire.port, **options) as service:
        first, retry = (service.post(f"/transaction?row&len={size}", key) for _ in range(2))
        assert (describe(first), describe(retry), len(first.body)) == ("201", "201 replayed", size) and retry.body == first.body
        assert wire.count_copies(size) == 2


@pytest.mark.parametrize(("frameworks", "options"), [("newest", {"prepare_threshold": 0}), ("newest", {"prepare_threshold": 0, "server_side_binding": True}),
                                                     ("oldest", {}), ("django", {})])  # The last one has psycopg2.
def test_django_logs_and_wraps_the_statement_that_records_and_never_prepares_it(server, frameworks, options):
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "owner", "HOST": "127.0.0.1", "PORT": server.port, "OPTIONS": options}
    subprocess.run([find_python(frameworks), APP / "finish_in_django.py", json.dumps(database)], check=True,
                   env={**os.environ, "PYTHONPATH": f"{ROOT}/helpers/python"})


@pytest.mark.parametrize(("library", "expected"), [("django", 6), ("sqlalchemy", 8)])
def test_a_job_has_few_round_trips(server, library, expected):
    with contextlib.closing(CountingWire(server.port)) as wire:
        command = [find_python("newest"), APP / "insert_job.py", library, str(wire.port)]
        environment = {**os.environ, "PYTHONPATH": find_package()}
        with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as worker:

            def run_job():
                print(uuid.uuid4(), file=worker.stdin, flush=True)
                assert worker.stdout.readline() == "1\n"

            assert wire.count_trips(run_job) == expected


@pytest.mark.parametrize(("form", "options"), [("django-oldest", {}), ("django", {"server_side_binding": True})])
def test_behind_pgbouncer_a_failed_commit_leaves_no_record(tmp_path, request, server, key, form, options):
    pooler = Pooler(server, "owner", size=1)
    request.addfinalizer(pooler.stop)
    with serve(tmp_path, form, server.port, pooler.port, **options) as service:
        pooler.sql(f"INSERT INTO rows VALUES ('{key}')")
        assert describe(service.post("/transaction?row", key)) == "500"
        pooler.sql("DELETE FROM rows")
        assert [describe(service.post("/transaction?row", key)) for _ in range(2)] == ["201", "201 replayed"]
        assert pooler.sql("SELECT key FROM rows").split() == [key]


def test_an_idle_connection_of_django_shows_no_cookie(tmp_path, server, key):
    with serve(tmp_path, "django", server.port, server.port, application_name="shop") as service:
        assert describe(service.post("/transaction?row&h=Set-Cookie:session=secret", key)) == "201"
        assert server.sql("SELECT state, query FROM pg_stat_activity WHERE application_name = 'shop'") == "idle|COMMIT"
