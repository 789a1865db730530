"""The recipes of docs/guides/clients.md, in a real browser."""
import pathlib
import socket

import pytest

from harness.client import request
from harness.gateway import open_files
from harness.manual import find_recipe, read
from harness.ports import free_port
from harness.recipes import serve_lines
from harness.stores import store_line
from harness.wait import wait_until

USER = '{"user": {"id": 7}}'
CORS = read("examples/callers/origins.conf")


@pytest.fixture
def shop(nginx, tally, browser):
    """Opens a page of the shop. Returns the address of the API that the recipe guards."""

    def start(recipe):
        page, api = free_port(), free_port()
        for old, new in (("https://shop.example", f"http://127.0.0.1:{page}"), (" 8081;", f" 127.0.0.1:{api};"), (":9000;", f":{tally.port};")):
            recipe = recipe.replace(old, new)
        # The shop's only page also serves as the route for the current user.
        recipe = recipe.replace("location / {", f"location = /api/me {{ proxy_pass http://127.0.0.1:{page}; }} location / {{")
        nginx(f"listen 127.0.0.1:{page}; default_type text/html; add_header Set-Cookie sid=alice; return 200 '{USER}';", http=store_line() + recipe)
        browser.open(f"http://127.0.0.1:{page}/")
        return f"http://127.0.0.1:{api}"

    return start


@pytest.fixture
def served_shop(nginx, serve, browser, tmp_path):
    """The same for a recipe for idem.conf."""

    def start(name, more=""):
        page = free_port()
        nginx(f"listen 127.0.0.1:{page}; default_type text/html; add_header Set-Cookie sid=alice; return 200 shop;")
        lines = find_recipe("text", name).replace("https://shop.example", f"http://127.0.0.1:{page}")
        browser.open(f"http://127.0.0.1:{page}/")
        return f"http://127.0.0.1:{serve_lines(serve, tmp_path, lines.replace('/orders', '/a') + more).port}"

    return start


@pytest.mark.parametrize("host", ["gateway", "module"])
@pytest.mark.release
def test_a_page_on_another_origin_reads_answers_replays_and_refusals(shop, served_shop, browser, tally, host):
    api = shop(CORS) if host == "module" else served_shop("cors", "caller shared\n")
    own = "h=Access-Control-Allow-Origin:*&h=Access-Control-Allow-Credentials:true"
    for key, (script, cookies) in enumerate((("", "omit"), (own, "omit"), ("", "include"), (own, "include"))):
        browser.value(f"""window.seen = []; (async () => {{ for (const body of "112") seen.push(
            await fetch("{api}/a?h=Access-Control-Allow-Headers:Idempotency-Key&{script}", {{method: "POST", body, credentials: "{cookies}", headers: {{"Idempotency-Key": "{key}"}}}})
                .then(answer => answer.headers.get("Idempotent-Replayed") ?? answer.status, String)); }})()""")
        browser.wait("seen.length === 3")
        assert browser.value("seen") == [200, "true", 422], browser.complaints
    assert [sent for sent in tally.requests if sent.method == "POST"][-1].header("Cookie") == ["sid=alice"]


@pytest.mark.parametrize("query,field", [("&idempotency_key=k", ""), ("", "<input type=hidden name=idempotency_key value=k>")])
@pytest.mark.release
def test_a_person_whose_second_click_is_refused_gets_a_page(served_shop, browser, tally, query, field):
    api = served_shop("form-key")
    browser.value(f"""document.body.innerHTML = '<form method=post action="{api}/a?nobody=204{query}">{field}<input name=n></form>'""")
    browser.value("document.forms[0].submit()")
    wait_until(lambda: tally.count("/a"))
    browser.value("document.forms[0].n.value = 2; document.forms[0].submit()")
    browser.wait("document.querySelector('h1')")
    assert browser.text("h1") == "This form was already sent" and tally.count("/a") == 1


@pytest.mark.release
def test_the_browser_of_the_tests_does_not_watch_network_devices(shop, browser):
    shop(CORS)
    sockets = [line.split() for line in pathlib.Path("/proc/net/netlink").read_text().splitlines()[1:]]
    watching = {f"socket:[{fields[9]}]" for fields in sockets if fields[1] == str(socket.NETLINK_ROUTE)}
    assert not watching.intersection(link for pid in browser.processes() for link in open_files(pid).values())


def test_programs_still_get_json(guarded):
    gateway = guarded()
    for accept in ("*/*", "application/json, text/html", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"):
        assert request(gateway, "/a", headers=[("Accept", accept)]).get("Content-Type") == "application/problem+json"
