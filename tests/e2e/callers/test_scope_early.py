"""A value that was computed before the token was verified never becomes a scope."""
import pytest

from harness.client import request
from harness.packaged import LUA_MODULES
from harness.status import LOCATION, status
from harness.stores import store_line
from harness.tokens import Signer, bearer, publish

SIGNER = Signer("HS256")
SET = 'set $caller "$host $idempotency_caller";'
HTTP = """map $idempotency_caller $mapped { default "$host $idempotency_caller"; }
          map $caller $copied { default $caller; }
          map $idempotency_caller $either { "" $http_x_api_key; default $idempotency_caller; }
          map $host $blank { default ""; } map $host $first { ~^(\\d+) $1; }
          map $idempotency_caller $logged_in { "" $user; default $idempotency_caller; }
          limit_req_zone $idempotency_caller zone=callers:1m rate=1000r/s;
          idempotency_token_claim $account /account;"""
REFUSED = "was read before the token was verified"


@pytest.fixture
def start(nginx, tally, tmp_path):
    """TOKEN stands for idempotency_token and its file, and PASS for a guarded backend."""

    def gateway(server, location, **parts):
        text = f"""{server} location / {{ {location} PASS }} {LOCATION}
                   location /unused {{ set $caller ""; set $user ""; }}"""
        text = text.replace("TOKEN", f"idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)}")
        return nginx(text.replace("PASS", f"idempotency keys; proxy_pass http://127.0.0.1:{tally.port};"),
                     http=store_line() + HTTP, workers=1, **parts)

    return gateway


def pay(gateway, key, target="/a"):
    """Alice, Bob, and Alice again. Their accounts also occur in the host, 127.0.0.1."""
    return [request(gateway, f"http://127.0.0.1{target}", key, headers=bearer(SIGNER.token(sub=name, account=account)))
            for name, account in (("alice", 1), ("bob", 127), ("alice", 1))]


def assert_refused(gateway, tally, key, target="/a", executions=0):
    assert [each.status for each in pay(gateway, key, target)][:1] == [500] and tally.count() == executions
    assert REFUSED in gateway.log() and "uninitialized" not in gateway.log()
    assert [warning["code"] for warning in status(gateway)["scope_warnings"]] == ["token-read-early"]


def assert_kept_apart(gateway, key):
    assert [(each.status, each.replayed) for each in pay(gateway, key)] == [(200, False), (200, False), (200, True)]
    assert REFUSED not in gateway.log()


@pytest.mark.parametrize("server, location", [
    (SET, "TOKEN; idempotency_scope $caller required verified;"),
    ("set $caller $idempotency_caller;", "TOKEN; idempotency_scope $caller required;"),
    ("set $caller $idempotency_caller;", "TOKEN; idempotency_scope '$host $caller';"),
    ("if ($mapped = blocked) { return 403; }", "TOKEN; idempotency_scope $mapped;"),
    (SET, "TOKEN; idempotency_scope $copied;"),
    (SET, "TOKEN; set $log $idempotency_caller; set $copy $caller; idempotency_scope $copy;"),
    ("set $caller '$host $account';", "TOKEN; set $log $account; idempotency_scope $caller;"),
    ("set $caller nobody; if ($account) { set $caller $account; }", "TOKEN; idempotency_scope $caller;"),
    ("if ($account ~ (?<digits>.*)) { set $log 1; }", "TOKEN; idempotency_scope '$host $digits';"),
    ("rewrite ^/a /b?user=$account;", "TOKEN; idempotency_scope '$host $arg_user';"),
    ("set $caller $account;", "TOKEN; idempotency_scope '$caller $idempotency_caller';"),
    ("set $caller $account;", "TOKEN; idempotency_namespace $caller;"),
    (SET, "TOKEN; idempotency_former_scope $caller;"),
    ("TOKEN audience=other;" + SET, "TOKEN; idempotency_scope $caller;"),
    (f"location /a {{ {SET} try_files /missing /b; }}", "TOKEN; idempotency_scope $caller;"),
    (SET, "idempotency_scope $caller;"),
    ("", "idempotency_scope $mapped;"),
    (SET + "location /a { TOKEN; if ($idempotency_caller = '') { return 401; } try_files /missing /b; }", "idempotency_scope $caller;"),
    (SET + f"location /a {{ TOKEN; {SET} try_files /missing /b; }}", "idempotency_scope $caller verified;"),
    (SET + "location /a { TOKEN; set $log $idempotency_caller; try_files /missing /b; }", "idempotency_token off; idempotency_scope $caller;"),
    ("rewrite ^/a /b/$account/;", "TOKEN; idempotency_scope $uri; idempotency_silence scope-is-place;"),
    ("set $blank $account;", "TOKEN; idempotency_scope '$host $blank';"),
], ids=["set", "empty", "part", "cached map", "map of set", "set of set", "short claim", "if", "capture", "rewrite", "tenant",
        "namespace", "former", "other token", "earlier location", "set without token", "map without token",
        "token in front", "set in front too", "token off behind", "uri", "set over map"])
def test_such_a_request_is_refused_with_the_reason(start, tally, key, server, location):
    assert_refused(start(server, location), tally, key)


@pytest.mark.release
def test_the_same_holds_for_a_value_from_lua(start, tally, key):
    gateway = start("set_by_lua_block $caller { return 'user ' .. (ngx.var.idempotency_caller or '') }",
                    "TOKEN; idempotency_scope $caller;", modules=LUA_MODULES)
    assert_refused(gateway, tally, key)


def test_the_same_holds_for_the_scope_of_a_later_location(start, tally, key):
    gateway = start(SET + "location @app { TOKEN; idempotency_scope $caller; PASS }", "idempotency_scope shared;")
    assert_refused(gateway, tally, key, "/a?h=X-Accel-Redirect:@app", executions=1)


@pytest.mark.parametrize("server, location", [
    ("TOKEN;" + SET, "idempotency_scope $caller required verified;"),
    ("TOKEN;" + SET, "TOKEN audience=payments; idempotency_scope $caller;"),
    (SET, SET + "TOKEN; idempotency_scope $caller;"),
    (SET + "set $tenant shop;", "TOKEN; idempotency_scope '$tenant $idempotency_caller';"),
    ("set $log $account;", "TOKEN;"),
    ("set $log $account;", "TOKEN; idempotency_scope '$http_x_tenant $blank $mapped';"),
    (f"location /a {{ TOKEN; {SET} try_files /missing /b; }}", "idempotency_scope $caller verified;"),
], ids=["token in server", "equal values", "set again", "caller in scope", "default", "map", "verified earlier"])
def test_an_early_read_that_does_no_harm_is_allowed(start, plain_key, server, location):
    assert_kept_apart(start(server, location), plain_key)


def test_a_map_can_fall_back_on_an_api_key_where_no_token_is_verified(start, plain_key):
    gateway = start("", "idempotency_scope $either;")
    assert [request(gateway, "/a", plain_key, headers=[("X-Api-Key", name)]).replayed for name in "aba"] == [False, False, True]


def test_no_error_page_leads_the_refused_request_to_a_backend(start, tally, key):
    gateway = start(SET + f"location /spare {{ proxy_pass http://127.0.0.1:{tally.port}; }}", "TOKEN; idempotency_scope $caller; error_page 500 = /spare;")
    assert_refused(gateway, tally, key)


def test_a_login_counts_only_if_the_scope_falls_back_on_it(start, tally, key):
    server, login = SET + "location = /who { return 204; }", "auth_request /who; auth_request_set $user alice;"
    assert_refused(start(server, login + "idempotency_scope $caller;"), tally, key)
    assert pay(start(server, login + "idempotency_scope $logged_in;"), key)[0].status == 200


def test_a_token_in_another_header_counts_where_none_is_verified(start, tally, key):
    gateway = start(SET + "location /other { TOKEN header=X-Token; }", "idempotency_scope $caller;")
    assert request(gateway, "/a", key, headers=[("X-Token", SIGNER.token())]).status == 500 and tally.count() == 0


def test_a_location_without_tokens_may_inherit_a_limit_on_them(start, plain_key):
    gateway = start("TOKEN; limit_req zone=callers burst=99 nodelay;", "idempotency_token off; set $name $http_x_api_key; idempotency_scope $name;")
    assert [request(gateway, "/a", plain_key, headers=[("X-Api-Key", name), *bearer(SIGNER.token())]).replayed for name in "aba"] == [False, False, True]


def test_the_check_leaves_the_captures_of_the_location(start, tally, key):
    gateway = start(f"""set $log "$first $idempotency_caller"; location ~ ^/v1/(.*) {{ TOKEN; idempotency keys;
                        idempotency_scope "$first $account"; proxy_pass http://127.0.0.1:{tally.port}/$1; }}""", "")
    assert [each.status for each in pay(gateway, key, "/v1/charges")] == [200] * 3 and tally.count("/charges") == 2


def test_a_location_that_observes_only_warns(nginx, tally, tmp_path, key):
    gateway = nginx(f"""{SET} location / {{ idempotency keys observe; idempotency_scope $caller;
                        idempotency_token {publish(tmp_path / 'jwks.json', SIGNER.jwk)}; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    assert [each.status for each in pay(gateway, key)] == [200] * 3 and REFUSED in gateway.log()


def test_the_advice_cures_it(start, tally, plain_key):
    gateway = start(SET, "TOKEN; idempotency_scope $caller;")
    assert_refused(gateway, tally, plain_key)
    (warning,) = status(gateway)["scope_warnings"]
    assert 'read $idempotency_caller only in a location that has "idempotency_token": move each "set"' in warning["cure"]
    assert_kept_apart(start("", SET + "TOKEN; idempotency_scope $caller;"), plain_key)
