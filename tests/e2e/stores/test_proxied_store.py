"""A proxy's port leads to another server, while the connections to the first one stay open."""
import contextlib
import re
import secrets

import pytest

from harness.client import request
from harness.managed import Managed
from harness.postgres import Postgres
from harness.redis import Redis
from harness.status import LOCATION, metric
from harness.wait import wait_until
from harness.wire import Wire


def follows_its_proxy(guarded, tally, key, servers, uri):
    with contextlib.closing(Wire(servers[0].port)) as proxy:
        def start():
            return guarded("", LOCATION, http=f'idempotency_store keys "{uri.format(proxy.port)}" timeout=10s;', workers=1)

        old = start()
        assert request(old, "/a", key).status == 200
        proxy.to = servers[1].port
        first = request(start(), "/b", key + "-moved")
        wait_until(lambda: "it is another server than before" in old.log(), 75, "the idle gateway to notice")
        wait_until(lambda: "the store has lost data" in old.log(), 20, "the gateway to move")
        if isinstance(servers[0], Postgres):  # An extra connection may notice the change before the others move.
            wait_until(lambda: servers[0].connections() == 0, 75, "all connections to move")
        assert request(old, "/b", key + "-moved").same_as(first) and tally.count("/b") == 1
        assert metric(old, "idempotency_store_loss_timestamp_seconds", store="keys", cause="server_changed")


@pytest.mark.release
@pytest.mark.redis_only
def test_a_gateway_follows_its_proxy_to_another_redis_within_a_minute(guarded, tally, key):
    with contextlib.ExitStack() as stack:
        servers = [Redis(), Redis()]
        for server in servers:
            stack.callback(server.stop)
        follows_its_proxy(guarded, tally, key, servers, "redis://127.0.0.1:{}")


@pytest.mark.release
@pytest.mark.postgres_only
def test_a_gateway_follows_its_proxy_to_another_postgres_within_a_minute(guarded, tally, key):
    with contextlib.ExitStack() as stack:
        servers = [Postgres(), Postgres(own_identity=True)]
        for server in servers:
            stack.callback(server.stop)
            server.need("idem")
        follows_its_proxy(guarded, tally, key, servers, "postgres://gateway@127.0.0.1:{}/postgres")


class Sharding(Managed):
    """Each INFO comes from another process, and shows no replication."""

    def reply(self, value):
        return re.sub(rb"(?<=run_id:)\w{40}", secrets.token_hex(20).encode(), super().reply(value))


@pytest.mark.release
@pytest.mark.redis_only
def test_a_proxy_whose_info_varies_is_no_other_server(guarded, key):
    with contextlib.ExitStack() as stack:
        server = Redis()
        stack.callback(server.stop)
        proxy = Sharding(server, hidden=["master_replid"])
        stack.callback(proxy.stop)
        gateway = guarded("", LOCATION, http=f'idempotency_store keys "redis://127.0.0.1:{proxy.port}" timeout=10s;', workers=1)
        assert request(gateway, "/a", key).status == 200
        wait_until(lambda: "cmdstat_del:calls=2" in server.cli("INFO", "commandstats"), 75, "a check of both connections")
        assert request(gateway, "/a", key).replayed and "another server" not in gateway.log()
