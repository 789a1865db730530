"""What every host of the contract checkout does. A test file derives a class from Stories, and gives the fixtures "till" and "shop".

The shop derives from Shop.
"""
import contextlib
import json
import time
import uuid

import pytest

from .client import Http1
from .idem import idem
from .outcomes import describe
from .wait import wait_until

ORDERED, REPLAYED, EMPTY = "201", "201 replayed", "409"
OVERLAPPED, BLOCKED = "422 key-reused", "409 outcome-unknown"
PAGE = "text/html,application/xhtml+xml,application/xml;q=0.9,image/webp,*/*;q=0.8"


class Shop:
    """Also needs a port, the uri of its store, log(), crash_and_restart(), and count_arrivals(cart), which grows when a further request waits."""

    def find_doubt(self, cart):
        doubts = map(json.loads, idem("list", "--json", "--state", "in_doubt", self.uri).splitlines())
        (doubt,) = [each for each in doubts if each["label"].startswith(cart)]
        return doubt

    def free(self, doubt):
        idem("resolve", "--store", self.uri, "--retry", "--yes", "--id", doubt["id"], code=None)
        assert idem.code == 0, idem.said


class Buyer:
    """Has a session, and a full cart that no other test uses."""

    def __init__(self, shop, till, cart=None):
        self.shop, self.till, self.cart, self.session = shop, till, cart or f"cart-{uuid.uuid4().hex[:8]}", uuid.uuid4().hex
        self.connections = contextlib.ExitStack()
        self.fill()

    def fill(self):
        self.till.full.add(self.cart)

    @property
    def charges(self):
        return self.till.charges[self.cart]

    def start(self, form="card=good", cookies=None, **headers):
        """Sends the form with a CSRF token of its own, and returns the connection."""
        jar = "; ".join(f"{name}={value}" for name, value in {"cart": self.cart, "sessionid": self.session, **(cookies or {})}.items() if value)
        fields = {"Host": "shop.example", "Content_Type": "application/x-www-form-urlencoded", "Cookie": jar, "User_Agent": "Mozilla/5.0", **headers}
        client = self.connections.enter_context(Http1(self.shop.port, timeout=60))
        client.send("/orders", body=f"csrf_token={uuid.uuid4().hex}&{form}".encode(), headers=[(name.replace("_", "-"), value) for name, value in fields.items()])
        return client

    def send(self, *form, **more):
        return describe(self.start(*form, **more).read())

    def overlap(self, first, *others):
        """Sends the other requests while the first one pays, and returns all responses. Each request is a dict for start()."""
        payment, handled = self.till.hold(self.cart), self.till.handled[self.cart]
        clients = [self.start(**first)]
        wait_until(lambda: self.till.handled[self.cart] > handled)
        arrivals = self.shop.count_arrivals(self.cart)
        clients += [self.start(**other) for other in others]
        wait_until(lambda: self.shop.count_arrivals(self.cart) >= arrivals + len(others))
        payment.set()
        return [client.read() for client in clients]


class Stories:
    @pytest.fixture
    def buyer(self, shop, till):
        buyer = Buyer(shop, till)
        with buyer.connections:
            yield buyer

    def test_a_double_click_and_six_tabs_get_one_order_with_its_cookie(self, buyer):
        first, *others = buyer.overlap({}, *[{}] * 6)
        assert describe(first) == ORDERED and buyer.charges == 1
        for other in others:
            assert (describe(other), other.body, other.all("Set-Cookie")) == (REPLAYED, first.body, first.all("Set-Cookie"))
        assert first.get("Set-Cookie").startswith("receipt=1")

    @pytest.mark.parametrize("other", [{"form": "card=good&street=Elm"}, {"cookies": {"sessionid": "signed-in-0123456789abcdef"}}, {"cookies": {"items": "2"}},
                                       {"Authorization": "Bearer stranger"}, {"Idempotency_Attempt": "1"}, {"Precognition": "true"}, {"X_Up_Validate": "card"}],
                             ids=["another address", "a guest signs in", "a second tab has changed a cookie", "a stranger with the cookies",
                                  "Idempotency-Attempt", "Precognition", "X-Up-Validate"])
    def test_another_request_for_the_cart_neither_runs_nor_sees_the_order(self, buyer, other):
        first, second = buyer.overlap({}, other)
        assert (describe(first), describe(second), second.all("Set-Cookie"), buyer.charges) == (ORDERED, OVERLAPPED, [], 1)

    def test_a_stranger_who_guesses_the_id_never_gets_the_page(self, buyer):
        assert buyer.send() == ORDERED
        assert [buyer.send(cookies={"sessionid": session}) for session in ("stranger-0123456789abcdef", None)] == [EMPTY, EMPTY]

    def test_the_cart_in_a_cookie_is_no_proof_of_its_buyer(self, shop, till):
        buyer = Buyer(shop, till, f"cart-{time.time_ns()}")
        with buyer.connections:
            guest = {"cookies": {"sessionid": None, "order": buyer.cart.upper(), "order_session": buyer.cart[1:]}, "X_Forwarded_For": "192.0.2.1"}
            responses = buyer.overlap(guest, guest, {**guest, "X_Forwarded_For": "192.0.2.2"})
        assert [describe(each) for each in responses] == [ORDERED, REPLAYED, OVERLAPPED]

    def test_a_click_soon_after_the_answer_gets_it_even_after_another_requests_4xx(self, buyer):
        began = time.monotonic()
        first = buyer.start().read()
        assert buyer.send("card=other") == EMPTY
        second = buyer.start().read()
        # A machine that stalls for the whole window may rightly run the click.
        expected = {(REPLAYED, first.get("Set-Cookie"))} | ({(EMPTY, None)} if time.monotonic() - began > 2 else set())
        assert (describe(second), second.get("Set-Cookie")) in expected and buyer.charges == 1

    def test_a_reused_id_orders_again_after_two_seconds(self, buyer):
        assert buyer.send() == ORDERED
        time.sleep(2.2)
        assert buyer.send() == EMPTY
        buyer.fill()
        assert (buyer.send(), buyer.charges) == (ORDERED, 2)

    def test_a_script_that_sends_its_next_form_at_once_is_never_refused(self, buyer):
        for step in range(20):
            buyer.fill()
            assert buyer.send(f"card=good&step={step}") == ORDERED

    def test_a_decline_frees_the_cart_for_the_same_card_and_for_another(self, buyer):
        assert [buyer.send(f"card={card}") for card in ("declined", "declined", "other")] == ["402", "402", ORDERED]

    def test_another_card_that_has_waited_for_a_decline_runs(self, buyer):
        assert [describe(each) for each in buyer.overlap({"form": "card=declined"}, {"form": "card=other"})] == ["402", ORDERED]

    def test_a_request_without_a_cart_passes(self, buyer):
        assert [buyer.send(cookies={"cart": None}) for _ in range(2)] == [EMPTY, EMPTY]

    def test_other_carts_and_other_hosts_do_not_wait(self, buyer, shop, till):
        payment = till.hold(buyer.cart)
        first = buyer.start()
        wait_until(lambda: till.handled[buyer.cart] == 1)
        neighbour = Buyer(shop, till)
        with neighbour.connections:
            assert neighbour.send() == ORDERED
        elsewhere = buyer.start("card=declined", Host="other.example")
        wait_until(lambda: till.handled[buyer.cart] == 2)
        payment.set()
        assert [describe(each.read()) for each in (first, elsewhere)] == [ORDERED, "402"]

    def test_an_id_of_any_length_is_guarded(self, shop, till):
        buyer = Buyer(shop, till, uuid.uuid4().hex * 20)
        with buyer.connections:
            assert [describe(each) for each in buyer.overlap({}, {})] == [ORDERED, REPLAYED]

    def test_a_503_with_retry_after_frees_the_cart(self, buyer):
        assert [buyer.send("card=closed"), buyer.send()] == ["503", ORDERED]

    @pytest.mark.parametrize("card, status", [("broken", "500"), ("busy", "503")])
    def test_any_other_5xx_blocks_the_cart_for_15_minutes_until_an_operator_frees_it(self, buyer, shop, card, status):
        assert [buyer.send(f"card={card}"), buyer.send(f"card={card}"), buyer.send("card=other")] == [status, BLOCKED, BLOCKED]
        doubt = shop.find_doubt(buyer.cart)
        assert doubt["cause"] == f"status-{status}" and 14 * 60 < doubt["expires_in_ms"] / 1000 <= 15 * 60
        wait_until(lambda: f'checkout "{buyer.cart}' in shop.log())
        idem("resolve", "--store", shop.uri, "--done", "/dev/null", "--yes", "--id", doubt["id"], code=1)
        assert "mark it so in your shop" in idem.said and buyer.send() == BLOCKED
        shop.free(doubt)
        assert buyer.send("card=other") == ORDERED

    def test_a_browser_gets_pages_instead_of_json(self, buyer):
        _, overlapped = buyer.overlap({"Accept": PAGE}, {"form": "card=other", "Accept": PAGE})
        assert (overlapped.status, overlapped.get("Content-Type")) == (422, "text/html") and b"This form was already sent" in overlapped.body
        buyer.fill()
        assert buyer.send("card=broken") == "500"
        blocked = buyer.start(Accept=PAGE).read()
        assert (blocked.status, blocked.get("Content-Type")) == (409, "text/html") and b"may have gone through" in blocked.body
        assert blocked.get("X-Support") == "call us"

    def test_a_crash_blocks_the_cart_for_seven_days_and_names_it(self, buyer, shop, till):
        payment = till.hold(buyer.cart)
        buyer.start()
        wait_until(lambda: till.handled[buyer.cart] == 1)
        shop.crash_and_restart()
        payment.set()
        assert [buyer.send(), buyer.send("card=other")] == [BLOCKED, BLOCKED] and buyer.charges == 1
        doubt = shop.find_doubt(buyer.cart)
        assert 6.9 < doubt["expires_in_ms"] / 86_400_000 <= 7
        wait_until(lambda: f'checkout "{buyer.cart}' in shop.log())
        shop.free(doubt)
        buyer.fill()
        assert buyer.send() == ORDERED
