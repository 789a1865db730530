"""A handler cannot commit its work without the response, and can still do all else with its transaction."""
import contextlib
import uuid

import pytest

from drivers import ALCHEMY, ALL, INSERT, NODE, OPTIONAL_GUARD, PDO, PSYCOPG
from harness.wait import wait_until
from shop import case, connect, services

pytestmark = pytest.mark.release

EARLY = "must not commit"


def cases(**names):
    return pytest.mark.parametrize("name, do", [case(name, do) for do in names for name in names[do]])


def assert_committed_once(shop, **arguments):
    shop.key = str(uuid.uuid4())
    first, again = (shop.post("/echo", b"paid", **arguments) for _ in range(2))
    assert (first.status, first.body, again.replayed) == (201, b"paid", True)
    assert shop.database.column("SELECT amount FROM charges") == [10]


# "sql" runs COMMIT; "below" commits by a layer below the usual one; "caught", "batch", "loop" and "forgotten" go on after the error.
@cases(sql=ALL, commit=(*PSYCOPG, *PDO, "orm-knex", "orm-sequelize", "java-jdbc", "go-pq"),
       below=(*ALCHEMY, *PSYCOPG, "django-plain", "java-jdbc"), connection=ALCHEMY, batch=NODE,
       undone=NODE, preamble=PSYCOPG, hidden=("flask-psycopg2",),
       loop=("flask-psycopg2",), forgotten=PSYCOPG, recommit=PSYCOPG, factory=("flask-psycopg2",),
       caught=[name for name in ALL if name != "java-jdbc"], autocommit=("java-jdbc", "fastapi-psycopg2", "fastapi-asyncpg"))
def test_an_early_commit_commits_nothing(shop, do):
    options = {"guard": 1} if shop.name in OPTIONAL_GUARD or do == "factory" else {}
    assert [shop.post("/echo", do=do, **options).status for _ in range(2)] == [500, 500]
    shop.database.wait_for_service()
    assert shop.database.charges() == []
    if do not in ("caught", "autocommit", "hidden"):
        shop.wait_for_log(EARLY)
    assert_committed_once(shop, **options)


@services(*OPTIONAL_GUARD)
def test_without_the_guard_an_early_commit_is_not_repeated(shop):
    first, again = (shop.post("/echo", do="commit") for _ in range(2))
    assert (first.status, again.status, again.replayed, len(shop.database.charges())) == (500, 500, True, 1)
    shop.wait_for_log(EARLY)


@services(*OPTIONAL_GUARD)
def test_without_the_guard_a_failure_after_a_commit_is_reported(shop):
    assert shop.post("/echo", do="commit", status=503).status == 503
    shop.wait_for_log("commit-unguarded")


@services(*ALL, but=(*OPTIONAL_GUARD, "fastapi-asyncpg"))  # asyncpg takes one statement at a time.
@pytest.mark.parametrize("script", [f"LOCK TABLE charges; {INSERT}; COMMIT", f"SAVEPOINT a|{INSERT}|ROLLBACK TO a|{INSERT}|COMMIT"],
                         ids=["in one text", "after a savepoint"])
def test_the_guard_is_there_whatever_comes_first(shop, script):
    assert shop.post("/echo", do="script", sql=script).status == 500 and shop.database.charges() == []
    shop.wait_for_log(EARLY)


@services(*ALL)
def test_a_handler_that_locks_a_table_sees_what_was_committed_before(shop):
    script = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ|SAVEPOINT a|LOCK TABLE charges|UPDATE charges SET amount = 2"
    with contextlib.closing(connect(shop.database, "service")) as other:
        other.cursor().execute(INSERT)
        with shop.send("/echo", do="script", sql=script) as client:
            wait_until(lambda: shop.database.column("SELECT 1 FROM pg_locks WHERE NOT granted"), 60, "the handler's LOCK TABLE")
            other.commit()
            assert client.read().status == 201
    assert shop.database.column("SELECT amount FROM charges ORDER BY id") == [2, 10]


@services("orm")
@pytest.mark.parametrize("do", ["nested", "deeper", "siblings", "manual", "serializable", "weak", "background", "report", "reading"])
def test_a_nested_transaction_joins_that_of_the_handler(shop, do):
    assert shop.post("/echo", do=do, status=500, guard=1).status == 500 and shop.database.charges() == []
    assert_committed_once(shop, do=do, guard=1)
    assert shop.database.column("SELECT isolation FROM charges") == ["serializable" if do == "serializable" else "read committed"]
    # The record is the helper's: that of the gateway would have the name as Express sends it.
    assert ("x-powered-by", "Express") in shop.post("/echo", b"paid", do=do, guard=1).headers


@services("go")
def test_the_end_of_another_transaction_is_an_ordinary_error(shop):
    assert [(response.status, response.replayed) for response in (shop.post("/echo", do="other") for _ in range(2))] == [(500, False)] * 2


@services("orm")
def test_a_transaction_may_ask_to_stay_apart(shop):
    assert shop.post("/echo", do="apart", status=500, guard=1).status == 500 and len(shop.database.charges()) == 1


@services("orm")
def test_without_the_guard_a_nested_transaction_stays_apart_with_a_warning(shop):
    assert shop.post("/echo", do="nested", status=500).status == 500 and len(shop.database.charges()) == 1
    shop.wait_for_log("pass { guard: true }")


@cases(savepoint=ALL, undone=("flask-psycopg",), unseen=("flask-psycopg2",), again=(*ALCHEMY, *PSYCOPG, *PDO, *NODE, "java-jdbc"))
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
    assert shop.post("/echo", do="sql", guard=1).status == 500 and shop.database.charges() == []
    assert_committed_once(shop, do="savepoint", guard=1)
    with contextlib.ExitStack() as others:
        for _ in range(pooler.size):
            cursor = others.enter_context(contextlib.closing(connect(pooler, "service"))).cursor()
            cursor.execute("SELECT name FROM pg_cursors")
            assert cursor.fetchall() == []
