"""The last release and today's build share a store under the contract double-submit."""
import uuid

import pytest

from harness.client import request
from harness.outcomes import describe
from hosts import run_both
from storage import KINDS

pytestmark = pytest.mark.release

SETTINGS = "idempotency_contract double-submit; idempotency_window 1m;"
ALICE, BOB = "sessionid=alice-0123456789abcdef", "sessionid=bob-0123456789abcdef"


@pytest.fixture(params=KINDS)
def both(request, tmp_path):
    with run_both(request.param, tmp_path, SETTINGS) as running:
        yield running


def send(host, target, cookie, key=None, credential=None):
    headers = [(name, value) for name, value in (("Cookie", cookie), ("X-Api-Key", credential)) if value]
    return describe(request(host, target, key, headers=headers))


def list_orders(both):
    return [("/a", both.old, both.new), ("/b", both.new, both.old)]


def test_a_request_with_a_key_is_replayed_in_both_directions(both):
    for path, first, second in list_orders(both):
        key = str(uuid.uuid4())
        assert [send(host, path, None, key, credential="app") for host in (first, second)] == ["200", "200 replayed"]


def test_a_browsers_key_runs_once_in_both_directions(both):
    for path, first, second in list_orders(both):
        key = str(uuid.uuid4())
        assert [send(host, path, ALICE, key) for host in (first, second)] == ["200", "200 replayed"]


def test_neither_version_gives_a_user_the_click_of_another(both):
    for path, first, second in list_orders(both):
        assert [send(first, path, ALICE), send(second, path, BOB), send(second, path, None)] == ["200"] * 3
