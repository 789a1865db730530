"""The clients and the backend, which write down all that they see. checker.py describes the events."""
import collections
import contextlib
import hashlib
import itertools
import json
import random
import socket
import threading
import time
import uuid

from checker import LEASE, is_final
from harness.client import Http1
from harness.load import code
from harness.tally import Tally, chunk

CLIENTS = 12
CALLERS = ("ann", "bob", "eve")
# Far longer than a freeze and an execution together.
PATIENCE = 60
# What nginx writes anew for each response.
ANEW = {"date", "server", "connection", "content-length", "transfer-encoding", "idempotent-replayed"}


def digest(status, reason, headers, body):
    kept = sorted((field for field in headers if field[0].lower() not in ANEW), key=lambda field: field[0])
    return hashlib.sha256(repr((status, reason, kept)).encode() + body).hexdigest()[:16]


class Backend(Tally):
    """Executes all that it gets, and gives each execution a response that no other has.

    ?mishaps=busy.lost,lost scripts a key's first executions: "busy" answers 429, and "lost" closes the connection instead of answering.
    A visitor's cookie is sessionid=KEY.CALLER.SESSION, and ?renew=1 makes the execution's number its session.
    """

    def __init__(self, history):
        self.history, self.running, self.ledger = history, {}, collections.defaultdict(list)
        super().__init__()

    def _answer(self, connection, request, number):
        def header(name):
            return (request.header(name) or [None])[0]

        key, caller = header("Idempotency-Key"), header("Authorization")
        cookies = [f"caller={caller}", f"execution={number}"]
        if header("Cookie"):
            key, caller, _ = header("Cookie").partition(";")[0].removeprefix("sessionid=").split(".")
            cookies = [f"sessionid={key}.{caller}.{number}"] if request.arg("renew") else []
        event = {"type": "execution", "id": number, "request": int(header("X-Request-Id")), "caller": caller,
                 "key": key, "body": request.body.decode(), "attempt": int(header("Idempotency-Attempt") or 0),
                 "gateway": int(header("X-Gateway")), "worker": int(header("X-Worker")), "start": time.monotonic(), "sent": False, "cut": False}
        with self.lock:
            earlier = self.ledger[event["caller"], event["key"]]
            mishap = dict(enumerate((request.arg("mishaps") or "").split(","))).get(len(earlier), "")
            status = event["status"] = 429 if "busy" in mishap else 400 if event["body"] == "invalid" else int(request.arg("status"))
            earlier.append(event)
            self.running[connection] = event
        stream = request.arg("stream") and status == 201
        body = random.Random(number).randbytes(int(request.arg("size")))
        pieces = [b"data: %s\n\n" % body[n::4].hex().encode() for n in range(4)] if stream else [body]
        headers = [("Content-Type", "text/event-stream" if stream else "application/octet-stream"), ("X-Execution", str(number)),
                   *(("Set-Cookie", cookie) for cookie in cookies)]
        event.update(digest=digest(status, f"Number {number}", headers, b"".join(pieces)))
        framing = ("Transfer-Encoding", "chunked") if stream else ("Content-Length", str(len(body)))
        head = "\r\n".join([f"HTTP/1.1 {status} Number {number}", *map(": ".join, [*headers, framing]), "Connection: close", "\r\n"]).encode()
        *early, last = [head, *map(chunk, pieces), chunk(b"")] if stream else [head + body]
        try:
            for piece in early:
                connection.sendall(piece)
                time.sleep(float(request.arg("seconds")) / len(early))
            time.sleep(0 if early else float(request.arg("seconds")))
            event["end"] = time.monotonic()  # nobody can have the whole response before this
            if "lost" in mishap:
                event["cut"] = event["cut"] or event["end"]
            else:
                connection.sendall(last)
                event["sent"] = True
        finally:
            with self.lock:
                del self.running[connection]
            self.history.append({"end": time.monotonic(), **event})
        return False

    def executing(self, gateway):
        with self.lock:
            return [event for event in self.running.values() if event["gateway"] == gateway]

    def cut(self, gateway):
        """Breaks that gateway's connections, and returns their number."""
        with self.lock:
            victims = [connection for connection, event in self.running.items() if event["gateway"] == gateway]
            for connection in victims:
                self.running[connection]["cut"] = self.running[connection]["cut"] or time.monotonic()
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
        return len(victims)


class Connection(Http1):
    """Remembers the header of a response that breaks off."""
    head = None

    def read_head(self):
        self.head = super().read_head()
        return self.head


def new_request(number, caller, key, body, gateway, **more):
    return {"type": "request", "id": number, "caller": caller, "key": key, "body": body, "policy": "reject", "gateway": gateway,
            "late": False, "revoked": False, "audit": False, "start": time.monotonic(), "ending": "no connection",
            "status": None, "code": None, "execution": None, "replayed": False, "stream": False, "digest": None, **more}


def read_response(connection, event):
    try:
        response = connection.read()
        event.update(ending="complete", code=code(response), digest=digest(response.status, response.reason, response.headers, response.body))
    except TimeoutError:
        event["ending"] = "timeout"
    finally:
        if connection.head:
            headers = dict(connection.head[2])
            event.update(status=connection.head[0], execution=int(headers.get("X-Execution", 0)) or None,
                         replayed="Idempotent-Replayed" in headers, stream=headers.get("Content-Type") == "text/event-stream")


class Clients:
    def __init__(self, history, gateways, seed):
        self.history, self.gateways, self.seed = history, gateways, seed
        self.ids, self.numbers = itertools.count(1), itertools.count()
        self.over, self.threads = threading.Event(), []

    def start(self):
        for number in range(CLIENTS):
            self.spawn(self._client, random.Random(f"{self.seed} client {number}"))
        self.spawn(self._renewing_client, random.Random(f"{self.seed} renewals"))

    def stop(self):
        self.over.set()
        for thread in self.threads:
            thread.join()

    def spawn(self, function, *arguments):
        self.threads.append(threading.Thread(target=function, args=arguments, daemon=True))
        self.threads[-1].start()

    def script(self, key):
        """The policy for doubt, the timeout and the backend's behaviour follow from the key, so all who use a key send the same URI."""
        dice = random.Random(f"{self.seed} {key}")
        policy, seconds, busy = dice.choice(["reject"] * 3 + ["retry"]), dice.choice([0] * 24 + [0.05, 0.1, 0.2, 0.4] * 3 + [1, 4]), dice.random() < 0.1
        if not key.startswith("key"):
            policy, seconds, busy = *key.split("-")[1:3], key.startswith(("slowbusy", "renewbusy"))
        late = key.startswith(("late", "renew")) or key.startswith(("key", "case")) and dice.random() < 0.5
        mishaps, stream = (key.split("-")[3], False) if key.startswith("case") else ("busy" * busy, dice.random() < 0.3 and not key.startswith("lateplain"))
        return policy, late, (f"seconds={seconds}&size={dice.choice([20, 200, 200, 3000, 3000, 20000])}&status={dice.choice([201] * 9 + [500])}"
                              + f"&mishaps={mishaps}" + "&stream=1" * stream)

    def send(self, caller, key, body, gateway, hang_up=None, revoked=False, audit=False):
        """One request. hang_up: after so many seconds."""
        policy, late, query = self.script(key)
        event = new_request(next(self.ids), caller, key, body, gateway, policy=policy, late=late, revoked=revoked, audit=audit)
        with contextlib.suppress(OSError), Connection(self.gateways[gateway].port, PATIENCE) as connection:
            event["ending"] = "broken"
            connection.send("/late" * late + f"/{policy}?{query}", key, body.encode(),
                            headers=[("Authorization", caller), ("X-Request-Id", event["id"]), *[("X-Revoked", "1")] * revoked])
            if hang_up is None:
                read_response(connection, event)
            else:
                time.sleep(hang_up)
                event["ending"] = "hung up"
                (connection.reset if event["id"] % 2 else connection.close)()
        event["end"] = time.monotonic()
        self.history.append(event)
        return event

    def _retry(self, dice, caller, key, body, tries):
        for _ in range(tries):
            hang_up = dice.random() * 0.2 if dice.random() < 0.1 else None
            answer = self.send(caller, key, body, dice.randrange(len(self.gateways)), hang_up)
            if self.over.wait(dice.uniform(0.05, 0.3)) or is_final(answer):
                return

    def _client(self, dice):
        while not self.over.is_set():
            # A new key, one that others are using right now, or any earlier one.
            newest = next(self.numbers)
            number = dice.choice([newest // 3] * 4 + [max(newest // 3 - dice.randrange(20), 0), dice.randrange(newest // 3 + 1)])
            caller, key = dice.choice([CALLERS[number % len(CALLERS)]] * 4 + list(CALLERS)), f"key-{number}"
            if dice.random() < 0.08:
                self.send(caller, key, "usual", dice.randrange(len(self.gateways)), revoked=True)
            for body in dice.choice([["usual"]] * 8 + [["other"], ["invalid", "usual"]]):
                self._retry(dice, caller, key, body, 4)

    def _renewing_client(self, dice):
        """Sends each request under three credentials at once, with a random key."""
        while not self.over.wait(0.3):
            key = f"renew{dice.choice(['', 'busy'])}-reject-{dice.choice([0, 0.1, 1])}-{uuid.UUID(int=dice.getrandbits(128), version=4)}"
            for token in CALLERS:
                self.spawn(self._retry, random.Random(dice.random()), token, key, "usual", 3)

    def provoke(self, gateway):
        """Starts slow requests at that gateway, and duplicates at another. Returns the key that is most likely to be taken over."""
        def duplicate(key):
            time.sleep(1)
            while not is_final(self.send("ann", key, "usual", (gateway + 1) % len(self.gateways))) and not self.over.wait(0.3):
                pass

        # The backend ends "slowbusy" with 429, so a stale execution tries to release its successor's key.
        for kind in ("late-reject-2", f"late-reject-{LEASE + 2}", f"late-retry-{LEASE + 2}",
                     "slow-reject-2", f"slow-reject-{LEASE + 2}", "slow-retry-2", f"slowbusy-retry-{LEASE + 2}", f"slow-retry-{LEASE + 2}"):
            key = f"{kind}-{next(self.ids)}"
            self.spawn(self.send, "ann", key, "usual", gateway)
            self.spawn(duplicate, key)
        return key

    def outlast_timeout(self):
        """Provoked requests meet faults, which excuse a lost response. This one is sent after the last fault."""
        self.send("ann", f"lateplain-reject-2-{next(self.ids)}", "usual", 0)

    def probe(self, gateway):
        """Whether that gateway executes a new key."""
        return bool(self.send("ann", f"probe-reject-0-{next(self.ids)}", "usual", gateway)["execution"])

    def audit(self):
        """Retries every key of every caller, until its answer is final."""
        bodies = {(event["caller"], event["key"]): "usual" for event in self.history if event["type"] == "request"}
        bodies.update({(event["caller"], event["key"]): event["body"] for event in self.history
                       if event["type"] == "execution" and event["status"] not in (400, 429)})
        left = [((caller, key), body) for (caller, key), body in bodies.items() if not key.startswith("form")]
        stuck = threading.Event()

        def work():
            with contextlib.suppress(IndexError):
                while not stuck.is_set():
                    (caller, key), body = left.pop()
                    deadline = time.monotonic() + PATIENCE
                    while not is_final(self.send(caller, key, body, len(left) % len(self.gateways), audit=True)):
                        if time.monotonic() > deadline:
                            stuck.set()
                            return
                        time.sleep(0.3)
                    time.sleep(0.07)

        for _ in range(CLIENTS):
            self.spawn(work)
        self.stop()


def save(history, path):
    with open(path, "w", encoding="utf-8") as out:
        out.writelines(json.dumps(event) + "\n" for event in sorted(history, key=lambda event: event["start"]))
