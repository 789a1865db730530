"""Several keys share a script only where that is safe, and the doctor says whether they do."""
import contextlib
import re
import socket
import subprocess
import uuid

import pytest

from harness.client import Http2, request
from harness.gateway import BUILD
from harness.managed import Sharding
from harness.manual import find_text
from harness.ports import free_port
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only

RELEASED_RIGHTS = """~idem:* &idem:* -@all +eval +evalsha +exists +getrange +set +del +pttl +pexpire +setrange +time +publish +subscribe
    +unsubscribe +ping +wait +info +select +asking +scan +zadd +zrem +zscore +zrangebyscore +zremrangebyscore""".split()
ADMIN = ("--user", "admin", "on", ">secret", "~*", "&*", "+@all")
CALLER = [("Authorization", "ann")]
# With "everysec", Redis answers before it has written its file if an earlier fsync is still running.
DURABLE = ("--appendonly", "yes", "--appendfsync", "always")


def count_keys(words):
    return int(words[2]) if words[0].startswith(b"EVAL") else 0


class Proxy(Sharding):
    """Uses its first `width` servers, and counts the batches. With a `refusal`, it takes no script with several keys."""

    def __init__(self, *servers):
        self.width, self.refusal, self.batches = len(servers), None, 0
        super().__init__(*servers)

    def route(self, shards, words):
        self.batches += words[0] == b"EVALSHA" and count_keys(words) > 1
        if self.refusal and count_keys(words) > 1:
            return self.refusal(shards[0], words)
        return super().route(shards[:self.width], words)


class Nutcracker:
    host = "127.0.0.1"

    def __init__(self, directory, servers, settings):
        self.port = free_port()
        lines = [f"listen: {self.host}:{self.port}", "redis: true", "hash: murmur", *settings, "servers:",
                 *(f" - {server.host}:{server.port}:1 shard{number}" for number, server in enumerate(servers))]
        (directory / "nutcracker.yml").write_text("\n  ".join(["keys:", *lines]) + "\n")
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "nutcracker", "-c", directory / "nutcracker.yml",
                                         "-o", directory / "nutcracker.log", "--stats-addr", self.host, "--stats-port", str(free_port())])
        wait_until(self.listens, what="nutcracker to listen")

    def listens(self):
        with socket.socket() as client:
            return client.connect_ex((self.host, self.port)) == 0

    def stop(self):
        self.process.kill()
        self.process.wait()


class WithInfo(Proxy):
    """nutcracker closes a connection that sends INFO. So this sends commands without a key to the second server instead."""

    def route(self, shards, words):
        has_key = count_keys(words) or words[0] in (b"GETRANGE", b"PTTL", b"SET", b"DEL")
        return super().route(shards[:1] if has_key else shards[1:], words)


@pytest.fixture
def own():
    with contextlib.ExitStack() as stack:
        def stop_later(server):
            stack.callback(server.stop)
            return server

        yield stop_later


@pytest.fixture
def served(guarded):
    return lambda uri: guarded(http=f'idempotency_store keys "{uri}" timeout=10s;', workers=1)


def uri_of(server, options="&batch=on", user=None):
    return f"redis://{f'{user}:secret@' if user else ''}{server.host}:{server.port}?connections=1{options}"


def send(gateway, keys):
    """Sends ten requests at a time, and returns how many were replayed."""
    responses = []
    with Http2(gateway.port2) as client:
        for first in range(0, len(keys), 10):
            with client.at_once():
                streams = [client.send("/a", key, headers=CALLER) for key in keys[first:first + 10]]
            responses += client.read_all(streams)
    assert {response.status for response in responses} == {200}
    return sum(response.replayed for response in responses)


def execute(gateway, count=50):
    keys = [str(uuid.uuid4()) for _ in range(count)]
    assert send(gateway, keys) == 0
    return keys


def assert_executes_once(gateway):
    keys = execute(gateway)
    assert send(gateway, sorted(keys)) == len(keys)
    assert request(gateway, "/a", keys[-1], headers=[("Authorization", "bob")]).status == 409


def doctor(uri):
    return subprocess.run([f"{BUILD}/cli/idem", "doctor", uri], capture_output=True, text=True, timeout=60, check=False).stdout


def test_a_pinned_request_takes_two_scripts_with_the_released_rights(own, served):
    server = own(Redis("--user", "gateway", "on", ">secret", *RELEASED_RIGHTS))
    uri = uri_of(server, "&batch=on", "gateway")
    gateway = served(uri)
    assert_executes_once(gateway)

    def count_scripts(requests):
        server.cli("CONFIG", "RESETSTAT")
        execute(gateway, requests)
        return int(re.search(r"cmdstat_evalsha:calls=(\d+)", server.cli("INFO", "commandstats"))[1])

    # The refused caller got its 409 before its lock was released, which is one more script.
    wait_until(lambda: not any(b" locked " in cell for _, cell, _ in server.records("idem:")), what="the release")
    # Stay below 100 claims: then the gateway searches the store for doubts, which also runs a script.
    assert count_scripts(1) == 2
    assert count_scripts(10) <= 11  # The backend's responses need not come at once.
    assert server.cli("ACL", "LOG") == ""
    assert "keys are sent in batches" in doctor(uri)


@pytest.mark.parametrize("shards, options, reason", [
    (2, "&batch=on", "commands sent to this address reach different servers"),
    (1, "&batch=off", "the URI has batch=off"),
    (1, "&evicting=refuse", "the URI has evicting=refuse")])
def test_keys_are_sent_one_by_one(own, served, shards, options, reason):
    proxy = own(Proxy(*(own(Redis()) for _ in range(shards))))
    assert_executes_once(served(uri_of(proxy, options)))
    assert proxy.batches == 0
    assert f"keys are sent one by one: {reason}" in doctor(uri_of(proxy, options))


@pytest.mark.parametrize("maxmemory", ["1gb", "100mb"])
def test_a_server_that_can_evict_gets_batches(own, served, maxmemory):
    server = own(Redis("--maxmemory", maxmemory, "--maxmemory-policy", "volatile-lru"))
    gateway = served(uri_of(server))
    assert_executes_once(gateway)
    server.cli("CONFIG", "RESETSTAT")
    send(gateway, [str(uuid.uuid4()) for _ in range(100)])
    times = int(re.search(r"cmdstat_time:calls=(\d+)", server.cli("INFO", "commandstats"))[1])  # Each script with claims reads the time once.
    assert times < 100


def test_a_server_that_hides_its_identity_gets_no_batch(own, served):
    proxy = own(Proxy(own(Redis("--rename-command", "INFO", ""))))
    assert_executes_once(served(uri_of(proxy)))
    assert proxy.batches == 0


@pytest.mark.release
@pytest.mark.parametrize("shards, settings", [(1, []), (2, []), (2, ['hash_tag: "::"'])], ids=["one", "two", "two by scope"])
def test_nutcracker_gets_batches_only_if_it_has_one_server(own, served, tmp_path, shards, settings):
    servers = [own(Redis()) for _ in range(shards)]
    proxy = own(WithInfo(own(Nutcracker(tmp_path, servers, settings)), servers[0]))
    assert_executes_once(served(uri_of(proxy)))
    assert (proxy.batches > 0) == (shards == 1)


@pytest.mark.release
def test_nutcracker_by_itself_is_refused(own, served, tally, tmp_path, key):
    gateway = served(uri_of(own(Nutcracker(tmp_path, [own(Redis()), own(Redis())], []))))
    assert request(gateway, "/a", key, headers=CALLER).status == 503 and tally.count() == 0


def test_a_new_shard_runs_no_batch_and_ends_them(own, served):
    old, new = own(Redis()), own(Redis())
    execute(served(uri_of(new)))  # So it has all scripts that it can get from another gateway.
    proxy = own(Proxy(old, new))
    proxy.width = 1
    gateway = served(uri_of(proxy))
    execute(gateway)
    proxy.width = 2
    wait_until(lambda: execute(gateway, 10) and "if a shard was added behind a proxy" in gateway.log(), what="the warning")
    proxy.batches = 0
    assert_executes_once(gateway)
    assert proxy.batches == 0


def refuse_slots(*_):
    return b"-CROSSSLOT Keys in request don't hash to the same slot\r\n"


def fail_afterwards(shard, words):
    Proxy.ask(shard, words)
    return b"-ERR upstream timed out\r\n"


@pytest.mark.parametrize("refusal, error", [(refuse_slots, "CROSSSLOT"), (fail_afterwards, "ERR upstream")])
def test_no_request_fails_when_a_proxy_begins_to_refuse_batches(own, served, refusal, error):
    proxy = own(Proxy(own(Redis())))
    gateway = served(uri_of(proxy))
    execute(gateway)
    proxy.refusal = refusal
    assert_executes_once(gateway)
    assert f"keys are no longer sent in batches: {error}" in gateway.log()
    assert f"keys are sent one by one: {error}" in doctor(uri_of(proxy))


@pytest.mark.parametrize("default_rights, options", [(["+ping"], ""), (["+ping", "+set", "+del", "+select", "~idem:*"], "&batch=on")])
def test_keys_survive_a_crash_of_a_server_with_a_restricted_default_user(own, served, key, default_rights, options):
    """Older servers load a script's several writes from the append-only file with that user's rights."""
    server = own(Redis(*DURABLE, *ADMIN, "--user", "default", "on", "nopass", *default_rights))
    gateway = served(uri_of(server, options, "admin"))
    keys = execute(gateway)
    server.kill()
    server.start()
    wait_until(lambda: request(gateway, "/a", key, headers=CALLER).status == 200)
    assert send(gateway, keys) == len(keys)
    is_at_risk = "+set" not in default_rights and "add batch=on" in doctor(uri_of(server, "", "admin"))
    assert ("a restart can lose all of them" in doctor(uri_of(server, "&batch=on", "admin"))) == is_at_risk


@pytest.mark.release
@pytest.mark.parametrize("is_documented", [True, False])
def test_the_documented_default_user_restores_all_that_the_store_has_written(own, served, key, is_documented):
    line = find_text(r"^user default off (.*)")
    rights = line.split() if is_documented else ["~idem:*", "+set", "+del", "+select"]
    server = own(Redis("--appendonly", "yes", "--appendfsync", "always", *ADMIN, "--user", "default", "on", "nopass", "+ping", *rights))
    gateway = served(uri_of(server, "&batch=on", "admin"))
    execute(gateway)
    request(gateway, "/a?drop=1", key, headers=CALLER)

    def ask(*words):
        return server.cli("--user", "admin", "--pass", "secret", "--no-auth-warning", *words)

    def describe_keys():
        return {name: (ask("PEXPIRETIME", name), ask("ZRANGE", name, "0", "-1", "WITHSCORES") if name == "idem:doubts" else None) for name in ask("KEYS", "*").split()}

    wait_until(lambda: ask("ZCOUNT", "idem:doubts", "-inf", "(0") == "1", 60)
    gateway.stop()
    before = describe_keys()
    server.kill()
    server.start()
    after = describe_keys()  # The doctor's trial changes the index of doubts.
    is_at_risk = not is_documented and "add batch=on" in doctor(uri_of(server, "", "admin"))
    assert (after != before) == is_at_risk
    findings = doctor(uri_of(server, "&batch=on", "admin"))
    assert ("is not allowed to write the index of doubts" in findings) == (line.removeprefix("~idem:* ") in findings) == is_at_risk


def test_without_the_option_keys_survive_a_later_restriction_of_the_default_user(own, served, tmp_path, key):
    users = tmp_path / "users.acl"
    users.write_text("user default on nopass ~* &* +@all\n")
    server = own(Redis(*DURABLE, "--aclfile", str(users)))
    keys = execute(served(uri_of(server, "")))
    users.write_text("user default on nopass +ping\nuser admin on >secret ~* &* +@all\n")
    server.kill()
    server.start()
    gateway = served(uri_of(server, "", "admin"))
    wait_until(lambda: request(gateway, "/a", key, headers=CALLER).status == 200)
    assert send(gateway, keys) == len(keys)
