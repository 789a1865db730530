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
from harness.tokens import Signer, bearer
from harness.wait import wait_until
from hosts import run_both
from releases import LAST
from storage import KINDS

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


@pytest.mark.parametrize("form", KEYS)
def test_only_today_refuses_another_tenant_and_the_release_keeps_that_pin(both, form):
    key, token = form.format(uuid.uuid4()), SIGNER.token()

    def pay(host, tenant):
        return describe(request(host, "/a?status=201", key, headers=[*bearer(token), ("Host", "a.example"), ("X-Tenant-Id", tenant)]))

    assert pay(both.new, "a") == "201"
    assert subprocess.check_output([LAST.idem, "purge", "--orphans", both.store], text=True) == "0 pins removed\n"
    assert [pay(both.old, "b"), pay(both.new, "b"), pay(both.new, "a")] == ["201 replayed", CHANGED, "201 replayed"]


def test_neither_version_knows_the_host_of_a_ulid_that_the_other_got_with_a_jwt(both):
    token = SIGNER.token()
    for first, second in itertools.permutations([both.old, both.new]):
        key = KEYS[-1].format(uuid.uuid4())
        assert send(first, key, token, "/a") == "200"
        assert [send(host, key, token, "/a", "b.example") for host in (first, second)] == [CHANGED, "200 replayed"]


def test_the_release_refuses_a_tenants_retry_by_name_if_today_got_it_by_address(both):
    token = SIGNER.token(org_id="a")
    assert send(both.new, "invoice-1", token, "/a", "127.0.0.1") == "200"
    assert [send(host, "invoice-1", token, "/a") for host in (both.old, both.new)] == [CHANGED, "200 replayed"]
