"""A route of double submits begins to verify its users. Their earlier keys were stored as a guest's."""
import uuid

import pytest

from harness.clicks import RAN, REPLAYED, Person, make_form
from harness.hooks import start_shop

pytestmark = pytest.mark.as_written

NOT_KEPT = "409 response-not-kept"
VERIFIES = "idempotency_scope $http_x_user verified; idempotency_window 1m;"


@pytest.fixture(params=["$http_authorization", "$http_authorization required"])
def shop(guarded, tally, request):
    """A request without X-User stands for one from before the change."""
    return start_shop(guarded, tally, None, f"{VERIFIES} idempotency_former_scope {request.param};")


def test_an_earlier_key_in_a_header_is_replayed(shop):
    ann = Person(shop)
    for key in "order-1", str(uuid.uuid4()):
        assert [ann.send(Idempotency_Key=key), ann.send(Idempotency_Key=key, X_User="ann")] == [RAN, REPLAYED]


def test_an_earlier_form_neither_runs_again_nor_reaches_the_browsers_next_user(shop, tally):
    browser = Person(shop)
    for key in "order-1", str(uuid.uuid4()):
        assert [browser.send(body=make_form(key)), browser.send(body=make_form(key), X_User="bob")] == [RAN, NOT_KEPT]
    assert tally.count("/a") == 2


def test_a_guests_form_that_has_led_to_a_login_runs_with_the_new_session(guarded, tally, key):
    browser = Person(start_shop(guarded, tally, None, f"{VERIFIES} idempotency_former_scope $http_authorization required;"))
    assert browser.send(body=make_form(key)) == RAN
    browser.cookies["sessionid"] = uuid.uuid4().hex
    assert [browser.send(body=make_form(key), X_User="ann") for _ in range(2)] == [RAN, REPLAYED]


def test_without_required_that_form_is_refused_if_its_key_is_a_uuid(guarded, tally, key, plain_key):
    shop = start_shop(guarded, tally, None, f"{VERIFIES} idempotency_former_scope $http_authorization;")
    for its_key, resend in (key, "409 caller-changed"), (plain_key, RAN):
        browser = Person(shop)
        assert browser.send(body=make_form(its_key)) == RAN
        browser.cookies["sessionid"] = uuid.uuid4().hex
        assert browser.send(body=make_form(its_key), X_User="ann") == resend


def test_a_key_of_the_former_empty_scope_is_found_too(guarded, tally):
    """The location /old stands for the route before the change, which had no contract."""
    any_path = "idempotency_fingerprint $request_method;"
    old = f"""location /old {{ idempotency keys; idempotency_scope $http_authorization; idempotency_anonymous share; {any_path}
                               proxy_pass http://127.0.0.1:{tally.port}; }}"""
    ann = Person(start_shop(guarded, tally, None, f"{VERIFIES} idempotency_former_scope $http_authorization; {any_path}", old), X_User="ann")
    assert [ann.send(path, Idempotency_Key="order-1") for path in ("/old", "/new")] == [RAN, REPLAYED]


def test_a_new_form_is_replayed_and_another_browsers_key_runs(shop):
    ann, bob = Person(shop, X_User="ann"), Person(shop, X_User="bob")
    assert Person(shop).send(body=make_form("order-1")) == RAN
    assert [person.send(body=make_form("order-1")) for person in (ann, ann, bob)] == [RAN, REPLAYED, RAN]
