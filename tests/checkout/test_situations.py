"""Checkouts that fail halfway, and their table in tests/checkout/README.md."""
import collections
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from customers import NO_ANSWER, Customer
from harness.manual import find_section
from harness.wait import wait_until
from shops import FINISHING, LANGUAGES, Shop
from situations import ERRORS, play

pytestmark = pytest.mark.release

LOST_MAIL_ANSWERS = ("mail: lost answer", "mail: timeout", "mail: kill")
ROWS = {
    "plain": "plain code, without Idem",
    "guarded": "plain code behind Node's guard, with **the default**",
    "plain+gateway": "plain code behind the gateway, with `repeatable`",
    "careful": "careful code, without Idem",
    "careful+gateway": "careful code behind the gateway, with `repeatable`",
    **dict.fromkeys(LANGUAGES, "**the examples** in Node, Python and Go, as a route or a job")}


def expect(customer):
    if customer.situation == "charge: recorded 500":
        return "blocked"
    return "two mails" if customer.situation in LOST_MAIL_ANSWERS else "once"


def check(customers):
    wrong = [f"{each.judge()}: {each}" for each in customers if each.judge() != expect(each)]
    assert not wrong, "\n".join(wrong)


def test_a_retry_finishes_an_example_after_an_error_or_a_kill(shop):
    check(play(shop, ERRORS, ["kill"]))


def test_a_retry_finishes_careful_code_behind_the_gateway(tmp_path):
    with Shop("careful+gateway", tmp_path) as shop:
        check(play(shop, ERRORS, ["kill"]))


@pytest.mark.sweep
@pytest.mark.parametrize("way", ROWS)
def test_all_situations_end_as_the_manual_says(way, tmp_path):
    with Shop(way, tmp_path, lease="60s") as shop:
        customers = play(shop)
    print({each.situation: each.judge() for each in customers if each.judge() != "once"})
    if way in FINISHING:
        check(customers)
    section = find_section("A checkout that fails halfway")
    for path in shop.paths:
        counts = collections.Counter(each.judge() for each in customers if each.path == path)
        row = f"| {ROWS[way]} | {counts['once']} | {counts['doubled']} | {counts['two mails']} | {counts['blocked']} |"
        assert row in section.splitlines(), row


@pytest.mark.sweep
@pytest.mark.parametrize("way", FINISHING)
def test_500_checkouts_finish_under_random_kills(way, tmp_path):
    with Shop(way, tmp_path, lease="2s") as shop, ThreadPoolExecutor(16) as pool:
        customers = shop.invite(["random kills"] * (500 // len(shop.paths)))
        results = pool.map(Customer.finish, customers)
        for effects in sorted(random.sample(range(1, 950), 20)):
            wait_until(lambda: sum(len(each.charges) + len(each.mails) for each in customers) >= effects, 120)
            if shop.gateway and random.random() < 0.5:
                shop.kill_gateway()
            else:
                shop.kill()
                shop.start()
        list(results)
        shop.read_orders()

    counts = collections.Counter(each.judge() for each in customers)
    retried = sum(len(each.answers) > 1 for each in customers)
    print(f"{way}: {dict(counts)}, {retried} retried")
    assert retried and counts["once"] + counts["two mails"] == 500
    if way in LANGUAGES:
        for each in customers:
            assert all(each.answers[attempt] is NO_ANSWER for attempt in each.mails[:-1]), each
