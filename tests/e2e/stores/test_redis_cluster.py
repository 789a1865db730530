"""A Redis cluster: each key is where its slot is, also while slots move and masters change."""
import contextlib
import re

import pytest
import redis

from harness.client import Http1, request
from harness.counts import counts
from harness.gateway import stopped_timers
from harness.idem import idem
from harness.load import PatientLoad
from harness.redis import Cluster, linked
from harness.status import LOCATION, store, wait_for_waiters
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only


@pytest.fixture(scope="module")
def shared():
    cluster = Cluster()
    yield cluster
    cluster.stop()


@pytest.fixture
def cluster(shared):
    """The one of all stories here: each leaves it whole."""
    for master in shared.masters():
        master.cli("FLUSHALL")
    return shared


def times(server, command):
    """How often the server was given that command."""
    found = re.search(rf"cmdstat_{command}:calls=(\d+)", server.cli("INFO", "commandstats"))
    return int(found.group(1)) if found else 0


def test_keys_are_on_all_masters_and_are_found_from_any_of_them(guarded, tally, key, cluster):
    one = guarded(http=cluster.line(), workers=1)
    other = guarded(http=cluster.line(seeds=6), workers=1)
    published = [times(server, "publish") for server in cluster.servers]
    firsts = [request(one, f"/a?len={n}", f"{key}-{n}") for n in range(60)]
    for n, first in enumerate(firsts):
        assert first.status == 200 and request(other, f"/a?len={n}", f"{key}-{n}").same_as(first)
    assert tally.count("/a") == 60
    assert [times(server, "publish") for server in cluster.servers] == published, "nobody waited"
    assert all(master.records("idem:") for master in cluster.masters())


def test_the_page_shows_the_server_that_will_be_full_first(guarded, cluster):
    gateway = guarded(server=LOCATION, http=cluster.line(), workers=1)
    masters = cluster.masters()
    try:
        for master, limit in zip(masters, (300, 100, 200)):
            master.cli("CONFIG", "SET", "maxmemory", f"{limit}mb")
        wait_until(lambda: (store(gateway)["bytes"] or {}).get("limit") == 100 << 20)
    finally:
        for master in masters:
            master.cli("CONFIG", "SET", "maxmemory", "0")


@contextlib.contextmanager
def noting_scripts(masters, scripts):
    """Adds the scripts that are run for the one locked key. Periodic ones, whose number depends on time, do not name it."""
    (master, name), = [(master, name) for master in masters for name, cell, _ in master.records("idem:") if b" locked " in cell]
    with redis.Redis(unix_socket_path=master.socket) as client:
        client.config_set("slowlog-log-slower-than", 0, "slowlog-max-len", 10000)
        client.slowlog_reset()
        yield
        client.config_set("slowlog-log-slower-than", -1)
        commands = [entry["command"].split() for entry in client.slowlog_get(-1)]
    scripts += [words for words in commands if words[0] == b"EVALSHA" and name.encode() in words]


def test_a_duplicate_that_waits_is_woken_wherever_the_key_is(guarded, tally, key, cluster):
    one, other = (guarded("idempotency_wait 30s;", LOCATION, http=cluster.line(timeout="5s"), workers=1, stops_timers=True) for _ in range(2))
    masters, scripts = cluster.masters(), []
    for n in range(20):
        with Http1(one.port) as first, Http1(other.port) as duplicate:
            first.send(f"/a?gate={n}", f"{key}-{n}")
            wait_until(lambda: tally.count("/a") == n + 1)
            duplicate.send(f"/a?gate={n}", f"{key}-{n}")
            wait_for_waiters(other, 1)
            with stopped_timers(other), noting_scripts(masters, scripts):
                tally.open(str(n))
                assert first.read().same_as(duplicate.read())
    # each master has a third of the keys
    assert tally.count("/a") == 20
    # a completion and an answer for each: nobody had to ask in vain
    assert 2 * 20 <= len(scripts) <= 2 * 20 + 5


def test_a_slot_that_is_on_its_way_is_found_at_both_ends(guarded, tally, key, cluster):
    """ASK: what is not at the old place any more, or not yet, is at the new one."""
    gateway = guarded("idempotency_wait 0;", http=cluster.line(), workers=1)
    first = request(gateway, "/a", key)
    ((name, _, _),) = [cell for master in cluster.masters() for cell in master.records("idem:")]
    slot = cluster.servers[0].cli("CLUSTER", "KEYSLOT", name)
    source = cluster.holder(name)
    target = next(master for master in cluster.masters() if master is not source)
    ids = {server: server.cli("CLUSTER", "MYID") for server in (source, target)}
    target.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
    source.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[target])
    assert request(gateway, "/a", key).same_as(first)
    # as if it had never been there: it is made at the new place
    source.cli("DEL", name)
    second = request(gateway, "/a", key)
    assert second.status == 200 and not second.replayed and times(target, "asking") >= 2
    assert request(gateway, "/a", key).same_as(second) and source.cli("EXISTS", name) != "1"
    for server in (target, source):
        server.cli("CLUSTER", "SETSLOT", slot, "NODE", ids[target])
    assert request(gateway, "/a", key).same_as(second)
    assert target.cli("EXISTS", name) == "1" and tally.count("/a") == 2


@pytest.mark.release
@counts("slots", 100, 1000)
def test_while_slots_move_under_load_no_answer_is_lost_and_nothing_executed_twice(guarded, tally, cluster, slots):
    load = PatientLoad([guarded(http=cluster.line()) for _ in range(2)], clients=4)
    load.go_on()
    masters = cluster.masters()
    for source, target in zip(masters, masters[1:]):
        cluster.move(slots, source, target)
    load.go_on()
    load.end(tally)


def test_the_printed_rights_are_enough_permit_no_reset_and_are_tried_on_each_master(guarded, key, cluster):
    uri = cluster.line().split()[2].replace("://", "://me:PASSWORD@")
    rights = idem("init", "--print", "--role", "me", uri).split()
    for server in cluster.servers:
        server.cli(*rights)
    assert "no permissions" in cluster.servers[0].cli("ACL", "DRYRUN", "me", "CLUSTER", "RESET")
    gateway = guarded(http=f"idempotency_store keys {uri} timeout=5s;", workers=1)
    assert request(gateway, "/a", key).status == 200 and request(gateway, "/a", key).replayed
    assert not re.search("grant|lacks|cannot be checked|RESET", idem("doctor", uri))
    for master in cluster.masters():
        master.cli("ACL", "SETUSER", "me", "-set")
        idem("init", uri, code=3)
        assert cluster.address(master) in idem.said
        master.cli("ACL", "SETUSER", "me", "+set")
    cluster.servers[0].cli("ACL", "SETUSER", "me", "+cluster")
    assert "the user is allowed to run CLUSTER RESET" in idem("doctor", uri)


@pytest.mark.release
def test_a_master_that_was_flushed_is_reported(guarded, key, cluster):
    gateway = guarded(http=cluster.line(), workers=1)
    for n in range(60):
        request(gateway, "/a", f"{key}-{n}")
    master = cluster.masters()[1]
    master.cli("FLUSHALL")
    wait_until(lambda: f"{cluster.address(master)}: the store has lost data" in gateway.log())


def test_scripts_that_the_servers_have_forgotten_are_sent_again(guarded, tally, key, cluster):
    gateway = guarded("idempotency_wait 0;", http=cluster.line(), workers=1)
    for n in range(4):
        for master in cluster.masters():
            master.cli("SCRIPT", "FLUSH")
        assert request(gateway, "/a", f"{key}-{n}").status == 200
        assert request(gateway, "/a", f"{key}-{n}").replayed
    assert tally.count("/a") == 4


@pytest.mark.release
def test_when_a_master_is_killed_under_load_its_replica_takes_over_and_nothing_is_executed_twice(guarded, tally, cluster):
    line = cluster.line(options="?wait_replicas=1,500", seeds=6)
    gateways = [guarded("idempotency_lease 20s; idempotency_wait 0;", http=line) for _ in range(2)]
    load = PatientLoad(gateways, clients=4)
    load.go_on()
    master = cluster.masters()[0]
    # what it still takes would be lost with it
    master.lose_replicas()
    wait_until(lambda: load.refused, what="a write that no replica has")
    master.kill()
    wait_until(lambda: len(cluster.masters()) == 3, 30, "the replica to take over")
    # it comes back as the replica that the new master lacks
    master.start()
    load.go_on()
    load.end(tally)
    assert not any("can be executed again" in gateway.log() for gateway in gateways)


def test_what_wait_replicas_cannot_keep_is_told(guarded, key, cluster):
    """A master that restarts at once, and a slot that moves to a master without a replica."""
    line = cluster.line(options="?wait_replicas=1,500")
    gateway = guarded(http=line, workers=1)
    assert request(gateway, "/a", key).status == 200
    assert "set appendonly yes and appendfsync always" in gateway.log() and "set min-replicas-to-write to 1" in gateway.log()
    told = idem("doctor", line.split()[2], code=1)
    assert told.count("if this server restarts before a replica takes over") == 3 and told.count("min-replicas-to-write is not set") == 3
    for server in cluster.servers:
        server.cli("CONFIG", "SET", "min-replicas-to-write", "1")
    try:
        assert "min-replicas-to-write" not in idem("doctor", line.split()[2], code=1)
        assert "min-replicas-to-write" not in idem("doctor", cluster.line().split()[2], code=1)
    finally:
        for server in cluster.servers:
            server.cli("CONFIG", "SET", "min-replicas-to-write", "0")


@pytest.mark.sweep
def test_a_master_that_is_cut_off_from_its_cluster_is_left(guarded, tally, key, cluster):
    """It answers, and refuses. The others know who has its slots now, and they are asked."""
    gateway = guarded("idempotency_wait 0;", http=cluster.line(), workers=1)
    for n in range(20):
        assert request(gateway, "/a", f"{key}-{n}").status == 200
    master = cluster.masters()[0]
    others = [server for server in cluster.servers if server is not master]
    master.cut_off(others)
    try:
        wait_until(lambda: sum(server.cli("ROLE").startswith("master") for server in others) == 3, 30, "the replica to take over")
        wait_until(lambda: all(request(gateway, "/a", f"{key}-{n}").replayed for n in range(20)), 10, "the gateway to follow")
        assert all(request(gateway, "/b", f"{key}-b-{n}").status == 200 for n in range(20))
    finally:
        master.rejoin()
    assert tally.count("/a") == 20
    wait_until(lambda: len(cluster.masters()) == 3 and all(linked(one) == 1 for one in cluster.masters()), 30,
               "the old master to follow the new one")
