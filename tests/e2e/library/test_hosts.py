"""One table of scenarios for the nginx module, the libmicrohttpd adapter, idem/web.h and each language's package, alone and on one shared store."""
import dataclasses
import gzip
import itertools
import json
import urllib.parse
import uuid

import pytest

from harness.application import Application
from harness.client import Http1, request
from harness.embedded import Service, WebService
from harness.go_service import GoService
from harness.idem import Store, uri
from harness.languages import LANGUAGES, find_language, list_forms
from harness.outcomes import describe
from harness.python_service import BLOCKING_FORMS, PythonService
from harness.stores import STORE
from harness.tokens import ISSUER, Signer, bearer, publish
from harness.wait import wait_until

# With the memory store, each host has its own.
PAIRS = [pair for pair in itertools.product(("module", "adapter"), repeat=2) if STORE != "memory" or pair[0] == pair[1]]
SHARED = pytest.mark.durable_only

DOCS = "https://example.com/keys"
EVENT_IDS = "$http_event_id or $arg_id or body=/event_id or body=/id"
# The same configurations, as each host spells them.
PROFILES = {
    "strict": ("idempotency_hide_header X-Secret; idempotency_max_response 1k;", {"hide": "X-Secret", "max_response": 1024}),
    "lax": (f"idempotency_required off; idempotency_in_doubt retry; idempotency_scope $http_authorization required; idempotency_docs_url {DOCS};"
            "idempotency_conflict_status 429; idempotency_retry_after 2500ms;",
            {"required": 0, "retry": 1, "scope_required": 1, "docs_url": DOCS, "conflict": 429, "retry_after_ms": 2500}),
    "own lists": ("idempotency_unknown 500;", {"unknown": 500}),
    "defaults": ("idempotency_anonymous refuse;", {"anonymous": "refuse", "rules": None}),  # as without the harness
    "ask": ("idempotency_in_doubt ask=/ledger;", {"ask": "ledger"}),
    "ask strictly": ("idempotency_in_doubt ask=/ledger; idempotency_ask_proof strict;", {"ask": "ledger"}),  # the adapter lacks it
    "repeatable": ("idempotency_repeatable on;", {"routes": ["POST /a repeatable=on"]}),
    "webhooks": ("idempotency_contract stripe-webhooks;", {"routes": ["POST /a contract=stripe-webhooks"]}),
    "event ids": (f"idempotency_contract stripe-webhooks; idempotency_key {EVENT_IDS};", {"routes": [f'POST /a contract=stripe-webhooks event-id="{EVENT_IDS}"']}),
    "cloudevents": ("idempotency_contract cloudevents;", {"routes": ["POST /a contract=cloudevents"]}),
    "secret events": ("idempotency_contract cloudevents; idempotency_max_response 0;", {"routes": ["POST /a contract=cloudevents max-response=0"]}),
    "checkout": ("idempotency_contract checkout; idempotency_key body=/cart; idempotency_window 1m;", {"routes": ["POST /a contract=checkout key=body=/cart window=1m"]}),
    "ignore": ("idempotency_fingerprint_body json ignore=/sign;", {"ignore": "/sign"}),
    "late": ("proxy_read_timeout 100ms;", {}),
}
# For the packages of all languages, with the driver's names. Their webhooks have tests of their own.
PACKAGE_PROFILES = {
    "strict": {"hide_headers": ["X-Secret"], "max_response": "1k"},
    "lax": {"required": False, "in_doubt": "retry", "docs_url": DOCS, "conflict_status": 429, "retry_after": "2500ms"},
    "own lists": {"outcome": True},
    "defaults": {},
    "ask": {"ask": True},
    "ask strictly": {"ask": True, "ask_proof": "strict"},
    "repeatable": {"repeatable": True},
    "ignore": {"ignore": ["/sign"]},
    "late": {"timeout": "100ms"},
}
# idem/web.h follows the adapter's rows. It has no ask.
WEB = "web"
WEB_PROFILES = {
    "strict": {"hide_headers": "X-Secret", "max_response": "1k"},
    "lax": {"required": "off", "in_doubt": "retry", "anonymous": "refuse", "docs_url": DOCS, "conflict_status": 429, "retry_after": "2500ms"},
    "ignore": {"routes": ["POST /a ignore=/sign"]},
    **{name: PROFILES[name][1] for name in ("own lists", "defaults", "repeatable", "webhooks", "event ids")},
}
FIRST_FORMS, OTHER_FORMS = list_forms(STORE)
ALICE, BOB = ("Authorization", "Bearer alice"), ("Authorization", "Bearer bob")
ISSUED = Signer("HS256")
OUTER = ("Idempotency-Attempt", "1")  # the client is another Idem


@dataclasses.dataclass
class Step:
    """A request, and its answer: the status, and "replayed" or a code. KEY stands for the scenario's key."""
    answer: str
    fields: dict = dataclasses.field(default_factory=dict)
    key: str = "KEY"
    body: bytes = b"{}"
    headers: tuple = (ALICE,)
    method: str = "POST"
    query: str = ""  # follows the script
    detail: str = ""
    content: bytes = None  # of a replay, if that is not the first response's
    is_gated: bool = False  # the backend answers only after the client's answer; later steps wait for that


@dataclasses.dataclass
class Scenario:
    """script is the query, which both backends obey. The first step goes to one host, and the rest to the other.

    only names the hosts that behave so, if the others do not. but names the forms of packages that do not.
    """
    name: str
    script: str
    steps: list
    executions: int
    profile: str | tuple = "strict"
    only: str = "module adapter package"
    but: tuple = ()

    def applies(self, profile, form):
        profiles = [self.profile] if isinstance(self.profile, str) else self.profile
        return profile in profiles and form not in self.but


def told(answer, word, **more):
    return Step(answer, {"Idempotency-Outcome": word}, headers=(ALICE, OUTER), **more)


def says(word):
    return f"h=Idempotency-Outcome:{word}"


def asks(answer, status, word=None):
    return Step(answer, headers=(ALICE, ("X-Status", status), *([("X-Word", word)] if word else [])), content=b"found")


def on_host(answer, name):
    return Step(answer, key="KEY-1", headers=(ALICE, ("Host", f"{name}.example.com")))


def forwarded(answer, *lines):
    return Step(answer, key="KEY-1", headers=(ALICE, *(("X-Forwarded-Host", line) for line in lines)))


def buys(answer, cart="KEY", host="a.example"):
    return orders(answer, b'{"cart":"%s"}' % cart.encode(), ("Cookie", "sessionid=alice-0123456789abcdef"), ("X-Forwarded-Host", host))


def accepts(answer, coding, *lines, **more):
    return Step(answer, {"Content-Encoding": coding}, headers=(ALICE, *(("Accept-Encoding", line) for line in lines)), **more)


def resumes(last, content):
    return Step("200 replayed", headers=(ALICE, ("Last-Event-ID", last)), content=content)


def posts(answer, body, kind="application/x-www-form-urlencoded"):
    return Step(answer, key='"KEY"', body=body, headers=(ALICE, ("Content-Type", kind)))


def orders(answer, body, *headers, **more):
    return Step(answer, body=body, headers=(ALICE, ("Content-Type", "application/json"), *headers), **more)


def uploads(answer, boundary, sign, file):
    parts = f'name="sign"\r\n\r\n{sign}', f'name="sign"; filename="a"\r\n\r\n{file}'
    body = "".join(f"--{boundary}\r\nContent-Disposition: form-data; {part}\r\n" for part in parts) + f"--{boundary}--\r\n"
    return posts(answer, body.encode(), f"multipart/form-data; boundary={boundary}")


def delivers(answer, body=b'{"id":"KEY"}', headers=(), **more):
    return Step(answer, key=None, body=body, headers=(("Content-Type", "application/json"), *headers), **more)


def in_utf8(answer, key):
    """The client writes a field as Latin-1."""
    return Step(answer, key=key.encode().decode("latin-1"))


REUSED = "422 key-reused"
DOUBT = "409 outcome-unknown"
EVENTS = b"id:1\ndata:a\n\n", b"id:2\ndata:b\n\n"
STREAM = "status=200&h=Content-Type:text/event-stream&text=" + urllib.parse.quote(b"".join(EVENTS))
SILENT = {"Idempotency-Outcome": None}
SCENARIOS = [
    Scenario("a retry is replayed", "status=201&h=X-Order:7", [Step("201"), Step("201 replayed", {"X-Order": "7", **SILENT})], 1),
    Scenario("a quoted key is the same key", "status=201", [Step("201"), Step("201 replayed", key='"KEY"')], 1),
    Scenario("another body is refused", "status=201", [Step("201"), Step("422 key-reused", {"Retry-After": None}, body=b"[]")], 1),
    Scenario("reordered JSON is a retry", "status=201",
             [orders("201", b'{"a":1,"b":[2,3]}'), orders("201 replayed", b'{"b": [2, 3], "a": 1}'), orders(REUSED, b'{"a":1,"b":[3,2]}')], 1),
    Scenario("reordered JSON finds a doubt", "status=504", [orders("504", b"[1,2]"), orders(DOUBT, b"[1, 2]")], 1),
    Scenario("reordered JSON finds what asking has recorded", "status=504",
             [orders("504", b"[1,2]"), *(orders("201 replayed", body, ("X-Status", 201), content=b"found") for body in (b"[1, 2]", b"[1,2]", b" [1,2]"))], 1, "ask"),
    Scenario("a refusal may be respelled", "status=400", [orders("400", b"[10.0]"), orders("400", b"[10]")], 2),
    Scenario("reordered JSON of another tenant is refused", "status=201",
             [orders(answer, body, ("X-Tenant-Id", tenant))
              for answer, body, tenant in (("201", b"[1,2]", "a"), ("409 caller-changed", b"[1, 2]", "b"), ("201 replayed", b"[1, 2]", "a"))], 1),
    Scenario("reordered JSON of another tenant takes over no doubt", "status=504",
             # The stranger comes last, because its lock is released only after its answer, and these hosts do not wait.
             [orders(answer, body, ("X-Tenant-Id", tenant))
              for answer, body, tenant in (("504", b"[1,2]", "a"), ("504", b"[1, 2]", "a"), ("409 caller-changed", b"[1,  2]", "b"))], 2, "lax"),
    Scenario("another caller has its own keys", "status=201", [Step("201", key="KEY-1"), Step("201", key="KEY-1", headers=(BOB,))], 2),
    Scenario("another query is refused", "status=201", [Step("201"), Step("422 key-reused", query="&amount=2")], 1),
    Scenario("another method is refused", "status=201", [Step("201"), Step("422 key-reused", method="PATCH")], 1),
    Scenario("a 500 is kept", "status=500", [Step("500"), Step("500 replayed")], 1),
    Scenario("a 429 releases the key", "status=429", [Step("429"), Step("429")], 2),
    Scenario("a 503 with Retry-After releases the key", "status=503&h=Retry-After:1", [Step("503"), Step("503")], 2),
    Scenario("a 504 leaves a doubt", "status=504", [Step("504"), Step("409 outcome-unknown")], 1),
    Scenario("a doubt may be retried", "status=504", [Step("504"), Step("504")], 2, "lax"),
    Scenario("a refusal may be corrected", "status=422", [Step("422"), Step("422 replayed"), Step("422", body=b"[]")], 2),
    Scenario("the backend's word releases", "status=201&" + says("not-executed"), [Step("201", SILENT), Step("201", SILENT)], 2),
    Scenario("a check that Precognition has passed releases the key", "status=204&len=0&h=Precognition-Success:true", [Step("204"), Step("204")], 2),
    Scenario("the header of Precognition releases no work", "status=201&h=Precognition-Success:true", [Step("201"), Step("201 replayed")], 1),
    Scenario("the backend's word keeps", "status=504&" + says("executed"), [Step("504", SILENT), Step("504 replayed", SILENT)], 1),
    Scenario("an unknown word counts as none", "status=201&" + says("perhaps"), [Step("201", SILENT), Step("201 replayed", SILENT)], 1),
    Scenario("a hidden field reaches only the first client", "status=201&h=x-secret:1",
             [Step("201", {"X-Secret": "1"}), Step("201 replayed", {"X-Secret": None})], 1),
    Scenario("of a large response the status is kept", "status=201&len=2000",
             [Step("201"), Step("409 response-not-kept", detail='"original_status":201')], 1),
    Scenario("of a response with an overlong field name the status is kept", f"status=201&h={'X' * 256}:1",
             [Step("201"), Step("409 response-not-kept", detail='"original_status":201')], 1),
    Scenario("a key is required", "status=201", [Step("400 key-missing", key=None)] * 2, 0),
    Scenario("a key may be optional", "status=201", [Step("201", key=None)] * 2, 2, "lax"),
    Scenario("an unset variable is no key", "status=201",
             [*(Step("400 key-missing", key=word, detail="counts as missing") for word in ("undefined", "null", "None", "NaN", '"null"', str(uuid.UUID(int=0)))),
              Step("201", key="null-KEY")], 1),
    Scenario("an unset variable swallows no request", "status=201", [Step("201", key=word) for word in ("undefined", "NaN") * 2], 4, "lax"),
    Scenario("a malformed key is refused", "status=201", [Step("400 key-invalid", key='"KEY', detail="quotation mark")] * 2, 0),
    Scenario("a key may have any script", "status=201",
             [in_utf8("201", "заказ-KEY"), in_utf8("201 replayed", "заказ-KEY"), in_utf8("201 replayed", '"заказ-KEY"'), in_utf8("400 key-invalid", "заказ KEY")], 1),
    Scenario("a key's length counts characters", "status=201", [in_utf8(answer, "я" * 200 + "KEY") for answer in ("201", "201 replayed")], 1),
    Scenario("a key is the same in Latin-1 and in UTF-8", "status=201", [Step("201", key="müller-KEY"), in_utf8("201 replayed", "müller-KEY")], 1),
    Scenario("a key in two lines is refused", "status=201",
             [Step("400 key-invalid", headers=(ALICE, ("Idempotency-Key", "2")))] * 2, 0),
    Scenario("a key that a proxy has joined is refused", "status=201", [Step("201"), Step("400 key-invalid", key="KEY,KEY", detail="comma")], 1),
    Scenario("a scope may be required", "status=201",
             [Step("400 scope-missing", {"Link": f'<{DOCS}>; rel="describedby"', "Content-Language": "en"}, headers=())] * 2, 0, "lax"),
    Scenario("an outer Idem judges a bare status, and is told of a replay", "status=201",
             [told("201", None), told("201 replayed", "executed"), told("422 key-reused", "not-executed", body=b"[]")], 1),
    Scenario("an outer Idem is told of a refusal", "status=200&" + says("refused"), [told("200", "refused"), told("200 replayed", "refused")], 1),
    Scenario("an outer Idem is told of a doubt", "status=504", [told("504", None), told("409 outcome-unknown", "unknown")], 1),
    Scenario("an outer Idem is told what only our lists say", "status=500", [told("500", "unknown"), Step("409 outcome-unknown")], 1, "own lists"),
    Scenario("an outer Idem is told that a later attempt proves nothing", "status=504", [told("504", None), told("504", "unknown")], 2, "lax"),

    *(Scenario(f"a {status} is executed", f"status={status}", [Step(f"{status}"), Step(f"{status} replayed"), Step("422 key-reused", body=b"[]")], 1, "defaults")
      for status in (200, 302, 303, 402, 404, 406, 409, 500, 501)),
    *(Scenario(f"a {status} is refused", f"status={status}", [Step(f"{status}"), Step(f"{status} replayed"), Step(f"{status}", body=b"[]")], 2, "defaults")
      for status in (400, 422)),
    *(Scenario(f"a {status} is not executed", f"status={status}", [Step(f"{status}")] * 2, 2, "defaults")
      for status in (401, 403, 405, 407, 411, 413, 415, 417, 419, 421, 425, 426, 428, 429, 431, 511)),
    *(Scenario(f"a {status} is unknown", f"status={status}", [Step(f"{status}"), Step(DOUBT)], 1, "defaults") for status in (502, 503, 504, 520, 527, 530)),
    Scenario("a 4xx that leaves a doubt becomes a 5xx", "status=408", [Step("504 outcome-unknown"), Step(DOUBT)], 1, "defaults"),
    Scenario("the backend's word leaves a doubt", "status=201&" + says("unknown"), [Step("201", SILENT), Step(DOUBT)], 1, "defaults"),
    Scenario("a stream is replayed, or resumed", STREAM, [Step("200"), Step("200 replayed"), resumes("1", EVENTS[1]), resumes("9", None)], 1, "defaults"),
    *(Scenario(f"the lines of Accept-Encoding are one list: {coding}", "status=201&gz=1&text=a",
               [accepts("201", coding, coding), accepts("201 replayed", coding, "br", coding, "zstd"),
                accepts("201 replayed", None, "*", f"{coding};q=0", "*", content=b"a")], 1, "defaults", host, (WEB,))
      for host, coding in (("module", "gzip"), ("adapter", "deflate"))),
    Scenario("a question that decides nothing invites a retry", "status=504",
             [Step("504"), dataclasses.replace(asks(DOUBT, 200, "unknown"), fields={"Retry-After": "1"})], 1, "ask"),
    Scenario("what asking finds is recorded", "status=504", [Step("504"), asks("201 replayed", 201), asks("201 replayed", 200)], 1, "ask"),
    Scenario("asking can show that nothing was done", "status=504", [Step("504"), asks("504", 404, "not-executed"), asks("504", 200, "not-executed")], 3, "ask"),
    Scenario("a lookup must say that it has found the execution", "status=504",
             [Step("504"), asks(DOUBT, 200), asks("201 replayed", 201, "executed")], 1, "ask strictly", "module package"),
    Scenario("a refusal that the lookup finds may be corrected", "status=504",
             [Step("504"), asks("200 replayed", 200, "refused"), Step("504", body=b"[]")], 2, "ask strictly", "module package"),
    Scenario("after a 500 the retry asks", "status=500",
             [Step("500"), asks("500", 404, "not-executed"), asks("201 replayed", 201, "executed")], 2, "ask strictly", "module package"),
    Scenario("a 500 that says that it was executed is replayed", f"status=500&{says('executed')}", [Step("500"), Step("500 replayed")], 1, "ask strictly", "module package"),
    Scenario("a lookup that fails invites a retry", "status=504",
             [Step("504"), *(dataclasses.replace(asks(f"{ours} outcome-unknown", theirs, "unknown"), fields={"Retry-After": "1"})
                             for theirs, ours in ((500, 502), (503, 502), (429, 502), (504, 504), (409, 409)))], 1, "ask strictly", "module package"),
    *(Scenario(f"failed work runs again, but not with another body: {script}", script,
               [Step(answer), Step(REUSED, body=b"[]"), told(answer, "unknown")], 2, "repeatable")
      for answer, script in (("500", "status=500"), ("429", "status=429"), ("503", "status=503&h=Retry-After:1"))),
    *(Scenario(f"a result of repeatable work is replayed: {answer}", f"status={answer}&{word}",
               [Step(answer), Step(f"{answer} replayed")], 1, "repeatable")
      for answer, word in (("201", ""), ("402", ""), ("500", says("executed")))),
    Scenario("a rate limiter can release repeatable work", "status=429&" + says("not-executed"),
             [Step("429"), Step("429", body=b"[]")], 2, "repeatable"),
    Scenario("an undecided question is repeated", "status=504", [Step("504"), asks(DOUBT, 200, "unknown"), asks("201 replayed", 201)], 1, "ask"),

    Scenario("an event runs once, whatever its sender changes", "status=200",
             [delivers("200"), delivers("200 replayed", b'{"pending_webhooks":2, "id":"KEY"}')], 1, "webhooks"),
    Scenario("a forged event does not block the real one", "status=200", [delivers("200", b'{"id":"KEY","a":1}'), delivers("200")], 2, "webhooks"),
    Scenario("an event runs for each of its URLs", "status=200", [delivers("200"), delivers("200", query="&shop=2")], 2, "webhooks"),
    Scenario("an event without an id passes", "status=200", [delivers("200", b"{}")] * 2, 2, "webhooks"),
    Scenario("an empty member leaves the id to the next alternative", "status=200",
             [delivers(answer, b'{"event_id":"","id":"KEY"}') for answer in ("200", "200 replayed")], 1, "event ids"),
    Scenario("a header with underscores is no second line of the id", "status=200",
             [delivers("200", headers=[("Event_Id", "2"), ("Event-Id", "1")]), delivers("200 replayed", headers=[("Event-Id", "1")])], 1, "event ids"),
    Scenario("an id in two lines is refused", "status=200", [delivers("400 key-invalid", headers=[("Event-Id", "1"), ("Event-Id", "2")])] * 2, 0, "event ids"),
    Scenario("a long id that repeats itself is refused, also in a query", "status=200",
             [delivers("200", query="&id=7,7"), delivers("400 key-invalid", query="&id=12345678,12345678", detail="comma")], 1, "event ids"),
    *(Scenario(f"a compressed response says whether its event runs again: {word}", f"status=201&gz=1&text=%7B%22status%22:%22{word}%22%7D",
               [delivers(answer, b'{"source":"shop","id":"KEY"}', [("Accept-Encoding", "gzip, deflate")]) for answer in ("201", again)], runs, "cloudevents")
      for word, again, runs in (("SUCCESS", "201 replayed", 1), ("RETRY", "201", 2))),
    *(Scenario(f"an event runs once although its response is not kept: {script}", script,
               [delivers(answer, b'{"source":"shop","id":"KEY"}', [("Accept-Encoding", "gzip, deflate")]) for answer in ("201", "200")], 1, "secret events")
      for script in ("status=201&text=paid", "status=201&text=paid&gz=1")),
    *(Scenario(f"in C, a response that is not kept still asks for another delivery: {packed}", f"status=201&text=%7B%22status%22:%22RETRY%22%7D{packed}",
               [delivers("201", b'{"source":"shop","id":"KEY"}', [("Accept-Encoding", "gzip, deflate")])] * 2, 2, "secret events", only="adapter")
      for packed in ("", "&gz=1")),
    Scenario("an event runs again if its response has codings in two lines", "status=201&text=paid&h=Content-Encoding:identity&h=Content-Encoding:gzip",
             [delivers("201", b'{"source":"shop","id":"KEY"}', [("Accept-Encoding", "gzip, deflate")])] * 2, 2, "cloudevents", only="adapter"),
    Scenario("a buyer without a session is known by its address", "status=201",
             [Step(answer, body=b'{"cart":"KEY"}', headers=()) for answer in ("201", "201 replayed")], 1, "checkout"),
    Scenario("requests with an empty cart id share no checkout", "status=201", [buys("201", cart="")] * 2, 2, "checkout"),
    Scenario("a 408 that may be retried becomes a 502", "status=408", [delivers("502")] * 2, 2, "webhooks"),
    *(Scenario(f"an event runs again after a {status}", f"status={status}", [delivers(f"{status}")] * 2, 2, "webhooks") for status in (400, 500, 504)),

    Scenario("a retry may change an ignored member", "status=201",
             [posts(answer, body, "application/json") for answer, body in (
                 ("201", b'{"id":7,"sign":1}'), ("201 replayed", b'{"sign":2, "id":7}'), (REUSED, b'{"id":8,"sign":1}'))], 1, "ignore"),
    Scenario("a form's field can be ignored", "status=201",
             [posts("201", b"id=7&to=a+b&sign=1"), posts("201 replayed", b"%73ign=2&to=a%20b&id=7"), posts(REUSED, b"id=8&to=a+b&sign=1")], 1, "ignore"),
    Scenario("so can that of an upload, but not its file", "status=201",
             [uploads("201", "a", 1, "x"), uploads("201 replayed", "bb", 2, "x"), uploads(REUSED, "a", 1, "y")], 1, "ignore"),
    Scenario("a form without that field is compared by its bytes", "status=201",
             [posts("201", b"a=1&b=2"), posts("201 replayed", b"a=1&b=2"), posts(REUSED, b"b=2&a=1")], 1, "ignore"),
    Scenario("JSON that is called a form stays JSON", "status=201",
             [posts("201", b'{"sign":1,"a":"&sign=1&"}'), posts("201 replayed", b'{"a":"&sign=1&"}'), posts(REUSED, b'{"sign":1,"a":"&sign=2&"}')], 1, "ignore"),
    Scenario("XML that is called a form is compared whole", "status=201",
             [posts("201", b'<a href="?x&sign=2">1</a>'), posts(REUSED, b'<a href="?x&sign=2">9</a>')], 1, "ignore"),
    Scenario("a field with a dot is not ignored", "status=201", [posts("201", b"sign=1&sign.to=a"), posts(REUSED, b"sign=1&sign.to=b")], 1, "ignore"),
    Scenario("another type is no form", "status=201", [posts("201", b"sign=1", "text/plain"), posts(REUSED, b"sign=2", "text/plain")], 1, "ignore"),

    # Ordinary mistakes.
    Scenario("a new credential is refused", "status=201", [Step("201"), Step("409 caller-changed", headers=(BOB,)), Step("201 replayed")], 1, "defaults"),
    Scenario("a new credential is executed after a 401", "status=401", [Step("401"), Step("401", headers=(BOB,))], 2, "defaults"),
    Scenario("another host is refused", "status=201", [on_host("201", "a"), on_host("409 caller-changed", "b"), on_host("201 replayed", "a")], 1, "defaults"),
    *(Scenario(f"a forwarded host counts after an address: {form}", "status=201",
               [forwarded(answer, *form.format(name).split("\n")) for answer, name in (("201", "a"), ("409 caller-changed", "b"), ("201 replayed", "a"))], 1, "defaults")
      for form in ("10.0.0.1\n{}.example", "10.0.0.1, {}.example")),
    Scenario("such a host gets no other host's checkout", "status=201",
             [buys(answer, host=f"10.0.0.1, {name}.example") for answer, name in (("201", "a"), ("201 replayed", "a"), ("201", "b"))], 2, "checkout"),
    *(Scenario(f"another tenant is refused: {name}, {key}", "status=201",
               [Step(answer, key=key, headers=(ALICE, (name, value)))
                for answer, value in (("201", first), ("409 caller-changed", second), ("201 replayed", first))], 1, "defaults")
      for name, key, first, second in (("Xero-Tenant-Id", "KEY-1", "a", "b"), ("Stripe-Account", "KEY", "a", "b"),
                                       ("X-Jwt-Assertion", "KEY-1", ISSUED.token(org_id="a"), ISSUED.token(org_id="b")))),
    *(Scenario(f"a tenant that only one request names is refused: {key}, {len(first)}", "status=201",
               [Step(answer, key=key, headers=(ALICE, *more))
                for answer, more in (("201", first), ("409 caller-changed", second), ("201 replayed", first))], 1, "defaults")
      for key in ("KEY", "KEY-1") for first, second in itertools.permutations(([], [("X-Jwt-Assertion", ISSUED.token(account_id="a"))]))),
    *(Scenario(f"an added tenant corrects a 400: {key}", "status=400",
               [Step("400", key=key), Step("400", key=key, headers=(ALICE, ("X-Tenant-Id", "a")))], 2, "defaults") for key in ("KEY", "KEY-1")),
    Scenario("a ULID is refused after a new login", "status=201",
             [Step(answer, key="KEY-01JGZ8X4N7Q2M5T9VKB3RDWYHC", headers=tuple(bearer(ISSUED.token(sid=login))))
              for answer, login in (("201", "1"), ("409 caller-changed", "2"))], 1, "defaults"),
    Scenario("a ULID is refused with a renewed JWT, but runs for another user", "status=201",
             [Step(answer, key="KEY-01JGZ8X4N7Q2M5T9VKB3RDWYHC", headers=tuple(bearer(ISSUED.token(**claims))))
              for answer, claims in (("201", {"jti": "1"}), ("409 caller-changed", {"jti": "2"}), ("201", {"sub": "bob"}))], 2, "defaults"),
    *(Scenario(f"a {method} is guarded if it has a key", "status=201",
               [Step("201", method=method), Step("201 replayed", method=method), Step("201", method=method, key=None)], 2, "defaults") for method in ("PUT", "DELETE")),
    Scenario("an anonymous caller is refused", "status=201", [Step("400 scope-missing", headers=())], 0, "defaults"),
    *(Scenario(f"a {status} is recorded", f"status={status}&h=Location:/b", [Step(f"{status}"), Step(f"{status} replayed")], 1, "defaults") for status in (307, 308)),
    Scenario("no session is replayed", "status=201&text=a&h=Set-Cookie:sid=1", [Step("201", {"Set-Cookie": "sid=1"}), Step("201 replayed", {"Set-Cookie": None})], 1, "defaults"),

    # The differences that stay.
    Scenario("a refusal names a key's two lines, unless a Request has joined them", "status=201",
             [Step("400 key-invalid", headers=(ALICE, ("Idempotency-Key", "2")), detail="more than once")], 0, but=("fetch", "hono")),
    Scenario("a ledger's outage keeps the doubt", "status=504",
             [Step("504"), asks(DOUBT, 503), asks(DOUBT, 429), asks(DOUBT, 503, "not-executed"), asks("201 replayed", 201)], 1, "ask", "module package"),
    Scenario("the adapter's ask states its outcome, whatever the status", "status=504", [Step("504"), asks("503 replayed", 503)], 1, "ask", "adapter"),
    Scenario("a host that has no setting for underscores reads such a header", "status=200",
             [delivers(answer, b'{"n":"KEY"}', [("Event_Id", "1")]) for answer in ("200", "200 replayed")], 1, "event ids", "adapter"),
    Scenario("a gateway takes no status for proof", "status=504", [Step("504"), asks(DOUBT, 500), asks(DOUBT, 404)], 1, "ask", "module"),
    *(Scenario(f"a function returns the attempt's own {status}", "status=504", [Step("504"), asks(f"{status} replayed", status)], 1, "ask", "adapter")
      for status in (404, 500)),
    *(Scenario(f"a package takes a function's {status} for a failed lookup", "status=504", [Step("504"), asks(DOUBT, status)], 1, "ask", "package")
      for status in (404, 500)),
    Scenario("a late response is recorded; the adapter has no timeout", "status=201&gate=1&text=late",
             [Step("504 in-progress", is_gated=True), Step("201 replayed", content=b"late")], 1, "late", "module package", BLOCKING_FORMS),
    Scenario("a gateway reads grpc-status", "status=200&h=grpc-status:14", [Step("200"), Step(DOUBT)], 1, "defaults", "module"),
    Scenario("the others ignore grpc-status", "status=200&h=grpc-status:14", [Step("200"), Step("200 replayed")], 1, "defaults", "adapter package"),
    Scenario("a gateway resumes a compressed stream", STREAM + "&gz=1", [Step("200"), resumes("1", EVENTS[1])], 1, "defaults", "module"),
]


class Hosts:
    def __init__(self, gateway, service, tally):
        self.module, self.adapter, self.tally = gateway, service, tally

    def count(self):
        return self.tally.count("/a") + self.adapter.count()

    def open(self):
        self.tally.open("1")
        self.adapter.open()

    def shut(self):
        self.tally.gates.clear()
        if isinstance(self.adapter, Application):
            (self.adapter.directory / "gate").unlink()


@pytest.fixture
def hosts(guarded, tally, tmp_path):
    """With a form, a language's package or idem/web.h takes the adapter's place."""
    services = []

    def start(directives="", server="", form=None, rules=1, **settings):
        ledger = f"location = /ledger {{ internal; proxy_pass http://127.0.0.1:{tally.port}/?text=found&status=$http_x_status&{says('$http_x_word')}; }}"
        gateway = guarded("idempotency_wait 0; proxy_http_version 1.1;" + directives, server + ledger)
        store = "memory:" if STORE == "memory" else uri(gateway)
        if form == WEB:
            services.append(WebService(tmp_path, store, wait=0, **settings))
        elif form:
            application = LANGUAGES[find_language(form)].application
            services.append(application(tmp_path, form, store + ("&timeout=10s" if "?" in store else ""), options={"wait": 0, **settings}))
        else:
            services.append(Service(tmp_path, "threads", store, wait_ms=0, **({"rules": rules} if rules else {}), **settings))
        return Hosts(gateway, services[-1].start(), tally)

    yield start
    for service in services:
        service.stop()


def with_packages(*forms):
    return pytest.mark.parametrize("form", [None, WEB, *(pytest.param(form, marks=pytest.mark.release) for form in forms)])


def list_cases():
    """Yields each form with each profile that has a scenario for it."""
    for form, profile in itertools.product([None, WEB, *FIRST_FORMS, *OTHER_FORMS], PROFILES):
        if form and profile not in (WEB_PROFILES if form == WEB else PACKAGE_PROFILES):
            continue
        marks = []
        if form not in (None, WEB):
            marks.append(pytest.mark.release if form in FIRST_FORMS else pytest.mark.sweep)
        if any(scenario.applies(profile, form) for scenario in SCENARIOS):
            yield pytest.param(form, profile, marks=marks)


def start_profile(hosts, profile, form):
    directives, settings = PROFILES[profile]
    if form == WEB:
        settings = WEB_PROFILES[profile]
    elif form:
        settings = LANGUAGES[find_language(form)].application.spell(PACKAGE_PROFILES[profile])
    return hosts(directives, form=form, **settings)


def play(scenario, hosts, pair):
    """Returns what the client saw and what it should have seen, in a form that can be compared."""
    key, before = str(uuid.uuid4()), hosts.count()
    seen, wanted, bodies = [], [], []
    for number, step in enumerate(scenario.steps):
        answer = request(getattr(hosts, pair[number > 0]), "/a?" + scenario.script + step.query, step.key and step.key.replace("KEY", key),
                         body=step.body.replace(b"KEY", key.encode()), method=step.method, headers=list(step.headers))
        if step.is_gated:
            hosts.open()
            wait_until(lambda: request(getattr(hosts, pair[0]), "/a?" + scenario.script, key, headers=[ALICE]).replayed)
            hosts.shut()
        bodies.append(answer.body)
        is_body_right = answer.body == (step.content or bodies[0]) if answer.replayed else step.detail.encode() in answer.body
        seen.append((describe(answer), {name: answer.get(name) for name in step.fields}, is_body_right))
        wanted.append((step.answer, step.fields, True))
    return (seen, hosts.count() - before), (wanted, scenario.executions)


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("form, profile", list(list_cases()))
def test_both_hosts_follow_the_same_rules(hosts, profile, form):
    both = start_profile(hosts, profile, form)
    kinds = {"module": "module", "adapter": "adapter" if form in (None, WEB) else "package"}
    results = {(scenario.name, *pair): play(scenario, both, pair) for scenario in SCENARIOS for pair in PAIRS
               if scenario.applies(profile, form) and all(kinds[host] in scenario.only for host in pair)}
    wrong = [f"{case}: {seen} instead of {wanted}" for case, (seen, wanted) in results.items() if seen != wanted]
    assert results and not wrong, "\n".join(wrong)


@pytest.mark.each_store("ci")
def test_only_some_fields_of_a_form_can_count(hosts):
    """Node has no such option."""
    both = hosts("idempotency_fingerprint_body json only=/id;", only="/id")
    for steps in ([posts("201", b"id=7&sign=1"), posts("201 replayed", b"id=7&time=2"), posts(REUSED, b"id=8&sign=1")],
                  [posts("201", b"id=7&id.to=a"), posts(REUSED, b"id=7&id.to=b")],
                  [posts("201", b"a=1"), posts("201 replayed", b"a=1"), posts(REUSED, b"a=2")]):
        for pair in PAIRS:
            seen, wanted = play(Scenario("", "status=201", steps, 1), both, pair)
            assert seen == wanted, pair


@SHARED
@pytest.mark.parametrize("contract, names", [
    ("stripe-webhooks", []), ("standard-webhooks", ["Webhook-Id"]), ("github-webhooks", ["X-GitHub-Delivery"]),
    ("shopify-webhooks", ["X-Shopify-Webhook-Id", "X-Shopify-Event-Id"]), ("cloudevents", ["Ce-Id", "Ce-Source"])])
@with_packages()
def test_the_adapter_and_a_gateway_find_each_others_events_even_if_compressed(hosts, contract, names, form):
    both = hosts(f"idempotency_contract {contract}; idempotency_scope shared;", form=form, routes=[f"POST /a contract={contract} caller=shared"])
    for first, second in itertools.permutations((both.module, both.adapter)):
        event = str(uuid.uuid4())
        body, headers = json.dumps({"id": event}).encode(), [(name, event) for name in names]
        assert describe(request(first, "/a?status=200", body=body, headers=[*headers, ALICE])) == "200"
        assert request(second, "/a?status=200", body=gzip.compress(body), headers=[*headers, BOB, ("Content-Encoding", "gzip")]).replayed


@SHARED
@pytest.mark.parametrize("mode", ["raw", "json"])
@with_packages("express5")
def test_a_form_that_was_recorded_whole_is_replayed(hosts, guarded, form, mode):
    """With "json", the record is like those that 0.6 stored in spite of ignore=."""
    both = start_profile(hosts, "ignore", form)
    both.earlier = guarded(f"idempotency_fingerprint_body {mode};", http=f"idempotency_store keys {uri(both.module)};")
    for host, steps in itertools.product(("module", "adapter"), (
            [posts("201", b"id=7&sign=1"), posts("201 replayed", b"id=7&sign=1"), posts(REUSED, b"id=8&sign=1")],
            [uploads("201", "a", 1, "x"), uploads("201 replayed", "bb", 1, "x"), uploads(REUSED, "a", 1, "y")])):
        seen, wanted = play(Scenario("", "status=201", steps, 1), both, ("earlier", host))
        assert seen == wanted, host


@SHARED
@pytest.mark.parametrize("earlier, exact_retry", [("raw", "201 replayed"), ("json", REUSED), ("json ignore=/sign ignore=/id", REUSED)])
def test_a_new_list_of_ignored_members_runs_no_earlier_key_again(hosts, guarded, earlier, exact_retry):
    both = start_profile(hosts, "ignore", WEB)
    both.earlier = guarded(f"idempotency_fingerprint_body {earlier};", http=f"idempotency_store keys {uri(both.module)};")
    steps = [posts(answer, b'{"id":7,"sign":%d}' % sign, "application/json") for answer, sign in (("201", 1), (exact_retry, 1), (REUSED, 2))]
    for host in "module", "adapter":
        seen, wanted = play(Scenario("", "status=201", steps, 1), both, ("earlier", host))
        assert seen == wanted, host


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("first, second", PAIRS)
@with_packages(FIRST_FORMS[0])
def test_a_duplicate_is_told_when_to_come_again(hosts, key, first, second, form):
    both = start_profile(hosts, "lax", form)
    with Http1(getattr(both, first).port) as client:
        client.send("/a?gate=1", key, headers=[ALICE])
        wait_until(both.count)
        duplicate = request(getattr(both, second), "/a?gate=1", key, headers=[ALICE])
        both.open()
        assert (describe(duplicate), duplicate.get("Retry-After")) == ("429 in-progress", "3")
        assert client.read().body == request(getattr(both, second), "/a?gate=1", key, headers=[ALICE]).body


@SHARED
@with_packages("express5")
def test_a_client_that_sends_a_verified_name_to_the_adapter_neither_gets_nor_plants_a_record(hosts, tmp_path, form):
    signer = Signer("HS256")
    both = hosts(f"idempotency_token {publish(tmp_path / 'jwks.json', signer.jwk)};", form=form)
    alice, forged = bearer(signer.token(sub="alice")), [("Authorization", f"{ISSUER}#alice")]
    assert request(both.module, "/a", "hers", headers=alice).status == 200
    assert describe(request(both.adapter, "/a", "hers", headers=forged)) == "409 outcome-unknown"
    wait_until(lambda: "only one of their scopes was verified" in both.adapter.said())

    assert request(both.adapter, "/a", "planted", headers=forged).status == 201
    assert describe(request(both.module, "/a", "planted", headers=alice)) == "409 outcome-unknown"
    assert request(both.adapter, "/a", "planted", headers=forged).replayed


@SHARED
@pytest.mark.parametrize("scope, settings, answer", [
    ("$http_x_account verified", {}, "409 outcome-unknown"),
    ("$http_x_account verified", {"trust": 1}, "replayed"),
    ("$http_x_account verified", {"account": 1}, "replayed"),
    ("$http_x_account verified", {"account": 1, "trust": 3}, "409 outcome-unknown"),
    ("$http_x_account", {"account": 1}, "replayed"),
])
def test_the_adapter_can_be_told_how_far_its_scope_is_trusted(hosts, scope, settings, answer):
    both = hosts(f"idempotency_scope {scope};", **settings)
    alice = [("X-Account", "alice"), ("Authorization", "alice")]
    for key, first, second in (("one", both.module, both.adapter), ("two", both.adapter, both.module)):
        assert request(first, "/a", key, headers=alice).status < 300
        assert describe(request(second, "/a", key, headers=alice)).endswith(answer)


LOGIN = "(req) => req.get('X-Api-Key').slice('key-of-'.length)"
API_KEY = "(req) => req.get('X-Api-Key')"


@SHARED
@pytest.mark.release
@pytest.mark.parametrize("scope, settings, answer", [
    ("$http_authorization", {"scope": LOGIN}, "409 outcome-unknown"),
    ("$http_authorization", {"scope": LOGIN, "trust": "any"}, "replayed"),
    ("$http_authorization verified", {"scope": LOGIN}, "replayed"),
    ("$http_authorization verified", {}, "409 outcome-unknown"),
    ("$http_x_api_key", {"scope": API_KEY}, "replayed"),
    ("$http_x_api_key", {"scope": f"(req) => Buffer.from(({API_KEY})(req), 'latin1')"}, "replayed"),
    ("$http_x_api_key unverified", {"scope": f"(req) => 'unverified\\n' + ({API_KEY})(req)", "trust": "unverified"}, "replayed"),
    ("$http_x_api_key verified", {"scope": API_KEY}, "409 outcome-unknown"),
    ("$http_x_api_key verified", {"scope": API_KEY, "trust": "verified"}, "replayed"),
])
def test_the_node_package_keeps_a_logged_in_caller_from_a_client_that_sends_its_id(hosts, key, scope, settings, answer):
    both = hosts(f"idempotency_scope {scope};", form="express5", **settings)
    user = [("X-Api-Key", "key-of-1"), ("DNT", "1")]  # It equals the user's id by chance.
    client = [*user, ("Authorization", "1")]
    assert request(both.adapter, "/a", key, headers=user if settings else client).status == 201
    assert describe(request(both.module, "/a", key, headers=client)).endswith(answer)


@pytest.mark.server_only
@pytest.mark.release
def test_a_gateway_and_all_languages_share_a_users_records_of_any_length(hosts, tmp_path):
    all_hosts = hosts("idempotency_scope $http_x_api_key verified;", form="express5", scope="(req) => ({ verified: req.get('X-Api-Key') })")
    python, go = (kind(tmp_path, form, all_hosts.adapter.config["uri"], caller="user").start()
                  for kind, form in ((PythonService, "fastapi"), (GoService, "go")))
    user = [("X-Api-Key", "7"), ("Authorization", "7")]
    try:
        for order, length in itertools.product(itertools.permutations((all_hosts.module, all_hosts.adapter, python, go)), (0, 55, 64, 70000)):
            key, body = str(uuid.uuid4()), b"x" * length
            first, *retries = (request(host, f"/a?len={length}&status=201", key, body=body, headers=user) for host in order)
            assert [(retry.replayed, retry.body) for retry in retries] == [(True, first.body)] * 3
    finally:
        python.stop()
        go.stop()


@SHARED
@pytest.mark.release
@pytest.mark.parametrize("header", ["Authorization", "X-Api-Key", "Api-Key", "Apikey"])
def test_the_node_package_and_a_gateway_read_a_credential_as_the_same_bytes(hosts, key, header):
    both = hosts(f"idempotency_scope $http_{header.lower().replace('-', '_')};", form="express5", scope=f"(req) => req.get('{header}')")
    first, retry = (request(host, "/a", key, headers=[(header, "j\xf6rg")]) for host in (both.adapter, both.module))
    assert retry.replayed and retry.body == first.body


@SHARED
@pytest.mark.release
@pytest.mark.parametrize("scope, replayed", [("$http_x_api_key", True), ("$http_x_api_key verified", False)])
def test_a_former_scope_of_the_node_package_has_its_own_trust(hosts, key, scope, replayed):
    both = hosts(f"idempotency_scope {scope};", form="express5", scope=LOGIN, formerScope=API_KEY)
    first, retry = (request(host, "/a", key, headers=[("X-Api-Key", "key-of-1")]) for host in (both.module, both.adapter))
    assert (retry.replayed, retry.body == first.body) == (replayed, replayed)


@SHARED
@pytest.mark.release
def test_the_node_package_replays_no_session_that_a_gateway_has_recorded(hosts, key):
    both = hosts(form="express5")
    answers = [request(host, "/a?h=Set-Cookie:sid=1&h=Set-Cookie:cart=1", key, headers=[ALICE]) for host in (both.module, both.adapter)]
    assert [answer.all("Set-Cookie") for answer in answers] == [["sid=1", "cart=1"], ["cart=1"]] and answers[1].replayed


@SHARED
@pytest.mark.parametrize("length", [10, 2000], ids=["with its body", "without its body"])
@with_packages("express5")
def test_the_adapter_shows_nothing_of_a_record_whose_route_it_cannot_follow(hosts, tally, key, length, form):
    inner = f"location /inner {{ internal; auth_request /admit; proxy_pass http://127.0.0.1:{tally.port}; }}"
    both = hosts("idempotency_max_response 1k;", inner + "location = /admit { if ($http_x_ticket) { return 204; } return 403; }", form)
    target = f"/a?h=X-Accel-Redirect:/inner%3Flen={length}%26h=Location:/secret"
    assert request(both.module, target, key, headers=[ALICE, ("X-Ticket", "1")]).status == 200
    assert request(both.module, target, key, headers=[ALICE]).status == 403
    for _ in range(2):
        answer = request(both.adapter, target, key, headers=[ALICE])
        assert (describe(answer), answer.all("Idempotency-Outcome")) == ("409 outcome-unknown", [])
        assert not [name for name in json.loads(answer.body) if name.startswith("original_")]
    assert both.adapter.said().count("internal redirects") == 1 and both.adapter.count() == 0


@SHARED
def test_the_adapter_leaves_out_what_is_not_meant_for_its_clients(hosts, key):
    both = hosts(hide="X-Secret")
    target = "/a?h=X-Secret:1&h=X-Accel-Charset:koi8-r"
    assert request(both.module, target, key).status == 200
    answer = request(both.adapter, target, key)
    assert (answer.replayed, answer.get("X-Secret"), answer.get("X-Accel-Charset")) == (True, None, None)


@SHARED
@with_packages("express5")
def test_both_hosts_record_the_same_causes(hosts, form):
    both = hosts(form=form)
    for host, (script, cause) in itertools.product((both.module, both.adapter), [("status=503", "status-503"), (says("unknown"), "backend-said")]):
        key = str(uuid.uuid4())
        request(host, "/a?" + script, key, headers=[ALICE])
        assert Store(both.module).get(key, "--scope", ALICE[1])["cause"] == cause


@SHARED
@pytest.mark.release
def test_behind_a_parser_the_node_package_compares_the_bytes_that_were_sent(hosts):
    both = hosts(form="express5")
    for (first, second), (coding, body) in itertools.product(itertools.permutations((both.module, both.adapter)),
                                                             [("identity", b'{ "a": 1.0 }'), ("gzip", gzip.compress(b"{}"))]):
        key, headers = str(uuid.uuid4()), [ALICE, ("Content-Type", "application/json"), ("Content-Encoding", coding)]
        assert [describe(request(host, "/a?status=201", key, body=body, headers=headers)) for host in (first, second)] == ["201", "201 replayed"]


@SHARED
@with_packages("express5")
def test_a_switch_to_json_hides_no_record(hosts, key, form):
    both = hosts(form=form, **{None: {"json": 1}, WEB: {"fingerprint_body": "json"}, "express5": {"fingerprintBody": "json"}}[form])
    assert [request(host, "/a", key, headers=[ALICE]).replayed for host in (both.module, both.adapter)] == [False, True]
