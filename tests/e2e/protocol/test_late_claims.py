"""A claim that the store did not answer takes effect after its release. The key must not end in doubt."""
import socket
import threading

import pytest

from harness.client import request
from harness.load import code
from harness.postgres import Postgres
from harness.redis import Redis, linked
from harness.status import LOCATION, metric
from harness.wait import wait_until
from harness.wire import Wire

pytestmark = pytest.mark.sweep

CANCEL_REQUEST = (80877102).to_bytes(4, "big")

# Like a commit that waits for the disk, it is past the claim's deadline check, invisible, and cannot be cancelled.
SLOW_COMMIT = """
CREATE TABLE idem.stall AS SELECT 1 AS one;
CREATE FUNCTION idem.stall() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    LOOP
        BEGIN
            WHILE EXISTS (SELECT FROM idem.stall) LOOP
                PERFORM pg_sleep(0.05);
            END LOOP;
            RETURN NULL;
        EXCEPTION WHEN query_canceled THEN
        END;
    END LOOP;
END $$;
CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON idem.cells INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION idem.stall();
"""


class StallingWire(Wire):
    """Holds back what the connection with the next claim sends. Other connections pass."""

    def __init__(self, port):
        self.armed, self.resumed, self.delivered = threading.Event(), threading.Event(), threading.Event()
        super().__init__(port)

    def _say(self, target, late, is_answer, client):
        held = False
        while data := late.get()[1]:
            if self.armed.is_set() and not is_answer and b" locked " in data:
                self.armed.clear()
                held = self.resumed.wait(60)
            try:
                target.sendall(data)
            except OSError:
                return
            if held:
                self.delivered.set()


class WireWithoutCancel(Wire):
    """Loses PostgreSQL's cancel requests. One would end the wait for a standby, and race with the release."""

    def _hear(self, source, late):
        if source.getsockname()[1] == self.port and source.recv(8, socket.MSG_PEEK)[4:] == CANCEL_REQUEST:
            source.recv(256)
            late.put((0, b""))
        else:
            super()._hear(source, late)


@pytest.fixture
def served(guarded, key):
    def start(uri):
        gateway = guarded("idempotency_lease 20s; idempotency_wait 0;", LOCATION,
                          http=f'idempotency_store keys "{uri}" timeout=1s;', workers=1)
        wait_until(lambda: request(gateway, "/ready", key + "-ready").status == 200, what="the store to answer")
        return gateway

    return start


def settlements(gateway):
    return metric(gateway, "idempotency_store_operations_total", store="keys", operation="settle", outcome="ok")


def refuse_and_release(gateway, key):
    before = settlements(gateway)
    assert code(request(gateway, "/a", key)) == "store-unavailable"
    wait_until(lambda: settlements(gateway) > before, what="the release")


def assert_retry_is_executed(gateway, tally, key):
    def final_answer():
        answer = request(gateway, "/a", key)
        return (answer.status == 200 or code(answer) == "outcome-unknown") and answer

    answer = wait_until(final_answer, 40, "a final answer")
    assert answer.status == 200, answer.body
    assert not answer.replayed and tally.count("/a") == 1


@pytest.fixture
def postgres():
    server = Postgres()
    server.need("idem")
    yield server
    server.stop()


@pytest.mark.postgres_only
def test_a_claim_whose_commit_outlasts_its_release_is_released(served, tally, key, postgres):
    gateway = served(postgres.uri("idem"))
    postgres.sql(SLOW_COMMIT)
    refuse_and_release(gateway, key)
    assert postgres.sql("SELECT count(*) FROM idem.cells WHERE state = 'locked'") == "0"
    postgres.sql("DELETE FROM idem.stall")
    assert_retry_is_executed(gateway, tally, key)


@pytest.mark.postgres_only
def test_a_claim_that_waits_for_a_standby_is_released(served, tally, key, postgres):
    def require_standby(name):
        postgres.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{name}'; SELECT pg_reload_conf()")
        wait_until(lambda: postgres.sql("SHOW synchronous_standby_names") == name, what="the new setting")

    wire = WireWithoutCancel(postgres.port)
    gateway = served(f"postgres://gateway@127.0.0.1:{wire.port}/postgres")
    require_standby("absent")
    refuse_and_release(gateway, key)
    require_standby("")
    assert_retry_is_executed(gateway, tally, key)
    wire.close()


@pytest.fixture
def redis():
    server = Redis()
    yield server
    server.stop()


@pytest.mark.redis_only
@pytest.mark.parametrize("rights", [[], ["-info", "-time"]], ids=["with a deadline", "without a deadline"])
def test_a_claim_that_arrives_after_its_release_is_discarded_or_released(served, tally, key, redis, rights):
    redis.cli("ACL", "SETUSER", "gateway", "on", ">secret", "~*", "&*", "+@all", *rights)
    wire = StallingWire(redis.port)
    gateway = served(f"redis://gateway:secret@127.0.0.1:{wire.port}")
    wire.armed.set()
    refuse_and_release(gateway, key)
    wire.resumed.set()
    assert wire.delivered.wait(10)
    assert_retry_is_executed(gateway, tally, key)
    wire.close()


@pytest.mark.redis_only
def test_a_claim_that_waits_for_a_replica_is_released(served, tally, key, redis):
    replica = Redis("--replicaof", redis.host, str(redis.port))
    redis.cli("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    wait_until(lambda: linked(redis) == 1, 30, "the replica")
    gateway = served(f"redis://{redis.host}:{redis.port}?wait_replicas=1,300")
    replica.freeze()
    assert code(request(gateway, "/a", key)) == "store-unavailable"
    replica.thaw()
    assert_retry_is_executed(gateway, tally, key)
    replica.stop()
