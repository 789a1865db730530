"""The known issues of double submits. Each test shows a fault that the manual lists, and the way around it."""
import uuid

import pytest

from harness.clicks import RAN, REPLAYED, Person, answer_whoami, make_form, post, send
from harness.hooks import ENGINES, start_shop
from harness.manual import find_recipe
from harness.outcomes import describe
from harness.recipes import serve_lines

pytestmark = pytest.mark.as_written

ONE_LINE = "route POST /orders contract=double-submit\n"
WHOAMI = find_recipe("text", "signed-in-clicks")


@pytest.fixture
def shop(serve, tally, tmp_path_factory):
    """Starts a gateway with these lines. The long window outlasts a pause of a busy machine."""
    def start(lines=ONE_LINE):
        directory = tmp_path_factory.mktemp("shop")
        return serve_lines(lambda *words, **more: serve(*words, directory=directory, **more), directory, "window 1m\n" + lines)

    answer_whoami(tally)
    return start


# ---- work runs twice ----

def test_both_clicks_run_without_an_earlier_write_unless_there_is_a_key_or_a_user(shop, key):
    """The second click leaves before the first response has brought Idem's cookie."""
    session, gateway = "sessionid=0123456789abcdef; login=ann", shop()
    assert [send(gateway, "/orders", cookie=session) for _ in range(2)] == [RAN, RAN]
    assert [send(gateway, "/orders", make_form(key), session) for _ in range(2)] == [RAN, REPLAYED]
    gateway = shop(WHOAMI)
    assert [send(gateway, "/orders", cookie=session) for _ in range(2)] == [RAN, REPLAYED]


def test_a_guests_form_runs_again_after_signing_in(shop, key):
    browser = Person(shop(WHOAMI))
    assert browser.send("/orders", make_form(key)) == RAN
    browser.cookies["login"] = "ann"
    assert [browser.send("/orders", make_form(key)) for _ in range(2)] == [RAN, REPLAYED]


def test_both_clicks_run_with_a_changed_address_unless_there_is_a_user(shop):
    for lines, second in (ONE_LINE, RAN), (WHOAMI, REPLAYED):
        ann = Person(shop(lines), {"sessionid": "0123456789abcdef", "login": "ann"}).fill_cart()
        assert [ann.send("/orders", X_Forwarded_For=f"192.0.2.{host}") for host in "12"] == [RAN, second]


def test_both_clicks_run_if_a_script_changes_its_cookie_unless_there_is_a_key(shop, key):
    ann = Person(shop(WHOAMI), {"sessionid": "0123456789abcdef", "login": "ann"}).fill_cart()
    for form, second in (b"n=1", RAN), (make_form(key), REPLAYED):
        assert ann.send("/orders", form) == RAN
        ann.cookies["AMP_5f3a"] = uuid.uuid4().hex
        assert ann.send("/orders", form) == second


@pytest.mark.parametrize("caller", ["", WHOAMI.replace(ONE_LINE, "")], ids=["browser", "verified user"])
def test_both_clicks_run_around_a_trackers_post_unless_its_route_is_exempt(shop, caller):
    for lines, second in (ONE_LINE, RAN), (find_recipe("text", "tracker"), REPLAYED):
        ann = Person(shop(caller + lines), {"sessionid": "0123456789abcdef", "login": "ann"}).fill_cart()
        assert [ann.send(path) for path in ("/orders", "/track", "/orders")] == [RAN, RAN, second]


def test_a_retry_after_idems_timeout_and_another_call_runs_unless_edits_are_off(shop, tally):
    for gate, setting, retry in ("a", "", RAN), ("b", " edits=off", REPLAYED):
        gateway = shop(WHOAMI.replace("double-submit", "double-submit" + setting) + "set /orders proxy_read_timeout=1s\n")
        app = {"cookie": None, "Authorization": "app"}
        assert post(gateway, f"/orders?gate={gate}", **app).status == 504
        post(gateway, "/orders", b"n=2", **app)
        tally.open(gate)
        assert send(gateway, f"/orders?gate={gate}", **app) == retry


def test_a_resend_with_a_new_session_runs_unless_its_key_is_a_uuid(shop, key, plain_key):
    gateway = shop()
    for its_key, resend in (plain_key, RAN), (key, "409 caller-changed"):
        guest = Person(gateway)
        assert [guest.send("/orders?h=Set-Cookie:sessionid=fedcba9876543210", make_form(its_key)) for _ in range(2)] == [RAN, resend]


# ---- work is lost, or data is disclosed ----

def test_a_resend_after_a_logout_that_keeps_the_cookie_is_replayed_unless_there_is_a_user(shop):
    """The cookie "login" stands for what the server knows of the session."""
    for lines, resend in (ONE_LINE, REPLAYED), (WHOAMI, "409 caller-changed"):
        browser, form = Person(shop(lines), {"sessionid": "0123456789abcdef", "login": "ann"}).fill_cart(), make_form(str(uuid.uuid4()))
        assert browser.send("/orders", form) == RAN
        browser.post("/logout?h=Set-Cookie:login=")
        assert browser.send("/orders", form) == resend


def test_guests_who_look_alike_share_a_response_unless_each_page_makes_its_own_key(shop):
    gateway, order = shop(), "/orders?h=Set-Cookie:sessionid=0123456789abcdef"
    cached = [str(uuid.uuid4())] * 2
    for keys, second in (cached, REPLAYED), ([str(uuid.uuid4()) for _ in range(2)], RAN):
        answers = [Person(gateway, {}).post(order, make_form(key)) for key in keys]
        assert [describe(answer) for answer in answers] == [RAN, second]
        assert answers[1].all("Set-Cookie") == ["sessionid=0123456789abcdef"]


def test_a_cache_of_posts_makes_guests_who_look_alike_one_unless_its_route_is_exempt(shop, nginx, tmp_path_factory):
    for line, second in ("", REPLAYED), ("route POST /search required=off visitor-cookie=off\n", RAN):
        proxy = f"proxy_pass http://127.0.0.1:{shop(ONE_LINE + line).port};"
        cache = nginx(f"""location / {{ {proxy} }} location /search {{ {proxy}
            proxy_cache searches; proxy_cache_methods POST; proxy_cache_valid 10m; proxy_ignore_headers Set-Cookie; }}""",
                      http=f"proxy_cache_path {tmp_path_factory.mktemp('cache')} keys_zone=searches:1m;", workers=1)
        guests = [Person(cache, {"session": "a-cart-with-one-book"}).fill_cart() for _ in range(2)]
        assert [guest.send(path) for guest in guests for path in ("/search", "/orders")] == [RAN, RAN, RAN, second]


def test_a_post_is_dropped_after_a_get_that_undid_it_unless_that_is_a_post(shop):
    gateway = shop()
    for method, again in ("GET", REPLAYED), ("POST", RAN):
        ann = Person(gateway).fill_cart()
        assert [ann.send("/orders"), ann.send("/cancel", method=method), ann.send("/orders")] == [RAN, RAN, again]


def test_a_post_is_dropped_after_a_write_that_brought_no_new_cookie_unless_that_has_the_contract(shop):
    for line, again in ("", REPLAYED), ("route POST /cancel contract=double-submit\n", RAN):
        gateway = shop(ONE_LINE + line)
        ann, bob = (Person(gateway).fill_cart() for _ in range(2))
        assert [ann.send("/orders"), ann.send("/cancel?h=Cache-Control:max-age=60"), ann.send("/orders")] == [RAN, RAN, again]
        abandoned = Person(gateway, bob.cookies)
        assert [bob.send("/orders"), abandoned.send("/cancel"), bob.send("/orders")] == [RAN, RAN, again]


def test_a_users_post_is_dropped_if_only_a_cookie_that_is_named_like_a_session_differs(shop):
    gateway = shop(WHOAMI)
    for name, again in ("cart_token", REPLAYED), ("cart", RAN):
        assert [send(gateway, "/orders", cookie=f"login={name}; {name}={letter * 32}") for letter in "ab"] == [RAN, again]


def test_a_post_of_a_client_without_cookies_is_dropped_after_an_unguarded_write_unless_that_has_the_contract(shop):
    for line, again in ("", REPLAYED), ("route POST /cancel contract=double-submit\n", RAN):
        gateway = shop(WHOAMI + line)
        assert [send(gateway, path, cookie=None, Authorization="till") for path in ("/orders", "/cancel", "/orders")] == [RAN, RAN, again]


@pytest.mark.parametrize("engine", ENGINES)
def test_a_package_drops_a_post_after_an_unguarded_write_unless_that_has_the_contract(guarded, tally, engine):
    """The package guards all paths, so the unguarded write goes straight to its backend."""
    package = start_shop(guarded, tally, engine, "idempotency_window 1m;")
    for form, other_route, again in (b"n=1", tally, REPLAYED), (b"n=2", package, RAN):
        assert [send(package, "/orders", form), send(other_route, "/cancel"), send(package, "/orders", form)] == [RAN, RAN, again]


def test_a_submit_gets_the_answer_to_its_check_unless_that_says_not_executed(shop, tally, key):
    """The library marks its check only with a header, which does not count for a form with a key."""
    gateway, answer, word = shop(), tally._answer, []
    tally._answer = lambda connection, sent, number: (sent.query.update(h=word if sent.header("X-Validate") else []),
                                                      answer(connection, sent, number))[1]
    ann = Person(gateway).fill_cart()
    assert [ann.send("/orders", make_form(key), X_Validate="1"), ann.send("/orders", make_form(key))] == [RAN, REPLAYED]
    word.append("Idempotency-Outcome:not-executed")
    form = make_form(str(uuid.uuid4()))
    assert [ann.send("/orders", form, X_Validate="1"), ann.send("/orders", form), ann.send("/orders", form)] == [RAN, RAN, REPLAYED]
