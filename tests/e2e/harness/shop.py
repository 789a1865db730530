"""Shop: a small idempotent API, with one planted fault or in one of the dialects that are correct."""
import http.server
import itertools
import json
import select
import threading
import time
import urllib.parse

CALLERS = {"Bearer alice-token": "alice", "Bearer alice-renewed": "alice", "Bearer bob-token": "bob"}


class Shop(http.server.ThreadingHTTPServer):
    """The class attributes are its settings. Each effect is a line in the ledger."""
    fault = None
    work = 0.06  # seconds that an execution takes
    waits = False  # a duplicate waits for the first response, instead of getting 409
    reused, busy, missing = 422, 409, 400  # missing=None: keys are optional
    error = {"error": "refused"}
    key_max = 255
    callers = CALLERS  # None: it has no authentication
    lag = None  # seconds from the response to the effect
    rate = None  # every so many requests, one gets 429
    status = 201
    request_queue_size = 32

    def __init__(self, directory, tls=None, **settings):
        super().__init__(("127.0.0.1", 0), Handler)
        assert all(hasattr(self, name) for name in settings)
        self.__dict__.update(settings)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}/charges"
        self.ledger = directory / f"ledger{self.server_port}"
        self.ledger.touch()
        self.count = f"wc -l < {self.ledger}"
        self.requests, self.records = [], {}
        self.numbers = itertools.count(1)
        self.changed = threading.Condition()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address):
        """Clients hang up on purpose."""

    @staticmethod
    def key_of(request):
        return request.headers["Idempotency-Key"]

    @staticmethod
    def result(number, request):
        return {"id": f"ch_{number}", "currency": "eur"}

    @staticmethod
    def dress(body, request):
        """The last change to each body, also to a replay."""
        return body

    @staticmethod
    def intercept(request):
        """A status, a body and headers to answer with before anything else, or None."""

    @staticmethod
    def fingerprint(request):
        return request.body

    def effect(self):
        with self.ledger.open("a") as ledger:
            ledger.write("charge\n")

    def execute(self, request, gone=None):
        number = next(self.numbers)
        if self.lag is None:
            self.effect()
        else:
            threading.Timer(self.lag + self.work, self.effect).start()
        end = time.monotonic() + self.work
        if gone and select.select([request.connection], [], [], self.work)[0]:
            gone()
        time.sleep(max(0, end - time.monotonic()))
        return self.status, self.result(number, request)

    def serve(self, request):
        key, token = self.key_of(request), request.headers["Authorization"]
        caller = self.callers.get(token) if self.callers else "anyone"
        if self.rate and len(self.requests) % self.rate == 0:
            return 429, self.error
        if self.fault == "replay before authentication" and caller is None and ("alice", key) in self.records:
            caller = "alice"
        if caller is None:
            return 401, self.error
        if key is None and self.fault == "crash without a key":
            return 500, self.error
        if key is None and self.missing:
            return self.missing, self.error
        if key is not None and len(key) > self.key_max and self.fault != "long keys ignored":
            return 400, self.error
        if key is None or len(key) > self.key_max or self.fault == "no guard":
            return self.execute(request)
        return self.guard(request, ({"no scope": None, "scope by token": token}.get(self.fault, caller), key))

    def guard(self, request, name):
        mine = {"request": self.fingerprint(request), "response": None}
        with self.changed:
            record = self.records.get(name, mine) if self.fault == "check-then-set" else self.records.setdefault(name, mine)
            if record["request"] != mine["request"] and self.fault != "no fingerprint":
                return self.reused, self.error
            if record is not mine and self.waits:
                self.changed.wait_for(lambda: record["response"])
        if record is not mine:
            if record["response"] and self.fault == "executes, then replays":
                self.execute(request)
            if record["response"] and self.fault == "crash on a retry":
                return 500, self.error
            return record["response"] or (self.busy, self.error)
        response = self.execute(request, (lambda: self.records.pop(name)) if self.fault == "release on disconnect" else None)
        with self.changed:
            mine["response"] = response
            self.records.setdefault(name, mine)
            self.changed.notify_all()
        return response


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        self.query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        self.server.requests.append(self)
        status, body, *headers = self.server.intercept(self) or self.server.serve(self)
        body = self.server.dress(body, self)
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for header in (("Content-Length", len(body)), ("X-Request-Id", len(self.server.requests)), *headers):
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_PATCH = do_DELETE = do_POST
