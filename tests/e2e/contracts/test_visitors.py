"""The gateway's own cookie: whom it guards, and which responses set it."""
import functools
import json
import re

import pytest

from harness.clicks import ALICE, BOB, BROWSER, RAN, RENEWING, REPLAYED, VISITOR, Person, post, send
from harness.client import request
from harness.hooks import VERIFIES, start_shop
from harness.idem import idem
from harness.recipes import serve_lines

SESSION, BALANCER = "sessionid=0123456789abcdef", "lb=" + "5f" * 32
NEW_SESSION = f"h=Set-Cookie:{SESSION}"
JWT = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiI3In0.c2lnbmF0dXJl"


@pytest.fixture
def shop(guarded, tally):
    """Leaves /cart unguarded, and guards /keyed without the contract."""
    proxy = f"proxy_pass http://127.0.0.1:{tally.port};"
    others = f"location /cart {{ {proxy} }} location /keyed {{ idempotency keys; idempotency_scope $cookie_sessionid; {proxy} }}"
    return lambda settings="", server="": start_shop(guarded, tally, None, settings, server + others)


def list_own_cookies(response):
    return [line for line in response.all("Set-Cookie") if line.startswith("idem_visitor=")]


def write(gateway, script="", cookie=SESSION, **more):
    """Returns the cookies that Idem adds to the response to a browser's unguarded request."""
    return list_own_cookies(post(gateway, f"/cart?{script}", cookie=cookie, **{**BROWSER, **more}))


# ---- whom it guards ----

@pytest.mark.parametrize("scope", ["", "idempotency_scope shared;", "idempotency_scope $cookie_sessionid;", "idempotency_scope $http_x_api_key;"])
def test_no_other_cookie_and_no_credential_proves_that_two_requests_are_one_persons(shop, scope):
    gateway = shop(scope)
    for cookie in (None, SESSION, BALANCER, f"auth={'a' * 32}", f"access={JWT}", f"wordpress_logged_in_{'c' * 32}={'a' * 32}",
                   f"{SESSION}; idem_visitor=undefined"):
        for credential in {}, {"Authorization": f"Bearer {JWT}"}, {"X_Api_Key": "app"}:
            assert [send(gateway, cookie=cookie, **credential) for _ in range(2)] == [RAN, RAN], (cookie, credential)
    assert [send(gateway, X_Api_Key="app") for _ in range(2)] == [RAN, REPLAYED]


def test_each_browser_has_its_own_last_write(shop):
    gateway = shop()
    assert [send(gateway, body=body, cookie=cookie) for body, cookie in ((b"1", ALICE), (b"1", BOB), (b"2", BOB), (b"1", ALICE))] == [
        RAN, RAN, RAN, REPLAYED]


def test_one_value_of_the_cookie_never_makes_two_people_one(shop):
    gateway = shop()
    pairs = [[{"cookie": f"{VISITOR}; {name}={value * 32}"} for value in "12"] for name in ("sessionid", "csrftoken", "who", "board")]
    pairs += [[{name: value} for value in ("192.0.2.1", "192.0.2.2")] for name in ("Authorization", "User_Agent", "X_Forwarded_For")]
    for one, other in pairs:
        assert [send(gateway, **headers) for headers in (one, other, other)] == [RAN, RAN, REPLAYED], other


def test_a_form_with_a_key_does_not_depend_on_the_cookie(shop):
    gateway = shop()
    assert [send(gateway, key="k", cookie=cookie) for cookie in (SESSION, f"{SESSION}; {VISITOR}")] == [RAN, REPLAYED]


# ---- which responses set it ----

def test_the_cookie_is_random_and_leaves_the_other_headers_alone(shop):
    gateway = shop()
    answer = post(gateway, f"/cart?{NEW_SESSION}&h=Cache-Control:private", cookie=None, **BROWSER)
    assert answer.all("Cache-Control") == ["private"] and answer.all("Set-Cookie")[:-1] == [SESSION]
    cookies = [*list_own_cookies(answer), *write(gateway), *write(gateway, cookie=ALICE)]
    assert len(set(cookies)) == 3
    assert all(re.fullmatch(r"idem_visitor=[\w-]{15}; Path=/; HttpOnly; SameSite=Lax", cookie) for cookie in cookies)
    assert write(gateway, X_Forwarded_Proto="https")[0].endswith("; SameSite=Lax; Secure")


def test_only_the_response_to_a_write_gets_the_cookie(shop):
    gateway, expected = shop(), {"POST": 1, "PUT": 1, "PATCH": 1, "DELETE": 1, "GET": 0, "OPTIONS": 0}
    for script, cookie in (f"{NEW_SESSION}&h=Cache-Control:private", None), ("", ALICE), ("h=Set-Cookie:sessionid=", ALICE):
        assert {method: len(write(gateway, script, cookie, method=method)) for method in expected} == expected


def test_only_a_browser_with_an_id_gets_its_first_cookie(shop):
    gateway = shop()
    expected = {
        ("", SESSION): 1, ("", BALANCER): 1, (NEW_SESSION, None): 1, (f"{NEW_SESSION}&status=302&h=Location:/", None): 1, ("status=422", SESSION): 1,
        ("", None): 0, ("", "lang=en; _ga=GA1.1.1234567890.1700000000"): 0, ("h=Set-Cookie:lang=en", None): 0,
        ("h=Set-Cookie:sessionid=deleted%3BMax-Age=0", SESSION): 0}
    assert {case: len(write(gateway, *case)) for case in expected} == expected
    assert write(gateway, NEW_SESSION, Sec_Fetch_Site=None) == [], "a program may read only one Set-Cookie"
    assert len(write(gateway, Sec_Fetch_Site=None, Upgrade_Insecure_Requests="1")) == 1
    assert len(write(gateway, cookie=VISITOR, Sec_Fetch_Site=None)) == 1, "whoever has the cookie gets a new value"


def test_a_response_that_asks_for_caching_gets_no_cookie(shop):
    gateway = shop()
    expected = {
        "Cache-Control:private,max-age=60": 1, "Cache-Control:max-age=0,%20No-Cache": 1, "Cache-Control:no-store": 1, "Expires:0": 1,
        "Expires:Thu,%2019%20Nov%201981%2008:52:00%20GMT": 1, "Cache-Control:public,max-age=0,must-revalidate": 1,
        "Cache-Control:public,max-age=0,s-maxage=60": 0,
        "Cache-Control:max-age=60": 0, "Cache-Control:public,no-cache": 0, "Cache-Control:no-cache,s-maxage=60": 0,
        "Cache-Control:private&h=CDN-Cache-Control:max-age=60": 0, "Cache-Control:private&h=Surrogate-Control:max-age=60": 0,
        "Expires:Thu,%2031%20Dec%202037%2023:55:55%20GMT": 0}
    assert {header: len(write(gateway, f"h={header}", ALICE)) for header in expected} == expected


def test_neither_a_check_nor_a_request_of_another_idem_gets_the_cookie(shop):
    gateway = shop()
    assert [write(gateway, cookie=ALICE, **headers) for headers in ({"Precognition": "true"}, {"Idempotency_Attempt": "1"})] == [[], []]


def test_the_cookie_ends_with_the_browsers_last_id(shop):
    gateway, sign_out = shop(), "h=Set-Cookie:sessionid=%3BMax-Age=0"
    assert write(gateway, sign_out, f"{ALICE}; lang=en") == ["idem_visitor=; Path=/; Max-Age=0"]
    assert "Max-Age" not in write(gateway, sign_out, f"{ALICE}; {BALANCER}")[0]


def test_the_contracts_own_route_sets_the_cookie_only_for_a_request_that_passes_unguarded(shop, key):
    click = functools.partial(post, shop(), RENEWING, **BROWSER)
    assert [list_own_cookies(click(key=each)) for each in (None, None, key, key)] == [[]] * 4
    assert len(list_own_cookies(click(cookie=SESSION))) == 1


@pytest.mark.parametrize("settings", ["", VERIFIES], ids=["browser", "verified user"])
def test_any_other_write_ends_a_double_click(shop, settings):
    ann = Person(shop(settings), {"sessionid": "ann-0123456789abcdef"}).fill_cart()
    assert ann.send() == RAN
    for target, more in ("/cart", {}), ("/cart?status=500", {"method": "DELETE"}), ("/keyed", {"key": "k"}):
        ann.post(target, **more)
        assert [ann.send(), ann.send("/cart", method="GET"), ann.send()] == [RAN, RAN, REPLAYED], target


def test_a_record_of_another_route_does_not_keep_the_cookie(shop):
    gateway = shop()
    first, retry = (post(gateway, "/keyed", key="k") for _ in range(2))
    assert retry.replayed and len(list_own_cookies(retry)) == 1 and list_own_cookies(retry) != list_own_cookies(first)


@pytest.mark.parametrize("settings, again", [("", RAN), (VERIFIES, REPLAYED)], ids=["browser", "verified user"])
def test_edits_off_exempts_only_a_verified_user(shop, settings, again):
    ann = Person(shop(settings + "idempotency_edits off;"), {"sessionid": "ann-0123456789abcdef"}).fill_cart()
    assert [ann.send(target) for target in ("/a", "/a", "/b", "/a", "/cart", "/a")] == [RAN, REPLAYED, RAN, again, RAN, again]


def test_without_the_cookie_only_verified_users_are_guarded(shop):
    for settings, second in ("", RAN), (VERIFIES, REPLAYED):
        gateway = shop(settings, "idempotency_visitor_cookie off;")
        assert write(gateway) == [] and [send(gateway) for _ in range(2)] == [RAN, second]


def test_a_server_without_the_contract_sets_no_cookie(guarded):
    assert write(guarded("idempotency_required off;")) == []


@pytest.mark.parametrize("line, count", [("", 1), ("caller whoami /whoami header=X-Account", 1), ("visitor-cookie off", 0)])
def test_idem_serve_sets_the_cookie_on_paths_without_a_route(serve, tmp_path, line, count):
    gateway = serve_lines(serve, tmp_path, f"{line}\nroute POST /a contract=double-submit\n")
    assert len(write(gateway)) == count and "[warn]" not in gateway.said()


# ---- the report ----

CLICKS = {
    "Idem's cookie": ([{"Cookie": ALICE}] * 2, 1, 0),
    "an analytics cookie": ([{"Cookie": f"{ALICE}; _ga_X={click}"} for click in "12"], 1, 0),
    "only a session": ([{"Cookie": SESSION}] * 2, 0, 1),
    "a script's cookie": ([{"Cookie": f"{ALICE}; AMP_5f={click * 40}"} for click in "ab"], 0, 1),
    "another address": ([{"Cookie": ALICE, "X-Forwarded-For": f"192.0.2.{host}"} for host in "12"], 0, 1),
    "two guests": ([{"Cookie": f"{BALANCER}; idem_visitor={guest * 15}"} for guest in "12"], 0, 0),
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
        assert found["duplicates"]["double_submits_missed"] == missed == sum("may miss" in line for line in found["recommendation"]["unguarded"])
