"""idem.conf in the API's own words: plain settings, callers and routes."""
import http.client
import itertools
import json
import os
import ssl
import subprocess
import uuid

import pytest

from harness.clicks import VISITOR
from harness.client import request
from harness.gateway import MODULE
from harness.idem import idem
from harness.load import code
from harness.ports import free_ports
from harness.served import Served
from harness.tokens import ISSUER, Signer, publish
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

ALICE = [("Authorization", "Bearer alice")]


@pytest.fixture
def serve(tmp_path, tally):
    def start(text, **more):
        (tmp_path / "idem.conf").write_text(f"upstream http://127.0.0.1:{tally.port}\n{text}\n")
        return Served(tmp_path, "--config", str(tmp_path / "idem.conf"), scope=None, **more)
    return start


def is_guarded(gateway, line):
    method, target = line.split()
    key = str(uuid.uuid4())
    first, retry = (request(gateway, target, key, method=method, headers=ALICE) for _ in range(2))
    assert (first.status, retry.status) == (200, 200), line
    return retry.replayed


def test_a_route_guards_each_spelling_of_its_path_and_nothing_else(serve, tmp_path):
    guarded = ["POST /charges", "POST /charges/", "POST /CHARGES?a=/b", "POST /ch%61rges", "POST //charges", "POST /x/../charges",
               "POST /charges.json", "POST /charges;jsessionid=1", "POST /users/7/refunds", "POST /Users/a%2Fb/refunds/?a=b",
               "POST /users\\7\\refunds", "POST /users/a\\b/refunds", "PUT /carts/7", "DELETE /carts/7/", "POST /v2/jobs/a:b:cancel",
               "POST /files", "POST /files/a/b", "POST /b%C3%BCcher", "PATCH /"]
    others = ["PATCH /charges", "POST /charges2", "POST /charges/7", "POST /users/refunds", "POST /users/7/8/refunds", "POST /carts/7",
              "PUT /carts", "POST /v2/jobs/7", "POST /files2", "POST /files/search", "POST /"]
    with serve("route POST /charges\nroute POST /users/{id}/refunds/\nroute put, DELETE /carts/:id\nroute POST /v{n}/jobs/{id}:cancel\n"
               "route POST /files/*\nroute POST /files/search off\nroute POST /bücher\nroute PATCH /\nlog-format json\nlog-file idem.log") as gateway:
        assert [line for line in guarded + others if is_guarded(gateway, line)] == guarded
        assert code(request(gateway, "/carts/7", method="PUT", headers=ALICE)) == "key-missing"
        wait_until(lambda: "requests that match no route pass unguarded" in gateway.said())
    assert json.loads((tmp_path / "idem.log").read_text().splitlines()[0])["route"] == "POST /charges"


def test_the_most_specific_route_has_its_own_settings_beside_a_guard(serve):
    with serve('guard /a\nttl 7d\npolicy /keys\nroute POST /a/{id} required=off ttl=1h\nroute POST /a/new retryable="401 418"\n'
               "route PUT /a/{id} observe=on") as gateway:
        assert [request(gateway, path, method=method, headers=ALICE).status
                for method, path in (("POST", "/a/1"), ("POST", "/a/new"), ("PATCH", "/a/1"))] == [200, 400, 400]
        assert is_guarded(gateway, "PATCH /a/1") and not is_guarded(gateway, "PUT /a/1")
        policy = json.loads(request(gateway, "/keys/a/new", method="GET", body=None, headers=[("Accept", "application/json")]).body)
        assert policy["expires_after_seconds"] == 7 * 86400 and "418" in str(policy["not_kept_statuses"])


def test_an_expression_of_a_route_may_have_spaces(serve, key):
    with serve("""route POST /a fingerprint="$uri $arg_v" label="Ann's shop" former-key='$arg_a $arg_b'
route POST /b fingerprint='"$uri $arg_v"' former-key="header X-Old"
""") as gateway:
        for path in "ab":
            answers = [request(gateway, f"/{path}?{query}", key + path, headers=ALICE) for query in ("v=1", "v=1&w=2", "v=2")]
            assert [(each.status, each.replayed) for each in answers] == [(200, False), (200, True), (422, False)]


@pytest.mark.parametrize("caller", ["", "caller header Authorization"])
def test_a_route_for_double_submits_sees_the_edits_of_its_path(serve, tmp_path, caller):
    with serve(f"{caller}\nroute POST /posts/:id/like contract=double-submit\nroute PUT /posts/*") as gateway:
        got = [request(gateway, "/posts/1/like", method=method, headers=[("Cookie", f"session=alice; {VISITOR}")])
               for method in ("POST", "POST", "DELETE", "POST", "PUT")]
    assert [(each.status, each.replayed) for each in got] == [(200, False), (200, True), (200, False), (200, False), (400, False)]


def test_a_check_takes_the_contract_of_its_route(tmp_path):
    (tmp_path / "idem.conf").write_text(f"listen {free_ports(1)[0]}\nroute POST /hooks/:id contract=stripe-webhooks\n")
    plan = idem("check", "/hooks/1", "--json", '{"id":"evt_1"}', cwd=tmp_path, stdin=subprocess.DEVNULL, code=1)
    assert "/id in the body" in plan + idem.said


def test_another_spelling_never_lifts_a_guard(serve):
    guarded = ["/api/search.save", "/api/Search", "/api/search.json", "/g/Login", "/g/Try", "/open/Pay", "/open/pay.json"]
    others = ["/api/search/", "/g/login", "/g/try", "/open/pay.list"]
    routes = ["/api/*", "/api/search off", "/api/any caller=shared", "/g/login off", "/g/try observe=on", "/open/* off", "/open/pay"]
    with serve("\nroute POST ".join(["guard /g", *routes])) as gateway:
        assert [path for path in guarded + others if is_guarded(gateway, f"POST {path}")] == guarded
        assert [request(gateway, path, "k").status for path in ("/api/any", "/api/Any")] == [200, 400]


@pytest.mark.parametrize("lines, statuses", [
    ("route POST /* required=off\nroute POST /charges", [400, 200, 200, 200]),
    ("guard /\nrequired off\nroute POST /charges required=on", [400, 400, 400, 200]),
], ids=["a wider route", "a prefix"])
def test_only_a_wider_route_makes_the_key_optional_in_another_spelling(serve, lines, statuses):
    with serve(lines) as gateway:
        assert [request(gateway, path, headers=ALICE).status for path in ("/charges", "/Charges", "/charges.json", "/cart")] == statuses
        assert is_guarded(gateway, "POST /Charges")


def test_of_the_routes_that_match_another_spelling_only_the_most_specific_counts(serve):
    with serve("route POST /users/me off\nroute POST /users/{id}") as gateway:
        assert [is_guarded(gateway, f"POST {path}") for path in ("/users/me", "/Users/me", "/users/Me", "/Users/7")] == [False, False, True, True]


def test_an_exception_alone_leaves_the_rest_guarded(serve):
    with serve("route POST /login off") as gateway:
        assert is_guarded(gateway, "POST /orders") and not is_guarded(gateway, "POST /login")


def test_a_route_keeps_the_access_rules_of_each_path(serve, tally):
    with serve("route POST /users/{id}/refunds\nroute POST /old/pay\nset /users/root/ deny=all\nset /admin deny=all\nset /old deny=all") as gateway:
        for path in ("/users/root/refunds", "/users/root%2Fx/refunds", "/users/..%2Fadmin/refunds", "/old/pay"):
            assert request(gateway, path, "k", headers=ALICE).status == 403, path
        assert tally.count() == 0 and is_guarded(gateway, "POST /users/7/refunds")


def test_routes_and_callers_find_the_records_of_guards_and_scopes(serve, tally):
    def send(gateway):
        return [request(gateway, "/users/7/refunds", "k", headers=[("X-Api-Key", "a"), *ALICE]).replayed,
                request(gateway, "/hooks", body=b'{"id":"evt_1"}').replayed]

    routes = "route POST /users/{id}/refunds\nroute POST /hooks contract=stripe-webhooks\n"
    with serve("guard /users\nguard /hooks\nset /users scope=$http_x_api_key required\ncontract /hooks stripe-webhooks") as gateway:
        assert send(gateway) == [False, False]
    for callers in ("caller header X-Api-Key", "caller header Authorization tenant=host\nformer-caller header X-Api-Key"):
        with serve(routes + callers) as gateway:
            assert send(gateway) == [True, True]
    assert tally.count() == 2


def test_a_former_caller_of_any_kind_finds_its_records(serve, tmp_path, tally):
    signer = Signer()
    kinds = ["header Authorization", "whoami /me?h=User:7 header=User", f"oidc {ISSUER} keys={publish(tmp_path / 'jwks.json', signer.jwk)}"]
    headers, changes = [("Authorization", "Bearer " + signer.token())], list(itertools.permutations(kinds, 2))
    for changed in (False, True):
        callers = [[("caller", new), ("former-caller", old)] if changed else [("caller", old)] for old, new in changes]
        lines = [f"route POST /{number} " + " ".join(f'{name}="{value}"' for name, value in each) for number, each in enumerate(callers)]
        with serve("\n".join([*lines, "route POST /6", *map(" ".join, callers[3])])) as gateway:
            got = [request(gateway, f"/{number}", f"k{number}", headers=headers) for number in range(7)]
        assert [(each.status, each.replayed) for each in got] == [(200, changed)] * 7


def test_each_kind_of_caller_tells_users_and_tenants_apart(serve, tmp_path):
    signer = Signer()
    oidc = f"oidc {ISSUER} audience=payments keys={publish(tmp_path / 'jwks.json', signer.jwk)}"

    def token(**claims):
        return {"Authorization": "Bearer " + signer.token(**claims)}

    # A caller's first request, its retry, another caller, and a request that names nobody.
    kinds = {
        "header api_key": ({"api_key": "a"}, {"api_key": "a"}, {"api_key": "b"}, {}),
        "header K tenant=T": ({"T": "x", "K": "y z"}, {"T": "x", "K": "y z"}, {"T": "x y", "K": "z"}, {"T": "x"}),
        "cookie id": ({"Cookie": "id=a"}, {"Cookie": "x=1; id=a"}, {"Cookie": "id=b"}, {"Cookie": "x=1"}),
        "cookie app.id tenant=host": ({"Cookie": "app.id=a"}, {"Cookie": "x=1; app.id=a; y=2"}, {"Cookie": "app.id=a", "Host": "b"},
                                      {"Cookie": "myapp.id=a; app-id=a"}),
        f"{oidc} tenant=claim:https://a/org": (*(token(**{"https://a/org": org}) for org in "xxy"), token(aud="other")),
        "whoami /me?h=User:7 header=User tenant=T": ({"T": "x", "Cookie": "s=1"}, {"T": "x", "Cookie": "s=2"}, {"T": "y"}, None),
        "shared tenant=host": ({}, token(), {"Host": "b"}, None),
        "": (token(), token(), token(sub="bob"), {}),
    }
    routes = [f"route POST /{number}" + (f' caller="{caller}"' if caller else "") for number, caller in enumerate(kinds)]
    with serve("\n".join([f"caller {oidc}", "fallback-scope header X-Key", "route POST /hooks contract=stripe-webhooks", *routes])) as gateway:
        for number, (caller, (*known, nobody)) in enumerate(kinds.items()):
            got = [request(gateway, f"/{number}", f"k{number}", headers=[*headers.items()]) for headers in known]
            assert [(each.status, each.replayed) for each in got] == [(200, False), (200, True), (200, False)], caller
            assert nobody is None or request(gateway, f"/{number}", "k", headers=[*nobody.items()]).status in (400, 401), caller
        assert [request(gateway, "/hooks", body=b'{"id":"evt_1"}').replayed for _ in range(2)] == [False, True]


def test_a_caller_that_is_shared_on_purpose_gets_no_warning(serve):
    with serve('caller shared\nroute POST /a\nroute POST /b caller="shared tenant=host" silence=host-ignored') as gateway:
        assert "[scope-" not in gateway.said()


def test_a_route_from_the_environment_asks_about_a_lost_response(serve, tally):
    env = {"IDEM_SERVE_ROUTE": "POST,PUT /charges ask=/by-key\nPOST /refunds", "IDEM_SERVE_KEY": "header X-Op or header X-Job"}
    with serve("", env=env) as gateway:
        first, retry = (request(gateway, "/charges?drop=1", headers=[*ALICE, (name, "k")]) for name in ("X-Op", "X-Job"))
    assert (first.status, retry.status, tally.count("/charges"), tally.count("/by-key")) == (502, 200, 1, 1)


def test_one_line_gives_the_admin_listener_tls_with_files_beside_the_configuration(serve, tmp_path):
    pem = subprocess.check_output("openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=a -addext subjectAltName=IP:127.0.0.1".split())
    (tmp_path / "admin.pem").write_bytes(pem)
    (tmp_path / "token").write_text(idem("key"))
    port, = free_ports(1)
    for lines in ("admin-tls admin.pem", "admin-tls on\ntls-cert admin.pem\ntls-key admin.pem"):
        with serve(f"admin 127.0.0.1:{port}\nadmin-token-file token\n{lines}"):
            client = http.client.HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cafile=tmp_path / "admin.pem"))
            client.request("GET", "/")
            assert client.getresponse().status == 200
            client.close()


SPELLINGS = {
    "ttl 7d": ["TTL 7d", "ttl: 7d", "ttl:7d", "Ttl : 7D", "ttl:\t7 days", 'ttl: "7days"', "--TTL=7 Days"],
    "ttl 5m": ["ttl 5 min", "ttl 5 m"],
    "set ttl=5M": ["ttl 5M"],
    "required off": ["required false", "Required: No", "required = 0", "required 'disabled'"],
    "observe on": ["observe true", "OBSERVE=Yes"],
    "stream on": ["stream true"],
    "in-doubt retry": ["inDoubt: Retry", "IN_DOUBT RETRY"],
    "max-body 100m": ["max_body 100MB", "maxBody: 100 MiB"],
    "upstream-timeout 90s": ["upstream_timeout: 90 seconds"],
    "listen 8081": ["listen :8081", "Listen: :8081", "listen:8081"],
    "methods POST=/a,b optional PUT DELETE": ["methods post=/a,b Optional put, delete"],
    "trace-header off": ["trace-header false", "trace-header Off"],
    "jsonrpc off": ["jsonrpc no"],
    "set jsonrpc=disable": ["jsonrpc disable"],
    "probe off": ["probe: False"],
    "set namespace=no": ["namespace no"],
    "retryable 429 5xx": ["retryable 429, 5XX", "retryable: 429,5xx"],
    "silence none": ["silence None"],
    "key-format uuid nocase": ["key-format UUID NoCase"],
    'set methods=POST "optional" "PUT=/a b"': ['methods POST "optional" "PUT=/a b"'],
    "caller header X-Api-Key": ["Caller: Header X-Api-Key"],
    "log-format json": ["log_format JSON"],
    'route POST /A ttl=7d required=off label="A  B"': ['Route: POST /A TTL="7 days" Required=false Label="A  B"'],
    "route POST /a\nroute POST /a/b off": ["route POST /a\nroute POST /a/b OFF"],
}


def test_a_line_whose_meaning_is_plain_works_in_any_spelling(tmp_path):
    def read(line):
        (tmp_path / "idem.conf").write_text(f"upstream http://unix:{tmp_path}/api\nstore memory:?size=1m\n{line}\n")
        return idem("serve", "--config", "idem.conf", "--print-config", cwd=tmp_path).split()

    for own, others in SPELLINGS.items():
        expected = read(own)
        assert expected != read("")
        for line in others:
            assert read(line) == expected, line


def test_false_from_the_environment_makes_the_key_optional(serve):
    with serve("", env={"IDEM_SERVE_REQUIRED": "false"}) as gateway:
        assert request(gateway, "/charges", headers=ALICE).status == 200


@pytest.mark.parametrize("line,said", [
    ("ttl 7dyas", 'invalid value "7dyas" in "ttl", it must'),
    ("ttl 7 M", "such as 30s, 7d"),
    ("ttl 7", "needs a unit"),
    ("store-file none", "No such file"),
    ("route POST /a\n\n  observe=on", "would apply to all routes"),
    ("route POST /a/$id", "each segment"),
    ("route POST /a/{id} ask=/a/{id}/by-key", "without parameters"),
    ("set ttl=7dyas", 'invalid value "7dyas"'),
    ("route POST /a ttl=7dyas", 'invalid value "7dyas"'),
    ("ttl 1d\nttl 2d", "is duplicate"),
    ("ttl 7d;", 'lines do not end with ";"'),
    ("tll 7d", 'did you mean "ttl"?'),
    ("set tll=7d", 'did you mean "ttl"?'),
    ("route POST /a tll=7d", 'did you mean "ttl"?'),
    ("idempotency_max_response 1m", 'did you mean "max-response"?'),
    ("Lisen: 80", 'did you mean "listen"?'),
    ("required maybe", '"on" or "off"'),
    ("TTL: 1d\nttl 2d", "is duplicate"),
    ("Route: POST /a\n  ttl: 7d", "would apply to all routes"),
    ("user:hunter2@db.example.com", "unknown option"),
    ("in_doubt rerty", 'did you mean "retry"?'),
    ("proxy_read_timeout 5s", 'write "set proxy_read_timeout=VALUE"'),
    ("label $nonsense", 'unknown "nonsense" variable'),
    ("key X-Request-Id", 'write "key header NAME"'),
    ("key header request_id", "underscores_in_headers"),
    ("store redis:/host", "redis"),
    ("store unix:/none.sock?password_file=/none", "password_file"),
    ("listen 99999", "invalid port"),
    ("status 127.0.0.1:x", "invalid port"),
    ("tls-key /none.key\ntls-cert none.pem", "cannot load certificate"),
    ("tls-cert /none.pem", "TLS needs both"),
    ("admin-tls on", 'needs a line "admin"'),
    ("caller odic https://a", 'did you mean "oidc"?'),
    ("caller oidc https://a audiance=b", 'did you mean "audience"?'),
    ("caller oidc https://a audience=“b”", "typographic quote"),
    ("caller oidc a keys=/none.json", "/none.json"),
    ("caller header X-Api-Key: hunter2", "too many words"),
    ("caller whoami /me id", "JSON Pointer"),
    ("scope $host\ncaller shared", "both identify the caller"),
    ("caller whoami /me /uuid\nformer-caller whoami /me /pk", "would run again"),
    ("caller oidc a keys=/a\nformer-caller oidc b keys=/a", "would run again"),
    ("route /a", "give a method"),
    ("route PSOT /a", 'did you mean "POST"?'),
    ("route POST /a/<int:id>", "{name} or :name"),
    ("route POST /a/{id", "each segment"),
    ("route POST /a/*/b", "only a final /*"),
    ("route POST /a /b", 'unexpected "/b"'),
    ("route POST /a contract=stripe-webhook", 'did you mean "stripe-webhooks"?'),
    ("route POST /a/{id}\nroute PUT,POST /A/:name/", "match the same requests"),
    ("set /a idempotency=off\nroute POST /a/b", "idempotency=off"),
    ("route POST /a\ncontract /hooks stripe-webhooks", "not guarded"),
])
def test_an_error_names_its_line(tmp_path, line, said):
    (tmp_path / "idem.conf").write_text(f"upstream http://unix:{tmp_path}/api\n{line}\nlisten unix:{tmp_path}/gateway\n")
    store = () if line.startswith("store") else ("--store", "memory:?size=1m")
    idem("serve", "--config", "idem.conf", "--check", *store, code=2, cwd=tmp_path)
    assert said in idem.said and f"the error is in idem.conf, line {2 + line.count(chr(10))}\n" in idem.said
    assert "nginx.conf" not in idem.said and "hunter2" not in idem.said


def test_commands_take_the_store_from_the_file(tally, tmp_path):
    (tmp_path / "idem.conf").write_text(f"upstream http://127.0.0.1:{tally.port}\nstore lmdb:{tmp_path}/keys\n")
    with Served(tmp_path, run=("env", "-C", str(tmp_path)), own_store=False) as gateway:
        request(gateway, "/lost?drop=1", "k", headers=ALICE)
        assert "using ./idem.conf" in gateway.said()
        here = {"env": {"TMPDIR": str(tmp_path)}, "cwd": tmp_path}
        wait_until(lambda: idem("health", "--config", "idem.conf", code=None, **here) and idem.code == 0)
        idem("health", "--config", "out", code=1, **here)
    plan = idem("check", "/charges", "-d", "a=1", cwd=tmp_path, env={"IDEM_SERVE_LISTEN": str(gateway.port)}, stdin=subprocess.DEVNULL, code=1)
    assert f"http://127.0.0.1:{gateway.port}/charges" in plan + idem.said
    assert "/lost" in idem("list", "--config", str(tmp_path / "idem.conf"), env={"IDEM_STORE_URI": "lmdb:/none"})
    assert "/lost" in idem("list", cwd=tmp_path, code=None) and idem.said == "idem: using ./idem.conf\n"
    assert "/lost" not in idem("list", "-c", "idem.conf", cwd=tmp_path, code=None) and "-c means --scope" in idem.said
    idem("init", f"lmdb:{tmp_path}/other")
    assert "/lost" not in idem("list", cwd=tmp_path, env={"IDEM_STORE_URI": f"lmdb:{tmp_path}/other"})
    idem("purge", "--store", "", "--older", "0", "--yes", cwd=tmp_path, code=2)
    assert "1 keys copied" in idem("copy", "--config", "idem.conf", f"lmdb:{tmp_path}/other", cwd=tmp_path)
    assert str(tally.port) not in idem("serve", "-u", "http://a", "--print-config", cwd=tmp_path)
    idem("serve", "-u", "http://a", "--admin-tls", "on", cwd=tmp_path, code=2)
    assert "./idem.conf is not read" in idem.said


@pytest.mark.parametrize("expose", [
    lambda file: file.chmod(0o666),
    lambda file: file.parent.chmod(0o777),
    lambda file: file.symlink_to(file.rename(file.with_name("other"))),
    pytest.param(lambda file: os.chown(file, 65534, -1), marks=[pytest.mark.root, pytest.mark.release]),
    pytest.param(lambda file: (os.chown(file, -1, 65534), file.chmod(0o664)), marks=[pytest.mark.root, pytest.mark.release]),
], ids=["file", "directory", "link", "owner", "group"])
def test_a_file_that_a_stranger_can_write_is_read_only_on_request(tmp_path, expose):
    (tmp_path / "idem.conf").write_text("upstream http://a\n")
    expose(tmp_path / "idem.conf")
    for words in (("serve", "--print-config"), ("list",)):
        idem(*words, cwd=tmp_path, code=2)
        assert "./idem.conf is not read, because" in idem.said
    idem("serve", "--print-config", "--config", "idem.conf", cwd=tmp_path)


@pytest.mark.parametrize("text,said", [(b"store lmdb:keys", "write an absolute path"), (b"listen [::1]:1\nstatus [::1]:1", "has the same address")])
def test_a_file_that_would_mislead_is_warned_of(tmp_path, text, said):
    (tmp_path / "idem.conf").write_bytes(text)
    assert said in idem("serve", "-u", "http://a", "-c", str(tmp_path / "idem.conf"), "--print-config", code=None) + idem.said


@pytest.mark.parametrize("lines,said", [
    (["POST /a window=3s"], "window= has no effect on POST /a, which does not stop double submits: add contract=double-submit"),
    (["PUT /a contract=double-submit", "POST /a"], "the contract of PUT /a stops no double submit"),
    (["PUT /* contract=double-submit", "POST /a window=3s contract=double-submit", "POST /b"], "")])
def test_a_route_that_stops_no_double_submit_is_warned_of(lines, said):
    printed = idem("serve", "-u", "http://a", "--window", "9s", *(f"--route={line}" for line in lines), "--print-config")
    assert [said in line for line in printed.splitlines() if line.startswith("#") and "double" in line] == [True] * bool(said)


def test_h_helps_and_flags_can_be_abbreviated():
    lines = idem("serve", "-h").splitlines()
    assert len(lines) < 24 and max(map(len, lines)) < 80
    assert idem("list", "-h") == idem("list", "--help")
    printed = idem("serve", "-u", "http://a", "--mod", "/m", "--o", "--log-form", "json", "--log-secret", "/s", "--ttl=7d", "--print-config")
    for line in ('load_module "/m"', "keys observe", "escape=json", 'log_secret "/s"', "idempotency_ttl 7d"):
        assert line in printed


@pytest.mark.parametrize("line,cure", [("ttl 7dyas", "such as 30s, 7d or 64k"), ("store unix:/none.sock?password_file={}", "into a store-file")])
def test_an_error_of_the_module_is_followed_by_its_cure(tmp_path, line, cure):
    """idem serve recognizes these errors by their words."""
    (tmp_path / "password").touch(0o000)
    (tmp_path / "idem.conf").write_text(f"upstream http://unix:{tmp_path}/api\n{line.format(tmp_path / 'password')}\nlisten unix:{tmp_path}/gateway\n")
    store = () if line.startswith("store") else ("--store", "memory:?size=1m")
    idem("serve", "--config", "idem.conf", "--check", *store, code=2, cwd=tmp_path)
    assert cure in idem.said


@pytest.mark.parametrize("lines, is_refused", [
    ("scope X-Api-Key", True), ("caller shared\nset /a scope=X-Api-Key", True), ("scope $remote_user", True), ("scope shared", False),
    ("scope shop\nsilence scope-constant", False), ("caller header X-Api-Key\nformer-scope X-Api-Key", False),
    ("guard /hooks/\ncontract /hooks/ stripe-webhooks\nset /hooks/ scope=shop", False),
    ("scope $host", True), ("caller shared\nset /a scope=$host", True), ("scope $host\nsilence scope-is-place", False),
    ("caller header X-Api-Key\nformer-scope $host", False), ("contract /hooks stripe-webhooks\nset contract /hooks scope=$host", False),
    ("caller shared tenant=host", False), ("caller shared tenant=host\nsilence none", False),
    ('silence ttl-short\nroute POST /a caller="shared tenant=host" silence=none', False),
    ("key $request_id", True), ("key $request_id\nsilence value-varies", False), ("key $http_idempotency_key or $request_id", False)])
def test_a_setting_that_joins_all_callers_or_no_retries_must_be_declared(tmp_path, lines, is_refused):
    (tmp_path / "idem.conf").write_text(f"upstream http://127.0.0.1:1\nstore memory:\nlisten 127.0.0.1:{free_ports(1)[0]}\n{lines}\n")
    idem("serve", "--module", MODULE, "--check", "--config", str(tmp_path / "idem.conf"), code=None)
    assert (idem.code, 'write "silence ' in idem.said, "[warn]" in idem.said) == (2 * is_refused, is_refused, False), idem.said
