"""A success is refused if a rollback has lost the handler's writes, and only then.

/echo takes the steps of ?then=, with "|" between them: SQL, "try SQL" whose error it swallows, or a call of the driver or session,
such as "rollback()". "elsewhere()" commits a charge on another connection, and "unseen()" makes one that the helper cannot see.
"""
import pytest

from drivers import ALCHEMY, ALL, INSERT, NODE, OPTIONAL_GUARD, PDO, PSYCOPG
from shop import services

pytestmark = pytest.mark.release

GO_ON = (*ALCHEMY, *PSYCOPG, "node-pg", "java-jdbc")  # Their handlers may go on after rollback().
FAIL = "try INSERT INTO charges (amount) VALUES (1 / 0)"
NO_ROWS = "DELETE FROM charges WHERE amount = 7"
LOCK_ROWS = "SELECT 1 FROM accounts FOR UPDATE"


@pytest.fixture(scope="module", autouse=True)
def accounts(database):
    database.column("CREATE TABLE IF NOT EXISTS accounts AS SELECT 1 AS id; GRANT ALL ON accounts TO service")


def outcome(shop, then, **arguments):
    """The status of a request and of its retry, and the number of charges."""
    shop.begin_story()
    statuses = [shop.post("/echo", do="steps", then=then, **arguments).status for _ in range(2)]
    shop.database.wait_for_service()
    return *statuses, len(shop.database.charges())


def assert_outcome(shop, expected, ways, **arguments):
    assert {then: found for then in ways if (found := outcome(shop, then, **arguments)) != expected} == {}


@services(*GO_ON)
@pytest.mark.parametrize("options", [{}, {"guard": 1}], ids=["plain", "guard"])
def test_a_success_for_lost_writes_gets_500_and_the_log_says_why(shop, options):
    ways = [f"{INSERT}|{rest}" for rest in ("rollback()", f"{FAIL}|rollback()", "rollback()|SELECT 1", f"rollback()|{LOCK_ROWS}",
                                            f"rollback()|SAVEPOINT a|{INSERT}|ROLLBACK TO a", f"rollback()|{INSERT}|rollback()")]
    if shop.name in ALCHEMY:
        ways += [f"{INSERT}|close()", "add()|rollback()", "add()|close()", "SELECT 1|add()|rollback()"]
    if shop.name == "node-pg":
        ways += [f"{INSERT}|unawaited ROLLBACK"]
    for then in ways:
        assert outcome(shop, then, **options) == (500, 500, 0), then
        shop.wait_for_log("its work is rolled back")
        assert not shop.post("/echo", do="steps", then=then, **options).replayed, "nothing was done, so a retry may try again"


@services(*ALL)
def test_a_success_for_writes_that_are_lost_in_sql_gets_500(shop):
    ways = ["ROLLBACK", "ABORT", "/* undo */ ROLLBACK", "ROLLBACK AND CHAIN", "ROLLBACK AND CHAIN|SELECT 1", f"{FAIL}|ROLLBACK", FAIL,
            "rollback()"]
    if shop.name != "fastapi-asyncpg":  # It takes one statement at a time.
        ways += ["ROLLBACK; BEGIN", "SELECT 1; ROLLBACK"]
    assert_outcome(shop, (500, 500, 0), [f"{INSERT}|{rest}" for rest in ways], guard=1)


@services(*GO_ON)
def test_a_success_stands_after_a_rollback_that_undid_no_write(shop):
    ways = [f"{first}|rollback()" for first in ("SELECT 1", LOCK_ROWS, NO_ROWS, FAIL)]
    ways += [f"{FAIL}|rollback()|SELECT 1", "SELECT 1|rollback()|SELECT pg_notify('jobs', 'x')", "RESET ALL|SELECT 1",
             f"rollback()|SET TRANSACTION ISOLATION LEVEL SERIALIZABLE|{NO_ROWS}"]
    if shop.name in ALCHEMY:
        ways += [f"rollback()|serializable()|{NO_ROWS}", "add_invalid()|rollback()|SELECT 1"]
    assert_outcome(shop, (201, 201, 0), ways)


@services(*GO_ON)
def test_a_success_stands_if_the_handler_writes_again(shop):
    ways = [INSERT, f"WITH made AS ({INSERT} RETURNING id) SELECT id FROM made", *(["add()"] if shop.name in ALCHEMY else [])]
    assert_outcome(shop, (201, 201, 1), [f"{INSERT}|rollback()|{again}" for again in ways])


@services(*ALL)
def test_a_success_stands_after_a_rollback_to_a_savepoint(shop):
    assert outcome(shop, f"{INSERT}|SAVEPOINT b|{INSERT}|{FAIL}|ROLLBACK TO b") == (201, 201, 1)
    assert outcome(shop, f"SAVEPOINT b|{INSERT}|ROLLBACK TO b") == (201, 201, 0)


@services(*GO_ON)
def test_work_on_another_connection_after_a_read_is_not_repeated(shop):
    assert outcome(shop, f"SELECT 1|{'close' if shop.name in ALCHEMY else 'rollback'}()|elsewhere()") == (201, 201, 1)


@services("flask", "fastapi-psycopg2")
def test_a_commit_that_the_guard_misses_is_not_repeated(shop):
    then = {"psycopg2": "SELECT 1|rollback()|unseen()|commit()", "psycopg": "SELECT 1|rollback()|in_autocommit()"}
    unguarded = "SET LOCAL statement_timeout = '1min'|unseen()|commit()"
    assert outcome(shop, unguarded if shop.name in ALCHEMY else then[shop.variant], guard=1) == (201, 201, 1)
    if shop.name in ALCHEMY:
        assert outcome(shop, "SELECT 1|raw_rollback()|unseen()|commit()") == (500, 500, 1)


@services(*ALL, but=(*OPTIONAL_GUARD, "fastapi-asyncpg"))
def test_a_write_in_one_text_with_a_rollback_is_not_repeated(shop):
    assert_outcome(shop, (201, 201, 1), [f"{first}ROLLBACK; {INSERT}{last}"
                                         for first in ("", "SELECT 1|", f"{INSERT}|") for last in ("", "|SELECT 1")])


@services(*PSYCOPG, *NODE)
def test_work_after_a_rollback_in_sql_is_committed_with_its_response(shop):
    steps = f"{INSERT}|SELECT 1; ROLLBACK|{INSERT}"
    assert outcome(shop, steps) == (201, 201, 1)
    assert outcome(shop, steps, status=500) == (500, 500, 0)


@services(*OPTIONAL_GUARD)
def test_without_the_guard_a_handler_may_commit_and_begin_again(shop):
    ways = ["COMMIT AND CHAIN", *(["commit()|begin()"] if shop.name in PDO else [])]
    assert_outcome(shop, (201, 201, 1), [f"{INSERT}|{rest}" for rest in ways])


@services(*ALL)
def test_a_success_needs_no_privilege_on_plpgsql(shop):
    shop.database.column("REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC")
    try:
        assert outcome(shop, INSERT, guard=1) == (201, 201, 1)
    finally:
        shop.database.column("GRANT USAGE ON LANGUAGE plpgsql TO PUBLIC")
