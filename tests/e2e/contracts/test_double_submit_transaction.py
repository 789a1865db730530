"""Double clicks on a form whose application records its response before it answers."""
import concurrent.futures
import contextlib

import pytest

from harness.clicks import RENEWED, RENEWING, post
from harness.outcomes import describe
from harness.postgres import postgres
from harness.stores import schema
from harness.transactions import RETRY, Session
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only


@pytest.fixture
def shop(guarded):
    return guarded("idempotency_contract double-submit; idempotency_window 60s; proxy_http_version 1.1;" + RETRY)


@pytest.fixture
def click(shop, tally):
    """Sends the form in the background. The application answers when its gate opens."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        yield lambda target=RENEWING: pool.submit(post, shop, target + "&gate=g")
        tally.open("g")


def commit(shop, tally, status):
    (claim,) = wait_until(lambda: tally.seen("/a"))[0].header("Idempotency-Claim")
    sql = Session(shop, "service")
    with contextlib.closing(sql.connection):
        sql("SELECT IDEM.finish(%s, %s, NULL, 'ordered')", claim, status)


def let_pass(shop, seconds):
    """Moves the times of the application's record back, instead of waiting."""
    postgres().sql(f"UPDATE {schema(shop.dir)}.cells SET written = written - interval '{seconds} s', expires = expires - interval '{seconds} s' "
                   "WHERE position('ordered' IN payload) > 0")


def test_a_duplicate_after_the_commit_waits_for_the_cookies(shop, tally, click):
    first = click()
    commit(shop, tally, 200)
    second = click()
    assert not concurrent.futures.wait([second], 0.2).done
    tally.open("g")
    assert [(describe(each.result()), each.result().all("Set-Cookie")) for each in (first, second)] == [
        (outcome, [f"{RENEWED};HttpOnly"]) for outcome in ("200", "200 replayed")]


def test_a_response_without_cookies_tells_its_duplicates_not_to_wait(shop, tally, click):
    first = click("/a?status=200")
    commit(shop, tally, 200)
    tally.open("g")
    assert first.result().all("Set-Cookie") == []
    assert postgres().sql(f"SELECT count(*) FROM {schema(shop.dir)}.cells_readable WHERE label = 'cookies of a form'").strip() == "1"


def test_a_duplicate_gets_the_record_of_an_application_that_never_answers(shop, tally, click):
    click()
    commit(shop, tally, 200)
    second = click().result()
    assert (describe(second), second.body, second.all("Set-Cookie")) == ("200 replayed", b"ordered", [])


@pytest.mark.parametrize("committed, answered, again", [(201, 429, "201 replayed"), (402, 402, "402"), (500, 500, "500 replayed")])
def test_only_a_committed_rejection_can_be_tried_again(shop, tally, click, committed, answered, again):
    first = click(f"/a?status={answered}")
    commit(shop, tally, committed)
    tally.open("g")
    assert (first.result().status, describe(click(f"/a?status={answered}").result())) == (committed, again)


@pytest.mark.parametrize("ending", ["status=429", "status=200", "drop=1"])
def test_the_window_begins_with_the_answer_and_not_with_the_commit(shop, tally, click, ending):
    target = f"/a?{ending}"
    first = click(target)
    commit(shop, tally, 200)
    let_pass(shop, 120)
    assert describe(click(target).result(10)) == "200 replayed"
    tally.open("g")
    assert (describe(first.result()), first.result().body) == ("200", b"ordered")
    let_pass(shop, 30)
    assert describe(click(target).result()) == "200 replayed" and tally.count("/a") == 1
    let_pass(shop, 31)
    click(target).result()
    assert tally.count("/a") == 2


def test_a_form_with_a_key_gets_its_cookies_long_after_the_commit(shop, tally, click, key):
    target = f"{RENEWING}&idempotency_key={key}"
    first = click(target)
    commit(shop, tally, 200)
    let_pass(shop, 120)
    tally.open("g")
    first.result()
    second = click(target).result()
    assert (describe(second), second.all("Set-Cookie")) == ("200 replayed", [f"{RENEWED};HttpOnly"])
