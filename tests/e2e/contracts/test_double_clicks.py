"""Real double clicks in Chromium, whose two requests reach two gateways, or an application with the Node package."""
import json
import pathlib
import sys

import pytest

from harness.hooks import RECIPES
from harness.node import find_modules
from harness.ports import free_port
from harness.status import get, store
from harness.tools import Server
from harness.wait import wait_until

pytestmark = [pytest.mark.extra, pytest.mark.disk_only]
APPS = pathlib.Path(__file__).parents[1] / "apps"
COMMANDS = {"django": [sys.executable, f"{APPS}/cart_django.py"], "express": ["node", f"{APPS}/cart_express.js"]}
BUTTON = 25, 18


def start_gateways(nginx, port, tmp_path):
    """Returns the port of a balancer, whose two gateways take orders in turn."""
    proxy = "proxy_http_version 1.1; proxy_set_header Host $http_host;"
    gateways = [nginx(f"""{proxy} location /idem/ {{ idempotency_status; }}
        location / {{ idempotency keys; idempotency_contract double-submit; proxy_pass http://127.0.0.1:{port}; }}""",
                      http=f"idempotency_store keys lmdb:{tmp_path}/shared?size=8m;") for _ in range(2)]
    servers = "".join(f"server 127.0.0.1:{gateway.port};" for gateway in gateways)
    balancer = nginx(f"{proxy} location / {{ proxy_pass http://127.0.0.1:{port}; }} location /orders {{ proxy_pass http://gateways; }}",
                     http=f"upstream gateways {{ zone gateways 64k; {servers} }}")
    return balancer.port, lambda: store(gateways[1])["waiting"] == 1


@pytest.fixture(params=[*COMMANDS, "cookie-session", "express-session"])
def shop(request, nginx, tally, tmp_path):
    """Returns its port, and a function that tells whether the second click waits."""
    port = free_port()
    environment = {**find_modules(), "PORT": str(port), "TALLY": f"http://127.0.0.1:{tally.port}"}
    if request.param in COMMANDS:
        app = Server(COMMANDS[request.param], port, env=environment)
        yield start_gateways(nginx, port, tmp_path)
    else:
        app = Server(COMMANDS["express"], port, env={**environment, "SESSION": request.param, "IDEM_STORE_URI": "memory:", "RECIPE": RECIPES["double-submit"]})
        yield port, lambda: json.loads(get(app).body)["requestsInFlight"] == 2
    app.stop()


@pytest.mark.parametrize("query", ["", "idempotency_key=KEY"], ids=["keyless", "with a key"])
@pytest.mark.parametrize("slow", ["order", "receipt"])
def test_a_double_click_orders_once_and_shows_the_page_of_a_single_click(shop, browser, tally, key, slow, query):
    """While the receipt is slow, the browser has already stored the order's cookies, and sends them with the second click."""
    port, has_waiter = shop
    tally.open("receipt" if slow == "order" else "order")
    browser.open(f"http://127.0.0.1:{port}/?{query.replace('KEY', key)}")
    browser.click_at(*BUTTON, 1)
    wait_until(lambda: tally.count(f"/{slow}") == 1, what="the first click")
    browser.click_at(*BUTTON, 2)
    wait_until(lambda: has_waiter() or tally.count(f"/{slow}") == 2, what="the second click")
    tally.open(slow)
    browser.wait("document.querySelector('h1')")
    assert (browser.text("h1"), tally.count("/order")) == ("Thank you: 0 in the cart", 1)
