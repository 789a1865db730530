"""A shop's carts and payments, in the test's own process.

A gateway has it as its backend. A package's application has the route POST /orders, whose key is the cookie "cart". Its middleware
first asks POST /load whether the cart is "full", and its handler trusts that: it sends the form to POST /orders?loaded=ANSWER.

The form's field "card" decides what a full cart gets:

    good, other  a charge, 201 and the cookie "receipt"; the cart is then empty
    declined     402
    broken       a charge, and then 500
    busy         503 before the charge
    closed       likewise, with Retry-After
    lost         a charge, and then a closed connection

An empty cart gets 409.
"""
import collections
import http.cookies
import http.server
import threading
import urllib.parse


class Till:
    def __init__(self):
        self.lock = threading.Lock()
        self.full = set()
        self.charges, self.loads, self.handled = (collections.Counter() for _ in range(3))  # by cart
        self.gates = {}
        till = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                form = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                cookies = {name: morsel.value for name, morsel in http.cookies.SimpleCookie(self.headers.get("Cookie", "")).items()}
                path, _, query = self.path.partition("?")
                fields = dict(urllib.parse.parse_qsl(f"{query}&{form}"))
                status, body, headers = till.load(cookies) if path == "/load" else till.order(cookies, fields)
                if status:
                    self.send_response(status)
                    for name, value in {**headers, "Content-Length": len(body)}.items():
                        self.send_header(name, str(value))
                    self.end_headers()
                    self.wfile.write(body.encode())

            def log_message(self, *_):
                pass

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 64

            def handle_error(self, *_):
                """A killed application has left."""

        self.server = Server(("127.0.0.1", 0), Handler)
        self.port = self.server.server_port
        self.url = f"http://127.0.0.1:{self.port}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        for gate in self.gates.values():
            gate.set()
        self.server.shutdown()
        self.server.server_close()

    def hold(self, name):
        """Makes the payments of the cart with this id wait, or the middleware of the requests whose cookie "slow" has this value."""
        self.gates[name] = threading.Event()
        return self.gates[name]

    def wait(self, name):
        if name in self.gates:
            self.gates[name].wait(60)

    def load(self, cookies):
        with self.lock:
            state = "full" if cookies.get("cart") in self.full else "empty"
            self.loads[cookies.get("cart")] += 1
        self.wait(cookies.get("slow"))
        return 200, state, {}

    def order(self, cookies, fields):
        cart, card = cookies.get("cart"), fields.get("card")
        with self.lock:
            is_full = fields["loaded"] == "full" if "loaded" in fields else cart in self.full
            self.handled[cart] += 1
        self.wait(cart)
        if not is_full:
            return 409, "empty", {}
        if card in ("declined", "busy", "closed"):
            return 402 if card == "declined" else 503, card, {"Retry-After": "1"} if card == "closed" else {}
        with self.lock:
            self.charges[cart] += 1
            number = self.charges[cart]
            if card in ("good", "other"):
                self.full.discard(cart)
        if card in ("broken", "lost"):
            return 500 if card == "broken" else None, card, {}
        return 201, f"order {number} with the card {card}", {"Set-Cookie": f"receipt={number}"}
