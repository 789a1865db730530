"""The last release and today's build share a store, as during an upgrade or a rollback. Each retry goes to the other one."""
import contextlib
import json
import pathlib
import subprocess
from collections.abc import Iterator

import pytest

from harness.client import Http1, Response, request
from harness.gateway import NGINX
from harness.idem import idem
from harness.outcomes import describe, problem
from harness.tally import Tally
from harness.wait import wait_until
from hosts import Nginx, guard, run_gateway, run_nginx, write_config
from releases import LAST, TODAY, Version
from storage import KINDS, create_store

pytestmark = pytest.mark.release

ALICE = ("Authorization", "Bearer alice")
UPLOAD = b'--b\r\nContent-Disposition: form-data; name="a"\r\n\r\n1\r\n--b--\r\n'
BODIES = {
    "json": ("application/json", b'{"b": [1.50, "\\u00fc"], "a": null}'),
    "unusual_json": ("application/json", b'{"a": 123456789012345678901234567890}'),
    "form": ("application/x-www-form-urlencoded", b"a=1&b=2"),
    "binary": ("application/octet-stream", bytes(range(256)) * 300),
    "upload": ("multipart/form-data; boundary=b", UPLOAD),
}
ORDERS = [(LAST, TODAY), (TODAY, LAST)]
Pair = list[Nginx]


@pytest.fixture(scope="module", params=[
    pytest.param((kind, is_encrypted, order), id=f"{kind}-{'encrypted' if is_encrypted else 'plain'}-{order[0].version}-first")
    for kind in KINDS for is_encrypted in (False, True) for order in ORDERS])
def pair(request: pytest.FixtureRequest, tally: Tally, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    """The version that creates the store and gets each first request, and the one that gets the retries."""
    kind, is_encrypted, order = request.param
    directory = tmp_path_factory.mktemp(kind)
    store = create_store(kind, directory, order[0], is_encrypted)
    server = "\n".join([
        "idempotency_wait 100ms; idempotency_label $uri;",
        guard("/", tally),
        guard("/repeatable/", tally, "idempotency_repeatable on;"),
        guard("/ignoring/", tally, "idempotency_fingerprint_body json ignore=/sign;"),
        guard("/webhooks/", tally, "idempotency_contract shopify-webhooks;"),
        guard("/v2/acp/", tally, "idempotency_contract acp;"),
        guard("/v2/stripe/", tally, "idempotency_contract stripe;"),
        f"location /later {{ internal; proxy_pass http://127.0.0.1:{tally.port}; }}",
    ])
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(run_nginx(version, directory, store, server)) for version in order]


def send(host: object, target: str, key: str, media_type: str = "application/json", **more: object) -> Response:
    return request(host, target, key, headers=[ALICE, ("Content-Type", media_type)], **more)


def insist(host: object, target: str, key: str) -> Response:
    """Retries while the key is in progress."""
    return wait_until(lambda: problem(response := send(host, target, key)) != "in-progress" and response)


@pytest.mark.parametrize("kind", BODIES)
def test_a_response_is_replayed(pair: Pair, tally: Tally, key: str, kind: str) -> None:
    target = f"/{key}?status=201&len=70000&h=Location:/a&h=X-Twice:1&h=X-Twice:2&h=Content-Type:text/html"
    media_type, body = BODIES[kind]
    first, again = (send(each, target, key, media_type, body=body) for each in pair)
    assert (first.status, tally.count(f"/{key}")) == (201, 1)
    assert again.replayed and again.same_as(first), again.body[:300]


def test_reordered_json_never_runs_again(pair: Pair, tally: Tally, key: str) -> None:
    first, reordered = b'{"a":1,"b":2}', b'{"b": 2, "a": 1}'
    assert describe(send(pair[0], f"/{key}", key, body=first)) == "200"
    assert [describe(send(each, f"/{key}", key, body=reordered)) for each in pair] == ["200 replayed"] * 2
    renewed = request(pair[1], f"/{key}", key, body=first, headers=[("Authorization", "Bearer renewed"), ("Content-Type", "application/json")])
    assert problem(renewed) == "caller-changed" and tally.count(f"/{key}") == 1


@pytest.mark.parametrize("script", ["sse=1", "h=X-Accel-Redirect:/later"], ids=["stream", "route"])
def test_a_stream_and_an_internal_redirect_are_replayed(pair: Pair, tally: Tally, key: str, script: str) -> None:
    tally.open("sse")
    first, again = (insist(each, f"/{key}?{script}", key) for each in pair)
    assert again.replayed and (again.status, again.body) == (200, first.body) and tally.count(f"/{key}") == 1


@pytest.mark.parametrize("folder, method", [("", "PUT"), ("", "DELETE"), ("/v2/acp", "PUT"), ("/v2/stripe", "DELETE")])
def test_a_put_and_a_delete_are_replayed(pair: Pair, key: str, folder: str, method: str) -> None:
    assert [describe(send(each, f"{folder}/{key}", key, method=method)) for each in pair] == ["200", "200 replayed"]


def test_unfinished_work_is_finished_by_the_other(pair: Pair, tally: Tally, key: str) -> None:
    path = f"/repeatable/{key}"
    assert [describe(insist(each, f"{path}?status=500", key)) for each in pair] == ["500", "500"] and tally.count(path) == 2


def test_a_form_with_an_ignored_field_is_replayed(pair: Pair, key: str) -> None:
    answers = [send(each, f"/ignoring/{key}", key, BODIES["form"][0], body=body) for each, body in zip(pair, (b"a=1&sign=2", b"a=1&sign=3"))]
    assert list(map(describe, answers)) == ["200", "200 replayed"]


def test_a_webhook_is_handled_once(pair: Pair, key: str) -> None:
    fields = [("X-Shopify-Event-Id", key), ("X-Shopify-Webhook-Id", "1" + key), ("X-Shopify-Topic", "a"), ("X-Shopify-Shop-Domain", "b")]
    assert [request(each, f"/webhooks/{key}", headers=fields).replayed for each in pair] == [False, True]


def test_another_request_with_the_key_is_refused(pair: Pair, tally: Tally, key: str) -> None:
    assert send(pair[0], f"/{key}", key).status == 200
    assert problem(send(pair[1], f"/{key}", key, body=b"other")) == "key-reused" and tally.count(f"/{key}") == 1


@pytest.mark.parametrize("status, executions", [(400, 1), (500, 1), (429, 2)])
def test_an_error_is_kept_or_released(pair: Pair, tally: Tally, key: str, status: int, executions: int) -> None:
    assert [insist(each, f"/{key}?status={status}", key).status for each in pair] == [status, status]
    assert tally.count(f"/{key}") == executions


def test_a_running_key_is_in_progress_and_then_replayed(pair: Pair, tally: Tally, key: str) -> None:
    target = f"/{key}?gate={key}"
    with Http1(pair[0].port) as client:
        client.send(target, key, headers=[ALICE, ("Content-Type", "application/json")])
        wait_until(lambda: tally.count(f"/{key}"))
        assert problem(send(pair[1], target, key)) == "in-progress"
        tally.open(key)
        first = client.read()
    again = send(pair[1], target, key)
    assert again.replayed and again.same_as(first) and tally.count(f"/{key}") == 1


def test_a_key_in_doubt_is_not_executed_again(pair: Pair, tally: Tally, key: str) -> None:
    send(pair[0], f"/{key}?drop=1", key)
    assert problem(insist(pair[1], f"/{key}?drop=1", key)) == "outcome-unknown" and tally.count(f"/{key}") == 1


@pytest.mark.parametrize("kind", KINDS)
def test_both_gateways_serve_from_one_file(tally: Tally, tmp_path: pathlib.Path, key: str, kind: str) -> None:
    config = write_config(tmp_path, create_store(kind, tmp_path), tally, "defaults 0.5")  # The manual of 0.14.0 says to keep this line.
    with run_gateway(LAST, config) as old, run_gateway(TODAY, config) as today:
        for name, first, second in ("old", old, today), ("today", today, old):
            for method in "POST", "PUT":
                answers = [send(each, f"/{key}", f"{name}-{method}", method=method) for each in (first, second)]
                assert list(map(describe, answers)) == ["200", "200 replayed"], (name, method)
            send(first, f"/{key}?drop=1", f"{name}-lost")
            assert problem(insist(second, f"/{key}?drop=1", f"{name}-lost")) == "outcome-unknown"
    assert tally.count(f"/{key}") == 6


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
@pytest.mark.parametrize("label", ["", "x" * 255], ids=["no_label", "longest_label"])
@pytest.mark.parametrize("writer, reader", ORDERS)
def test_the_command_reads_copies_and_resolves_the_keys_of_the_other(
        tally: Tally, tmp_path: pathlib.Path, key: str, kind: str, is_encrypted: bool, label: str, writer: Version, reader: Version) -> None:
    store = create_store(kind, tmp_path, writer, is_encrypted)
    copy = f"lmdb:{tmp_path}/copy?size=32m" + f"&key_file={tmp_path}/secret" * is_encrypted
    server = guard("/", tally, "idempotency_wait 0; idempotency_request_ids add;" + f"idempotency_label {label};" * bool(label))
    held, lost = f"/{key}?gate={key}", f"/{key}?drop=1"

    def run(version: Version, *words: str, typed: str = "") -> str:
        return subprocess.check_output([version.idem, *words], text=True, input=typed)

    def get(version: Version, uri: str, name: str) -> str:
        return run(version, "get", "-s", uri, "--json", "--scope", ALICE[1], name)

    with run_nginx(writer, tmp_path, store, server) as nginx, Http1(nginx.port) as client:
        send(nginx, lost, "in_doubt")
        assert problem(insist(nginx, lost, "in_doubt")) == "outcome-unknown"
        client.send(held, "running", headers=[ALICE])
        wait_until(lambda: tally.count(f"/{key}") == 2)
        for printed in run(reader, "list", "-s", store, "--json").splitlines(), [get(reader, store, each) for each in ("running", "in_doubt")]:
            assert {each["state"]: each.get("label", "") for each in map(json.loads, printed)} == {"running": label, "in_doubt": label}
        run(reader, "verify", "-s", store)
        tally.open(key)
        client.read()

        run(writer, "init", copy)
        run(reader, "copy", store, copy)
        assert json.loads(get(writer, copy, "in_doubt"))["cause"] == "reset"
        run(reader, "resolve", "-s", store, "--yes", "--done", "-", "--scope", ALICE[1], "in_doubt", typed="HTTP/1.1 201 Created\n\npaid")
        assert send(nginx, lost, "in_doubt").body == b"paid" and tally.count(f"/{key}") == 2


def test_the_doctor_checks_the_store_of_a_released_module(tally: Tally, tmp_path: pathlib.Path) -> None:
    with run_nginx(LAST, tmp_path, create_store("lmdb", tmp_path), guard("/", tally)) as old:
        assert "keys: a test key was claimed" in idem("doctor", "--nginx", NGINX, old.path("nginx.conf"))
