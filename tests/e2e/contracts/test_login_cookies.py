"""A login's cookie can outlast Idem's own, which ends when the browser is closed."""
import functools

import pytest

from harness.clicks import ALICE, RAN, RENEWING, REPLAYED, post, send
from harness.hooks import also_in_node, start_shop

ID = "5f" * 16
JWT = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiI3In0.c2lnbmF0dXJl"
VISITOR = "idem_visitor=" + "1" * 15
NAMES = """jwt auth auth_tkt __Host-auth .Shop.Auth shop_jwt AuthCookie Authorization remember-me REMEMBERME remember_web_59ba
           _identity-frontend sb-shop-auth-token.0 user_credentials login __Secure-user user_id uid""".split()
LOGINS = [*(f"{name}={ID}" for name in NAMES), f"access={JWT}"]
SHARED = [f"lb={ID}", f"lb_auth={ID}", f"auth_backend={ID}", f"sticky_auth={ID}", f"node_uid={ID}", f"author={ID}", f"consent={JWT}",
          f"route_to={JWT}", "auth=1", "jwt=undefined", "last_login=2026-12-31T00:00:00Z", "after_auth=%2Fcheckout%2Faddress",
          "user=%7B%22name%22%3Anull%7D", "user=00000000-0000-0000-0000-000000000000", "geo=eyJjaXR5IjoiT3NsbyJ9.c2ln.c2ln",
          "identity_provider=active-directory-2", f"remembered_store={ID}", "user=anonymous@shop.example",
          "site=eyJhbGciOiJIUzI1NiJ9.eyJyb2xlIjoiYW5vbiJ9.c2lnbmF0dXJl"]


@pytest.fixture
def shop(guarded, tally, engine):
    return functools.partial(start_shop, guarded, tally, engine)


@also_in_node
def test_a_login_is_guarded_without_idems_cookie_and_apart_from_another(shop):
    gateway = shop()
    for login in LOGINS:
        answers = [post(gateway, "/a?h=Set-Cookie:cart=0", cookie=f"lb={ID}; {login}{user}") for user in "aab"]
        assert [(answer.replayed, answer.all("Set-Cookie")) for answer in answers] == [(each, ["cart=0"]) for each in (False, True, False)], login


@also_in_node
def test_a_cookie_that_two_guests_can_share_is_no_login(shop):
    gateway = shop()
    for cookie in SHARED:
        assert [send(gateway, RENEWING, cookie=cookie) for _ in range(2)] == [RAN] * 2, cookie


@also_in_node
def test_two_logins_in_one_browser_stay_apart(shop):
    gateway = shop()
    for login in LOGINS:
        assert [send(gateway, cookie=f"{ALICE}; {VISITOR}; {login}{user}") for user in "abb"] == [RAN, RAN, REPLAYED], login


@also_in_node
def test_beside_a_login_every_cookie_counts(shop):
    gateway = shop()
    assert [send(gateway, cookie=f"jwt={JWT}; {VISITOR}; board={board}") for board in "122"] == [RAN, RAN, REPLAYED]


@also_in_node
def test_two_logins_with_the_same_simple_key_get_no_common_session(shop):
    gateway = shop()
    for name in "auth", ".ASPXAUTH":
        answers = [post(gateway, RENEWING, cookie=f"lb_session={ID}; {name}={ID}{user}", key=name) for user in "aab"]
        assert [len(answer.all("Set-Cookie")) for answer in answers] == [1, 1, 0]
