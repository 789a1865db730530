"""A response that changes the session leads only its own second click back to it, because the new cookies may be another person's."""
import functools

import pytest

from harness.clicks import ALICE, BOB, RAN, RENEWED, RENEWING, REPLAYED, post, send
from harness.hooks import also_in_node, start_shop
from harness.wait import wait_until

GUEST = "sessionid=guest-0123456789abcdef"
CLEARS = "h=Set-Cookie:sessionid=%3BMax-Age=0"
REDIRECTS = "status=302&h=Location:/next"
# Its work takes a moment, because an earlier edit within the same tick of the store's clock would count as a later one.
ORDER = "/a?sleep=0.05"
EACH_EDITS = pytest.mark.parametrize("edits", ["", "idempotency_edits off;"], ids=["edits", "no edits"])


@pytest.fixture
def engine():
    """None stands for a gateway, unless a story is also_in_node."""


@pytest.fixture
def shop(guarded, tally, engine):
    return functools.partial(start_shop, guarded, tally, engine)


@pytest.mark.each_store
@EACH_EDITS
@also_in_node
def test_users_of_one_app_key_are_kept_apart_by_their_first_sessions(shop, edits):
    gateway = shop(edits)
    assert [send(gateway, f"/a?h=Set-Cookie:{user}", cookie=None, X_Api_Key="app") for user in (ALICE, BOB)] == [RAN, RAN]
    assert [send(gateway, ORDER, cookie=user, X_Api_Key="app") for user in (ALICE, BOB, BOB)] == [RAN, RAN, REPLAYED]


@pytest.mark.parametrize("before, users", [(None, ["uid=1001", "uid=1002"]), ("sid=guest", [f"sid={name * 20}" for name in "ab"])],
                         ids=["a short cookie", "an id in place of a placeholder"])
def test_any_first_cookie_keeps_the_users_of_one_app_key_apart(shop, before, users):
    gateway = shop()
    assert [send(gateway, f"/a?h=Set-Cookie:{user}", cookie=before, X_Api_Key="app") for user in users] == [RAN, RAN]
    assert [send(gateway, cookie=user, X_Api_Key="app") for user in users] == [RAN, RAN]


def test_a_logout_that_removes_a_short_cookie_leaves_no_response_to_the_next_person(shop):
    gateway, csrf = shop("idempotency_edits off;"), f"csrftoken={'a' * 32}"
    assert [send(gateway, target, cookie=f"{csrf}; user=alice") for target in ("/a", "/a?h=Set-Cookie:user=")] == [RAN, RAN]
    assert send(gateway, cookie=csrf) == RAN


def test_a_request_that_sets_a_cookie_again_is_an_edit_of_what_was_sent_with_that_cookie(shop):
    """Another path removes the cart's cookie between the rounds."""
    gateway, cart = shop(), f"cart_token={'c' * 20}"
    steps = [(f"/a?h=Set-Cookie:{cart}", ALICE), ("/a", f"{ALICE}; {cart}")] * 2
    assert [send(gateway, target, cookie=cookie) for target, cookie in steps] == [RAN] * 4


def test_an_equal_request_with_the_new_session_is_no_edit_of_the_earlier_ones(shop):
    gateway = shop()
    assert send(gateway, f"/a?{REDIRECTS}&h=Set-Cookie:{GUEST}") == "302"
    assert [send(gateway, ORDER, cookie=cookie) for cookie in (ALICE, GUEST, ALICE, GUEST)] == [RAN, RAN, REPLAYED, REPLAYED]


def test_a_neighbours_flash_cookie_is_no_edit(shop):
    gateway, target = shop(), f"/a?{REDIRECTS}&h=Set-Cookie:messages=thanks"
    clicks = [(b"n=1", ALICE), (b"n=2", BOB), (b"n=1", ALICE)]
    assert [send(gateway, target, body, cookie) for body, cookie in clicks] == ["302", "302", "302 replayed"]


def test_a_second_click_gets_no_later_response_of_a_user_without_a_session(shop):
    gateway, target = shop("idempotency_window 1m;"), f"/a?h=Set-Cookie:{ALICE}"
    first = post(gateway, target, cookie=None, X_Api_Key="app")
    assert send(gateway, "/a?edit", cookie=None, X_Api_Key="app") == RAN
    other = post(gateway, target.replace("alice", "bob"), cookie=None, X_Api_Key="app")
    assert other.body != first.body
    assert send(gateway, target.replace("alice", "bob"), cookie=ALICE, X_Api_Key="app") == RAN


@pytest.mark.each_store
@also_in_node
def test_a_key_whose_response_clears_the_session_replays_only_to_that_browser(shop, key):
    gateway = shop()
    senders = [(ALICE, "own"), (None, "own"), (None, "stranger"), (ALICE, "own")]
    assert [send(gateway, f"/a?{CLEARS}", cookie=cookie, key=key, User_Agent=agent) for cookie, agent in senders] == [
        RAN, REPLAYED, "409 caller-changed", REPLAYED]


def test_a_key_whose_response_clears_the_session_replays_only_during_the_window(shop, key, tally):
    gateway = shop("idempotency_window 2s;")
    assert send(gateway, f"/a?{CLEARS}", key=key) == RAN
    wait_until(lambda: send(gateway, f"/a?{CLEARS}", cookie=None, key=key) == "409 caller-changed", what="the end of the window")
    assert tally.count("/a") == 1


def test_two_keys_of_one_browser_each_find_their_own_response(shop):
    gateway, keys = shop(), {"6ac50b84-b7cf-4c53-ac49-cac9a01a84ed": ALICE, "0f3c8a52-91de-4b67-8c20-5e7d4a9b1f36": BOB}
    firsts = [post(gateway, f"/a?{CLEARS}", cookie=cookie, key=key).body for key, cookie in keys.items()]
    assert [post(gateway, f"/a?{CLEARS}", cookie=None, key=key).body for key in keys] == firsts and len(set(firsts)) == 2


@pytest.mark.parametrize("script, left", [(CLEARS, None), (f"{REDIRECTS}&h=Set-Cookie:{GUEST}", GUEST)], ids=["signs out", "leads to the login"])
@also_in_node
def test_the_next_person_in_a_browser_gets_no_earlier_response(shop, script, left):
    gateway, csrf = shop("idempotency_edits off;"), f"csrftoken={'a' * 32}"
    assert send(gateway, cookie=f"{csrf}; {ALICE}") == RAN
    assert not post(gateway, f"/a?{script}", cookie=f"{csrf}; {ALICE}").replayed
    assert send(gateway, cookie=f"{csrf}; {left}" if left else csrf) == RAN


@EACH_EDITS
@also_in_node
def test_the_holder_of_a_cookie_from_before_a_redirect_gets_no_later_response(shop, edits):
    """The login has kept the guest's session, and Bob orders with it."""
    gateway = shop(edits)
    assert send(gateway, f"/a?{REDIRECTS}&h=Set-Cookie:{GUEST}") == "302"
    assert [send(gateway, cookie=cookie) for cookie in (GUEST, ALICE)] == [RAN, RAN]


@pytest.mark.parametrize("script, before, after", [
    pytest.param(f"{REDIRECTS}&h=Set-Cookie:{RENEWED}", ALICE, RENEWED, id="login"),
    pytest.param(f"h=Set-Cookie:{ALICE}", None, ALICE, id="first session"),
    pytest.param(CLEARS, ALICE, None, id="logout")])
@pytest.mark.parametrize("scope", ["", "idempotency_edits off;", "idempotency_scope $http_x_user;"])
@also_in_node
def test_a_double_click_that_changes_the_person_runs_once_and_so_does_the_next(shop, tally, scope, script, before, after):
    click = functools.partial(post, shop(scope), X_Api_Key="app", X_User="app")
    assert [click(f"/a?{script}", cookie=cookie).replayed for cookie in (before, after, before, after)] == [False, True, True, True]
    assert [click(ORDER, cookie=after).replayed for _ in range(2)] == [False, True]
    assert tally.count("/a") == 2


@pytest.mark.parametrize("edit", [{"body": b"n=2"}, {"method": "DELETE"}, {"key": "k"}], ids=["post", "delete", "key"])
@pytest.mark.parametrize("cookie", [ALICE, RENEWED], ids=["the session returns", "it stays"])
@also_in_node
def test_an_edit_with_the_new_session_makes_the_first_request_new(shop, edit, cookie):
    gateway, target = shop(), f"{RENEWING}&{REDIRECTS}"
    assert [send(gateway, target), send(gateway, cookie=RENEWED, **edit), send(gateway, target, cookie=cookie)] == ["302", RAN, "302"]
