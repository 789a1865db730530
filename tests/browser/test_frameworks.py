"""Tests the cases that arise only with React, Vue or another library. test_orders.py tests the cases common to all forms."""
import re

import pytest

from buyer import BAGS, DONE, EMPTY, PATIENCE, PENDING
from harness.manual import find_text
from harness.wait import wait_until
from network import HTML
from pages import build_hook_form, find_files

pytestmark = pytest.mark.release


@pytest.fixture(params=["vite", "next", "vue"])
def buyer(request, visit, shop):
    return visit(shop, find_files(request.param))


def go_to(buyer, route):
    buyer.browser.click(f"#{route}")
    buyer.browser.wait(f"document.querySelector('h1').innerText === '{route}'", PATIENCE)


def test_a_route_that_is_entered_again_cannot_start_over_while_its_order_is_retried(buyer):
    buyer.order_until_a_pause(2)
    go_to(buyer, "away")
    go_to(buyer, "coffee")
    wait_until(lambda: buyer.read_bags() == "2", PATIENCE)
    assert buyer.has(BAGS + ":disabled") and not buyer.has("#pending")
    buyer.end_pause()
    assert buyer.see() == DONE and buyer.list_orders() == [2]


def test_an_earlier_visit_sends_nothing_after_start_over(buyer):
    buyer.order_until_a_pause(2)
    go_to(buyer, "away")
    buyer.end_pause()
    go_to(buyer, "coffee")
    assert buyer.see() == PENDING
    buyer.start_over()
    assert buyer.see() == EMPTY
    buyer.order(3)
    assert buyer.see() == DONE and buyer.list_orders() == [3]


def test_one_component_keeps_two_forms_apart(buyer):
    buyer.network.play("hold")
    buyer.order(2)
    wait_until(buyer.list_orders, PATIENCE)
    go_to(buyer, "tea")
    assert buyer.see() == EMPTY
    buyer.enter(3)
    buyer.browser.value("""{
        const read = Response.prototype.text;
        Response.prototype.text = function () { return read.call(this).finally(() => realTimeout(() => window.isAnswered = true, 600)) };
    }; 0""")
    buyer.network.released.set()
    buyer.browser.wait("window.isAnswered", PATIENCE)
    assert buyer.see() == ("", "3")
    buyer.press()
    assert buyer.see() == DONE
    go_to(buyer, "coffee")
    assert buyer.see() == PENDING
    assert buyer.try_again() == DONE and buyer.list_orders() == [2, 3]


def test_strict_mode_sends_one_request(visit, shop):
    buyer = visit(shop, find_files("vite"))
    buyer.order(2)
    assert buyer.see() == DONE and len(buyer.network.keys) == 1
    assert buyer.browser.value("document.title") == "++"


def test_next_renders_a_locked_form_on_its_server():
    assert re.search(r'<fieldset id="fields" disabled="">.*<div id="pending" hidden="">', find_files("next")["/"])


def test_react_hook_form_is_empty_after_an_order(visit, shop):
    buyer = visit(shop, build_hook_form(find_text(r"With react-hook-form, show the data with `(.*?)`")))
    buyer.order(2)
    assert buyer.see() == DONE
    buyer.network.play("cut", "401")
    buyer.order(3)
    assert buyer.see() == ("pending", "3")
    buyer.reload()
    assert buyer.see() == ("pending", "3")
    assert buyer.try_again() == DONE and buyer.list_orders() == [2, 3]


def test_react_hook_form_keeps_a_finished_order_without_the_manuals_option(visit, shop):
    buyer = visit(shop, build_hook_form("reset(view.data)"))
    buyer.order(2)
    assert buyer.see() == ("done", "2")


def test_axios_renews_a_token_that_expires_after_a_lost_success(visit, shop):
    buyer = visit(shop, find_files("axios"))
    network = buyer.network
    network.token = "first"
    network.files["/token"] = lambda: (200, [HTML], network.token.encode())
    network.files["/me"] = "{}"
    buyer.order_until_a_pause(2, "cut")
    network.token = "second"
    buyer.end_pause()
    assert buyer.see() == PENDING and "sign in" in buyer.browser.text("#note") and buyer.list_orders() == [2]
    assert buyer.try_again() == DONE and buyer.list_orders() == [2]
    network.token = "third"
    buyer.order(3)
    assert buyer.see() == DONE and buyer.list_orders() == [2, 3]
