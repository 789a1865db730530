"""The contract checkout at the gateway and in C. tests/packages/test_checkout.py tells the same stories in the packages."""
import concurrent.futures
import contextlib
import re
import uuid

import pytest

from harness.admin import Admin, admin_location
from harness.checkout_stories import BLOCKED, ORDERED, REPLAYED, Buyer, Shop, Stories
from harness.clicks import post, send
from harness.embedded import Service, WebService
from harness.gateway import settle
from harness.idem import idem, uri
from harness.manual import find_recipe
from harness.outcomes import describe
from harness.status import LOCATION, store, wait_for_waiters
from harness.till import Till
from harness.transactions import RETRY, Session
from harness.wait import wait_until

CHECKOUT = "idempotency_contract checkout; idempotency_key $cookie_cart;"
COOKIES = "cart=7; sessionid=alice-0123456789abcdef"


class GatewayShop(Shop):
    def __init__(self, nginx, till, more=""):
        self.gateway = nginx(f"""
            location /orders {{
                idempotency keys;
                {CHECKOUT} {more}
                idempotency_answer outcome-unknown "header=X-Support: call us";
                proxy_pass {till.url};
            }}
            {LOCATION}""")
        self.port, self.uri, self.log = self.gateway.port, uri(self.gateway), self.gateway.log

    def count_arrivals(self, _cart):
        return store(self.gateway)["waiting"]

    def crash_and_restart(self):
        self.gateway.kill()
        self.gateway.start()


@pytest.fixture
def till():
    with contextlib.closing(Till()) as till:
        yield till


@pytest.mark.durable_only
@pytest.mark.each_store("release")
class TestGateway(Stories):
    @pytest.fixture
    def shop(self, nginx, till):
        return GatewayShop(nginx, till, "idempotency_lease 3s;")

    def test_a_connection_that_closes_without_an_answer_blocks_the_cart_for_seven_days(self, buyer, shop):
        assert [buyer.send("card=lost"), buyer.send(), buyer.charges] == ["502 outcome-unknown", BLOCKED, 1]
        assert 6.9 < shop.find_doubt(buyer.cart)["expires_in_ms"] / 86_400_000 <= 7


def test_an_upstream_that_is_down_frees_the_cart(nginx, till):
    till.close()
    buyer = Buyer(GatewayShop(nginx, till), till)
    with buyer.connections:
        assert [buyer.send().split()[0] for _ in range(2)] == ["502", "502"]


def test_a_long_window_guards_a_cart_in_a_cookie_whose_response_was_lost(guarded):
    gateway = guarded(CHECKOUT + "idempotency_window 1h;")
    assert send(gateway, cookie=COOKIES) == "200"
    settle(2.2)
    assert send(gateway, cookie=COOKIES) == "200 replayed"


def test_a_new_key_for_each_click_makes_no_second_order(guarded):
    gateway = guarded(CHECKOUT)
    assert [send(gateway, cookie=COOKIES, key=str(uuid.uuid4())) for _ in range(2)] == ["200", "200 replayed"]


def test_a_long_window_stops_no_order_after_another_request_for_its_cart(guarded):
    gateway = guarded(CHECKOUT + "idempotency_window 1h;")
    assert [send(gateway, body=step, cookie=COOKIES) for step in (b"order", b"review", b"order")] == ["200"] * 3


@pytest.mark.parametrize("check, answer", [({"Precognition": "true"}, "nobody=204&h=Precognition-Success:true"), ({"X_Up_Validate": "card"}, "")],
                         ids=["Laravel", "Unpoly"])
def test_a_submit_waits_for_the_check_of_its_form_and_then_runs(guarded, tally, check, answer):
    gateway = guarded(CHECKOUT, LOCATION)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(send, gateway, f"/a?gate=g&{answer}", cookie=COOKIES, **check)
        wait_until(tally.count)
        submit = pool.submit(send, gateway, cookie=COOKIES)
        wait_for_waiters(gateway, 1)
        tally.open("g")
        assert submit.result() == "200"


def test_a_checkout_passes_a_second_guard_of_the_same_store(guarded):
    gateway = guarded(CHECKOUT, f"location /outer {{ idempotency keys; {CHECKOUT} proxy_set_header Host $http_host; proxy_pass http://127.0.0.1:$server_port/a; }}")
    assert [send(gateway, "/outer", cookie=COOKIES) for _ in range(2)] == ["200", "200 replayed"]


def test_the_admin_api_records_no_response_for_a_checkout(guarded, tmp_path):
    gateway = guarded(CHECKOUT, admin_location(tmp_path))
    assert send(gateway, "/a?status=500", cookie=COOKIES) == "500"
    admin = Admin(gateway)
    (doubt,) = admin("GET", "keys?state=in_doubt").json["keys"]
    refusal = admin.record(doubt, {"status": 200})
    assert refusal.status == 400 and b"mark it so in your shop" in refusal.body


# ---- idem serve ----


def test_the_manuals_lines_guard_a_cart_in_a_cookie_a_form_and_the_path(serve, tally, tmp_path):
    (tmp_path / "idem.conf").write_text(find_recipe("text", "checkout-routes"))
    gateway = serve("--config", str(tmp_path / "idem.conf"), scope=None).ready()
    session = "sessionid=alice-0123456789abcdef"
    for target, body, cookie in ("/orders", b"n=1", COOKIES), ("/pay", b"cart=8", session), ("/carts/9/checkout", b"n=1", session):
        assert [send(gateway, target, body, cookie) for _ in range(2)] == ["200", "200 replayed"]
    assert [send(gateway, "/pay", b"cart=", session) for _ in range(2)] == ["200", "200"]
    assert gateway.said().count("guarding a checkout") == 3 and "double" not in gateway.said()


def test_serve_refuses_a_checkout_without_a_key(serve, tmp_path):
    (tmp_path / "idem.conf").write_text("route POST /orders contract=checkout\n")
    gateway = serve("--config", str(tmp_path / "idem.conf"))
    assert gateway.process.wait(30) != 0 and "$cookie_cart" in gateway.said()


def test_nginx_refuses_a_checkout_without_a_key(guarded):
    assert "$cookie_cart" in guarded("idempotency_contract checkout;", run=False).test()[1]


def test_check_says_that_it_cannot_fill_a_cart(tally):
    idem("check", f"http://127.0.0.1:{tally.port}/orders", "--contract", "checkout", code=2)
    assert "only your shop can fill a cart" in idem.said and tally.count() == 0


# ---- a backend with a transaction ----


@pytest.mark.postgres_only
@pytest.mark.parametrize("status, again", [(201, "201 replayed"), (402, "402")])
def test_a_committed_order_is_replayed_and_a_decline_is_rolled_back(guarded, tally, status, again):
    gateway, target = guarded(CHECKOUT + "idempotency_window 1m;" + RETRY), f"/a?status={status}&gate=g"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(post, gateway, target, cookie=COOKIES)
        (claim,) = wait_until(lambda: tally.seen("/a"))[0].header("Idempotency-Claim")
        rules = re.findall(r"not-executed status:(\d+):(\d+)", tally.seen("/a")[0].header("Idempotency-Rollback")[0])
        if not any(int(first) <= status <= int(last) for first, last in rules):
            sql = Session(gateway, "service")
            with contextlib.closing(sql.connection):
                sql("SELECT IDEM.finish(%s, %s, NULL, 'answer')", claim, status)
        tally.open("g")
        assert (first.result().status, send(gateway, target, cookie=COOKIES)) == (status, again)


# ---- C ----


@pytest.fixture(params=["libmicrohttpd", "web.h"])
def start_in_c(request, tmp_path):
    def start(route):
        routes = [f"POST /* contract=checkout {route}"]
        service = WebService(tmp_path, "memory:", routes) if request.param == "web.h" else Service(tmp_path, "threads", "memory:", routes)
        services.callback(service.stop)
        return service.start()

    with contextlib.ExitStack() as services:
        yield start


@pytest.mark.parametrize("key", ["$cookie_cart", "form=cart", "$uri"])
def test_in_c_only_the_buyer_gets_the_response_and_a_5xx_blocks_the_cart(start_in_c, key):
    service = start_in_c(f"key={key} window=1m")
    order = {"target": "/a?h=Set-Cookie:receipt=1", "body": b"cart=7"}
    first, second = (post(service, **order, cookie=COOKIES) for _ in range(2))
    assert (describe(first), describe(second), second.all("Set-Cookie")[-1]) == (ORDERED, REPLAYED, "receipt=1")
    assert send(service, **order, cookie=f"cart=7; sessionid={uuid.uuid4().hex}") == ORDERED
    assert [send(service, f"/a?status={status}", b"cart=7", COOKIES) for status in (402, 402, 500, 201)] == ["402", "402", "500", BLOCKED]
    assert b"may have gone through" in post(service, body=b"cart=7", cookie=COOKIES, Accept="text/html").body


def test_in_c_another_form_for_a_running_cart_does_not_run(start_in_c):
    service = start_in_c("key=$cookie_cart wait=0")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(send, service, "/a?gate=1", cookie=COOKIES)
        wait_until(lambda: service.count() == 1)
        second = send(service, body=b"n=2", cookie=COOKIES)
        service.open()
        assert (first.result(), second, service.count()) == (ORDERED, "409 in-progress", 1)
