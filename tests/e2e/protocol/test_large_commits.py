"""Before it sends a large response to PostgreSQL, Idem looks for the record that the service has committed."""
import contextlib
import select

import pytest

from harness.client import Http1, request
from harness.postgres import Pooler, Postgres, Standby, postgres
from harness.stores import PATIENT, schema
from harness.transactions import CLAIM, TARGET, Execution
from harness.wait import wait_until
from harness.wire import CountingWire

pytestmark = [pytest.mark.postgres_only, pytest.mark.release]

SIZE = 900_000
LARGE = f"{TARGET}&len={SIZE}"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as own:
        yield own


@pytest.fixture(params=["direct", "pooled"])
def execute(request, guarded, tally, key, tmp_path, stack):
    """Returns the execution, and the wire between the gateway and its store."""
    def start(extra="", server=None):
        server, own = server or postgres(), schema(str(tmp_path / "nginx0"))
        server.need(own)
        port = server.port
        if request.param == "pooled":
            pooler = Pooler(server)
            stack.callback(pooler.stop)
            port = pooler.port
        wire = stack.enter_context(contextlib.closing(CountingWire(port)))
        store = f"idempotency_store keys postgres://gateway@127.0.0.1:{wire.port}/postgres?schema={own} timeout={PATIENT};"
        return Execution(guarded(CLAIM + extra, http=store, workers=1), tally, key, stack, LARGE, server), wire

    return start


@pytest.mark.parametrize("level", ["read committed", "repeatable read"])
def test_a_committed_response_is_not_sent_again(execute, key, level):
    run, wire = execute("idempotency_lease 1500ms; idempotency_wait 20s;")
    run.begin_work(level)
    with Http1(run.gateway.port) as duplicate:
        duplicate.send(LARGE, key)
        run.wait_for_renewal()
        wait_until(lambda: run.owner("SELECT waited FROM IDEM.current_cells WHERE state = 'locked'"), what="the duplicate to wait")
        run.owner("LISTEN IDEM")
        run.finish()
        assert run.commit().body == duplicate.read().body == b"paid"
    assert run.owner.wait_for_notifications()
    assert (wire.count_copies(SIZE), run.count_commits(), run.owner("SELECT count(*) FROM IDEM.leases")) == (0, 1, 0)


def test_a_response_that_nobody_has_committed_is_recorded(execute, tally, key):
    run, wire = execute()
    first, retry = run.read_answer(), request(run.gateway, LARGE, key)
    assert len(first.body) == SIZE and retry.replayed and retry.same_as(first)
    assert (wire.count_copies(SIZE), tally.count("/a")) == (1, 1)


@pytest.mark.parametrize(("ending", "length"), [("COMMIT", len(b"paid")), ("ROLLBACK", SIZE)])
def test_a_transaction_that_ends_after_its_response_decides_the_record(execute, tally, key, ending, length):
    run, wire = execute()
    run.sql("SET idem.commit_timeout = 0")
    run.begin_work()
    run.finish()
    tally.open("g")
    wait_until(lambda: wire.count_copies(SIZE) > 0, what="the write, because the read cannot see the transaction's record")
    run.sql(ending)
    first, retry = run.client.read(), request(run.gateway, LARGE, key)
    assert len(first.body) == length and retry.replayed and retry.body == first.body


def test_a_committed_response_is_sent_only_when_the_standby_has_it(execute, tally, key, stack):
    server = Postgres()
    stack.callback(server.stop)
    standby = Standby(server)
    stack.callback(standby.stop)
    server.wait_for_standby()
    run, wire = execute(server=server)
    run.begin_work()
    run.finish()
    standby.freeze()
    run.sql("SET LOCAL synchronous_commit = local; COMMIT")  # as if the service's wait had been cancelled
    tally.open("g")
    waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%%swap%%'"
    wait_until(lambda: run.owner(waiting), what="the read to wait for the standby")
    assert not select.select([run.client.socket], [], [], 0)[0]
    standby.thaw()
    assert run.client.read().body == b"paid" and wire.count_copies(SIZE) == 0
