"""The known issues of double submits. Each test shows a fault of docs/reference/known-issues.md, and the way around it."""
import functools

import pytest

from harness.clicks import ALICE, BOB, RAN, RENEWED, REPLAYED, post, send
from harness.hooks import start_shop
from harness.outcomes import describe

GUEST = "sessionid=guest-0123456789abcdef"
VISITOR = "idem_visitor=0123456789abcdef0123456789abcdef"
# The header stands for the answer of whoami. Unlike X-User, it is not compared with that of the first click.
NAMES_USER = "idempotency_scope $http_x_checked verified;"


@pytest.fixture
def shop(guarded, tally):
    """The long window outlasts a pause of a busy machine."""
    return lambda settings="", **more: start_shop(guarded, tally, None, f"idempotency_window 1m; {settings}", **more)


def test_both_clicks_run_without_a_lasting_session_unless_there_is_a_key_or_a_user(shop, key):
    gateway = shop()
    assert [send(gateway, cookie=None) for _ in range(2)] == [RAN, RAN]
    assert [send(gateway, cookie=None, key=key) for _ in range(2)] == [RAN, REPLAYED]
    for settings, second in ("", RAN), (NAMES_USER, REPLAYED):
        click = functools.partial(send, shop(settings), X_Checked="alice")
        assert [click("/renewed"), click("/renewed", cookie=RENEWED)] == [RAN, second]
        assert [click("/moved"), click("/moved", X_Forwarded_For="192.0.2.1")] == [RAN, second]
        assert click(f"/rejected?status=422&h=Set-Cookie:{RENEWED}") == "422"
        assert [click("/rejected"), click("/rejected", cookie=RENEWED)] == [RAN, second]


def test_a_retry_after_idems_timeout_and_another_call_runs_unless_edits_are_off(shop, tally):
    for path, settings, retry in ("a", "", RAN), ("b", "idempotency_edits off;", REPLAYED):
        gateway = shop(f"{settings} proxy_read_timeout 1s;")
        assert post(gateway, f"/{path}?gate={path}").status == 504
        post(gateway, f"/{path}", body=b"n=2")
        tally.open(path)
        assert send(gateway, f"/{path}?gate={path}") == retry


def test_after_a_cleared_session_a_resend_from_another_address_runs_unless_its_key_is_a_uuid(shop, key, plain_key):
    """Another address has the same effect as the end of the window."""
    click = functools.partial(send, shop(), "/a?h=Set-Cookie:sessionid=%3BMax-Age=0")
    for its_key, resend in (plain_key, RAN), (key, "409 caller-changed"):
        assert click(key=its_key, cookie=f"{ALICE}; {VISITOR}") == RAN
        assert click(key=its_key, cookie=VISITOR) == REPLAYED
        assert click(key=its_key, cookie=VISITOR, X_Forwarded_For="192.0.2.1") == resend


def test_a_login_with_200_joins_two_people_unless_its_route_is_unguarded(shop, tally):
    """The site gives all guests one cookie, and the login only changes its value."""
    unguarded = f"location /login {{ proxy_pass http://127.0.0.1:{tally.port}; }}"
    for server, bobs_order in ("", REPLAYED), (unguarded, RAN):
        gateway = shop(server=server)
        for user in ALICE, BOB:
            assert send(gateway, f"/login?h=Set-Cookie:{user}", cookie=GUEST) == RAN
        assert [send(gateway, "/login?again", cookie=user) for user in (ALICE, BOB)] == [RAN, bobs_order]


def test_people_who_look_alike_share_a_response_unless_the_user_is_named(shop, plain_key):
    for settings, second in ("", REPLAYED), (NAMES_USER, RAN):
        click = functools.partial(post, shop(settings))
        equal_cookies = [click(f"/a?h=Set-Cookie:{ALICE}", cookie=GUEST, X_Checked=user) for user in ("alice", "bob")]
        assert describe(equal_cookies[1]) == second and equal_cookies[1].all("Set-Cookie") == [ALICE]
        one_password = functools.partial(click, "/b", key=plain_key, Authorization="Basic c3RhZmY6c2VjcmV0")
        assert [describe(one_password(cookie=cookie, X_Checked=user)) for cookie, user in ((ALICE, "alice"), (BOB, "bob"))] == [RAN, second]
        one_browser = functools.partial(click, f"/c?h=Set-Cookie:{RENEWED}", key=f"{plain_key}-c")
        assert describe(one_browser(X_Checked="alice")) == RAN
        assert describe(one_browser(cookie=RENEWED, X_Checked="bob")) == second
        assert describe(one_browser(X_Checked="carol")) == second
    for settings, second in ("idempotency_scope $http_x_api_key;", REPLAYED), (NAMES_USER, RAN):
        one_app_key = functools.partial(send, shop(settings), cookie=None, X_Api_Key="app")
        assert [one_app_key(X_Forwarded_For=address, X_Checked=user) for address, user in (("192.0.2.1", "alice"), ("192.0.2.2", "bob"))] == [RAN, second]


def test_an_edit_with_other_cookies_is_missed_unless_the_user_is_named(shop):
    for settings, undoing in ("", REPLAYED), (NAMES_USER, RAN):
        click = functools.partial(send, shop(settings), X_Checked="alice")
        assert [click(body=b"n=1"), click(body=b"n=2", cookie=RENEWED), click(body=b"n=1")] == [RAN, RAN, undoing]


def test_a_submit_gets_the_answer_to_its_check_unless_that_says_not_executed(shop, tally):
    """The check differs from the submit only in a header that Idem does not compare."""
    gateway = shop(server=f"""location /form {{ idempotency keys; idempotency_contract double-submit;
        proxy_pass http://127.0.0.1:{tally.port}/form?$http_x_script; }}""")
    for form, check, submit in (b"n=1", "text=valid", REPLAYED), (b"n=2", "h=Idempotency-Outcome:not-executed", RAN):
        assert [send(gateway, "/form", form, X_Script=check), send(gateway, "/form", form)] == [RAN, submit]
