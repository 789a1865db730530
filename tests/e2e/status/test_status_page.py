"""The status page for people, in a real browser."""
import datetime
import re
import threading
import time

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.page import rows, verdict
from harness.status import LOCATION, status
from harness.stores import line_to, own_server, store_line
from harness.tokens import Signer, pay, publish
from harness.wait import wait_until

WIDE, PHONE = 1280, 360
ATTENTION = "Requests are guarded, but something needs your attention"


@pytest.fixture
def page(guarded, browser):
    """A gateway, and its page in the browser."""

    def start(extra="", width=WIDE, scheme="light", server=LOCATION, **parts):
        gateway = guarded(extra, server, **parts)
        browser.look(width, scheme=scheme)
        browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
        return gateway

    return start


@pytest.fixture
def load():
    """Clients that send a request and its retry, until the test ends."""
    over = threading.Event()
    threads = []

    def start(gateway):
        def run():
            n = 0
            while not over.wait(0.01):
                n += 1
                request(gateway, "/a", f"load-{n}")
                request(gateway, "/a", f"load-{n}")

        threads.append(threading.Thread(target=run, daemon=True))
        threads[-1].start()

    yield start
    over.set()
    for thread in threads:
        thread.join(30)


def cell(browser, column):
    """Of the first guarded route."""
    return next((row.get(column) for row in rows(browser, "routes")), None)


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("width", [WIDE, PHONE])
@pytest.mark.release
def test_numbers_and_plots_move_under_load_on_every_screen(page, own_store, browser, load, tmp_path, width, scheme):
    gateway = page(width=width, scheme=scheme, **own_store)
    browser.wait("document.getElementById('state').className === 'good'")
    request(gateway, "/a?rst=1", "doubt")  # for the table of keys
    load(gateway)
    wait_until(lambda: int((cell(browser, "replayed") or "0").replace(",", "")) > 0)
    first = cell(browser, "replayed")
    wait_until(lambda: cell(browser, "replayed") != first)
    browser.wait("document.querySelector('#keys tbody tr')")
    assert cell(browser, "route") == "/"
    assert browser.value("document.getElementById('instance').innerText") == "{version} on {instance}".format(**status(gateway))
    assert browser.value("document.querySelector('#stores h2').innerText") == "Store memory"
    for figure in ("requests", "latency", "load"):  # a line of more than one point, within its frame
        browser.wait(f"[...document.querySelectorAll('#{figure} path')].some(path => path.getAttribute('d').includes('L'))")
        assert browser.value(f"""[...document.querySelectorAll('#{figure} path')].every(path =>
            !path.getAttribute('d').includes('NaN') && path.getBBox().y >= 0 && path.getBBox().height <= 100)""")
    assert browser.value("document.documentElement.scrollWidth") == width, "the page is wider than the screen"
    assert browser.value("[...document.querySelectorAll('.table')].every(each => each.scrollWidth <= each.clientWidth)")
    ink, back = browser.value("['color', 'backgroundColor'].map(name => getComputedStyle(document.body)[name])")
    assert (brightness(ink) < brightness(back)) == (scheme == "light") and contrast(ink, back) > 7
    browser.screenshot(tmp_path / "page.png")
    assert browser.complaints == []


def brightness(colour):
    """Relative luminance, as WCAG has it."""
    parts = [int(part) / 255 for part in colour[colour.index("(") + 1:-1].split(",")[:3]]
    linear = [part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts]
    return 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2]


def contrast(one, other):
    bright, dark = sorted([brightness(one), brightness(other)], reverse=True)
    return (bright + 0.05) / (dark + 0.05)


def lines(browser):
    """Of the plot of requests, with the number at its top."""
    return browser.value("[document.querySelectorAll('#requests path').length, document.querySelector('#requests .y :last-child')?.innerText]")


@pytest.mark.release
def test_a_click_on_a_name_shows_its_line_alone(page, browser, load):
    gateway = page()
    load(gateway)
    wait_until(lambda: lines(browser)[0] == 2 and int(lines(browser)[1]) >= 5, what="many requests")
    request(gateway, "/a?rst=1", "doubt")  # so few that their line lies on the ground
    browser.wait("document.querySelector('#requests [value=\"in doubt\"]')")
    browser.click('#requests [value="in doubt"]')
    assert lines(browser)[0] == 1 and float(lines(browser)[1]) <= 2
    shown = browser.text('#requests [value="replayed"]')
    wait_until(lambda: browser.text('#requests [value="replayed"]') != shown, what="the next numbers")
    assert lines(browser)[0] == 1
    browser.click('#requests [value="in doubt"]')
    assert lines(browser)[0] == 3 and int(lines(browser)[1]) >= 5
    assert browser.complaints == []


@pytest.mark.release
def test_what_somebody_copies_from_a_table_stays_selected(page, own_store, browser, load):
    gateway = page(**own_store)
    load(gateway)
    request(gateway, "/a?rst=1", "doubt")
    browser.wait("document.querySelector('#keys td.id')")
    for count in (1, 2):
        browser.click("#keys td.id code", count)
    selected = browser.value("getSelection().toString()")
    assert selected.strip() and selected.strip() in browser.text("#keys")
    first = cell(browser, "replayed")
    wait_until(lambda: cell(browser, "replayed") != first, what="the next numbers")
    assert browser.value("getSelection().toString()") == selected
    request(gateway, "/a?rst=1", "another")
    wait_until(lambda: len(rows(browser, "keys")) == 2, 30, "the new key")
    assert browser.value("getSelection().toString()") == selected


@pytest.mark.release
def test_a_doubt_after_a_kill_has_its_time_of_sending_and_its_request_id(page, own_store, browser, tally, key, tmp_path):
    gateway = page('idempotency_lease 3s; idempotency_label "$idempotency_client_key POST $uri";', workers=1, **own_store)
    with Http1(gateway.port) as client:
        before = time.time()
        client.send("/a?gate=g", key, headers=[("X-Request-Id", "request-17")])
        wait_until(lambda: tally.count("/a"))
        after = time.time()
        settle(3)  # The lease is renewed meanwhile.
        gateway.kill_worker(gateway.workers()[0])
    wait_until(lambda: rows(browser, "keys"), 30)
    (row,) = rows(browser, "keys")
    assert row["request id"] == "request-17"
    assert before - 1 <= datetime.datetime.fromisoformat(row["sent (UTC)"] + "Z").timestamp() <= after
    assert browser.value("at('keys').scrollWidth <= at('keys').clientWidth")
    browser.screenshot(tmp_path / "page.png")


@pytest.mark.release
def test_a_key_file_that_hides_labels_hides_request_ids_too(page, browser, tmp_path, key):
    (tmp_path / "key").write_text("ab" * 32 + "\nencrypt-labels\n")
    gateway = page(http=f"{store_line()[:-1]} key_file={tmp_path / 'key'};")
    request(gateway, "/a?rst=1", key, headers=[("X-Request-Id", "request-17")])
    wait_until(lambda: rows(browser, "keys"), 30)
    assert "request-17" not in str(status(gateway))


@pytest.mark.release
def test_running_and_doubtful_keys_are_listed(page, own_store, browser, tally, key):
    gateway = page("idempotency_lease 30s;", **own_store)
    request(gateway, "/a?rst=1", key)
    with Http1(gateway.port) as client:
        client.send("/b?gate=g", key + "-running")
        wait_until(lambda: len(rows(browser, "keys")) == len(rows(browser, "running")) == 1)
        assert rows(browser, "keys")[0]["id"] != rows(browser, "running")[0]["id"]
        tally.open("g")
        assert client.read().status == 200
    wait_until(lambda: not rows(browser, "running") and len(rows(browser, "keys")) == 1)


@pytest.mark.release
def test_names_and_labels_are_text_and_nothing_else(page, own_store, browser, tally, key):
    name = "<img src=x onerror=alert(1)><script>alert(2)</script>"
    gateway = page("idempotency_label $http_x_label;", server=LOCATION + f'location "/{name}" {{ idempotency keys; }}', **own_store)
    request(gateway, "/a", key)
    request(gateway, "/a?rst=1", key + "-lost", headers=[("X-Label", f"{name}заказ\u200c\u202e\u2028{key}".encode().decode("latin-1"))])
    wait_until(lambda: cell(browser, "executed") == "1")
    assert rows(browser, "routes")[1]["route"] == "/" + name
    browser.wait("document.querySelector('#keys td.name')")
    assert browser.text("#keys td.name") == f"{name}заказ\u200c??{key}"
    assert browser.value("document.querySelectorAll('main img, main script').length") == 0
    assert browser.complaints == []


@pytest.mark.release
def test_when_nginx_does_not_answer_the_page_is_red_and_recovers(page, browser):
    gateway = page(workers=1)
    browser.wait("document.getElementById('state').className === 'good'")
    gateway.stop()
    browser.wait("document.getElementById('state').className === 'bad'")
    assert "Cannot load the status" in verdict(browser)[1] and browser.value("document.title.startsWith('✗')")
    gateway.start()
    browser.wait("document.getElementById('state').className === 'good'")
    assert not browser.value("document.title.startsWith('✗')")


@pytest.mark.release
def test_when_access_is_withdrawn_the_page_is_red(page, browser):
    gateway = page()
    browser.wait("document.getElementById('state').className === 'good'")
    gateway.parts["server"] = gateway.parts["server"].replace("location /idem/ {", "location /idem/ { deny all;")
    assert gateway.reload() == "reloaded"
    browser.wait("document.getElementById('state').innerText.includes('403')")
    assert verdict(browser)[0] == "bad"


@pytest.mark.release
def test_a_store_that_is_down_is_red(page, browser):
    page(http="idempotency_store keys redis://127.0.0.1:1 timeout=200ms;")
    browser.wait("document.querySelector('#stores .box.bad .badge.bad')")
    assert "down" in browser.text("#stores .badge") and verdict(browser)[:2] == ["bad", "Requests are refused: the store is down"]


@pytest.mark.server_only
@pytest.mark.release
def test_a_store_is_red_during_its_outage(page, browser):
    server = own_server()
    try:
        page(http=line_to(server), workers=1)
        browser.wait("document.querySelector('#stores .badge.good')")
        server.kill()
        browser.wait("document.querySelector('#stores .badge.bad')")
        server.start()
        browser.wait("document.querySelector('#stores .badge.good')")
    finally:
        server.stop()


@pytest.mark.sized_only
@pytest.mark.release
def test_a_store_that_fills_is_red(page, browser):
    gateway = page("idempotency_ttl 1h;", http=store_line(size="4m", exact=True), workers=1)
    browser.wait("document.querySelector('#stores .badge.good')")
    with Http1(gateway.port) as client:
        for n in range(20000):
            client.send("/fill?keep=1&len=9000", f"fill-{n}")
            if client.read().status == 503:
                break
    assert status(gateway)["stores"][0]["full"]
    browser.wait("document.querySelector('#stores .badge.bad')?.innerText.includes('full')")
    wait_until(lambda: verdict(browser)[:2] == ["bad", "New requests are refused: the store is full"])


@pytest.mark.sized_only
@pytest.mark.release
def test_a_store_that_will_soon_be_full_is_red(page, browser):
    gateway = page(http=store_line(size="8m", exact=True), workers=1)
    browser.wait("document.querySelector('#stores .badge.good')")
    with Http1(gateway.port) as client:
        for n in range(20000):
            client.send("/fill?keep=1&len=9000", f"fill-{n}")
            assert client.read().status == 200
            if n % 8 == 0 and (room := status(gateway)["stores"][0]["bytes"])["used"] > 0.91 * room["limit"]:
                break
    browser.wait("document.querySelector('#stores .badge.bad')")
    assert verdict(browser)[0] == "bad" and "The store is nearly full." in verdict(browser) and browser.text("#stores .badge") == "nearly full"


@pytest.mark.redis_only
@pytest.mark.release
def test_a_server_that_will_soon_be_full_is_red(page, browser):
    server = own_server("--maxmemory", "100mb")
    try:
        page(http=line_to(server), workers=1)
        browser.wait("document.querySelector('#stores .badge.good')")
        server.cli("SETRANGE", "others", str(20 << 20), "x")  # much more than a connection takes
        server.cli("CONFIG", "SET", "maxmemory", str(int(server.info("used_memory")) * 100 // 95))
        browser.wait("document.querySelector('#stores .badge.bad')")
        assert browser.text("#stores .badge") == "nearly full" and "The store is nearly full." in verdict(browser)
        server.cli("CONFIG", "SET", "maxmemory", "100mb")
        browser.wait("document.querySelector('#stores .badge.good')")
    finally:
        server.stop()


@pytest.mark.release
def test_a_store_that_is_too_small_is_amber_and_names_a_size(page, browser):
    gateway = page(http=store_line(size="16m"), workers=1)
    for n in range(400):
        if status(gateway)["stores"][0]["capacity"]["advice"]:
            break
        request(gateway, "/a?len=30000", f"fill-{n}")
        settle(0.02)
    browser.wait("document.querySelector('#stores .note.doubt')")
    assert verdict(browser)[:3] == ["doubt", ATTENTION, "The store is too small."]
    assert re.search(r'needs \d+ GB, and may be full in \d+ s\..* set "size=\d+g"', browser.text("#stores .note"))


@pytest.mark.redis_only
@pytest.mark.release
def test_an_evicting_server_is_amber_and_lost_keys_are_red(page, browser, key):
    server = own_server("--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru")
    try:
        assert request(page(http=line_to(server, timeout="5s"), workers=1), "/a", key).status == 200
        browser.wait("document.querySelector('#stores .note.doubt')?.innerText.includes('Set its maxmemory-policy')")
        assert verdict(browser)[:3] == ["doubt", ATTENTION, "The store may evict keys."]
        server.cli("FLUSHALL")
        browser.wait("document.querySelector('#stores .note.bad')?.innerText.includes('lost data')")
        assert verdict(browser)[:3] == ["bad", ATTENTION, "The store may have lost keys."] and browser.complaints == []
    finally:
        server.stop()


@pytest.mark.release
def test_it_is_one_answer_that_loads_nothing_from_elsewhere(page, browser):
    gateway = page()
    browser.wait("document.getElementById('state').className === 'good'")
    names = browser.value("performance.getEntriesByType('resource').map(each => each.name)")
    assert set(names) == {f"http://127.0.0.1:{gateway.port}/idem/"}
    browser.value("document.body.append(Object.assign(document.createElement('script'), {textContent: 'window.broke = 1'}))")
    assert browser.value("window.broke") is None


@pytest.mark.release
def test_an_unknown_outcome_is_amber_and_has_a_date(page, browser, key, own_store):
    request(page(**own_store), "/a?rst=1", key)
    browser.wait("document.querySelector('#state.doubt')?.innerText.includes('is unknown')")
    assert 0 <= browser.value(r"Date.now() - new Date(at('keys').innerText.match(/\d{4}-\S+ \S+/) + 'Z')") < 30000


@pytest.mark.parametrize("width", [WIDE, PHONE])
@pytest.mark.release
def test_the_page_names_the_loaded_keys_and_a_missing_one(page, browser, tmp_path, width):
    keys = publish(tmp_path / "jwks.json", Signer(kid="current").jwk, {**Signer(kid="odd").jwk, "use": "sign"})
    (tmp_path / "key").write_text("ab" * 32)
    gateway = page(f"idempotency_token {keys};", width, http=f"{store_line()[:-1]} key_file={tmp_path / 'key'};")
    wait_until(lambda: verdict(browser)[0] == "good", what="the first answer")
    text = browser.value("document.getElementById('secrets').innerText")
    (encryption,) = status(gateway)["stores"][0]["encryption_keys"]
    assert all(word in text for word in (str(keys), "current", "EC P-256", "odd", 'unknown "use"', encryption["name"]))
    for _ in range(3):
        pay(gateway, "k", Signer(kid="new").token())
    wait_until(lambda: verdict(browser)[0] == "bad", what="the alarm")
    assert "signing key" in verdict(browser)[2] and "fetch" in browser.value("document.getElementById('key-notes').innerText")
    assert browser.value("document.documentElement.scrollWidth <= innerWidth") and browser.complaints == []


@pytest.mark.parametrize("width", [WIDE, PHONE])
@pytest.mark.release
def test_the_page_shows_each_route_and_the_worst_warning_first(page, browser, tmp_path, width):
    request(page("idempotency_scope $host$http_a required; idempotency_window 10s;", width), "/a", "k", headers=[("A", "ann")])
    wait_until(lambda: browser.value("[...document.querySelectorAll('#routes td')].map(cell => cell.textContent)") == ["/", "1", "0"])
    assert re.search("scope-never-empty.*leak.*host.*option-ignored", browser.text("#warnings"), re.S)
    assert browser.value("document.documentElement.scrollWidth") == width
    browser.screenshot(tmp_path / "page.png")
