"""The manual's recipe for a route with users and guests: the contract double-submit, and no id for a guest."""

import time
import uuid

import pytest

pytestmark = pytest.mark.parametrize("framework", ["django", "flask", "fastapi"])


@pytest.fixture
def shop(open_shop, framework):
    """Django's guard takes request.user. The window is as short as it can be, so that a retry can come after it."""
    user = None if framework == "django" else lambda: shop.user
    shop = open_shop(contract="double-submit", user=user, window="2s")
    shop.user = None
    return shop


def order(shop, key, user=None, session="a"):
    shop.user = user
    cookie = {"Cookie": f"sessionid={session * 32}"} if session else {}
    return shop.post(key=key, headers={"X-User": str(user or 0), **cookie})


def test_a_late_retry_is_replayed_to_a_user_and_to_a_guest(shop):
    senders = [(str(uuid.uuid4()), *sender) for sender in ((7, "a"), (None, "b"), (None, None))]
    assert [order(shop, *sender) for sender in senders] == ["201"] * 3
    time.sleep(2.2)
    assert [order(shop, *sender) for sender in senders] == ["201 replayed"] * 3


@pytest.mark.parametrize("session", ["a", None], ids=["old cookie", "no cookie"])
def test_a_retry_whose_login_has_expired_does_not_order_again(shop, session):
    key = str(uuid.uuid4())
    assert [order(shop, key, user=7), order(shop, key, session=session), len(shop.runs)] == ["201", "409 caller-changed", 1]


def test_a_guest_does_not_get_the_response_of_another(shop):
    key = str(uuid.uuid4())
    assert [order(shop, key), order(shop, key, session="b")] == ["201", "409 caller-changed"]
