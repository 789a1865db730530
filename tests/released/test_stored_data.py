"""A release's module fills a store and is killed. Today's build then opens that store, with the same configuration."""
import contextlib
import dataclasses
import json
import pathlib
import uuid
from collections.abc import Iterator

import pytest

from harness import status
from harness.clicks import VISITOR
from harness.client import Http1, Response
from harness.idem import idem
from harness.outcomes import describe, problem
from harness.tally import Tally
from harness.wait import wait_until
from hosts import Nginx, guard, run_nginx
from releases import FIRST, TODAY, Release, list_releases
from storage import KINDS, create_store, upgrade_store

pytestmark = pytest.mark.release

ALICE = ("Authorization", "Bearer alice")
FORM = ("Content-Type", "application/x-www-form-urlencoded")
UPLOAD = b'--b\r\nContent-Disposition: form-data; name="a"\r\n\r\n1\r\n--b--\r\n'
LARGE_RESPONSE = "status=201&len=70000&h=Location:/a&h=X-Twice:1&h=X-Twice:2&h=Content-Type:text/html"
SESSION, RENEWED_SESSION = "sessionid=alice-0123456789abcdef", "sessionid=alice-fedcba9876543210"
SHOPIFY = [("X-Shopify-Event-Id", "event-1"), ("X-Shopify-Webhook-Id", "delivery-1"), ("X-Shopify-Topic", "a"), ("X-Shopify-Shop-Domain", "b")]


@dataclasses.dataclass
class Story:
    """A request, the directives of its location, and the first release that has them."""
    script: str = ""
    directives: str = ""
    since: str = FIRST.version
    key: str | None = dataclasses.field(default_factory=lambda: str(uuid.uuid4()))
    headers: list[tuple[str, str]] = dataclasses.field(default_factory=lambda: [ALICE])
    body: bytes = b"{}"


def with_body(media_type: str, body: bytes) -> Story:
    return Story(LARGE_RESPONSE, headers=[ALICE, ("Content-Type", media_type)], body=body)


IGNORING = "idempotency_fingerprint_body json ignore=/sign;"
RECORDS = {
    "json": with_body("application/json", b'{"b": [1.50, "\\u00fc"], "a": null}'),
    "unusual_json": with_body("application/json", b'{"a": 123456789012345678901234567890}'),
    "form": with_body(FORM[1], b"a=1&b=2"),
    "binary": with_body("application/octet-stream", bytes(range(256)) * 300),
    "upload": with_body("multipart/form-data; boundary=b", UPLOAD),
    "client_error": Story("status=400"),
    "server_error": Story("status=500"),
    "ignored_field": Story("", IGNORING, headers=[ALICE, FORM], body=b"a=1&sign=2"),
    "ignored_field_of_an_event": Story("", IGNORING + "idempotency_namespace $uri body;", "0.3.0", headers=[ALICE, FORM], body=b"a=1&sign=2"),
    "webhook": Story("", "idempotency_contract shopify-webhooks;", "0.3.0", None, SHOPIFY),
    "pin_of_a_caller": Story("", "idempotency_defaults 0.5;", "0.5.0"),
    "pin_of_a_host": Story("", "idempotency_defaults 0.5;", "0.5.0", "order-1", [ALICE, ("Host", "shop.example")]),
}
# A click without a key can have another id today. Its record and its aliases must still be listed and verified.
# Since 0.14.0, only a browser with Idem's cookie is guarded.
CLICKS = {"double_click": Story(f"h=Set-Cookie:{RENEWED_SESSION}", "idempotency_defaults 0.5; idempotency_contract double-submit; idempotency_window 10m;",
                                "0.6.0", None, [("Cookie", f"{SESSION}; {VISITOR}")])}
DOUBTS = {"lost": Story("drop=1"), "to_resolve": Story("drop=1")}
# These still run when the release is killed.
LOCKS = {"lapsed": Story("gate=never", "idempotency_lease 1s;"), "held": Story("gate=never", "idempotency_lease 30m; idempotency_wait 0;")}
STORIES = RECORDS | CLICKS | DOUBTS | LOCKS


@dataclasses.dataclass
class Upgraded:
    """today: today's module. first: what the release has answered, by the story's name."""
    store: str
    today: Nginx
    tally: Tally
    first: dict[str, Response]

    def retry(self, name: str, **changes: object) -> Response:
        with send(self.today, name, **changes) as client:
            return client.read()


def send(nginx: Nginx, name: str, **changes: object) -> Http1:
    story, client = dataclasses.replace(STORIES[name], **changes), Http1(nginx.port)
    client.send(f"/{name}?{story.script}", story.key, headers=story.headers, body=story.body)
    return client


def fill(old: Nginx, tally: Tally, names: list[str]) -> dict[str, Response]:
    first = {}
    with contextlib.ExitStack() as clients:
        for name in names:
            client = clients.enter_context(send(old, name))
            if name in LOCKS:
                wait_until(lambda: tally.count(f"/{name}"))
            else:
                first[name] = client.read()
        # A client can get its answer before the store has the doubt.
        for name in DOUBTS:
            wait_until(lambda: describe(clients.enter_context(send(old, name)).read()).endswith("outcome-unknown"))
        old.kill()
    return first


@pytest.fixture
def upgraded(release: Release, kind: str, is_encrypted: bool, tmp_path: pathlib.Path) -> Iterator[Upgraded]:
    store = create_store(kind, tmp_path, release, is_encrypted)
    names = [name for name, story in STORIES.items() if release.is_since(story.since)]
    with contextlib.closing(Tally()) as tally:
        server = "\n".join(guard(f"= /{name}", tally, f"idempotency_label $uri; {STORIES[name].directives}") for name in names)
        with run_nginx(release, tmp_path, store, server) as old:
            first = fill(old, tally, names)
        upgrade_store(store, release)
        with run_nginx(TODAY, tmp_path, store, server + status.LOCATION) as today:
            yield Upgraded(store, today, tally, first)


def list_keys(store: str) -> dict[str, str]:
    """Returns the state of each story's key, by its label."""
    listed = map(json.loads, idem("list", "--store", store, "--json").splitlines())
    return {each["label"]: each["state"] for each in listed if each.get("label", "").startswith("/")}


def check_listing(upgraded: Upgraded) -> None:
    expected = {f"/{name}": "done" for name in upgraded.first} | {"/held": "running", "/lapsed": "in_doubt", "/lost": "in_doubt", "/to_resolve": "in_doubt"}
    wait_until(lambda: list_keys(upgraded.store)["/lapsed"] != "running", what="the lease to end")
    assert list_keys(upgraded.store) == expected
    idem("verify", "--store", upgraded.store)


def check_count_of_doubts(upgraded: Upgraded) -> None:
    def count() -> float:
        return sum(value for (name, _), value in status.samples(upgraded.today).items() if name == "idempotency_doubts")

    wait_until(lambda: count() == 3, 90, "the gateway to count three doubts")


def check_records(upgraded: Upgraded) -> None:
    for name in RECORDS.keys() & upgraded.first.keys():
        first, again = upgraded.first[name], upgraded.retry(name)
        assert not first.replayed and again.replayed, (name, describe(first), describe(again))
        assert (again.status, again.body) == (first.status, first.body), name
        # A session is never replayed.
        assert again.same_as(first) or first.get("Set-Cookie"), (name, first.headers, again.headers)
    assert describe(upgraded.retry("json", body=b"{}")) == "422 key-reused"


def check_pins(upgraded: Upgraded) -> None:
    assert describe(upgraded.retry("pin_of_a_caller", headers=[("Authorization", "Bearer renewed")])) == "409 caller-changed"
    assert describe(upgraded.retry("pin_of_a_host", headers=[ALICE, ("Host", "other.example")])) == "409 caller-changed"


def check_unfinished_keys(upgraded: Upgraded) -> None:
    assert [problem(upgraded.retry(name)) for name in ("lost", "lapsed", "held")] == ["outcome-unknown", "outcome-unknown", "in-progress"]
    idem("resolve", "--store", upgraded.store, "--yes", "--done", "-", "--scope", ALICE[1], STORIES["to_resolve"].key,
         input=b"HTTP/1.1 201 Created\n\npaid")
    assert upgraded.retry("to_resolve").body == b"paid"


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("release, is_encrypted", [*list_releases(FIRST.version, False), *list_releases("0.2.0", True)])
def test_all_that_a_release_has_stored_is_listed_and_obeyed(upgraded: Upgraded) -> None:
    check_listing(upgraded)
    check_count_of_doubts(upgraded)
    check_records(upgraded)
    check_unfinished_keys(upgraded)
    if "pin_of_a_caller" in upgraded.first:
        check_pins(upgraded)
    assert upgraded.tally.count() == len(upgraded.first) + len(LOCKS)
