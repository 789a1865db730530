"""A released gateway and today's share a store, as during an upgrade or a rollback. Each retry goes to the other one."""
import contextlib
import json
import secrets
import subprocess

import pytest

from gateways import ORIGINAL, RELEASE, STORES, gateway
from harness.client import Http1, request
from harness.gateway import NGINX
from harness.idem import idem
from harness.load import code
from harness.tally import Tally
from harness.wait import wait_until
from releases import is_since

FORMS = ["plain"] if RELEASE == "0.1.0" else ["plain", "encrypted"]
UPLOAD = b'--b\r\nContent-Disposition: form-data; name="a"\r\n\r\n1\r\n--b--\r\n'
BODIES = {
    "json": ("application/json", b'{"b": [1.50, "\\u00fc"], "a": null}'),
    "unusual_json": ("application/json", b'{"a": 123456789012345678901234567890}'),
    "form": ("application/x-www-form-urlencoded", b"a=1&b=2"),
    "binary": ("application/octet-stream", bytes(range(256)) * 300),
    "upload": ("multipart/form-data; boundary=b", UPLOAD),
}


@pytest.fixture(scope="module")
def tally():
    with contextlib.closing(Tally()) as backend:
        yield backend


@pytest.fixture(scope="module", ids="-".join,
                params=[(store, form, order) for store in STORES for form in FORMS for order in ("old_to_new", "new_to_old")])
def pair(request, tally, tmp_path_factory):
    """The gateway that creates the store and gets each first request, and the one that gets the retries."""
    name, form, order = request.param
    directory = tmp_path_factory.mktemp(name)
    store = STORES[name](directory)
    if form == "encrypted":
        (directory / "secret").touch(0o600)
        (directory / "secret").write_text(secrets.token_hex(32))
        store += f" key_file={directory}/secret"
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(gateway(age, directory, store, tally, "idempotency_wait 100ms; idempotency_label $uri;"))
               for age in order.split("_to_")]


@pytest.fixture
def key():
    return secrets.token_hex(16)


def retry(other, target, key, **more):
    """Retries while the key is in progress."""
    return wait_until(lambda: code(response := request(other, target, key, **more)) != "in-progress" and response)


@pytest.mark.parametrize("kind", BODIES)
def test_a_response_is_replayed(pair, tally, key, kind):
    target = f"/{key}?status=201&len=70000&h=Location:/a&h=X-Twice:1&h=X-Twice:2&h=Content-Type:text/html"
    sent = {"headers": [("Authorization", "Bearer alice"), ("Content-Type", BODIES[kind][0])], "body": BODIES[kind][1]}
    first, again = (request(each, target, key, **sent) for each in pair)
    assert (first.status, tally.count(f"/{key}")) == (201, 1)
    assert again.replayed and again.same_as(first), again.body[:300]


@pytest.mark.parametrize("name", STORES)
def test_a_release_sees_unfinished_work_as_a_doubt(tally, tmp_path_factory, key, name):
    directory = tmp_path_factory.mktemp(name)
    settings, target = (directory, STORES[name](directory), tally), f"/{key}?status=500"
    with gateway("old", *settings) as old, gateway("new", *settings, "idempotency_repeatable on;") as new:
        assert request(new, target, key).status == 500
        assert code(retry(old, target, key)) == "outcome-unknown"
        assert (request(new, target, key).status, tally.count(f"/{key}")) == (500, 2)


@pytest.mark.parametrize("name", STORES)
@pytest.mark.parametrize("script", ["sse=1", "h=X-Accel-Redirect:/later"], ids=["stream", "route"])
def test_a_release_replays_a_record_that_only_today_writes(tally, tmp_path_factory, key, name, script):
    directory = tmp_path_factory.mktemp(name)
    settings = (directory, STORES[name](directory), tally,
                f"proxy_http_version 1.1; location /later {{ allow all; proxy_pass http://127.0.0.1:{tally.port}; }}")
    tally.open("sse")
    with gateway("new", *settings) as new, gateway("old", *settings) as old:
        first, again = (request(each, f"/{key}?{script}", key) for each in (new, old))
    assert again.replayed and (again.status, again.body) == (200, first.body) and tally.count(f"/{key}") == 1
    assert bool(again.get("Idempotency-Outcome")) == (RELEASE == "0.1.0" and "/later" in script)


@pytest.mark.parametrize("name", STORES)
def test_a_form_with_an_ignored_field_is_found_after_an_upgrade(tally, tmp_path_factory, key, name):
    directory = tmp_path_factory.mktemp(name)
    of_events = "idempotency_namespace $uri body;" * is_since(RELEASE, "0.3.0")
    for number, directives in enumerate(("", of_events)):
        settings = (directory, STORES[name](directory), tally, "idempotency_fingerprint_body json ignore=/sign;" + directives)
        with gateway("old", *settings) as old, gateway("new", *settings) as new:
            for body, order in (b"a=1&sign=2", (old, new)), (b"a=1", (old, new)), (b"a=2", (new, old)):
                answers = [request(each, f"/{key}", f"{key}{number}{body.hex()}", body=body, headers=[("Content-Type", BODIES["form"][0])]) for each in order]
                assert [answer.replayed for answer in answers] == [False, True], (directives, body)


def test_another_request_with_the_key_is_refused(pair, tally, key):
    assert request(pair[0], f"/{key}", key).status == 200
    assert code(request(pair[1], f"/{key}", key, body=b"other")) == "key-reused" and tally.count(f"/{key}") == 1


@pytest.mark.parametrize("status, executions", [(400, 1), (500, 1), (429, 2)])
def test_an_error_is_kept_or_released(pair, tally, key, status, executions):
    assert [retry(each, f"/{key}?status={status}", key).status for each in pair] == [status, status]
    assert tally.count(f"/{key}") == executions


def test_a_running_key_is_in_progress_and_then_replayed(pair, tally, key):
    target = f"/{key}?gate={key}"
    with Http1(pair[0].port) as client:
        client.send(target, key)
        wait_until(lambda: tally.count(f"/{key}"))
        assert code(request(pair[1], target, key)) == "in-progress"
        tally.open(key)
        first = client.read()
    again = request(pair[1], target, key)
    assert again.replayed and again.same_as(first) and tally.count(f"/{key}") == 1


def test_a_key_in_doubt_is_not_executed_again(pair, tally, key):
    request(pair[0], f"/{key}?drop=1", key)
    assert code(retry(pair[1], f"/{key}?drop=1", key)) == "outcome-unknown" and tally.count(f"/{key}") == 1


@pytest.mark.parametrize("name", ["lmdb", "redis", "old_schema"])
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("label", ["", "x" * 255], ids=["no_label", "longest_label"])
def test_a_release_reads_and_resolves_keys_with_a_note(tally, tmp_path_factory, key, name, form, label):
    directory = tmp_path_factory.mktemp(name)
    store, copy = STORES[name](directory), f"lmdb:{directory}/copy?size=32m"
    if form == "encrypted":
        (directory / "secret").write_text(secrets.token_hex(32))
        store, copy = (f"{uri}&key_file={directory}/secret" for uri in (store, copy))
    settings = (directory, store, tally, "idempotency_wait 0;" + (f"idempotency_label {label};" if label else ""))
    held, lost = f"/{key}?gate={key}", f"/{key}?drop=1"

    def old_idem(*words, **more):
        return subprocess.check_output([ORIGINAL / "idem", *words], text=True, **more)

    assert RELEASE in old_idem("--version")
    with_ids = (*settings[:-1], settings[-1] + "idempotency_request_ids add;")
    with gateway("new", *with_ids) as new, gateway("old", *settings) as old, Http1(new.port) as client:
        request(new, lost, "in_doubt")
        client.send(held, "running")
        wait_until(lambda: tally.count(f"/{key}") == 2)
        assert (code(request(old, held, "running")), code(retry(old, lost, "in_doubt"))) == ("in-progress", "outcome-unknown")
        for printed in (old_idem("list", "-s", store, "--json").splitlines(),
                        [old_idem("get", "-s", store, "--json", each) for each in ("running", "in_doubt")]):
            assert {each["state"]: each.get("label", "") for each in map(json.loads, printed)} == {"running": label, "in_doubt": label}
        old_idem("verify", "-s", store)
        tally.open(key)
        client.read()

        idem("init", copy)
        old_idem("copy", store, copy)
        assert json.loads(idem("get", "-s", copy, "--json", "in_doubt"))["cause"] == "reset"
        old_idem("resolve", "-s", store, "--yes", "--done", "-", "in_doubt", input="HTTP/1.1 201 Created\n\npaid")
        assert [request(each, lost, "in_doubt").body for each in (old, new)] == [b"paid"] * 2 and tally.count(f"/{key}") == 2

        request(old, lost, "older")
        wait_until(lambda: json.loads(idem("get", "-s", store, "--json", "older")).get("cause") == ("reset" if is_since(RELEASE, "0.4.0") else "unrecorded"))


@pytest.mark.parametrize("name", STORES)
def test_a_webhook_that_the_release_has_handled_is_not_executed_again(tally, tmp_path_factory, key, name):
    directory = tmp_path_factory.mktemp(name)
    contract = "idempotency_contract shopify-webhooks;" if is_since(RELEASE, "0.3.0") else "idempotency_key $http_x_shopify_event_id;"
    fields = [("X-Shopify-Event-Id", key), ("X-Shopify-Webhook-Id", "1" + key), ("X-Shopify-Topic", "a"), ("X-Shopify-Shop-Domain", "b")]
    settings = (directory, STORES[name](directory), tally, contract)
    with gateway("old", *settings) as old, gateway("new", *settings) as new:
        assert [request(each, f"/{key}", headers=fields).replayed for each in (old, new)] == [False, True]


def test_the_doctor_checks_the_store_of_a_released_module(tally, tmp_path):
    with gateway("old", tmp_path, STORES["lmdb"](tmp_path), tally) as old:
        assert "keys: a test key was claimed" in idem("doctor", "--nginx", NGINX, old.path("nginx.conf"))
