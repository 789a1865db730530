"""A server that has no connection left for some workers counts as down."""
import contextlib
import re
import socket
import types
from collections.abc import Callable, Iterator

import pytest

from harness.client import Http1
from harness.gateway import Gateway
from harness.outcomes import describe
from harness.status import LOCATION, metric
from harness.stores import PATIENT, STORE, line_to, own_server
from harness.tally import Tally
from harness.wait import wait_until
from harness.workers import PID_LOCATION, ask_for_worker, connect_to_each_worker, recovers

pytestmark = [pytest.mark.server_only, pytest.mark.each_store("ci")]


def pay(client: Http1, target: str, key: str) -> str:
    client.send(target, key)
    return describe(client.read())


@pytest.fixture
def scene(guarded: Callable[..., Gateway], tally: Tally, key: str) -> Iterator[types.SimpleNamespace]:
    """A gateway, and a client of each of its two workers. The server has just refused one worker, and so a payment."""
    with contextlib.ExitStack() as stack:
        server = own_server()
        stack.callback(server.stop)

        def limit_connections(count: int) -> None:
            if STORE == "redis":
                administrator.sendall(b"CONFIG SET maxclients %d\r\n" % count)
                assert administrator.recv(100) == b"+OK\r\n"
            else:
                server.sql(f"ALTER ROLE gateway CONNECTION LIMIT {count}")

        administrator = stack.enter_context(socket.create_connection((server.host, server.port))) if STORE == "redis" else None
        gateway = guarded("", PID_LOCATION + LOCATION + f"location /export {{ proxy_pass http://127.0.0.1:{tally.port}; }}",
                          http=line_to(server, timeout=PATIENT), workers=2, spread=True)
        recovers(gateway, f"first-{key}")
        connected, replaced = gateway.workers()
        limit_connections(1)  # Open connections stay, so the server refuses only the new worker.
        gateway.kill_worker(replaced)
        clients = stack.enter_context(connect_to_each_worker(gateway, ask_for_worker))
        served, refused = sorted(clients, key=lambda client: ask_for_worker(gateway, client) != connected)
        assert [pay(client, "/charges", key) for client in (served, refused)] == ["200", "503 store-unavailable"]
        yield types.SimpleNamespace(gateway=gateway, served=served, refused=refused, limit_connections=limit_connections)


def ask_for_store_up(client: Http1) -> str:
    client.send("/idem/metrics", method="GET", body=b"")
    (value,) = re.findall(r"(?m)^idempotency_store_up\S* (\d)$", client.read().body.decode())
    return value


def test_store_up_is_0_until_the_refused_worker_has_a_connection(scene: types.SimpleNamespace, key: str) -> None:
    for number in range(20):
        assert pay(scene.served, "/charges", f"{key}-{number}") == "200"
        assert ask_for_store_up(scene.served) == "0"
    scene.limit_connections(100)
    wait_until(lambda: ask_for_store_up(scene.served) == "1", 60)


def test_a_refused_worker_no_longer_counts_after_a_reload(scene: types.SimpleNamespace, tally: Tally) -> None:
    """The worker lives until its last request ends, and does not connect to PostgreSQL again."""
    scene.refused.send("/export?gate=slow")
    wait_until(lambda: tally.count("/export") == 1)
    scene.gateway.reload()
    scene.limit_connections(100)
    wait_until(lambda: metric(scene.gateway, "idempotency_store_up", store="keys") == 1, 20)
    tally.open("slow")
    assert scene.refused.read().status == 200
