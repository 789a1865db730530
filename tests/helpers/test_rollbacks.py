"""No helper records a success for work that its handler has rolled back.

After its charge, /echo takes the steps of ?then=, with "|" between them: SQL, "try SQL" whose error it swallows, or a call of
the driver or session, such as "rollback()".
"""
import pytest

from shop import services
from test_commits import ALCHEMY, ALL, INSERT, NODE, PDO, PSYCOPG

CAUSE = ("its work is rolled back", "must answer with an error after a rollback")
WAYS = ["ROLLBACK", "ABORT", "/* undo */ ROLLBACK", "ROLLBACK AND CHAIN", "ROLLBACK AND CHAIN|SELECT 1", "try SELECT 1 / 0|ROLLBACK"]


def answers(shop, then, **arguments):
    """The status of a request and of its retry, and the amounts that they have charged."""
    shop.begin_story()
    statuses = [shop.post("/echo", then=then, **arguments).status for _ in range(2)]
    shop.database.wait_for_service()
    return statuses, shop.database.column("SELECT amount FROM charges ORDER BY id")


def ways(name):
    yield from WAYS
    if name != "fastapi-asyncpg":  # It takes one statement at a time.
        yield from ("ROLLBACK; BEGIN", "SELECT 1; ROLLBACK")
    if not name.startswith("orm"):  # They refuse each later query in their own words.
        yield from ("rollback()", "try SELECT 1 / 0|rollback()")
    if name not in ("orm-knex", "orm-sequelize", "go-pq", "django-plain"):
        yield "rollback()|SELECT 1"
    if name in ALCHEMY:
        yield from ("SELECT 1|rollback()", "close()", "SELECT 1|close()", "rollback()|add()|rollback()")
    if name in PDO:
        yield "rollback()|begin()"


@services(*ALL)
@pytest.mark.parametrize("options", [{}, {"guard": 1}, {"do": "savepoint"}], ids=["plain", "guard", "after a savepoint"])
def test_a_success_after_a_rollback_gets_500_and_the_log_says_why(shop, options):
    def outcome(then):
        return *answers(shop, then, **options), any(cause in shop.log() for cause in CAUSE)

    assert {then: found for then in ways(shop.name) if (found := outcome(then)) != ([500, 500], [], True)} == {}


@services(*ALL)
def test_a_success_after_a_swallowed_error_gets_500(shop):
    assert answers(shop, "try SELECT 1 / 0") == ([500, 500], [])


@services(*ALL, but=PDO)  # PHP records the 500.
def test_the_retry_of_a_refused_success_is_executed(shop):
    assert answers(shop, "rollback()", guard=1) == ([500, 500], [])
    assert not shop.post("/echo", then="rollback()", guard=1).replayed


@services(*ALL)
def test_a_success_stands_after_a_rollback_to_a_savepoint(shop):
    assert answers(shop, "SAVEPOINT b|try SELECT 1 / 0|ROLLBACK TO b") == ([201, 201], [10])


@services(*ALCHEMY)
def test_objects_that_are_added_after_a_rollback_count_as_work(shop):
    assert answers(shop, "SELECT 1|rollback()|add()") == ([201, 201], [10])


@services(*PSYCOPG, *NODE)
def test_work_after_a_rollback_in_sql_is_committed_with_its_response(shop):
    steps = f"SELECT 1; ROLLBACK|{INSERT}"
    assert answers(shop, steps) == ([201, 201], [1])
    assert answers(shop, steps, status=500) == ([500, 500], [])
