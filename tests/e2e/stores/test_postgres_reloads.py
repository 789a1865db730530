"""The old workers of reloads leave PostgreSQL's connections to the new ones, and still finish their requests."""
import contextlib

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.postgres import Postgres
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only


@pytest.fixture
def server():
    server = Postgres("logging_collector=on", "log_filename=server.log")
    server.need("idem")
    server.sql("ALTER ROLE gateway CONNECTION LIMIT 4")  # what the manual asks for one worker
    server.sql("INSERT INTO idem.doubt_index (expires, built) VALUES ('infinity', now())")
    yield server
    server.stop()


def store_at(server, login="gateway"):
    return f"idempotency_store keys postgres://{login}@127.0.0.1:{server.port}/postgres timeout=10s;"


@pytest.fixture
def gateway_with(guarded, tally):
    def start(store):
        backend = f"proxy_pass http://127.0.0.1:{tally.port};"
        return guarded("idempotency_wait 30s;", f"""location /plain {{ {backend} }}
            location /late {{ idempotency keys; idempotency_late 1m; idempotency_lease 6s; proxy_read_timeout 50ms; {backend} }}""",
                       http=store, workers=1, shutdown="2m")

    return start


@pytest.mark.release
@pytest.mark.parametrize("path,copies,seconds", [("/late", 1, 0), ("/plain", 1, 0), ("/awaited", 2, 0),
                                                 pytest.param("/late", 1, 20, marks=pytest.mark.sweep)])
def test_new_requests_pass_however_many_old_workers_linger(server, gateway_with, tally, path, copies, seconds):
    gateway = gateway_with(store_at(server))
    assert request(gateway, "/new", "first").status == 200
    with contextlib.ExitStack() as stack:
        clients = []
        for n in range(5):
            for _ in range(copies):
                clients.append(stack.enter_context(Http1(gateway.port)))
                clients[-1].send(path + "?gate=g", f"old-{n}")
            wait_until(lambda: tally.count(path) == n + 1)
            gateway.wait_until_idle()
            assert gateway.reload() == "reloaded"
            assert request(gateway, "/new", f"new-{n}").status == 200
        wait_until(lambda: server.connections() <= 2)
        settle(seconds)  # longer than a lease and a heartbeat
        assert len(gateway.workers()) == 6 and server.sql("SELECT idem.doubt_index_state()") == "3"
        assert server.sql("SELECT count(*) FROM idem.current_cells WHERE state = 'locked' AND written + lease_ms * interval '1 ms' < now()") == "0"
        tally.open("g")
        assert {client.read().status for client in clients} == {504 if path == "/late" else 200}
    wait_until(lambda: len(gateway.workers()) == 1)
    assert path == "/plain" or all(request(gateway, path + "?gate=g", f"old-{n}").replayed for n in range(5))


def test_an_old_worker_without_a_connection_removes_its_heartbeat(server, gateway_with, tally):
    gateway = gateway_with(store_at(server))
    request(gateway, "/new", "first")
    with Http1(gateway.port) as client:
        client.send("/plain?gate=g", "old")
        wait_until(lambda: tally.count("/plain") and server.sql("TABLE idem.doubt_heartbeats"))
        old = server.sql("SELECT min(pid) FROM pg_stat_activity WHERE usename = 'gateway'")
        gateway.reload()
        wait_until(lambda: not server.sql(f"SELECT 1 FROM pg_stat_activity WHERE pid = {old}"))
        tally.open("g")
        client.read()
    wait_until(lambda: len(gateway.workers()) == 1)
    wait_until(lambda: not server.sql("TABLE idem.doubt_heartbeats"))


@pytest.mark.release
@pytest.mark.parametrize("revoke", [
    "ALTER ROLE gateway NOLOGIN", "ALTER ROLE gateway CONNECTION LIMIT 0",
    "REVOKE CONNECT ON DATABASE postgres FROM public; GRANT CONNECT ON DATABASE postgres TO successor"])
def test_an_old_worker_whose_login_was_revoked_keeps_its_connection(server, gateway_with, tally, revoke):
    gateway = gateway_with(store_at(server))
    assert request(gateway, "/late?gate=g", "old").status == 504
    server.sql(f"CREATE ROLE successor LOGIN IN ROLE gateway; {revoke}")
    gateway.parts["http"] = store_at(server, "successor")
    gateway.reload()
    renewed = server.sql("SELECT written FROM idem.current_cells")
    wait_until(lambda: server.sql("SELECT written FROM idem.current_cells") != renewed)
    tally.open("g")
    wait_until(lambda: request(gateway, "/late?gate=g", "old").replayed)


def test_a_new_worker_waits_briefly_for_a_free_connection(server, gateway_with):
    server.refuse_connections()
    gateway = gateway_with(store_at(server))
    with Http1(gateway.port) as client:
        client.send("/new", "first")
        wait_until(lambda: "too many connections" in server.log())
        server.take_connections()
        assert client.read().status == 200


def test_a_new_worker_connects_while_the_index_of_doubts_is_locked(server, gateway_with):
    with server.locking("idem.doubt_keys"):
        assert request(gateway_with(store_at(server)), "/new", "first").status == 200
