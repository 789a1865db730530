"""Another Redis process takes over while all keys are read. Its keys have another order, so the cursor is useless there."""
import contextlib
import json
import subprocess

import pytest

from harness.admin import Admin, admin_location
from harness.client import request
from harness.idem import idem
from harness.managed import Sharding
from harness.redis import Cluster, Redis, Watched, caught_up
from harness.tools import tool
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only
KEYS = 1200


class Failover(Sharding):
    """Changes to the second server after some SCANs, and keeps its clients' connections open."""

    def __init__(self, *servers, after):
        self.left = after
        super().__init__(*servers)
        self.uri = f"redis://127.0.0.1:{self.port}"

    def route(self, shards, words):
        server = shards[self.left <= 0]
        self.left -= words[0] == b"SCAN"
        return self.ask(server, words)


@pytest.fixture
def own():
    with contextlib.ExitStack() as stack:
        def keep(server):
            stack.callback(server.stop)
            return server

        yield keep


def fill(uri, count=KEYS):
    subprocess.run([tool("fill_store"), uri, str(count)], check=True)


def twins(own, count=KEYS):
    first, second = own(Redis()), own(Redis(start=False))
    fill(f"unix:{first.socket}", count)
    first.cli("SAVE")
    second.options = ("--dir", first.dir)
    return first, second.start()


@pytest.mark.parametrize("right", ["+info", "-info"])
def test_commands_fail_instead_of_missing_keys(own, right):
    servers, target = twins(own), f"unix:{own(Redis()).socket}"
    for server in servers:
        server.cli("ACL", "SETUSER", "default", right)
    proxy = own(Failover(*servers, after=1))
    for words in (["copy", proxy.uri, target], *([*command.split(), "--store", proxy.uri] for command in (
            "list", "stats", "verify", "purge --state in_doubt --yes"))):
        proxy.left = 1
        idem(*words, code=3)
        assert "server changed" in idem.said and "run the command again" in idem.said
    counts = json.loads(idem("copy", "--json", f"unix:{servers[1].socket}", target))
    assert counts["copied"] + counts["present"] == KEYS


@pytest.mark.parametrize("event", ["restart", "restart without INFO", *(
    pytest.param(event, marks=pytest.mark.sweep) for event in ("sentinel", "cluster"))])
def test_the_admin_api_begins_again_and_misses_no_key(own, guarded, tmp_path, event):
    if event.startswith("restart"):
        server = own(Redis(*["--rename-command", "INFO", ""] * ("INFO" in event)))
        uri = f"unix:{server.socket}"
    else:
        group = own(Watched() if event == "sentinel" else Cluster())
        uri, server = group.line().split()[2], group.servers[0]
    fill(uri)
    first, second = (Admin(guarded("", admin_location(tmp_path), workers=1, http=f"idempotency_store keys {uri} timeout=10s;"))
                     for _ in range(2))
    page = first("GET", "keys?limit=300").json
    assert "warning" not in second("GET", "keys?limit=1&cursor=" + page["next"]).json
    if event.startswith("restart"):
        server.cli("SAVE")
        server.kill()
        server.start()
    else:
        wait_until(lambda: caught_up(server))
        server.kill()
    rest = wait_until(lambda: (answer := first("GET", "keys?limit=1&cursor=" + page["next"])).status == 200 and answer.json, 60)
    wait_until(lambda: second("GET", "keys?limit=1").status == 200, 60)
    assert len({key["id"] for key in page["keys"] + rest["keys"] + second.list(cursor=rest["next"])}) == KEYS
    assert "began again" in rest["warning"]


@pytest.mark.release
def test_the_search_for_doubts_begins_again(own, guarded):
    first, second = twins(own, 4000)
    writer = guarded(http=f"idempotency_store keys unix:{second.socket} timeout=10s;")
    for n in range(60):
        request(writer, "/lost?rst=1", f"lost-{n}")
    writer.stop()

    class SharedIndex(Failover):
        """The index survives, as it does on a replica."""

        def route(self, shards, words):
            return self.ask(shards[0], words) if b"idem:doubts" in words else super().route(shards, words)

    guarded(http=f"idempotency_store keys {own(SharedIndex(first, second, after=2)).uri} timeout=10s;")
    wait_until(lambda: first.cli("ZSCORE", "idem:doubts", "built"), 60)
    assert first.cli("ZCOUNT", "idem:doubts", "-inf", "(0") == "60"
