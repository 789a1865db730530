"""An operator resolves keys on the page of the admin listener, in a real browser."""
import json
import re
import zipfile
from xml.etree import ElementTree

import pytest

from harness.admin import TOKEN, Admin, admin_location
from harness.client import request
from harness.outcomes import problem
from harness.status import LOCATION
from harness.stores import line_to, own_server
from harness.wait import wait_until

RESET, BUSY = '[data-cause="reset"]', '[data-cause="status-503"]'
MARKUP = "<img/src=x/onerror=alert(1)>"


def pay(gateway, key, script="status=201", caller="alice"):
    return request(gateway, f"/charges?{script}", key, headers=[("Authorization", f"Bearer {caller}"), ("X-Request-Id", f"{caller}/{key}")])


@pytest.fixture
def gateway(guarded, browser, tmp_path):
    """Has 12 doubts after a 503 and 2 after a reset. The browser asks for the token."""
    started = guarded('idempotency_label "$idempotency_client_key POST $uri"; idempotency_fingerprint $uri; idempotency_request_ids keep;',
                      LOCATION + admin_location(tmp_path))
    for number in range(12):
        pay(started, f"busy-{number}", "status=503")
    for key in ("order-7", MARKUP):
        pay(started, key, "rst=1")
    browser.look(1280)
    browser.open(f"http://127.0.0.1:{started.port}/admin/")
    return started


def enter_token(browser, token):
    browser.wait("!at('login').hidden")
    browser.fill("#login input", token)
    browser.fill("[name=who]", "support")
    browser.click("#login button")


def sign_in(browser, token=TOKEN, count=14):
    enter_token(browser, token)
    browser.wait(f"at('doubts').hidden && document.querySelectorAll('.group').length === 2 && at('state').innerText.includes('{count}')"
                 if token == TOKEN else "at('state').innerText.includes('refused')", 30)


def confirm(browser, place="result"):
    browser.fill("[name=why]", "ticket 42")
    browser.click("[name=confirm]")
    browser.wait(f"!at('{place}').hidden && !at('decide').elements.confirm.disabled && !admin.loading")
    return browser.text(f"#{place}")


def refresh(browser):
    browser.click("#refresh")
    browser.wait("!at('refresh').disabled")


def copy_into_search(browser, what):
    browser.click(f'[title="Copy the {what}"]')
    browser.fill("#search [name=key]", "")
    browser.ask("Input.dispatchKeyEvent", type="keyDown", commands=["paste"])
    return browser.value("document.activeElement.value")


def renew_doubt(gateway, key):
    """Somebody else releases the key, and its retry ends in a new doubt."""
    admin = Admin(gateway)
    assert admin.release(admin.find(key, scope="Bearer alice")).status == 204
    pay(gateway, key, "status=503")


@pytest.mark.release
def test_doubts_are_grouped_by_cause_and_only_the_token_lets_them_be_resolved(gateway, browser, tmp_path):
    sign_in(browser, "wrong")
    assert "order-7" not in browser.value("document.body.textContent")
    browser.screenshot(tmp_path / "login.png", whole=False)
    sign_in(browser)
    assert browser.text(f"{BUSY} h3").strip() == "status-503 12 keys"
    assert re.search("What to do now.*may still be running.*It ran.It did not run.*To prevent it.*Retry-After", browser.text("#resolve"), re.S)
    assert MARKUP in browser.text(RESET) and browser.value("document.querySelectorAll('img').length") == 0
    for width, scheme in ((360, "dark"), (900, "dark"), (1280, "light")):
        browser.look(width, scheme=scheme)
        browser.screenshot(tmp_path / f"groups-{width}.png", whole=False)
        assert browser.value("document.documentElement.scrollWidth") == width
        assert browser.value("[...document.querySelectorAll('.group .table')].every(table => table.scrollWidth === table.clientWidth)")
    for number in range(12, 52):
        pay(gateway, f"busy-{number}", "status=503")
    refresh(browser)
    browser.click("#select-all")
    assert browser.text("#selected") == "54 keys selected, 2 not shown"
    browser.click(f"{BUSY} .more")
    assert browser.text(BUSY).count("POST /charges") == 52
    assert [complaint for complaint in browser.complaints if "401" not in complaint] == []

    browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
    browser.wait("at('causes').innerText.includes('Retry-After')")
    browser.screenshot(tmp_path / "public.png", whole=False)
    assert not re.search("It did not run", browser.text("body"))


@pytest.mark.release
def test_a_key_is_found_copied_and_given_its_response(gateway, browser, tally, tmp_path):
    sign_in(browser)
    for text, count in (("busy-1", 1), ("127.0.0.1", 14), ("127.0.0", 0)):
        browser.fill("#search [name=key]", text)
        assert browser.text("#groups").count("POST /charges") == count
    browser.fill("#search [name=key]", "order-7")
    assert browser.text("#groups").count("POST /charges") == 1
    assert [copy_into_search(browser, what) for what in ("key", "request id")] == ["order-7", "alice/order-7"]
    pasted = copy_into_search(browser, "Idem id")
    assert f"key {pasted} is in doubt" in gateway.log()

    browser.click(".record")
    browser.fill("[name=body]", '{"id":"ch_1"')
    assert "the body is not" in confirm(browser, "decision-error")
    browser.screenshot(tmp_path / "record.png", whole=False)
    browser.fill("[name=body]", '{"id":"ch_ü"}')
    assert confirm(browser).startswith("Recorded.")
    retry = pay(gateway, "order-7")
    assert (retry.status, retry.replayed, retry.get("Content-Type"), json.loads(retry.body)) == (201, True, "application/json", {"id": "ch_ü"})
    assert tally.count() == 14 and re.search(f"key {pasted} .*support.*ticket 42", gateway.log())

    for key, scope, told in (("order-7", "Bearer alice", "done, status 201"), ("order-7", "Bearer bob", "no such key"), (pasted, "", "done, status 201")):
        browser.fill("#search [name=key]", key)
        browser.fill("#search [name=scope]", scope)
        browser.click("#search button")
        browser.wait(f"at('resolve').innerText.includes('{told}')")


def find(browser, text):
    browser.fill("#search [name=key]", text)
    browser.click("#search button")
    browser.wait("admin.found || !at('result').hidden")
    return browser.text("#groups").count("POST /charges")


@pytest.mark.release
def test_find_asks_the_store_but_adds_nothing_to_the_list(gateway, browser):
    sign_in(browser)
    pay(gateway, "late", "rst=1")
    pay(gateway, "order-7", "rst=1", "bob")
    for text, count in (("late", 1), ("order-7", 2)):
        assert find(browser, text) == count and browser.text("#result") == "In doubt only since the list was read: 1 key."
    assert find(browser, "never") == 0 and browser.text("#result").startswith("No key in doubt matches")
    browser.fill("#search [name=key]", "")
    browser.click("#select-all")
    assert browser.text("#selected") == "14 keys selected"


@pytest.mark.release
def test_an_id_is_found_as_the_table_shortens_it(gateway, browser):
    request(gateway, "/charges?rst=1", "long", headers=[("X-Request-Id", "5f0c2a9e-77d1-4c3b-9a55-0d1e2f3a4b5c")])
    request(gateway, "/charges?rst=1", "named", headers=[("X-Request-Id", "order-10012")])
    request(gateway, "/charges?rst=1", "numbered", headers=[("X-Request-Id", "20260301000000012")])
    pay(gateway, "a", "rst=1", "customer")
    pay(gateway, "ab", "rst=1", "customer")
    sign_in(browser, count=19)
    for text, count in (("5f0c2a9e-7", 1), ("5f0c2a9e-7…", 1), ("5f0c2a9e", 1), ("5f0c", 0), ("customer/a", 1), ("order-10012", 1),
                        ("order-1001", 0), ("order-1001…", 1), ("order-1001...", 1), ("…order-1001", 0), ("20260301", 0)):
        browser.fill("#search [name=key]", text)
        assert browser.text("#groups").count("POST /charges") == count, text


@pytest.mark.release
def test_a_key_cannot_change_the_direction_of_text_and_its_dialog_says_when_it_was_sent(gateway, browser, tmp_path):
    sign_in(browser)
    browser.value("Object.assign(admin.keys[0], {client_key: 'заказ-\\u202e1', label: 'заказ-\\u202e1 POST /charges', sent_at: '2026-03-01T14:05:09Z'})")
    browser.fill("#search [name=key]", "заказ-\u202e1")
    assert "заказ-?1" in browser.text("#groups") and "\u202e" not in browser.value("at('groups').innerHTML")
    assert copy_into_search(browser, "key") == "заказ-\u202e1"
    assert "sent 2026-03-01 14:05:09" in browser.text("#groups")
    browser.click(".release")
    assert "sent 2026-03-01 14:05:09 UTC" in browser.text("#decision-keys")
    browser.screenshot(tmp_path / "dialog.png", whole=False)


@pytest.mark.server_only
@pytest.mark.release
def test_a_store_that_is_down_is_not_said_to_have_no_doubts(guarded, browser, tmp_path):
    server = own_server()
    try:
        gateway = guarded("", LOCATION + admin_location(tmp_path), http=line_to(server), workers=1)
        browser.open(f"http://127.0.0.1:{gateway.port}/admin/")
        enter_token(browser, TOKEN)
        browser.wait("at('groups').innerText === 'None found.'", 30)
        server.kill()
        browser.wait("at('groups').innerText.includes('cannot be read')", 30)
        refresh(browser)
        assert "cannot be read" in browser.text("#groups")
        server.start()
        browser.wait("document.querySelector('#stores .badge.good')", 30)
        assert "cannot be read" in browser.text("#groups")
        refresh(browser)
        assert browser.text("#groups") == "None found."
    finally:
        server.stop()


@pytest.mark.release
def test_a_selection_is_released_in_three_actions_and_equal_labels_are_marked(gateway, browser, tmp_path):
    sign_in(browser)
    pay(gateway, "order-7", "status=503", "bob")
    refresh(browser)
    assert browser.text("#groups").count("another caller has this label") == 2
    for text in ("busy-1", "busy-2", "alice/order-7"):
        browser.fill("#search [name=key]", text)
        browser.click("#groups td input")
    assert browser.text("#selected") == "3 keys selected, 2 not shown" and "another caller" in browser.text("#groups")

    browser.click("#release-selected")
    assert re.search("^Not shown.*2 keys.*Several callers.*may still be running", browser.text("#risk"), re.S) and not browser.value("at('decide').checkValidity()")
    browser.ask("Input.insertText", text="no charge")
    browser.screenshot(tmp_path / "release.png", whole=False)
    browser.click("[name=confirm]")
    browser.wait("at('result').innerText === 'Released 3 of 3 keys.'")
    assert len(re.findall("support.*no charge", gateway.log())) == 3
    assert [pay(gateway, key).status for key in ("busy-1", "busy-2", "order-7", "busy-10")] == [201, 201, 201, 409]
    assert problem(pay(gateway, "order-7", caller="bob"))

    browser.fill("#search [name=key]", "busy-10")
    browser.click(".release")
    assert confirm(browser) == "Released 1 of 1 key." and pay(gateway, "busy-10").status == 201


@pytest.mark.release
def test_a_release_spares_and_names_the_keys_that_have_changed(gateway, browser, tmp_path):
    sign_in(browser)
    browser.click(f"{BUSY} h3 input")
    renew_doubt(gateway, "busy-4")
    refresh(browser)
    assert browser.text("#selected") == "11 keys selected" and "changed or gone: 1 key" in browser.text("#result")

    renew_doubt(gateway, "busy-5")
    pay(gateway, "busy-12", "status=503")
    browser.wait("at('news').innerText.includes('2 new, 1 gone')", 60)
    browser.click("#release-selected")
    assert confirm(browser).startswith("Released 10 of 11 keys.\nbusy-5 POST /charges")
    browser.screenshot(tmp_path / "partial.png", whole=False)
    assert browser.text(BUSY).count('changed: press "Refresh"') == 1
    assert [key for key in (MARKUP, *(f"busy-{number}" for number in range(13))) if problem(pay(gateway, key))] == [MARKUP, "busy-4", "busy-5", "busy-12"]


@pytest.mark.release
def test_a_release_that_is_cancelled_or_fails_keeps_the_rest_selected(gateway, browser):
    sign_in(browser)
    # The doubt of an older gateway may have none of these.
    browser.value("admin.keys = admin.keys.map(({label, backend, gateway, client_key, request_id, ...key}) => key); showGroups()")
    assert "idempotency_request_ids" in browser.text("#resolve")
    browser.click(f"{BUSY} h3 input")
    browser.click("#release-selected")
    browser.fill("[name=why]", "a mistake")
    browser.value("for (const name of ['confirm', 'cancel']) at('decide').elements[name].click(); at('release-selected').click()")
    browser.wait(r"at('result').innerText === 'Released 4 of 12 keys.\nNot tried, and still selected: 8 keys.'")
    browser.click("[name=cancel]")

    browser.ask("Network.setBlockedURLs", urls=["*/keys/*"])
    browser.click("#release-selected")
    told = confirm(browser, "decision-error")
    assert told.count("may have taken effect") == 4 and "still selected: 4 keys" in told and browser.text("#selected") == "8 keys selected"
    assert sum(bool(problem(pay(gateway, f"busy-{number}"))) for number in range(12)) == 8


@pytest.mark.release
def test_the_export_has_only_cells_of_text(gateway, browser, tmp_path):
    sign_in(browser)
    keys = ["=1+1", "@SUM(A1)", "007", "12345678901234567890", "a&b", "_x0041_"]
    for key in keys:
        request(gateway, "/%01%C3%BC?rst=1", key)
    refresh(browser)
    browser.click(f"{RESET} h3 input")
    browser.ask("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    browser.click("#export")
    wait_until(lambda: zipfile.is_zipfile(tmp_path / "keys-in-doubt.xlsx"))
    with zipfile.ZipFile(tmp_path / "keys-in-doubt.xlsx") as archive:
        parts = {name: ElementTree.fromstring(archive.read(name)) for name in archive.namelist()}

    def read(cell):
        assert cell.get("t") == "inlineStr"
        return re.sub("_x([0-9A-F]{4})_", lambda escape: chr(int(escape[1], 16)), "".join(cell.itertext()))

    names, *rows = ([read(cell) for cell in row] for row in parts["xl/worksheets/sheet1.xml"].findall(".//{*}row"))
    found = {row[0]: dict(zip(names, row, strict=True)) for row in rows}
    assert set(found) == {*keys, "order-7", MARKUP}
    assert (found["007"]["label"], found["order-7"]["request_id"]) == ("007 POST /\x01ü", "alice/order-7")
