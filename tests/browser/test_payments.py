"""The shop charges once for an order, with and without Idem."""
import pytest

from buyer import PATIENCE
from harness.wait import wait_until
from network import ANSWERS

pytestmark = pytest.mark.release


@pytest.fixture(params=["shop", "unguarded_shop"])
def buyer(request, visit):
    buyer = visit(request.getfixturevalue(request.param))
    buyer.order(2)
    return buyer


def pay(buyer, card="good"):
    buyer.browser.wait("document.querySelector('#orders button:enabled')", PATIENCE)
    buyer.browser.value(f"document.getElementById('card').value = '{card}'")
    buyer.browser.click("#orders button")


def read_answer(buyer):
    buyer.browser.wait("document.querySelector('#payment:enabled')", PATIENCE)
    return buyer.browser.text("#payment-note")


def kill_within_a_payment(buyer):
    """The provider charges, but the shop does not learn that."""
    with buyer.shop.blocking("provider_charges"):
        pay(buyer)
        buyer.shop.wait_for_blocked(1)
        buyer.shop.kill()
    wait_until(buyer.count_charges, PATIENCE)
    assert read_answer(buyer).startswith("No answer yet")


def test_another_card_pays_after_a_decline_and_a_lost_response(buyer):
    pay(buyer, "bad")
    assert read_answer(buyer) == "The card was declined." and buyer.count_charges() == 0
    buyer.network.play("cut", "pass")
    pay(buyer)
    assert read_answer(buyer).endswith("is paid.") and buyer.count_charges() == 1


def test_a_payment_that_fails_offline_can_be_tried_again(buyer):
    buyer.browser.wait("document.querySelector('#orders button:enabled')", PATIENCE)
    buyer.network.play("outage")
    buyer.network.files["/orders"] = lambda: ANSWERS["outage"]
    pay(buyer)
    assert read_answer(buyer).endswith("It is safe to try again.") and buyer.has("#pay-again")
    buyer.network.play("pass")
    del buyer.network.files["/orders"]
    buyer.press("#pay-again")
    assert read_answer(buyer).endswith("is paid.") and buyer.count_charges() == 1 and not buyer.has("#pay-again")


def test_two_tabs_pay_once(buyer):
    with buyer.shop.blocking("provider_charges"):
        pay(buyer)
        with buyer.browser.other_tab():
            buyer.open()
            pay(buyer)
            buyer.shop.wait_for_blocked(2)
    assert read_answer(buyer).endswith("is paid.") and buyer.count_charges() == 1


def test_a_press_after_a_kill_finishes_the_first_payment(buyer):
    kill_within_a_payment(buyer)
    buyer.shop.start()
    buyer.reload()
    pay(buyer, "bad")
    assert read_answer(buyer).endswith("is paid.") and buyer.count_charges() == 1


def test_a_payment_is_finished_without_its_buyer(buyer):
    kill_within_a_payment(buyer)
    sql = buyer.shop.database.sql
    sql(f"UPDATE shop_orders SET begun = begun - interval '2 minutes' WHERE user_id = '{buyer.user}'")
    buyer.shop.start()
    wait_until(lambda: sql(f"SELECT paid FROM shop_orders WHERE user_id = '{buyer.user}'") == "t", PATIENCE)
    assert buyer.count_charges() == 1
