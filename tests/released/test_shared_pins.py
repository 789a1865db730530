"""The last release and today's build share their pins and redirects."""
import concurrent.futures
import itertools
import json
import subprocess
import uuid

import pytest

from harness.client import request
from harness.idem import idem
from harness.outcomes import describe
from harness.tokens import ISSUER, Signer, bearer, publish
from harness.wait import wait_until
from hosts import run_both, run_gateway, write_config
from releases import LAST, TODAY
from storage import KINDS, create_store

pytestmark = pytest.mark.release

CHANGED = "409 caller-changed"
SETTINGS = "idempotency_fingerprint $uri; idempotency_label $http_idempotency_key;"


@pytest.fixture(params=KINDS)
def both(request, tmp_path):
    with run_both(request.param, tmp_path, SETTINGS) as running:
        yield running


def send(host, key, token, target, name="a.example"):
    return describe(request(host, target, key, method="PUT", headers=[("Authorization", token), ("Host", name)]))


def test_a_purge_keeps_the_pins_of_the_release(both):
    kept = str(uuid.uuid4())
    assert send(both.old, kept, "a", "/a?status=201") == "201"
    for key in str(uuid.uuid4()), "order-1":
        assert send(both.old, key, "a", "/a?status=401") == "401"
    assert idem("purge", "--orphans", both.store) == "0 pins removed\n"
    assert [send(host, kept, "b", "/a") for host in (both.old, both.new)] == [CHANGED] * 2


def test_removed_pins_let_no_two_tokens_execute(both):
    def insist(host, key, token):
        return [send(host, key, token, f"/a?status={status}") for status in (401, 401, 201)][-1]

    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        for _ in range(40):
            key, purge = str(uuid.uuid4()), pool.submit(idem, "purge", "--orphans", both.store)
            answers = list(pool.map(insist, [both.old, both.new] * 2, [key] * 4, "aabc"))
            assert [*answers, send(both.new, key, "d", "/a?status=201")].count("201") == 1 and "removed" in purge.result()


@pytest.mark.parametrize("key, stranger", [("order-1", {"token": "a", "name": "b.example"}), ("6ac50b84-b7cf-4c53-ac49-cac9a01a84ed", {"token": "b"})],
                         ids=["host", "caller"])
def test_the_release_obeys_a_pin_that_today_has_restored(both, key, stranger):
    target = "/a?status=201&gate=bank"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(send, both.new, key, "a", target)
        wait_until(both.tally.count)
        idem("forget", "-s", both.store, "--yes", "--even-running", "--scope", "a", key)
        assert idem("purge", "--orphans", both.store) == "1 pins removed\n"
        both.tally.open("bank")
        assert first.result() == "201"
    assert [send(both.old, key, target=target, **who) for who in (stranger, {"token": "a"})] == [CHANGED, "201 replayed"]
    assert both.tally.count() == 1


@pytest.mark.parametrize("key", ["order-1", "01JGZ8X4N7Q2M5T9VKB3RDWYHC"])
def test_a_forwarded_host_that_the_release_misses_hides_no_record(both, key):
    headers = [*bearer(Signer("HS256").token()), ("X-Forwarded-Host", "10.0.0.1, a.example")]
    for number, order in enumerate(itertools.permutations((both.old, both.new))):
        assert [describe(request(host, "/a", f"{number}-{key}", headers=headers)) for host in order] == ["200", "200 replayed"]


def test_each_version_reads_the_doubts_of_the_other(both):
    older, newer = str(uuid.uuid4()), str(uuid.uuid4())
    assert send(both.old, older, "a", "/a?status=504") == send(both.new, newer, "a", "/a?status=504") == "504"
    found = json.loads(subprocess.check_output([LAST.idem, "get", "-s", both.store, "--json", "--scope", "a", newer]))
    assert (found["cause"], found["client_key"]) == ("status-504", newer)
    idem("resolve", "-s", both.store, "--yes", "--ttl", "7d", "--done", "-", "--scope", "a", older, input=b"HTTP/1.1 201 Created\n\n")
    assert [send(both.old, older, token, "/a") for token in "ab"] == ["201 replayed", CHANGED]


def test_the_release_lets_a_client_follow_a_301_of_today(both):
    key = str(uuid.uuid4())
    assert send(both.new, key, "a", "/a?status=301&h=Location:/b") == "301"
    assert [send(host, key, "a", "/b") for host in (both.old, both.new)] == ["200", "200 replayed"] and both.tally.count() == 2


SIGNER = Signer("HS256")
KEYS = ["invoice-{}-1", "{}", "{}-01JGZ8X4N7Q2M5T9VKB3RDWYHC"]


def test_true_retries_with_tenants_and_jwts_are_replayed_in_both_directions(both):
    tokens = [SIGNER.token(), SIGNER.token(org_id="a")]
    cases = list(itertools.product(KEYS, tokens, ["a.example", "127.0.0.1"], [[], [("X-Tenant-Id", "a")]],
                                   itertools.permutations([both.old, both.new])))
    for form, token, name, tenant, (first, second) in cases:
        key, headers = form.format(uuid.uuid4()), [*bearer(token), ("Host", name), *tenant]
        answers = [describe(request(host, "/a?status=201", key, headers=headers)) for host in (first, second, first)]
        assert answers == ["201", "201 replayed", "201 replayed"], (key, headers, first is both.old)
    assert both.tally.count() == len(cases)


def pay(host, key, *headers, status=201):
    return describe(request(host, f"/a?status={status}", key, headers=list(headers)))


@pytest.mark.parametrize("form", KEYS)
def test_each_version_refuses_another_tenant_than_the_other_has_seen(both, form):
    token = bearer(SIGNER.token(sid="1"))
    for first, second in itertools.permutations([both.old, both.new]):
        key = form.format(uuid.uuid4())
        assert pay(first, key, *token, ("X-Tenant-Id", "a")) == "201"
        assert subprocess.check_output([LAST.idem, "purge", "--orphans", both.store], text=True) == "0 pins removed\n"
        assert [pay(second, key, *token, ("X-Tenant-Id", tenant)) for tenant in "ba"] == [CHANGED, "201 replayed"]


def test_each_version_refuses_a_ulid_whose_token_was_renewed_since_the_other_ran_it(both):
    for first, second in itertools.permutations([both.old, both.new]):
        key = KEYS[-1].format(uuid.uuid4())
        assert [pay(host, key, *bearer(SIGNER.token(sid="1", jti=each))) for host, each in ((first, "1"), (second, "2"))] == ["201", CHANGED]


def test_today_refuses_a_new_login_after_the_release_has_resolved_its_doubt(both):
    key, token = KEYS[-1].format(uuid.uuid4()), bearer(SIGNER.token(sid="1"))
    assert pay(both.new, key, *token, status=504) == "504"
    subprocess.run([LAST.idem, "resolve", "-s", both.store, "--yes", "--done", "-", "--scope", token[0][1], key],
                   input=b"HTTP/1.1 201 Created\n\n", check=True)
    assert [pay(both.new, key, *each) for each in (bearer(SIGNER.token(sid="2")), token)] == [CHANGED, "201 replayed"]


@pytest.mark.parametrize("claims", [{"account_id": "a"}, {"organization": {"acme": {}}, "org_id": "a"}], ids=["account", "keycloak"])
def test_today_replays_what_the_release_ran_with_a_claim_that_it_did_not_know(both, claims):
    for form, name in itertools.product(KEYS, ["a.example", "127.0.0.1"]):
        key, headers = form.format(uuid.uuid4()), [*bearer(SIGNER.token(**claims)), ("Host", name)]
        assert [pay(host, key, *headers) for host in (both.old, both.new)] == ["201", "201 replayed"], (key, name)


def test_the_release_refuses_a_retry_of_what_today_ran_with_such_a_claim(both):
    headers = [*bearer(SIGNER.token(account_id="a")), ("Host", "a.example")]
    assert [pay(host, "invoice-1", *headers) for host in (both.new, both.old, both.new)] == ["201", CHANGED, "201 replayed"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_verified_users_key_is_replayed_in_both_directions_but_not_without_its_tenant(kind, tmp_path):
    with run_both(kind, tmp_path, f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)};") as both:
        alice, tenant = bearer(SIGNER.token()), ("X-Tenant-Id", "a")
        for form, more, (first, second) in itertools.product(KEYS, [[], [tenant]], itertools.permutations([both.old, both.new])):
            key = form.format(uuid.uuid4())
            assert [pay(host, key, *alice, *more) for host in (first, second, first)] == ["201", "201 replayed", "201 replayed"]
            assert not more or pay(both.new, key, *alice) == CHANGED


@pytest.mark.parametrize("kind", KINDS)
def test_each_version_finds_the_events_of_the_other(kind, tmp_path):
    def deliver(host, event, token):
        return describe(request(host, "/hook", body=b"{}", headers=[*bearer(token), ("Ce-Source", "/shop"), ("Ce-Id", event), ("Host", "a")]))

    token, renewed = SIGNER.token(jti="1"), SIGNER.token(jti="2")
    with run_both(kind, tmp_path, "idempotency_contract cloudevents;") as both:
        assert [deliver(host, "1", token) for host in (both.old, both.new)] == ["200", "200 replayed"]
        assert [deliver(host, "2", token) for host in (both.new, both.old)] == ["200", "200 replayed"]
        assert subprocess.check_output([LAST.idem, "purge", "--orphans", both.store], text=True) == "0 pins removed\n"
        assert deliver(both.new, "2", renewed) == "200 replayed"


def test_a_former_caller_finds_the_keys_of_a_pointer_that_the_release_ignored(tally, tmp_path):
    oidc = f"oidc {ISSUER} audience=payments keys={publish(tmp_path / 'jwks.json', SIGNER.jwk)}"
    store, lines = create_store("lmdb", tmp_path), [f"caller {oidc} tenant=claim:/o/id", "route POST /a"]
    acme, other = (bearer(SIGNER.token(o={"id": each})) for each in "ab")
    with run_gateway(LAST, write_config(tmp_path, store, tally, *lines)) as old:
        assert pay(old, "invoice-1", *acme) == "201"
    with run_gateway(TODAY, write_config(tmp_path, store, tally, *lines, f"former-caller {oidc} tenant=claim:none")) as new:
        assert [pay(new, "invoice-1", *each) for each in (acme, other)] == ["201 replayed", CHANGED]
        assert [pay(new, "invoice-2", *each) for each in (acme, other)] == ["201", "201"]
