"""One table of mistakes, of which the module, the adapter and the Node package all warn, unless that code is silenced."""
import dataclasses
import itertools
import re
import subprocess
import time
import uuid

import pytest

from harness.client import Http1, request
from harness.embedded import PROGRAM, Service
from harness.node import NodeService
from harness.outcomes import describe
from harness.ports import free_port
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

pytestmark = pytest.mark.memory_only("each story chooses its store")

SIGNER = Signer("HS256")
ALICE = [("Authorization", "alice")]
EMBEDDED = ["adapter", pytest.param("node", marks=pytest.mark.extra)]
OPTIONAL = {"module": "idempotency_required off;", "adapter": {"required": 0}, "node": {"required": False}}
# The gateway verifies the token. The services have done that before the guard.
VERIFIED = {"module": "idempotency_token JWKS;", "adapter": {"account": 1}, "node": {"scope": "(req) => req.headers['x-account']"}}


@dataclasses.dataclass
class Mistake:
    """Each request is a script, a key and headers. The key NEW stands for a new one."""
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
    Mistake("header-ignored", [("", "NEW", [*ALICE, ("x-tenant-id", name)]) for name in ("hush-1", "hush-2")], '"x-tenant-id"'),
    Mistake("key-not-found", [("", None, [*ALICE, ("x-event-id", "hush")])] * 120, "x-event-id", OPTIONAL),
    Mistake("session-replayed", [("h=Set-Cookie:sid=hush", "k", ALICE)], not_in={"node": "it replays no session"}),
    Mistake("store-filling", [("len=50000", "NEW", ALICE)] * 75, '"size='),
]


@pytest.fixture
def start(guarded, tmp_path):
    """Returns a host, and a function that reads its log."""
    services = []

    def start_host(kind, settings=None, silence="store-too-small", store="memory:?size=4m"):
        if kind == "module":
            directives = (settings or "").replace("JWKS", str(publish(tmp_path / "jwks.json", SIGNER.jwk)))
            gateway = guarded(directives, http=f"idempotency_store keys {store}; idempotency_silence {silence};")
            return gateway, gateway.log
        if kind == "node":
            services.append(NodeService(tmp_path, "route", store, options={"silence": [*silence.split(), "memory-store"], **(settings or {})}))
        else:
            (directory := tmp_path / str(len(services))).mkdir()
            services.append(Service(directory, "threads", store, silence=silence, **(settings or {})))
        return services[-1].start(), services[-1].said

    yield start_host
    for service in services:
        service.stop()


def send(host, requests):
    for script, key, headers in requests:
        request(host, "/a?" + script, str(uuid.uuid4()) if key == "NEW" else key, headers=headers)
    # Its answer follows the warnings of the others.
    request(host, "/a?status=403", "last", headers=ALICE)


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
    assert mistake.names in line and ("POST /a" in line or mistake.code == "store-filling") and not re.search("hush|eyJ", line)
    assert ("idempotency_" in line, "the option" in line) == (kind == "module", kind == "node")

    host, log = start(kind, mistake.settings.get(kind), f"store-too-small {mistake.code}")
    send(host, mistake.requests)
    assert list_codes(log()) == []


@pytest.mark.parametrize("kind", ["module", *EMBEDDED])
def test_aliases_and_strangers_raise_no_warning(start, kind):
    host, log = start(kind, OPTIONAL[kind])
    send(host, [("status=401", None, [("x-event-id", "1")])] * 120 + [("status=401", "k", bearer(SIGNER.token()))] +
         [("", "k", [*ALICE, ("Host", name)]) for name in ("a.example", "WWW.a.example.:81", "10.0.0.1:80", "[::1]:80")])
    assert list_codes(log()) == []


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


@pytest.mark.parametrize("kind", EMBEDDED)
def test_a_store_that_is_too_small_for_its_ttl_is_reported(start, kind):
    host, log = start(kind, silence="store-filling", store="memory:?size=1m")
    keys = map(str, itertools.count())

    def is_reported():
        # A released key takes no room, so the store grows by a fifth in each window.
        began = time.monotonic()
        request(host, "/a?len=200000", next(keys), headers=ALICE)
        wait_until(lambda: request(host, "/a?status=429", "k", headers=ALICE) and time.monotonic() > began + 1.2)
        return list_codes(log())

    assert wait_until(is_reported) == ["store-too-small"] and "restart the process" in log()


@pytest.mark.parametrize("level, is_printed", [("off", False), ("0.4", True)])
def test_an_adapter_with_a_level_and_no_callback_prints_what_the_store_says(start, level, is_printed):
    port = free_port()
    host, log = start("adapter", {"defaults": level, "mute": 1}, store=f"redis://127.0.0.1:{port}")
    send(host, [("", "k", ALICE)])
    assert (bool(log()), str(port) in log()) == (is_printed, is_printed)


def test_an_unknown_code_is_refused_with_the_known_ones(nginx):
    code, said = nginx("idempotency_silence token-expired;", run=False).test()
    assert code != 0 and "token-expires, often-empty" in said
    done = subprocess.run([PROGRAM, "threads", "0", "memory:", "silence=token-expired"], input="", capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "token-expires, often-empty" in done.stderr
