"""nginx skips the "set" of a constant in a scope. That works if callers stay apart, and otherwise "nginx -t" warns."""
import pytest

from harness.client import request

WORDS = {"SET": "set $app shop;", "LIMIT": "limit_except GET { allow all; }", "SCOPE": "idempotency_scope $app:$http_authorization;"}
MAPS = "map $http_authorization $account { default $http_authorization; } map $app $chosen { shop $http_authorization; }"
LMDB = "lmdb:{dir}/keys?size=8m timeout=10s"
APART, REFUSED = [(200, False), (200, False), (200, True)], [(500, False)] * 3


@pytest.fixture
def start(nginx, tally):
    def start_gateway(server, store="memory:?size=1m"):
        for word, text in {**WORDS, "PASS": f"proxy_pass http://127.0.0.1:{tally.port};"}.items():
            server = server.replace(word, text)
        return nginx(f"idempotency_anonymous share; idempotency_new_credential execute; idempotency_other_host replay; idempotency keys; {server} location /login {{ return 204; }}",
                     http=f"idempotency_store keys {store}; {MAPS}", workers=1)

    return start_gateway


def pay(gateway, key, header="Authorization"):
    answers = [request(gateway, "/a", key, headers=[(header, name)]) for name in ("alice", "bob", "alice")]
    return [(each.status, each.replayed) for each in answers]


def warns(gateway):
    code, said = gateway.test()
    assert code == 0
    return 'nginx skips or undoes "set $app"' in said


@pytest.mark.parametrize("server", [
    "location / { SET SCOPE LIMIT PASS }",
    "location / { SET SCOPE location /a { PASS } }",
    "location / { rewrite ^ /b break; SET SCOPE PASS }",
    "location / { if ($request_method = OPTIONS) { return 204; } SET SCOPE LIMIT PASS }",
    "set $app none; location / { SET SCOPE auth_request /login; PASS }",
    "location / { SET set $v 1; idempotency_scope $host$app$http_authorization$v; LIMIT PASS }",
    "location / { SET idempotency_namespace $app; LIMIT PASS }",
    "location / { SET SCOPE LIMIT PASS } location /b { SET SCOPE LIMIT PASS } location /c { PASS }",
    "location / { SET SCOPE limit_except POST { deny all; } PASS } location /b { rewrite ^ /c; set $app bank; SCOPE PASS }",
])
def test_a_constant_that_tells_nobody_apart_is_not_missed(start, key, server):
    gateway = start(server)
    assert pay(gateway, key) == APART and not warns(gateway)


@pytest.mark.parametrize("server", [
    "location / { SET SCOPE LIMIT PASS } location /b { set $app bank; SCOPE LIMIT PASS }",
    "location / { SET SCOPE location /a { PASS } } location /b { SCOPE PASS }",
    "location / { SET SCOPE LIMIT PASS } location /b { set $b bank; idempotency_scope $b:$http_authorization; LIMIT PASS }",
    "location / { rewrite ^ /c break; SET idempotency_scope $app$http_authorization; PASS } location /b { PASS }",
    "location / { SET idempotency_namespace $app; LIMIT PASS } location /b { PASS }",
    "set $app bank; SCOPE location / { SET auth_request /login; PASS } location /b { PASS }",
    "location / { if ($http_x_tenant = '') { SET } SCOPE LIMIT PASS }",
    "location / { if ($http_x_retry = '') { break; } SET SCOPE PASS }",
    "location / { SET idempotency_scope $host:$app; LIMIT PASS }",
    "location / { SET idempotency_scope $http_x_tenant$app$http_authorization; LIMIT PASS }",
    "location / { SET idempotency_scope $app:$chosen; LIMIT PASS }",
    "location / { SET location /a { set $user $chosen; idempotency_scope $app:$user; PASS } }",
])
def test_a_constant_that_may_tell_callers_apart_is_refused_after_a_warning(start, tally, key, server):
    gateway = start(server)
    assert pay(gateway, key) == REFUSED and tally.count() == 0
    assert warns(gateway)


@pytest.mark.parametrize("silence", ["", "idempotency_silence set-skipped;"])
def test_a_map_beside_the_constant_works_with_a_warning(start, key, silence):
    gateway = start(silence + "location / { SET idempotency_scope $app:$account; LIMIT PASS }")
    assert pay(gateway, key) == APART and warns(gateway) == (not silence)


@pytest.mark.parametrize("caller, header, expected", [
    ("$http_x_user", "X-User", REFUSED), ("$http_authorization", "Authorization", APART), ("$http_authorization$http_x_user", "X-User", REFUSED)])
def test_where_another_tenants_gateway_may_use_the_store_only_a_credential_is_enough(start, key, caller, header, expected):
    gateway = start(f"location / {{ SET idempotency_scope $app:{caller}; LIMIT PASS }}", LMDB)
    assert pay(gateway, key, header) == expected and warns(gateway)


def test_the_cure_in_the_warning_keeps_the_records(start, key):
    gateway = start("location / { SET SCOPE LIMIT PASS }", LMDB)
    assert pay(gateway, key) == APART
    cure = "idempotency_scope shop:$http_authorization; idempotency_former_scope :$http_authorization;"
    gateway.parts["server"] = gateway.parts["server"].replace(WORDS["SCOPE"], cure)
    gateway.reload()
    assert pay(gateway, key) == [(200, True)] * 3 and not warns(gateway)
