"""A handler cannot commit its work without the response, and can still do all else with its transaction."""
import contextlib
import uuid

import pytest

from shop import case, connect, services

EARLY = "must not commit"
ALCHEMY = ("flask-sqlalchemy", "fastapi-psycopg2", "fastapi-asyncpg")
PSYCOPG = ("flask-psycopg2", "flask-psycopg")
PDO = ("php-native", "php-emulated", "php-symfony")
NODE = ("node-pg", "orm-knex", "orm-sequelize")
ALL = (*ALCHEMY, *PSYCOPG, *PDO, *NODE, "django-plain", "java-jdbc", "go-pq")


def cases(**names):
    return pytest.mark.parametrize("name, do", [case(name, do) for do in names for name in names[do]])


def assert_committed_once(shop, **arguments):
    shop.key = str(uuid.uuid4())
    first, again = (shop.post("/echo", b"paid", **arguments) for _ in range(2))
    assert (first.status, first.body, again.replayed) == (201, b"paid", True)
    assert shop.database.column("SELECT amount FROM charges") == [10]


# "sql" runs COMMIT; "below" commits by a layer below the usual one; "caught" and "script" go on after the error.
@cases(sql=ALL, commit=(*PSYCOPG, *PDO, "orm-knex", "orm-sequelize", "java-jdbc", "go-pq"),
       below=(*ALCHEMY, *PSYCOPG, "django-plain", "java-jdbc"), connection=ALCHEMY, script=NODE,
       caught=[name for name in ALL if name != "java-jdbc"], autocommit=("java-jdbc", "fastapi-psycopg2", "fastapi-asyncpg"))
def test_an_early_commit_commits_nothing(shop, do):
    assert [shop.post("/echo", do=do).status for _ in range(2)] == [500, 500]
    shop.database.wait_for_service()
    assert shop.database.charges() == []
    if do not in ("caught", "autocommit"):
        shop.wait_for_log(EARLY)
    assert_committed_once(shop)


@services("orm")
@pytest.mark.parametrize("do", ["nested", "deeper", "siblings", "manual"])
def test_a_nested_transaction_joins_that_of_the_handler(shop, do):
    assert shop.post("/echo", do=do, status=500).status == 500 and shop.database.charges() == []
    assert_committed_once(shop, do=do)


@cases(savepoint=ALL, again=(*ALCHEMY, *PSYCOPG, *PDO, "node-pg", "java-jdbc"))
def test_a_handler_may_roll_back_and_go_on(shop, do):
    assert_committed_once(shop, do=do)


@services(*ALL)
def test_a_handler_may_roll_back_and_refuse(shop):
    first, again = (shop.post("/echo", b"declined", do="rollback", status=402) for _ in range(2))
    assert (first.status, first.body, again.replayed, shop.database.charges()) == (402, b"declined", True, [])


@cases(isolation=ALL, set_session=("flask-psycopg2", "java-jdbc", "php-native"))
def test_a_handler_may_set_its_isolation_level(shop, do):
    assert_committed_once(shop, do=do)
    assert shop.database.column("SELECT isolation FROM charges") == ["serializable"]


@services(*ALL, but="fastapi-asyncpg")  # It names every statement, which needs PgBouncer 1.21.
def test_behind_pgbouncer_the_guard_holds_and_leaves_nothing(shop, pooler):
    shop.use(pooler)
    assert shop.post("/echo", do="sql").status == 500 and shop.database.charges() == []
    assert_committed_once(shop, do="savepoint")
    with contextlib.ExitStack() as others:
        for _ in range(pooler.size):
            cursor = others.enter_context(contextlib.closing(connect(pooler, "service"))).cursor()
            cursor.execute("SELECT name FROM pg_cursors")
            assert cursor.fetchall() == []
