"""Sends one key through a route, and compares the answers with the guarantees and with plain nginx."""
import base64
import contextlib
import dataclasses
import json
import pathlib
import random
import re
import socket
import uuid

from harness.client import Http1, Http2, Response

from .backend import DECLINED, MARK, Reply
from .generator import MAX_RESPONSE, SIGNER

CALLERS = ["alice", "bob", "anonymous"]


@dataclasses.dataclass
class Exchange:
    """One request and all that came of it."""
    number: int
    visits: list
    caller: str
    script: dict
    label: str
    response: Response = dataclasses.field(default_factory=lambda: Response(0, "", [], b""))

    @property
    def broke(self):
        return self.response.status == 0

    @property
    def problem(self):
        """The code of Idem's own answer."""
        found = re.search(rb'"code": ?"([a-z-]+)"', self.response.body)
        return found and found[1].decode()

    @property
    def marks(self):
        return set(MARK.findall(f"{self.response.headers} {self.response.body}"))

    def content(self):
        """What two executions of one request have in common."""
        response = self.response
        text = json.dumps([response.status, response.get("Content-Type"), response.all("Set-Cookie"), response.body.decode()])
        return MARK.sub(r"<\1-\2>", text)

    def __str__(self):
        response = self.response
        body = re.sub(r"\.{9,}", lambda dots: f"[{len(dots[0])} dots]", response.body.decode("latin-1"))
        answer = "no complete response" if self.broke else \
            f"{response.status}{' replayed' * response.replayed} {response.all('Set-Cookie')} {self.problem or body[:130]!r}"
        return "\n".join([f"{self.number}. {self.label}, {self.caller}: {answer}",
                          *(f"      {visit.method} at {visit.location}: {visit.reply}" for visit in self.visits)])


def fetch(gateway, version, *request):
    """Raises ConnectionError for a broken transfer, and other errors for malformed HTTP or silence."""
    with Http2(gateway.port2) if version == 2 else Http1(gateway.port) as client:
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if version == 2:
            return client.read(client.send(*request))
        client.send(*request)
        response = client.read()
        assert len(response.all("Content-Length") + response.all("Transfer-Encoding")) == 1, "ambiguous framing"
        assert all(re.fullmatch(r"[\w-]+", name) for name, _ in response.headers), "a malformed header"
        with contextlib.suppress(ConnectionError):
            client.send("/page.html", body=None, method="OPTIONS")
            assert client.stream.read(12) in (b"", b"HTTP/1.1 405"), "bytes follow the response"
        return response


class Trial:
    def __init__(self, name, has_random_key, route, backend, guarded, plain):
        self.name, self.route, self.backend, self.guarded, self.plain = name, route, backend, guarded, plain
        self.key = str(uuid.uuid4()) if has_random_key else name
        self.is_pinned = has_random_key
        self.random = random.Random(name)
        self.locations = {location.name: location for location in route.locations}
        self.shared = any(location.shared for location in route.locations if location.role)
        self.stalls = any(location.stalls for location in route.locations)
        # After the first slice, plain nginx has deleted the temporary file of a large body.
        self.body = b"x" * self.random.choice([0, 10, 10, 10 if route.slices else 20000])
        self.log = []  # every exchange
        self.history = []  # those with the guard and the key

    def run(self):
        pick = self.random.choice
        first, later = self.script(faults=pick([0, 0.5, 0.9])), self.script(faults=0)
        if pick([True, False]):  # fills caches and leaves idle connections
            self.send(self.guarded, "carol", later, "GET")
        callers = [pick(["alice", "alice", *CALLERS]), *self.random.sample(CALLERS, 3), "alice"]
        for caller in callers:
            now = self.send(self.guarded, caller, pick([first, later]) if self.history else first, self.route.method)
            self.history.append(now)
            for check in (self.executes_once, self.keeps_callers_apart, self.applies_access_control, self.is_whole,
                          self.answers_as_plain_nginx, self.replays, self.releases):
                check(now)
        self.caches_nothing()

    def script(self, faults):
        """Chooses what each backend does."""
        pick, script = self.random.choice, {}
        for location in filter(lambda each: each.role, self.route.locations):
            status = pick([200, 200, 201])
            if location.role != "page" and self.random.random() < (0.6 if location.declines else 0.15):
                status = pick([*DECLINED, *([500, 502] if faults else [])])
            fault = pick(["close", "close", "reset", "reset", "unread"]) if self.random.random() < faults * 0.7 else ""
            if location.stalls or not location.guarded:
                fault = "stall" if location.stalls else ""
            script[location.name] = Reply(
                status, size=pick([0, 0, 300, 9000, MAX_RESPONSE, 70000]),
                stream=self.route.streams and status == 200 and pick([True, False]),
                # In SCGI only the length tells a whole body from a truncated one.
                length=location.module == "scgi" or pick([True, False]),
                redirect=location.redirect if status < 300 else "", fault=fault,
                offset=pick([0, self.random.randrange(250), self.random.randrange(80000), -self.random.randrange(1, 50)]))
        return script

    def send(self, gateway, caller, script, method):
        version = random.Random(f"{self.name} {len(self.history)}").choice([1, 2]) if gateway is self.guarded else 1
        label = f"{'guarded' if gateway is self.guarded else 'plain'} {method} of {len(self.body)} bytes, HTTP/{version}"
        exchange = Exchange(*self.backend.expect(script), caller, script, label)
        self.log.append(exchange)
        headers = [("X-Request", str(exchange.number))]
        if gateway is self.plain:
            headers.append(("Connection", "close"))  # it may leave a truncated FastCGI response open
        if caller != "anonymous":
            headers += [("Cookie", f"user={caller}"), ("X-Token", SIGNER.sign(json.dumps({"sub": caller}).encode())),
                        ("Authorization", "Basic " + base64.b64encode(f"{caller}:secret".encode()).decode())]
        # A new URI keeps plain nginx from answering out of its cache.
        target = f"/s0/?{self.key if gateway is self.guarded else exchange.number}"
        with contextlib.suppress(ConnectionError):
            exchange.response = fetch(gateway, version, target, self.key, self.body, method, headers)
        return exchange

    def without_guard(self, caller, script):
        known = (each for each in self.log if each.label.startswith("plain") and (each.caller, each.script) == (caller, script))
        return next(known, None) or self.send(self.plain, caller, script, self.route.method)

    def executions(self, exchange):
        return [visit for visit in exchange.visits
                if self.locations[visit.location].role == "app" and visit.reply.status not in DECLINED]

    def failed(self, exchange):
        return self.stalls or any(visit.reply.fault or visit.reply.status in (500, 502) for visit in exchange.visits)

    def lacks_scope(self, exchange):
        """Idem had a reason to refuse it, which plain nginx has not."""
        return ((self.route.has_token or exchange.problem == "scope-missing") and exchange.caller == "anonymous"
                or self.route.reads_early and "before the token was verified" in self.guarded.log())

    def replaces_4xx(self, now):
        """After one backend's answer, a refusal by another or by access control leaves a doubt. Idem answers that with 502."""
        statuses = [visit.reply.status for visit in now.visits if self.locations[visit.location].guarded]
        if not statuses or now.response.status != 502:
            return False
        return 429 in statuses[1:] or self.without_guard(now.caller, now.script).response.status in (401, 403)

    def meets_pin(self, now):
        """Idem has refused it, and was right: another caller's request with this random key has reached a backend."""
        return (now.problem == "caller-changed" and self.is_pinned
                and any(each.caller != now.caller and (each.visits or self.stalls) for each in self.history))

    def earlier(self, now):
        """The requests before this one that may have used its scope."""
        return [each for each in self.history[:-1] if self.shared or each.caller == now.caller]

    # The checks

    def executes_once(self, now):
        executions = [visit for each in self.history for visit in self.executions(each)
                      if each.caller == now.caller or self.locations[visit.location].shared]
        assert len(executions) <= 1 or self.route.may_repeat, "executed more than once"

    def keeps_callers_apart(self, now):
        for location, caller, _ in now.marks:
            assert caller != "carol", "a cache answered"
            assert caller == now.caller or self.locations[location].shared, "the response of another caller"

    def applies_access_control(self, now):
        """Which locations a request passes depends on the backends, so plain nginx gets the original's script."""
        def sources(exchange):
            return {mark[0] for mark in exchange.marks} | set(re.findall(b"<file>|original_status", exchange.response.body))

        def refuses(script):
            plain = self.without_guard(now.caller, script)
            return plain.response.status in (401, 403) and not sources(now) <= sources(plain)

        if sources(now):
            scripts = [each.script for each in self.history if each.visits and each.marks & now.marks]
            assert not all(map(refuses, scripts or [each.script for each in self.history])), \
                "a response for a caller whom plain nginx refuses"

    def is_whole(self, now):
        body = now.response.body.decode()
        if now.broke:
            assert any(visit.reply.fault and (visit.reply.stream or visit.reply.size >= MAX_RESPONSE)
                       for visit in now.visits), "no answer"
        for location, _, number in MARK.findall(body):
            script, _ = self.backend.requests[int(number)]
            assert "<end>" in body and body.count(".") == script[location].size, "a truncated response looks complete"

    def answers_as_plain_nginx(self, now):
        if not any(differs(now) for differs in (self.earlier, self.failed, self.lacks_scope, self.meets_pin, self.replaces_4xx)):
            plain = self.without_guard(now.caller, now.script)
            # Plain nginx can break off a sliced response in a named location.
            if not self.failed(plain) and plain.response.status != 502 and not (plain.broke and self.route.slices):
                assert now.content() == plain.content(), "the first response differs from plain nginx's"
                assert all(visit.body == self.body for visit in self.executions(now)), "the request's body was changed"

    def replays(self, now):
        first = next((each for each in self.earlier(now) if each.caller == now.caller and self.executions(each)), None)
        if not first or first.response.status >= 300 or any(map(self.failed, self.history)):
            return
        if any(not self.locations[visit.location].guarded and not visit.reply.redirect for visit in now.visits):
            return  # a router before the guard has answered
        if first.visits[-1].reply.size >= MAX_RESPONSE and now.problem == "response-not-kept":
            return
        assert now.response.replayed and now.content() == first.content(), "the retry is no replay of the first response"

    def releases(self, now):
        visits = [visit for each in [*self.earlier(now), now] for visit in each.visits if self.locations[visit.location].guarded]
        if not self.stalls and all(visit.reply.status in (429, 503) and not visit.reply.fault for visit in visits):
            assert now.problem != "outcome-unknown", "in doubt although nothing was executed"
        expected = [None, "outcome-unknown", "response-not-kept", *["key-reused"] * self.shared, *["token-invalid"] * self.lacks_scope(now)]
        if now.caller == "anonymous" and not all(location.shared for location in self.route.locations if location.role):
            expected += ["scope-missing"]
        assert now.problem in expected or self.meets_pin(now), "an unexpected error"

    def caches_nothing(self):
        numbers = {each.number for each in self.history}
        for path in pathlib.Path(self.guarded.path("cache")).rglob("*"):
            if path.is_file():
                assert not any(int(mark[2]) in numbers for mark in MARK.findall(path.read_text("latin-1"))), "a cache kept it"
