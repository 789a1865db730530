"""Redis evicts keys, loses its data or is replaced: the gateway says so, and only then."""
import contextlib
import re

import pytest

from harness.client import request
from harness.idem import idem
from harness.load import code
from harness.managed import Managed
from harness.moving_name import MovingName
from harness.ports import free_port
from harness.redis import QUICK, Redis, Sentinel, caught_up
from harness.status import LOCATION, metric, store
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only

LOST = "the store has lost data"
CHANGED = "it is another server than before"
DURABLE = ("--appendonly", "yes", "--appendfsync", "always")


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def redis(stack):
    def start(*options, host="127.0.0.1", port=None):
        server = Redis(*options, host=host, start=False)
        server.port = port or server.port
        stack.callback(server.stop)
        return server.start()

    return start


@pytest.fixture
def managed(stack):
    def start(*servers, **how):
        proxy = Managed(*servers, **how)
        stack.callback(proxy.stop)
        return proxy

    return start


@pytest.fixture
def served(guarded):
    def start(uri, extra=""):
        return guarded(extra, server=LOCATION, http=f'idempotency_store keys "{uri}" timeout=10s;', workers=1)

    return start


@pytest.fixture
def name(monkeypatch, tmp_path):
    return MovingName(monkeypatch, tmp_path, "127.0.0.1")


def uri_of(server, more=""):
    return f"redis://{server.host}:{server.port}{more}"


def record(gateway, key, count=6):
    for n in range(count):
        assert request(gateway, "/a", f"{key}-{n}").status == 200


def logged(gateway, text):
    wait_until(lambda: text in gateway.log(), 30, f"{text} in the log")


def losses(gateway):
    return {cause for cause in ("evicted", "data_lost", "server_changed")
            if metric(gateway, "idempotency_store_loss_timestamp_seconds", store="keys", cause=cause)}


def risk(gateway):
    return metric(gateway, "idempotency_store_eviction_risk", store="keys")


def surveyed(gateway, server):
    """Until the gateway has read what the server says now, and has acted on it."""
    for _ in range(2):
        limit = int(server.info("maxmemory")) + (1 << 30)
        server.cli("CONFIG", "SET", "maxmemory", str(limit))
        wait_until(lambda: (store(gateway)["bytes"] or {}).get("limit") == limit, 30, "a survey")


def leave_room(server, megabytes):
    server.cli("CONFIG", "SET", "maxmemory", str(int(server.info("used_memory")) + (megabytes << 20)))


def doctor(uri, exit_code=None):
    return idem("doctor", uri, code=exit_code)


# Eviction


@pytest.mark.ci
def test_evicted_keys_are_reported(served, redis, key):
    server = redis("--maxmemory-policy", "volatile-lru")
    gateway = served(uri_of(server, "?evicting=warn"))
    record(gateway, key)
    assert risk(gateway) == 2 and losses(gateway) == set()
    leave_room(server, 1)
    for n in range(40):
        request(gateway, "/a?len=100000", f"{key}-large-{n}")
    logged(gateway, "it has evicted ")
    assert losses(gateway) == {"evicted"}
    assert re.search(r"(?m)^warning +the server has evicted \d+ keys", doctor(uri_of(server, "?evicting=warn"), 1))


@pytest.mark.parametrize("hidden, option", [([], ""), ([], "?batch=on"), ([], "?evicting=refuse"), (["maxmemory_policy"], "?evicting=refuse")],
                         ids=["default", "batches", "known policy", "hidden policy"])
def test_new_keys_are_refused_before_the_server_evicts(served, redis, managed, tally, key, hidden, option):
    server = redis("--maxmemory-policy", "volatile-lru", "--maxmemory", "100mb")
    gateway = served(uri_of(managed(server, hidden=hidden), option))
    record(gateway, key, 1)
    server.cli("SETRANGE", "of another program", str(39 << 20), "x")  # Beside this, the responses are small.
    server.cli("CONFIG", "SET", "maxmemory", str((int(server.info("used_memory")) + (7 << 20)) * 100 // 90))

    def post(n):
        return request(gateway, "/b?len=50000", f"{key}-large-{n}")

    taken = next((n for n in range(200) if post(n).status != 200), 200)
    assert 80 < taken < 170
    # Redis soon shrinks idle buffers by about 100 kB. Just above 90 %, that would make room for another key.
    server.cli("CONFIG", "SET", "maxmemory", str(int(server.info("used_memory")) * 100 // 95))
    assert {code(post(n)) for n in range(taken, 200)} == {"store-unavailable"}
    assert all(post(n).replayed for n in range(taken))
    assert tally.count("/b") == taken and server.info("evicted_keys") == "0"
    assert "the server uses 90 % of its maxmemory and would soon evict" in gateway.log()
    server.make_room()
    assert request(gateway, "/a", key + "-new").status == 200


@pytest.mark.parametrize("hidden, option", [(["maxmemory_policy"], ""), (["maxmemory"], ""), (["used_memory"], ""), ([], "?evicting=warn")])
def test_a_nearly_full_server_is_used_if_it_hides_that_or_the_uri_accepts_it(served, redis, managed, key, hidden, option):
    server = redis("--maxmemory-policy", "volatile-lru")
    server.cli("SETRANGE", "cached", str(40 << 20), "x")
    leave_room(server, 3)
    assert code(request(served(uri_of(server)), "/a", key)) == "store-unavailable"
    assert request(served(uri_of(managed(server, hidden=hidden), option)), "/a", key).status == 200


@pytest.mark.parametrize("option, passes", [("", False), ("?evicting=refuse", True), ("?evicting=warn", True)])
def test_init_and_doctor_fail_on_an_evicting_policy_unless_the_uri_chooses(redis, option, passes):
    uri = uri_of(redis("--maxmemory-policy", "volatile-lru", "--maxmemory", "100mb", *DURABLE), option)
    idem("init", uri, code=0 if passes else 3)
    assert ("set its maxmemory-policy to noeviction" in idem.said) != passes
    assert re.search(f"(?m)^{'warning' if passes else 'problem'} +maxmemory-policy is volatile-lru", doctor(uri, 0 if passes else 1))


@pytest.mark.release
@pytest.mark.parametrize("option, executions", [("", 2), ("?evicting=refuse", 1)], ids=["the fault", "the way around"])
def test_a_server_that_hides_its_policy_evicts_keys_unless_the_uri_refuses(served, redis, managed, tally, key, option, executions):
    server = redis("--maxmemory-policy", "volatile-ttl")
    gateway = served(uri_of(managed(server, hidden=["maxmemory_policy"]), option))
    request(gateway, "/charges", key)
    leave_room(server, 4)
    for n in range(1000):  # Redis evicts the oldest of a few random keys, so it needs many turns to meet the payment.
        request(gateway, "/b?len=50000", f"{key}-large-{n}")
    request(gateway, "/charges", key)
    assert tally.count("/charges") == executions


def test_refusing_needs_to_see_the_memory(served, redis, key):
    gateway = served(uri_of(redis("--rename-command", "INFO", ""), "?evicting=refuse"))
    assert code(request(gateway, "/a", key)) == "store-unavailable"
    assert "evicting=refuse needs used_memory and maxmemory" in gateway.log()


@pytest.mark.ci
def test_a_hidden_field_is_unknown_and_disables_nothing_else(served, redis, managed, key):
    hidden = ["maxmemory_policy", "redis_version", "server_time_usec", "role"]
    server = redis("--maxmemory-policy", "volatile-lru")
    uri = uri_of(managed(server, hidden=hidden))
    gateway = served(uri)
    record(gateway, key)
    assert "whether it evicts keys cannot be checked" in gateway.log() and risk(gateway) == 1
    found = doctor(uri)
    assert all(re.search(f"(?m)^warning .* cannot be checked: INFO does not show {field} ", found) for field in hidden)
    assert "noeviction\n" not in found
    server.fill()
    logged(gateway, "it has evicted ")


def test_init_passes_on_a_full_server_but_not_where_every_key_is_refused(redis):
    server = redis()
    server.fill()
    assert idem("init", uri_of(server), code=None) == "" and idem.code == 0
    assert "cannot be checked" in idem.said and "at its maxmemory" in idem.said
    idem("init", uri_of(redis("--rename-command", "INFO", ""), "?evicting=refuse"), code=3)
    assert "evicting=refuse needs used_memory and maxmemory" in idem.said


@pytest.mark.ci
def test_a_server_without_info_is_used_and_watched(served, redis, key):
    server = redis("--rename-command", "INFO", "")
    gateway = served(uri_of(server))
    record(gateway, key)
    assert risk(gateway) == 1 and "whether it evicts keys cannot be checked" in doctor(uri_of(server), 0)
    server.cli("FLUSHALL")
    logged(gateway, LOST)


# Lost data


def test_a_server_that_comes_back_empty_is_reported(served, redis, key):
    server = redis()
    gateway = served(uri_of(server))
    record(gateway, key, 1)
    server.kill()
    server.start()
    logged(gateway, LOST)
    assert losses(gateway) == {"data_lost"}


def test_a_server_that_comes_back_from_a_snapshot_is_reported(served, redis, key):
    server = redis()
    gateway = served(uri_of(server))
    record(gateway, key)
    server.cli("SAVE")
    record(gateway, key + "-later", 1)
    server.kill()
    server.start()
    logged(gateway, LOST)


@pytest.mark.ci
def test_a_flush_is_reported_though_the_keys_are_recorded_again(served, redis, key):
    server = redis()
    gateway, other = served(uri_of(server)), served(uri_of(server))
    record(gateway, key)
    server.cli("FLUSHDB")
    record(other, key)
    logged(gateway, "a recorded response disappeared after a flush")


@pytest.mark.ci
def test_an_idle_gateway_reports_a_flush_though_the_index_of_doubts_is_back(served, redis, key):
    server = redis()
    idle = served(uri_of(server))
    record(served(uri_of(server)), key, 1)
    wait_until(lambda: "idem:doubts" in server.cli("KEYS", "*"))
    surveyed(idle, server)
    server.cli("EVAL", "local index = redis.call('DUMP', KEYS[1]) redis.call('FLUSHDB') redis.call('RESTORE', KEYS[1], 0, index)", "1", "idem:doubts")
    logged(idle, "its database was flushed")


@pytest.mark.ci
def test_what_loses_nothing_is_not_reported(served, redis, key):
    """Keys that an operator removes or that expire, a flush of another database, and a restart from the disk."""
    server = redis(*DURABLE)
    gateway, brief = served(uri_of(server)), served(uri_of(server), "idempotency_ttl 3s;")
    record(gateway, key)
    record(brief, key + "-brief")
    for n in range(6):
        idem("forget", "--store", uri_of(server), f"{key}-{n}", "--yes")
    surveyed(gateway, server)
    record(gateway, key + "-kept")
    server.cli("-n", "1", "FLUSHDB")
    surveyed(gateway, server)
    server.kill()
    server.start()
    surveyed(gateway, server)
    assert losses(gateway) == losses(brief) == set()


@pytest.mark.ci
def test_a_forgotten_key_is_no_loss_where_info_shows_no_flushes(served, redis, managed, key):
    server = redis()
    gateway = served(uri_of(managed(server, hidden=["cmdstat_"])))
    record(gateway, key, 1)
    idem("forget", "--store", uri_of(server), key + "-0", "--yes")
    surveyed(gateway, server)
    assert losses(gateway) == set()


@pytest.mark.ci
def test_a_user_without_info_is_not_denied_at_every_check(served, redis, key):
    """Providers raise an alarm for denied commands."""
    server = redis()
    server.cli("ACL", "SETUSER", "idem", "on", ">s3cret", "~*", "&*", "+@all", "-info")
    gateway = served(f"redis://idem:s3cret@{server.host}:{server.port}")
    record(gateway, key, 1)

    def counted(what):
        return int(re.search(what, server.cli("INFO", "commandstats"))[1])

    def denied_after_a_check():
        asked = counted(r"getrange:calls=(\d+)")
        wait_until(lambda: counted(r"getrange:calls=(\d+)") > asked, 30, "a check")
        return counted(r"info:.*rejected_calls=(\d+)")

    assert denied_after_a_check() == denied_after_a_check()


# Another server under the same name


def two_servers(redis, *options, cluster=False):
    first = redis(*options, *(("--cluster-port", str(free_port())) if cluster else ()))
    second = redis(*options, *(("--cluster-port", str(free_port()), "--cluster-announce-ip", "127.0.0.2") if cluster else ()),
                   host="127.0.0.2", port=first.port)
    return first, second


def moves_to(server, gateway, key):
    """No request fails meanwhile."""
    keys = (f"{key}-{n}" for n in range(10 ** 6))

    def arrived():
        assert request(gateway, "/a", next(keys)).status == 200
        return server.records("idem:")

    wait_until(arrived, 30, "the gateway to move")


@pytest.mark.ci
def test_a_gateway_follows_its_name_and_reports_another_server(served, redis, name, tally, key):
    first, second = two_servers(redis)
    uri = f"redis://store.test:{first.port}"
    old = served(uri)
    record(old, key)
    wait_until(lambda: int(second.info("uptime_in_seconds")) > 2)
    name.move("127.0.0.2")
    moves_to(second, old, key + "-moving")
    logged(old, CHANGED)
    logged(old, LOST)
    wait_until(lambda: first.connections() == 1, what="the first server to be left")
    assert request(served(uri), "/b", key).same_as(request(old, "/b", key)) and tally.count("/b") == 1
    assert losses(old) == {"server_changed", "data_lost"} and "cannot use the server" not in old.log()


@pytest.mark.ci
def test_a_promoted_replica_is_no_other_server_and_a_failed_lookup_no_move(served, redis, name, key):
    first, second = two_servers(redis, *QUICK, *DURABLE)
    second.cli("REPLICAOF", first.host, str(first.port))
    wait_until(lambda: caught_up(first) == 1)
    gateway = served(f"redis://store.test:{first.port}")
    record(gateway, key)
    name.move("")
    surveyed(gateway, first)
    wait_until(lambda: caught_up(first) == 1)
    second.cli("REPLICAOF", "NO", "ONE")
    name.move("127.0.0.2")
    surveyed(gateway, second)
    assert request(gateway, "/a", key + "-0").replayed and losses(gateway) == set() and "[error]" not in gateway.log()


@pytest.mark.ci
def test_a_master_that_restarts_while_its_replica_takes_over_is_no_other_server(served, redis, name, key):
    """It returns with a new replication id, but without the replicas to acknowledge anything."""
    first, second = two_servers(redis, *QUICK, *DURABLE)
    second.cli("REPLICAOF", first.host, str(first.port))
    wait_until(lambda: caught_up(first) == 1 and int(second.info("uptime_in_seconds")) > 6)
    first.kill()
    second.cli("REPLICAOF", "NO", "ONE")
    first.start()
    gateway = served(f"redis://store.test:{first.port}?wait_replicas=1,100")
    assert code(request(gateway, "/a", key)) == "store-unavailable"
    surveyed(gateway, first)
    name.move("127.0.0.2")
    first.kill()
    surveyed(gateway, second)
    assert losses(gateway) == set()


@pytest.mark.ci
def test_another_server_is_reported_although_the_first_has_lost_its_replica(served, redis, name, key):
    first, second = two_servers(redis, *QUICK)
    replica = redis(*QUICK, "--replicaof", first.host, str(first.port))
    origin = redis(*QUICK)
    second.cli("REPLICAOF", origin.host, str(origin.port))
    wait_until(lambda: replica.info("master_link_status") == second.info("master_link_status") == "up")
    wait_until(lambda: int(second.info("uptime_in_seconds")) > 6)
    second.cli("REPLICAOF", "NO", "ONE")
    gateway = served(f"redis://store.test:{first.port}?wait_replicas=1,5000")
    record(gateway, key)
    replica.kill()
    surveyed(gateway, first)
    name.move("127.0.0.2")
    first.kill()
    logged(gateway, CHANGED)


@pytest.mark.ci
def test_a_first_replica_that_takes_over_between_two_checks_is_no_other_server(served, redis, name, key):
    """A master takes a new replication id when its first replica connects."""
    first, second = two_servers(redis, *QUICK)
    wait_until(lambda: int(second.info("uptime_in_seconds")) > 6)
    gateway = served(f"redis://store.test:{first.port}")
    record(gateway, key)
    second.cli("REPLICAOF", first.host, str(first.port))
    wait_until(lambda: second.info("master_link_status") == "up")
    second.cli("REPLICAOF", "NO", "ONE")
    name.move("127.0.0.2")
    first.kill()
    wait_until(lambda: request(gateway, "/a", key + "-0").replayed)
    assert losses(gateway) == set()


@pytest.mark.ci
def test_a_name_that_alternates_between_the_addresses_of_one_server_fails_no_request(served, redis, name, key):
    server = redis("--bind", "127.0.0.1", "127.0.0.2")
    gateway = served(f"redis://store.test:{server.port}")
    keys = (f"{key}-{n}" for n in range(10 ** 6))

    def has_left(address):
        record(gateway, next(keys), 1)
        return f"laddr={address}:" not in server.cli("CLIENT", "LIST")

    record(gateway, key + "-first")
    for old, new in (("127.0.0.1", "127.0.0.2"), ("127.0.0.2", "127.0.0.1")):
        name.move(new)
        wait_until(lambda old=old: has_left(old), 30, "the gateway to move")
    assert losses(gateway) == set() and f"store.test:{server.port}: " not in gateway.log()


@pytest.mark.ci
def test_a_gateway_follows_its_name_to_another_cluster(served, redis, name, key):
    first, second = two_servers(redis, "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1", cluster=True)
    for server in (first, second):
        server.cli("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
    wait_until(lambda: all("cluster_state:ok" in server.cli("CLUSTER", "INFO") for server in (first, second)))
    gateway = served(f"redis+cluster://store.test:{first.port}")
    record(gateway, key)
    name.move("127.0.0.2")
    logged(gateway, CHANGED)
    logged(gateway, LOST)
    moves_to(second, gateway, key + "-moved")


def test_the_nodes_behind_the_load_balancer_of_a_cluster_are_no_other_servers(served, redis, managed, key):
    buses = free_port(), free_port()
    first, second = nodes = [redis("--cluster-enabled", "yes", "--cluster-port", str(bus)) for bus in buses]
    first.cli("CLUSTER", "ADDSLOTSRANGE", "0", "8191")
    second.cli("CLUSTER", "ADDSLOTSRANGE", "8192", "16383")
    first.cli("CLUSTER", "MEET", second.host, str(second.port), str(buses[1]))
    wait_until(lambda: all("cluster_state:ok" in node.cli("CLUSTER", "INFO") and int(node.info("uptime_in_seconds")) > 2 for node in nodes), 30)
    balancer = managed(*nodes)
    gateway = served(f"redis+cluster://{balancer.host}:{balancer.port}?connections=16")
    record(gateway, key)
    assert losses(gateway) == set()


@pytest.mark.ci
def test_a_gateway_follows_the_name_of_its_sentinel(served, redis, stack, name, key):
    masters, port = (redis(), redis()), free_port()
    for number, master in enumerate(masters, 1):
        sentinel = Sentinel(master, number, 1)
        sentinel.host, sentinel.port = f"127.0.0.{number}", port
        stack.callback(sentinel.stop)
        sentinel.start()
    gateway = served(f"redis+sentinel://store.test:{port}/main")
    record(gateway, key)
    wait_until(lambda: int(masters[1].info("uptime_in_seconds")) > 2)
    name.move("127.0.0.2")
    moves_to(masters[1], gateway, key + "-moving")
    logged(gateway, LOST)
    assert "cannot query the Sentinel" not in gateway.log()


# A server that cannot record


@pytest.mark.parametrize("fault, why", [("no #!lua", "refuses a script that begins with #!lua"), ("no GETRANGE", "without GETRANGE")])
def test_nothing_is_executed_where_nothing_can_be_recorded(served, redis, managed, tally, key, fault, why):
    server = redis()
    uri = uri_of(managed(server, shebang=fault != "no #!lua"))
    if fault == "no GETRANGE":
        server.cli("ACL", "SETUSER", "default", "-getrange")
    gateway = served(uri)
    assert code(request(gateway, "/a", key)) == "store-unavailable" and tally.count() == 0
    logged(gateway, why)
    idem("init", uri, code=3)
    assert why in idem.said and why in doctor(uri, 3)


def test_a_check_that_the_user_may_not_run_stops_nothing(served, redis, key):
    """Somebody else has loaded the scripts."""
    server = redis()
    record(served(uri_of(server)), key)
    server.cli("ACL", "SETUSER", "default", "-eval")
    gateway = served(uri_of(server))
    record(gateway, key + "-more")
    assert request(gateway, "/a", key + "-0").replayed and "whether it can record responses cannot be checked" in gateway.log()


@pytest.mark.ci
def test_a_round_that_another_gateway_has_continued_is_no_loss(served, redis, tally, key):
    server = redis()
    gateways = [served(uri_of(server), "idempotency_contract jsonrpc;") for _ in range(2)]
    for state, gateway in enumerate(gateways):
        tally.bodies["a"] = b'{"id":1,"result":{"resultType":"input_required","requestState":"%d"}}' % (state + 1)
        assert not request(gateway, "/?is=a", key, body=b'{"id":1,"method":"tools/call","params":{"requestState":"%d"}}' % state).replayed
    server.cli("CLIENT", "KILL", "TYPE", "normal")
    surveyed(gateways[0], server)
    assert not losses(gateways[0])
