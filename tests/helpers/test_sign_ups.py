"""In the packages for Python and Go, a sign-up that redirects to the login page keeps its row and its key."""
import contextlib
import sqlite3

import pytest

from harness.go_service import GoService
from harness.outcomes import describe
from harness.python_service import PythonService

pytestmark = pytest.mark.release
over_stores = pytest.mark.parametrize("store", ["postgres", "memory"])

RUNS, KEPT = ["302", "302"], ["302", "302 replayed"]


def describe_postgres(form, server):
    if form == "go":
        return f"host={server.dir} port={server.port} user=owner dbname=postgres"
    if form.startswith("django"):
        return {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "owner", "HOST": server.dir, "PORT": server.port}
    return f"postgresql+psycopg://owner@/postgres?host={server.dir}&port={server.port}"


@pytest.fixture
def start(tmp_path, database):
    def start_service(form, store, own_database=None):
        kind = GoService if form == "go" else PythonService
        service = kind(tmp_path, form, "memory:" if store == "memory" else database.uri("idem") + "&timeout=10s", caller="user",
                       options={"login_page": "/login", "required": False},
                       database=own_database or describe_postgres(form, database))
        stack.callback(service.start().stop)
        return service

    database.column("CREATE TABLE rows (key text); DELETE FROM idem.cells")
    with contextlib.ExitStack() as stack:
        yield start_service
    database.column("DROP TABLE rows")


def redirect(service, key, script=""):
    answers = [service.post(f"/transaction?status=302&h=Location:/login&{script}", key) for _ in range(2)]
    assert [answer.get("Idempotency-Outcome") for answer in answers] == [None, None]
    return list(map(describe, answers))


@over_stores
@pytest.mark.parametrize("form", ["fastapi", "django", "flask", "fastapi-oldest", "django-oldest", "flask-oldest", "go"])
def test_a_sign_up_runs_once_and_a_login_check_again(start, database, form, store):
    service = start(form, store)
    assert redirect(service, "sign-up", "row") == KEPT
    assert redirect(service, "undone", "row&h=Idempotency-Outcome:not-executed") == RUNS
    assert database.column("SELECT key FROM rows") == ["sign-up"]
    assert redirect(service, None, "row") == RUNS
    if form != "go":  # Its service always writes.
        assert redirect(service, "expired") == RUNS
    assert "rejection-committed" not in service.said()


@pytest.mark.parametrize("form", ["fastapi", "django", "flask"])
def test_the_same_holds_with_sqlite(start, tmp_path, form):
    path = str(tmp_path / "db.sqlite3")
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.execute("CREATE TABLE rows (key text)")
        service = start(form, "memory", {"ENGINE": "django.db.backends.sqlite3", "NAME": path} if form == "django" else f"sqlite:///{path}")
        assert (redirect(service, "sign-up", "row"), redirect(service, "expired")) == (KEPT, RUNS)
        assert db.execute("SELECT key FROM rows").fetchall() == [("sign-up",)]
