"""What every helper promises, told of each real service. shop.py describes their routes."""
import contextlib
import json

import pytest

from harness.gateway import freeze
from harness.wait import wait_until
from shop import OTHER_SCHEMA, case, connect, services

pytestmark = pytest.mark.release


def assert_charged_once(shop, response):
    assert response.status == 201 and response.get("Content-Type").startswith("application/json")
    again = shop.post()
    assert again.replayed and again.same_as(response)
    assert shop.database.charges() == [int(json.loads(response.body)["id"])]


def assert_rolled_back(shop, response, status=500):
    assert (response.status, response.all("Set-Cookie"), shop.database.charges()) == (status, [], [])


def cookies(response):
    return [field.split(";")[0].strip() for field in response.all("Set-Cookie")]


# The record


@services()
@pytest.mark.parametrize("do, body", [
    ("text", rb"C:\new \\ '%s' $1 ?"), ("text", "ü€😀".encode()), ("text", rb"\x41"), ("bytes", bytes(range(256)) * 400), ("bytes", b""),
], ids=["backslashes", "unicode", "like hex", "binary", "empty"])
def test_a_response_is_replayed_byte_for_byte(shop, do, body):
    first, again = (shop.post("/echo", body, do=do) for _ in range(2))
    assert (first.status, first.body, cookies(first), first.replayed) == (201, body, ["a=1", "b=2"], False)
    assert again.replayed and again.same_as(first)
    assert len(shop.database.charges()) == 1
    # One transaction has written both rows.
    assert shop.database.column(f'SELECT count(*) FROM charges, "{OTHER_SCHEMA}".cells WHERE charges.xmin = cells.xmin') == [1]


@services()
def test_a_returned_4xx_is_committed(shop):
    assert shop.post("/echo", status=402).status == 402
    assert shop.post("/echo", status=402).replayed and len(shop.database.charges()) == 1


@services()
def test_finish_records_in_a_transaction_of_the_service(shop):
    assert [shop.post("/finish").body for _ in range(2)] == [b"recorded"] * 2
    assert len(shop.database.charges()) == 1


@services()
def test_without_a_claim_the_same_answer_comes_with_a_warning(shop):
    recorded = shop.post("/echo")
    assert "no claim" not in shop.log()
    shop.key = None
    answer = shop.post("/echo")
    assert (answer.status, answer.body, cookies(answer)) == (201, recorded.body, ["a=1", "b=2"])
    assert answer.get("Content-Type") == recorded.get("Content-Type")
    assert len(shop.database.charges()) == 2
    shop.wait_for_log("the request has no claim")


@services("go")
def test_a_log_that_panics_at_that_warning_rolls_nothing_back(shop):
    shop.key = None
    assert shop.post("/broken-log", status=201).status == 201
    assert len(shop.database.charges()) == 1
    shop.wait_for_log("Idempotency-Claim (a dry run does not) (the log has panicked with a string)")


# Failures


@services()
@pytest.mark.parametrize("point", ["work", "finish", "commit"])
@pytest.mark.parametrize("fault", ["cancel", "disconnect"])
def test_after_an_unhandled_database_error_the_retry_charges_once(shop, point, fault):
    assert_rolled_back(shop, shop.post_held(point, getattr(shop, fault)))
    assert_charged_once(shop, shop.post())


@services()
def test_an_exception_rolls_back(shop):
    assert_rolled_back(shop, shop.post("/echo", do="raise"))
    shop.wait_for_log("as asked")


@services()
def test_a_5xx_rolls_back_and_is_sent(shop):
    for _ in range(2):
        response = shop.post("/echo", b"sorry", status=500)
        assert (response.status, response.body, response.replayed, shop.database.charges()) == (500, b"sorry", False, [])


@services()
def test_killed_before_the_commit_the_retry_charges_once(shop):
    assert_rolled_back(shop, shop.post_held("finish", lambda _: shop.kill()), 502)
    shop.use(shop.database)
    assert_charged_once(shop, shop.post())


@services()
def test_killed_after_the_commit_the_client_gets_the_record(shop):
    def commit_and_kill(_):
        freeze(shop.process.pid)
        shop.release()
        wait_until(shop.database.charges)
        shop.kill()

    assert_charged_once(shop, shop.post_held("commit", commit_and_kill))


def close_connections(shop):
    """Returns the first answer after that which is no 500. A pool may hand each closed connection out once."""
    pids = shop.database.column("SELECT pid FROM pg_stat_activity WHERE usename = 'service'")
    for pid in pids:
        shop.disconnect(pid)
    return next(response for _ in range(len(pids) + 1) if (response := shop.post()).status != 500)


@services()
def test_after_its_pool_was_closed_a_service_charges_once(shop):
    assert shop.post().status == 201
    shop.begin_story()
    assert_charged_once(shop, close_connections(shop))


@services()
def test_a_lost_claim_rolls_back(shop):
    response = shop.post_held("work", lambda _: shop.database.column("DELETE FROM idem.cells"))
    assert response.status in (409, 500) and shop.database.charges() == []
    shop.wait_for_log("the claim is lost")
    assert_charged_once(shop, shop.post())


# Mistakes


@services(but="go")  # Its Finish takes only a transaction.
def test_autocommit_is_refused(shop):
    assert_rolled_back(shop, shop.post("/finish", autocommit=1))
    shop.wait_for_log("in autocommit mode: ")


@services(but="java")  # Its Response takes only bytes.
def test_a_streamed_response_is_refused(shop):
    assert_rolled_back(shop, shop.post("/echo", do="stream"))
    shop.wait_for_log("a streamed response cannot be recorded")


@services()
def test_a_schema_name_cannot_change_the_statement(shop):
    assert_rolled_back(shop, shop.post("/echo", schema='postgres"."other'))
    shop.wait_for_log("is not a schema name")


@pytest.mark.parametrize("name, do, status, message", [
    case("flask-sqlalchemy", "commit", 500, "call flush() instead of commit()"),
    case("fastapi-psycopg2", "commit", 500, "call flush() instead of commit()"),
    case("django-plain", "commit", 500, "forbidden when an 'atomic' block is active"),
    case("node-pg", "flush", 500, "a streamed response"),
    case("node-pg", "file", 500, "a streamed response"),
    case("node-pg", "twice", 500, "answered twice"),
    case("node-pg", "parallel", 500, "as asked"),
    case("orm-knex", "parallel", 500, "as asked"),
    case("orm-sequelize", "parallel", 500, "as asked"),
    case("node-pg", "unawaited", 500, "division by zero"),
    case("orm-knex", "unawaited", 500, "division by zero"),
    case("orm-sequelize", "unawaited", 500, "division by zero"),
    case("orm-knex", "rollback", 500, "already complete"),
    case("flask-psycopg", "block", 500, "as asked"),
    case("php-symfony", "exit", 500, "return instead of exit"),
    case("go-pq", "panic", 502, "as asked"),
    case("php-native", "exit", 500, "return instead of exit"),
])
def test_a_common_mistake_commits_nothing(shop, do, status, message):
    assert_rolled_back(shop, shop.post("/echo", do=do), status)
    shop.wait_for_log(message)
    shop.database.wait_for_service()
    assert shop.database.charges() == []


@services("php")
def test_a_failed_commit_is_no_success_where_php_displays_errors(shop):
    assert_rolled_back(shop, shop.post_held("commit", shop.cancel, display_errors=1))


@services("node")
def test_a_handler_may_answer_from_a_callback(shop):
    assert shop.post("/echo", b"late", do="later").body == b"late" and len(shop.database.charges()) == 1


@services("flask-psycopg")
def test_a_connection_may_return_rows_as_dictionaries(shop):
    assert shop.post("/echo", do="dict").status == 201 and len(shop.database.charges()) == 1


@services("django-rest")
def test_an_exception_that_rest_framework_answers_rolls_back(shop):
    assert_rolled_back(shop, shop.post(invalid=1), 400)


# Other settings of the database


@services(but="fastapi-asyncpg")  # It ignores the default isolation of its role.
@pytest.mark.parametrize("isolation", ["repeatable read", "serializable"])
def test_a_duplicate_does_not_disturb_a_snapshot(shop, database, isolation):
    duplicates = []

    def send_duplicate(_):
        database.column("DELETE FROM idem.leases")
        duplicates.append(shop.send())
        wait_until(lambda: database.column("SELECT 1 FROM idem.leases WHERE waited"), what="the duplicate")

    database.column("ALTER ROLE service SET default_transaction_isolation = %s", isolation)
    try:
        close_connections(shop)
        shop.begin_story()
        first = shop.post_held("work", send_duplicate)
    finally:
        database.column("ALTER ROLE service RESET ALL")
    with duplicates[0] as duplicate:
        assert duplicate.read().same_as(first)
    assert_charged_once(shop, first)
    assert database.column("SELECT isolation FROM charges") == [isolation]


@services(but="fastapi-asyncpg")  # It names every statement, which needs PgBouncer 1.21.
def test_behind_pgbouncer_a_service_may_get_another_connection(shop, pooler):
    def charge(first, last):
        for number in range(first, last):
            shop.key = f"{shop.name}-pooled-{number}"
            assert shop.post().status == 201 and shop.post().replayed

    shop.use(pooler)
    charge(0, 7)  # JDBC names a statement at its fifth use.
    with contextlib.closing(connect(pooler, "service")) as other:
        # This transaction takes the connection that the service had. A name left there would fail the next client.
        cursor = other.cursor()
        cursor.execute("SELECT statement FROM pg_prepared_statements")
        assert cursor.fetchall() == []
        charge(7, 9)
    assert len(shop.database.charges()) == 9
