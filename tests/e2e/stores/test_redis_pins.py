"""A new pin needs no script, and still keeps a key from running for a second caller, whatever Redis or a proxy replies."""
import contextlib
import itertools
import uuid

import pytest

from harness.clicks import send as click
from harness.client import request
from harness.managed import Sharding
from harness.manual import find_text
from harness.outcomes import describe
from harness.redis import QUICK, Cluster, Redis, Watched, following
from harness.wait import wait_until

pytestmark = pytest.mark.redis_only

CHANGED = "409 caller-changed"
PIN = b"idem pin, no key".hex().encode()


class Proxy(Sharding):
    """Calls on_pin(words) before it passes on a command for a pin, and sends what on_reply(words, reply) returns."""

    def __init__(self, server):
        self.on_pin, self.on_reply = lambda words: None, lambda words, reply: reply
        super().__init__(server)

    def route(self, shards, words):
        if any(PIN in word for word in words):
            self.on_pin(words)
        return self.on_reply(words, super().route(shards, words))


@pytest.fixture
def own():
    """Stops the given servers after the test."""
    with contextlib.ExitStack() as stack:
        yield lambda server: (stack.callback(server.stop), server)[1]


def send(gateway, key, caller="old", path="/a"):
    return describe(request(gateway, path, key, headers=[("Authorization", caller)]))


def await_store(gateway):
    wait_until(lambda: send(gateway, str(uuid.uuid4()), path="/up") == "200", what="the store")


def describe_store(server, user="", options="batch=off"):
    return f'idempotency_store keys "redis://{user}127.0.0.1:{server.port}?{options}" timeout=10s;'


def start(guarded, server, **uri):
    gateway = guarded(http=describe_store(server, **uri), workers=1)
    await_store(gateway)
    return gateway


def assert_pinned(gateway, tally, key):
    assert [send(gateway, key), send(gateway, key, "renewed"), send(gateway, key)] == ["200", CHANGED, "200 replayed"]
    assert tally.count("/a") == 1


def test_a_new_pin_needs_no_script_and_an_existing_one_is_obeyed(guarded, tally, key, own):
    proxy = own(Proxy(own(Redis())))
    gateway, commands = start(guarded, proxy), []
    proxy.on_pin = lambda words: commands.append(words[0])
    assert send(gateway, str(uuid.uuid4()), path="/up") == "200"
    assert commands == [b"SET", b"GETRANGE"]
    assert_pinned(gateway, tally, key)


@pytest.mark.parametrize("option", ["wait_replicas=1,5000", "evicting=refuse"])
def test_an_option_that_only_the_script_obeys_also_holds_for_pins(guarded, own, option):
    server = own(Redis(*QUICK, "--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"))
    own(Redis(*QUICK, "--replicaof", server.host, str(server.port)))
    wait_until(lambda: following(server, 1), what="the replica")
    proxy = own(Proxy(server))
    gateway, commands = start(guarded, proxy, options=f"batch=off&{option}"), []
    proxy.on_pin = lambda words: commands.append(words[0])
    assert send(gateway, str(uuid.uuid4()), path="/up") == "200"
    assert b"EVALSHA" in commands and b"SET" not in commands


def test_a_form_tries_no_set_for_its_turn_which_usually_exists(guarded, tally, own):
    proxy, commands = own(Proxy(own(Redis()))), []
    gateway = guarded("idempotency_contract double-submit;", http=describe_store(proxy), workers=1)
    proxy.on_pin = lambda words: commands.append(words[0])
    for body in (b"n=1", b"n=2", b"n=2"):
        click(gateway, "/a", body)
    assert tally.count("/a") == 2 and b"EVALSHA" in commands and b"SET" not in commands


def test_the_manuals_rights_are_enough(guarded, tally, key, own):
    server = own(Redis())
    rights = find_text(r"^ACL SETUSER gateway on >secret [^`]*").split()
    assert server.cli(*rights) == "OK"
    assert_pinned(start(guarded, server, user="gateway:secret@"), tally, key)
    assert not {"set", "getrange"} & set(server.cli("ACL", "LOG").split()), "neither command was denied"


@pytest.mark.parametrize("trouble", ["full", "replica"])
def test_a_request_whose_pin_is_refused_does_not_run(guarded, tally, key, own, trouble):
    server, master = own(Redis(*QUICK)), own(Redis(*QUICK))
    proxy = own(Proxy(server))
    gateway = start(guarded, proxy)
    begin, end = {"full": (server.fill, server.make_room),
                  "replica": (lambda: server.cli("REPLICAOF", master.host, str(master.port)), lambda: server.cli("REPLICAOF", "NO", "ONE"))}[trouble]
    proxy.on_pin = lambda words: words[0] == b"SET" and begin()
    assert send(gateway, key, path="/up").startswith("503")
    assert tally.count("/up") == 1, "only the request of await_store() has run"
    proxy.on_pin = lambda words: None
    end()
    await_store(gateway)
    assert_pinned(gateway, tally, str(uuid.uuid4()))


@pytest.mark.parametrize("stray", [b"+OK\r\n", b"$32\r\n" + b"0" * 32 + b"\r\n"], ids=["ok", "tag"])
@pytest.mark.parametrize("keeps_own", [True, False], ids=["added", "instead"])
def test_a_stray_reply_lets_no_other_caller_run_a_key(guarded, tally, own, stray, keeps_own):
    proxy = own(Proxy(own(Redis())))
    gateway = start(guarded, proxy)
    for victim in itertools.count():
        path, key, replies = f"/a{victim}", str(uuid.uuid4()), []

        def change(words, reply, victim=victim, replies=replies):
            if not any(PIN in word for word in words):
                return reply
            replies.append(reply)
            return stray + reply * keeps_own if len(replies) == victim + 1 else reply

        assert send(gateway, key, path=path) == "200"
        proxy.on_reply = change
        answer = send(gateway, key, "renewed", path)
        proxy.on_reply = lambda words, reply: reply
        assert tally.count(path) == 1, f"after {victim} good replies, the other caller got {answer}"
        if len(replies) <= victim:
            break
        await_store(gateway)
    assert victim > 0, "no reply was changed"


def test_a_proxy_that_reads_from_a_late_replica_refuses_no_request(guarded, tally, key, own):
    proxy = own(Proxy(own(Redis())))
    gateway = start(guarded, proxy)
    proxy.on_reply = lambda words, reply: b"$0\r\n\r\n" if words[0] == b"GETRANGE" and PIN in words[1] else reply
    assert_pinned(gateway, tally, key)


def test_a_pin_outlasts_a_switch_by_sentinel(guarded, tally, key, own):
    watched = own(Watched(replicas=1, sentinels=1))
    gateway, old = guarded(http=watched.line(timeout="10s"), workers=1), watched.master()
    assert_pinned(gateway, tally, key)
    wait_until(lambda: len(watched.replicas()[0].cells("idem:")) == len(old.cells("idem:")), what="the replica")
    old.kill()
    wait_until(lambda: watched.master() not in (None, old), 30, "a new master")
    await_store(gateway)
    assert send(gateway, key, "renewed") == CHANGED and tally.count("/a") == 1


def test_a_pin_is_found_and_written_while_its_slot_moves(guarded, tally, key, own):
    cluster = own(Cluster())
    gateway = guarded(http=cluster.line(timeout="10s"), workers=1)

    def list_cells():
        return {name for master in cluster.masters() for name, _, _ in master.cells("idem:")}

    assert send(gateway, str(uuid.uuid4())) == "200"
    before = list_cells()
    assert send(gateway, key) == "200"
    (pin,) = (name for name in list_cells() - before if PIN.decode() in name)
    (record,) = list_cells() - before - {pin}
    source = cluster.holder(pin)
    target = next(master for master in cluster.masters() if master is not source)
    slot, target_id = source.cli("CLUSTER", "KEYSLOT", pin), target.cli("CLUSTER", "MYID")
    target.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", source.cli("CLUSTER", "MYID"))
    source.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)
    assert send(gateway, key, "renewed") == CHANGED
    for name in (record, pin):
        cluster.holder(name).cli("DEL", name)
    assert [send(gateway, key), send(gateway, key, "renewed")] == ["200", CHANGED]
    for server in (target, source):
        server.cli("CLUSTER", "SETSLOT", slot, "NODE", target_id)
    assert send(gateway, key, "renewed") == CHANGED and cluster.holder(pin) is target and tally.count("/a") == 3
