"""What double-submit takes for the second click of a double click, with its default settings."""
import itertools
import json
import time
import uuid

import pytest

from harness.clicks import ALICE, RAN, REPLAYED, Person, make_form, post, send
from harness.gateway import settle
from harness.hooks import SESSIONS_IN_NGINX, VERIFIES
from harness.idem import idem, uri
from harness.status import LOCATION, samples
from harness.wait import wait_until

HALF_A_SECOND = 0.5
BLOCKED, NOT_KEPT = "409 outcome-unknown", "409 response-not-kept"
NAVIGATION = {"Sec_Fetch_Mode": "navigate"}
PLATFORM_HEADERS = ["Rndr-Id", "X-Railway-Request-Id", "X-Vercel-Proxy-Signature", "X-Vercel-Proxy-Signature-Ts", "X-Appengine-Request-Log-Id",
                    "X-Appgw-Trace-Id", "Fly-Traceparent"]


@pytest.fixture
def shop(guarded):
    return lambda more="", **parts: guarded("idempotency_contract double-submit;" + more, SESSIONS_IN_NGINX + LOCATION, **parts)


def click_quickly(story):
    """Returns the result of the first story(number) that no stall of the machine has stretched beyond a double click."""
    for number in range(20):
        began = time.monotonic()
        result = story(number)
        if time.monotonic() - began < HALF_A_SECOND:
            return result
    raise AssertionError("the machine is too slow for a double click")


def test_only_a_verified_user_a_window_or_a_header_outlasts_half_a_second(shop, key):
    guests, users, patient = shop(), shop(VERIFIES), shop("idempotency_window 1m;")
    guest, form = Person(guests), make_form(str(uuid.uuid4()))
    assert click_quickly(lambda number: [send(guests, f"/{number}") for _ in range(2)]) == [RAN, REPLAYED]
    clicks = [lambda: send(guests), lambda: guest.send("/form", form), lambda: guest.send("/header", key=key), lambda: send(users), lambda: send(patient)]
    assert [click() for click in clicks] == [RAN] * 5
    settle(HALF_A_SECOND + 0.1)
    assert [click() for click in clicks] == [RAN, NOT_KEPT, REPLAYED, REPLAYED, REPLAYED]


@pytest.mark.parametrize("more", ["", VERIFIES], ids=["browser", "verified user"])
def test_a_click_may_carry_the_cookies_that_its_own_response_has_set(shop, more):
    gateway = shop(more)

    def story(number):
        target = f"/{number}?h=Set-Cookie:note=thanks"
        return [send(gateway, target, cookie=cookie) for cookie in (ALICE, f"{ALICE}; note=thanks", f"{ALICE}; note=other")]

    assert click_quickly(story) == [RAN, REPLAYED, RAN]


def test_a_slower_request_with_those_cookies_is_a_new_one(shop):
    gateway, target = shop(VERIFIES), "/a?h=Set-Cookie:cart=empty"
    assert send(gateway, target) == RAN
    settle(HALF_A_SECOND + 0.1)
    assert send(gateway, target, cookie=f"{ALICE}; cart=empty") == RAN


@pytest.mark.parametrize("more, again", [("", RAN), (VERIFIES, REPLAYED)], ids=["browser", "verified user"])
def test_only_a_verified_user_may_change_the_csrf_field(shop, more, again):
    gateway = shop(more + "idempotency_window 1m;")
    for field in "csrfmiddlewaretoken", "csrf_token", "authenticity_token", "_token":
        assert [send(gateway, f"/{field}", f"{field}={token}&n={n}".encode()) for token, n in ("a1", "b1", "b2")] == [RAN, again, RAN]


def test_a_navigation_is_compared_only_by_the_headers_that_describe_its_sender(shop):
    gateway = shop("idempotency_window 1m;")
    assert [send(gateway, X_Unknown_Platform=value, **NAVIGATION) for value in "12"] == [RAN, REPLAYED]
    for name in "Authorization", "X_Tenant_Id", "Origin", "Referer", "User_Agent", "Accept_Language":
        assert [send(gateway, f"/{name}", **{name: value}, **NAVIGATION) for value in "122"] == [RAN, RAN, REPLAYED], name


def test_the_headers_of_platforms_are_noise_for_a_script_too(shop):
    gateway = shop("idempotency_window 1m;")
    for name in PLATFORM_HEADERS:
        assert [send(gateway, f"/{name}", **{name: value}) for value in "12"] == [RAN, REPLAYED], name
    assert "value-varies" not in gateway.log()


def test_a_warning_names_the_header_in_which_alone_two_clicks_differ(shop):
    gateway, numbers = shop(), itertools.count()
    wait_until(lambda: send(gateway, X_Edge_Id=str(next(numbers))) == RAN and "value-varies" in gateway.log())
    assert 'only in the header "X-Edge-Id"' in gateway.log()


def test_the_hidden_key_of_an_htmx_form_names_a_guest_without_idems_cookie(shop):
    gateway, guest = shop("idempotency_window 1m;"), {"cookie": None, "HX_Request": "true"}
    ann, bob = (str(uuid.uuid4()) for _ in range(2))
    assert [send(gateway, body=make_form(key, f"row={row}"), **guest) for key, row in ((ann, 1), (ann, 1), (bob, 1), (ann, 2), (ann, 1))] == [
        RAN, REPLAYED, RAN, RAN, RAN]


@pytest.mark.disk_only
def test_a_lost_answer_blocks_the_form_for_15_minutes_and_is_listed(shop):
    gateway = shop()
    assert post(gateway, "/a?drop=1").status == 502
    settle(HALF_A_SECOND + 0.1)
    assert send(gateway, "/a?drop=1") == BLOCKED and "is in doubt" in gateway.log()
    (doubt,) = map(json.loads, idem("list", "--json", "--state", "in_doubt", uri(gateway)).splitlines())
    assert 14 * 60 < doubt["expires_in_ms"] / 1000 <= 15 * 60
    wait_until(lambda: 0 < samples(gateway).get(("idempotency_doubt_expiry_seconds", (("store", "keys"),)), 0) <= 15 * 60, what="the doubt to be counted")
