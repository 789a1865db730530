"""A helper commits only what its route would keep, so that the next request runs after any other answer."""
import hashlib
import json
import urllib.parse
import uuid

import pytest

from drivers import ALCHEMY, INSERT
from harness.clicks import VISITOR
from harness.client import Http1
from harness.gateway import Gateway
from harness.node import NodeService
from shop import OTHER_SCHEMA, services

pytestmark = pytest.mark.release

ROUTES = {
    "keys": "idempotency_login_page /login?next= https://id.example/auth;",
    "stripe": "idempotency_contract stripe-webhooks;",
    "dapr": "idempotency_contract cloudevents;",
    "form": "idempotency_contract double-submit; idempotency_login_page /login?next=;",
    "text": "idempotency_contract stripe-webhooks; idempotency_outcome not-executed status=200 text=fail;",
    "lenient": "idempotency_contract stripe-webhooks; idempotency_outcome executed status=410; idempotency_retryable 3xx 400 500;",
    "rules": """idempotency_outcome executed     body=/paid;
                idempotency_outcome not-executed status=200 body=/error/code=-7 absent=/order;
                idempotency_outcome not-executed status=2xx "body=/a~1b/1/x y=1:2, ü+%";
                idempotency_outcome not-executed truthy=/later;
                idempotency_outcome not-executed string=/reason;
                idempotency_outcome not-executed body=/ok=false;
                idempotency_outcome not-executed body=/id=null;
                idempotency_outcome not-executed status=202 absent=/job;
                idempotency_outcome not-executed status=429;""",
    "unsure": """idempotency_outcome unknown      body=/pending;
                 idempotency_outcome not-executed status=200 absent=/id;""",
    "expression": "idempotency_outcome $upstream_http_x_outcome; idempotency_login_page /login;",
    "corrects": "idempotency_outcome refused status=200 body=/invalid;",
    "mcp": "idempotency_contract jsonrpc;",
}
IN_NODE = ("keys", "stripe", "dapr", "form", "text")

RUNS, KEPT = "the next request runs", "committed and replayed"
IF_UNWRITTEN = "committed and replayed, unless the handler has written nothing"
# A 4xx would tell the client that nothing was done, so the gateway replaces it if the outcome is unknown.
RUNS_AFTER_502 = (502, None, 0, 201, False, 1)
TO_LOGIN = {"Location": "/login?next="}
# The route, the answer's status, its body or its headers or both, and what follows.
ANSWERS = [
    *(("stripe", status, "no", RUNS) for status in (300, 400, 401, 404, 408, 409, 499)),
    ("stripe", 302, {"Location": "/elsewhere"}, RUNS),
    ("stripe", 200, "ok", KEPT),
    ("stripe", 299, "ok", KEPT),
    ("lenient", 400, "no", RUNS),
    ("lenient", 404, "no", KEPT),
    ("lenient", 410, "no", KEPT),
    ("dapr", 200, '{"status":"RETRY"}', RUNS),
    ("dapr", 202, '{"Status":"retr\\u0079"}', RUNS),
    ("dapr", 200, '{"status":"SUCCESS"}', KEPT),
    ("dapr", 200, '{"status":"RETRY"', KEPT),
    ("dapr", 200, '{"status":"RETRY"} {}', KEPT),
    ("dapr", 200, "RETRY", KEPT),
    ("text", 200, "fail", RUNS),
    ("text", 200, "failsafe", KEPT),
    ("text", 200, "success", KEPT),
    ("form", 400, "no", RUNS),
    ("form", 402, "no", RUNS),
    ("form", 403, "no", RUNS),
    ("form", 422, "no", RUNS),
    *(("form", status, {"Idempotency-Outcome": "executed"}, KEPT) for status in (402, 403)),
    ("form", 200, "ok", KEPT),
    ("form", 303, {"Location": "/thanks"}, KEPT),
    ("keys", 200, {"Idempotency-Outcome": "not-executed"}, RUNS),
    ("keys", 402, {"idempotency-outcome": "Not-Executed"}, RUNS),
    *(("keys", 302, {"Location": page}, IF_UNWRITTEN) for page in (
        "/login?next=/pay", "/login/?a=1&next=", "https://shop.example/login?next=x", "//SHOP.example:8443/login?next=#a",
        "https://id.example/auth", "https://id.example:443/auth/?state=1")),
    ("keys", 303, TO_LOGIN, IF_UNWRITTEN),
    ("keys", 307, TO_LOGIN, IF_UNWRITTEN),
    ("form", 302, TO_LOGIN, IF_UNWRITTEN),
    ("keys", 302, {**TO_LOGIN, "Idempotency-Outcome": "not-executed"}, RUNS),
    *(("keys", 302, {"Location": page}, KEPT) for page in (
        "/login", "/login?anext=", "/login/done?next=", "/auth", "https://bank.example/login?next=", "?next=")),
    ("keys", 201, {"Location": "/login?next="}, KEPT),
    ("keys", 402, "no", KEPT),
    *(("rules", 200, body, RUNS) for body in (
        '{"error":{"code":-7}}', '{"error":{"code":"-7"},"paid":null}', '{"a/b":[0,{"x y":"1:2, \\u00fc+%"}]}', '{"later":1}',
        '{"later":[]}', '{"later":"0"}', '{"later":0.5}', '{"later":true}', '{"reason":"x"}', '{"ok":false}', '{"id":null}',
        '{"ok":true,"ok":false}')),
    *(("rules", 200, body, KEPT) for body in (
        '{"error":{"code":-7},"order":null}', '{"error":{"code":-70}}', '{"error":"-7"}', '{"later":1,"paid":false}',
        '{"a/b":[{"x y":"1:2, \\u00fc+%"}]}', '{"later":0}', '{"later":-0.0}', '{"later":""}', '{"later":null}', '{"later":false}',
        '{"reason":""}', '{"reason":1}', '{"ok":0}', '{"id":[]}', "{}", "[" * 2000)),
    ("rules", 201, '{"error":{"code":-7}}', KEPT),
    ("rules", 202, "[]", RUNS),
    ("rules", 202, "7", KEPT),
    ("rules", 202, "", KEPT),
    ("rules", 429, "", RUNS),
    ("unsure", 200, "{}", RUNS),
    ("expression", 302, {"Location": "/login", "X-Outcome": "executed"}, KEPT),
    ("mcp", 200, '{"jsonrpc":"2.0","id":1,"result":{"resultType":"input_required","inputRequests":{"a":{}}}}', RUNS),
    ("mcp", 200, '{"jsonrpc":"2.0","id":1,"result":{"resultType":"input_required","requestState":"half"}}', KEPT),
]
# Without a transaction, a route with keys would release these, or let them be corrected.
AS_RELEASED = [("keys", status, "no", KEPT) for status in (400, 401, 422, 429)]
# Without a transaction, these would be in doubt.
UNKNOWN = [("unsure", 200, '{"pending":1}', KEPT), ("unsure", 200, ({"Idempotency-Outcome": "unknown"}, "{}"), KEPT),
           ("rules", 429, {"Idempotency-Outcome": "unknown"}, RUNS_AFTER_502)]
# Node's package rolls a rejected event back whatever its handler says, as released.
BY_THE_HANDLERS_WORD = [("stripe", 400, {"Idempotency-Outcome": "executed"}, KEPT), ("stripe", 400, {"Idempotency-Outcome": "unknown"}, RUNS_AFTER_502)]


@pytest.fixture
def front(shop, tmp_path):
    """Starts a gateway with ROUTES, whose requests script the answer of the shop's /echo."""
    gateways = []

    def start(claim="$idempotency_claim", more="", http=""):
        locations = "".join(f"""location /{name} {{ idempotency keys; {lines} idempotency_in_doubt retry; {more}
            proxy_set_header Idempotency-Claim {claim}; proxy_set_header Content-Type application/octet-stream;
            proxy_set_body " $http_tracestate\\n"; proxy_http_version 1.1; idempotency_clean_close on;
            proxy_pass http://127.0.0.1:{shop.port}/echo?schema={OTHER_SCHEMA}&$http_baggage; }}""" for name, lines in ROUTES.items())
        (directory := tmp_path / f"gateway-{len(gateways)}").mkdir()
        gateways.append(Gateway(directory, locations, workers=1,
                                http=f"{http} idempotency_store keys {shop.database.uri(OTHER_SCHEMA)} timeout=10s;").start())
        return gateways[-1]

    yield start
    for gateway in gateways:
        gateway.stop()


def send(port, route, name, status, answer="", headers=(), amount=10, **query):
    """name tells the event, the form or the key apart. The script travels in trace headers, in which two clicks may differ."""
    fields, body = (answer, "") if isinstance(answer, dict) else ({}, answer) if isinstance(answer, str) else answer
    script = urllib.parse.urlencode({"do": "bytes", "status": status, "headers": json.dumps(fields), **query})
    request = {"id": name, "source": "shop", "amount": amount}
    if route == "mcp":
        request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name}}
    cookies = [("Cookie", VISITOR)] if route == "form" else []
    with Http1(port, timeout=60) as client:
        client.send(f"/{route}", None if route in ("form", "stripe", "dapr", "text", "lenient") else name, json.dumps(request).encode(),
                    headers=[("Host", "shop.example"), ("Authorization", "alice"), ("Content-Type", "application/json"),
                             ("Baggage", script), ("Tracestate", body), *cookies, *headers])
        return client.read()


def follow(port, database, route, status, answer, **more):
    """Has the handler charge and answer, and then repeats the request, whose handler would charge and succeed."""
    database.column("DELETE FROM charges")
    name = str(uuid.uuid4())
    first = send(port, route, name, status, answer, **more)
    database.wait_for_service()
    committed = len(database.charges())
    second = send(port, route, name, 201, '{"paid":1}')
    story = (first.status, first.get("Idempotency-Outcome"), committed, second.status, second.replayed, len(database.charges()))
    return {(status, None, 0, 201, False, 1): RUNS, (status, None, 1, status, True, 1): KEPT}.get(story, story)


def find_surprises(port, database, answers):
    stories = [(row, "bytes", KEPT if expected == IF_UNWRITTEN else expected) for *row, expected in answers]
    stories += [(row, "steps", RUNS) for *row, expected in answers if expected == IF_UNWRITTEN]
    return [(*row, do, found) for row, do, expected in stories if (found := follow(port, database, *row, do=do)) != expected]


@services()
def test_behind_a_gateway_the_route_decides_what_is_committed(shop, front):
    gateway = front()
    assert find_surprises(gateway.port, shop.database, ANSWERS + AS_RELEASED + UNKNOWN + BY_THE_HANDLERS_WORD) == []
    assert "rejection-committed" not in gateway.log()


@services()
@pytest.mark.parametrize("options", [{}, {"guard": 1}], ids=["plain", "guard"])
def test_a_rejection_stands_after_a_caught_error_or_a_rollback(shop, front, options):
    port, replayed = front().port, (409, None, 0, 409, True, 0)
    steps = ["try SELECT 1 / 0", *(["add_invalid()"] if shop.name in ALCHEMY else [])]
    if shop.variant not in ("drizzle", "postgresjs"):  # Drizzle's rollback() throws.
        steps.append("rollback()")
    for step in steps:
        rows = [("keys", 409, "taken", replayed), ("form", 409, "taken", RUNS), ("dapr", 200, '{"status":"RETRY"}', RUNS)]
        if step != "rollback()":
            rows.append(("keys", 302, TO_LOGIN, RUNS))
        for *row, expected in rows:
            assert follow(port, shop.database, *row, do="steps", then=f"{INSERT}|{step}", **options) == expected, (step, row)


def test_in_node_the_route_decides_what_is_committed(tmp_path, database):
    service = NodeService(tmp_path, "express5", database.uri("idem") + "&timeout=10s", "shop.js",
                          database=f"postgres://service@{database.host}:{database.port}/postgres").start()
    try:
        assert find_surprises(service.port, database, [row for row in ANSWERS + AS_RELEASED if row[0] in IN_NODE]) == []
        assert "rejection-committed" not in service.said()
    finally:
        service.stop()


def test_the_recipe_counts_each_wrong_pin_once(tmp_path, database):
    database.column("CREATE TABLE cards AS SELECT 7 AS id, 0 AS failures; GRANT ALL ON cards TO service")
    service = NodeService(tmp_path, "express5", database.uri("idem") + "&timeout=10s", "shop.js",
                          database=f"postgres://service@{database.host}:{database.port}/postgres").start()
    try:
        answers = [service.post("/pin", None, body=b'{"pin":%d}' % pin) for pin in (1111, 1111, 2222, 1234)]
    finally:
        service.stop()
    assert [(each.status, each.replayed) for each in answers] == [(403, False), (403, True), (403, False), (201, False)]
    assert database.column("SELECT failures FROM cards") == [2]


@services("go")
def test_a_gateway_without_a_transaction_judges_the_same(shop, front):
    gateway = front(claim='""')

    def runs_again(route, status, answer):
        name = str(uuid.uuid4())
        send(gateway.port, route, name, status, answer)
        return not send(gateway.port, route, name, 201).replayed

    assert [row for *row, expected in ANSWERS if runs_again(*row) != (expected != KEPT)] == []


@services()
def test_a_login_page_may_have_the_host_that_the_gateway_has_sent(shop, front):
    assert follow(front().port, shop.database, "keys", 302, {"Location": f"http://127.0.0.1:{shop.port}/login?next="}, do="steps") == RUNS


@services()
def test_a_login_check_may_read_and_may_try_to_renew_its_session(shop, front):
    steps = "SELECT 1 FROM charges|UPDATE charges SET amount = 1 WHERE id = 0"
    assert follow(front().port, shop.database, "keys", 302, TO_LOGIN, do="steps", then=steps, guard=1) == RUNS


@services(but="php-psr7")
def test_a_sign_up_is_kept_however_it_writes(shop, front):
    port = front().port
    ways = [f"SAVEPOINT a|{INSERT}|RELEASE a", f"WITH new AS ({INSERT}) SELECT 1"] + ["add()"] * (shop.name in ALCHEMY)
    assert [then for then in ways if follow(port, shop.database, "keys", 302, TO_LOGIN, do="steps", then=then, guard=1) != KEPT] == []


@services(but=("php-psr7", "gated"))
def test_a_handler_may_roll_back_by_itself_before_it_asks_for_a_login(shop, front):
    undo = {"do": "rollback"} if shop.name.startswith("django") else {"then": "rollback()"}
    assert follow(front().port, shop.database, "keys", 302, TO_LOGIN, guard=1, **undo) == RUNS


@services("flask-sqlalchemy")
def test_a_sign_up_is_kept_in_a_second_database_that_the_login_has_read(shop, front):
    assert follow(front().port, shop.database, "keys", 302, TO_LOGIN, do="steps", bind="users", before="SELECT 1", then=INSERT) == KEPT


@services("flask-sqlalchemy")
def test_a_rollback_also_undoes_the_writes_in_a_second_database(shop, front):
    assert follow(front().port, shop.database, "keys", 302, TO_LOGIN, do="steps", bind="users", then=f"{INSERT}|rollback()") == RUNS


@services("go", "php-native")
def test_a_sign_up_that_commits_by_itself_keeps_its_key(shop, front):
    assert follow(front().port, shop.database, "keys", 302, TO_LOGIN, do="commit") == KEPT


@services("django", "orm-sequelize")
def test_a_password_reset_that_only_sends_a_mail_is_committed(shop, front):
    assert follow(front().port, shop.database, "keys", 302, TO_LOGIN, do="steps", then="on_commit()") == KEPT


@services()
@pytest.mark.parametrize("route, answer", [("corrects", '{"invalid":1}'), ("keys", {"Idempotency-Outcome": "refused"})])
def test_a_refusal_is_rolled_back_and_can_be_corrected(shop, front, route, answer):
    port = front().port
    first, again = (send(port, route, shop.key, 200, answer) for _ in range(2))
    assert (first.status, again.replayed, shop.database.charges()) == (200, True, [])
    assert send(port, route, shop.key, 201, amount=20).status == 201 and len(shop.database.charges()) == 1


@services(but=("php-psr7", "gated"))
@pytest.mark.parametrize("options", [{}, {"guard": 1}], ids=["plain", "guard"])
def test_a_handler_may_roll_back_by_itself_before_it_asks_for_another_delivery(shop, front, options):
    undo = {"do": "rollback"} if shop.name.startswith("django") else {"then": "rollback()"}
    assert follow(front().port, shop.database, "dapr", 200, '{"status":"RETRY"}', **undo, **options) == RUNS


@services()
def test_a_rollback_is_stated_even_if_the_gateway_would_have_kept_the_response(shop, front):
    """Here the gateway cannot read the body, because that is above its limit."""
    port = front(more="idempotency_max_response 1k;").port
    assert follow(port, shop.database, "dapr", 200, json.dumps({"status": "RETRY", "why": "x" * 1500})) == RUNS


def rolling_everything_back(claim):
    return "Idempotency-Rollback", hashlib.sha256(claim.encode()).hexdigest() + ", not-executed status:200:499"


@services()
@pytest.mark.parametrize("route", ["keys", "dapr"])
def test_a_client_cannot_have_its_success_rolled_back(shop, front, route):
    forged = [rolling_everything_back(""), ("Idempotency-Claim", "")]
    assert follow(front().port, shop.database, route, 200, "ok", headers=forged) == KEPT


@services()
def test_nor_behind_an_older_gateway_which_passes_its_header_on(shop, front):
    port = front(more="proxy_set_header Idempotency-Rollback $http_x_forged;").port
    assert follow(port, shop.database, "keys", 200, "ok", headers=[("X-Forged", rolling_everything_back("")[1])]) == KEPT


@services()
def test_nor_with_a_forged_claim_at_a_service_that_is_exposed(shop):
    with Http1(shop.port, timeout=60) as client:
        client.send(f"/echo?do=bytes&status=201&schema={OTHER_SCHEMA}", headers=[
            ("Content-Type", "application/octet-stream"), ("Idempotency-Claim", "made-up"), rolling_everything_back("made-up")])
        assert (client.read().status, shop.database.charges()) == (500, [])


@services()
def test_a_condition_of_a_later_version_commits(shop, front):
    gateway = front(more="proxy_set_header Idempotency-Rollback $later;",
                    http='map $http_idempotency_rollback $later { "~^(\\w+),(.*)" "$1, executed later:1,$2"; }')
    assert follow(gateway.port, shop.database, "stripe", 400, "no") == KEPT
    assert "rejection-committed" in gateway.log()
