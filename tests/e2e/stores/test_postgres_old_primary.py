"""A known issue: each worker remembers the newest primary for itself, so one that has had no request can use an old primary."""
import contextlib

import pytest

from harness.postgres import Postgres, Standby
from harness.stores import PATIENT
from harness.wait import wait_until
from harness.workers import PID_LOCATION, ask_for_worker, connect_to_each_worker

pytestmark = [pytest.mark.postgres_only, pytest.mark.release]


@pytest.fixture
def servers():
    with contextlib.ExitStack() as stack:
        old = Postgres()
        stack.callback(old.stop)
        old.need("idem")
        new = Standby(old)
        stack.callback(new.stop)
        old.kill()
        new.promote()
        yield old, new


def pay(client, key):
    client.send("/charges", key)
    return client.read().status


@pytest.mark.parametrize("lists_old, answers, executions", [(True, {200, 503}, 2), (False, {503}, 1)], ids=["the fault", "the way around"])
def test_a_worker_without_a_request_can_use_an_old_primary_that_the_uri_lists(guarded, tally, key, servers, lists_old, answers, executions):
    old, new = servers
    hosts = ",".join(f"{server.host}:{server.port}" for server in (servers if lists_old else [new]))
    gateway = guarded(server=PID_LOCATION, http=f'idempotency_store keys "postgres://gateway@{hosts}/postgres" timeout={PATIENT};', workers=4, spread=True)
    with connect_to_each_worker(gateway, ask_for_worker) as clients:
        wait_until(lambda: pay(clients[0], key) == 200, what="the payment on the new primary")
        new.kill()
        old.start()
        assert ({pay(client, key) for client in clients}, tally.count("/charges")) == (answers, executions)
