"""The API that the consumers call, with a ledger of its effects."""
import collections
import contextlib
import http.server
import json
import threading

from harness.ports import free_port


class Api:
    """An effect is a path and a sale's id. `statuses` has the next answers for an effect, of which only 429 leaves it undone."""

    def __init__(self):
        self.port = free_port()
        self.ledger = []
        self.statuses = {}
        self._held, self._gate = None, threading.Event()
        execute = self._execute

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response_only(execute((self.path, json.loads(body)["id"])))
                self.send_header("Content-Length", "0")
                with contextlib.suppress(ConnectionError):  # The consumer was killed.
                    self.end_headers()

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 128

        self._server = Server(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def stop(self):
        self.release()
        self._server.shutdown()
        self._server.server_close()

    def _execute(self, effect):
        status = (self.statuses.get(effect) or [201]).pop(0)
        if status != 429:
            self.ledger.append(effect)
        if effect == self._held:
            self._gate.wait()
        return status

    def hold(self, path, sale):
        """The effect happens, but its answer waits for release()."""
        self._held = (path, sale)

    def is_holding(self):
        return self._held in self.ledger

    def release(self):
        self._gate.set()

    def count(self, path):
        return collections.Counter(sale for each, sale in self.ledger if each == path)
