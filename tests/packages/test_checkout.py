"""The contract checkout in each package, behind middleware that loads the cart before the guard."""

import contextlib
import os
import subprocess
import uuid

import pytest

from harness.checkout_stories import ORDERED, OVERLAPPED, Shop, Stories
from harness.go_service import GoService
from harness.manual import find_recipe
from harness.node import NodeService, run_node
from harness.outcomes import describe
from harness.python_package import find_package, find_python
from harness.python_service import PythonService
from harness.redis import redis
from harness.till import Till
from harness.wait import wait_until

FORMS = ["express5", "flask", "go", *(pytest.param(form, marks=pytest.mark.release) for form in ("hono", "fastapi", "django", "django-asgi"))]

pytestmark = pytest.mark.ci


class PackageShop(Shop):
    def __init__(self, directory, form, till):
        self.till, self.uri = till, f"unix:{redis().socket}?prefix={uuid.uuid4()}:&timeout=20s"
        config = {"till": till.url, "options": {"lease": "3s"}, "environment": {"IDEM_CENSUS": "on"}}
        if form == "go":
            self.service = GoService(directory, form, self.uri, **config)
        elif form in ("express5", "hono"):
            self.service = NodeService(directory, form, self.uri, program="checkout.js", **config)
        else:
            self.service = PythonService(directory, form, self.uri, module="checkout", threads=12, **config)
        self.port, self.log = self.service.port, self.service.said

    def count_arrivals(self, cart):
        return self.till.loads[cart]

    def crash_and_restart(self):
        self.service.stop()
        self.service.start()


@pytest.fixture(scope="module")
def till():
    with contextlib.closing(Till()) as till:
        yield till


class TestPackages(Stories):
    @pytest.fixture(scope="class", params=FORMS)
    @staticmethod
    def shop(request, tmp_path_factory, till):
        shop = PackageShop(tmp_path_factory.mktemp("checkout"), request.param, till)
        shop.service.start()
        yield shop
        shop.service.stop()

    def test_a_request_that_loaded_the_cart_before_the_answer_does_not_run(self, buyer, till):
        name = uuid.uuid4().hex
        middleware = till.hold(name)
        slow = buyer.start("card=other", {"slow": name})
        wait_until(lambda: till.loads[buyer.cart] == 1)
        assert buyer.send() == ORDERED
        middleware.set()
        assert (describe(slow.read()), buyer.charges) == (OVERLAPPED, 1)


# ---- the manual's recipes ----

# The general scope is that of the guide's first example.
EXPRESS = """
const app = require("express")();
const idem = require("idem-middleware").createIdem({ store: "memory:", scope: (req) => ({ verified: req.user?.id }) });
app.use(require("express-session")({ secret: "secret", resave: true, saveUninitialized: true }));
app.post("/cart", (req, res) => res.send(`cart ${(req.session.cartId = 7)}`));
let orders = 0;
const placeOrder = (req, res) => res.send(req.session.cartId ? `order ${++orders}` : "empty");
%s
const server = app.listen(0, "127.0.0.1", async () => {
  let cookie = "";
  for (const path of ["/orders", "/cart", "/orders", "/orders"]) {
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { method: "POST", headers: { cookie } });
    cookie ||= response.headers.get("Set-Cookie").split(";")[0];
    console.log(await response.text());
  }
  process.exit();
});
"""
DJANGO = """
import types, django, django.conf, django.http, django.test, django.urls
django.conf.settings.configure(ALLOWED_HOSTS=["*"], IDEM={"store": "memory:"}, INSTALLED_APPS=["idem_middleware.django"], ROOT_URLCONF="__main__",
                               MIDDLEWARE=["idem_middleware.django.middleware", "__main__.load_basket"])
django.setup()
from idem_middleware.django import idempotent
basket, orders = types.SimpleNamespace(id=None), []
def load_basket(get_response):
    return lambda request: setattr(request, "basket", basket) or get_response(request)
def create_order(basket):
    return django.http.HttpResponse(orders.append(1) or f"order {len(orders)}" if basket.id else "empty")
%s
urlpatterns, client = [django.urls.path("orders", place_order)], django.test.Client()
for basket.id in None, 7, 7:
    print(client.post("/orders", {"card": "good"}).content.decode())
"""


def test_the_recipe_for_express_takes_a_guest_and_a_number():
    recipe = find_recipe("js", "checkout").replace("key:", 'window: "1h", key:')  # A stall must not end the window.
    assert run_node("-e", EXPRESS % recipe).splitlines() == ["empty", "cart 7", "order 1", "order 1"]


def test_the_recipe_for_django_takes_a_guest_and_a_number():
    recipe = find_recipe("python", "django-checkout").replace("key=", 'window="1h", key=')
    said = subprocess.check_output([find_python("newest"), "-c", DJANGO % recipe], env={**os.environ, "PYTHONPATH": find_package()}, text=True)
    assert said.splitlines() == ["empty", "order 1", "order 1"]


# ---- a known issue ----

FETCH = """
const idem = require("idem-middleware").createIdem({ store: "memory:" });
const order = idem.fetch(() => new Response("ordered"), { contract: "checkout", key: () => 7 });
const [first, early] = ["good", "other"].map((body) => new Request("http://shop.example/orders", { method: "POST", body }));
order(first).then(() => order(early)).then((response) => response.text()).then(console.log).then(() => idem.close());
"""


def test_a_fetch_handler_runs_a_request_that_reaches_its_guard_after_the_answer():
    assert run_node("-e", FETCH) == "ordered\n"
