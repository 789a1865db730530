"""In every host, a doubt shows what an operator can search for in the API's log."""
import base64
import json
import secrets
import types

import pytest

from harness.client import Http1, request
from harness.embedded import Service
from harness.idem import Store, idem, uri
from harness.node import NodeService
from harness.status import LOCATION, status
from harness.stores import store_line
from harness.wait import wait_until

pytestmark = pytest.mark.durable_only

TRACE = "0af7651916cd43dd8448eb211c80319c"
PARENT, ID, ALICE = ("traceparent", f"00-{TRACE}-b7ad6b7169203331-01"), ("X-Request-Id", "req-1"), ("X-Account", "alice")
ALL = {"request_id": "req-1", "trace_id": TRACE, "caller": "alice"}
KEEP = "idempotency_request_ids keep; idempotency_doubt_caller on; idempotency_scope $http_x_account verified;"
LOST, SECRET = "/a?status=504", "sk_live_4eC39HqLyjWD"


def clues(doubt):
    return {name: doubt[name] for name in ALL if name in doubt}


def list_doubts(store):
    return [json.loads(line) for line in idem("list", "--json", "--state", "in_doubt", store).splitlines()]


@pytest.fixture(params=["module", "adapter", pytest.param("node", marks=pytest.mark.release)])
def host(request, guarded, tally, tmp_path):
    gateway = guarded(KEEP + "idempotency_lease 500ms;", workers=1)
    store = uri(gateway)
    if request.param == "module":
        yield types.SimpleNamespace(port=gateway.port, store=store, count=tally.count, kill=lambda: gateway.kill_worker(gateway.workers()[0]))
        return
    if request.param == "node":
        options = {"doubtCaller": True, "lease": "500ms", "scope": "(req) => ({ verified: req.headers['x-account'] })"}
        service = NodeService(tmp_path, "express5", store, options=options).start()
    else:
        service = Service(tmp_path, "threads", store, doubt_caller="on", lease_ms=500, account=1, trust=1).start()
    yield types.SimpleNamespace(port=service.port, store=store, count=service.count, kill=getattr(service, "kill", service.stop))
    service.stop()


def test_a_doubt_has_valid_ids_and_no_credential_also_after_a_crash(host):
    rows = [
        ("alice", LOST, [ID, PARENT, ("Authorization", f"Bearer {SECRET}")], ALL),
        ("alice", LOST, [ID, ID, PARENT, PARENT], {"caller": "alice"}),
        ("a" * 256, LOST, [("X-Request-Id", "x" * 129), ("traceparent", TRACE)], {}),
        (f"acme:{SECRET}", LOST, [("Authorization", f"Bearer {SECRET}")], {}),
        (SECRET, LOST, [("Cookie", f"theme=dark; sid=s%3A{SECRET}.signature")], {}),
        (SECRET, LOST, [("Authorization", "Basic " + base64.b64encode(f"{SECRET}:".encode()).decode())], {}),
        ("alice", LOST, [("Authorization", "Basic " + base64.b64encode(b"alice:hunter2").decode())], {"caller": "alice"}),
        ("Zm9v+YmFy==", LOST, [("Cookie", "sid=Zm9v%2BYmFy%3D%3D")], {}),
        (SECRET, LOST, [("X-Auth", SECRET)], {}),
        ("1", LOST, [("Cookie", "consent=1")], {"caller": "1"}),
        ("short", LOST, [("X-Api-Key", "short")], {}),
        (SECRET, f"{LOST}&api_key={SECRET}", [], {}),
    ]
    for number, (scope, target, headers, wanted) in enumerate(rows):
        assert request(host, target, f"key-{number}", headers=[("X-Account", scope), *headers]).status == 504
        assert clues(json.loads(idem("get", "--json", "--store", host.store, "--scope", scope, f"key-{number}"))) == wanted, number

    with Http1(host.port) as client:
        client.send("/a?gate=never", "crash", headers=[ALICE, ID, PARENT])
        wait_until(lambda: host.count() > len(rows))
        host.kill()
    assert wait_until(lambda: [clues(doubt) for doubt in list_doubts(host.store) if doubt["cause"] == "gateway-died"]) == [ALL]


@pytest.mark.each_store("ci")
def test_the_longest_clues_are_listed_whole_and_only_the_request_id_is_public(guarded):
    gateway = guarded(KEEP + "idempotency_label 'key=$idempotency_client_key $uri';", LOCATION)
    wanted = {"request_id": "r" * 128, "trace_id": TRACE, "caller": "c" * 255}
    for key in ("order 1", "k" * 251, "k" * 252):
        request(gateway, LOST, f'"{key}"', headers=[("X-Account", wanted["caller"]), ("X-Request-Id", wanted["request_id"]), PARENT])
    assert {doubt.get("client_key"): clues(doubt) for doubt in Store(gateway).list()} == dict.fromkeys(["order 1", "k" * 251, None], wanted)
    shown = Store(gateway)("get", "--scope", wanted["caller"], "k" * 251)
    public = wait_until(lambda: "order 1" in (text := str(status(gateway))) and text)
    assert all(text in shown for text in wanted.values())
    assert [name for name, text in wanted.items() if text in public] == ["request_id"]


@pytest.mark.parametrize("settings, names", [
    ("idempotency_scope $http_x_account verified;", ["request_id", "trace_id"]),
    ("idempotency_doubt_caller on; idempotency_request_ids off; idempotency_scope $http_x_account;", []),
    (KEEP + "proxy_set_header x-request-id $request_id; proxy_set_header traceparent ''; if ($args) {}", ["request_id", "caller"]),
    (KEEP + "proxy_set_header X-Request-Id $pid-$msec;", ["trace_id", "caller"]),
    (KEEP + "proxy_pass_request_headers off;", ["caller"]),
])
def test_a_doubt_has_only_what_was_asked_for_and_what_the_backend_has_got(guarded, tally, key, settings, names):
    gateway = guarded(settings)
    request(gateway, LOST, key, headers=[ALICE, ID, PARENT])
    found = clues(*Store(gateway).list())
    assert list(found) == names
    assert "request_id" not in found or tally.seen("/a")[0].header("X-Request-Id") == [found["request_id"]]


def test_looking_for_the_id_does_not_change_it(guarded, tally, key):
    gateway = guarded(KEEP + "proxy_set_header X-Request-Id $id;", http=store_line() + "map $uri $id { default attempt-$idempotency_attempt; }")
    request(gateway, LOST, key, headers=[ALICE])
    assert tally.seen("/a")[0].header("X-Request-Id") == ["attempt-1"] and clues(*Store(gateway).list()) == {"caller": "alice"}


def test_the_gateway_gives_a_request_without_an_id_the_one_of_its_log(serve, tally, tmp_path):
    store = f"lmdb:{tmp_path}/keys?size=16m"
    gateway = serve("--store", store, "--log-format", "json", "--set", "/plain request_ids=keep").ready()
    for key, headers in (("added", []), ("own", [ID]), ("plain", [])):
        request(gateway, f"/{key}?status=504", key, headers=[("Authorization", "alice"), *headers])
    found = {doubt["client_key"]: doubt.get("request_id") for doubt in list_doubts(store)}
    assert [tally.seen(f"/{key}")[0].header("X-Request-Id") for key in ("added", "own", "plain")] == [[found["added"]], ["req-1"], []]
    assert (found["own"], found["plain"]) == ("req-1", None) and found["added"] in str(gateway.logged(3))


def test_the_id_of_a_retry_does_not_pass_for_that_of_an_earlier_attempt(guarded, key):
    gateway = guarded(KEEP + "idempotency_in_doubt retry; idempotency_fingerprint $uri;")
    for _ in range(2):
        request(gateway, LOST, key, headers=[ALICE, ID])
    assert "Check the earlier attempts too" in Store(gateway)("get", "--scope", "alice", key)
    request(gateway, "/a?status=429", key, headers=[ALICE, ID, PARENT])
    assert clues(*Store(gateway).list()) == {"caller": "alice"}


def test_a_retry_leaves_none_of_its_own_clues_under_its_former_scope(guarded, tally, key):
    settings = KEEP + "idempotency_former_scope $http_x_former verified; idempotency_in_doubt retry; idempotency_fingerprint $uri; idempotency_lease 500ms;"
    gateway = guarded(settings, workers=1)
    with Http1(gateway.port) as client:
        client.send("/a?gate=never", key, headers=[("X-Account", "former")])
        wait_until(tally.count)
        gateway.kill_worker(gateway.workers()[0])
    assert request(gateway, "/a?status=201", key, headers=[ALICE, ID, ("X-Former", "former")]).status == 201
    assert clues(*list_doubts(uri(gateway))) == {"caller": "former"}


@pytest.mark.disk_only
def test_an_encrypted_store_hides_the_clues(guarded, tmp_path, key):
    (tmp_path / "secret").write_text(secrets.token_hex(32))
    (tmp_path / "secret").chmod(0o600)
    store = f"lmdb:{tmp_path}/sealed?size=1m&key_file={tmp_path}/secret"
    request(guarded(KEEP, http=f"idempotency_store keys {store};"), LOST, key, headers=[ALICE, ID, PARENT])
    assert clues(*list_doubts(store)) == ALL and TRACE.encode() not in (tmp_path / "sealed/data.mdb").read_bytes()
