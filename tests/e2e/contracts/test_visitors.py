"""Two people are never one visitor, and Idem's own cookie only tells them apart."""
import functools
import json
import re
import subprocess

import pytest

from harness.clicks import ALICE, BOB, RAN, RENEWED, RENEWING, REPLAYED, post, send
from harness.client import request
from harness.gateway import ROOT
from harness.hooks import also_in_node, start_shop
from harness.idem import idem

BALANCER = "lb=" + "5f" * 32
ONE, OTHER = "idem_visitor=" + "1" * 15, "idem_visitor=" + "2" * 15
WORDPRESS = f"wordpress_logged_in_{'c' * 32}=alice%7C1800000000%7Cabcdef"
NEW_SESSION = "h=Set-Cookie:sessionid=0123456789abcdef"
PRIVATE = "h=Cache-Control:private"


@pytest.fixture
def engine():
    """None stands for a gateway, unless a story is also_in_node."""


@pytest.fixture
def shop(guarded, tally, engine):
    return functools.partial(start_shop, guarded, tally, engine)


def join(*cookies):
    return "; ".join(cookies)


def list_own_cookies(response):
    return [line for line in response.all("Set-Cookie") if line.startswith("idem_visitor=")]


def visit(gateway, script, cookie=None, **headers):
    """Returns the cookies that Idem adds to a page."""
    return list_own_cookies(post(gateway, f"/page?{script}", None, cookie, method="GET", Content_Type=None, **headers))


# Who is one visitor


@pytest.mark.parametrize("cookie", [BALANCER, "NSC_shop=ffffffff0941d3b545525d5f4f58455e", "global-session-cookie=MTAuMC4wLjE6ODA4MA==",
                                    f"lb_session={'5f' * 16}", f"cookiesession1={'5f' * 16}", ONE, join(ONE, "lang=en"), join(BALANCER, "idem_visitor=undefined")])
@also_in_node
def test_two_guests_with_equal_cookies_get_two_sessions(shop, cookie):
    gateway = shop()
    assert [send(gateway, RENEWING, cookie=cookie) for _ in range(2)] == [RAN] * 2


@also_in_node
def test_idems_cookie_guards_two_guests_behind_one_balancer_apart(shop):
    gateway = shop()
    answers = [post(gateway, f"/a?{NEW_SESSION}", body, join(BALANCER, guest)) for body, guest in
               [(b"1", ONE), (b"1", OTHER), (b"2", OTHER), (b"1", ONE)]]
    assert [answer.replayed for answer in answers] == [False, False, False, True]
    assert answers[3].all("Set-Cookie") == answers[0].all("Set-Cookie") != []
    assert send(gateway, f"/a?{NEW_SESSION}", b"1", join(BALANCER, ONE, "sessionid=0123456789abcdef")) == REPLAYED


@pytest.mark.parametrize("scope, headers", [("", {"Authorization": "Basic staging"}), ("idempotency_scope $http_x_user;", {"X_User": "app"})])
@also_in_node
def test_a_balancers_cookie_beside_a_shared_credential_gives_nobody_anothers_session(shop, scope, headers):
    gateway = shop(scope)
    assert [len(post(gateway, RENEWING, cookie=BALANCER, **headers).all("Set-Cookie")) for _ in range(2)] == [1, 0]


def test_a_cookie_that_is_the_configured_caller_may_have_any_name(shop):
    gateway = shop("idempotency_scope $cookie_who;")
    assert [len(post(gateway, RENEWING, cookie=f"who={'a' * 32}").all("Set-Cookie")) for _ in range(2)] == [1, 1]


@also_in_node
def test_two_guests_with_the_same_simple_key_get_no_common_session(shop):
    gateway = shop()
    guests = [BALANCER, BALANCER, join(BALANCER, ONE), join(BALANCER, ONE), join(BALANCER, OTHER)]
    assert [len(post(gateway, RENEWING, cookie=guest, key=key).all("Set-Cookie")) for guest, key in zip(guests, "11222")] == [1, 0, 1, 1, 0]


@pytest.mark.parametrize("cookie", [WORDPRESS, f".AspNetCore.Identity.Application={'a' * 40}", f".ASPXAUTH={'a' * 40}", f"_oauth2_proxy={'a' * 40}",
                                    f"SESS{'c' * 32}={'a' * 26}", f"PHPSESSID={'a' * 26}", f"connect.sid={'a' * 40}", f"csrftoken={'a' * 32}"])
def test_a_well_known_session_is_guarded_without_idems_cookie(shop, cookie):
    gateway = shop()
    first, second = (post(gateway, RENEWING, cookie=cookie) for _ in range(2))
    assert second.replayed and second.all("Set-Cookie") == first.all("Set-Cookie") != []


@pytest.mark.parametrize("session", [ALICE, WORDPRESS])
@also_in_node
def test_a_scripts_cookie_may_change_between_two_clicks(shop, session):
    gateway = shop()
    answers = [post(gateway, RENEWING, cookie=join(session, ONE, f"AMP_5f={click * 40}", *more)) for click, more in
               [("a", []), ("b", []), ("c", ["clicks=3"])]]
    assert [(answer.replayed, len(answer.all("Set-Cookie"))) for answer in answers] == [(False, 1), (True, 1), (True, 1)]


@also_in_node
def test_a_click_may_have_a_new_session_and_a_new_scripts_cookie_at_once(shop):
    gateway = shop()
    assert [send(gateway, RENEWING, cookie=join(session, ONE, f"AMP_5f={click * 40}")) for session, click in
            [(ALICE, "a"), (RENEWED, "b")]] == [RAN, REPLAYED]


@also_in_node
def test_one_value_of_idems_cookie_never_makes_two_people_one(shop):
    gateway, csrf = shop(), f"csrftoken={'a' * 32}"
    for number, (one, other) in enumerate([
            ({"cookie": join(ALICE, ONE)}, {"cookie": join(BOB, ONE)}),
            ({"cookie": join(f"who={'a' * 32}", ONE)}, {"cookie": join(f"who={'b' * 32}", ONE)}),
            ({"cookie": join(csrf, WORDPRESS, ONE)}, {"cookie": join(csrf, WORDPRESS.replace("alice", "bob"), ONE)}),
            ({"cookie": join(csrf, "auth=alice", ONE)}, {"cookie": join(csrf, "auth=bob", ONE)}),
            *(({"cookie": join(ALICE, ONE), name: "1"}, {"cookie": join(ALICE, ONE), name: "2"})
              for name in ("Authorization", "User_Agent", "X_Forwarded_For"))]):
        assert [send(gateway, f"/{number}", **headers) for headers in (one, other, other)] == [RAN, RAN, REPLAYED]


@pytest.mark.parametrize("window, second", [("10s", REPLAYED), ("11s", RAN)])
def test_within_a_long_window_every_cookie_counts(shop, window, second):
    gateway = shop(f"idempotency_window {window};")
    assert [send(gateway, cookie=join(ALICE, ONE, f"who={user * 32}")) for user in "ab"] == [RAN, second]


@pytest.mark.parametrize("scope", ["", "idempotency_scope $cookie_sessionid;"])
@also_in_node
def test_a_form_with_a_key_and_a_configured_caller_ignore_idems_cookie(shop, scope):
    gateway = shop(scope)
    assert [send(gateway, key="k", cookie=cookie) for cookie in (ALICE, join(ALICE, ONE))] == [RAN, REPLAYED]
    assert [send(gateway, cookie=cookie) for cookie in (ALICE, join(ALICE, ONE))] == [RAN, REPLAYED if scope else RAN]


# Who gets the cookie


@also_in_node
def test_the_cookie_is_random_and_leaves_the_other_headers_alone(shop):
    gateway = shop()
    page = request(gateway, f"/page?{NEW_SESSION}&{PRIVATE}", method="GET", body=None)
    assert page.all("Cache-Control") == ["private"] and page.all("Set-Cookie")[0] == "sessionid=0123456789abcdef"
    cookies = [*list_own_cookies(page), *visit(gateway, NEW_SESSION)]
    assert len(set(cookies)) == 2
    assert all(re.fullmatch(r"idem_visitor=[\w-]{15}; Path=/; HttpOnly; SameSite=Lax", cookie) for cookie in cookies)
    assert visit(gateway, NEW_SESSION, X_Forwarded_Proto="https")[0].endswith("; SameSite=Lax; Secure")


@also_in_node
def test_only_a_response_that_no_cache_shares_gets_the_cookie(shop):
    gateway = shop()
    expected = {
        (NEW_SESSION, None): 1, (f"h=Set-Cookie:{BALANCER}", None): 1, (f"{NEW_SESSION}&status=302&h=Location:/", None): 1,
        (PRIVATE, BALANCER): 1, (PRIVATE, ALICE): 1, ("h=Cache-Control:max-age=0,%20No-Cache", WORDPRESS): 1, ("h=Cache-Control:no-store", BALANCER): 1,
        ("", BALANCER): 0, (PRIVATE, None): 0, (PRIVATE, "lang=en"): 0, ("h=Set-Cookie:lang=en", None): 0,
        ("h=Set-Cookie:sessionid=deleted%3BMax-Age=0", None): 0, (f"{PRIVATE}&nobody=304", BALANCER): 0,
        ("h=Cache-Control:max-age=60", BALANCER): 0, ("h=Cache-Control:public,no-cache", BALANCER): 0,
        ("h=Cache-Control:no-cache=Set-Cookie", BALANCER): 0, ("h=Cache-Control:no-cache,s-maxage=60", BALANCER): 0,
        (f"{PRIVATE}&h=CDN-Cache-Control:max-age=60", BALANCER): 0, (f"{PRIVATE}&h=Surrogate-Control:max-age=60", BALANCER): 0,
        (NEW_SESSION, ONE): 0, (NEW_SESSION, "idem_visitor=planted"): 0, (f"{NEW_SESSION}&h=Set-Cookie:{ONE}", None): 1}
    assert {case: len(visit(gateway, *case)) for case in expected} == expected
    assert visit(gateway, NEW_SESSION, Authorization="one") == visit(gateway, NEW_SESSION, Idempotency_Attempt="1") == []


@also_in_node
def test_a_program_finds_the_applications_cookies_first_and_last(shop):
    gateway = shop()
    for agent in "Java/17", "Mozilla/5.0":
        for cookies, count in ([ALICE], 1), (["lang=en", ALICE], 1), ([ALICE.ljust(512, "a")], 1), ([ALICE.ljust(513, "a")], 0):
            target = "/login?" + "&".join(f"h=Set-Cookie:{cookie}" for cookie in cookies)
            page = post(gateway, target, cookie=None, User_Agent=agent)
            assert len(list_own_cookies(page)) == count
            assert page.all("Set-Cookie") == cookies + list_own_cookies(page) + cookies[-1:] * count
    assert [len(visit(gateway, PRIVATE, ALICE, User_Agent=agent)) for agent in ("Java/17", "Mozilla/5.0")] == [0, 1]


@also_in_node
def test_a_browser_gets_no_cookie_twice(shop):
    gateway = shop()
    for sign in {"Sec_Fetch_Site": "none"}, {"Upgrade_Insecure_Requests": "1"}:
        page = post(gateway, f"/login?{NEW_SESSION}", cookie=None, User_Agent="Mozilla/5.0", **sign)
        assert [line.split("=")[0] for line in page.all("Set-Cookie")] == ["sessionid", "idem_visitor"]


@pytest.mark.sweep
def test_javas_client_keeps_its_session(shop):
    gateway = shop()
    urls = [f"http://127.0.0.1:{gateway.port}/page?{script}" for script in (f"h=Set-Cookie:{ALICE}", PRIVATE)]
    printed = subprocess.check_output(["java", f"{ROOT}/tests/e2e/apps/SignIn.java", *urls], text=True, timeout=120)
    assert printed.split() == [ALICE] * 2


@also_in_node
def test_the_cookie_ends_with_the_visitors_last_id(shop):
    gateway, sign_out = shop(), f"h=Set-Cookie:sessionid=%3BMax-Age=0&{PRIVATE}"
    assert visit(gateway, sign_out, join(ALICE, ONE, "lang=en")) == ["idem_visitor=; Path=/; Max-Age=0"]
    assert [visit(gateway, sign_out, cookie) for cookie in (join(ALICE, ONE, BALANCER), ONE, ALICE)] == [[]] * 3


@also_in_node
def test_a_guarded_response_never_has_the_cookie(shop, key):
    gateway = shop()
    assert [list_own_cookies(post(gateway, RENEWING, key=each)) for each in (None, None, key, key)] == [[]] * 4
    assert len(list_own_cookies(post(gateway, RENEWING, cookie=None))) == 1


@also_in_node
def test_the_cookie_can_be_turned_off(shop):
    gateway = shop("idempotency_visitor_cookie off;")
    assert visit(gateway, NEW_SESSION) == []
    assert [send(gateway, cookie=join(BALANCER, ONE)) for _ in range(2)] == [RAN] * 2


def test_a_location_can_go_without_the_cookie_and_other_servers_have_none(shop, guarded, tally):
    proxy = f"proxy_pass http://127.0.0.1:{tally.port};"
    for directive, count in ("", 1), ("idempotency_visitor_cookie off;", 0):
        assert len(visit(shop(server=f"location /page {{ {directive} {proxy} }}"), NEW_SESSION)) == count
    assert visit(guarded(), NEW_SESSION) == []


@pytest.mark.parametrize("name", ["sid", "connect.sid"])
def test_idem_serve_gives_the_cookie_only_to_guests_on_any_page(serve, tmp_path, name):
    (tmp_path / "idem.conf").write_text(f"caller cookie {name}\nroute POST /a contract=double-submit\n")
    gateway = serve("--config", str(tmp_path / "idem.conf"), scope=None).ready()
    assert [len(visit(gateway, NEW_SESSION, cookie)) for cookie in (None, f"{name}={'a' * 20}")] == [1, 0]


def test_idem_conf_can_turn_the_cookie_off(serve, tmp_path):
    (tmp_path / "idem.conf").write_text("visitor-cookie off\nroute POST /a contract=double-submit edits=off\n")
    gateway = serve("--config", str(tmp_path / "idem.conf")).ready()
    assert visit(gateway, NEW_SESSION) == [] and "[warn]" not in gateway.said()


# The report


CLICKS = {
    "a session": ([{"Cookie": ALICE}] * 2, 1, 0),
    "a balancer's cookie": ([{"Cookie": BALANCER}] * 2, 0, 1),
    "a script's cookie": ([{"Cookie": f"{ALICE}; AMP_5f={click * 40}"} for click in "ab"], 0, 1),
    "a script's and Idem's": ([{"Cookie": f"{ALICE}; {ONE}; AMP_5f={click * 40}"} for click in "ab"], 1, 0),
    "another address": ([{"Cookie": ALICE, "X-Forwarded-For": f"192.0.2.{host}"} for host in "12"], 0, 1),
    "two guests": ([{"Cookie": f"{BALANCER}; {guest}"} for guest in (ONE, OTHER)], 0, 0),
}


@pytest.mark.parametrize("clicks, stopped, missed", CLICKS.values(), ids=list(CLICKS))
def test_the_report_counts_the_double_clicks_that_a_guard_stops_and_misses(serve, tally, clicks, stopped, missed):
    def click(*words):
        gateway = serve("--log-format", "json", *words).ready()
        answers = [request(gateway, "/orders", body=b"n=1", headers=list(headers.items())) for headers in clicks]
        gateway.logged(2)
        return sum(answer.replayed for answer in answers), json.loads(idem("report", "--json", gateway.out))

    _, without = click("--observe")
    assert [f"about {stopped} of" in offer["text"] for offer in without["offers"]] == [True] * stopped
    replays, guarded = click("--route", "POST /orders contract=double-submit")
    assert replays == guarded["duplicates"]["double_submits"] == stopped
    for found in without, guarded:
        assert found["duplicates"]["double_submits_missed"] == missed == sum("misses" in line for line in found["recommendation"]["unguarded"])
