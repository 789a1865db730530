"""A known issue: a browser whose storage is blocked forgets a form's key at a reload."""
import pytest

from buyer import DONE, EMPTY, PATIENCE, PENDING

pytestmark = pytest.mark.release

BLOCK = "Object.defineProperty(window, 'sessionStorage', { get() { throw new DOMException('blocked', 'SecurityError') } }); 0"


def test_a_reload_loses_the_key_but_the_page_lists_the_order(visit, shop):
    buyer = visit(shop)
    buyer.browser.value(BLOCK)
    buyer.network.play("cut", "401")
    buyer.order(2)
    assert buyer.see() == PENDING
    buyer.reload()
    assert buyer.see() == EMPTY
    buyer.browser.wait("document.querySelector('#orders').textContent.includes('2 bags')", PATIENCE)
    buyer.network.play("pass")
    buyer.order(2)
    assert buyer.see() == DONE and buyer.list_orders() == [2, 2]
