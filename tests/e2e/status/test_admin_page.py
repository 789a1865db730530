"""An operator resolves keys on the page of the admin listener, in a real browser."""
import json
import re

import pytest

from harness.client import request
from harness.outcomes import problem
from harness.status import LOCATION

pytestmark = pytest.mark.memory_only("the page is the same for every store")

TOKEN = "correct-horse-battery-staple"
ALICE = [("Authorization", "Bearer alice")]
RESET, BUSY = '[data-cause="reset"]', '[data-cause="status-503"]'
MARKUP = "<img/src=x/onerror=alert(1)>"


def pay(gateway, key, script="status=201"):
    return request(gateway, f"/charges?{script}", key, headers=ALICE)


@pytest.fixture
def gateway(guarded, browser, tmp_path):
    """Has 12 doubts after a 503 and 2 after a reset. The browser asks for the token."""
    (tmp_path / "token").write_text(TOKEN + "\n")
    started = guarded('idempotency_label "$idempotency_client_key POST $uri"; idempotency_fingerprint $uri;',
                      LOCATION + f"location /admin/ {{ idempotency_admin keys token_file={tmp_path}/token; }}")
    for number in range(12):
        pay(started, f"busy-{number}", "status=503")
    for key in ("order-7", MARKUP):
        pay(started, key, "rst=1")
    browser.look(1280)
    browser.open(f"http://127.0.0.1:{started.port}/admin/")
    return started


def sign_in(browser, token=TOKEN):
    browser.wait("!at('login').hidden")
    browser.fill("#login input", token)
    browser.click("#login button")
    browser.wait("at('doubts').hidden && document.querySelectorAll('.group').length === 2 && at('state').innerText.includes('14')"
                 if token == TOKEN else "at('state').innerText.includes('refused')", 30)


def confirm(browser, place="result"):
    browser.fill("[name=who]", "support")
    browser.fill("[name=why]", "ticket 42")
    browser.click("[name=confirm]")
    browser.wait(f"!at('{place}').hidden && !at('decide').elements.confirm.disabled && !admin.loading")
    return browser.text(f"#{place}")


def test_doubts_are_grouped_by_cause_and_only_the_token_shows_their_ids(gateway, browser, tmp_path):
    sign_in(browser, "wrong")
    assert "order-7" not in browser.value("document.body.textContent")
    browser.screenshot(tmp_path / "login.png", whole=False)
    sign_in(browser)
    assert browser.text(f"{BUSY} h3") == "status-503 12 keys" and "not-executed" in browser.text(f"{BUSY} p")
    assert MARKUP in browser.text(RESET) and browser.value("document.querySelectorAll('img').length") == 0
    for width, scheme in ((360, "dark"), (1280, "light")):
        browser.look(width, scheme=scheme)
        browser.screenshot(tmp_path / f"groups-{width}.png", whole=False)
        assert browser.value("document.documentElement.scrollWidth") == width
    browser.click(f"{BUSY} .more")
    assert browser.text(BUSY).count("busy-") == 12
    assert [complaint for complaint in browser.complaints if "401" not in complaint] == []

    browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
    browser.wait("at('causes').innerText.includes('not-executed')")
    browser.screenshot(tmp_path / "public.png", whole=False)
    assert not re.search("Release|[0-9a-f]{64}", browser.text("body"))


def test_a_key_is_found_copied_and_given_its_response(gateway, browser, tally, tmp_path):
    sign_in(browser)
    for text, count in (("busy-1", 1), ("127.0.0.1", 12), ("127.0.0", 0)):
        browser.fill("#search [name=key]", text)
        assert browser.text("#groups").count("POST /charges") == count
    browser.fill("#search [name=key]", "order-7")
    assert browser.text("#groups").count("POST /charges") == 1
    browser.click(".copy")
    browser.fill("#search [name=key]", "")
    browser.ask("Input.dispatchKeyEvent", type="keyDown", commands=["paste"])
    pasted = browser.value("document.activeElement.value")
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


def test_a_release_needs_a_confirmation_and_spares_keys_that_have_changed(gateway, browser, tmp_path):
    sign_in(browser)
    browser.fill("#search [name=key]", "order-7")
    browser.click(".release")
    assert "may still be running" in browser.text("#risk")
    browser.fill("[name=who]", "support")
    browser.fill("[name=why]", "no charge")
    assert not browser.value("at('decide').checkValidity()")
    browser.click("[name=checked]")
    assert confirm(browser) == "Released 1 of 1 key."
    assert pay(gateway, "order-7").status == 201

    browser.fill("#search [name=key]", "")
    # While the operator checks the backend, somebody else releases a key, whose retry ends in a new doubt. Another one comes too.
    bearer = ("Authorization", f"Bearer {TOKEN}")
    other, = json.loads(request(gateway, "/admin/keys?label=busy-5", method="GET", body=None, headers=[bearer]).body)["keys"]
    assert request(gateway, f"/admin/keys/{other['id']}", method="DELETE", body=None, headers=[bearer, ("If-Match", other["etag"])]).status == 204
    for key in ("busy-5", "busy-12"):
        pay(gateway, key, "status=503")
    browser.wait("at('news').innerText.includes('2 new, 1 gone')", 60)
    browser.click(f"{BUSY} .release-all")
    browser.screenshot(tmp_path / "release.png", whole=False)
    browser.click("[name=checked]")
    assert confirm(browser).startswith("Released 11 of 12 keys. ")
    assert [key for key in (MARKUP, *(f"busy-{number}" for number in range(13))) if problem(pay(gateway, key))] == [MARKUP, "busy-5", "busy-12"]


def test_a_doubt_of_an_older_gateway_is_listed_and_cancel_stops_a_release(gateway, browser):
    sign_in(browser)
    # Such a doubt may have none of these.
    browser.value("admin.keys = admin.keys.map(({label, backend, gateway, ...key}) => key); showGroups()")
    browser.click(f"{BUSY} .release-all")
    browser.click("[name=checked]")
    browser.fill("[name=who]", "support")
    browser.fill("[name=why]", "a mistake")
    browser.value("for (const name of ['confirm', 'cancel']) at('decide').elements[name].click(); document.querySelector('.release-all').click()")
    browser.wait("at('result').innerText === 'Released 4 of 12 keys.'")
    assert sum(bool(problem(pay(gateway, f"busy-{number}"))) for number in range(12)) == 8
