"""Visitors, who submit forms twice without a key, and the purges of orphans that run meanwhile."""
import contextlib
import itertools
import random
import secrets
import subprocess
import threading
import time

from checker import WINDOW
from harness.idem import IDEM
from workload import CALLERS, PATIENCE, Connection, new_request, read_response

VISITORS = 3  # for each route


class Visit:
    """One browser with a new session. Its key only names it in the history.

    The callers of one key send equal requests, which differ only in their cookies. On the route with edits they are guests who have
    Idem's own cookie. On the other route their sessions verify them.
    """

    def __init__(self, clients, gateways, caller, route, number):
        self.clients, self.gateways, self.caller, self.key = clients, gateways, caller, f"form-{route}-{number}"
        script = random.Random(f"{clients.seed} {self.key}")
        self.target = (f"/form/{route}?seconds={script.choice([0, 0.1, 0.4, 2])}&size=200&status={script.choice([201] * 4 + [500])}"
                       f"&mishaps={script.choice([''] * 8 + ['busy', 'lost'])}" + "&renew=1" * (script.random() < 0.5))
        self.own_cookie = f"; idem_visitor={secrets.token_urlsafe(11)}" if route == "edits" else ""  # 15 letters
        self.dice, self.session = random.Random(f"{clients.seed} {self.key} {caller}"), 0

    def run(self):
        for body in self.dice.choice(["1", "121", "121"]):
            first = threading.Thread(target=self._click, args=(body, self.dice.choice([None, None, 0.05])), daemon=True)
            first.start()
            time.sleep(self.dice.choice([0, 0.1, 0.5]))
            self._click(body)
            first.join()
        # These clicks come after a purge, and the last can come after the window.
        for pause in (self.dice.uniform(1, 3), self.dice.choice([1, WINDOW + 0.5])):
            if not self.clients.over.wait(pause):
                self._click("1")

    def _click(self, body, hang_up=None):
        gateway, prefix = self.dice.choice(self.gateways), f"sessionid={self.key}.{self.caller}."
        event = new_request(next(self.clients.ids), self.caller, self.key, body, gateway, session=self.session, cookie=None)
        with contextlib.suppress(OSError), Connection(self.clients.gateways[gateway].port, PATIENCE) as connection:
            event["ending"] = "broken"
            connection.send(self.target, None, body.encode(),
                            headers=[("Cookie", f"{prefix}{event['session']}{self.own_cookie}"), ("X-Request-Id", event["id"])])
            if hang_up is None:
                read_response(connection, event)
                event["cookie"] = dict(connection.head[2]).get("Set-Cookie")
            else:
                time.sleep(hang_up)
                event["ending"] = "hung up"
        if (event["cookie"] or "").startswith(prefix):
            self.session = int(event["cookie"].removeprefix(prefix))
        event["end"] = time.monotonic()
        self.clients.history.append(event)
        return event


def visit(clients, gateways, route, numbers):
    while not clients.over.is_set():
        number = next(numbers)
        threads = [threading.Thread(target=Visit(clients, gateways, caller, route, number).run, daemon=True) for caller in CALLERS[:2]]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()


def purge(clients, uri):
    while not clients.over.wait(1):
        start = time.monotonic()
        done = subprocess.run([IDEM, "purge", "--orphans", uri], capture_output=True, text=True, check=False)
        clients.history.append({"type": "purge", "start": start, "end": time.monotonic(), "status": done.returncode,
                                "text": done.stdout + done.stderr})


def start_visitors(clients, gateways, uri):
    """gateways: the numbers of those that have the forms. All ends with clients.stop()."""
    numbers = itertools.count()
    for route in ("edits", "creates") * VISITORS:
        clients.spawn(visit, clients, gateways, route, numbers)
    clients.spawn(purge, clients, uri)
