"""The checkouts take every key that Idem takes, and agree with it on which keys are the same."""
import pytest

from customers import Customer
from shops import Shop
from situations import run_all

pytestmark = pytest.mark.release


def check_quotes(shop):
    for first, second in [("abc", '"abc"'), (r'"a\\b\""', r'a\b"')]:
        customer = shop.invite(["mail: 451"])[0]
        customer.key = first
        assert customer.send().status == 500
        customer.key = second
        assert customer.send().status == 201
        shop.read_orders()
        assert customer.judge() == "once", customer


def test_a_retry_with_other_quotes_gets_no_second_order(shop):
    check_quotes(shop)


def test_a_retry_with_other_quotes_gets_no_second_order_behind_the_gateway(tmp_path):
    with Shop("careful+gateway", tmp_path) as shop:
        check_quotes(shop)


def test_each_of_the_longest_keys_gets_its_order(shop):
    customer = shop.invite(["no fault"])[0]
    for end in "ab":
        customer.key = "k" * 254 + end
        assert customer.send().status == 201, customer
    assert len(customer.charges) == 2


def test_64_buyers_with_one_key_get_their_own_orders_at_once(shop):
    """They outnumber the connections of every pool."""
    customers = [each for each in shop.invite(["no fault"] * 64) if each.path == "/checkout"]
    for each in customers:
        each.key = "first"
    assert {answer.status for answer in run_all(Customer.send, customers)} == {201}
    shop.read_orders()
    assert {each.judge() for each in customers} == {"once"}
