"""The manual's plain HTML form with a key, after the Back button."""
import uuid

import pytest

from backends import Program
from buyer import PATIENCE
from harness.manual import find_recipe
from harness.node import find_modules
from network import EMPTY_PAGE, HTML, Network

SHOWN = """<script type="module">
    addEventListener("pageshow", () => setTimeout(() => window.isShown = true));
    addEventListener("pagehide", () => window.isShown = false);
</script>"""


def make_field(item=""):
    field = find_recipe("html", "form-key-field").replace("KEY", str(uuid.uuid4()))
    return field.replace('"key"', f'"key{item}"').replace("formKey", f"formKey{item}")


@pytest.mark.parametrize("site", ["one form", "three forms", "a payment page"])
@pytest.mark.parametrize("caching", ["private", "no-store"])
def test_back_allows_a_second_bill_only_after_the_confirmation(browser, caching, site):
    last_page = "payment" if site == "a payment page" else "thanks"

    def render():
        form = f'<form method="post" action="/bills">{make_field()}<input id="amount" name="amount"><button>Pay</button></form>'
        if site == "three forms":
            form = f"<form>{make_field(17)}</form>{form}<form>{make_field(18)}</form>"
        return 200, [HTML, ("Cache-Control", caching)], (EMPTY_PAGE + form + SHOWN).encode()

    def confirm():
        script = find_recipe("html", "form-key-done")
        if site == "a payment page":
            script = script.replace('"module">', f'"module">location.replace("{provider.url}/payment" + location.search);')
        return 200, [HTML], (EMPTY_PAGE + script).encode()

    def pay(amount):
        """Returns the number of the confirmed run, or else the page's text. Then goes back."""
        browser.fill("#amount", amount)
        browser.click("button")
        browser.wait(f"/{last_page}|bills/.test(location.pathname) && document.readyState === 'complete'", PATIENCE)
        seen = browser.value("new URLSearchParams(location.search).get('run')") or browser.text("body")
        browser.value("void setTimeout(() => history.back())")
        browser.wait("window.isShown", PATIENCE)
        return seen

    environment = {**find_modules(), "IDEM_STORE_URI": "memory:", "ANSWERS": find_recipe("json", "form-answers")}
    files = {"/": render, "/thanks": confirm}
    with (Program(["node", "express.js"], environment) as api, Network(api.port, files) as network,
          Network(files={"/payment": EMPTY_PAGE}) as provider):
        browser.open(network.url + "/")
        browser.wait("window.isShown", PATIENCE)
        assert [pay("10"), pay("10"), pay("20")] == ["1", "2", "3"]
        assert browser.value("document.getElementById('amount').value") == ""
        network.play("replace", "pass")
        assert [pay("30"), pay("40"), pay("30")] == ["Bad Gateway", "This form may have been sent. Check your orders.", "4"]
