"""Every gateway shows every key in doubt, also in a store that is too large to scan."""
import concurrent.futures
import contextlib
import re
import secrets
import subprocess
import time

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.idem import idem
from harness.managed import Sharding
from harness.postgres import Pooler, Postgres
from harness.redis import Cluster, Redis, Watched
from harness.status import LOCATION, metric, store
from harness.stores import STORE
from harness.tools import store_path, tool
from harness.wait import wait_until

ACL_WITHOUT_INDEX = """~idem:* &idem:* -@all +eval +evalsha +exists +getrange +set +del +pttl +pexpire +setrange +time +publish +subscribe
    +unsubscribe +ping +wait +info +select +asking +scan +cluster|slots +cluster|nodes +cluster|info""".split()
INDEX_RIGHTS = "EXECUTE ON FUNCTION idem.doubt_index_state, idem.search_doubts, idem.update_doubts, idem.page_doubts"
# The status page's own scan of all keys does not get through so many in time.
LARGE = {"redis": 5000, "postgres": 100000}.get(STORE, 500000)
SETUPS = {"redis": ["cluster", "sentinel", "sharding"], "postgres": ["pooler"]}.get(STORE, [])
LEASE = 3


class Site:
    """A store and its gateways."""

    def __init__(self, stack, guarded, directory, setup):
        self.stack, self.guarded, self.options = stack, guarded, ""
        self.level = "idempotency_anonymous share;" if setup == "level-0.5" else ""
        if setup == "encrypted":
            (directory / "key").touch(0o600)
            (directory / "key").write_text(secrets.token_hex(32) + "\nencrypt-labels\n")
            self.options = f"key_file={directory}/key"
        if STORE == "redis":
            self.uri = self.start_redis(setup)
        elif STORE == "postgres":
            self.uri = self.start_postgres(setup)
        else:
            self.uri = "memory:?size=512m" if STORE == "memory" else f"lmdb:{directory}/keys?size=2g"

    def own(self, server):
        self.stack.callback(server.stop)
        return server

    def start_redis(self, setup):
        if setup in ("cluster", "sentinel"):
            self.server = self.own(Cluster() if setup == "cluster" else Watched())
            return self.server.line().split()[2]
        self.server = self.own(Redis())
        if setup in ("sharding", "no-scan"):
            self.server = self.own(Sharding(self.server, self.own(Redis()), scans=setup == "sharding"))
        if setup == "denied":
            self.server.cli("ACL", "SETUSER", "gateway", "on", ">secret", *ACL_WITHOUT_INDEX)
        return f"redis://{'gateway:secret@' * (setup == 'denied')}127.0.0.1:{self.server.port}"

    def start_postgres(self, setup):
        self.server = self.own(Postgres("shared_buffers=128MB"))
        self.server.need("idem")
        if setup == "denied":
            self.server.sql(f"REVOKE {INDEX_RIGHTS} FROM gateway")
        return f"postgres://gateway@127.0.0.1:{(self.own(Pooler(self.server)) if setup == 'pooler' else self.server).port}/postgres"

    def gateway(self, workers=1):
        return self.guarded(f"idempotency_lease {LEASE}s; idempotency_label $uri;", LOCATION, workers=workers,
                            http=f"idempotency_store keys {self.uri} timeout=10s {self.options}; {self.level}")

    def start(self, gateways, keys=LARGE):
        """A memory store has only one gateway."""
        started = [self.gateway()] if STORE == "memory" else []
        subprocess.run([tool("fill_store"), store_path(started[0]) if started else self.uri, str(keys)], check=True)
        return started or [self.gateway() for _ in range(gateways)]

    def indexed(self):
        return int(self.server.cli("ZCOUNT", "idem:doubts", "-inf", "(0") if STORE == "redis"
                   else self.server.sql("SELECT count(*) FROM idem.doubt_keys"))

    def heartbeats(self):
        return int(self.server.cli("ZCOUNT", "idem:doubts", "0", f"({2 ** 50}") if STORE == "redis"
                   else self.server.sql("SELECT count(*) FROM idem.doubt_heartbeats"))

    def drop_ids(self):
        """The index is as if a writer without the rights for it had left the doubts."""
        if STORE == "redis":
            self.server.cli("ZREMRANGEBYSCORE", "idem:doubts", "-inf", "(0")
        else:
            self.server.sql("DELETE FROM idem.doubt_keys")


@pytest.fixture
def site_with(guarded, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda setup="plain": Site(stack, guarded, tmp_path, setup)


def wait_for_doubts(gateways, causes, exact=True):
    """Returns the seconds until all gateways show these counts."""
    began = time.monotonic()
    for gateway in gateways:
        while True:
            doubts = store(gateway)["doubts"]
            if ({each["cause"]: each["count"] for each in doubts["causes"]}, doubts["exact"]) == (causes, exact):
                break
            assert time.monotonic() < began + 120, (doubts, gateway.log()[-2000:])
            settle(0.5)  # each scrape continues the scan of all keys, which must not be what finds them
        assert doubts["count"] == sum(causes.values())
    return time.monotonic() - began


def leave_doubts(gateway, count, name="lost"):
    with concurrent.futures.ThreadPoolExecutor(4) as clients:
        list(clients.map(lambda n: request(gateway, "/lost?rst=1", f"{name}-{n}"), range(count)))


def kill_while_running(gateway, tally, count):
    """Returns the pid of the worker. Its successor runs afterwards."""
    (worker,) = gateway.workers()
    with contextlib.ExitStack() as clients:
        for n in range(count):
            clients.enter_context(Http1(gateway.port)).send("/killed?gate=never", f"killed-{n}")
        wait_until(lambda: tally.count("/killed") == count)
        if STORE == "memory":
            gateway.kill_worker(worker)
        else:
            gateway.kill()
            gateway.start()
    return worker


def logged_deaths(gateway, worker):
    return re.findall(rf"the lease of key (\w{{64}}) has expired, so it is in doubt \(cause gateway-died, gateway \S+/{worker}\)", gateway.log())


@pytest.mark.redis_only
def test_a_gateway_shows_the_doubts_of_another(site_with):
    site = site_with()
    first, second = site.start(2)
    leave_doubts(first, 300)  # more than one page
    wait_for_doubts([first, second], {"reset": 300})
    assert not store(second)["keys"]["whole"] and len(store(second)["keys"]["list"]) == 50
    assert metric(second, "idempotency_keys", store="keys", state="in_doubt") == 300
    idem("resolve", "--retry", "--yes", "--store", site.uri, "lost-0")
    wait_for_doubts([first, second], {"reset": 299})


@pytest.mark.postgres_only
def test_a_gateway_fills_a_new_index(site_with):
    site = site_with()
    gateway = site.gateway()
    leave_doubts(gateway, 110)
    wait_until(lambda: site.indexed() == 110)
    assert "index of doubts" not in gateway.log()


def add_indexed_doubts(server, count):
    server.sql(f"""INSERT INTO idem.cells SELECT id, id, 'doubt', id, id || id, 1, now(), now(), 0, 86400000, now() + '1 day', now() + '1 day', false, ''
        FROM generate_series(1, {count}) n, decode(md5(n::text), 'hex') id;
        INSERT INTO idem.doubt_keys SELECT scope, key FROM idem.cells;
        INSERT INTO idem.doubt_index (expires, built) VALUES (now() + '5 minutes', now())""")


@pytest.mark.release
@pytest.mark.postgres_only
def test_one_call_checks_one_page_of_the_index(site_with):
    site = site_with()
    add_indexed_doubts(site.server, 1000)
    site.server.sql("DELETE FROM idem.cells WHERE key NOT IN (SELECT key FROM idem.cells ORDER BY key DESC LIMIT 3)")
    site.server.sql("SELECT idem.update_doubts('a', false, false, 'offer', 0, '')")
    assert site.server.sql("SELECT count(*) FROM idem.page_doubts('', '', 100)") == "100" and site.indexed() == 900
    assert "3 keys are in doubt" in idem("doctor", site.uri, code=None) and site.indexed() == 3


@pytest.mark.sweep
@pytest.mark.postgres_only
@pytest.mark.parametrize("index", ["current", "lost"])
def test_a_large_index_is_counted_and_emptied_while_one_connection_serves_requests(site_with, guarded, index):
    def serve_until(condition):
        deadline = time.monotonic() + 180
        while not condition():
            assert time.monotonic() < deadline, store(gateway)["doubts"]
            for _ in range(20):
                assert request(gateway, "/a", secrets.token_hex(8)).status == 200
                settle(0.05)

    def shows(count):
        doubts = store(gateway)["doubts"]
        return (doubts["count"], doubts["exact"]) == (count, True)

    site = site_with()
    add_indexed_doubts(site.server, 300000)
    if index == "lost":
        site.server.sql("TRUNCATE idem.doubt_keys, idem.doubt_index")
    gateway = guarded("", LOCATION, workers=1, http=f"idempotency_store keys {site.uri}?connections=1 timeout=1s;")
    serve_until(lambda: shows(300000))
    if index == "current":
        site.server.sql("DELETE FROM idem.cells WHERE state = 'doubt'")
        serve_until(lambda: shows(0) and site.indexed() == 0)


@pytest.mark.sweep
@pytest.mark.parametrize("setup,keys", [("plain", 10 ** 6), ("level-0.5", 10 ** 6),
                                        *((setup, LARGE) for setup in ["encrypted", *SETUPS])])
@pytest.mark.each_store("sweep")
def test_every_replica_shows_every_doubt(site_with, tally, setup, keys):
    """pytest -s prints the times."""
    site = site_with(setup)
    gateways = site.start(3, keys)
    built = wait_for_doubts(gateways, {})
    for n in range(3):
        leave_doubts(gateways[n % len(gateways)], 100, f"lost{n}")
    shown = wait_for_doubts(gateways, {"reset": 300})
    worker = kill_while_running(gateways[0], tally, 20)
    died = wait_for_doubts(gateways, {"reset": 300, "gateway-died": 20})
    wait_until(lambda: all(len(logged_deaths(gateway, worker)) >= 20 for gateway in gateways), 60)
    assert {each["label"] for each in store(gateways[-1])["keys"]["list"]} == {"encrypted" if setup == "encrypted" else "/lost"}
    if STORE != "memory":
        idem("resolve", "--retry", "--yes", "--store", site.uri, "lost0-0")
        wait_for_doubts(gateways, {"reset": 299, "gateway-died": 20})
    assert all(len(logged_deaths(gateway, worker)) == 20 and "index of doubts" not in gateway.log() for gateway in gateways)
    print(f"\n{STORE}, {setup}, {keys} keys: first count {built:.1f} s, new doubts {shown:.1f} s, after a kill {died:.1f} s")


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_the_only_gateway_logs_its_keys_after_a_restart_without_any_request(site_with, tally):
    site = site_with()
    gateway = site.gateway()
    request(gateway, "/a", "first")
    wait_until(site.heartbeats)
    site.start(0, 100000)  # after the first search, so that only the heartbeat causes another
    worker = kill_while_running(gateway, tally, 20)
    wait_until(lambda: len(logged_deaths(gateway, worker)) == 20, 90)
    wait_until(lambda: site.heartbeats() == 0)


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_an_idle_gateway_finds_the_keys_of_one_that_was_killed_long_after_its_last_claim(site_with, tally):
    site = site_with()
    idle, killed = site.start(2)
    request(killed, "/a", "first")
    wait_until(site.heartbeats, 30)
    wait_until(lambda: site.heartbeats() == 0, 30)
    (worker,) = killed.workers()
    with Http1(killed.port) as client:
        client.send("/killed?gate=never", "killed")
        wait_until(site.heartbeats)
        request(killed, "/a", "last")
        settle(16)  # by now only the lock keeps the heartbeat
        assert site.heartbeats() == 1
        killed.kill()
    wait_until(lambda: logged_deaths(idle, worker), 40)


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_a_gateway_or_command_that_stops_in_order_leaves_no_heartbeat(site_with):
    site = site_with("pooler" if STORE == "postgres" else "plain")
    gateway = site.gateway()
    request(gateway, "/a", "first")
    wait_until(site.heartbeats)
    wait_for_doubts([gateway], {})
    gateway.stop(quick=False)
    wait_until(lambda: site.heartbeats() == 0)
    for _ in range(5):
        idem("doctor", site.uri, code=None)
    wait_until(lambda: site.heartbeats() == 0)


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_a_gateway_that_stops_during_its_search_lets_another_begin(site_with):
    def is_granted():
        if STORE == "redis":
            return float(site.server.cli("ZSCORE", "idem:doubts", "search-ends") or 0) > 2 ** 50
        return site.server.sql("SELECT count(search_ends) FROM idem.doubt_index") == "1"

    site = site_with()
    # A search whose pages fail lasts four seconds.
    if STORE == "redis":
        site.server.cli("ACL", "SETUSER", "default", "-scan")
    else:
        site.server.sql("ALTER FUNCTION idem.search_doubts SET search_path = pg_temp")
    gateway = site.gateway()
    wait_until(is_granted, 60)
    gateway.stop(quick=False)
    wait_until(lambda: not is_granted())


@pytest.mark.release
@pytest.mark.postgres_only
def test_a_gateway_that_could_not_add_its_doubts_does_not_call_its_count_exact(site_with):
    site = site_with()
    site.server.sql("INSERT INTO idem.doubt_index (expires, built) VALUES ('infinity', now())")
    site.server.sql("ALTER TABLE idem.doubt_heartbeats ADD CHECK (process <> 'missed')")  # so it cannot ask for a search
    site.server.sql(f"REVOKE {INDEX_RIGHTS} FROM gateway")
    (gateway,) = site.start(1)
    wait_until(lambda: "cannot be used" in gateway.log(), 60)
    leave_doubts(gateway, 3)
    site.server.sql(f"GRANT {INDEX_RIGHTS} TO gateway")
    wait_until(lambda: "cannot update the index" in gateway.log(), 90)
    wait_until(lambda: settle(1) or "cannot be used" not in str(store(gateway)["doubts"]["advice"]))
    assert "may lack keys" in str(store(gateway)["doubts"]["advice"])


@pytest.mark.release
@pytest.mark.redis_only
def test_a_doubt_that_cannot_be_read_makes_the_count_inexact(site_with):
    site = site_with()
    (gateway,) = site.start(1, 0)
    leave_doubts(gateway, 3)
    wait_until(lambda: site.indexed() == 3, 60)
    doubts = [name for name, _, _ in site.server.records("idem:")]
    assert len(doubts) == 3
    site.server.cli("SETRANGE", doubts[0], "5", "2")  # a newer format
    wait_until(lambda: "idem verify" in str(store(gateway)["doubts"]["advice"]), 30)
    wait_for_doubts([gateway], {"reset": 2}, exact=False)


@pytest.mark.release
@pytest.mark.redis_only
def test_counting_runs_no_script_for_each_doubt(site_with):
    def calls(command):
        return sum(map(int, re.findall(rf"cmdstat_{command}:calls=(\d+)", site.server.cli("INFO", "commandstats"))))

    site = site_with()
    (gateway,) = site.start(1, 0)
    leave_doubts(gateway, 200)
    wait_until(lambda: site.indexed() == 200, 60)
    site.server.cli("CONFIG", "RESETSTAT")
    leave_doubts(gateway, 1, "news")
    wait_until(lambda: calls("pttl") >= 200, 60)
    assert calls("eval(?:sha)?") < 100


@pytest.mark.release
@pytest.mark.redis_only
def test_a_thousand_doubts_cost_an_idle_gateway_few_commands_and_hide_no_death(site_with, tally):
    """pytest -s prints the rate."""
    site = site_with()
    idle = site.gateway()
    leave_doubts(idle, 1000)
    wait_until(lambda: site.indexed() == 1000, 60)
    settle(25)
    before = int(site.server.info("total_commands_processed"))
    settle(60)
    rate = (int(site.server.info("total_commands_processed")) - before) / 60
    print(f"{rate:.1f} commands a second")
    assert rate <= 4.9  # A count every half hour adds 1.1.
    wait_for_doubts([idle], {"reset": 1000})
    worker = kill_while_running(site.gateway(), tally, 5)
    wait_until(lambda: len(logged_deaths(idle, worker)) == 5, 60)


@pytest.mark.release
@pytest.mark.redis_only
def test_a_failover_of_the_index_causes_a_search(site_with):
    site = site_with("cluster")
    (gateway,) = site.start(1, 20000)
    leave_doubts(gateway, 60)
    wait_for_doubts([gateway], {"reset": 60})
    master = site.server.holder("idem:doubts")
    master.cli("ZREMRANGEBYSCORE", "idem:doubts", "-inf", "(0")  # as if the replica had missed them
    replica = next(each for each in site.server.servers if f"master_port:{master.port}" in each.cli("INFO", "replication"))
    replica.cli("CLUSTER", "FAILOVER")
    wait_until(lambda: replica in site.server.masters())
    wait_until(lambda: replica.cli("ZCOUNT", "idem:doubts", "-inf", "(0") == "60", 40)


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_a_lost_index_is_built_again_and_drops_finished_keys(site_with):
    site = site_with()
    first, second = site.start(2)
    leave_doubts(first, 60)
    wait_for_doubts([second], {"reset": 60})
    if STORE == "redis":
        site.server.cli("DEL", "idem:doubts")
    else:
        site.server.kill()
        wait_for_doubts([second], {"reset": 60}, exact=False)
        site.server.start()
    wait_until(lambda: site.indexed() == 60, 60)
    wait_for_doubts([second], {"reset": 60})
    idem("purge", "--state", "in_doubt", "--yes", "--store", site.uri, code=None)
    wait_for_doubts([first, second], {})
    wait_until(lambda: site.indexed() == 0, 120)


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_doubts_that_nobody_has_added_are_found(site_with):
    site = site_with()
    (gateway,) = site.start(1, 0)
    wait_for_doubts([gateway], {})
    leave_doubts(gateway, 60)
    wait_until(lambda: site.indexed() == 60)
    site.drop_ids()

    def are_found():
        request(gateway, "/a", secrets.token_hex(8))  # an idle gateway patrols more slowly
        settle(0.5)
        return site.indexed() >= 60

    wait_until(are_found, 90)


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_without_the_index_the_log_the_status_and_doctor_say_what_to_add(site_with):
    site = site_with("denied")
    first, second = site.start(2)
    leave_doubts(first, 3)
    cure = "+zadd +zrem +zscore +zrangebyscore +zremrangebyscore" if STORE == "redis" else "run idem init --role ROLE"
    wait_until(lambda: cure in first.log())
    wait_for_doubts([first], {"reset": 3}, exact=False)
    assert cure in store(first)["doubts"]["advice"] and cure in idem("doctor", site.uri, code=None)
    assert metric(first, "idempotency_doubts_exact", store="keys") == 0
    if STORE == "redis":
        assert "\nz" not in site.server.cli("ACL", "LOG")
        site.server.cli("ACL", "SETUSER", "gateway", *cure.split())
    else:
        idem("init", "--role", "gateway", site.server.uri("idem", "owner"))
    wait_for_doubts([first, second], {"reset": 3})
    report = idem("doctor", site.uri, code=None)
    assert store(first)["doubts"]["advice"] is None and cure not in report and "3 keys are in doubt with cause reset" in report
    assert first.log().count(cure) == 1


@pytest.mark.release
@pytest.mark.redis_only
def test_without_scan_new_doubts_are_counted_but_not_called_exact(site_with):
    first, second = site_with("no-scan").start(2, 0)
    wait_until(lambda: "cannot search for keys in doubt" in first.log() + second.log(), 60)
    leave_doubts(first, 3)
    wait_for_doubts([second], {"reset": 3}, exact=False)


@pytest.mark.release
@pytest.mark.redis_only
def test_the_index_follows_its_slot_to_another_master(site_with):
    site = site_with("cluster")
    first, second = site.start(2)
    wait_for_doubts([second], {})
    source = site.server.holder("idem:doubts")
    target = next(master for master in site.server.masters() if master is not source)
    slot = source.cli("CLUSTER", "KEYSLOT", "idem:doubts")
    target.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", source.cli("CLUSTER", "MYID"))
    source.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", target.cli("CLUSTER", "MYID"))
    assert source.cli("MIGRATE", target.host, str(target.port), "idem:doubts", "0", "10000") == "OK"
    leave_doubts(first, 60)
    wait_for_doubts([second], {"reset": 60})
