"""A server of an API that can stall, close its connections, or limit its payments. It writes the scene's ledger."""
import collections
import contextlib
import http.server
import os
import threading
import time

from harness.ports import free_port


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.server.is_closing:
            self.close_connection = True
            return
        status = self.server.decide(self.path, body.decode())
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_POST = answer

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class MockApi(http.server.ThreadingHTTPServer):
    """A payment takes `seconds`. If `at_once` payments are running, it gets 503 at once.
    If the bank has had `per_second` payments within a second, it gets 500 after its time."""
    request_queue_size = 1024

    def __init__(self, scene, seconds=0.04, at_once=None, per_second=None):
        self.port = free_port()
        super().__init__(("127.0.0.1", self.port), Handler)
        self.seconds, self.at_once, self.per_second = seconds, at_once, per_second
        self.ledger, self.lock, self.works = scene.dir / "ledger", threading.Lock(), threading.Event()
        self.is_closing = self.has_dead_member = False
        self.turns = self.running = self.stalled_probes = 0
        self.banked = collections.deque()
        self.works.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()
        scene.callback(self.server_close)
        scene.callback(self.shutdown)
        scene.callback(self.works.set)

    def decide(self, path, key):
        with self.lock:
            self.turns += 1
            if self.has_dead_member and self.turns % 2 == 0:
                return 502
            self.stalled_probes += path == "/health" and not self.works.is_set()
        self.works.wait()
        if path.startswith("/charges"):
            return self._pay(key)
        return 200 if path == "/health" else 404

    def _pay(self, key):
        with self.lock:
            if self.running == self.at_once:
                return 503
            self.running += 1
            status = 201 if self._ask_bank() else 500
            with self.ledger.open("a") as ledger:
                print("start", key, os.getpid(), file=ledger)
        time.sleep(self.seconds)
        with self.lock:
            self.running -= 1
        return status

    def _ask_bank(self):
        now = time.monotonic()
        while self.banked and self.banked[0] < now - 1:
            self.banked.popleft()
        if len(self.banked) == self.per_second:
            return False
        self.banked.append(now)
        return True
