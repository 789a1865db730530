"""After a failover, no worker of a gateway uses PostgreSQL's old primary. Only a restarted gateway does, which is a known issue."""
import contextlib

import pytest

from harness.client import request
from harness.postgres import Postgres, Standby
from harness.stores import PATIENT
from harness.wait import wait_until
from harness.workers import PID_LOCATION, ask_for_worker, connect_to_each_worker

pytestmark = pytest.mark.postgres_only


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


def name_store(servers, user="gateway"):
    hosts = ",".join(f"{server.host}:{server.port}" for server in servers)
    return f'idempotency_store keys "postgres://{user}@{hosts}/postgres" timeout={PATIENT};'


def pay(client, key):
    client.send("/charges", key)
    return client.read().status


def test_neither_an_idle_nor_a_reloaded_worker_uses_an_old_primary(guarded, tally, key, servers):
    old, new = servers
    gateway = guarded(server=PID_LOCATION, http=name_store(servers), workers=4, spread=True)
    with connect_to_each_worker(gateway, ask_for_worker) as clients:
        wait_until(lambda: pay(clients[0], key) == 200, what="the payment on the new primary")
        new.kill()
        old.start()
        assert {pay(client, key) for client in clients} == {503}
    gateway.parts["http"] = name_store(servers, user="gateway:rotated")
    assert gateway.reload() == "reloaded"
    assert request(gateway, "/charges", key).status == 503
    assert "another server was promoted to timeline 2" in gateway.log()
    new.start()
    wait_until(lambda: request(gateway, "/charges", key).replayed, what="the replay from the new primary")
    assert tally.count("/charges") == 1


def test_a_worker_leaves_a_running_old_primary_once_another_worker_has_reached_the_new_one(guarded, tally, key, request):
    old = Postgres()
    request.addfinalizer(old.stop)
    old.need("idem")
    new = Standby(old)
    request.addfinalizer(new.stop)
    gateway = guarded(server=PID_LOCATION, http=name_store([old, new]), workers=2, spread=True)
    with connect_to_each_worker(gateway, ask_for_worker) as (first, second):
        assert pay(first, f"{key}-before") == 200
        new.promote()
        assert pay(second, key) == 200
        pay(first, key)
        assert tally.count("/charges") == 2


@pytest.mark.release
def test_a_reload_with_other_hosts_may_go_back_to_an_earlier_timeline(guarded, key, servers):
    old, new = servers
    gateway = guarded(http=name_store(servers))
    wait_until(lambda: request(gateway, "/charges", key).status == 200, what="the payment on the new primary")
    old.start()
    gateway.parts["http"] = name_store([old])
    assert gateway.reload() == "reloaded"
    assert request(gateway, "/charges", f"{key}-next").status == 200


@pytest.mark.release
def test_a_reload_with_another_database_may_go_back_to_an_earlier_timeline(guarded, key, servers):
    old, new = servers
    old.start()
    old.sql("CREATE DATABASE restored TEMPLATE postgres")
    old.kill()
    gateway = guarded(http=name_store(servers))
    wait_until(lambda: request(gateway, "/charges", key).status == 200, what="the payment on the new primary")
    new.kill()
    old.start()
    gateway.parts["http"] = name_store(servers).replace('/postgres"', '/restored"')
    assert gateway.reload() == "reloaded"
    assert request(gateway, "/charges", f"{key}-next").status == 200


@pytest.mark.release
@pytest.mark.parametrize("lists_old, answer, executions", [(True, 200, 2), (False, 503, 1)], ids=["the fault", "the way around"])
def test_another_gateway_can_use_an_old_primary_that_the_uri_lists(guarded, tally, key, servers, lists_old, answer, executions):
    old, new = servers
    store = name_store(servers if lists_old else [new])
    first = guarded(http=store)
    wait_until(lambda: request(first, "/charges", key).status == 200, what="the payment on the new primary")
    new.kill()
    old.start()
    assert (request(guarded(http=store), "/charges", key).status, tally.count("/charges")) == (answer, executions)
