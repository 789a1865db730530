"""Generates the sequences of test_differential.py, and turns their steps into requests and responses.

A step is a dictionary that names how it differs from the usual one, which has the first value of each entry in CHOICES.
"""
import dataclasses
import gzip
import itertools
import json
import random
import urllib.parse
import zlib

from harness.client import Response

PACKAGES = ("express", "fastapi", "flask", "django", "go")
HOSTS = ("gateway", *PACKAGES, "c")
WITHOUT_C = ("gateway", *PACKAGES)
# Each play replaces this with a new UUID, so that it finds no record of another play.
UNIQUE = "UUID"


# ---- routes ----


@dataclasses.dataclass(frozen=True)
class Route:
    """options has the driver's names, and "ask", "user" and "cart" stand for functions: see all_hosts.py.

    places says where the key can be, in the gateway's syntax. choices replaces entries of CHOICES.
    """
    options: dict
    places: str = "$http_idempotency_key"
    hosts: tuple = HOSTS
    choices: dict = dataclasses.field(default_factory=dict)

    def is_for_events(self):
        return self.options.get("contract", "").endswith(("webhooks", "cloudevents"))

    def is_checkout(self):
        return self.options.get("contract") == "checkout"

    def list_methods(self):
        """Returns the methods that a package guards with these options."""
        if self.is_for_events():
            return ["POST"]
        return ["POST", "PATCH"] if self.options.get("contract") == "draft" else ["POST", "PATCH", "PUT", "DELETE"]


def receive_events(place, **options):
    return Route({"contract": "standard-webhooks", "event_id": place, **options}, place)


def check_out(place):
    """A package gets the cart's id from a function, and not from a place."""
    return Route({"contract": "checkout", "key": place, "window": "10m"}, place, ("gateway", "c"))


IN_DOUBT = {"status": [504, 504, 504, 201, 500, 502, 408]}
ROUTES = {
    "plain": Route({}),
    "optional": Route({"required": False}),
    "retrying": Route({"in_doubt": "retry"}),
    "repeatable": Route({"repeatable": True}),
    "asking": Route({"ask": True}, choices=IN_DOUBT),
    "asking-strictly": Route({"ask": True, "ask_proof": "strict"}, hosts=WITHOUT_C, choices=IN_DOUBT),
    "ignoring": Route({"ignore": ["/sign"]}),
    "raw": Route({"fingerprint_body": "raw", "max_response": "1k"}),
    "draft": Route({"contract": "draft"}, choices={"key": [(f'"{UNIQUE}"',)] * 4 + [(UNIQUE,), (), (f'"{UNIQUE}";a=1',), (f'"a {UNIQUE}"',), ('""',)]}),
    "cloudevents": Route({"contract": "cloudevents"}, "$http_ce_source $http_ce_id or body=/source body=/id or body=/0/source body=/0/id"),
    "github": Route({"contract": "github-webhooks", "max_response": "1k"}, "$http_x_github_delivery"),
    "shopify": Route({"contract": "shopify-webhooks"}, "$http_x_shopify_webhook_id or $http_x_shopify_event_id or $http_shopify_webhook_id"),
    "standard": Route({"contract": "standard-webhooks"}, "$http_webhook_id or $http_svix_id"),
    "stripe": Route({"contract": "stripe-webhooks"}, "body=/id"),
    "id-in-members": receive_events("body=/event_id or body=/id"),
    "id-in-form": receive_events("form=id or $arg_id", ignore=["/sign"]),
    "id-in-query": receive_events("$arg_id or $http_x_event_id"),
    "id-in-parts": receive_events("$http_x_shop body=/order/id or form=id"),
    "double-submit": Route({"contract": "double-submit", "user": True, "window": "10m"},
                           "$http_idempotency_key or $arg_idempotency_key or form=idempotency_key", WITHOUT_C),
    "clicks": Route({"contract": "double-submit", "user": True, "window": "10m"}, hosts=WITHOUT_C, choices={"key": [(), (), (UNIQUE,)]}),
    "checkout": Route({"contract": "checkout", "cart": True, "window": "10m"}, "$cookie_cart",
                      choices={"key": [(UNIQUE,), (), ("",), (f"{UNIQUE}-2",), (UNIQUE, f"{UNIQUE}-2")]}),
    "cart-in-cookie": check_out("$cookie_cart"),
    "cart-in-form": check_out("form=cart"),
    "cart-in-member": check_out("body=/cart"),
}
# Their answers need nginx's variables, so every other host refuses them at its start.
CONTRACTS_OF_THE_GATEWAY = {"a2a", "acp", "jsonrpc", "openai", "repeatable-requests", "stripe"}


# ---- codings ----


def pack_gzip(data):
    return gzip.compress(data, 1, mtime=0)


def pack_brotli(data):
    """Uses only uncompressed meta-blocks (RFC 7932, section 9.2). The stream's first bit sets the window's size."""
    blocks = [data[start:start + 65536] for start in range(0, len(data), 65536)]
    heads = [((len(block) - 1) << 3 | 1 << 19) << (number == 0) for number, block in enumerate(blocks)]
    return b"".join(head.to_bytes(3, "little") + block for head, block in zip(heads, blocks)) + (b"\3" if blocks else b"\6")


# The lines of Content-Encoding, and what happens to the body.
CODINGS = {
    None: ((), bytes),
    "gzip": (("gzip",), pack_gzip),
    "gzip in two members": (("gzip",), lambda data: pack_gzip(data[:5]) + pack_gzip(data[5:])),
    "gzip and further bytes": (("gzip",), lambda data: pack_gzip(data) + b"more"),
    "gzip and zeros": (("gzip",), lambda data: pack_gzip(data) + bytes(4)),
    "cut gzip": (("gzip",), lambda data: pack_gzip(data)[:-4]),
    "unpacked gzip": (("gzip",), bytes),
    "undeclared gzip": ((), pack_gzip),
    "gzip twice": (("gzip", "gzip"), lambda data: pack_gzip(pack_gzip(data))),
    "gzip in capitals": (("GZIP",), pack_gzip),
    "x-gzip": (("x-gzip",), pack_gzip),
    "deflate": (("deflate",), zlib.compress),
    "raw deflate": (("deflate",), lambda data: zlib.compress(data, wbits=-15)),
    "deflate called gzip": (("gzip",), zlib.compress),
    "br": (("br",), pack_brotli),
    "identity": (("identity",), bytes),
}


def encode(coding, body):
    lines, pack = CODINGS[coding]
    return [("Content-Encoding", line) for line in lines], pack(body)


# ---- what a step can choose ----

JSON, FORM, EVENTS = "application/json", "application/x-www-form-urlencoded", "text/event-stream"
# The lines of Content-Type, and the syntax of the body.
BODIES = {
    "json": ((JSON,), "json"),
    "json with a charset": (("Application/JSON; charset=utf-8",), "json"),
    "json with a suffix": (("application/cloudevents+json",), "json"),
    "json called text": (("text/plain",), "json"),
    "json called a form": ((FORM,), "json"),
    "json without a type": ((), "json"),
    "json with a byte order mark": ((JSON,), "marked json"),
    "cut json": ((JSON,), "cut json"),
    "large json": ((JSON,), "large json"),
    "form": ((FORM,), "form"),
    "form without a type": ((), "form"),
    "multipart": (("multipart/form-data; boundary=cut",), "multipart"),
    "empty": ((JSON,), "empty"),
}
# The type and the body of a response. STEP stands for the step's number, so a replay shows whose response it is.
CONTENTS = {
    "json": (JSON, '{"order":STEP}'),
    "text": ("text/plain", "order STEP"),
    "empty": ("text/plain", ""),
    "long": ("text/plain", "order STEP" + "." * 2000),
    "success": (JSON, '{"status":"SUCCESS","order":STEP}'),
    "retry": (JSON, '{"status":"RETRY","order":STEP}'),
    "retry called text": ("text/plain", '{"status":"RETRY","order":STEP}'),
    "cut retry": (JSON, '{"status":"RETRY","order":STEP'),
    "retry in an event": (EVENTS, 'id: 1\ndata: {"status":"RETRY","order":STEP}\n\n'),
    "events": (EVENTS, "id: 1\ndata: STEP\n\nid: 2\ndata: last\n\n"),
}

TWO_OUTCOMES = ("Idempotency-Outcome: executed", "Idempotency-Outcome: not-executed")

# Several values of a header are several lines.
OF_REQUEST = {
    "method": ["POST", "PATCH", "PUT", "DELETE"],
    "query": ["", "?", "?a=1", "?a=%31", "?a=1&a=2", "?a=b+c/%2f"],
    # The values in the key's place. Any that is no string is JSON.
    "key": [(UNIQUE,), (), ("",), (f'"{UNIQUE}"',), (f"{UNIQUE}-1",), (f"{UNIQUE}-2",), (f"a {UNIQUE}",), (f"{UNIQUE},{UNIQUE}",), (f"ü-{UNIQUE}",),
            (f"{UNIQUE}%41+",), (f'"{UNIQUE}',), (UNIQUE + "k" * 250,), ("undefined",), (None,), (7,), (True,), ([UNIQUE],),
            (UNIQUE, UNIQUE), (UNIQUE, f"{UNIQUE}-2"), ("", UNIQUE)],
    # Which of the route's alternatives has the key, and the values in those before it.
    "place": [0, 1, 2],
    "earlier": [(), ("",), ("undefined",), (None,), ([],), (f"{UNIQUE}-3",)],
    # The value of each part of a key but the last.
    "source": [("shop",), (), ("",), ("other",)],
    "underscores": [None, "beside", "instead"],
    "body": [None, *BODIES],  # None suits the key's place.
    "amount": ["1", "2", "1.0", '"é"', '"\\u00e9"'],
    "is_reordered": [False, True],
    # A member that some routes ignore.
    "noise": [None, *itertools.product(("sign", "time", "pending_webhooks", "csrfmiddlewaretoken"), "12")],
    "coding": list(CODINGS),
    "is_chunked": [False, True],
    "Authorization": [(f"alice-{UNIQUE}",), (f"bob-{UNIQUE}",), (), ("",)],
    "Host": [("a.example",), ("b.example",), ("A.Example.:8443",), ("10.0.0.1",), ("[::1]:80",), ("localhost",)],
    "X-Forwarded-Host": [(), ("a.example",), ("b.example",), ("b.example, a.example",), ("10.0.0.2, b.example",), ("10.0.0.2", "a.example"),
                         ("10.0.0.2", "b.example"), ("a.example", "b.example"), ("", "b.example")],
    "X-Forwarded-For": [(), ("192.0.2.1",), ("192.0.2.2",), ("192.0.2.1", "192.0.2.2")],
    "X-Tenant-Id": [(), ("a",), ("b",), ("a", "b")],
    "Cookie": [(), ("sessionid=a-0123456789abcdef",), ("sessionid=b-0123456789abcdef",), ("theme=dark; sessionid=a-0123456789abcdef",)],
    "Ce-Type": [(), ("paid",), ("sent",), ("paid", "sent")],
    "Accept": [(), ("text/html",), (JSON,), ("text/html;q=0.5", JSON), ("image/png", "text/html")],
    "Accept-Encoding": [(), ("gzip",), ("identity",), ("gzip;q=0",), ("*",), ("deflate, br",), ("gzip", "br"), ("br", "gzip"), ("*", "gzip;q=0")],
    "Last-Event-ID": [(), ("1",), ("2",), ("9",), ("",)],
    "Idempotency-Attempt": [(), ("1",)],
    "X-Requested-With": [(), ("XMLHttpRequest",)],
    "Precognition": [(), ("true",)],
}
OF_RESPONSE = {
    "status": [201, 200, 202, 204, 302, 303, 307, 400, 401, 402, 404, 408, 409, 422, 429, 500, 502, 503, 504],
    "content": list(CONTENTS),
    "packing": list(CODINGS),
    "fields": [(), ("Retry-After: 7",), ("Location: /orders/1",), ("X-Secret: 1",), ("X-Tag: a", "X-Tag: b"), ('ETag: "1"',),
               ("Set-Cookie: sid=1", "Set-Cookie: theme=dark"), ("Cache-Control: no-store",), ("Precognition-Success: true",),
               *((f"Idempotency-Outcome: {word}",) for word in ("executed", "refused", "not-executed", "unknown", "perhaps")), TWO_OUTCOMES],
    # The status and the Idempotency-Outcome of the response to "ask". With the status 0, the lookup fails without one.
    "lookup": [(201, "executed"), (201, None), (200, "refused"), (404, "not-executed"), (200, "unknown"), (404, None), (500, None), (503, None),
               (504, "unknown"), (0, None)],
}
CHOICES = OF_REQUEST | OF_RESPONSE
HEADERS = [name for name in OF_REQUEST if name[0].isupper()]
# A client or its proxies may change these in a retry.
OF_RETRY = ["Accept", "Accept-Encoding", "Last-Event-ID", "Idempotency-Attempt", "is_chunked", "is_reordered", "noise", "coding", "place"]
# These choices rarely matter alone. Each topic gives the first step's values, and the entries that its retries change.
TOPICS = [
    ({"Host": [("10.0.0.1",)], "key": [(f"{UNIQUE}-1",)], "X-Forwarded-Host": None}, ["X-Forwarded-Host", "Host"]),
    ({"packing": None, "content": None, "status": [200], "Accept-Encoding": [("gzip",)]}, ["Accept-Encoding"]),
    ({"content": ["events"], "status": [200], "packing": [None, "gzip", "deflate"]}, ["Last-Event-ID", "Accept-Encoding"]),
    ({"place": [1, 2], "earlier": None}, ["earlier", "place"]),
    ({"key": None, "body": None}, ["key"]),
    ({"coding": None, "body": None}, ["coding"]),
    ({"status": None, "fields": None}, ["amount"]),
    ({"noise": None, "body": None}, ["noise", "is_reordered"]),
    ({}, []),
]


# ---- sequences ----


@dataclasses.dataclass
class Sequence:
    route: str
    steps: list

    def list_choices(self):
        return CHOICES | ROUTES[self.route].choices

    def complete(self, step):
        return {name: values[0] for name, values in self.list_choices().items()} | step

    def is_isolated(self):
        """Tells whether each play has its own records. A key without UNIQUE needs a caller with it, and a cart has no caller."""
        def has_own_records(step):
            has_caller = any(step["Authorization"]) and not ROUTES[self.route].is_checkout()
            return has_caller or all(UNIQUE in str(value) or value == "" for value in step["key"] + step["earlier"])

        return all(has_own_records(self.complete(step)) for step in self.steps)

    def list_simpler(self):
        """Yields the sequences that lack one step, or one choice in all steps, or one choice in one step."""
        def drop(name, numbers):
            return Sequence(self.route, [{key: value for key, value in step.items() if key != name or number not in numbers}
                                         for number, step in enumerate(self.steps)])

        numbers = range(len(self.steps))
        if len(self.steps) > 1:
            yield from (Sequence(self.route, self.steps[:number] + self.steps[number + 1:]) for number in reversed(numbers))
        yield from (drop(name, numbers) for name in dict.fromkeys(itertools.chain(*self.steps)))
        yield from (drop(name, [number]) for number in numbers for name in self.steps[number])


def make_sequence(route, chance):
    """Returns a request, its retry, a changed retry, and sometimes the first request again."""
    sequence = Sequence(route, [])
    choices, usual = sequence.list_choices(), sequence.complete({})

    def choose(names, likelihood=1.0):
        return {name: chance.choice(choices[name]) for name in names if chance.random() < likelihood}

    start, changed = chance.choice(TOPICS)
    first = choose(CHOICES, 0.12) | {name: chance.choice(choices[name] if values is None or name in ROUTES[sequence.route].choices else values)
                                     for name, values in start.items()}
    retries = [choose(OF_RETRY, 0.1) | choose(changed, 0.5), choose(chance.sample(list(OF_REQUEST), 2)) | choose(changed, 0.7)]
    retries += [{}] * chance.randrange(2)
    steps = [first, *(first | changes | choose(OF_RESPONSE, 0.15) | choose(["lookup"]) for changes in retries)]
    sequence.steps = [{name: value for name, value in step.items() if value != usual[name]} for step in steps]
    return sequence


def generate(seed):
    """Successive seeds take the routes in turn."""
    route, chance = list(ROUTES)[seed % len(ROUTES)], random.Random(seed)
    return next(filter(Sequence.is_isolated, (make_sequence(route, chance) for _ in itertools.count())))


# ---- messages ----


def list_key_parts(route, step):
    """Yields each place that has a value, with that value."""
    alternatives = [alternative.split() for alternative in route.places.split(" or ")]
    chosen = step["place"] % len(alternatives)
    for number, (*sources, last) in enumerate(alternatives[:chosen + 1]):
        values = step["key"] if number == chosen else step["earlier"]
        if values:
            yield from itertools.product(sources, step["source"])
            yield from itertools.product([last], values)


def write_json(members, separator):
    """members has pairs of a path and a JSON text. A name can occur twice, which json.dumps() cannot write."""
    texts = [(path[0], text) for path, text in members if len(path) == 1]
    for name in dict.fromkeys(path[0] for path, _ in members if len(path) > 1):
        inner = write_json([(path[1:], text) for path, text in members if len(path) > 1 and path[0] == name], separator)
        if name == "0":
            return f"[{separator.join([inner, *(text for _, text in texts)])}]"
        texts.append((name, inner))
    return "{" + separator.join(f'"{name}":{text}' for name, text in texts) + "}"


def write_body(syntax, members, is_reordered):
    """members has pairs of a path and a JSON text."""
    members = members[::-1] if is_reordered else members
    fields = [(path[-1], json.loads(text) if text.startswith('"') else text) for path, text in members]
    text = write_json(members, ", " if is_reordered else ",")
    parts = "".join(f'--cut\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in fields)
    return {"json": text, "marked json": "\ufeff" + text, "cut json": text[:-1], "large json": text + " " * (2**20 if syntax == "large json" else 0),
            "form": urllib.parse.urlencode(fields), "multipart": parts + "--cut--\r\n", "empty": ""}[syntax].encode()


def make_request(sequence, step, unique=UNIQUE):
    """Returns the arguments of harness.client.request()."""
    step = sequence.complete(step)
    headers = [(name, value.replace(UNIQUE, unique)) for name in HEADERS if name != "Cookie" for value in step[name]]
    members, arguments, cookies, natural_body = [], [], list(step["Cookie"]), "json"
    for place, value in list_key_parts(ROUTES[sequence.route], step):
        as_json = json.dumps(value, ensure_ascii=False).replace(UNIQUE, unique)
        text = json.loads(as_json) if isinstance(value, str) else as_json
        in_header = text.encode().decode("latin-1")
        if place.startswith("$http_"):
            name = place.removeprefix("$http_").title()
            names = {None: [name.replace("_", "-")], "beside": [name.replace("_", "-"), name], "instead": [name]}[step["underscores"]]
            headers += [(name, in_header) for name in names]
        elif place.startswith("$arg_"):
            arguments.append(f"{place.removeprefix('$arg_')}={urllib.parse.quote(text)}")
        elif place.startswith("$cookie_"):
            cookies.append(f"{place.removeprefix('$cookie_')}={in_header}")
        else:
            members.append((place.partition("=")[2].removeprefix("/").split("/"), as_json))
            natural_body = "form" if place.startswith("form=") else "json"
    members.append((["amount"], step["amount"]))
    if step["noise"]:
        members.append(([step["noise"][0]], step["noise"][1]))

    types, syntax = BODIES[step["body"] or natural_body]
    codings, body = encode(step["coding"], write_body(syntax, members, step["is_reordered"]))
    headers += [*(("Content-Type", each) for each in types), *codings, *[("Cookie", "; ".join(cookies))] * bool(cookies)]
    query = "?" + "&".join(filter(None, [step["query"][1:], *arguments])) if arguments else step["query"]
    return {"method": step["method"], "target": f"/{sequence.route}{query}", "headers": headers, "body": body, "chunked": step["is_chunked"]}


def make_response(sequence, step, number):
    """Returns what the handler answers if it runs."""
    step = sequence.complete(step)
    headers = [tuple(line.split(": ")) for line in step["fields"]]
    if step["status"] == 204:
        return Response(204, "", headers, b"")
    kind, text = CONTENTS[step["content"]]
    codings, body = encode(step["packing"], text.replace("STEP", str(number)).encode())
    return Response(step["status"], "", [("Content-Type", kind), *codings, *headers], body)


def make_lookup(sequence, step):
    status, word = sequence.complete(step)["lookup"]
    return Response(status, "", [("Content-Type", "text/plain"), *[("Idempotency-Outcome", word)] * bool(word)], b"found")
