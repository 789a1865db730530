"""What happens to services that call idem.finish() themselves, as the docs tell it."""
import psycopg2
import pytest

from shop import case, services

pytestmark = pytest.mark.release

UNTYPED = ("node-pg", "orm-sequelize", "go-pq", "php-native")  # These send parameters without a type.
BINARY = b"\xff\x00"


@services(*UNTYPED, "php-emulated")
@pytest.mark.parametrize("do", ["text", "bytes"])
@pytest.mark.parametrize("body", [rb"C:\new \\", "ü".encode(), b""])
def test_text_needs_no_cast(shop, do, body):
    response = shop.post("/uncast", body, do=do)
    assert (response.status, response.body) == (201, body)


@services(*UNTYPED)
def test_a_binary_parameter_without_a_cast_is_refused(shop):
    assert shop.post("/uncast", BINARY).body.startswith(b"22021 ") and shop.database.charges() == []


@services("orm-sequelize", "php-emulated")
def test_a_binary_literal_needs_no_cast(shop):
    assert shop.post("/uncast", BINARY, how="replacements").body == BINARY


@services("fastapi-psycopg2")
def test_a_commit_after_yield_can_leave_a_success_without_its_work(shop):
    def fail_after_the_answer(pid):
        shop.wait_for_log("201 Created")
        shop.cancel(pid)

    assert shop.post_held("commit", fail_after_the_answer, "/yield", cured=False).status == 201
    assert shop.post("/yield", cured=False).replayed and shop.database.charges() == []


@services("fastapi-psycopg2")
def test_a_commit_in_the_route_cures_that(shop):
    assert shop.post_held("commit", shop.cancel, "/yield", cured=True).status == 500
    assert shop.post("/yield", cured=True).body == b"recorded" and len(shop.database.charges()) == 1


@pytest.mark.parametrize("name, point, error", [
    case("java-jdbc", "commit", 'prepared statement "S_1" already exists'), case("php-native", "work", "25P02")])
def test_behind_pgbouncer_a_named_statement_fails_the_next_client(shop, pooler, point, error):
    shop.use(pooler)
    shop.post_held(point, shop.cancel, "/finish")
    shop.kill()
    shop.use(pooler)
    assert shop.post("/finish").status == 500
    shop.wait_for_log(error)


@pytest.mark.parametrize("call, sqlstate", [
    ("missing.finish('', 201, '{}', '')", "3F000"),
    ("finish('', 201, '{}', '')", "42883"),
    ("idem.finish('', 201, '{}'::varchar, '')", "42883"),
    ("idem.finish('', 201::bigint, '{}', '')", "42883"),
    ("idem.finish('', 201, '{{Location,/}}', '')", "22P02"),
    (r"idem.finish('', 201, '{}', 'C:\new'::bytea)", "22P02"),
])
def test_an_error_has_its_usual_cause(database, call, sqlstate):
    with pytest.raises(psycopg2.Error) as raised:
        database.column("SELECT " + call)
    assert raised.value.pgcode == sqlstate
