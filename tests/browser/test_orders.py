"""Each example of a form orders once, confirms only what has happened, and has a way out while it is pending."""
import pytest

from backends import Shop, replace
from buyer import BAGS, DONE, EMPTY, IS_SETTLED, PATIENCE, PENDING
from harness.wait import wait_until
from network import ANSWERS
from pages import find_files

pytestmark = pytest.mark.release


@pytest.fixture(params=["shop", "manual", "vite", "next", "vue"])
def buyer(request, visit, shop):
    return visit(shop, find_files(request.param))


examples = pytest.mark.parametrize("buyer", ["shop", "manual", "vite"], indirect=True)


def lose_a_success(buyer):
    buyer.network.play("cut", "401")
    buyer.order(2)
    assert buyer.see() == PENDING and "sign in" in buyer.browser.text("#note")


def test_a_double_click_orders_once_and_two_intended_orders_are_two(buyer):
    buyer.enter(2)
    buyer.browser.double_click("#send")
    wait_until(buyer.list_orders, PATIENCE)
    assert buyer.see() == DONE
    buyer.browser.click("#send")  # A late click finds a locked or empty form.
    assert buyer.see() == DONE and buyer.list_orders() == [2]
    buyer.order(2)
    assert buyer.see() == DONE and buyer.list_orders() == [2, 2]


def press_a_bare_button(buyer):
    """Presses "Order" as on a checkout that has no field to fill. Returns the buyer's orders."""
    buyer.browser.value("""{
        const realFetch = fetch;
        window.fetch = (url, init) => realFetch(url, init?.body ? { ...init, body: '{"bags": 2}' } : init);
        document.forms[0].noValidate = true;
    }; 0""")
    buyer.browser.click("#send")
    assert buyer.see() == DONE
    return buyer.list_orders()


@examples
def test_a_confirmed_form_orders_again_only_after_the_buyer_has_chosen_to(buyer):
    assert press_a_bare_button(buyer) == [2]
    assert press_a_bare_button(buyer) == [2], "after a late press"
    buyer.reload()
    assert press_a_bare_button(buyer) == [2], "after a reload"
    buyer.browser.open(buyer.network.url + "/empty")
    buyer.go_back()
    assert press_a_bare_button(buyer) == [2], "after Back"

    buyer.browser.click("#again")
    assert buyer.see() == DONE and buyer.list_orders() == [2]
    assert press_a_bare_button(buyer) == [2, 2]
    assert press_a_bare_button(buyer) == [2, 2], "after the second confirmation"


@examples
def test_back_locks_a_form_whose_order_a_later_page_has_confirmed(buyer):
    buyer.open("/?later")
    assert press_a_bare_button(buyer) == [2]
    buyer.go_back()
    buyer.browser.wait("document.querySelector('#note').innerText", PATIENCE)
    assert press_a_bare_button(buyer) == [2]


@examples
def test_ordering_again_in_another_tab_does_not_unlock_a_confirmed_form(buyer):
    assert press_a_bare_button(buyer) == [2]
    with buyer.browser.other_tab():
        buyer.open()
        for bags in (3, 4):
            buyer.order(bags)
            assert buyer.see() == DONE
    assert press_a_bare_button(buyer) == [2, 3, 4]


@examples
@pytest.mark.parametrize("browser", ["chromium"], indirect=True)
def test_further_clicks_do_not_unlock_a_confirmed_form(browser, buyer):
    find_button = "(({ x, y, width, height }) => [x + width / 2, y + height / 2])(document.querySelector('#send').getBoundingClientRect())"
    spot = buyer.browser.value(find_button)
    buyer.order(2)
    assert buyer.see() == DONE
    buyer.browser.click_at(*spot)
    assert buyer.has("#send:disabled"), '"Order again" stands where the button was'
    # "Order again" can appear under a pointer that is still clicking, as where "Try again" was.
    buyer.browser.click("#again", 3)
    assert press_a_bare_button(buyer) == [2]


def test_a_lost_response_is_retried(buyer):
    buyer.network.play("drop", "cut", "replace", "pass")
    buyer.order(2)
    assert buyer.see() == DONE
    assert buyer.list_orders() == [2], "ordered again"


def test_a_reload_finds_the_locked_order(buyer):
    buyer.network.play("hold")
    buyer.order(2)
    wait_until(buyer.list_orders, PATIENCE)
    assert buyer.has("#send:disabled") and buyer.has(BAGS + ":disabled") and not buyer.has("#pending")
    buyer.reload()
    assert buyer.see() == PENDING
    assert buyer.try_again() == DONE
    assert buyer.list_orders() == [2], "ordered again"


def test_a_reload_keeps_the_confirmation_until_the_next_order(buyer):
    buyer.order(1)
    assert buyer.see() == DONE
    buyer.reload()
    assert buyer.see() == DONE and buyer.browser.text("#note").startswith("Last order confirmed")
    buyer.order(99)
    buyer.see()
    buyer.reload()
    assert buyer.see() == EMPTY


@pytest.mark.parametrize("is_locked", [True, False], ids=["within the lock", "after the lock"])
def test_a_reload_150_ms_after_the_answer_invites_no_second_order(buyer, is_locked):
    if is_locked:
        buyer.browser.value("window.setTimeout = realTimeout; 0")
    buyer.browser.value("""{
        const realFetch = fetch;
        window.isOld = true;
        window.fetch = (...words) => realFetch(...words).finally(() => realTimeout(() => location.reload(), 150));
    }; 0""")
    buyer.order(2)
    buyer.wait_for_reload()
    # On a busy machine, the reload can fall on the other side of the lock's end.
    assert buyer.see() == DONE or (buyer.see() == PENDING and buyer.try_again() == DONE)
    assert buyer.list_orders() == [2]


def test_an_order_is_not_sent_again_after_idem_has_forgotten_its_key(buyer):
    lose_a_success(buyer)
    buyer.network.keys.clear()
    buyer.browser.value("{ const later = Date.now() + 30 * 86400000; Date.now = () => later }; 0")
    buyer.browser.click("#retry")
    assert buyer.see() == PENDING and "too late" in buyer.browser.text("#note") and buyer.network.keys == []
    assert "again" not in buyer.browser.text("#pending")
    buyer.start_over()
    assert buyer.see() == EMPTY


@examples
def test_an_order_that_still_runs_after_a_reload_cannot_be_edited(buyer, shop):
    with shop.blocking("shop_orders"):
        buyer.order(2)
        shop.wait_for_blocked(1)
        buyer.reload()
        assert buyer.see() == PENDING and not buyer.is_offered_a_new_order()
        buyer.network.play("401")  # This answer says nothing of the first attempt.
        buyer.press("#retry")
        assert buyer.see() == PENDING and not buyer.is_offered_a_new_order()
    assert buyer.try_again() == DONE and buyer.list_orders() == [2]


@examples
def test_a_buyer_who_is_offline_reads_no_error_of_a_script(buyer):
    buyer.network.play("drop")
    buyer.order(2)
    assert buyer.see() == PENDING and buyer.browser.text("#note") in ("No answer has come.", "No answer yet.")


def test_no_answer_of_a_login_or_proxy_settles_a_lost_success(buyer):
    for count, fault in enumerate(ANSWERS, 1):
        buyer.network.play("drop", fault)
        buyer.order(2)
        assert buyer.see() == PENDING and buyer.browser.text("#note"), fault
        buyer.sign_in(buyer.name)
        assert buyer.try_again() == DONE
        assert buyer.list_orders() == [2] * count, "ordered again"


def test_an_outage_confirms_nothing(buyer):
    buyer.network.play("outage")
    buyer.order(2)
    assert buyer.see() == PENDING and buyer.list_orders() == []
    assert buyer.try_again() == DONE and buyer.list_orders() == [2]
    assert len(set(buyer.network.keys)) == 1


def test_a_refused_form_can_be_corrected_even_after_a_lost_response(buyer):
    for first in ("pass", "cut"):
        buyer.network.play(first, "pass")
        buyer.order(99)
        assert buyer.see() == ("Order 1 to 20 bags.", "99")
    buyer.order(2)
    assert buyer.see() == DONE and buyer.list_orders() == [2]


def test_back_restores_a_pending_order_from_the_cache(buyer):
    lose_a_success(buyer)
    buyer.reload()  # Firefox caches no page that still loads its orders.
    buyer.browser.open(buyer.network.url + "/empty")
    assert buyer.go_back() and buyer.see() == PENDING
    assert buyer.try_again() == DONE and buyer.list_orders() == [2]

    # A browser that keeps several copies of the page may restore this one after another has finished its order.
    lose_a_success(buyer)
    buyer.browser.value("sessionStorage.clear(); dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))")
    buyer.browser.wait("document.querySelector('#fields:enabled')", PATIENCE)
    assert buyer.see() == EMPTY


def test_back_does_not_offer_an_order_that_a_later_page_has_finished(buyer):
    lose_a_success(buyer)
    buyer.open("/?later")
    assert buyer.try_again() == DONE
    buyer.go_back()
    buyer.browser.wait(IS_SETTLED, PATIENCE)
    assert buyer.see()[1] == "" and buyer.list_orders() == [2]


def test_back_shows_the_order_that_a_later_page_has_left_pending(buyer):
    buyer.order(1)
    assert buyer.see() == DONE
    buyer.open("/?later")
    lose_a_success(buyer)
    buyer.go_back()
    wait_until(lambda: buyer.has("#pending"), PATIENCE)
    assert buyer.see() == PENDING
    assert buyer.try_again() == DONE and buyer.list_orders() == [1, 2]


def test_a_cached_page_sends_nothing_after_a_later_page_has_started_over(buyer):
    buyer.order_until_a_pause(2)
    buyer.open("/?later")
    buyer.start_over()
    buyer.browser.value("void setTimeout(() => history.back())")
    buyer.browser.wait("location.search === '' && document.readyState === 'complete'", PATIENCE)
    buyer.browser.value("void window.endPause?.()")  # Only a page from the cache still has its pause.
    assert buyer.see() == EMPTY and len(buyer.network.keys) == 1 and buyer.list_orders() == []


def test_another_tab_leaves_a_pending_order_alone(buyer):
    lose_a_success(buyer)
    buyer.network.play("pass")
    with buyer.browser.other_tab():
        buyer.open()
        buyer.order(3)
        assert buyer.see() == DONE
    assert buyer.try_again() == DONE and buyer.list_orders() == [2, 3]


def test_a_buyer_starts_over_after_a_look_at_the_orders(buyer):
    lose_a_success(buyer)
    buyer.start_over()
    assert buyer.see() == EMPTY
    buyer.network.play("pass")
    buyer.order(3)
    assert buyer.see() == DONE and buyer.list_orders() == [2, 3]


@examples
def test_a_buyer_edits_a_pending_order_after_a_reload_and_a_look_at_the_orders(buyer):
    buyer.network.play("outage")
    buyer.order(2)
    assert buyer.see() == PENDING
    buyer.reload()
    buyer.edit()
    assert buyer.see() == ("", "2") and buyer.list_orders() == []
    buyer.network.play("pass")
    buyer.order(3)
    assert buyer.see() == DONE and buyer.list_orders() == [3] and len(set(buyer.network.keys)) == 2


@examples
def test_the_buttons_appear_although_the_saved_data_does_not_fit_the_fields(buyer):
    lose_a_success(buyer)
    buyer.change_saved_body({"bags": {"toString": None}})  # Putting this value into a field throws.
    buyer.reload()
    assert buyer.see() == ("pending", "")
    buyer.start_over()
    buyer.network.play("pass")
    buyer.order(3)
    assert buyer.see() == DONE and buyer.list_orders() == [2, 3]


@pytest.mark.parametrize("browser", ["chromium"], indirect=True)
@pytest.mark.parametrize("buyer", ["shop", "manual"], indirect=True)
def test_a_held_enter_key_orders_once(browser, buyer):
    def repeat_enter():
        browser.ask("Input.dispatchKeyEvent", type="keyDown", key="Enter", text="\r", windowsVirtualKeyCode=13, autoRepeat=True)

    # With a first value, the form is valid again after its reset.
    browser.value(f"window.setTimeout = realTimeout; document.querySelector('{BAGS}').defaultValue = 2")
    browser.click(BAGS)
    for _ in range(3):
        repeat_enter()
        assert buyer.see() == ("done", "2")
    assert buyer.list_orders() == [2]


@pytest.mark.parametrize("buyer", ["manual", "vite"], indirect=True)
def test_a_look_in_the_same_tab_also_allows_starting_over(buyer):
    lose_a_success(buyer)
    buyer.come_back_after(11)
    buyer.browser.value("Object.assign(document.getElementById('look'), { target: '', href: '/empty' }); 0")
    buyer.find_look()
    buyer.browser.click("#look")
    buyer.browser.wait("location.pathname === '/empty' && document.readyState === 'complete'", PATIENCE)
    buyer.go_back()
    buyer.reload()
    buyer.come_back_after(11)
    buyer.find_look()
    buyer.browser.click("#discard")
    assert buyer.see() == EMPTY


def test_full_or_blocked_storage_does_not_stop_an_order(buyer):
    # Each piece has its own name, because the browser would copy one growing value at each step.
    fill = """for (let size = 2 ** 22; size >= 1; size /= 2)
        try { sessionStorage.setItem(size, "x".repeat(size)) } catch {}"""
    has_room = "try { sessionStorage.setItem('probe', 'x'.repeat(20)); true } catch { false }"
    block = "Object.defineProperty(window, 'sessionStorage', { get() { throw new DOMException('blocked', 'SecurityError') } })"
    for count, fault in enumerate((fill, block), 1):
        buyer.browser.value(fault + "; 0")
        assert not buyer.browser.value(has_room)
        lose_a_success(buyer)
        assert buyer.try_again() == DONE and buyer.list_orders() == [2] * count


def test_the_next_user_does_not_get_a_pending_order(visit, shop):
    buyer = visit(shop)
    lose_a_success(buyer)
    for name, seen in (("another", EMPTY), (buyer.name, PENDING)):
        buyer.sign_in(name)
        buyer.reload()
        assert buyer.see() == seen


def test_a_refused_order_raises_no_alert(visit, database, tmp_path, capfd):
    with Shop(tmp_path, database) as shop:
        buyer = visit(shop)
        for bags, seen in ((99, ("Order 1 to 20 bags.", "99")), (2, DONE)):
            buyer.order(bags)
            assert buyer.see() == seen
    assert "wrote nothing else" not in capfd.readouterr().err


def test_a_kill_within_an_order_and_a_lost_response_leave_one(visit, shop):
    buyer = visit(shop)
    with shop.blocking("shop_orders"):
        buyer.order(2)
        shop.wait_for_blocked(1)
        shop.kill()
    seen = buyer.see()
    shop.start()
    assert seen == PENDING
    buyer.network.play("cut", "pass")
    buyer.press("#retry")
    # The shortened pauses can end before the dead process's locks.
    wait_until(lambda: buyer.see() == DONE or buyer.try_again() == DONE, PATIENCE)
    assert buyer.list_orders() == [2]


@pytest.mark.parametrize("story", [test_a_lost_response_is_retried, test_a_reload_finds_the_locked_order,
                                   test_no_answer_of_a_login_or_proxy_settles_a_lost_success])
def test_a_page_without_idem_fails(visit, unguarded_shop, story):
    with pytest.raises(AssertionError, match="ordered again"):
        story(visit(unguarded_shop))


def test_a_page_that_makes_its_key_at_the_click_fails(visit, shop):
    files = dict(find_files("manual"))
    files["/static/order.js"] = replace(files["/static/order.js"], "order.retry", "() => { order.discard(); order.send({ bags: 2 }) }")
    with pytest.raises(AssertionError, match="ordered again"):
        test_a_reload_finds_the_locked_order(visit(shop, files))
