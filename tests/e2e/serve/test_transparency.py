"""Idem stays out of the way: real clients get from real applications what they would get without Idem.

Each row is played twice, directly and through a guard. All its attempts have one key. shops.py describes the paths.
"""
import contextlib
import dataclasses
import functools
import itertools
import json
import re
import uuid

import jwt
import pytest

from harness.counts import counts
from real_clients import CLIENTS
from shops import SECRET, Shop

pytestmark = pytest.mark.release

METHODS = ["PUT", "POST", "DELETE", "PATCH"]
# The framework, and the place of guard() in it. Without a place, "idem serve" is the guard.
SITES = {
    "Django": ("Django", None),
    "FastAPI": ("FastAPI", None),
    "Express": ("Express", None),
    "guard": ("Express", "first"),
    "guard after the login": ("Express", "afterLogin"),
}
# At these, a token names the caller, and the guard sees every route.
BY_TOKEN = ["Django", "FastAPI", "Express", "guard"]
BY_USER = ["guard after the login"]
NOT_DJANGO = [site for site in SITES if site != "Django"]
# For rows in which the framework plays no part.
EACH_GUARD = ["FastAPI", "guard"]


def bearer(user, **claims):
    return "Bearer " + jwt.encode({"sub": user, **claims}, SECRET)


@dataclasses.dataclass
class Attempt:
    token: str | None = bearer("alice")
    body: str = '{"amount": 5}'
    headers: dict = dataclasses.field(default_factory=dict)
    limited: bool = False
    stale: bool = False


GOOD = Attempt()
EXPIRED = Attempt(token=bearer("alice", exp=1))
RENEWED = Attempt(token=bearer("alice", jti="2"))
BOB = Attempt(token=bearer("bob"))
CAROL = Attempt(token=bearer("carol"))
GUEST = Attempt(token=None)
INVALID = Attempt(body='{"amount": -5}')
LIMITED = Attempt(limited=True)
STALE = Attempt(stale=True)
OUTDATED = Attempt(headers={"If-Match": '"old"'})
AS_TEXT = Attempt(headers={"Content-Type": "text/plain"})
UNCOMPRESSED = Attempt(headers={"Accept-Encoding": "identity"})
WEIGHTED = Attempt(headers={"Accept-Encoding": "gzip;q=1.0,deflate;q=0.6,identity;q=0.3"})


@dataclasses.dataclass
class Row:
    name: str
    path: str
    attempts: list
    # What fetch() gets for each PUT without Idem: the final status, and a + for each effect.
    direct: str
    sites: list = dataclasses.field(default_factory=lambda: list(SITES))


SAME = [
    Row("a plain request",                      "/orders/",                     [GOOD],                      "201+"),
    Row("an expired token",                     "/orders/",                     [EXPIRED, GOOD],             "401 201+"),
    Row("a correction",                         "/orders/",                     [INVALID, GOOD],             "422 201+"),
    Row("a rate limit",                         "/orders/",                     [LIMITED, GOOD],             "429 201+"),
    Row("a correction and an expired token",    "/orders/",                     [INVALID, EXPIRED, RENEWED], "422 401 201+"),
    Row("a rate limit and an expired token",    "/orders/",                     [LIMITED, EXPIRED, RENEWED], "429 401 201+"),
    Row("a correction and a rate limit",        "/account/",                    [INVALID, LIMITED, GOOD],    "422 429 201+"),

    Row("a slash",                              "/orders",                      [GOOD],                      "201+"),
    Row("a slash and a rate limit",             "/orders",                      [LIMITED, GOOD],             "429 201+"),
    Row("a slash and an expired token",         "/orders",                      [EXPIRED, GOOD],             "401 201+", NOT_DJANGO),
    Row("a slash and a correction",             "/orders",                      [INVALID, GOOD],             "422 201+", NOT_DJANGO),

    Row("moved with 301",                       "/moved/301/orders/",           [GOOD],                      "201+"),
    Row("moved with 302",                       "/moved/302/orders/",           [GOOD],                      "201+"),
    Row("moved with 307",                       "/moved/307/orders/",           [GOOD],                      "201+"),
    Row("moved with 308, and a slash",          "/moved/308/orders",            [GOOD],                      "201+"),
    Row("moved twice",                          "/moved/301/moved/308/orders/", [GOOD],                      "201+"),
    Row("moved, and a rate limit",              "/moved/308/orders/",           [LIMITED, GOOD],             "429 201+"),

    Row("301 after the work",                   "/orders/?then=301",            [GOOD],                      "200+"),
    Row("302 after the work",                   "/orders/?then=302",            [GOOD],                      "200+"),
    Row("303 after the work",                   "/orders/?then=303",            [GOOD],                      "200+"),
    Row("307 after the work",                   "/orders/?then=307",            [GOOD],                      "200+"),
    Row("a correction, and 308 after the work", "/orders/?then=308",            [INVALID, GOOD],             "422 200+"),
    Row("a slash, and 302 after the work",      "/orders?then=302",             [GOOD],                      "200+"),

    Row("compression and a slash",              "/orders?size=5000",            [GOOD],                      "201+"),
    Row("compression and an expired token",     "/orders/?size=5000",           [EXPIRED, GOOD],             "401 201+"),
    Row("compression is declined",              "/orders/?size=5000",           [UNCOMPRESSED],              "201+"),
    Row("too large unless it is compressed",    "/orders/?size=1100000",        [WEIGHTED],                  "201+",     BY_TOKEN),

    Row("a redirect to the login",              "/account/",                    [EXPIRED, GOOD],             "200 201+", BY_USER),
    Row("there and back",                       "/pay/307",                     [STALE],                     "201+",     BY_USER),
]


@dataclasses.dataclass
class Setting:
    """For --set of the gateway, and as options for Node."""
    gateway: str
    node: dict | None = None


LOGIN_PAGE = Setting("login_page=/login /refresh", {"loginPage": ["/login", "/refresh"]})
EXECUTE = Setting("new_credential=execute", {"newCredential": "execute"})
ALL_RANDOM = Setting("random_keys=all", {"randomKeys": "all"})


def release(status):
    return Setting(f"outcome=not-executed status={status}", {"outcome": {status: "not-executed"}})


@dataclasses.dataclass(kw_only=True)
class Difference(Row):
    guarded: str
    warnings: str = ""
    cure: Setting | None = None
    # What one more retry gets with that cure.
    retry: str = "201"
    setup: Setting | None = None
    key: str = "{uuid}"


DIFFERENT = [
    Difference("a redirect to the login", "/account/", [EXPIRED, GOOD], sites=BY_TOKEN,
               direct="200 201+", guarded="200 caller-changed", warnings="redirect-recorded caller-changed", cure=LOGIN_PAGE),
    Difference("there and back with 307", "/pay/307", [STALE], sites=BY_TOKEN,
               direct="201+", guarded="outcome-unknown", warnings="redirect-loop", cure=LOGIN_PAGE),
    Difference("there and back with 302", "/pay/302", [STALE], sites=EACH_GUARD,
               direct="201+", guarded="outcome-unknown", warnings="redirect-loop", cure=LOGIN_PAGE),
    Difference("to an unguarded path and back", "/pay/307", [STALE], sites=["Django"], setup=Setting("/refresh idempotency=off"),
               direct="201+", guarded="gives-up", warnings="redirect-loop", cure=LOGIN_PAGE),
    Difference("302 to itself", "/again", [STALE], sites=["Django"],
               direct="201+", guarded="gives-up", warnings="redirect-loop", cure=Setting("login_page=/again")),
    Difference("a slash with 301 and an expired token", "/orders", [EXPIRED, GOOD], sites=["Django"],
               direct="401 201+", guarded="401 caller-changed", warnings="redirect-recorded caller-changed", cure=release(301)),
    Difference("a slash with 301 and a correction", "/orders", [INVALID, GOOD], sites=["Django"],
               direct="422 201+", guarded="422 key-reused", warnings="redirect-recorded", cure=release(301)),
    # Releasing the key costs the replay here, so the warning advises the new path instead. SAME has its rows.
    Difference("moved, and an expired token", "/moved/308/orders/", [EXPIRED, GOOD], sites=EACH_GUARD,
               direct="401 201+", guarded="401 caller-changed", warnings="redirect-recorded caller-changed", cure=release(308), retry="key-reused"),
    Difference("moved, and a correction", "/moved/308/orders/", [INVALID, GOOD], sites=EACH_GUARD,
               direct="422 201+", guarded="422 key-reused", warnings="redirect-recorded", cure=release(308), retry="key-reused"),
    Difference("three users derive one key", "/orders/", [GOOD, BOB, CAROL], sites=EACH_GUARD, key="join-{uuid}",
               direct="201+ 201+ 201+", guarded="201+ caller-changed caller-changed", warnings="key-shared caller-changed", cure=EXECUTE),
    Difference("a corrected If-Match", "/orders/", [OUTDATED, GOOD], sites=BY_TOKEN,
               direct="412 201+", guarded="412 412", warnings="errors-replayed", cure=release(412)),
    Difference("409 with Retry-After", "/orders/?error=409", [LIMITED, GOOD], sites=["Django"],
               direct="409 201+", guarded="409 409", warnings="errors-replayed", cure=release(409)),

    # These raise no warning, so only the client notices them.
    Difference("no token until the API asks for one", "/orders/", [GUEST, GOOD], sites=["Django"],
               direct="401 201+", guarded="scope-missing 201+", cure=Setting("anonymous=share")),
    Difference("whoami is redirected to the login", "/account/", [EXPIRED, GOOD], sites=["Django"], setup=Setting("whoami=/me /id"),
               direct="200 201+", guarded="scope-missing 201+"),
    Difference("a corrected Content-Type", "/orders/", [AS_TEXT, GOOD], sites=["FastAPI"],
               direct="422 201+", guarded="422 422", cure=release(422)),
    Difference("a correction after errors in a 200", "/orders/?error=200", [INVALID, GOOD], sites=["Django"],
               direct="200 201+", guarded="200 key-reused", cure=Setting("outcome=refused status=200 body=/amount")),
    Difference("a correction after 404", "/orders/?error=404", [INVALID, GOOD], sites=["Django"],
               direct="404 201+", guarded="404 key-reused", cure=Setting("correctable=400 404 422")),
    Difference("a correction after 409", "/orders/?error=409", [INVALID, GOOD], sites=["Django"],
               direct="409 201+", guarded="409 key-reused", cure=Setting("correctable=400 409 422")),
    Difference("a retry after a slash redirect has encoded the query", "/orders?tags=a|b", [GOOD, GOOD], sites=["FastAPI"],
               direct="201+ 201+", guarded="201+ key-reused"),
]

KEYS_PINNED_UNDER_A_JWT = {"hex UUID": "9f1c2b7e5d3a4c68b0e47a91d6f28c35", "ULID": "01JG8Z4T7QK3M9XW2R5BVN6HCD"}
UNRECOGNIZED_KEYS = {
    "nanoid": "q7Xk_2LmZp9-Tb4RwYc8N",
    "UUID and step": "9f1c2b7e-5d3a-4c68-b0e4-7a91d6f28c35:ship",
}


@pytest.fixture(scope="module")
def running():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture(scope="module")
def clients(running):
    return functools.cache(lambda name: running.enter_context(CLIENTS[name]()))


@pytest.fixture(scope="module")
def shops(running, tmp_path_factory):
    @functools.cache
    def start(framework):
        shop = Shop(framework, tmp_path_factory.mktemp(framework))
        running.callback(shop.stop)
        return shop

    return lambda site: start(SITES[site][0])


@pytest.fixture(scope="module")
def shared_guards(running, shops):
    return functools.cache(lambda site: running.enter_context(start_guard(shops(site), site)))


def start_guard(shop, site, *settings):
    settings = [setting for setting in settings if setting]
    place = SITES[site][1]
    if place:
        return shop.behind_middleware(place, {name: value for setting in settings for name, value in setting.node.items()})
    return shop.behind_gateway([setting.gateway for setting in settings])


# A proxy may change these.
TRANSPORT = {"connection", "content-length", "date", "keep-alive", "server", "transfer-encoding"}


def play(shop, port, send, method, path, attempts, key):
    """Returns for each attempt what its client sees in the end, and its effects."""
    results = []
    for attempt in attempts:
        shop.set(limited=attempt.limited, stale=attempt.stale)
        headers = {"Idempotency-Key": key, "Content-Type": "application/json", **attempt.headers}
        if attempt.token:
            headers["Authorization"] = attempt.token
        body = None if method == "DELETE" and attempt.body == GOOD.body else attempt.body
        answer = send(method, f"http://127.0.0.1:{port}{path}", headers, body)
        fields = {name: value for name, value in answer.headers.items() if name not in TRANSPORT and not name.startswith("idempoten")}
        results.append({
            "status": answer.status or "gives-up",
            "url": re.sub(rf"(:|%3A){port}\b", r"\1PORT", answer.url),  # FastAPI repeats the whole URL in ?next=.
            "compressed": fields.pop("content-encoding", None) is not None,
            "headers": fields,
            "body": re.sub("x{100,}", lambda filler: f"{len(filler[0])} x", answer.body),
            "effects": shop.take("ledger"),
        })
    return results


def summarize(results):
    """As in the tables: each status, or the code of Idem's own answer, with a + for each effect."""
    words = []
    for result in results:
        is_own = result["headers"].get("content-type") == "application/problem+json"
        words.append((json.loads(result["body"])["code"] if is_own else str(result["status"])) + "+" * len(result["effects"]))
    return " ".join(words)


def each_site(rows):
    return pytest.mark.parametrize("row, site", [pytest.param(row, site, id=f"{row.name}-{site}") for row in rows for site in row.sites])


@each_site(SAME)
@counts("pairs", "some", "all")
def test_a_client_gets_the_same_and_its_retry_has_no_effect(clients, shops, shared_guards, row, site, pairs):
    """With "some", the pairs of client and method are dealt out among the sites."""
    shop, guard = shops(site), shared_guards(site)
    guard.warnings()  # Discards those of a row that has failed.
    assert summarize(play(shop, shop.port, clients("fetch"), "PUT", row.path, row.attempts, "unused")) == row.direct

    chosen = list(itertools.product(CLIENTS, METHODS))
    if pairs == "some":
        chosen = chosen[list(SITES).index(site)::len(SITES)]
    for client, method in chosen:
        send, key = clients(client), str(uuid.uuid4())
        direct = play(shop, shop.port, send, method, row.path, row.attempts, key)
        *guarded, retry = play(shop, guard.port, send, method, row.path, [*row.attempts, row.attempts[-1]], key)
        assert summarize(guarded) == summarize(direct), (client, method)
        assert guarded == direct, (client, method)
        # A retry without the slash can be replayed in place, so its URL may differ.
        assert retry == {**direct[-1], "effects": [], "url": retry["url"]}, (client, method)
        assert guard.warnings() == set(), (client, method)


@each_site(DIFFERENT)
def test_a_difference_has_its_warning_and_its_cure(clients, shops, row, site):
    shop, send, key = shops(site), clients("fetch"), row.key.format(uuid=uuid.uuid4())
    direct = play(shop, shop.port, send, "PUT", row.path, row.attempts, key)
    assert summarize(direct) == row.direct

    with start_guard(shop, site, row.setup) as guard:
        assert summarize(play(shop, guard.port, send, "PUT", row.path, row.attempts, key)) == row.guarded
        assert guard.warnings() == set(row.warnings.split())

    if row.cure:
        with start_guard(shop, site, row.setup, row.cure) as guard:
            *cured, retry = play(shop, guard.port, send, "PUT", row.path, [*row.attempts, row.attempts[-1]], key)
            assert cured == direct
            assert summarize([retry]) == row.retry
            assert guard.warnings() == set()


@pytest.mark.parametrize("site", EACH_GUARD)
@pytest.mark.parametrize("kind", KEYS_PINNED_UNDER_A_JWT)
def test_a_ulid_or_a_hex_uuid_does_not_run_again_under_a_renewed_jwt(clients, shops, site, kind):
    shop = shops(site)
    with start_guard(shop, site, None) as guard:
        answers = play(shop, guard.port, clients("fetch"), "POST", "/orders/", [GOOD, RENEWED], KEYS_PINNED_UNDER_A_JWT[kind])
        assert (summarize(answers), guard.warnings()) == ("201+ caller-changed", {"caller-changed"})


@pytest.mark.parametrize("site", EACH_GUARD)
@pytest.mark.parametrize("kind", UNRECOGNIZED_KEYS)
def test_a_random_key_that_runs_under_two_tokens_has_its_warning_and_its_cure(clients, shops, site, kind):
    shop = shops(site)
    for cure, answers, warning in (None, "201+ 201+", "key-unrecognized"), (ALL_RANDOM, "201+ caller-changed", "caller-changed"):
        with start_guard(shop, site, cure) as guard:
            assert summarize(play(shop, guard.port, clients("fetch"), "POST", "/orders/", [GOOD, RENEWED], UNRECOGNIZED_KEYS[kind])) == answers
            assert guard.warnings() == {warning}
