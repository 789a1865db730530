"""A released gateway and today's share the aliases of double submits."""
import contextlib
import types
import uuid

import pytest

from gateways import STORES, gateway
from harness.client import request
from harness.outcomes import describe
from harness.tally import Tally

SETTINGS = "idempotency_defaults 0.5; idempotency_contract double-submit; idempotency_window 1m;"
ALICE, BOB = "sessionid=alice-0123456789abcdef", "sessionid=bob-0123456789abcdef"


@pytest.fixture(params=["lmdb", "redis", "old_schema"])
def both(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("people")
    store = STORES[request.param](directory)
    with contextlib.closing(Tally()) as tally, gateway("old", directory, store, tally, SETTINGS) as old, \
            gateway("new", directory, store, tally, SETTINGS) as new:
        yield types.SimpleNamespace(old=old, new=new)


def send(host, target, cookie, key=None, credential=None):
    headers = [(name, value) for name, value in (("Cookie", cookie), ("X-Api-Key", credential)) if value]
    return describe(request(host, target, key, headers=headers))


def test_the_release_keeps_apart_two_users_whom_today_has_given_a_first_session(both):
    assert [send(both.new, f"/a?h=Set-Cookie:{user}", None, credential="app") for user in (ALICE, BOB)] == ["200"] * 2
    assert [send(both.old, "/a", user, credential="app") for user in (ALICE, BOB, BOB)] == ["200", "200", "200 replayed"]


def test_the_release_replays_no_key_after_today_has_cleared_its_session(both):
    key, target = str(uuid.uuid4()), "/a?h=Set-Cookie:sessionid=%3BMax-Age=0"
    assert send(both.new, target, ALICE, key) == "200"
    assert [send(host, target, None, key) for host in (both.old, both.new)] == ["409 caller-changed", "200 replayed"]


def test_a_session_that_is_only_renewed_is_one_caller_in_both_directions(both):
    for path, first, second in ("/a", both.old, both.new), ("/b", both.new, both.old):
        target = f"{path}?h=Set-Cookie:{ALICE}-renewed"
        assert [send(first, target, ALICE), send(second, target, f"{ALICE}-renewed")] == ["200", "200 replayed"]


def test_after_a_redirect_of_today_only_the_release_runs_a_click_with_the_new_session_again(both):
    target = f"/a?status=302&h=Location:/b&h=Set-Cookie:{BOB}"
    assert [send(both.new, target, ALICE), send(both.new, target, BOB), send(both.old, target, BOB)] == ["302", "302 replayed", "302"]
