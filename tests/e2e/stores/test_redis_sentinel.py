"""A Redis master that Sentinels watch: the gateway asks them for it, and follows when another one takes over."""
import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.load import PatientLoad, code
from harness.redis import Redis, Sentinel, Watched, caught_up, linked
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only


@pytest.fixture
def watched():
    watched = Watched()
    yield watched
    watched.stop()


@pytest.mark.release
def test_when_the_master_is_killed_under_load_gateways_follow_and_no_acknowledged_key_executes_twice(guarded, tally, watched):
    line = watched.line(options="?wait_replicas=1,500")
    gateways = [guarded("idempotency_lease 20s; idempotency_wait 0;", http=line) for _ in range(2)]
    load = PatientLoad(gateways, clients=4)
    load.go_on()
    master = watched.master()
    # what it still takes would be lost with it
    master.lose_replicas()
    wait_until(lambda: load.refused, what="a write that no replica has")
    master.kill()
    wait_until(lambda: watched.master() not in (None, master), 30, "another master")
    load.go_on()
    load.end(tally)
    assert not any("can be executed again" in gateway.log() for gateway in gateways)


@pytest.mark.release
def test_a_failover_that_loses_a_response_is_reported(guarded, key, watched):
    gateway = guarded(http=watched.line(), workers=1)
    for n in range(6):
        assert request(gateway, "/a", f"{key}-{n}").status == 200
    master = watched.master()
    wait_until(lambda: caught_up(master) == 2)
    master.lose_replicas()
    assert request(gateway, "/a", key).status == 200
    master.kill()
    wait_until(lambda: "the store has lost data" in gateway.log(), 40)
    assert "another server" not in gateway.log()


@pytest.mark.release
def test_a_claim_whose_connection_broke_is_not_executed_before_replicas_have_it(guarded, tally, key, watched):
    """It is found again over a new connection, which has written nothing; then the master dies."""
    gateway = guarded("idempotency_wait 0;", http=watched.line(options="?wait_replicas=1,300"), workers=1)
    wait_until(lambda: request(gateway, "/b", key + "-b").status == 200, 10, "the gateway to be ready")
    master = watched.master()
    replicas = watched.replicas()
    for replica in replicas:
        replica.freeze()
    with Http1(gateway.port) as client:
        client.send("/a", key)
        wait_until(lambda: len(master.records("idem:")) == 2, what="the claim")
        master.cli("CLIENT", "KILL", "TYPE", "normal")
        assert code(client.read()) == "store-unavailable" and tally.count("/a") == 0
    master.kill()
    for replica in replicas:
        replica.thaw()
    wait_until(lambda: watched.master() not in (None, master), 30, "another master")
    wait_until(lambda: request(gateway, "/a", key).status == 200, 20, "the key to be executed")
    assert request(gateway, "/a", key).replayed and tally.count("/a") == 1


@pytest.mark.release
def test_when_the_master_is_changed_under_load_no_answer_is_lost(guarded, tally, watched):
    """The old one is there, and takes writes until it is told that it is a replica. So all replicas must be waited for:
    one alone may still follow the old one, and acknowledge what the new one never hears of."""
    line = watched.line(options="?wait_replicas=2,500")
    gateways = [guarded("idempotency_lease 20s; idempotency_wait 0;", http=line) for _ in range(2)]
    load = PatientLoad(gateways, clients=4)
    load.go_on()
    master = watched.master()
    watched.sentinels[0].cli("SENTINEL", "FAILOVER", "main")
    wait_until(lambda: watched.master() not in (None, master), 30, "another master")
    # as the Sentinels do after ten seconds
    master.cli("REPLICAOF", master.host, str(watched.master().port))
    load.go_on()
    load.end(tally)


def view_of_master(sentinel):
    lines = sentinel.cli("SENTINEL", "MASTER", "main").split("\n")
    return dict(zip(lines[::2], lines[1::2], strict=True))


@pytest.mark.release
def test_an_ordered_switch_loses_nothing_while_writes_are_paused(guarded, tally, watched):
    """Nobody waits for replicas, and the old master lives on."""
    gateways = [guarded("idempotency_lease 20s; idempotency_wait 0;", http=watched.line()) for _ in range(2)]
    load = PatientLoad(gateways, clients=4)
    load.go_on()
    master = watched.master()
    for sentinel in watched.sentinels:
        sentinel.cli("SENTINEL", "SET", "main", "down-after-milliseconds", "30000")
    master.cli("CLIENT", "PAUSE", "15000", "WRITE")
    wait_until(lambda: caught_up(master) == 2, what="the replicas to have all")
    # A Sentinel's PING waits behind its paused PUBLISH. The operator takes longer than the former down-after-milliseconds.
    wait_until(lambda: int(view_of_master(watched.sentinels[0])["last-ping-sent"]) > 2300, what="an unanswered PING")
    assert [view_of_master(sentinel)["flags"] for sentinel in watched.sentinels] == ["master"] * 3
    watched.sentinels[0].cli("SENTINEL", "FAILOVER", "main")
    wait_until(lambda: watched.master() not in (None, master), 30, "another master")
    load.go_on()
    # A Sentinel disconnects all clients of a server that it turns into a replica, so one query may fail.
    wait_until(lambda: master.cli("ROLE", check=False).startswith("slave"), 30, "the old master to follow")
    for sentinel in watched.sentinels:
        sentinel.cli("SENTINEL", "SET", "main", "down-after-milliseconds", "2000")
    load.go_on()
    load.end(tally)


def test_a_duplicate_that_waits_is_answered_by_the_new_master(guarded, tally, key, watched):
    line = watched.line(options="?wait_replicas=1,500")
    one, other = (guarded("idempotency_lease 20s; idempotency_wait 30s;", http=line, workers=1) for _ in range(2))
    with Http1(one.port) as client:
        client.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a"))
        master = watched.master()
        wait_until(lambda: caught_up(master) == 2, what="all replicas to have the claim")  # it waited for one
        watched.sentinels[0].cli("SENTINEL", "FAILOVER", "main")
        wait_until(lambda: watched.master() not in (None, master), 30, "another master")
        wait_until(lambda: code(request(other, "/b", key + "-b")) is None, 10, "the gateway to follow")
        with Http1(other.port) as waiter:
            waiter.send("/a?gate=g", key)
            tally.open("g")
            first, again = client.read(), waiter.read()
    assert first.status == 200 and tally.count("/a") == 1, (first.body, one.log()[-2000:])
    assert again.replayed and again.same_as(first), (again.status, again.body, other.log()[-2000:])


def test_without_the_replicas_that_are_wanted_keys_are_refused_and_not_executed(guarded, tally, key, watched):
    gateway = guarded("idempotency_wait 0;", http=watched.line(options="?wait_replicas=2,300"), workers=1)
    first = request(gateway, "/a", key)
    replica = watched.replicas()[0]
    replica.kill()
    answer = request(gateway, "/a", key + "-new")
    assert code(answer) == "store-unavailable" and tally.count("/a") == 1
    assert "wait_replicas wants 2: keys are refused" in gateway.log()
    # both replicas have acknowledged this one
    assert request(gateway, "/a", key).same_as(first)
    replica.start()
    wait_until(lambda: linked(watched.master()) == 2, what="the replica to be there again")
    assert request(gateway, "/a", key).same_as(first)
    # the claim that was not acknowledged was taken back
    wait_until(lambda: request(gateway, "/a", key + "-new").status == 200, 5)
    assert tally.count("/a") == 2 and "enough replicas" in gateway.log()


def test_sentinels_that_are_gone_are_passed_over(guarded, tally, key, watched):
    watched.sentinels[0].kill()
    gateway = guarded(http=watched.line(), workers=1)
    first = request(gateway, "/a", key)
    assert first.status == 200
    # with the one that was asked gone as well nobody is needed, while the master is there
    watched.sentinels[1].kill()
    assert request(gateway, "/a", key).same_as(first) and tally.count("/a") == 1


@pytest.mark.release
def test_a_name_that_no_sentinel_knows_is_told(guarded, tally, key, watched):
    gateway = guarded(http=watched.line().replace("/main", "/other"), workers=1)
    assert code(request(gateway, "/a", key)) == "store-unavailable" and tally.count("/a") == 0
    wait_until(lambda: "a Sentinel does not know this master: check the name in the URI" in gateway.log(), 5)


@pytest.fixture
def locked_sentinel():
    master = Redis()
    sentinel = Sentinel(master, 1, 1).start()
    sentinel.cli("ACL", "SETUSER", "default", "resetpass", ">s3cret")
    yield f"redis+sentinel://{sentinel.host}:{sentinel.port}/main"
    sentinel.stop()
    master.stop()


@pytest.mark.release
def test_the_password_of_the_sentinels_comes_from_its_own_file(guarded, key, locked_sentinel, tmp_path):
    uri = f"{locked_sentinel}?sentinel_password_file={tmp_path}/password"
    (tmp_path / "password").write_text("wr0ng\n", encoding="ascii")
    gateway = guarded(http=f"idempotency_store keys {uri} timeout=10s;", workers=1)
    assert code(request(gateway, "/a", key)) == "store-unavailable"
    (tmp_path / "password").write_text("s3cret\n", encoding="ascii")
    wait_until(lambda: request(gateway, "/a", key).status == 200, 30)
    assert "the server reports Redis" in idem("doctor", uri, code=None)
    assert "see sentinel_password_file" in gateway.log() and "wr0ng" not in gateway.log()


def test_a_sentinel_that_wants_a_password_names_the_option_for_it(guarded, key, locked_sentinel):
    gateway = guarded(http=f"idempotency_store keys {locked_sentinel} timeout=10s;", workers=1)
    assert code(request(gateway, "/a", key)) == "store-unavailable"
    assert "the server requires a password: add sentinel_password=" in gateway.log()
