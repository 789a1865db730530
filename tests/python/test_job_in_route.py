"""The manual's job inside a repeatable route of FastAPI, in a project that has the manual's tests."""

import os
import subprocess

import pytest

from harness.idem import idem
from harness.manual import find_recipes
from harness.postgres import Postgres
from harness.python_package import find_package, find_python

pytestmark = pytest.mark.release

RECIPES = find_recipes("python")

PROJECT = """
import pytest
from fastapi import Depends
from fastapi.testclient import TestClient
from sqlalchemy import Column, Integer, create_engine, exc
from sqlalchemy.orm import declarative_base, sessionmaker

DATABASE_URL, Base = os.environ["DATABASE_URL"], declarative_base()

class Ticket(Base):
    __tablename__, seat = "tickets", Column(Integer, primary_key=True)

class SeatTaken(Exception):
    pass

def sell_seat(db, seat, user):
    try:
        db.add(Ticket(seat=seat))
        db.flush()
    except exc.IntegrityError as error:
        raise SeatTaken from error
    return seat

def post(path, key):
    headers = {"Authorization": "Bearer alice", "Idempotency-Key": key}
    return TestClient(app, raise_server_exceptions=False).post(path, headers=headers).status_code
"""

IN_PRODUCTION = """
def test_a_unique_violation_is_a_refusal():
    assert [post("/seats/1", key) for key in "aabb"] == [200, 200, 409, 409]

def test_a_retry_with_a_new_argument_finishes():
    prices = [11, 10]

    @app.post("/priced")
    @idempotent(user=user_id, repeatable=True)
    def priced():
        book(2, prices.pop())
        assert not prices

    assert [post("/priced", "c") for _ in range(2)] == [500, 200]

@pytest.mark.parametrize("status, headers", [(403, None), (429, {"Idempotency-Outcome": "not-executed"})])
def test_a_quotas_refusal_is_not_replayed(status, headers):
    @app.post(f"/{status}")
    @idempotent(user=user_id, repeatable=True)
    def limited():
        try:
            book(1, 7)
        except SeatTaken:
            raise HTTPException(status, headers=headers)

    assert [post(f"/{status}", f"{status}-{key}") for key in "de"] == [status, status]
    with Session.begin() as db:
        db.delete(db.get(Ticket, 1))
    assert post(f"/{status}", f"{status}-d") == 200
"""

IN_TESTS = """
@pytest.mark.parametrize("turn", range(2))
def test_each_test_begins_anew(turn):
    assert [post("/seats/1", key) for key in "aab"] == [200, 200, 409]
    with Session() as db:
        assert db.query(Ticket).count() == 1

def test_in_a_transaction_that_is_rolled_back():
    with create_engine(DATABASE_URL).connect() as connection:
        connection.begin()
        JobSession.configure(bind=connection, join_transaction_mode="create_savepoint")
        assert [post("/seats/1", key) for key in "aab"] == [200, 200, 409]
        assert Session(bind=connection).query(Ticket).count() == 1
"""

ENGINE_SETTINGS = 'isolation_level="SERIALIZABLE", connect_args={"options": "-c search_path=shop"}'
WITH_SETTINGS = """
from sqlalchemy import event

def test_the_job_is_serializable():
    levels = []
    event.listen(Ticket, "after_insert", lambda _, connection, __: levels.append(connection.get_isolation_level()))
    assert [post("/seats/1", "a") for _ in range(2)] == [200, 200]
    assert levels == ["SERIALIZABLE"]
"""


@pytest.fixture
def server():
    server = Postgres()
    server.need("idem")
    server.sql("CREATE TABLE tickets (seat int PRIMARY KEY)")
    yield server
    server.stop()


def run_tests(directory, server, store, tests, recipe=RECIPES["fastapi-job"]):
    (directory / "test_shop.py").write_text(RECIPES["fastapi"] + PROJECT + recipe + tests)
    url = f"postgresql+psycopg://owner@/postgres?host={server.dir}&port={server.port}"
    environment = {**os.environ, "PYTHONPATH": find_package(), "DATABASE_URL": url, "IDEM_STORE_URI": store}
    subprocess.run([find_python("newest"), "-m", "pytest"], cwd=directory, env=environment, check=True, timeout=300)


def test_refusals_and_retries_leave_no_doubt(tmp_path, server):
    store = server.uri("idem") + "&timeout=10s"
    run_tests(tmp_path, server, store, IN_PRODUCTION)
    assert server.sql("SELECT seat FROM tickets ORDER BY seat").split() == ["1", "2"]
    assert idem("list", "--store", store, "--state", "in_doubt", "--json") == ""


def test_the_job_keeps_the_engines_search_path_and_isolation_level(tmp_path, server):
    server.sql("CREATE SCHEMA shop CREATE TABLE tickets (seat int PRIMARY KEY)")
    recipe = RECIPES["fastapi-job"].replace("(DATABASE_URL)", f"(DATABASE_URL, {ENGINE_SETTINGS})", 1)
    run_tests(tmp_path, server, server.uri("idem") + "&timeout=10s", WITH_SETTINGS, recipe)
    assert server.sql("SELECT seat FROM shop.tickets") == "1"


def test_the_manuals_tests_leave_the_real_database_alone(tmp_path, server):
    run_tests(tmp_path, server, "memory:", RECIPES["fastapi-job-test"] + IN_TESTS)
    assert server.sql("SELECT count(*) FROM tickets") == "0"
