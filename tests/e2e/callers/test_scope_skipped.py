"""A scope whose "set" nginx has skipped is never used."""
import pytest

from harness.client import request
from harness.status import LOCATION, status
from harness.stores import store_line

WORDS = {"SET": "set $caller $http_authorization;", "LIMIT": "limit_except GET { allow all; }", "SCOPE": "idempotency_scope $caller;"}
OTHERS = """location /other { set $caller a; set $mode b; set $part c; }
            location /login { set $user $http_authorization; return 204; }"""
MAPS = """map $caller $mapped { default "$host $caller"; }
          map $mode $chosen { by_set $caller; by_header $http_authorization; default $part; }"""


@pytest.fixture
def pay(nginx, tally, plain_key):
    """Returns what Alice, Bob and Alice get, and the gateway's warnings."""
    def start(server, guard="idempotency keys;"):
        for word, text in {**WORDS, "PASS": f"proxy_pass http://127.0.0.1:{tally.port};"}.items():
            server = server.replace(word, text)
        start.gateway = nginx(f"{guard} {server} {LOCATION} {OTHERS}", http=store_line() + MAPS)
        answers = [request(start.gateway, "/a?v=1", plain_key, headers=[("Authorization", name)]) for name in ("alice", "bob", "alice")]
        return [(each.status, each.replayed) for each in answers], [each["code"] for each in status(start.gateway)["scope_warnings"]]

    return start


@pytest.mark.parametrize("server", [
    "location / { SET SCOPE LIMIT PASS }",
    "location / { SET idempotency_scope $caller required; LIMIT PASS }",
    "location / { SET idempotency_scope $mapped; uninitialized_variable_warn off; LIMIT PASS }",
    "location / { SET idempotency_namespace $caller; LIMIT PASS }",
    "location / { SET idempotency_former_scope $caller; LIMIT PASS }",
    "location / { if ($http_authorization) { SET } SCOPE LIMIT PASS }",
    "location / { SET SCOPE LIMIT error_page 500 = @app; PASS } location @app { idempotency off; PASS }",
    "set $caller ''; location / { SET SCOPE LIMIT PASS }",
    "set $caller $remote_addr; location / { SET SCOPE LIMIT PASS }",
    "set $mode by_set; location / { SET idempotency_scope $chosen; LIMIT PASS }",
    "location / { SET SCOPE location /a { PASS } }",
    "location / { SET location /a { set $part '$host $mapped'; idempotency_scope $part; PASS } }",
    "location / { rewrite ^ /b break; SET SCOPE PASS }",
    "location / { set $caller ''; rewrite ^ /b break; SET SCOPE PASS }",
    "set $caller ''; location /a { SET try_files /missing /b; } location /b { SCOPE PASS }",
    "set $caller $remote_addr; location / { SET SCOPE LIMIT auth_request /login; PASS }",
    "set $caller ''; location / { if ($http_authorization) { SET } SCOPE auth_request /login; PASS }",
    "set $caller $remote_addr; location /a { SET try_files /missing /b; } location /b { SCOPE PASS }",
    "location / { set $caller $remote_addr; rewrite ^ /b break; SET SCOPE PASS }",
    "location / { rewrite ^ /b break; if ($http_authorization != '$host x') { SET } SCOPE PASS }",
    "location / { if (!-f /missing$uri) { rewrite ^ /b break; SET } SCOPE PASS }",
    "location / { if ($http_authorization ~ (.+)) { set $caller $1; } SCOPE LIMIT PASS }",
    "location / { SET set $part $caller; idempotency_scope $part; LIMIT PASS }",
    "location / { SET location /a { set $caller '$host $caller'; SCOPE PASS } }",
    "location / { SET location /a { if ($caller ~ (.+)) { set $part $1; } idempotency_scope $part; PASS } }",
    "location /a { rewrite ^ /b last; SET } location /b { SCOPE PASS }",
    "rewrite ^/a$ /b last; SET location / { SCOPE PASS }",
    "set $caller ''; if ($uri = /a) { SET } location / { SCOPE auth_request /login; PASS }",
    "set $caller ''; if ($uri = /a) { SET } location /a { try_files /missing /b; } location /b { SCOPE PASS }",
    "set $caller guest; if ($uri = /a) { SET } set $part $caller; location / { idempotency_scope $part; auth_request /login; PASS }",
    "set $caller '$host $arg_v'; location / { SCOPE auth_request /login; PASS }",
    "if ($uri ~ ^/(.+)) { set $caller $1; } location / { SCOPE auth_request /login; PASS }",
    "location / { set $caller $remote_addr; if ($http_authorization) { break; } SET SCOPE PASS }",
    "location / { if ($http_authorization ~ (?<caller>.+)) {} SCOPE LIMIT PASS }",
    "location / { if ($http_authorization ~ (?<part>.)(?<caller>.+)) {} SCOPE location /a { PASS } }",
])
def test_the_request_is_refused_and_the_log_says_why(pay, tally, server):
    assert pay(server) == ([(500, False)] * 3, ["set-skipped"]) and tally.count() == 0
    assert 'it depends on $caller, and nginx has skipped or undone the "set"' in pay.gateway.log()


@pytest.mark.parametrize("server", [
    "SET location / { SCOPE LIMIT PASS }",
    "SET location / { SET SCOPE auth_request /login; PASS }",
    "set $caller 'a long text $host:$http_authorization'; location / { set $caller 'a long text $host:$http_authorization'; SCOPE LIMIT PASS }",
    "set $caller $http_x_key; set $part $http_x_a; location / { set $part $http_x_b; SET idempotency_scope $caller$part; PASS }",
    "SET location / { if ($http_x_admin) { set $caller admin; } if (-f /missing) { set $caller a; } SCOPE LIMIT PASS }",
    "SET location / { if ($http_x_part = '') { break; } set $part $http_x_part; idempotency_scope $caller$part; PASS }",
    "SET location / { if ($uri = /b) { set $caller b; } rewrite ^ /b break; SCOPE PASS }",
    "location / { set $caller guest; auth_request /login; auth_request_set $caller $user; SCOPE LIMIT PASS }",
    "SET location / { set $part $uri; idempotency_scope $mapped; LIMIT PASS }",
    "location / { SET SCOPE limit_except POST { deny all; } PASS }",
    "location / { SET SCOPE rewrite ^ /b break; PASS }",
    "location / { SET SCOPE location /a { SET PASS } }",
    "location / { set $part $http_authorization; set $caller $part; SCOPE location /a { SET PASS } }",
    "location / { SET SCOPE try_files /missing /b; location /b { PASS } }",
    "set $mode by_header; location / { SET set $part a; idempotency_scope $chosen; LIMIT PASS }",
    "location / { SET idempotency_scope $caller$part; PASS }",
    "location / { SET if ($http_x_part) { set $part $http_x_part; } idempotency_scope $caller$part; PASS }",
    "location / { SET set $part $http_x_part; idempotency_scope $caller$part; PASS }",
    "SET if ($http_x_part) { set $part 1; } location / { set $part ''; idempotency_scope $caller$part; LIMIT PASS }",
    "SET location / { set $part a; idempotency_scope $caller$part; location /a { set $part ''; PASS } }",
    "location / { SET if ($http_authorization) { break; } set $caller anonymous; SCOPE PASS }",
    "location / { if ($http_authorization) { SET break; } if ($host) { set $caller $host; break; } set $caller $remote_addr; SCOPE PASS }",
    "SET location /a { if ($caller) { rewrite ^ /b last; } set $caller guest; } location /b { SCOPE PASS }",
    "SET location / { error_page 418 = @api; if ($caller) { return 418; } set $caller guest; } location @api { SCOPE PASS }",
    "set $caller ''; location / { SET set $part $caller; idempotency_scope $part; auth_request /login; PASS }",
    "set $caller guest; if ($http_authorization ~ (.+)) { set $caller $1; } location / { SCOPE auth_request /login; PASS }",
    "set $caller $host; set $caller '$caller $uri $http_authorization'; location / { SCOPE auth_request /login; PASS }",
    "set $user guest; location / { idempotency_scope $user; auth_request /login; PASS }",
    "set $caller guest; if ($uri = /b) { SET } location /a { try_files /missing /b; } location /b { SCOPE PASS }",
    "SET location / { set $caller guest; SCOPE location /a { PASS } }",
    "location / { if ($http_authorization ~ (?<caller>.+)) {} SCOPE PASS }",
    "SET location / { if ($http_authorization ~ (?<caller>.+)) {} if ($http_x_admin ~ (?<caller>.+)) {} SCOPE LIMIT PASS }",
])
def test_a_set_that_ran_or_is_left_out_on_purpose_keeps_working(pay, server):
    assert pay(server) == ([(200, False), (200, False), (200, True)], [])


def test_observing_only_warns(pay):
    answers, warnings = pay("location / { SET SCOPE LIMIT PASS }", "idempotency keys observe;")
    assert answers == [(200, False)] * 3 and "set-skipped" in warnings
