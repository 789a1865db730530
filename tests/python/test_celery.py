"""Tasks of Celery, with real workers and Redis as their broker."""

import os

import pytest

from harness.postgres import postgres
from harness.python_jobs import run_python
from harness.redis import Redis

pytestmark = pytest.mark.release


@pytest.fixture
def broker():
    server = Redis()
    yield f"redis://127.0.0.1:{server.port}"
    server.stop()


@pytest.mark.parametrize("versions", ["newest", "oldest"])
@pytest.mark.parametrize("pool, store", [("prefork", "redis"), ("threads", "redis"), ("eager", "memory"),
                                         ("prefork", "sqlite")])
def test_tasks_run_once(pool, uri, broker, versions):
    run_python("-m", "with_celery", versions=versions, STORE=uri, BROKER=broker, POOL=pool)


@pytest.mark.parametrize("store, versions", [("redis", "newest"), pytest.param("postgres", "oldest", marks=pytest.mark.sweep)])
def test_the_manuals_tasks_finish_or_show_their_error(uri, broker, versions):
    run_python("-m", "first_tasks", versions=versions, STORE=uri, BROKER=broker, POOL="prefork", DATABASE="sqlite://", TABLE="unused")


@pytest.mark.parametrize("versions", ["newest", pytest.param("oldest", marks=pytest.mark.sweep)])
def test_400_jobs_leave_400_rows_under_kills(broker, key, versions):
    name = "s" + key[:8]
    postgres().need(name)
    database = f"postgresql+psycopg://owner@127.0.0.1:{postgres().port}/postgres"
    store, seed = f"{database}?schema={name}&timeout=10s", os.environ.get("IDEM_TEST_SEED", "1")
    run_python("-m", "killed", versions=versions, STORE=store, BROKER=broker, POOL="prefork", DATABASE=database, TABLE=name, SEED=seed)
