"""Drizzle, Kysely, TypeORM and Prisma, whose statements pass the helper's gate. test_stories.py runs their services, too."""
import contextlib
import uuid

import pytest

from drivers import INSERT
from harness.node import run_on_postgres
from installers import node_all
from shop import services

pytestmark = pytest.mark.release

COMMITTED = (201, True, 1)
NOTHING = (500, False, 0)


def outcome(shop, path="/echo", **arguments):
    """The status of a request, whether its retry is replayed, and the number of charges."""
    shop.begin_story()
    first, again = (shop.post(path, **arguments) for _ in range(2))
    shop.database.wait_for_service()
    return first.status, again.replayed, len(shop.database.charges())


@services("gated")
def test_an_early_commit_commits_nothing(shop):
    for then in ("COMMIT", "end", "COMMIT AND CHAIN", "try COMMIT", f"try COMMIT|{INSERT}", "unawaited COMMIT", f"ROLLBACK; {INSERT}",
                 "/* a /* b */ ' */ COMMIT", "-- it's\nCOMMIT", r"SELECT '\'; COMMIT; SELECT ''", "SELECT 1 a$b$; END; SELECT 1 a$b$"):
        assert outcome(shop, then=then) == NOTHING, then
        shop.wait_for_log("must not commit")


@services("gated")
def test_other_statements_may_have_the_same_words(shop):
    for then in ("SELECT '; COMMIT'", r"SELECT E'\'; COMMIT'", 'SELECT 1 AS "; END"', "SELECT CASE WHEN true THEN 1 END -- ; COMMIT",
                 "DO $a$ BEGIN PERFORM 1; END $a$", f"SAVEPOINT a|{INSERT}|ROLLBACK WORK TO a"):
        assert outcome(shop, then=then) == COMMITTED, then


@services("gated")
def test_lost_work_is_no_success(shop):
    for then in ("ROLLBACK", "ABORT", "ROLLBACK AND CHAIN", f"SELECT 1; ROLLBACK|try {INSERT}", "unawaited ROLLBACK", "try SELECT 1 / 0"):
        assert outcome(shop, then=then) == NOTHING, then
    for do in ("parallel", "unawaited"):
        assert outcome(shop, do=do) == NOTHING, do


@services("gated")
def test_a_handler_may_roll_back_and_refuse(shop):
    assert outcome(shop, then="ROLLBACK", status=402) == (402, True, 0)


@services("gated")
def test_a_handler_may_set_its_isolation_level(shop):
    assert outcome(shop, do="isolation") == COMMITTED
    assert shop.database.column("SELECT isolation FROM charges") == ["serializable"]


@services("gated", but="gated-kysely")  # Its transactions do not nest.
def test_the_savepoints_of_the_library_work_and_cannot_commit(shop):
    assert outcome(shop, do="own", guard=1) == COMMITTED
    assert outcome(shop, do="inner") == NOTHING


@services("gated")
def test_a_transaction_on_the_instance_is_refused_or_causes_a_warning(shop):
    assert outcome(shop, do="nested", guard=1) == NOTHING
    assert outcome(shop, do="nested") == COMMITTED
    shop.wait_for_log("Warning: idem: a nested transaction commits apart")


@services("gated-typeorm")
def test_typeorm_commits_all_or_nothing_with_subscribers_and_open_savepoints(shop):
    assert [outcome(shop, do=do) for do in ("subscribed", "spoiled", "unclosed")] == [COMMITTED, NOTHING, NOTHING]
    assert outcome(shop, do="unclosed", status=500) == NOTHING


@services("gated")
def test_requests_that_share_connections_do_not_disturb_each_other(shop):
    with contextlib.ExitStack() as stack:
        clients = []
        for do in ("bytes", "parallel", "caught") * 15:
            shop.key = str(uuid.uuid4())
            clients.append(stack.enter_context(shop.send("/echo", do=do, guard=1)))
        assert [client.read().status for client in clients] == [201, 500, 500] * 15
    assert len(shop.database.charges()) == 15


@services("gated-kysely", "gated-typeorm")
def test_finish_records_in_a_transaction_without_a_callback(shop):
    assert outcome(shop, "/manual") == COMMITTED


@services("gated")
def test_finish_refuses_a_transaction_that_has_ended(shop):
    assert outcome(shop, "/ended") == NOTHING
    assert outcome(shop, "/ended", sql="ROLLBACK") == NOTHING
    shop.wait_for_log("in autocommit mode")


@services("gated")
def test_a_commit_that_would_roll_back_is_no_success(shop):
    assert [outcome(shop, "/job", sql=sql) for sql in ("SELECT 1", "SELECT 1 / 0", "ROLLBACK")] == [COMMITTED, NOTHING, NOTHING]


@services("gated")
@pytest.mark.parametrize("status", [201, 7], ids=["recorded", "refused"])
def test_the_claim_is_in_no_log_or_error(shop, status):
    claim = shop.post("/job", status=status, sql="SELECT 1 / 0").body.decode()
    shop.wait_for_log("the job has failed")
    assert "INSERT INTO charges" in shop.log() and claim[-24:] not in shop.log()


@services("gated", "orm")
def test_the_job_of_a_second_copy_stays_apart_from_the_handler(shop):
    assert outcome(shop, do="job", status=500, guard=1) == (500, False, 2)
    assert outcome(shop, do="job", then=INSERT, status=500) == (500, False, 2)
    assert "commits apart" not in shop.log()


each_library = pytest.mark.parametrize("library", ["knex", "sequelize", "drizzle", "postgresjs", "kysely", "typeorm", "prisma", "prisma8"])


@each_library
def test_a_shop_under_load_behaves_as_without_idem(installed, database, library):
    run_on_postgres(database, "production.test.js", "load", installed(node_all) / "node_modules", FRAMEWORK="express", LIBRARY=library)


@pytest.mark.sweep
@each_library
def test_no_pool_hangs(installed, database, library):
    run_on_postgres(database, "pools.test.js", "sizes waits", installed(node_all) / "node_modules", LIBRARY=library)


@pytest.mark.sweep
@each_library
def test_a_transaction_takes_few_round_trips(installed, database, library):
    run_on_postgres(database, "trips.test.js", "trips", installed(node_all) / "node_modules", LIBRARY=library)


@pytest.mark.parametrize("library", ["knex", "sequelize", "drizzle", "kysely", "typeorm", "prisma", "prisma8"])  # postgres.js has no such limit.
def test_the_free_connection_causes_no_timeout(installed, database, library):
    run_on_postgres(database, "pools.test.js", "limits", installed(node_all) / "node_modules", LIBRARY=library)


def test_the_models_of_prisma_8_commit_with_their_job(installed, database):
    run_on_postgres(database, "prisma8.test.js", "models", installed(node_all) / "node_modules")
