"""key_file: encrypted records in gateways and in the idem command."""
import concurrent.futures
import json
import os
import pathlib
import secrets
import signal
import tempfile

import pytest

from harness.client import Http1, request
from harness.idem import Store, idem, uri
from harness.load import code
from harness.postgres import postgres
from harness.redis import Redis
from harness.served import Served
from harness.service import Service
from harness.status import LOCATION, status
from harness.stores import schema, store_line
from harness.wait import wait_until

OLD, NEW = secrets.token_hex(32), secrets.token_hex(32)
PAY = "/pay?status=201&h=Location:/secret-field&is=card"
LABELLED = "idempotency_label label$uri;"
KEYED = 'idempotency_label "$http_idempotency_key label$uri"; idempotency_scope $remote_addr;'
CLAIM = "proxy_set_header Idempotency-Claim $idempotency_claim;"


class KeyFile:
    def __init__(self, path, *lines):
        self.path = path
        path.touch(0o600)
        self.write(*lines)

    def write(self, *lines):
        self.path.write_text("\n".join(lines) + "\n")

    def line(self, **store):
        return f"{store_line(**store)[:-1]} key_file={self.path};"

    def uri(self, plain):
        return f"{plain}{'&' if '?' in plain else '?'}key_file={self.path}"

    def store(self, gateway):
        store = Store(gateway)
        store.uri = self.uri(store.uri)
        return store


@pytest.fixture
def keys(tmp_path, tally):
    tally.bodies["card"] = b"secret-body"
    return KeyFile(tmp_path / "records.keys", OLD)


def reload(gateway, line=None):
    gateway.parts["http"] = line or gateway.parts["http"]
    assert gateway.reload() == "reloaded"


def assert_replayed(gateway, key):
    again = request(gateway, PAY, key)
    assert (again.status, again.body, again.replayed) == (201, b"secret-body", True)
    assert again.get("Location").endswith("/secret-field")


def assert_not_kept(gateway, key):
    again = request(gateway, PAY, key)
    assert (again.status, code(again), json.loads(again.body)["original_status"]) == (409, "response-not-kept", 201)


def copied_bytes(source, directory, to=str):
    """The file of a new LMDB store into which the source was copied."""
    idem("init", f"lmdb:{directory}")
    idem("copy", source, to(f"lmdb:{directory}"))
    return (directory / "data.mdb").read_bytes()


# Gateways


@pytest.mark.parametrize("script", ["len=900000", "nobody=204", "h=Set-Cookie:a=1&h=Set-Cookie:b=2&reason=Fine"])
def test_duplicates_that_wait_get_the_same_response(guarded, tally, keys, key, script):
    gateway = guarded("idempotency_wait 30s;", LOCATION, http=keys.line())
    with concurrent.futures.ThreadPoolExecutor() as pool:
        tries = [pool.submit(request, gateway, f"/pay?gate=hold&{script}", key) for _ in range(3)]
        wait_until(lambda: status(gateway)["stores"][0]["waiting"] == 2)
        tally.open("hold")
        first, *others = sorted((one.result() for one in tries), key=lambda answer: answer.replayed)
    assert all(other.replayed and other.same_as(first) for other in others) and tally.count("/pay") == 1


@pytest.mark.each_store
def test_a_record_whose_key_is_gone_is_never_executed_again(guarded, tally, keys):
    gateway = guarded("idempotency_store_error pass; idempotency_in_doubt retry;")
    request(gateway, PAY, "plain")
    reload(gateway, keys.line())
    request(gateway, PAY, "old")

    keys.write(NEW)
    reload(gateway)
    assert_not_kept(gateway, "old")
    assert "cannot be decrypted: add the encryption key" in gateway.log()
    reload(gateway, store_line())
    assert_not_kept(gateway, "old")
    assert 'has encrypted records, and no "key_file"' in gateway.log()

    keys.write(NEW, OLD)
    reload(gateway, keys.line())
    assert_replayed(gateway, "old")
    assert_replayed(gateway, "plain")
    assert tally.count("/pay") == 2 and OLD not in gateway.log()


@pytest.mark.durable_only
def test_two_gateways_turn_encryption_on_and_change_keys_without_a_pause(guarded, tally, keys, tmp_path):
    shared = {"directory": str(tmp_path)}
    gateways = [guarded(http=store_line(**shared), workers=1) for _ in range(2)]
    sent = []
    for lines in [("decrypt-only", OLD), (OLD,), (OLD, NEW), (NEW, OLD)]:
        keys.write(*lines)
        for reloaded in gateways:
            reload(reloaded, keys.line(**shared))
            for writer, reader in (gateways, reversed(gateways)):
                sent.append(f"key-{len(sent)}")
                request(writer, PAY, sent[-1])
                assert_replayed(reader, sent[-1])
    for key in sent:
        assert_replayed(gateways[0], key)
    assert tally.count("/pay") == 16
    new, old, plain, _ = keys.store(gateways[0])("verify").splitlines()
    assert new.startswith("3 responses") and new.endswith("line 1 of key_file")
    assert old.startswith("8 responses") and plain == "5 responses are not encrypted"


def test_a_reload_with_a_broken_file_leaves_the_old_keys_in_force(guarded, keys, key):
    gateway = guarded(http=keys.line(), workers=1)
    request(gateway, PAY, key)
    keys.write(NEW, OLD[:40])
    gateway.allowed_alerts.append("line 2 is not a key")
    assert gateway.reload() == "refused" and OLD[:40] not in gateway.log()
    worker, = gateway.workers()
    gateway.kill_worker(worker)
    wait_until(lambda: set(gateway.workers()) - {worker})
    assert_replayed(gateway, key)


@pytest.mark.parametrize("option,reason", [
    ("key_file=", "must be an absolute path"), ("key_file=records.keys", "must be an absolute path"),
    ("key_file={dir}/none", "No such file"), ("key_file=/a key_file=/b", "duplicate option")])
def test_a_wrong_key_file_is_refused(guarded, option, reason):
    exit_code, said = guarded(http=f"{store_line()[:-1]} {option};", run=False).test()
    assert exit_code != 0 and "key_file" in said and reason in said


@pytest.mark.parametrize("lines,shown", [(("encrypt-labels",), "encrypted"), ((), "label/lost")])
def test_the_status_page_shows_labels_unless_the_key_file_hides_them(guarded, own_store, keys, key, lines, shown):
    keys.write(OLD, *lines)
    gateway = guarded(LABELLED, LOCATION, http=f"{own_store.get('http', store_line())[:-1]} key_file={keys.path};")
    request(gateway, "/lost?drop=1", key)
    wait_until(lambda: f'"label": "{shown}"' in json.dumps(status(gateway)))


@pytest.mark.disk_only
def test_workers_and_the_owner_of_the_store_need_not_read_the_file(tally, keys):
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        directory.chmod(0o755)
        store, other = (keys.uri(f"lmdb:{directory}/{place}") for place in ("keys", "other"))
        with Served(directory, "--store", store, upstream=f"http://127.0.0.1:{tally.port}", user="nobody") as served:
            request(served, PAY, "old")
            assert_replayed(served, "old")
            assert "secret-body" in idem("get", "--store", store, "old")
            idem("init", other, *(("--role", "nobody") if os.geteuid() == 0 else ()))
            assert idem("copy", store, other).startswith("1 keys copied")
            keys.write(NEW)
            served.process.send_signal(signal.SIGHUP)
            wait_until(lambda: request(served, PAY, "old").status == 409)
        assert b"secret" not in (directory / "keys" / "data.mdb").read_bytes()


# The command


@pytest.mark.durable_only
@pytest.mark.each_store
def test_a_copy_of_the_store_reveals_no_response(guarded, keys, key, tmp_path):
    gateway = guarded(LABELLED, http=keys.line())
    request(gateway, PAY, key)
    copy = copied_bytes(uri(gateway), tmp_path / "copy")
    assert b"encrypted with key" in copy and b"label/pay" not in copy and b"secret" not in copy
    assert "secret-body" in idem("get", "--store", keys.uri(f"lmdb:{tmp_path}/copy"), key)


@pytest.mark.durable_only
def test_copy_encrypts_with_the_keys_of_its_target(guarded, keys, tmp_path):
    gateway = guarded()
    request(gateway, PAY, "plain")
    reload(gateway, keys.line())
    request(gateway, PAY, "old")
    source, target = keys.uri(uri(gateway)), KeyFile(tmp_path / "new.keys", NEW)
    assert b"secret" not in copied_bytes(source, tmp_path / "new", target.uri)
    assert idem("verify", target.uri(f"lmdb:{tmp_path}/new")).startswith("2 responses are encrypted")

    idem("init", f"lmdb:{tmp_path}/other")
    idem("copy", source, f"lmdb:{tmp_path}/other", code=2)
    assert "the destination has none" in idem.said
    assert "1 could not be decrypted" in idem("copy", uri(gateway), target.uri(f"lmdb:{tmp_path}/other"))
    assert "secret-body" in idem("get", "--store", keys.uri(f"lmdb:{tmp_path}/other"), "old")

    target.write(NEW, "decrypt-only")
    copied_bytes(source, tmp_path / "plain", target.uri)
    assert "secret-body" in idem("get", "--store", f"lmdb:{tmp_path}/plain", "old")


@pytest.mark.durable_only
def test_the_commands_name_a_key_that_is_missing(guarded, own_store, keys, key):
    gateway = guarded(http=f"{own_store.get('http', store_line())[:-1]} key_file={keys.path};")
    request(gateway, PAY, key)
    store = keys.store(gateway)
    name = store("verify").split("with key ")[1][:16]
    findings = store("doctor", code=None)
    assert f"new records are encrypted with key {name}" in findings and "missing" not in findings
    assert f"new records are encrypted with key {name}" in idem("doctor", gateway.path("nginx.conf"), code=None)
    keys.write(NEW)
    for lacking in (store, Store(gateway)):
        assert "response" not in lacking.get(key, code=3) and name in idem.said
        assert f"key {name}, which is missing" in lacking("verify", code=1)
        assert f"key {name}, which is missing" in lacking("doctor", code=1)
        assert [found["state"] for found in lacking.list()] == ["done"]


def test_doctor_and_init_check_the_key_file(keys):
    keys.write(OLD, "decrypt-only")
    keys.path.chmod(0o644)
    findings = idem("doctor", keys.uri("memory:"))
    assert "chmod 600" in findings and "new records are not encrypted" in findings
    keys.path.write_text(OLD, encoding="utf-16")
    for command in ("doctor", "init"):
        idem(command, keys.uri("memory:"), code=3)
        assert "not text in ASCII or UTF-8" in idem.said


@pytest.mark.durable_only
def test_resolve_writes_no_response_in_plain_text(guarded, keys, key):
    gateway = guarded(http=keys.line())
    request(gateway, "/lost?drop=1", key)
    words, response = ("resolve", key, "--done", "-", "--yes"), b"HTTP/1.1 201 Created\r\n\r\nsecret-body"
    Store(gateway)(*words, input=response, code=3)
    assert "add key_file=FILE" in idem.said
    keys.store(gateway)(*words, input=response)
    assert request(gateway, "/lost?drop=1", key).body == b"secret-body"
    Store(gateway)("get", key, code=3)

    request(gateway, "/lost?drop=1", "other")
    keys.write(NEW)
    assert keys.store(gateway)("resolve", "other", *words[2:], input=response, code=None) == "resolved\n"
    assert "only if they have the first encryption key" in idem.said


@pytest.mark.durable_only
def test_labels_are_encrypted_and_found_only_with_the_key_file(guarded, tally, keys, tmp_path, key):
    gateway = guarded(KEYED, http=keys.line())
    request(gateway, PAY, "order-1")
    request(gateway, "/lost?drop=1", "order-2")
    store, keyless = keys.store(gateway), Store(gateway)
    with Http1(gateway.port) as client:
        client.send(f"/held?gate={key}", "order-3")
        wait_until(lambda: tally.count("/held") == 1)
        assert sorted(found["label"] for found in store.list()) == ["order-1 label/pay", "order-2 label/lost", "order-3 label/held"]
        tally.open(key)
        client.read()
    assert b"label/" not in copied_bytes(uri(gateway), tmp_path / "copy")
    assert [found["label"] for found in keyless.list()] == ["encrypted"] * 3
    for word, state in ("order-1", "done"), ("order-2", "in_doubt"):
        assert [found["state"] for found in store.list("--label", word)] == [state]
        assert json.loads(idem("get", word, "--json", "-s", store.uri))["state"] == state
        idem("get", word, "-s", keyless.uri, code=3)
        assert "add the gateways' key_file" in idem.said
    idem("init", f"lmdb:{tmp_path}/part?size=1m")
    for words in ["list"], ["purge", "--yes"], ["resolve", "--retry", "--yes"], ["copy", f"lmdb:{tmp_path}/part?size=1m"]:
        place = [keyless.uri] if words[0] == "copy" else ["-s", keyless.uri]
        idem(words[0], *place, *words[1:], "--label", "order-2", code=1)
        assert "add the gateways' key_file" in idem.said
    idem("copy", store.uri, keys.uri(f"lmdb:{tmp_path}/part?size=1m"), "--label", "order-1")
    assert "order-1 label/pay" in idem("list", keys.uri(f"lmdb:{tmp_path}/part"))
    assert store("purge", "--label", "order-1", "--yes") == "1 keys forgotten\n"


@pytest.mark.durable_only
def test_plain_labels_are_found_without_the_key_file(guarded, keys):
    keys.write(OLD, "plain-labels")
    gateway = guarded("idempotency_label $http_idempotency_key;", http=keys.line())
    request(gateway, PAY, "order-1")
    assert [found["label"] for found in Store(gateway).list("--label", "order")] == ["order-1"]


@pytest.mark.durable_only
def test_a_client_cannot_make_a_filter_fail_with_the_key_encrypted(guarded):
    gateway = guarded("idempotency_label $http_idempotency_key;")
    request(gateway, "/pay", "encrypted")
    assert [found["label"] for found in Store(gateway).list("--label", "crypt")] == ["encrypted"]


@pytest.mark.redis_only
def test_a_listing_of_large_records_makes_redis_evict_none(guarded, keys):
    """The labels are so long that the listing must read the whole records."""
    server = Redis("--maxmemory-policy", "volatile-lru")
    try:
        store = keys.uri(f"redis://{server.host}:{server.port}")
        gateway = guarded(KEYED, http=f'idempotency_store keys "{store}" timeout=10s;')
        for number in range(150):
            assert request(gateway, f"/pay{'/long' * 30}?len=250000", f"order-{number}").status == 200
        server.cli("CONFIG", "SET", "maxmemory", "60mb")  # With this limit, the gateway would have refused the last keys.
        assert (idem("list", store).count("label/pay"), server.info("evicted_keys")) == (150, "0")
    finally:
        server.stop()


@pytest.mark.redis_only
def test_a_listing_reads_a_whole_record_only_for_a_long_label(guarded, keys):
    server, record_len = Redis(), 250_000
    try:
        store = keys.uri(f"redis://{server.host}:{server.port}")
        gateway = guarded("idempotency_label $http_idempotency_key;", http=f'idempotency_store keys "{store}" timeout=10s;')
        labels = ["a" * length for length in (1, 36, 138, 139, 140)]
        for label in labels:
            assert request(gateway, f"/pay?len={record_len}", label).status == 200
        wait_until(lambda: json.loads(idem("stats", "--json", store))["done"] == len(labels))
        before = int(server.info("total_net_output_bytes"))
        assert sorted(json.loads(line)["label"] for line in idem("list", "--json", store).splitlines()) == labels
        assert (int(server.info("total_net_output_bytes")) - before) // record_len == 1
    finally:
        server.stop()


# PostgreSQL


@pytest.mark.postgres_only
def test_a_record_in_the_place_of_another_is_not_replayed(guarded, tally, keys):
    keys.write(OLD, "plain-labels")
    gateway = guarded("idempotency_label $http_idempotency_key;", http=keys.line())
    request(gateway, PAY, "mine")
    request(gateway, PAY, "yours")
    cells = schema(gateway.dir) + ".cells"
    assert postgres().sql(f"SELECT status, body IS NULL FROM {cells}_readable WHERE label = 'mine'").strip() == "201|t"
    postgres().sql(f"UPDATE {cells} SET payload = (SELECT payload FROM {cells} WHERE position('yours' IN payload) > 0)")
    assert_not_kept(gateway, "mine")
    assert_replayed(gateway, "yours")
    assert "it was changed or moved" in gateway.log() and tally.count("/pay") == 2
    assert "1 cannot be read" in keys.store(gateway)("verify", code=1)


@pytest.mark.postgres_only
def test_a_service_cannot_record_a_response_in_plain_text(guarded, nginx, keys, key):
    refusal = 'has "key_file", so $idempotency_claim cannot be used'
    exit_code, said = guarded(CLAIM, http=keys.line(), run=False).test()
    assert exit_code != 0 and refusal in said

    service = Service(postgres())
    try:
        gateway = service.behind(nginx(
            f"location / {{ idempotency keys; {CLAIM} proxy_pass http://127.0.0.1:{service.port}; }}",
            http=keys.line() + store_line("plain")))
        request(gateway, "/pay?finish=201", key)
        assert service.charges(key) == 0 and service.errors and refusal in gateway.log()
    finally:
        service.close()
