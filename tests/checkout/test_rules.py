"""The examples keep the rules of docs/guides/jobs.md."""
import json
import os
import re
import subprocess

import pytest

from harness.idem import IDEM
from harness.manual import find_recipe

pytestmark = pytest.mark.release



def test_a_key_that_is_reused_after_its_ttl_gets_a_charge_for_its_new_order(shop):
    for customer in shop.invite(["no fault"]):
        first = json.loads(customer.send().body)["order"]
        # The records of the charge and the mail are younger than the order's, so they stay.
        shop.database.sql(f"""DELETE FROM idem.cells WHERE position('"{first}"' IN payload) > 0""")
        shop.database.sql(f"UPDATE orders SET created = created - interval '720 hours' WHERE id = '{first}'")
        second = json.loads(customer.send().body)["order"]
        assert first != second and customer.charges == [(first, 1200), (second, 1200)] and len(customer.mails) == 2


@pytest.mark.parametrize("change", ["DELETE FROM products", "UPDATE products SET cents = 1300"])
def test_a_retry_neither_checks_nor_prices_the_cart_again(shop, change):
    customers = shop.invite(["order: failed update"])
    assert all(each.send().status == 500 and each.charges for each in customers)
    shop.database.sql(f"{change}; DELETE FROM faults")
    assert all(each.send().status == 201 for each in customers)
    shop.read_orders()
    assert {each.judge() for each in customers} == {"once"}


def test_an_order_is_not_charged_once_the_provider_may_have_forgotten_its_key(shop):
    for customer in shop.invite(["no fault"]):
        shop.database.sql("ALTER TABLE orders ALTER created SET DEFAULT now() - interval '23 hours 1 minute'")
        answers = [customer.send().status, customer.send().status]
        shop.database.sql("ALTER TABLE orders ALTER created SET DEFAULT now()")
        assert answers == [500, 500] and not customer.charges and not customer.mails
    assert b"is too old" in customer.answers[-1].body


def test_every_key_is_kept_for_30_days(shop):
    assert all(each.send().status == 201 for each in shop.invite(["no fault"]))
    assert shop.database.sql("SELECT bool_and(expires > now() + interval '29 days') FROM idem.cells") == "t"


def test_an_unfinished_checkout_refuses_another_cart(shop):
    for customer in shop.invite(["mail: 451"]):
        assert customer.send().status == 500
        assert b"key-reused" in customer.send(item="book").body
        assert customer.send().status == 201


def test_an_operator_ends_a_checkout_whose_500_the_provider_replays(shop):
    def run(command, **variables):
        environment = {**shop.environment, "PATH": f"{os.path.dirname(IDEM)}:{os.environ['PATH']}", **variables}
        return subprocess.check_output(command, shell=True, env=environment, text=True)

    resolve = find_recipe("sh", "resolve-charge")
    for customer in shop.invite(["charge: recorded 500"]):
        assert customer.send().status == 500
        shop.read_orders()
        order, _, payment = customer.orders[0]
        assert payment == "open"
        doubts = run("idem list --state in_doubt")
        assert customer.key in doubts
        (line,) = (line for line in doubts.splitlines() if order in line)
        run(resolve, ID=re.search("[0-9a-f]{64}", line)[0])
        assert json.loads(customer.send().body) == {"order": order, "payment": "declined"}


def test_a_bad_card_ends_the_checkout_without_a_mail(shop):
    for customer in shop.invite(["charge: declined card", "charge: unknown card"]):
        first, retry = customer.send(), customer.send()
        assert json.loads(first.body)["payment"] == "declined" and retry.body == first.body
        assert first.status == 402 or customer.path == "/message"
        assert not customer.charges and not customer.mails


def test_a_bad_cart_gets_no_order_and_no_warning(shop):
    buyer, sender = shop.invite(["no fault"])
    assert buyer.send(card="").status == 422
    assert buyer.send(item="unicorn").status == 409
    assert buyer.send(item="unicorn").replayed
    assert json.loads(sender.send(item="unicorn").body) is None
    shop.read_orders()
    assert not buyer.orders and not sender.orders
    assert "autocommit" not in shop.said()
