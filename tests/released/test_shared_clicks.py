"""The last release and today's build share the aliases of double submits."""
import uuid

import pytest

from harness.client import request
from harness.outcomes import describe
from hosts import run_both
from storage import KINDS

SETTINGS = "idempotency_contract double-submit; idempotency_window 1m;"
ALICE, BOB = "sessionid=alice-0123456789abcdef", "sessionid=bob-0123456789abcdef"


@pytest.fixture(params=KINDS)
def both(request, tmp_path):
    with run_both(request.param, tmp_path, SETTINGS) as running:
        yield running


def send(host, target, cookie, key=None, credential=None):
    headers = [(name, value) for name, value in (("Cookie", cookie), ("X-Api-Key", credential)) if value]
    return describe(request(host, target, key, headers=headers))


def test_the_release_keeps_apart_two_users_whom_today_has_given_a_first_session(both):
    assert [send(both.new, f"/a?h=Set-Cookie:{user}", None, credential="app") for user in (ALICE, BOB)] == ["200"] * 2
    assert [send(both.old, "/a", user, credential="app") for user in (ALICE, BOB, BOB)] == ["200", "200", "200 replayed"]


def test_a_browser_gets_its_replay_after_today_has_cleared_its_session(both):
    key, target = str(uuid.uuid4()), "/a?h=Set-Cookie:sessionid=%3BMax-Age=0"
    assert send(both.new, target, ALICE, key) == "200"
    assert [send(host, target, None, key) for host in (both.old, both.new)] == ["200 replayed"] * 2


def test_a_session_that_is_only_renewed_is_one_caller_in_both_directions(both):
    for path, first, second in ("/a", both.old, both.new), ("/b", both.new, both.old):
        target = f"{path}?h=Set-Cookie:{ALICE}-renewed"
        assert [send(first, target, ALICE), send(second, target, f"{ALICE}-renewed")] == ["200", "200 replayed"]


def test_after_a_redirect_of_today_a_click_with_the_new_session_is_replayed(both):
    target = f"/a?status=302&h=Location:/b&h=Set-Cookie:{BOB}"
    assert [send(both.new, target, ALICE), send(both.new, target, BOB), send(both.old, target, BOB)] == ["302", "302 replayed", "302 replayed"]
