"""Stories in which a guard against double clicks could give one person another's response, or lose a request.

Each runs with default settings, against the manual's lines for the gateway and against each package.
"""
import types
import uuid

import pytest

from harness.clicks import RAN, REPLAYED, VISITOR, Person, answer_whoami, make_form, send
from harness.languages import LANGUAGES, find_language
from harness.manual import find_recipe
from harness.served import Served
from harness.tally import Tally
from harness.wait import wait_until

pytestmark = pytest.mark.as_written

LINES = {"gateway": "route POST /a contract=double-submit\n", "whoami": find_recipe("text", "signed-in-clicks").replace("/orders", "/a")}
# How each package's application takes the value of Authorization as a verified user.
PACKAGES = {
    "express5": {"options": {"scope": "(req) => req.user.id && { verified: req.user.id }"},
                 "routes": dict.fromkeys(("/a", "/b"), {"contract": "double-submit"})},
    "flask": {"caller": "user", "options": {"contract": "double-submit"}},
    "go": {"caller": "user", "options": {"contract": "double-submit"}},
}
ORDER, OTHER_PATH = "/a?status=200", "/b?status=200"
NEW_SESSION = f"{ORDER}&h=Set-Cookie:sessionid=has-ordered-0123456789"


@pytest.fixture(scope="module", params=[*LINES, *(pytest.param(form, marks=pytest.mark.release) for form in PACKAGES)])
def site(request, tmp_path_factory):
    """The gateway guards only /a. A package also guards /b, because it cannot see other writes."""
    name, directory = request.param, tmp_path_factory.mktemp("people")
    if name in PACKAGES:
        host = LANGUAGES[find_language(name)].application(directory, name, "memory:", **PACKAGES[name])
        request.addfinalizer(host.start().stop)
    else:
        tally = Tally()
        request.addfinalizer(tally.close)
        answer_whoami(tally)
        (directory / "idem.conf").write_text(LINES[name])
        host = Served(directory, "--config", str(directory / "idem.conf"), upstream=f"http://127.0.0.1:{tally.port}", scope=None)
        request.addfinalizer(host.end)
        host.ready()
    return types.SimpleNamespace(port=host.port, verifies_users=name != "gateway", knows_browsers=name in LINES)


def sign_in(site):
    """Returns a user whom each of the sites guards: as a verified user, or else as a browser."""
    return Person(site, Authorization=f"user-{uuid.uuid4().hex}").fill_cart()


# ---- who is guarded ----

def test_a_users_double_click_runs_once(site):
    ann = sign_in(site)
    first, second = ann.post(ORDER), ann.post(ORDER)
    assert (first.status, first.replayed, second.replayed, second.body) == (200, False, True, first.body)


def test_only_the_gateway_guards_a_guest_without_a_key(site):
    guest = Person(site).fill_cart()
    assert [guest.send(ORDER) for _ in range(2)] == [RAN, REPLAYED if site.knows_browsers else RAN]
    assert ("idem_visitor" in guest.cookies) == site.knows_browsers


def test_a_package_does_not_trust_a_gateways_cookie(site):
    cookie = f"sessionid={uuid.uuid4().hex}; {VISITOR}"
    assert [send(site, ORDER, cookie=cookie) for _ in range(2)] == [RAN, REPLAYED if site.knows_browsers else RAN]


def test_an_sdk_is_guarded_only_if_its_token_is_verified(site, key):
    assert [send(site, ORDER, cookie=None, Authorization=key) for _ in range(2)] == [RAN, REPLAYED if site.verifies_users else RAN]


def test_a_guests_form_with_a_key_runs_once(site, key):
    guest = Person(site)
    assert [guest.send(ORDER, make_form(key)) for _ in range(2)] == [RAN, REPLAYED]


def test_the_second_click_of_a_guest_gets_the_cookies_although_the_key_is_no_uuid(site):
    session, form = {"sessionid": uuid.uuid4().hex}, make_form(f"order-{uuid.uuid4().int % 10**6}")
    first, second = Person(site, session), Person(site, session)
    assert [click.send(NEW_SESSION, form) for click in (first, second)] == [RAN, REPLAYED]
    assert second.cookies["sessionid"] == "has-ordered-0123456789"


# ---- nobody gets another's response ----

def test_two_guests_in_one_office_have_equal_carts_after_a_restart_of_their_browsers(site):
    guests = [Person(site, {"session": "a-cart-with-one-book"}).fill_cart() for _ in range(2)]
    for guest in guests:
        guest.cookies.pop("idem_visitor", None)
    assert [guest.send(NEW_SESSION) for guest in guests] == [RAN, RAN]


def test_two_guests_in_one_office_have_just_filled_equal_carts(site):
    guests = [Person(site, {"session": "a-cart-with-one-book"}).fill_cart() for _ in range(2)]
    assert [guest.send(NEW_SESSION) for guest in guests] == [RAN, RAN]


def test_two_phones_share_an_apps_key_and_an_address(site, key):
    assert [send(site, NEW_SESSION, cookie=None, X_Api_Key=key, User_Agent="Shop/2.1 (iPhone)") for _ in range(2)] == [RAN, RAN]


def test_two_json_logins_start_from_equal_guest_sessions(site):
    people = {name: Person(site, {"session": "an-empty-guest-session"}) for name in ("ann", "bob")}
    for name, person in people.items():
        login = f"{ORDER}&h=Set-Cookie:session=the-session-of-{name}"
        assert person.send(login, b'{"name": "%s"}' % name.encode(), Content_Type="application/json") == RAN
    assert [person.send(ORDER) for person in people.values()] == [RAN, RAN]


def test_bob_orders_the_same_after_a_logout_that_keeps_the_cookie(site):
    browser = Person(site).fill_cart()
    assert browser.send(ORDER) == RAN
    browser.post("/logout")
    assert browser.send(ORDER) == RAN


def test_bob_resends_anns_form_after_a_logout_that_keeps_the_cookie(site, key):
    """test_known_clicks.py shows what happens within the window."""
    browser = Person(site).fill_cart()
    assert browser.send(ORDER, make_form(key)) == RAN
    browser.post("/logout")
    answer = wait_until(lambda: (answer := browser.send(ORDER, make_form(key))) != REPLAYED and answer, 20, "the end of the window")
    assert answer == "409 response-not-kept"


@pytest.mark.parametrize("leftover", [{"sessionid": "0123456789abcdef"}, {}], ids=["the cookie stays", "it has expired too"])
def test_a_form_that_is_resent_after_the_login_has_expired_is_refused(site, key, leftover):
    assert sign_in(site).send(ORDER, make_form(key)) == RAN
    assert Person(site, leftover).send(ORDER, make_form(key)) == "409 caller-changed"


def test_a_cached_page_gives_all_guests_with_a_session_one_key(site, key):
    assert [Person(site).send(NEW_SESSION, make_form(key)) for _ in range(2)] == [RAN, "409 caller-changed"]


@pytest.mark.parametrize("other", [{"X_Forwarded_For": "192.0.2.1"}, {"User_Agent": "Mozilla/5.0 (iPhone)"}], ids=["address", "browser"])
def test_a_cached_page_gives_all_guests_without_cookies_one_key(site, key, other):
    assert Person(site, {}).send(NEW_SESSION, make_form(key)) == RAN
    stranger = Person(site, {}, **other)
    assert (stranger.send(NEW_SESSION, make_form(key)), stranger.cookies) == ("409 response-not-kept", {})


# ---- no request is lost ----

def test_a_user_with_a_session_sends_one_body_with_two_api_keys(site):
    ann = sign_in(site)
    assert [ann.send(ORDER, X_Api_Key=letter * 32) for letter in "abb"] == [RAN, RAN, REPLAYED]


@pytest.mark.parametrize("name", ["X_Member_Id", "Lock_Token"])
def test_a_write_with_another_header_ends_the_double_click(site, key, name):
    sdk = {"cookie": None, "Authorization": key}
    answers = send(site, ORDER, **sdk), send(site, ORDER, b"n=2", **sdk, **{name: "7"}), send(site, ORDER, **sdk)
    assert answers == (RAN, RAN, RAN)


def test_a_guest_who_was_sent_to_the_login_resends_the_form_as_a_user(site, key):
    assert Person(site).send("/a?status=302&h=Location:/account", make_form(key)) == "302"
    assert sign_in(site).send("/a?status=302&h=Location:/account", make_form(key)) == ("302" if site.verifies_users else "409 caller-changed")


def test_two_verified_users_send_one_key(site, key):
    assert [sign_in(site).send(ORDER, make_form(key)) for _ in range(2)] == [RAN, RAN if site.verifies_users else "409 caller-changed"]


@pytest.mark.parametrize("name", ["Sudo", "Referer", "X_Merge_Request_Id", "X_Forwarded_User"])
def test_an_admin_sends_one_body_for_two_users(site, name):
    admin = sign_in(site)
    assert [admin.send(ORDER, **{name: user}) for user in ("bob", "carol", "carol")] == [RAN, RAN, REPLAYED]


def test_add_then_remove_on_another_path_then_add(site):
    ann = sign_in(site)
    assert [ann.send(target) for target in (ORDER, OTHER_PATH, ORDER, ORDER)] == [RAN, RAN, RAN, REPLAYED]


def test_a_till_scans_and_pays_twice(site):
    till = sign_in(site)
    assert [till.send(target) for target in (OTHER_PATH, ORDER) * 2] == [RAN] * 4


@pytest.mark.parametrize("library", [{"HX_Request": "true"}, {"X_Up_Version": "3.14.3"}, {"X_Requested_With": "XMLHttpRequest"}],
                         ids=["htmx", "Unpoly", "jQuery"])
def test_a_form_that_stays_on_its_page_reuses_its_hidden_key(site, key, library):
    ann = sign_in(site)
    assert [ann.send(ORDER, make_form(key, f"row={row}"), **library) for row in (1, 2, 1, 1)] == [RAN, RAN, RAN, REPLAYED]


def test_a_guests_htmx_form_with_a_hidden_key_runs_once(site, key):
    guest = Person(site)
    assert [guest.send(ORDER, make_form(key), HX_Request="true") for _ in range(2)] == [RAN, REPLAYED]


def test_a_user_may_reload_a_page_whose_csrf_token_is_masked_anew(site):
    ann = sign_in(site)
    assert [ann.send(ORDER, b"n=1&csrfmiddlewaretoken=" + mask) for mask in (b"a", b"b")] == [RAN, REPLAYED if site.verifies_users else RAN]


@pytest.mark.parametrize("check", [{"Precognition": "true"}, {"X_Up_Validate": "email"}], ids=["Precognition", "Unpoly"])
def test_a_library_checks_the_form_first(site, key, check):
    ann = sign_in(site)
    for form in b"n=1", make_form(key):
        assert [ann.send(ORDER, form, **headers) for headers in (check, check, {}, check, {})] == [RAN] * 4 + [REPLAYED]


# ---- routes with settings of their own ----

def test_a_browsers_key_in_a_header_of_the_sites_own_is_replayed_at_another_address(guarded, key):
    browser = Person(guarded("idempotency_contract double-submit; idempotency_key $http_x_order_key;"))
    assert [browser.send(ORDER, X_Order_Key=key, X_Forwarded_For=address) for address in ("192.0.2.1", "192.0.2.2")] == [RAN, REPLAYED]
