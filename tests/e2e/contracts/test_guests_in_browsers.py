"""Guests in Chromium who share an address and a cookie of Caddy's, before Django, Express and Rails."""
import contextlib
import hashlib
import sys
import types

import pytest

from harness import apps, hooks
from harness.browser import Browser
from harness.fronts import start_caddy
from harness.node import find_modules
from harness.ports import free_port
from harness.status import status, store
from harness.tools import Server
from harness.wait import wait_until

pytestmark = [pytest.mark.sweep, pytest.mark.disk_only]
each_application = pytest.mark.parametrize("name", ["django", "express", "rails", "node package"])

BUTTON = 25, 18
THANKS = "Thank you: 0 in the cart"
ROUTES = "".join(f"route POST /{path} contract=double-submit\n" for path in ("items", "orders", "exports"))
ANALYTICS = "addEventListener('click', () => document.cookie = 'AMP_5f3a=' + btoa(crypto.randomUUID()))"


@pytest.fixture
def start_shop(serve, tally, tmp_path):
    """Starts Caddy, `idem serve` and an application. The Node package needs no gateway."""
    def start(name, settings=""):
        port, ruby = free_port(), tmp_path / "cart.rb"
        ruby.write_text(apps.read_application("cart_rails.rb"))
        command = {"django": [sys.executable, f"{apps.APPS}/cart_django.py"], "rails": ["ruby", str(ruby)]}
        environment = {**find_modules(), "PORT": str(port), "TALLY": f"http://127.0.0.1:{tally.port}"}
        if name == "node package":
            environment.update(SESSION="express-session", IDEM_STORE_URI="memory:", RECIPE=hooks.RECIPES["double-submit"])
        app = Server(command.get(name, ["node", f"{apps.APPS}/cart_express.js"]), port, env=environment)
        servers.callback(app.stop)
        if name == "node package":
            return put_behind_caddy(app, lambda count: status(app)["requestsInFlight"] == 2 * count)
        page = types.SimpleNamespace(port=free_port())
        (tmp_path / "idem.conf").write_text(f"trusted-proxy 127.0.0.1\nstatus 127.0.0.1:{page.port}\n{settings}\n{ROUTES}")
        gateway = serve("--config", str(tmp_path / "idem.conf"), upstream=f"http://127.0.0.1:{port}", scope=None).ready()
        return put_behind_caddy(gateway, lambda count: store(page)["waiting"] == count)

    def put_behind_caddy(upstream, has_waiters):
        caddy = start_caddy(tmp_path, upstream.port)
        servers.callback(caddy.stop)
        return types.SimpleNamespace(url=f"http://127.0.0.1:{caddy.port}", has_waiters=has_waiters)

    with contextlib.ExitStack() as servers:
        yield start


@pytest.fixture
def guests(browser):
    with contextlib.closing(Browser()) as other:
        yield browser, other


def read_cookies(guest):
    return {cookie["name"]: cookie["value"] for cookie in guest.ask("Network.getCookies")["cookies"]}


def read_heading(guest):
    guest.wait("!document.forms.length && document.readyState === 'complete'")
    return guest.value("(document.querySelector('h1') ?? document.body).innerText")


def double_click(shop, tally, guests, slow, between=lambda: None):
    """All guests click twice while the tally holds the step `slow` of their first clicks."""
    for guest in guests:
        guest.click_at(*BUTTON)
    wait_until(lambda: tally.count(f"/{slow}") == len(guests), what="each guest's first click")
    between()
    for guest in guests:
        guest.click_at(*BUTTON, 2)
    wait_until(lambda: shop.has_waiters(len(guests)) or tally.count(f"/{slow}") == 2 * len(guests), what="each guest's second click")
    tally.open(slow)


def assert_own_carts(guests, tally):
    assert [read_heading(guest) for guest in guests] == ["1 in the cart"] * 2
    assert (len({guest.text("p") for guest in guests}), tally.count("/add")) == (2, 2)


@each_application
def test_two_new_guests_who_add_the_same_item_at_once_get_two_carts(start_shop, guests, tally, name):
    shop = start_shop(name)
    for guest in guests:
        guest.open(f"{shop.url}/item")
    one, other = map(read_cookies, guests)
    assert one == other and list(one) == ["lb"]
    for guest in guests:
        guest.click_at(*BUTTON)
    wait_until(lambda: tally.count("/add") == 2 or shop.has_waiters(1), what="both clicks")
    tally.open("add")
    assert_own_carts(guests, tally)


@each_application
def test_from_their_second_page_on_two_guests_without_a_session_may_double_click(start_shop, guests, tally, name):
    """The second page is the first that is asked for with Caddy's cookie, so it brings Idem's."""
    shop = start_shop(name)
    for guest in guests:
        guest.open(f"{shop.url}/item?colour=red")
        guest.open(f"{shop.url}/item?colour=blue")
    double_click(shop, tally, guests, "add")
    assert_own_carts(guests, tally)


@each_application
@pytest.mark.parametrize("script", ["", ANALYTICS], ids=["plain", "a script changes its cookie"])
@pytest.mark.parametrize("slow", ["order", "receipt"])
def test_each_guests_double_click_orders_once_and_shows_the_receipt(start_shop, guests, tally, name, slow, script):
    """While the receipt is slow, the browser has already stored the order's cookies, and sends them with the second click."""
    shop = start_shop(name)
    tally.open("receipt" if slow == "order" else "order")
    for guest in guests:
        guest.open(f"{shop.url}/")
        guest.value(script)
    double_click(shop, tally, guests, slow)
    assert ([read_heading(guest) for guest in guests], tally.count("/order")) == ([THANKS] * 2, 2)


@each_application
def test_a_double_click_on_an_export_gives_the_file_of_one_execution(start_shop, browser, tally, tmp_path, name):
    shop, file = start_shop(name), tmp_path / "export.bin"
    browser.ask("Page.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    browser.open(f"{shop.url}/")
    browser.value("document.forms[0].action = '/exports'")
    double_click(shop, tally, [browser], "export")
    wait_until(file.exists, what="the download")
    assert tally.count() == 1
    # The body of the tally's first execution.
    assert file.read_bytes() == ((hashlib.sha256(b"1").digest() + bytes(range(256))) * 8000)[:2 << 20]


@pytest.mark.parametrize("settings, query, orders, heading", [
    pytest.param("", "", 2, THANKS, id="no cure"),
    pytest.param("caller whoami /whoami header=X-Account", "", 1, ": 2 in the cart", id="whoami"),
    pytest.param("", "idempotency_key=KEY", 1, "Your request may have gone through", id="a key")])
def test_a_rails_session_that_is_renewed_between_the_clicks_needs_a_cure(start_shop, browser, tally, key, settings, query, orders, heading):
    """Both cures order once, but neither shows the thanks: a renewed session does not get the first response's cookies."""
    shop = start_shop("rails", settings)
    tally.open("receipt")
    if settings:
        browser.open(f"{shop.url}/login")
    browser.open(f"{shop.url}/?{query.replace('KEY', key)}")
    browser.value(f"void fetch('/news').then(() => fetch('http://127.0.0.1:{tally.port}/renewed', {{mode: 'no-cors'}}))")

    def renew_session():
        tally.open("news")
        wait_until(lambda: tally.count("/renewed"), what="the renewed session")

    double_click(shop, tally, [browser], "order", between=renew_session)
    assert (read_heading(browser), tally.count("/order")) == (heading, orders)
