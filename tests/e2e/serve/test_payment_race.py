"""The recipe of examples/webhooks, with its own idem.conf and its own handlers."""
import concurrent.futures
import json
import re
import socket
import threading
import types

import flask
import pytest
import werkzeug.serving

from harness.client import Http1, request
from harness.gateway import settle
from harness.manual import find_recipe
from harness.outcomes import describe
from harness.recipes import serve_lines
from harness.wait import wait_until

LINES = find_recipe("text", "take-turns")
HANDLERS = find_recipe("python", "fulfil.py")
WEBHOOK_OK, RETURN_OK = "204", "303"


class Shop:
    """Its orders have no unique constraint. Alice has made every payment, and the provider ignores the case of an id."""

    def __init__(self):
        self.orders, self.creating = [], []
        self.before_commit = lambda: None
        app = flask.Flask("shop")
        exec(HANDLERS, {"app": app, "request": flask.request, "abort": flask.abort, "redirect": flask.redirect, "provider": self,
                        "find_order": self.find, "create_order": self.create, "current_user_id": lambda: flask.request.cookies.get("user"),
                        "check_signature": lambda: flask.request.headers.get("Signature") == "right" or flask.abort(400)})
        self.server = werkzeug.serving.make_server("127.0.0.1", 0, app, threaded=True)
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()

    def fetch(self, name):
        return types.SimpleNamespace(id=name.lower(), is_paid="unpaid" not in name) if re.fullmatch(r"cs_\w+", name, re.I) else None

    def find(self, payment):
        return next((order for order in self.orders if order.id == payment), None)

    def create(self, payment):
        self.creating.append(payment.id)
        self.before_commit()
        self.orders.append(types.SimpleNamespace(id=payment.id, user_id="alice"))
        return self.find(payment.id)

    def hold(self, then=lambda: None):
        """The first order waits before its commit until the returned event is set, and then calls the function."""
        gate = threading.Event()

        def wait():
            self.before_commit = lambda: None
            gate.wait(60)
            then()

        self.before_commit = wait
        return gate


@pytest.fixture
def shop():
    made = Shop()
    yield made
    made.server.shutdown()


@pytest.fixture
def start(serve, shop, tmp_path):
    def serve_shop(*words, **options):
        return serve(*words, upstream=f"http://127.0.0.1:{shop.server.port}", **options)

    return lambda lines=LINES: serve_lines(serve_shop, tmp_path, lines)


@pytest.fixture
def pool():
    with concurrent.futures.ThreadPoolExecutor(8) as made:
        yield made


def deliver(gateway, payment="cs_1", signature="right"):
    event = json.dumps({"id": "evt_1", "data": {"object": {"id": payment}}}).encode()
    return describe(request(gateway, "/paid/hook", body=event, headers=[("Host", "api.example.com"), ("Signature", signature)]))


def come_back(gateway, payment="cs_1", user="alice"):
    return describe(request(gateway, f"/paid/return?session_id={payment}", method="GET", body=b"",
                            headers=[("Host", "shop.example.com"), ("Cookie", f"user={user}")]))


ANSWERS = {deliver: WEBHOOK_OK, come_back: RETURN_OK}
both_orders = pytest.mark.parametrize("first, second", [(deliver, come_back), (come_back, deliver)], ids=["webhook first", "return first"])


def overlap(pool, shop, gateway, first, second, then=lambda: None):
    """The second request arrives while the first is about to commit, and must wait. Returns both answers."""
    gate = shop.hold(then)
    early = pool.submit(first, gateway)
    wait_until(lambda: shop.creating)
    late = pool.submit(second, gateway)
    settle(0.3)
    has_waited = not late.done()
    gate.set()
    assert has_waited, late.result()
    return early.result(), late.result()


def test_without_turns_one_payment_gets_two_orders(start, shop, pool):
    gateway = start("route POST /other\nset http proxy_set_header=X-Payment-Id cs_1\n")
    gate = shop.hold()
    early = pool.submit(deliver, gateway)
    wait_until(lambda: shop.creating)
    assert come_back(gateway) == RETURN_OK
    gate.set()
    assert early.result() == WEBHOOK_OK and len(shop.orders) == 2


@both_orders
def test_the_second_request_waits_and_gets_its_own_answer(start, shop, pool, first, second):
    gateway = start()
    assert overlap(pool, shop, gateway, first, second) == (ANSWERS[first], ANSWERS[second])
    assert (first(gateway), second(gateway)) == (ANSWERS[first], ANSWERS[second]) and len(shop.orders) == 1


@pytest.mark.ci
def test_many_races_make_one_order_each(start, shop, pool):
    gateway = start()
    shop.before_commit = lambda: threading.Event().wait(0.005)
    senders = [deliver, come_back] * 2
    for number in range(100):
        together = threading.Barrier(len(senders))
        sent = [pool.submit(lambda send=send: (together.wait(), send(gateway, f"cs_{number}"))[1]) for send in senders]
        assert [each.result() for each in sent] == [ANSWERS[send] for send in senders]
    assert [order.id for order in shop.orders] == [f"cs_{number}" for number in range(100)]


def test_another_payment_does_not_wait(start, shop, pool):
    gateway, gate = start(), shop.hold()
    held = pool.submit(deliver, gateway)
    wait_until(lambda: shop.creating)
    assert come_back(gateway, "cs_2") == RETURN_OK and not held.done()
    gate.set()


def test_a_forger_neither_gets_an_order_nor_blocks_one(start, shop):
    gateway = start()
    assert [come_back(gateway, "cs_unpaid"), come_back(gateway, "made-up"), deliver(gateway, signature="wrong")] == ["404", "404", "400"]
    assert not shop.orders and deliver(gateway) == WEBHOOK_OK and len(shop.orders) == 1


def test_another_customer_never_gets_the_buyers_response(start, shop, pool):
    gateway = start()
    assert overlap(pool, shop, gateway, come_back, lambda host: come_back(host, user="bob")) == (RETURN_OK, "403")
    assert [come_back(gateway, user=user) for user in ("bob", "alice", "bob")] == ["403", RETURN_OK, "403"]


def test_a_buyer_cannot_bypass_the_turns(start, shop, pool):
    gateway, gate = start(), shop.hold()
    held = pool.submit(deliver, gateway)
    wait_until(lambda: shop.creating)
    for method, query in (("HEAD", "session_id=cs_1"), ("GET", "session_id=cs%5F1"), ("GET", "session_id=CS_1"), ("GET", "session%5Fid=cs_1"),
                          ("GET", "session_id=x&session_id=cs_1")):
        with Http1(gateway.port) as client:
            client.send(f"/paid/return?{query}", method=method, body=b"", headers=[("X-Payment-Id", "cs_1"), ("X_Payment_Id", "cs_1")])
            assert client.read_head()[0] in (400, 404), query
    gate.set()
    assert held.result() == WEBHOOK_OK and len(shop.orders) == 1


def test_the_payments_id_as_a_key_on_another_public_route_blocks_nothing(start):
    gateway = start(LINES + "route POST /feedback caller=shared\n")
    assert request(gateway, "/feedback", "cs_1").status == 404
    assert deliver(gateway) == WEBHOOK_OK


def hang_up():
    flask.request.environ["werkzeug.socket"].shutdown(socket.SHUT_RDWR)
    flask.abort(500)


@both_orders
@pytest.mark.parametrize("fail, answer", [(lambda: flask.abort(500), "500"), (hang_up, "502")], ids=["error", "no response"])
def test_the_other_request_creates_the_order_after_a_failure(start, shop, pool, first, second, fail, answer):
    gateway = start()
    assert overlap(pool, shop, gateway, first, second, fail) == (answer, ANSWERS[second])
    assert [first(gateway), second(gateway), come_back(gateway, user="bob")] == [ANSWERS[first], ANSWERS[second], "403"]
    assert len(shop.orders) == 1


def test_the_turn_lasts_although_the_buyer_closes_the_page(start, shop, pool):
    def leave(gateway):
        with Http1(gateway.port) as client:
            client.send("/paid/return?session_id=cs_1", method="GET", body=b"")
            wait_until(lambda: shop.creating)
        left.set()

    left = threading.Event()
    assert overlap(pool, shop, start(), leave, lambda host: left.wait(60) and deliver(host)) == (None, WEBHOOK_OK)
    assert len(shop.orders) == 1


def test_a_request_that_has_waited_too_long_can_be_sent_again(start, shop, pool):
    gateway, gate = start(LINES + "wait 100ms\n"), shop.hold()
    held = pool.submit(come_back, gateway)
    wait_until(lambda: shop.creating)
    assert deliver(gateway) == "409 in-progress"
    gate.set()
    assert (held.result(), deliver(gateway), len(shop.orders)) == (RETURN_OK, WEBHOOK_OK, 1)
