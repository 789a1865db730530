"""The manual's plain HTML form with a key: from a cache, without scripts, after the Back button, with htmx, and after a login has expired."""
import contextlib
import html.parser
import json
import os
import urllib.parse
import urllib.request
import uuid

import pytest

from backends import Program
from buyer import PATIENCE
from harness.client import request
from harness.manual import find_recipe, find_text
from harness.node import find_modules
from harness.outcomes import describe
from harness.python_package import find_package, find_python
from network import EMPTY_PAGE, HTML, Network
from pages import read_library

pytestmark = pytest.mark.release

SHOWN = """<script type="module">
    addEventListener("pageshow", () => setTimeout(() => window.isShown = true));
    addEventListener("pagehide", () => window.isShown = false);
</script>"""
SENT_IN_DJANGO = "{{ request.POST.idempotency_key|escape }}"
REFUSED = "This form may have been sent. Check your orders."
FRAMEWORKS = ["django", "flask"]


def make_field(item="", sent=""):
    field = find_recipe("html", "form-key-field").replace(SENT_IN_DJANGO, sent)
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
        assert [pay("30"), pay("40"), pay("30")] == ["Bad Gateway", REFUSED, "4"]


@contextlib.contextmanager
def serve_form(framework, caching):
    """The form stands between two others, which also see the key that was posted. Each render has a new CSRF token."""
    sent = SENT_IN_DJANGO if framework == "django" else find_text(r"In Flask, write `(\{\{ request\.form.*?)`")
    token = "{% csrf_token %}" if framework == "django" else '<input type="hidden" name="csrf_token" value="{{ token }}">'
    before, own, after = (make_field(item, sent) for item in ("17", "", "18"))
    template = f"""{EMPTY_PAGE}<form>{before}</form>
        <form method="post">{token}{own}<input id="amount" name="amount"><button>Pay</button></form><form>{after}</form>
        <p id="errors">{{% if errors %}}invalid{{% endif %}}</p>{SHOWN}"""
    environment = {**os.environ, "PYTHONPATH": find_package(), "TEMPLATE": template, "CACHING": caching,
                   "ANSWERS": find_recipe("json", "form-answers")}
    with (Program([find_python("newest"), f"form_in_{framework}.py"], environment) as api,
          Network(api.port, {"/thanks": EMPTY_PAGE + find_recipe("html", "form-key-done")}) as network):
        yield network


class Payer:
    def __init__(self, browser, network):
        self.browser, self.url = browser, network.url

    def open_form(self):
        self.browser.open(self.url + "/empty")
        self.browser.open(self.url + "/bills")
        self.browser.wait("window.isShown", PATIENCE)

    def leave(self, act):
        self.browser.value("window.isShown = false; window.isLeft = true; addEventListener('pageshow', () => window.isLeft = false)")
        act()
        is_loaded = "!window.isLeft && location.protocol === 'http:' && document.readyState === 'complete'"
        self.browser.wait(f"{is_loaded} && (window.isShown || !document.forms.length)", PATIENCE)

    def pay(self, amount):
        """Returns the number of the confirmed run, the form's errors, or else the page's text."""
        self.browser.fill("#amount", amount)
        self.leave(lambda: self.browser.click("button"))
        return self.browser.value("new URLSearchParams(location.search).get('run') ?? (window.errors ?? document.body).innerText")

    def go_back(self, pages=1):
        self.leave(lambda: self.browser.value(f"void setTimeout(() => history.go(-{pages}))"))


@pytest.mark.parametrize("framework", FRAMEWORKS)
@pytest.mark.parametrize("caching", ["private", "no-store"])
def test_a_form_with_errors_is_corrected_and_paid_once(browser, framework, caching):
    with serve_form(framework, caching) as network:
        payer = Payer(browser, network)

        # After Back, also past two pages with errors.
        payer.open_form()
        assert [payer.pay("ten"), payer.pay("eleven")] == ["invalid", "invalid"]
        payer.go_back(2)
        assert payer.pay("twelve") == "invalid"
        payer.go_back()
        assert payer.pay("10") == "1"
        payer.go_back()
        assert payer.pay("10") == "2"

        # On the page with the errors, whose answer is lost.
        payer.open_form()
        assert payer.pay("ten") == "invalid"
        network.play("replace", "pass")
        assert payer.pay("30") == "Bad Gateway"
        payer.go_back(2)
        assert payer.pay("40") == REFUSED
        payer.go_back()
        assert payer.pay("30") == "3"

        # The page with the errors is lost, so the form must first be sent unchanged.
        payer.open_form()
        network.play("replace", "pass")
        assert payer.pay("ten") == "Bad Gateway"
        payer.go_back()
        assert payer.pay("10") == REFUSED
        payer.go_back()
        assert [payer.pay("ten"), payer.pay("10")] == ["invalid", "4"]


@pytest.mark.parametrize("sent", ["", str(uuid.UUID(int=1))], ids=["a new form", "a form with errors"])
def test_two_guests_who_get_one_cached_page_have_different_keys(browser, sent):
    page = f'{EMPTY_PAGE}<form method="post" action="/guests/bills">{make_field(sent=sent)}<input id="amount" name="amount"><button>Pay</button></form>{SHOWN}'

    def pay_as_a_new_guest():
        """Each network is another origin, so its guest has an own storage."""
        with Network(api.port, {"/bills": page, "/thanks": EMPTY_PAGE}) as network:
            payer = Payer(browser, network)
            payer.open_form()
            return payer.pay("10"), browser.value("new URLSearchParams(location.search).get('done')")

    with Program(["node", "express.js"], {**find_modules(), "IDEM_STORE_URI": "memory:"}) as api:
        runs, keys = zip(pay_as_a_new_guest(), pay_as_a_new_guest())
    assert runs == ("1", "2") and len({uuid.UUID(key) for key in keys}) == 2


@pytest.mark.parametrize("browser", ["chromium"], indirect=True)
@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_a_form_whose_script_does_not_run_has_no_key_and_is_sent_as_usual(browser, framework):
    def pay(amount):
        browser.open(network.url + "/bills")
        browser.fill("#amount", amount)
        browser.click("button")
        browser.wait("location.pathname === '/thanks' || !document.forms.length", PATIENCE)
        return browser.value("location.search")

    with serve_form(framework, "private") as network, browser.other_tab():
        browser.ask("Emulation.setScriptExecutionDisabled", value=True)
        assert [pay("10"), pay("20"), pay("10")] == [f"?done=&run={run}" for run in (1, 2, 3)]


def test_a_form_has_its_key_before_the_page_has_loaded(browser):
    page = f'{EMPTY_PAGE}<form>{make_field()}</form><script>onload = () => window.keyAtLoad = document.forms[0].idempotency_key.value</script>'
    with Network(files={"/": page}) as network:
        browser.open(network.url + "/")
        assert uuid.UUID(browser.value("keyAtLoad")).version == 4


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_posted_key_stays_text(framework):
    """Idem checks only the key in the URL if there is one, so the field can hold anything."""
    key, found = "a-key-with-\"'><script>&amp;", []
    parser = html.parser.HTMLParser()
    parser.handle_starttag = lambda tag, attributes: found.extend(value for name, value in attributes if name == "data-sent")
    with serve_form(framework, "private") as network:
        form = urllib.parse.urlencode({"idempotency_key": key, "amount": "ten"})
        with urllib.request.urlopen(f"{network.url}/bills?idempotency_key={uuid.uuid4()}", form.encode()) as response:
            parser.feed(response.read().decode())
    assert found == [key] * 3


@pytest.mark.parametrize("library", ["htmx2", "htmx.org"])
@pytest.mark.parametrize("has_key", [False, True], ids=["without a key", "with the hidden key"])
def test_htmx_saves_each_row_once(browser, library, has_key):
    page = f"""{EMPTY_PAGE}<script src="/htmx.js"></script>
        <form hx-post="/rows" hx-target="ul" hx-swap="beforeend">{make_field() * has_key}<input id="row" name="row"><button>Add</button></form>
        <ul></ul>{SHOWN}<script>
            window.answers = 0;
            for (const name of ["htmx:afterRequest", "htmx:finally:request"]) document.addEventListener(name, () => answers++);
        </script>"""
    files = {"/": page, "/htmx.js": read_library(f"{library}/dist/htmx.min.js")}
    with Program(["node", "express.js"], {**find_modules(), "IDEM_STORE_URI": "memory:"}) as api, Network(api.port, files) as network:
        browser.open(network.url + "/")
        browser.wait("window.isShown", PATIENCE)
        for count, row in enumerate("abaa", 1):  # The last press is the second half of a double click.
            browser.fill("#row", row)
            browser.click("button")
            browser.wait(f"answers === {count}", PATIENCE)
        assert json.loads(request(api, "/rows", method="GET").body) == ["a", "b", "a"]


def serve_guests():
    return Program([find_python("newest"), "guests_in_django.py"], {**os.environ, "PYTHONPATH": find_package()})


def sign_in(api):
    return request(api, "/sign-in", method="GET").get("Set-Cookie").partition(";")[0]


def order(api, key, session):
    headers = [("Content-Type", "application/x-www-form-urlencoded"), ("Cookie", f"csrftoken={'a1' * 16}; {session}")]
    return describe(request(api, "/orders", headers=headers, body=f"idempotency_key={key}".encode()))


def test_a_resend_after_an_expired_login_is_refused():
    """The browser may still send the expired session's cookie, or may have dropped it."""

    def resend(keeps_cookie):
        key, session = uuid.uuid4(), sign_in(api)
        assert [order(api, key, session), order(api, key, session)] == ["200", "200 replayed"]
        request(api, "/expire", method="GET", headers=[("Cookie", session)])
        return order(api, key, session if keeps_cookie else "")

    with serve_guests() as api:
        assert [resend(keeps_cookie=True), resend(keeps_cookie=False)] == ["409 caller-changed"] * 2
