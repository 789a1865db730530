"""The manual's recipe for a changed user keeps old and new ids apart."""

import pathlib
import runpy

import django.test
import pytest
from django.contrib.auth.models import User
from django.http import HttpResponse

from idem_middleware.django import get_idem, idempotent

find_recipe = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[2] / "tests/e2e/harness/manual.py"))["find_recipe"]


def order(guard, person):
    request = django.test.RequestFactory().post("/", HTTP_IDEMPOTENCY_KEY="1")
    request.user = person
    response = guard(lambda request: HttpResponse(request.user.username))(request)
    return response.content.decode(), "Idempotent-Replayed" in response


def test_an_account_does_not_get_the_response_of_the_user_with_its_id(cleanup):
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(get_idem().close)
    recipe = {"idempotent": idempotent}
    exec(find_recipe("python", "former-user"), recipe)
    alice, bob = User(pk=7, username="alice"), User(pk=8, username="bob")
    alice.account_id, bob.account_id = 6, 7
    assert order(idempotent(), alice) == ("alice", False)
    assert [order(recipe["guard"], bob), order(recipe["guard"], alice)] == [("bob", False), ("alice", True)]


@pytest.mark.parametrize("key", ["order-1", "8e03978e-40d5-43dd-9d3e-0123456789ab"])
def test_a_former_user_of_none_finds_the_keys_that_a_form_had_as_a_guests(open_shop, key):
    users = iter([None, None, "alice", "alice", "alice"])
    shop = open_shop(contract="double-submit", window="1h", user=lambda: next(users), former_user=lambda: None)
    browser = {"Cookie": "sessionid=0123456789abcdef", "User-Agent": "Mozilla/5.0"}
    form = {"key": None, "body": f"idempotency_key=form-{key}", "headers": browser | {"Content-Type": "application/x-www-form-urlencoded"}}
    assert [shop.post(key=key, headers=browser), shop.post(**form)] == ["201", "201"]
    assert [shop.post(key=key, headers=browser), shop.post(**form)] == ["201 replayed", "409 response-not-kept"]
    assert shop.post(key="order-2", headers=browser) == "201"
