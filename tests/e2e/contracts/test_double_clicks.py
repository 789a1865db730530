"""Real double clicks in Chromium, on a checkout in Django behind the manual's lines."""
import contextlib
import hashlib
import os
import sys
import types

import pytest

from harness.apps import APPS
from harness.manual import find_recipe
from harness.ports import free_port
from harness.status import store
from harness.tools import Server
from harness.wait import wait_until

pytestmark = [pytest.mark.release, pytest.mark.as_written]

ONE_LINE = "route POST /orders contract=double-submit\n"
CHECKOUT = "route POST /orders contract=checkout key=form=cart\n"
WHOAMI = find_recipe("text", "signed-in-clicks")
BUTTON = 25, 18
# Like Google Analytics, it changes its cookie at each click.
ANALYTICS = "addEventListener('click', () => document.cookie = `_ga_X1Y2Z3=GS1.1.1700000000.1.1.${performance.now()}.0.0.0`)"


@pytest.fixture
def open_cart(serve, browser, tally, tmp_path):
    """Starts the shop and adds an item, as a customer does before a checkout. Returns the address of the status page."""
    def start(session, lines):
        port, status = free_port(), types.SimpleNamespace(port=free_port())
        environment = {**os.environ, "PORT": str(port), "TALLY": f"http://127.0.0.1:{tally.port}", "SESSION": session}
        servers.callback(Server([sys.executable, f"{APPS}/cart_django.py"], port, env=environment).stop)
        (tmp_path / "idem.conf").write_text(f"status 127.0.0.1:{status.port}\n{lines}")
        gateway = serve("--config", str(tmp_path / "idem.conf"), upstream=f"http://127.0.0.1:{port}", scope=None).ready()
        browser.open(f"http://127.0.0.1:{gateway.port}/item")
        browser.click("button")
        browser.wait("location.pathname === '/cart' && document.readyState === 'complete'")
        return status

    with contextlib.ExitStack() as servers:
        yield start


def double_click(browser, tally, status, slow):
    """Clicks twice while the tally holds the step `slow` of the first click."""
    browser.click_at(*BUTTON, 1)
    wait_until(lambda: tally.count(f"/{slow}") == 1, what="the first click")
    browser.click_at(*BUTTON, 2)
    wait_until(lambda: store(status)["waiting"] == 1 or tally.count(f"/{slow}") == 2, what="the second click")
    tally.open(slow)


@pytest.mark.parametrize("session, lines, slow", [
    *(pytest.param(session, ONE_LINE, "order", id=f"{session} its session") for session in ("keeps", "renews", "clears", "rewrites")),
    *(pytest.param(session, CHECKOUT, "order", id=f"a checkout {session} its session") for session in ("renews", "rewrites")),
    pytest.param("keeps", "window 1m\n" + ONE_LINE, "receipt", id="keeps its session, and is quick"),
    pytest.param("renews", WHOAMI, "receipt", id="renews a user's session, and is quick")])
def test_a_double_click_orders_once_and_shows_the_receipt(open_cart, browser, tally, session, lines, slow):
    """While the receipt is slow, the browser has already stored the order's cookies, and sends them with the second click."""
    status = open_cart(session, lines)
    tally.open("receipt" if slow == "order" else "order")
    browser.value(ANALYTICS)
    double_click(browser, tally, status, slow)
    browser.wait("document.querySelector('h1')")
    assert (browser.text("h1"), tally.count("/order")) == ("Thank you" * (session != "keeps") + ": 0 in the cart", 1)


def test_a_checkout_orders_once_after_a_reload_and_a_trackers_post(open_cart, browser, tally):
    """Django masks the CSRF token anew on each page, and the gateway renews its own cookie at each write."""
    status = open_cart("keeps", CHECKOUT)
    cart = browser.value("location.href")
    tally.open("receipt")
    browser.click_at(*BUTTON, 1)
    wait_until(lambda: tally.count("/order") == 1)
    browser.open(cart)
    browser.value("fetch('/track', { method: 'POST' }).then(() => document.forms[0].submit())")
    wait_until(lambda: store(status)["waiting"] == 1, what="the second press")
    tally.open("order")
    browser.wait("document.querySelector('h1')")
    assert (browser.text("h1"), tally.count("/order")) == (": 0 in the cart", 1)


def test_a_checkout_with_a_corrected_address_shows_a_page_instead_of_ordering_again(open_cart, browser, tally):
    status = open_cart("keeps", CHECKOUT)
    browser.value("""let presses = 0;
        addEventListener('submit', ({ target }) => target.insertAdjacentHTML('beforeend', `<input type=hidden name=street value=${++presses}>`))""")
    double_click(browser, tally, status, "order")
    browser.wait("document.querySelector('h1')")
    assert (browser.text("h1"), tally.count("/order")) == ("This form was already sent", 1)


def test_a_double_click_on_an_export_gives_the_file_of_one_execution(open_cart, browser, tally, tmp_path):
    status, file = open_cart("keeps", ONE_LINE.replace("/orders", "/exports")), tmp_path / "export.bin"
    browser.ask("Page.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    browser.value("document.forms[0].action = '/exports'")
    double_click(browser, tally, status, "export")
    wait_until(file.exists, what="the download")
    assert tally.count() == 1
    # The body of the tally's first execution.
    assert file.read_bytes() == ((hashlib.sha256(b"1").digest() + bytes(range(256))) * 8000)[:2 << 20]
