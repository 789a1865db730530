"""A pin lives as long as its key, and holds up no request that would not run twice."""
import concurrent.futures
import json
import string
import uuid

import pytest

from harness.admin import Admin, admin_location
from harness.client import Http1, request
from harness.gateway import settle
from harness.idem import Store, idem, uri
from harness.node import NodeService
from harness.outcomes import describe
from harness.status import status
from harness.wait import wait_until

CHANGED, REPLAYED = "409 caller-changed", "201 replayed"
RESPONSE = b"HTTP/1.1 201 Created\n\npaid"


def send(gateway, key, token="one", target="/a?status=201", host="a.example"):
    return describe(request(gateway, target, key, headers=[("Authorization", token), ("Host", host)]))


def count_pins(store):
    return json.loads(idem("stats", "--json", store))["pins"]


@pytest.mark.ci
@pytest.mark.disk_only
def test_rejected_requests_do_not_fill_a_store(guarded, key, tmp_path):
    store = f"lmdb:{tmp_path}/small?size=1m&sync=process"
    gateway = guarded("", "location /revoked { idempotency keys; proxy_pass http://127.0.0.1:$server_port/401; }"
                      "location /401 { return 401; }", http=f"idempotency_store keys {store};")
    assert {send(gateway, str(uuid.uuid4()), target="/revoked") for _ in range(3000)} == {"401"}
    assert count_pins(store) == 0 and send(gateway, key) == "201"


@pytest.mark.disk_only
def test_the_pins_of_many_paths_leave_room_for_every_key(guarded, tmp_path):
    gateway = guarded(http=f"idempotency_store keys lmdb:{tmp_path}/paths?size=8m&sync=process;")
    paths = [f"/{shop}/{product}?status=201" for shop in string.ascii_lowercase for product in "abcdefghijklmnop"]
    assert {send(gateway, str(uuid.uuid4()), target=path) for path in paths} == {"201"}
    assert "is full" not in gateway.log()


@pytest.mark.durable_only
@pytest.mark.each_store("ci")
def test_only_a_key_that_exists_keeps_its_pin(guarded, own_store):
    gateway = guarded(**own_store)
    store = Store(gateway)
    released, forgotten, kept = ([str(uuid.uuid4()), f"order-{number}"] for number in range(3))
    assert [send(gateway, key, target="/a?status=429") for key in released] == ["429"] * 2 and count_pins(store.uri) == 0
    assert [send(gateway, key) for key in forgotten + kept] == ["201"] * 4
    for key in forgotten:
        store("forget", "--yes", "--scope", "one", key)
    assert "\npins     4\n" in store("stats")
    assert store("purge", "--orphans") == "2 pins removed\n" and count_pins(store.uri) == 2
    assert send(gateway, kept[0], "two") == send(gateway, kept[1], host="b.example") == CHANGED
    store("forget", "--yes", "--scope", "one", kept[0])
    assert store("purge", "--yes", "--older", "1d") == "0 keys forgotten\n" and count_pins(store.uri) == 1
    store("purge", "--orphans", "--older", "0", code=2)


@pytest.mark.durable_only
@pytest.mark.each_store("ci")
@pytest.mark.parametrize("key, stranger", [("order-1", {"host": "b.example"}), ("6ac50b84-b7cf-4c53-ac49-cac9a01a84ed", {"token": "two"})], ids=["host", "caller"])
def test_a_running_key_that_is_forgotten_and_purged_returns_with_its_pin(guarded, own_store, tally, key, stranger):
    gateway, target = guarded(**own_store), "/a?status=201&gate=bank"
    store = Store(gateway)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(send, gateway, key, target=target)
        wait_until(tally.count)
        store("forget", "--yes", "--even-running", "--scope", "one", key)
        assert store("purge", "--orphans") == "1 pins removed\n"
        tally.open("bank")
        assert first.result() == "201"
    assert [send(gateway, key, target=target, **who) for who in (stranger, {})] == [CHANGED, REPLAYED]


@pytest.mark.durable_only
@pytest.mark.each_store("ci")
def test_whatever_prolongs_a_key_prolongs_its_pin(guarded, own_store, tally, tmp_path):
    backend, copy = f"proxy_pass http://127.0.0.1:{tally.port}", f"lmdb:{tmp_path}/copy?size=8m"
    gateway = guarded("idempotency_ttl 6s; idempotency_lease 1s;", f"""idempotency_fingerprint $args; {admin_location(tmp_path)}
        location /asking {{ idempotency keys; idempotency_in_doubt ask=/ask; {backend}; }}
        location = /ask {{ {backend}/?status=201; }}""", **own_store)
    store, admin, lost = Store(gateway), Admin(gateway), "/a?status=504"
    asked, resolved, replaced, recorded, control = (str(uuid.uuid4()) for _ in range(5))
    idem("init", copy)

    assert [send(gateway, asked, target=target) for target in (lost, "/asking?status=504")] == ["504", REPLAYED]
    assert send(gateway, recorded, target=lost) == "504"
    assert admin.record(admin.find(recorded, scope="one"), {"status": 201}).status == 200
    assert send(gateway, replaced) == "201"
    store("resolve", "--yes", "--replace", "--done", "-", "--scope", "one", replaced, input=RESPONSE)
    assert send(gateway, resolved, target=lost) == "504"
    idem("copy", "--state", "done", store.uri, copy)
    store("resolve", "--yes", "--done", "-", "--scope", "one", resolved, input=RESPONSE)
    idem("copy", store.uri, copy)

    assert send(gateway, control) == "201"
    wait_until(lambda: "id" not in admin.find(control, scope="one"), 30, "the end of the first ttl")
    settle(1.5)  # a pin outlives its key by the lease and a sixteenth of the ttl
    assert [send(gateway, key, "two", lost) for key in (asked, resolved)] + [send(gateway, replaced, "two")] == [CHANGED] * 3
    assert count_pins(store.uri) == count_pins(copy) == 4


@pytest.mark.disk_only
def test_a_copy_reports_a_pin_that_has_changed_hands(guarded, key, tmp_path):
    gateway, copy = guarded(), f"lmdb:{tmp_path}/copy?size=8m"
    idem("init", copy)
    for token, code in ("one", 0), ("two", 1):
        send(gateway, key, token, "/a?status=422")
        idem("copy", uri(gateway), copy, code=code)
    assert "another caller or host" in idem.said
    idem("copy", "--replace", uri(gateway), copy)
    idem("copy", uri(gateway), copy)


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("first, second", [(201, CHANGED), (429, "201"), (422, "201"), (504, CHANGED)])
def test_a_new_token_waits_for_the_first_attempt(guarded, tally, key, first, second):
    gateway = guarded(server=f"""idempotency_fingerprint same; idempotency_wait 30s;
        location /hasty {{ idempotency keys; idempotency_wait 0; proxy_pass http://127.0.0.1:{tally.port}; }}
        location /idem/ {{ idempotency_status; }}""")
    with Http1(gateway.port) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        client.send(f"/a?status={first}&gate=bank", key, headers=[("Authorization", "one")])
        wait_until(tally.count)
        assert send(gateway, key, "two", "/hasty") == "409 in-progress"
        retry = pool.submit(send, gateway, key, "two")
        wait_until(lambda: status(gateway)["stores"][0]["waiting"] == 1)
        tally.open("bank")
        assert (client.read().status, retry.result()) == (first, second)
    assert tally.count() == (2 if second == "201" else 1)


@pytest.mark.parametrize("directives, second", [
    ("idempotency_scope mail$http_authorization;", CHANGED),
    ("idempotency_scope mail;", "201"),
    ("idempotency_scope mail unverified;", "201"),
    ("idempotency_scope mail$server_name;", "201"),
    ("idempotency_scope mail; idempotency_former_scope post;", "201"),
    ("idempotency_scope mail; idempotency_former_scope $http_authorization;", CHANGED),
])
def test_a_constant_scope_is_no_credential(guarded, tally, key, directives, second):
    gateway = guarded(server=f"""idempotency_fingerprint same;
        location /mail {{ idempotency keys; idempotency_silence scope-constant scope-is-place; {directives} proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert [send(gateway, key), send(gateway, key, "two", "/mail?status=201")] == ["201", second]


@pytest.mark.release
@pytest.mark.disk_only
@pytest.mark.parametrize("scope, second", [('() => "events-of-the-mail-service"', "201"), ("() => `events-of-the-process-${process.pid}`", CHANGED)])
def test_nor_is_it_in_node(guarded, tmp_path, key, scope, second):
    gateway = guarded()
    service = NodeService(tmp_path, "express5", uri(gateway), options={"scope": scope}).start()
    try:
        assert [send(host, key) for host in (gateway, service)] == ["201", second]
    finally:
        service.stop()
