"""What a client sends for each feature of features.py."""
import contextlib
import dataclasses
import functools
import gzip
import json
import random
import socket
import sys
import time
import urllib.parse
import uuid
from collections.abc import Callable, Iterator

from load import CALLER

WORDS = "blue cotton shirt Größe café 東京 tea set of six glass jar with lid \"new\" 3/4 wool socks żółty kubek".split()
BOUNDARY = "----FormBoundary7MA4YWxkTrZu0gW"
# Each operation replaces this text in its body, so that a webhook or a form is a new one.
PLACEHOLDER = b"00000000-0000-0000-0000-000000000000"
BROWSER = {"Origin": "http://bench", "Sec-Fetch-Site": "same-origin", "Sec-Fetch-Mode": "navigate", "Sec-Fetch-Dest": "document", "Accept": "text/html",
           "Cookie": "session=8e03978e40d543dd8e03978e40d543dd"}

Body = tuple[str, bytes]  # its type, and its bytes


@functools.cache
def make_order(kilobytes: int) -> Body:
    """Its members are not sorted, and it has escapes, fractions and nested values."""
    chance, items, size = random.Random(kilobytes), [], 0
    while size < 1000 * kilobytes - 300:
        items.append({"sku": f"SKU-{chance.randrange(10**6):06}", "name": " ".join(chance.sample(WORDS, 4)), "quantity": chance.randint(1, 9),
                      "price": {"net": chance.randrange(10**5) / 100, "currency": "EUR"}, "tags": chance.sample(WORDS, chance.randrange(3)),
                      "gift": chance.random() < 0.1, "note": None})
        size += len(json.dumps(items[-1], ensure_ascii=False).encode()) + 2
    return "application/json", json.dumps({"type": "order", "id": PLACEHOLDER.decode(), "items": items}, ensure_ascii=False).encode()


def make_small_order(_size: int) -> Body:
    return make_order(1)


@functools.cache
def make_upload(kilobytes: int) -> Body:
    head = f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="file"; filename="scan.pdf"\r\nContent-Type: application/pdf\r\n\r\n'
    return f"multipart/form-data; boundary={BOUNDARY}", head.encode() + random.Random(0).randbytes(1000 * kilobytes) + f"\r\n--{BOUNDARY}--\r\n".encode()


@functools.cache
def make_form(fields: int) -> Body:
    chance = random.Random(fields)
    values = {"cart": PLACEHOLDER.decode()} | {f"line_{number}": " ".join(chance.sample(WORDS, 4)) for number in range(1, fields)}
    return "application/x-www-form-urlencoded", urllib.parse.urlencode(values).encode()


@dataclasses.dataclass(frozen=True)
class Feature:
    name: str
    title: str
    target: str  # "{size}" stands for the size
    make_body: Callable[[int], Body] = make_small_order
    sizes: tuple[int, int, int] = (1, 90, 900)  # below the default limit of a response, 1 MB
    unit: str = "kB"
    copies: int = 1  # of the request, sent at once; 0: as many as the size
    is_retry: bool = False  # each operation repeats the first one
    has_key: bool = True
    has_cart: bool = False  # each operation has a new cookie "cart"
    is_compressed: bool = False
    in_database: bool = False


JOB_TRANSACTION = Feature("job-transaction", "job's transaction", "/job-transactions?kb={size}", in_database=True)
FEATURES = [
    Feature("json", "JSON request", "/orders?kb=1", make_order),
    Feature("json-replay", "its replay", "/orders?kb=1", make_order, is_retry=True),
    Feature("response", "response", "/orders?kb={size}"),
    Feature("replay", "its replay", "/orders?kb={size}", is_retry=True),
    Feature("gzip", "compressed response", "/compressed?kb={size}", is_compressed=True),
    Feature("gzip-replay", "its replay", "/compressed?kb={size}", is_compressed=True, is_retry=True),
    Feature("stream", "event stream", "/streams?events={size}", sizes=(4, 400, 4000), unit="events"),
    Feature("stream-replay", "its replay", "/streams?events={size}", sizes=(4, 400, 4000), unit="events", is_retry=True),
    Feature("upload", "upload", "/uploads", make_upload, sizes=(10, 1500, 15000)),
    Feature("duplicates", "duplicates that wait", "/slow", sizes=(2, 6, 60), unit="requests", copies=0),
    Feature("webhook", "webhook", "/hooks", make_order, has_key=False),
    Feature("click", "double click", "/forms", make_form, sizes=(5, 90, 900), unit="fields", copies=2, has_key=False),
    Feature("checkout", "checkout, clicked twice", "/checkouts", make_form, sizes=(5, 90, 900), unit="fields", copies=2, has_key=False, has_cart=True),
    Feature("job", "job, with input and result", "/jobs?kb={size}", make_order),
    JOB_TRANSACTION,
    Feature("transaction", "route's transaction", "/transactions?kb={size}", in_database=True),
]


@dataclasses.dataclass
class Response:
    status: int
    headers: dict[str, str]  # by their names in lower case
    body: bytes


class Connection(contextlib.ExitStack):
    """A connection that stays open. This folder's http.py hides Python's http.client."""

    def __init__(self, port: int) -> None:
        super().__init__()
        self.port = port
        self.connect()

    def connect(self) -> None:
        self.close()
        self.socket = self.enter_context(socket.create_connection(("127.0.0.1", self.port), timeout=60))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.enter_context(self.socket.makefile("rb"))

    def send(self, line: str, headers: dict[str, str], body: bytes = b"") -> None:
        fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        self.socket.sendall(f"{line} HTTP/1.1\r\nHost: bench\r\nContent-Length: {len(body)}\r\n{fields}\r\n".encode() + body)

    def read_chunks(self) -> Iterator[bytes]:
        while size := int(self.stream.readline(), 16):
            yield self.stream.read(size + 2)[:-2]
        self.stream.readline()

    def read(self) -> Response:
        status = int(self.stream.readline()[9:12])
        fields = (line.partition(":") for line in iter(lambda: self.stream.readline().decode().strip(), ""))
        headers = {name.lower(): value.strip() for name, _, value in fields}
        body = b"".join(self.read_chunks()) if "transfer-encoding" in headers else self.stream.read(int(headers["content-length"]))
        if headers.get("connection") == "close":  # nginx does that after 1,000 requests
            self.connect()
        return Response(status, headers, body)


class Sender(contextlib.ExitStack):
    """Sends the operations of one feature at one size, over connections that stay open."""

    def __init__(self, port: int, feature: Feature, size: int, is_guarded: bool) -> None:
        super().__init__()
        self.feature, self.target, self.key = feature, feature.target.format(size=size), str(uuid.uuid4())
        self.connections = [self.enter_context(Connection(port)) for _ in range(feature.copies or size)]
        content_type, self.body = feature.make_body(size)
        self.headers = {"Authorization": CALLER, "Content-Type": content_type,
                        "Accept-Encoding": "gzip" if feature.is_compressed else "identity"}
        if feature.make_body is make_form:
            self.headers |= BROWSER | self.fetch_cookie()
        self.executions = (0 if feature.is_retry else 1) if is_guarded else len(self.connections)
        self.least_bytes = 900 * size if "kb={size}" in feature.target else 190 * size if "events=" in feature.target else 1
        self.operate()

    def fetch_cookie(self) -> dict[str, str]:
        """The gateway knows a browser by the cookie that it sets after a write on another route."""
        headers = self.headers | BROWSER | {"Content-Type": "application/json", "Idempotency-Key": self.key}
        self.connections[0].send("POST /orders?kb=1", headers, b"{}")
        cookie = self.connections[0].read().headers.get("set-cookie", "").partition(";")[0]
        return {"Cookie": f"{BROWSER['Cookie']}; {cookie}"} if cookie else {}

    def operate(self) -> float:
        """Returns the seconds until the last response has arrived."""
        if not self.feature.is_retry:
            self.key = str(uuid.uuid4())
        body = self.body.replace(PLACEHOLDER, self.key.encode(), 1)
        headers = self.headers | ({"Idempotency-Key": self.key} if self.feature.has_key else {})
        if self.feature.has_cart:
            headers["Cookie"] += f"; cart={self.key}"
        began = time.perf_counter()
        for connection in self.connections:
            connection.send(f"POST {self.target}", headers, body)
        responses = [connection.read() for connection in self.connections]
        seconds = time.perf_counter() - began
        for response in responses:
            is_compressed = response.headers.get("content-encoding") == "gzip"
            size = len(gzip.decompress(response.body) if is_compressed else response.body)
            if response.status not in (200, 201) or size < self.least_bytes or is_compressed != self.feature.is_compressed:
                sys.exit(f"{self.target} got {response.status} with {size} bytes:\n{response.headers}\n{response.body[:500]!r}")
        return seconds
