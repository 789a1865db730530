"""Pins where they are switched off for some requests, and in an encrypted store."""
import secrets

import pytest

from harness.client import Http1, request
from harness.idem import idem, uri
from harness.outcomes import describe
from harness.redis import redis
from harness.stores import prefix, store_line
from harness.wait import wait_until

CHANGED = "409 caller-changed"


def send(gateway, key, token="one", target="/a", host="a.example"):
    return describe(request(gateway, target, key, headers=[("Authorization", token), ("Host", host)]))


@pytest.mark.parametrize("directive, other_host, other_token", [
    ("idempotency_other_host replay;", "200 replayed", CHANGED), ("idempotency_new_credential execute;", CHANGED, "200")])
def test_each_kind_of_pin_has_its_own_switch(guarded, key, directive, other_host, other_token):
    gateway = guarded(directive)
    assert [send(gateway, "invoice-1", host=host) for host in ("a.example", "b.example")] == ["200", other_host]
    assert [send(gateway, key, token) for token in ("one", "two")] == ["200", other_token]


def test_a_retry_that_meets_another_tokens_attempt_keeps_its_own_doubt(guarded, tally, key):
    guard = f"idempotency keys; proxy_pass http://127.0.0.1:{tally.port};"
    gateway = guarded(server=f"""idempotency_fingerprint same; idempotency_wait 0;
        location /unpinned {{ {guard} idempotency_new_credential execute; }}
        location /retrying {{ {guard} idempotency_in_doubt retry; }}""")
    assert send(gateway, key, target="/unpinned?status=504") == "504"
    with Http1(gateway.port) as client:
        client.send("/a?status=429&gate=bank", key, headers=[("Authorization", "two")])
        wait_until(lambda: tally.count() == 2)
        assert send(gateway, key, target="/retrying") == "409 in-progress"
        tally.open("bank")
        assert client.read().status == 429
    wait_until(lambda: send(gateway, key) != "409 in-progress")
    assert (send(gateway, key), tally.count()) == ("409 outcome-unknown", 2)


@pytest.mark.redis_only
@pytest.mark.parametrize("operator_key", ["same", "another"])
def test_resolving_an_encrypted_doubt_renews_its_pin(guarded, key, tmp_path, operator_key):
    """The doubt's note names the pin, but only the gateway's key can read it."""
    for name in "same", "another":
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(secrets.token_hex(32))
    gateway = guarded("idempotency_ttl 1h;", http=f"{store_line()[:-1]} key_file={tmp_path}/same;")
    assert send(gateway, key, target="/a?status=504") == "504"
    store = f"{uri(gateway)}&key_file={tmp_path / operator_key}"
    idem("resolve", "--store", store, "--yes", "--done", "-", "--ttl", "10h", "--scope", "one", key, input=b"HTTP/1.1 201 Created\n\npaid")
    hours_left = [round(left_ms / 3_600_000) for _, value, left_ms in redis().cells(prefix(gateway.dir)) if value.startswith(b"idem/1 ")]
    assert sorted(hours_left) == [1, 10, 10]  # the route's pin, the caller's pin and the record
