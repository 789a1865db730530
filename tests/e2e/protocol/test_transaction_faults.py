"""Transactions that fail, stall, or use finish() wrongly. The story itself is the service, while Tally holds the answer back."""
import concurrent.futures
import contextlib

import psycopg2
import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.load import code
from harness.postgres import postgres
from harness.stores import schema
from harness.transactions import CLAIM, RETRY, TARGET, Execution, Session
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

LEVELS = pytest.mark.parametrize("level", ["repeatable read", "read committed", "serializable"])


@pytest.fixture
def execute(guarded, tally, key):
    with contextlib.ExitStack() as stack:
        yield lambda extra="", **parts: Execution(guarded(RETRY + extra, **parts), tally, key, stack)


# A failed transaction


def test_a_server_error_without_a_record_is_not_the_answer(guarded, tally, key):
    gateway = guarded(RETRY)
    for status in (500, 501, 507, 599):
        answers = [request(gateway, f"/{status}?status={status}", f"{key}-{status}") for _ in range(2)]
        assert [(answer.status, answer.replayed) for answer in answers] == [(status, False)] * 2
        assert [seen.header("Idempotency-Attempt") for seen in tally.seen(f"/{status}")] == [["1"], ["2"]]


def test_without_retry_it_leaves_the_key_in_doubt(guarded, key):
    gateway = guarded(CLAIM)
    request(gateway, "/a?status=500", key)
    assert code(request(gateway, "/a?status=500", key)) == "outcome-unknown"


def test_other_answers_without_a_record_are_judged_as_ever(guarded, tally, key):
    gateway = guarded(CLAIM)
    for number, (script, kept) in enumerate([("status=404", True), ("status=500&h=Idempotency-Outcome:executed", True),
                                             ("status=503&h=Retry-After:1", False), ("status=429", False)]):
        first, again = (request(gateway, f"/a?{script}", f"{key}-{number}") for _ in range(2))
        assert (again.status, again.replayed) == (first.status, kept), script


def test_only_a_location_that_sends_the_claim_doubts_a_server_error(nginx, tally, key):
    guard, backend = "idempotency keys; idempotency_in_doubt retry;", f"proxy_pass http://127.0.0.1:{tally.port};"
    gateway = nginx(f"""location /plain {{ {guard} add_header X-Claim $idempotency_claim always; {backend} }}
        location /sent {{ {guard} {CLAIM} {backend} }}
        location /outer {{ {guard} proxy_pass http://127.0.0.1:$server_port/sent?$args; }}
        location /page {{ {guard} {CLAIM} proxy_intercept_errors on; error_page 500 @sorry; {backend} }}
        location @sorry {{ return 500 sorry; }}""")
    for path, kept in (("plain", True), ("sent", False), ("outer", False), ("page", False)):
        request(gateway, f"/{path}?status=500", key + path)
        again = request(gateway, f"/{path}?status=500", key + path)
        assert (again.status, again.replayed) == (500, kept), path


# A service that vanishes


def test_a_transaction_that_is_never_committed_ends_and_the_retry_is_executed(execute, tally, key):
    run = execute("proxy_read_timeout 1s; idempotency_late 0; idempotency_lease 1s;")
    run.begin_work()
    run.finish()
    assert run.client.read().status != 201
    tally.open("g")
    wait_until(lambda: request(run.gateway, TARGET, key).status == 200, what="the key to heal")
    with pytest.raises(psycopg2.Error):
        run.sql("COMMIT")
    assert run.count_commits() == 0 and tally.count() == 2


def test_the_bound_is_for_one_transaction_and_can_be_set(execute):
    run = execute()
    for ours, own, wanted in (("", "0", "2s"), ("", "1h", "2s"), ("", "1900ms", "1900ms"), ("10s", "1d", "10s"),
                              ("5000", "0", "5s"), ("0", "1min", "1min")):
        run.sql("SET idem.commit_timeout = %s; SET idle_in_transaction_session_timeout = %s", ours, own)
        run.begin_work()
        run.finish()
        assert run.sql("SHOW idle_in_transaction_session_timeout") == wanted
        assert run.sql("ROLLBACK; SHOW idle_in_transaction_session_timeout") == own


def test_a_locked_key_holds_up_no_other_key(execute, key, tmp_path):
    """One connection, and a store that would wait for longer than any client does."""
    own = schema(str(tmp_path / "nginx0"))
    postgres().need(own)
    run = execute("idempotency_lease 300ms; idempotency_wait 60s;", workers=1,
                  http=f"idempotency_store keys {postgres().uri(own)}&connections=1 timeout=60s;")
    run.sql("SET idem.commit_timeout = 0")
    run.begin_work()
    run.finish()
    wait_until(lambda: run.owner("SELECT lease_ends < now() FROM IDEM.cells_readable WHERE lease_ends IS NOT NULL"), what="the lease to end")
    with Http1(run.gateway.port) as retry, concurrent.futures.ThreadPoolExecutor(4) as pool:
        retry.send(TARGET, key)
        assert set(pool.map(lambda n: request(run.gateway, "/b", f"{key}-{n}").status, range(20))) == {200}
        assert run.commit().body == retry.read().body == b"paid"


def test_a_duplicate_of_a_locked_key_is_told_that_it_is_in_progress(execute, key):
    run = execute("idempotency_wait 100ms;")
    run.sql("SET idem.commit_timeout = 0")
    run.begin_work()
    run.finish()
    assert code(request(run.gateway, TARGET, key)) == "in-progress"
    assert run.commit().body == b"paid"


# Text and bytes


@pytest.mark.parametrize("body", [r'{"path": "C:\\new", "name": "\u00fc"}', r"C:\new \101", "grüße €", r"\xylophone", "",
                                  b"\x00\xff\\\\", br"\x41"])
def test_a_body_reaches_the_client_as_it_was_given(execute, body):
    run = execute()
    run.begin_work()
    assert run.finish(body) is True and not run.sql.warnings
    assert run.commit().body == (body if isinstance(body, bytes) else body.encode())


def test_bytes_in_hexadecimal_without_a_type_are_bytes_with_a_warning(execute):
    run = execute()
    run.begin_work()
    run.finish(r"\x00ff")
    assert "CAST(body AS bytea)" in run.sql.warnings and run.commit().body == b"\x00\xff"


# Isolation


@LEVELS
def test_duplicates_and_renewals_do_not_fail_the_transaction(execute, key, level):
    run = execute("idempotency_lease 1500ms; idempotency_wait 20s;")
    run.begin_work(level)
    run.sql("SELECT IDEM.confirm(%s)", run.claim)
    with Http1(run.gateway.port) as duplicate:
        duplicate.send(TARGET, key)
        run.wait_for_renewal()
        wait_until(lambda: run.owner("SELECT waited FROM IDEM.current_cells WHERE state = 'locked'"), what="the duplicate to wait")
        run.owner("LISTEN IDEM")
        run.finish()
        assert run.commit().body == duplicate.read().body == b"paid"
    assert run.owner.wait_for_notifications()
    assert run.count_commits() == 1 and run.owner("SELECT count(*) FROM IDEM.leases") == 0


@LEVELS
def test_a_transaction_may_outlast_the_first_lease_and_the_ttl(execute, level):
    run = execute("idempotency_lease 600ms; idempotency_ttl 2s;")
    run.begin_work(level)
    settle(2.6)
    run.owner("SELECT IDEM.sweep(100)")
    run.finish()
    assert run.commit().body == b"paid" and run.count_commits() == 1


@LEVELS
def test_a_claim_that_was_given_up_behind_the_snapshot_commits_nothing(execute, level):
    run = execute("proxy_read_timeout 500ms; idempotency_late 0;")
    run.begin_work(level)
    run.client.read()
    with pytest.raises(psycopg2.Error) as raised:
        run.finish()
    run.sql("COMMIT")
    assert raised.value.pgcode in ("ID003", "40001") and run.count_commits() == 0


def test_a_gateway_with_an_old_snapshot_does_not_replace_a_renewed_claim(execute):
    run = execute("idempotency_lease 1500ms;")
    late = Session(run.gateway, "owner")
    late("BEGIN ISOLATION LEVEL repeatable read; SELECT 1")
    run.wait_for_renewal()
    take_over = """SELECT outcome FROM IDEM.current_cells c, IDEM.swap(ARRAY[c.scope], ARRAY[c.key], ARRAY[c.tag], ARRAY[c.key],
        '{locked}', '{2}', '{1000}', '{1000}', ARRAY[c.fingerprint], ARRAY[c.payload], '{f}', '{f}', '{NULL}', 0) WHERE c.state = 'locked'"""
    with contextlib.closing(late.connection), pytest.raises(psycopg2.errors.SerializationFailure):
        wait_until(lambda: late(take_over) != 3, what="the row to be unlocked")


def test_the_lease_of_a_gateway_that_died_is_swept_with_its_key(execute):
    run = execute("idempotency_lease 300ms; idempotency_ttl 1s;")
    run.wait_for_renewal()
    for worker in run.gateway.workers():
        run.gateway.kill_worker(worker)
    wait_until(lambda: run.owner("SELECT IDEM.sweep(9); SELECT NOT EXISTS (SELECT FROM IDEM.leases UNION SELECT FROM IDEM.cells)"),
               what="the sweep")


# No claim, no transaction


@pytest.mark.parametrize("claim", [None, ""])
def test_without_a_claim_nothing_is_recorded_and_the_service_is_told(execute, claim):
    run = execute()
    run.claim = claim
    run.begin_work()
    assert run.finish() is False and run.finish("text") is False
    assert "WARNING:  finish() has no claim and records nothing" in run.sql.warnings
    assert run.commit().status == 200 and run.count_commits() == 1
    with pytest.raises(psycopg2.Error) as raised:
        run.sql("SELECT IDEM.confirm(%s)", claim)
    assert raised.value.pgcode == "ID002"


@pytest.mark.parametrize("before, status, warned", [
    ("INSERT INTO IDEM.work DEFAULT VALUES", 201, True),
    ("BEGIN; INSERT INTO IDEM.work DEFAULT VALUES; COMMIT; BEGIN", 201, True),
    ("BEGIN; SAVEPOINT s; INSERT INTO IDEM.work DEFAULT VALUES; RELEASE s", 201, False),
    ("BEGIN", 404, False)])
def test_a_finish_apart_from_the_work_is_warned_of_by_database_and_gateway(execute, before, status, warned):
    run = execute()
    run.sql(before)
    run.finish(status=status)
    assert ("Turn autocommit off" in run.sql.warnings) == warned
    assert run.commit().status == status
    assert ("turn the backend's autocommit off" in run.gateway.log()) == warned
