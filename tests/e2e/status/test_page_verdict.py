"""The status page says first whether requests are guarded, and speaks of routes and of the client's key."""
import re
import signal

import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.page import rows, verdict
from harness.ports import free_ports
from harness.status import LOCATION, status
from harness.wait import wait_until

ALICE = [("Authorization", "Bearer alice")]
NGINX_WORDS = r"\b_\b|[Ss]tore keys|\bserver\b|bypass|\blease|nginx"


@pytest.fixture
def shop(serve, browser):
    """Starts "idem serve" with two routes, and opens its page."""

    def start(*words, charges="", refunds=""):
        port, = free_ports(1)
        served = serve("--status", f"127.0.0.1:{port}", "--route", f"POST /charges {charges}",
                       "--route", f"POST /users/{{id}}/refunds {refunds}", *words, scope=None).ready()
        browser.open(f"http://127.0.0.1:{port}/")
        browser.wait("at('state').className")
        return served

    return start


def pay(served, key, target="/charges", times=1):
    return [request(served, target, key, headers=ALICE) for _ in range(times)][-1]


@pytest.mark.release
def test_a_dry_run_is_not_green_and_replays_nothing(shop, browser, tally):
    served = shop("--observe")
    assert verdict(browser)[:2] == ["doubt", "Requests are not guarded: this is a dry run"]
    pay(served, "order-1", times=18)
    wait_until(lambda: rows(browser, "observed")[0] == {"route": "POST /charges", "first tries": "1", "retries that ran again": "17"})
    assert tally.count("/charges") == 18 and "retries run twice: 17 " in verdict(browser)[2]
    assert "retries that ran again" in browser.text("#requests")
    assert not re.search("replayed|" + NGINX_WORDS, browser.text("body")) and browser.complaints == []


@pytest.mark.release
def test_each_line_is_one_route(shop, browser):
    served = shop("--guard", "/carts/", "--route", "PUT,PATCH,DELETE /users/{id}/refunds", charges="contract=double-submit")
    assert "Idem guards 4 routes." in verdict(browser)[2]
    pay(served, "order-1")
    request(served, "/charges", "order-2", method="PUT", headers=ALICE)
    pay(served, "order-3", "/carts")
    pay(served, "order-4", "/carts/7")
    wait_until(lambda: {row["route"]: row["executed"] for row in rows(browser, "routes")} == {
        "/carts and /carts/": "2", "POST /charges": "2", "POST /users/{id}/refunds": "0", "PUT,PATCH,DELETE /users/{id}/refunds": "0"})
    assert browser.complaints == []


@pytest.mark.release
def test_a_guard_is_green_and_has_no_empty_charts(shop, browser):
    served = shop()
    assert verdict(browser) == ["good", "Requests are guarded", "Idem guards 2 routes. No request has arrived since the last reload."]
    assert browser.value("at('plots').hidden")
    pay(served, "order-1", times=3)
    wait_until(lambda: rows(browser, "routes") == [{"route": "POST /charges", "executed": "1", "replayed": "2"},
                                                   {"route": "POST /users/{id}/refunds", "executed": "0", "replayed": "0"}])
    assert verdict(browser)[0] == "good" and "2 retries got a recorded response" in verdict(browser)[2]
    assert not browser.value("at('plots').hidden") and not re.search(NGINX_WORDS, browser.text("body"))

    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: rows(browser, "routes")[0]["executed"] == "0", what="the reload")
    assert "Since the start: executed 1, replayed 2." in browser.text("body")


@pytest.mark.release
def test_requests_without_a_key_are_told_from_those_that_need_none(guarded, browser):
    gateway = guarded("idempotency_required off;", LOCATION)
    browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
    request(gateway, "/a", None, method="GET")
    wait_until(lambda: rows(browser, "routes") and rows(browser, "routes")[0].get("other requests") == "1")
    assert verdict(browser)[:2] == ["good", "Requests are guarded"]
    request(gateway, "/a", None)
    wait_until(lambda: rows(browser, "routes")[0].get("passed without a key") == "1")
    assert verdict(browser)[:2] == ["doubt", "Only requests with a key are guarded"]
    route, = status(gateway)["routes"]
    assert (route["requests"]["bypass"], route["keyless"]) == (2, 1)


@pytest.mark.parametrize("words, table, prefix", [((), "routes", ""), (("--observe",), "observed", "would be ")])
@pytest.mark.release
def test_a_failed_whoami_is_not_blamed_on_the_client(shop, browser, key, words, table, prefix):
    served = shop("--caller", "whoami /me?status=500 /id", *words)
    request(served, "/charges", None, headers=ALICE)
    for _ in range(2):
        request(served, "/charges", key, headers=ALICE)
    wait_until(lambda: rows(browser, table)[0].get(prefix + "refused: whoami failed") == "2")
    assert rows(browser, table)[0][prefix + "refused: no key or login"] == "1"


@pytest.mark.release
def test_one_observed_location_makes_the_guard_partial(guarded, browser):
    gateway = guarded("", LOCATION + "location /new { idempotency keys observe; }")
    browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
    browser.wait("at('state').className")
    assert verdict(browser) == ["doubt", "Requests are partly guarded", "Idem only observes 1 of 2 routes, so retries run twice."]
    assert [[row["route"] for row in rows(browser, table)] for table in ("routes", "observed")] == [["/"], ["/new"]]


@pytest.mark.parametrize("words, headline, answer", [
    ([], "Requests are refused: the store is down", 503),
    (["--set", "store_error=pass"], "Requests are not guarded: the store is down", 200),
    (["--observe"], "Requests are not guarded: this is a dry run", 200),
], ids=["refused", "passed", "observed"])
@pytest.mark.release
def test_an_outage_says_what_happens_to_requests(shop, browser, words, headline, answer):
    served = shop("--store", f"redis://127.0.0.1:{free_ports(1)[0]}", *words)
    assert pay(served, "order-1").status == answer
    wait_until(lambda: verdict(browser)[:2] == ["bad", headline])
    assert "store is down" in browser.text("#state")


@pytest.mark.release
def test_a_doubt_shows_the_clients_key_and_an_id_that_resolves_it(shop, browser, tally, key):
    served = shop()
    pay(served, key, "/charges?drop=1")
    doubt, = wait_until(lambda: rows(browser, "keys"))
    assert (doubt["key"], doubt["request"]) == (key, "POST /charges") and verdict(browser)[0] == "doubt"
    assert not re.search(NGINX_WORDS, browser.text("body"))

    browser.click("#keys td.id code")
    command = browser.text("#by-command code").replace("ID", browser.value("getSelection().toString()")).split()
    assert idem(*command[1:], "--yes", env={"IDEM_STORE_URI": f"lmdb:{served.directory}/keys"}) == "resolved\n"
    browser.wait("at('doubts').hidden", 20)
    pay(served, key, "/charges?drop=1")
    assert tally.count("/charges") == 2


@pytest.mark.release
def test_a_running_request_shows_the_clients_key(shop, browser, tally, key):
    with Http1(shop().port) as client:
        client.send("/charges?gate=bank", key, headers=ALICE)
        running, = wait_until(lambda: rows(browser, "running"))
        tally.open("bank")
        assert (running["key"], client.read().status) == (key, 200)


@pytest.mark.parametrize("label, is_shown", [('""', False), ("$uri", False), ('"$idempotency_client_key $uri"', True)])
def test_a_key_in_the_request_id_is_shown_only_if_the_label_shows_it(guarded, key, label, is_shown):
    gateway = guarded(f"idempotency_key $http_x_request_id; idempotency_label {label};", LOCATION)
    request(gateway, "/a?rst=1", headers=[("X-Request-Id", key)])
    doubt, = wait_until(lambda: status(gateway)["stores"][0]["keys"]["list"])
    assert (doubt.get("request_id") == key, key in str(doubt)) == (is_shown, is_shown)


def test_a_key_that_the_label_masks_is_not_shown(guarded):
    secret = "9f86d081884c7d659a2feaa0c55ad015"
    gateway = guarded("idempotency_label $uri;", LOCATION + f"location = /hooks/{secret}/old {{ idempotency keys; }}")
    request(gateway, f"/hooks/{secret}?rst=1", secret)
    doubt, = wait_until(lambda: status(gateway)["stores"][0]["keys"]["list"])
    assert doubt["label"] == "/hooks/***" and "client_key" not in doubt
