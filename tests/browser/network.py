"""A proxy between the browser and a server. It serves files of its own, and plays a fault for each POST."""
import contextlib
import http.client
import http.cookies
import http.server
import pathlib
import threading

from harness.gateway import ROOT
from harness.ports import free_port

CLIENT = pathlib.Path(ROOT, "node/client.mjs").read_text()
HTML = ("Content-Type", "text/html")
EMPTY_PAGE = '<!doctype html><link rel="icon" href="data:,">'
# Shortens the pauses of send() and a form's lock against a double click, but not the timeout.
HURRY = """window.realTimeout ??= setTimeout;
    window.setTimeout = (callback, ms, ...rest) => realTimeout(callback, ms <= 20000 ? ms / 100 : ms, ...rest); 0"""
# These faults answer in the server's place.
ANSWERS = {
    "401": (401, [], b""),
    "403": (403, [], b""),
    "404": (404, [HTML], b"<h1>Not Found</h1>"),
    "outage": (502, [HTML], b"<h1>Bad Gateway</h1>"),
    "login page": (200, [HTML], b"<!doctype html><form>Sign in</form>"),
    "redirect": (302, [("Location", "/orders")], b""),
}


class Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        with contextlib.suppress(ConnectionError):  # The browser has left.
            super().handle()

    def forward(self, body=None):
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.upstream, timeout=120)) as server:
                server.request(self.command, self.path, body, dict(self.headers))
                response = server.getresponse()
                return response.status, response.getheaders(), response.read()
        except (OSError, http.client.HTTPException):
            return ANSWERS["outage"]

    def answer(self, status, headers, body, missing=0):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("connection", "keep-alive", "content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body) + missing))
        self.end_headers()
        self.wfile.write(body)

    def check_token(self):
        """If the network has a token, the API's paths need it, and then need no CSRF token from the page."""
        if not self.server.token or self.path not in ("/me", "/orders"):
            return True
        self.headers["X-CSRFToken"] = http.cookies.SimpleCookie(self.headers["Cookie"])["csrftoken"].value
        return self.headers["Authorization"] == f"Bearer {self.server.token}"

    def do_GET(self):
        file = self.server.files.get(self.path.partition("?")[0])
        if not self.check_token():
            self.answer(*ANSWERS["401"])
        elif file is None:
            self.answer(*self.forward())
        elif callable(file):
            self.answer(*file())
        else:
            self.answer(200, [("Content-Type", "text/javascript") if self.path.endswith(".js") else HTML], file.encode())

    def do_OPTIONS(self):
        self.answer(*self.forward())

    def do_POST(self):
        body, faults = self.rfile.read(int(self.headers["Content-Length"])), self.server.faults
        fault = faults.pop(0) if len(faults) > 1 else faults[0]
        if not self.check_token():
            fault = "401"
        self.server.keys.append(self.headers["Idempotency-Key"])
        response = fault if isinstance(fault, tuple) else ANSWERS.get(fault) or self.forward(body)
        if fault == "hold":
            self.server.released.wait(120)
        if fault == "replace":
            response = ANSWERS["outage"]
        if fault != "drop":
            self.answer(*response, missing=int(fault == "cut"))
        self.close_connection = fault in ("drop", "cut")


class Network(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, upstream=None, files=()):
        super().__init__(("127.0.0.1", free_port()), Relay)
        self.upstream, self.url = upstream, f"http://127.0.0.1:{self.server_port}"
        self.files = {"/empty": EMPTY_PAGE, "/favicon.ico": "", "/static/idem-client.js": CLIENT, **dict(files)}
        self.faults, self.keys, self.released = ["pass"], [], threading.Event()
        self.token = None
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def play(self, *faults):
        """The last fault repeats. A fault can be an answer, or a name in ANSWERS. These let the server run, and then treat its response:

        pass      delivers it
        hold      delivers it once `released` is set
        replace   sends a 502 instead
        cut       closes the connection within its body
        drop      closes the connection before it, so that the browser may silently resend the request
        """
        self.faults = list(faults)

    def __exit__(self, *_):
        self.released.set()
        self.shutdown()
        self.server_close()
