"""Runs the routes of sequences.py in every host, on one store, and plays a sequence.

A script in the query would be part of the request. So each handler answers with the file "response" instead, and each `ask` with "lookup".
Such a file has a line with the status, lines of NAME:VALUE, an empty line, and the body. A handler also adds a line to the file "ledger".

In a route's options, "user" stands for a function that takes Authorization as a verified user, and "cart" for one that returns the cookie cart.
Any other route has Authorization as its scope, unless it is for webhooks.
"""
import contextlib
import dataclasses
import http.client
import pathlib
import uuid

from harness.client import request
from harness.embedded import Service
from harness.gateway import settle
from harness.go_service import GoService
from harness.node import NodeService
from harness.outcomes import describe
from harness.python_service import PythonService
from harness.redis import redis
from harness.served import Served
from harness.tally import Tally
from sequences import ROUTES, make_lookup, make_request, make_response

HIDDEN = "X-Secret"
MAX_BODY = 16 << 20  # the default of the packages
# A checkout refuses a changed request that may have arrived before the last response, so such a request must clearly come later.
CHECKOUT_PAUSE = 0.05
# Each server writes these headers itself.
OF_SERVERS = {"connection", "content-length", "date", "keep-alive", "server", "transfer-encoding"}


@dataclasses.dataclass(frozen=True)
class Result:
    """What a client has got for one step, and how often the handler has run for it."""
    answer: str
    executions: int
    headers: tuple = ()
    body: bytes = b""


def read_result(answer, executions):
    """Joins the lines of a header, as any recipient may (RFC 9110, section 5.3)."""
    if b"<center>nginx</center>" in answer.body:  # The other servers send their own errors without a page.
        return Result(str(answer.status), executions)
    names = sorted({name.lower() for name, _ in answer.headers} - OF_SERVERS)
    headers = tuple((name, ", ".join(value.strip() for value in answer.all(name))) for name in names)
    return Result(describe(answer) if answer.replayed or b'"code"' in answer.body else str(answer.status), executions, headers, answer.body)


# ---- each host's routes ----


def spell_value(value):
    if isinstance(value, bool):
        return "on" if value else "off"
    return " ".join(value) if isinstance(value, list) else value


def write_lines(name, route, options):
    """Returns the lines of a route for idem.conf or for C. Without a contract, a package's PUT and DELETE need no key."""
    def write(methods, settings):
        return " ".join([",".join(methods), f"/{name}", *(f"{option.replace('_', '-')}='{spell_value(value)}'" for option, value in settings.items())])

    if "contract" in options:
        return [write(route.list_methods(), options)]
    return [write(["POST", "PATCH"], options), write(["PUT", "DELETE"], options | {"required": False})]


def spell_for_gateway(name, route):
    """Returns the arguments of `idem serve`."""
    options = {}
    for option, value in route.options.items():
        options |= {"ask": {"ask": "/lookup"}, "user": {}, "cart": {"key": route.places},
                    "event_id": {"key": value}, "ignore": {"fingerprint_body": f"json ignore={spell_value(value)}"}}.get(option, {option: value})
    words = [word for line in write_lines(name, route, options) for word in ("--route", line)]
    return words + ["--set", f"/{name} scope=$http_authorization verified"] * ("user" in route.options)


def spell_for_c(name, route):
    options = {option: value for option, value in route.options.items() if option not in ("ask", "cart")}
    return write_lines(name, route, options | ({"key": route.places} if "cart" in route.options else {}))


def list_routes(host):
    return [(name, route) for name, route in ROUTES.items() if host in route.hosts]


def spell_for_package(host):
    return {f"/{name}": route.options | ({} if route.is_for_events() or "user" in route.options else {"scope": True})
            for name, route in list_routes(host)}


class Backend(Tally):
    """The handler behind the gateway."""

    def __init__(self):
        super().__init__()
        self.response = self.lookup = None

    def _answer(self, connection, sent, _number):
        response = self.lookup if sent.path == "/lookup" else self.response
        if response.status == 0:
            return False
        headers = [*response.headers, *[("Content-Length", len(response.body))] * (response.status != 204), ("Connection", "close")]
        head = f"HTTP/1.1 {response.status} {http.client.responses[response.status]}\r\n" + "".join(f"{name}: {value}\r\n" for name, value in headers)
        connection.sendall(head.encode() + b"\r\n" + response.body)
        return False

    def take_executions(self):
        with self.lock:
            requests, self.requests = self.requests, []
        return sum(sent.path != "/lookup" for sent in requests)


# ---- all of them ----


class AllHosts(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory, self.hosts = pathlib.Path(directory), {}
        self.backend = self.enter_context(contextlib.closing(Backend()))

    def start(self):
        uri = f"unix:{redis().socket}?prefix={uuid.uuid4()}:&timeout=20s"
        routes = [word for each in list_routes("gateway") for word in spell_for_gateway(*each)]
        # Only a gateway can recognize a browser by a cookie of its own.
        gateway = Served(self.directory, "--store", uri, "--hide-header", HIDDEN, "--visitor-cookie", "off", "--set", f"server client_max_body_size={MAX_BODY}",
                         *routes, upstream=f"http://127.0.0.1:{self.backend.port}", scope=None, workers=1)
        self.callback(gateway.end)
        self.hosts["gateway"] = gateway.ready()

        def configure(host, spell=dict):
            return {"files": str(self.directory), "options": spell({"hide_headers": [HIDDEN]}),
                    "routes": {path: spell(options) for path, options in spell_for_package(host).items()}}

        def prepare_c(**settings):
            """The adapter's `ask` applies to all its routes, so the routes that ask have their own process."""
            lines = [line for name, route in list_routes("c") if ("ask" in route.options) == bool(settings) for line in spell_for_c(name, route)]
            return Service(self.directory, "threads", uri, lines, **settings, files=self.directory, hide=HIDDEN, anonymous="refuse", max_request=MAX_BODY)

        others = {"express": NodeService(self.directory, "express5", uri, "differential.js", **configure("express", NodeService.spell)),
                  **{form: PythonService(self.directory, form, uri, module="differential", **configure(form)) for form in ("fastapi", "flask", "django")},
                  "go": GoService(self.directory, "go", uri, caller="nobody", **configure("go")),
                  "c": prepare_c(), "c with ask": prepare_c(ask="file")}
        for name, service in others.items():
            self.hosts[name] = service.start()
            self.callback(service.stop)
        return self

    def prepare_handler(self, host, response, lookup):
        self.backend.response, self.backend.lookup = response, lookup
        if host != "gateway":
            for name, message in ("response", response), ("lookup", lookup):
                head = "".join(f"{field}:{value}\n" for field, value in message.headers)
                (self.directory / name).write_bytes(f"{message.status}\n{head}\n".encode() + message.body)

    def take_executions(self):
        ledger = self.directory / "ledger"
        if not ledger.exists():
            return self.backend.take_executions()
        count = ledger.read_bytes().count(b"\n")
        ledger.unlink()
        return count + self.backend.take_executions()

    def play(self, sequence, hosts):
        """Sends each step to the host that has its position in `hosts`, and returns the results."""
        unique, results, route = str(uuid.uuid4()), [], ROUTES[sequence.route]
        requests = [make_request(sequence, step, unique) for step in sequence.steps]
        for number, (step, sent, host) in enumerate(zip(sequence.steps, requests, hosts), 1):
            if route.is_checkout() and any(earlier != sent for earlier in requests[:number]):
                settle(CHECKOUT_PAUSE)
            self.prepare_handler(host, make_response(sequence, step, number), make_lookup(sequence, step))
            server = self.hosts["c with ask" if host == "c" and "ask" in route.options else host]
            try:
                answer = request(server, **sent)
            except ConnectionError:
                results.append(Result("no whole response", self.take_executions()))
            else:
                results.append(read_result(answer, self.take_executions()))
        return results
