"""A person who uses a form, and what the database knows of that person."""
import hashlib
import json
import uuid

from harness.wait import wait_until
from network import HURRY

BAGS = "[name=bags]"
PATIENCE = 90
DONE, EMPTY, PENDING = ("done", ""), ("", ""), ("pending", "2")
IS_SETTLED = "(document.querySelector('#fields:enabled') || document.querySelector('#again')?.checkVisibility())"
IS_IDLE = f"({IS_SETTLED} || document.querySelector('#pending')?.checkVisibility())"
# The first pause of send() lasts until the test calls endPause(). Unlike the form's lock of 500 ms, it has a random length.
HOLD_PAUSE = """{
    const hurried = setTimeout;
    window.setTimeout = (callback, ms, ...rest) => {
        if (!(ms >= 375 && ms <= 625) || Number.isInteger(ms)) return hurried(callback, ms, ...rest);
        Object.assign(window, { setTimeout: hurried, endPause: callback });
    };
}; 0"""


class Buyer:
    def __init__(self, browser, network, shop):
        self.browser, self.network, self.shop = browser, network, shop
        self.name = uuid.uuid4().hex
        browser.open(network.url + "/empty")
        self.sign_in(self.name)
        self.open()

    def sign_in(self, name):
        """Also changes the CSRF token."""
        self.user = hashlib.sha256(name.encode()).hexdigest()
        cookies = [("Set-Cookie", f"buyer={name}"), ("Set-Cookie", f"csrftoken={uuid.uuid4()}")]
        self.network.files["/sign-in"] = lambda: (200, cookies, b"")
        self.browser.value("window.signedIn = false; void fetch('/sign-in').then(() => signedIn = true)")
        self.browser.wait("signedIn", PATIENCE)

    def open(self, path="/"):
        self.browser.open(self.network.url + path)
        self.wait_until_idle()
        self.browser.value(HURRY)

    def reload(self):
        self.browser.value("window.isOld = true; void setTimeout(() => location.reload())")
        self.wait_for_reload()

    def wait_for_reload(self):
        self.browser.wait(f"!window.isOld && {IS_IDLE}", PATIENCE)
        self.browser.value(HURRY)

    def go_back(self):
        """Returns whether the page comes from the browser's cache, and so still has what HURRY has added."""
        self.browser.value("void setTimeout(() => history.back())")
        self.browser.wait(f"location.href === '{self.network.url}/' && {IS_IDLE}", PATIENCE)
        return self.browser.value("Boolean(window.realTimeout)")

    def wait_until_idle(self):
        self.browser.wait(IS_IDLE, PATIENCE)

    def has(self, selector):
        return self.browser.value(f"Boolean(document.querySelector('{selector}')?.checkVisibility())")

    def enter(self, bags):
        if self.has("#again"):
            self.browser.click("#again")
        self.browser.fill(BAGS, str(bags))

    def read_bags(self):
        return self.browser.value(f"document.querySelector('{BAGS}').value")

    def press(self, button="#send"):
        before = len(self.network.keys)
        self.browser.click(button)
        wait_until(lambda: len(self.network.keys) > before, PATIENCE, "the request")

    def order(self, bags):
        self.enter(bags)
        self.press()

    def order_until_a_pause(self, bags, fault="outage"):
        """The first attempt meets the fault, and the second one waits for end_pause()."""
        self.network.play(fault, "pass")
        self.browser.value(HOLD_PAUSE)
        self.order(bags)
        self.browser.wait("window.endPause", PATIENCE)

    def end_pause(self):
        self.browser.value("void endPause()")

    def see(self):
        """Waits for the answer. Returns the form's state, and the value of its field."""
        self.wait_until_idle()
        note, bags = self.browser.text("#note"), self.read_bags()
        is_pending = self.has("#pending")
        assert self.can_try_again() == (is_pending and "too late" not in note)
        assert self.has(BAGS + ":disabled") == (is_pending or self.has("#again"))
        if note.startswith(("Thank you", "Last order confirmed")):
            return "done", bags
        return "pending" if is_pending else note, bags

    def can_try_again(self):
        return self.has("#retry:enabled") and self.browser.text("#retry") == "Try again"

    def try_again(self):
        self.network.play("pass")
        self.press("#retry")
        return self.see()

    def find_look(self):
        """Some forms fold the link to the orders away, together with "Start over"."""
        if not self.has("#look"):
            self.browser.click("summary")

    def come_back_after(self, minutes):
        """Moves the page's clock until the next reload. The page notices that as it does after the Back button."""
        self.browser.value(f"""{{
            const earlier = Date.now;
            Date.now = () => earlier() + {minutes} * 60000;
            dispatchEvent(new PageTransitionEvent('pageshow', {{ persisted: true }}));
        }}; 0""")

    def is_offered_a_new_order(self):
        """Opens all that the form offers."""
        if self.has("summary"):
            self.browser.click("summary")
        elif self.has("#look"):
            self.browser.value("window.hasLooked = false; new MutationObserver(() => hasLooked = true)"
                               ".observe(document.getElementById('orders').parentNode.parentNode, { subtree: true, childList: true })")
            self.browser.click("#look")
            self.browser.wait("hasLooked", PATIENCE)
        return self.has("#edit") or self.has("#discard")

    def press_after_a_look(self, button):
        if self.has("#running") or not (self.has("summary") or self.has("#look")):
            self.come_back_after(11)
            wait_until(lambda: not self.has("#running") and (self.has("summary") or self.has("#look")), PATIENCE)
        assert not self.has(button)
        self.find_look()
        self.browser.click("#look")
        wait_until(lambda: self.has(button), PATIENCE)
        self.browser.click(button)

    def start_over(self):
        self.press_after_a_look("#discard")

    def edit(self):
        self.press_after_a_look("#edit")

    def change_saved_body(self, body):
        self.browser.value(f"""for (const [name, text] of Object.entries(sessionStorage)) {{
            const {{ request }} = JSON.parse(text);
            sessionStorage[name] = JSON.stringify({{ request: {{ ...request, body: {json.dumps(json.dumps(body))} }} }});
        }}; 0""")

    def list_orders(self):
        return [int(bags) for bags in self.shop.database.sql(f"SELECT bags FROM shop_orders WHERE user_id = '{self.user}' ORDER BY id").split()]

    def count_charges(self):
        return int(self.shop.database.sql(
            f"SELECT count(*) FROM provider_charges JOIN shop_orders ON id = order_id WHERE accepted AND user_id = '{self.user}'"))
