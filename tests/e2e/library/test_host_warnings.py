"""One table of mistakes, of which the module, the adapter and the Node package all warn. The tests of silence and cures are in status/."""
import dataclasses
import functools
import re
import subprocess
import uuid

import pytest

from harness.client import Http1, request
from harness.embedded import PROGRAM, Service
from harness.node import NodeService
from harness.outcomes import describe
from harness.ports import free_port
from harness.redis import Redis
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

SIGNER = Signer("HS256")
ALICE = [("Authorization", "alice")]
EMBEDDED = ["adapter", pytest.param("node", marks=pytest.mark.release)]
OPTIONAL = {"module": "idempotency_required off;", "adapter": {"required": 0}, "node": {"required": False}}
# The gateway verifies the token. The services have done that before the guard.
VERIFIED = {"module": "idempotency_token JWKS;", "adapter": {"account": 1}, "node": {"scope": "(req) => ({ verified: req.headers['x-account'] })"}}


@dataclasses.dataclass
class Mistake:
    """Each request is a script or a path, a key and headers. The key NEW stands for a new one."""
    code: str
    requests: list
    names: str = ""
    settings: dict = dataclasses.field(default_factory=dict)
    not_in: dict = dataclasses.field(default_factory=dict)


def member_of(organization):
    return [("X-Account", "alice"), *bearer(SIGNER.token(org_id=organization, exp=None))]


MISTAKES = [
    Mistake("token-expires", [("", "k", bearer(SIGNER.token())) for _ in range(3)]),
    Mistake("request-signed", [("", "k", [("Authorization", 'Hawk id="a", nonce="hush"')])]),
    Mistake("cookie-renewed", [("h=Set-Cookie:user=hush-0002", "k", [("Authorization", "hush-0001"), ("Cookie", "a=b; user=hush-0001")])]),
    Mistake("often-empty", [("", "NEW", [])] * 30, not_in={"node": "it refuses an empty scope"}),
    Mistake("host-ignored", [("", "k", [*ALICE, ("Host", host)]) for host in ("a.example", "B.example:8080")], '"b.example"'),
    Mistake("claim-ignored", [("", "NEW", member_of(name)) for name in ("hush-1", "hush-2")], '"/org_id"', VERIFIED),
    Mistake("header-ignored", [("", "k", [*ALICE, ("x-tenant-id", name)]) for name in ("hush-1", "hush-2")], '"x-tenant-id"'),
    Mistake("key-not-found", [("", None, [*ALICE, ("x-event-id", "hush")])] * 120, "x-event-id", OPTIONAL),
    Mistake("session-replayed", [("h=Set-Cookie:sid=hush", "k", ALICE)], not_in={"node": "it replays no session"},
            settings={"module": "idempotency_session_cookies replay;", "adapter": {"session_cookies": "replay"}}),
    Mistake("scope-is-address", [("", "k", [("Authorization", "2001:db8::1")])]),
    Mistake("scope-incomplete", [("", "k", [("Authorization", "hush:")])]),
    Mistake("label-sensitive", [("/hush@example.com", "k", ALICE)], settings={"module": "idempotency_label $uri;", "adapter": {"label": 1}}),
    Mistake("errors-replayed", [("status=500", "k", ALICE)] * 12, "500"),
    Mistake("validation-recorded", [("status=200", "k", [*ALICE, ("X-Up-Validate", "email")])]),
    Mistake("check-after-guard", [("status=403", "k", member_of("a"))], settings={**VERIFIED, "adapter": {"account": 1, "trust": 1}},
            not_in={"module": "every check of a backend follows it"}),
    Mistake("store-filling", [("len=50000", "NEW", ALICE)] * 75, '"size='),
]


@pytest.fixture
def start(guarded, tmp_path):
    """Returns a host, and a function that reads its log."""
    services = []

    def start_host(kind, settings=None, store="memory:?size=4m"):
        silence = "store-too-small"
        if kind == "module":
            directives = (settings or "").replace("JWKS", str(publish(tmp_path / "jwks.json", SIGNER.jwk)))
            gateway = guarded(directives, http=f"idempotency_store keys {store}; idempotency_silence {silence};")
            return gateway, gateway.log
        if kind == "node":
            services.append(NodeService(tmp_path, "route", store, routes={"/a/:id": {}},
                                        options={"silence": [*silence.split(), "memory-store"], **(settings or {})}))
        else:
            (directory := tmp_path / str(len(services))).mkdir()
            services.append(Service(directory, "threads", store, silence=silence, **(settings or {})))
        return services[-1].start(), services[-1].said

    yield start_host
    for service in services:
        service.stop()


def send(host, requests):
    for script, key, headers in requests:
        request(host, "/a" + "?" * (script[:1] != "/") + script, str(uuid.uuid4()) if key == "NEW" else key, headers=headers)
    # Its answer follows the warnings of the others.
    request(host, "/a?status=429", "last", headers=ALICE)


def list_codes(log):
    return re.findall(r"\[([a-z]+(?:-[a-z]+)+)\]", log)


@pytest.mark.parametrize("kind", ["module", *EMBEDDED])
@pytest.mark.parametrize("mistake", MISTAKES, ids=lambda mistake: mistake.code)
def test_a_mistake_is_reported_once_in_the_words_of_its_host(start, kind, mistake):
    host, log = start(kind, mistake.settings.get(kind))
    send(host, mistake.requests)
    if kind in mistake.not_in:
        assert list_codes(log()) == []
        return
    assert wait_until(lambda: list_codes(log())) == [mistake.code]
    (line,) = [line for line in log().splitlines() if list_codes(line)]
    assert mistake.names in line and not re.search("hush|eyJ", line)
    assert not re.search({"module": r"the option|settings\.", "adapter": "idempotency_|the option", "node": r"idempotency_|settings\."}[kind], line)
    assert ("POST /a" in line) == (kind != "module" and mistake.code not in ("store-filling", "label-sensitive"))


@pytest.mark.parametrize("kind", ["module", *EMBEDDED])
def test_aliases_and_strangers_raise_no_warning(start, kind):
    host, log = start(kind, OPTIONAL[kind])
    send(host, [("status=401", None, [("x-event-id", "1")])] * 120 + [("status=401", "k", bearer(SIGNER.token()))] +
         [("", "k", [*ALICE, ("Host", name)]) for name in ("a.example", "WWW.a.example.:81", "10.0.0.1:80", "[::1]:80")])
    key = str(uuid.uuid4())
    send(host, [("", key, [*ALICE, ("Host", name)]) for name in ("api.example", "api-eu.example")])
    send(host, [("", key, [("Authorization", "bob"), ("User-Agent", "idem/0.5.0")])])
    assert list_codes(log()) == []


@pytest.mark.parametrize("paths, codes", [
    ("ann@163.com", ["label-sensitive"]), ("a@1.0/ann%40mail.example.org/b", ["label-sensitive"]),
    ("left-pad@1.3.0 left-pad%401.3.0.tgz a@v2.0.0-rc.one lodash.get@latest @ann.lee logo@2x.png a.b@sha256:00", [])])
def test_only_a_mail_address_makes_an_at_sign_sensitive(start, paths, codes):
    host, log = start("module", "idempotency_label $request_uri;")
    send(host, [("/" + path, "NEW", ALICE) for path in paths.split()])
    assert list_codes(log()) == codes


@pytest.mark.parametrize("kind", EMBEDDED)
def test_retries_that_a_crash_has_left_in_doubt_are_reported(start, kind, tmp_path):
    host, log = start(kind, {"adapter": {"lease_ms": 100, "wait_ms": 20000}, "node": {"lease": "100ms"}}[kind], store=f"lmdb:{tmp_path}/keys?size=8m&sync=process")
    with Http1(host.port) as client:
        client.send("/a?gate=1", "k", headers=ALICE)
        wait_until(host.count)
        (host.kill if kind == "adapter" else host.stop)()
    host.start()
    assert [describe(request(host, "/a?gate=1", "k", headers=ALICE)) for _ in range(3)] == ["409 outcome-unknown"] * 3
    assert list_codes(log()) == ["retry-in-doubt"] and "gateway-died" in log()


def test_an_adapter_without_a_callback_prints_what_the_store_says(start):
    port = free_port()
    host, log = start("adapter", {"mute": 1}, store=f"redis://127.0.0.1:{port}")
    send(host, [("", "k", ALICE)])
    assert str(port) in log()


OF_ACCOUNT = "idempotency_scope $http_x_account;"
in_node = functools.partial(pytest.param, "node", marks=pytest.mark.release)


@pytest.mark.parametrize("kind, settings, changed", [
    ("module", OF_ACCOUNT, "scope"),
    ("module", "idempotency_scope $http_authorization unverified;", "scope"),
    ("module", "idempotency_scope $http_authorization; idempotency_token JWKS; idempotency_fallback_scope $http_x_account;", "scope"),
    ("module", "idempotency_key $http_x_account;", "key"),
    ("module", "idempotency_key_format uuid nocase;", "key"),
    ("module", "idempotency_namespace $uri;", "namespace"),
    ("module", "idempotency_fingerprint $uri;", "fingerprint"),
    ("module", OF_ACCOUNT + "idempotency_former_scope $http_authorization;", None),
    ("module", OF_ACCOUNT + "idempotency_silence settings-changed;", None),
    ("module", "idempotency_scope $http_authorization required; idempotency_ttl 7d;", None),
    ("module", "idempotency_fingerprint_body off;", "fingerprint"),
    in_node({"scope": "(req) => `shop:${req.user.id}`"}, "scope"),
    ("adapter", {"account": 1}, "scope"),
    in_node(VERIFIED["node"], "scope"),
    in_node({**VERIFIED["node"], "formerScope": "(req) => req.user.id"}, None),
    in_node({"scope": "(r) => /* minified.js */ r.user['id']"}, None),
])
def test_a_change_that_hides_records_is_reported_once(start, tmp_path, kind, settings, changed):
    for number, each in enumerate([None, settings, settings]):
        host, log = start(kind, each, store=f"lmdb:{tmp_path}/keys?size=8m&sync=process")
        before = len(log())
        send(host, [(f"/{number}", "NEW", [*ALICE, ("X-Account", "account" + "s" * number)])])
        host.stop()
        found = re.findall(r"another (\w+)", log()[before:]) if list_codes(log()[before:]) else []
        assert set(found) == ({changed} if changed and number == 1 else set())


@pytest.mark.release
@pytest.mark.parametrize("directive, first, second, is_same", [
    ("scope", "$http_a", "${http_a}", True),
    ("scope", "${HTTP_A}:${http_b}c", "$http_a:${http_B}c", True),
    ("token JWKS; idempotency_fallback_scope", "$http_a", "${http_a}", True),
    ("scope", "${http_a}b", "$http_ab", False),
    ("scope", "${http_a}B", "${http_a}b", False),
    ("scope", "{a}$http_a", "a$http_a", False),
    ("scope", "$1A$http_a", "$1a$http_a", False),
])
def test_another_spelling_of_a_variable_is_no_change(start, tmp_path, directive, first, second, is_same):
    for scope in first, second:
        host, log = start("module", f"idempotency_{directive} '{scope}';", store=f"lmdb:{tmp_path}/keys?size=8m&sync=process")
        send(host, [("", "NEW", [("A", "1"), ("AB", "2")])])
        host.stop()
    assert list_codes(log()) == ([] if is_same else ["settings-changed"])


@pytest.mark.parametrize("namespace, codes", [("idempotency_namespace shop;", ["settings-changed"]), ("", [])])
def test_a_service_notices_the_namespace_of_a_gateway(start, tmp_path, namespace, codes):
    for kind, settings in ("module", namespace), ("adapter", None):
        host, log = start(kind, settings, store=f"lmdb:{tmp_path}/keys?size=8m&sync=process")
        send(host, [("", "NEW", ALICE)])
    assert list_codes(log()) == codes


@pytest.mark.parametrize("appends, codes", [("no", ["store-volatile"]), ("yes", [])])
@pytest.mark.parametrize("kind", ["module", *EMBEDDED])
def test_a_redis_that_would_restart_empty_is_reported(start, kind, appends, codes):
    redis = Redis("--appendonly", appends)
    try:
        host, log = start(kind, store=f"redis://127.0.0.1:{redis.port}")
        send(host, [(path, "NEW", ALICE) for path in ("/one", "/two")])
        assert list_codes(log()) == codes
    finally:
        redis.stop()


def test_a_report_that_blocks_stops_no_other_request(start):
    host, log = start("adapter", {"stall": 1})
    with Http1(host.port) as client:
        client.send("/a", "k", headers=bearer(SIGNER.token()))
        wait_until(log)
        assert request(host, "/a", "k", headers=ALICE).status == 201
        host.kill()


def test_an_unknown_code_is_refused_with_the_known_ones(nginx):
    code, said = nginx("idempotency_silence token-expired;", run=False).test()
    assert code != 0 and "token-expires, often-empty" in said and "redirect-released" in said
    done = subprocess.run([PROGRAM, "threads", "0", "memory:", "silence=token-expired"], input="", capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "token-expires, often-empty" in done.stderr
