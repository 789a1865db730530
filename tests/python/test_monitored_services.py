"""Projects from their frameworks' templates, with the option prometheus and real servers."""

import contextlib
import os
import re
import subprocess
import time

import pytest

from harness.client import Http1, request
from harness.gateway import BUILD
from harness.job_workers import start_server
from harness.manual import find_recipes
from harness.ports import free_port
from harness.postgres import Postgres
from harness.prometheus import Prometheus
from harness.python_package import find_package, find_python, install
from harness.tools import Server
from harness.wait import wait_until

pytestmark = pytest.mark.release

RECIPES = find_recipes("python")


class Project:
    def __init__(self, python, home, **variables):
        self.python, self.home, self.port = python, home, free_port()
        self.environment = {**os.environ, "PYTHONPATH": find_package(), **variables}
        self.environment.pop("IDEM_CENSUS", None)  # The harness turns it off.

    def run(self, *words, **variables):
        return subprocess.check_output([self.python, "-m", *words], cwd=self.home, env=self.environment | variables, text=True, timeout=300)

    def append(self, path, text):
        with (self.home / path).open("a") as file:
            file.write(text)

    @contextlib.contextmanager
    def serve(self, *words):
        """Kills the server at the end."""
        server = Server([self.python, "-m", *words], self.port, cwd=self.home, env=self.environment)
        try:
            yield
        finally:
            server.stop()


DJANGO_SETTINGS = """
import os
INSTALLED_APPS += ["django_prometheus"]
MIDDLEWARE = ["idem_middleware.django.middleware", *MIDDLEWARE]
IDEM = {"store": os.environ["IDEM_STORE_URI"], "prometheus": True}
ALLOWED_HOSTS = ["*"]
"""
DJANGO_URLS = """
import os
from django.http import HttpResponse
from django.urls import include
from django.views.decorators.csrf import csrf_exempt
from idem_middleware.django import get_idem, idempotent

@csrf_exempt
@idempotent(user=lambda request: 7)
def charge(request):
    return HttpResponse(str(os.getpid()))

urlpatterns += [
    path("charges", charge),
    path("samples", lambda request: HttpResponse(" ".join(sample.name for sample in get_idem().metrics()))),
    path("", include("django_prometheus.urls")),
]
"""


@pytest.fixture
def redis_uri(request):
    return start_server("redis", request)[1].replace("=2s", "=20s")


def ask_each_worker(project, path, keys=(None, None, None), **more):
    """A silent connection occupies one of gunicorn's workers, so the last connection must speak first."""
    with contextlib.ExitStack() as stack:
        clients, responses = [stack.enter_context(Http1(project.port, timeout=120)) for _ in keys], []
        for client, key in zip(reversed(clients), keys, strict=True):
            client.send(path, key, **more)
            responses.append(client.read())
        return responses


def scrape_when_counted(project):
    """Returns each worker's lines, once all know the number of keys in doubt."""
    for _ in range(90):
        pages = [each.body.decode() for each in ask_each_worker(project, "/metrics", method="GET", body=b"")]
        if all("idempotency_keys" in page for page in pages):
            return [re.findall("^idempotency_.*", page, re.M) for page in pages]
        time.sleep(1)
    raise AssertionError(pages)


def test_each_of_three_workers_gives_django_prometheus_all_series(tmp_path, redis_uri):
    project = Project(find_python("oldest"), tmp_path, IDEM_STORE_URI=redis_uri, PROMETHEUS_MULTIPROC_DIR=str(tmp_path))
    project.run("django", "startproject", "shop", ".")
    project.append("shop/settings.py", DJANGO_SETTINGS)
    project.append("shop/urls.py", DJANGO_URLS)
    with project.serve("gunicorn", "shop.wsgi", "--workers=3", "--timeout=0", f"--bind=127.0.0.1:{project.port}"):
        assert all(b"idempotency_store_up" in each.body for each in ask_each_worker(project, "/metrics", method="GET", body=b""))
        assert len({each.body for each in ask_each_worker(project, "/charges", keys="abc")}) == 3
        assert all(each.replayed for each in ask_each_worker(project, "/charges", keys="abc"))
        scrapes = scrape_when_counted(project)
        counters = ["idempotency_requests_total"] * 5 + ["idempotency_unfinished_requests_total", "idempotency_keyless_requests_total"]
        expected = counters + request(project, "/samples", method="GET", body=b"").body.decode().split()
        for lines in scrapes:
            assert sorted(re.match(r"\w+", line)[0] for line in lines) == sorted(expected)
            assert {f'idempotency_requests_total{{result="{word}"}} 3.0' for word in ("executed", "replayed")} < set(lines)


# Each line for Idem begins with a plus. The short lease only lets the test end sooner.
FASTAPI_MAIN = """
import asyncio
import os

from fastapi import Depends, FastAPI
from sqlalchemy import text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
+from idem_middleware import Idem
+from idem_middleware.fastapi import idempotent, install

app = FastAPI()
sessions = async_sessionmaker(create_async_engine(os.environ["DATABASE_URL"]))
+idem = Idem(os.environ["IDEM_STORE_URI"], prometheus=True, lease="10s")
+install(app, idem)

async def get_db():
    async with sessions() as db:
        yield db

async def user_id():
    return 7

@app.post("/charges")
+@idempotent(user=user_id)
async def charge(seconds: int = 0, db=Depends(get_db)):
    number = await db.scalar(text("INSERT INTO charges DEFAULT VALUES RETURNING id"))
    await db.commit()
    await asyncio.sleep(seconds)
    return number

"""
FASTAPI_TEST = """
from fastapi.testclient import TestClient
from main import app

def test_a_retry_gets_the_same_charge():
    with TestClient(app) as client:
        assert [client.post("/charges", headers={"Idempotency-Key": "1"}).json() for _ in range(2)] == [1, 1]
"""


@pytest.fixture
def database():
    server = Postgres()
    yield server
    server.stop()


def add_migration(project, url):
    project.run("alembic", "init", "--template", "async", "migrations")
    settings = project.home / "alembic.ini"
    settings.write_text(re.sub("driver://.*", url, settings.read_text()))
    project.run("alembic", "revision", "--rev-id", "1", "--message", "idem")
    project.append("migrations/versions/1_idem.py", RECIPES["alembic"])
    project.append("migrations/versions/idem.sql", project.run("idem_middleware", "init", "--print", "--single-statement"))


def test_fifteen_lines_in_fastapi_let_prometheus_report_a_killed_workers_key(tmp_path, database):
    pasted = [line for line in (RECIPES["fastapi-metrics"] + RECIPES["alembic"]).splitlines() if line]
    assert FASTAPI_MAIN.count("\n+") + len(pasted) <= 15

    lists = (f"tests/python/requirements-{name}.txt" for name in ("newest", "alembic"))
    python = install(f"{BUILD}/python-tests/newest-alembic", *lists) + "/bin/python"
    url = f"postgresql+asyncpg://owner@127.0.0.1:{database.port}/postgres"
    project = Project(python, tmp_path, DATABASE_URL=url, IDEM_STORE_URI=f"{url}?timeout=5s")
    project.append("main.py", FASTAPI_MAIN.replace("\n+", "\n") + RECIPES["fastapi-metrics"])
    project.append("test_main.py", FASTAPI_TEST)
    database.sql("CREATE TABLE charges (id serial)")
    add_migration(project, url)
    project.run("alembic", "upgrade", "head")
    project.run("pytest", IDEM_STORE_URI="memory:")

    uvicorn = "uvicorn", "main:app", f"--port={project.port}"
    with Prometheus(project.port) as prometheus:
        with project.serve(*uvicorn), Http1(project.port) as client:
            client.send("/charges?seconds=600", "killed")
            wait_until(lambda: database.sql("SELECT count(*) FROM charges") == "2", 60)
            assert [request(project, "/charges", "order-1").body for _ in range(2)] == [b"3", b"3"]
            prometheus.wait_for('idempotency_requests_total{result="replayed"} == 1')
            assert "IdempotencyKeysInDoubt" not in prometheus.alerts()
        with project.serve(*uvicorn):
            prometheus.wait_for_alert("IdempotencyKeysInDoubt", 180)
            prometheus.wait_for('idempotency_keys{state="in_doubt"} == 1')
