"""Each checkout that has begun is finished, declined, or listed as in doubt, whatever its retries are told."""
import collections
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from customers import Customer
from harness.wait import wait_until
from shops import FINISHING, LANGUAGES, Shop
from situations import run_all

pytestmark = pytest.mark.release

REFUSALS = [400, 401, 403, 404, 409, 410, 422, 429]
FAILURES = ["charge: 401", "mail: 451"]


@pytest.fixture(scope="module", params=FINISHING)
def hasty_shop(request, tmp_path_factory):
    """Its short lease lets the list show a killed checkout soon."""
    with Shop(request.param, tmp_path_factory.mktemp("shop"), lease="2s") as shop:
        shop.paths = ["/checkout"]
        yield shop


def test_a_refused_retry_leaves_the_checkout_listed_until_it_is_finished(hasty_shop):
    customers = hasty_shop.invite(sorted(FAILURES * len(REFUSALS)))
    for customer, status in zip(customers, REFUSALS * len(FAILURES)):
        assert [customer.send().status, customer.send(refusal=status).status] == [500, status], customer
    assert set(hasty_shop.account_for(customers)) == {"listed"}
    run_all(Customer.finish, customers)
    assert set(hasty_shop.account_for(customers)) == {"finished"} and {each.judge() for each in customers} == {"once"}
    doubts = hasty_shop.list_doubts()
    assert not [each for each in customers if each.key in doubts]


@pytest.mark.parametrize("failures, status, outcome", [(1, 402, ""), (1, 409, "executed"), (0, 409, "")])
def test_a_402_a_stated_outcome_and_a_first_refusal_are_final(hasty_shop, failures, status, outcome):
    (customer,) = hasty_shop.invite(["charge: 401"])
    assert all(customer.send().status == 500 for _ in range(failures))
    first, retry = customer.send(refusal=status, outcome=outcome), customer.send()
    assert (first.status, retry.status, retry.replayed) == (status, status, True)
    assert customer.key not in hasty_shop.list_doubts()


@pytest.mark.parametrize("count, kills", [(40, 2), pytest.param(500, 20, marks=pytest.mark.sweep)])
def test_no_checkout_vanishes_under_random_kills_and_refusals(hasty_shop, count, kills):
    shop, is_up = hasty_shop, threading.Event()
    chance = random.Random(os.environ.get("IDEM_TEST_SEED", "1"))
    declines = ["charge: declined card"] if shop.way in LANGUAGES else []
    customers = shop.invite(chance.choices(["no fault", *FAILURES, *declines], k=count))
    retries = [chance.choices(REFUSALS + [""] * len(REFUSALS), k=3) for _ in customers]

    def buy(customer, refusals):
        """Like most clients, it gives up at a 4xx."""
        for refusal in ["", *refusals]:
            assert is_up.wait(120)
            if 200 <= customer.send(refusal=refusal).status < 500:
                return

    with ThreadPoolExecutor(16) as pool:
        is_up.set()
        results = pool.map(buy, customers, retries)
        for answered in sorted(chance.sample(range(1, count - 16), kills)):
            wait_until(lambda: sum(bool(each.answers) for each in customers) >= answered, 120)
            if shop.gateway and chance.random() < 0.5:
                shop.kill_gateway()
            else:
                is_up.clear()
                shop.kill()
                shop.start()
                is_up.set()
        list(results)

    states = shop.account_for(customers)
    print(shop.way, dict(collections.Counter(states)))
    listed = [each for each, state in zip(customers, states) if state == "listed"]
    assert any(each.answers[-1].status in REFUSALS for each in listed)
    run_all(Customer.finish, listed)
    assert set(shop.account_for(listed)) <= {"finished", "declined"}
    assert not [each for each in customers if len(each.orders) > 1 or len(each.charges) > 1]


def test_a_mail_that_is_slower_than_its_timeout_is_sent_once(shop):
    customer = shop.invite(["mail: slow"])[0]
    shop.deploy(MAIL_TIMEOUT="1s")
    try:
        with ThreadPoolExecutor() as pool:
            attempts = pool.submit(customer.finish)
            try:
                wait_until(lambda: attempts.done() or "exceeded its timeout" in shop.said(), 60)
            finally:
                customer.may_go_on.set()
            attempts.result()
    finally:
        shop.deploy()
    assert shop.account_for([customer]) == ["finished"] and customer.judge() == "once", customer
