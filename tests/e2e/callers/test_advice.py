"""Whoever follows Idem's advice to the letter is rid of the complaint, keeps retries replayed, and opens no leak."""
import base64
import collections
import itertools
import os
import re
import shlex
import subprocess

import pytest

from harness.client import request
from harness.idem import Store, idem
from harness.postgres import Postgres
from harness.redis import Cluster, Redis
from harness.stores import store_line
from harness.tokens import ISSUER, Signer, bearer, publish
from harness.wait import wait_until

SIGNER = Signer("HS256")
NUMBERS = itertools.count(10 ** 8)


def jwt(**claims):
    return bearer(SIGNER.token(**{"account": claims.get("sub", "alice"), "org_id": "a", **claims}))


def basic(login):
    return [("Authorization", "Basic " + base64.b64encode(login.encode()).decode())]


def api_key(name):
    return [("Authorization", name), ("X-Api-Key", name)]


def session(name):
    return [("Cookie", f"who={name}-{next(NUMBERS)}")]


def signed(name):
    return [("Authorization", f"{name}-signature={next(NUMBERS)}")]


# Each kind of login: Alice's credentials, which are new at each call if they can be, and those of strangers.
KEYS = lambda: api_key("alice"), [api_key("bob")]
PASSWORDS = lambda: basic("alice:right"), [basic("alice:wrong"), basic("bob:right")]
SESSIONS = lambda: session("alice"), [session("bob")]
SIGNATURES = lambda: signed("alice"), [signed("bob")]
OPAQUE_TOKENS = lambda: bearer(f"alice-{next(NUMBERS)}"), [bearer("bob-1")]
TOKENS = jwt, [jwt(sub="bob", exp=2 ** 32)]
AUDIENCES = jwt, [*TOKENS[1], jwt(aud="another-service", exp=2 ** 32)]
ISSUERS = jwt, [*TOKENS[1], jwt(iss="https://other.example/", exp=2 ** 32)]
TENANTS = jwt, [*TOKENS[1], jwt(org_id="b", exp=2 ** 32)]

HTTP = r"""map "$cookie_who$http_authorization" $who { "~^(?:Bearer )?(\w+)-" $1; }
           map $http_x_api_key $mapped { default $http_x_api_key; }"""
SERVER = 'location = /whoami { set $found $who; if ($who = "") { return 401; } return 204; }'
SHORT = {"TOKEN": "idempotency_token /path/to/jwks.json;", "LOGIN": "auth_request /whoami; auth_request_set $account $found;",
         "SCOPE": "idempotency_scope", "FORMER": "`idempotency_former_scope`", "PASS": "proxy_pass http://127.0.0.1:PORT;",
         "BY_HOST": '`map` $http_x_api_key $caller { "" ""; default "$host $http_x_api_key"; }'}
BESIDE_TOKENS = "| location /b { idempotency keys; TOKEN PASS }"

# before, after: the lines of the guarded location | of its server | of http. What is in `backticks` must be in the advice.
# script: for the backend. hosts: Alice's login at another host is another caller.
Case = collections.namedtuple("Case", "complaint before after callers script hosts", defaults=(KEYS, "", False))
CASES = {
    # nginx -t
    "never-empty": Case("is never empty", "SCOPE '$host $http_x_api_key' required;",
                        "SCOPE $caller `required`; FORMER '$host $http_x_api_key' required; | | BY_HOST", hosts=True),
    "host-and-key": Case("is never empty", "SCOPE $host$http_x_api_key required;",
                         "SCOPE $caller `required`; FORMER $host$http_x_api_key required; | | BY_HOST", hosts=True),
    "cookie": Case("a cookie in", "SCOPE $cookie_who;", "LOGIN SCOPE $account; FORMER $cookie_who; #`auth_request`", SESSIONS),
    "dash": Case("name ends at", "SCOPE $http_x-api-key;", "SCOPE `$http_x_api_key`;"),
    "dash-meant": Case("name ends at", "SCOPE $http_x_api_key.v1;", "SCOPE '`${http_x_api_key}.v1`';"),
    "user-auth_basic": Case("has $remote_user", "SCOPE $remote_user;",
                            "`auth_basic` shop; auth_basic_user_file USERS; SCOPE $remote_user;", PASSWORDS),
    "user-replaced": Case("has $remote_user", "SCOPE $remote_user;", "SCOPE `$http_authorization`; FORMER $remote_user;", PASSWORDS),
    "unknown-origin": Case("may or may not be chosen", "SCOPE $mapped required;" + BESIDE_TOKENS,
                           "SCOPE $mapped required `unverified`; FORMER $mapped required;" + BESIDE_TOKENS),
    "token-itself": Case("is the token itself", "TOKEN SCOPE $http_authorization;",
                         "TOKEN `idempotency_scope $idempotency_caller;` FORMER $http_authorization;", TOKENS),
    "token-and-host": Case("is the token itself", "TOKEN SCOPE '$host $http_authorization';",
                           "TOKEN SCOPE '$host `$idempotency_caller`'; FORMER '$host $http_authorization'; #`other parts`",
                           TOKENS, hosts=True),
    "issuer": Case("is a claim", "TOKEN idempotency_token_claim $id /account; SCOPE $id;",
                   "TOKEN idempotency_token_claim $id /account; `idempotency_token_claim $issuer /iss;` "
                   "SCOPE '$issuer $id'; FORMER $id;", ISSUERS),
    "no-token": Case("is taken from a token", "SCOPE $idempotency_caller;",
                     "`idempotency_token` /path/to/jwks.json; SCOPE $idempotency_caller;", TOKENS),
    "fallback": Case("names the caller", "TOKEN idempotency_fallback_scope $host;",
                     "TOKEN idempotency_fallback_scope `$http_x_api_key`;"),
    "http-1.0": Case("speaks HTTP/1.0", "proxy_http_version 1.0;", "`proxy_http_version 1.1`;", script="chunked=1"),
    "keepalive": Case("keeps idle connections", "proxy_pass http://app; | | upstream app { server 127.0.0.1:PORT; keepalive 2; }",
                      "proxy_pass http://app; | | upstream app { server 127.0.0.1:PORT; keepalive 2; `keepalive_timeout` 1s; }"),
    # the warnings that the status page and idem doctor repeat
    "token-expires": Case("a token that expires", "", "`idempotency_token /path/to/jwks.json issuer=ISSUER audience=AUDIENCE;` "
                          "FORMER $http_authorization;", AUDIENCES),
    "token-expires-host": Case("a token that expires", "SCOPE '$host $http_authorization';",
                               "TOKEN SCOPE '$host `$idempotency_caller`'; FORMER '$host $http_authorization';", TOKENS, hosts=True),
    "often-empty": Case("often empty", "", "LOGIN `idempotency_scope $account required;` FORMER $http_authorization;", SESSIONS),
    "cookie-renewed": Case("the backend renews", "set $sid $cookie_who; SCOPE $sid;",
                           "set $sid $cookie_who; LOGIN `idempotency_scope $account required;` FORMER $sid;", SESSIONS,
                           "h=Set-Cookie:who=renewed"),
    "request-signed": Case("signature of one request", "",
                           "LOGIN SCOPE $account; FORMER $http_authorization; #`auth_request`", SIGNATURES),
    "scopes-collide": Case("had the same scope", "SCOPE $http_x_api_key required;" + BESIDE_TOKENS,
                           "SCOPE $http_x_api_key required `unverified`; FORMER $http_x_api_key required;" + BESIDE_TOKENS,
                           (lambda: api_key(f"{ISSUER}#bob"), TOKENS[1])),
    "host-ignored": Case("ignores the host", "SCOPE $http_x_api_key required;",
                         "SCOPE $caller required; FORMER $http_x_api_key required; | | BY_HOST", hosts=True),
    "host-ignored-fallback": Case("ignores the host", "TOKEN idempotency_fallback_scope $http_x_api_key;",
                                  "TOKEN idempotency_fallback_scope '`$host` $http_x_api_key'; FORMER $http_x_api_key unverified;",
                                  hosts=True),
    "claim-ignored": Case("ignores the JWT claim", "TOKEN", "TOKEN `idempotency_token_claim $tenant /org_id optional;` "
                          "`idempotency_scope '$tenant $idempotency_caller';` FORMER $idempotency_caller;", TENANTS),
    "token-dropped": Case("does not apply here", "TOKEN try_files /none @app; | location @app { idempotency keys; PASS }",
                          "TOKEN try_files /none @app; | location @app { idempotency keys; `idempotency_token` /path/to/jwks.json; "
                          "FORMER $http_authorization; PASS }", TOKENS),
    # the error log
    "session": Case("sets a session cookie", "idempotency_session_cookies replay;",
                    "idempotency_session_cookies replay; `idempotency_hide_header Set-Cookie`;", script="h=Set-Cookie:PHPSESSID=1"),
    "clean-close": Case("recorded without its body", "", "`idempotency_clean_close on`;", script="eof=1"),
    "events": Case("scope of these events", "idempotency_namespace $uri body;",
                   "idempotency_namespace $uri body; LOGIN `idempotency_scope` $account; FORMER `$http_authorization`;", OPAQUE_TOKENS),
    "observe": Case("does not enforce", "idempotency keys observe; error_page 404 = @app; proxy_intercept_errors on; "
                    "proxy_pass http://127.0.0.1:PORT/?status=404&; | location @app { idempotency keys; PASS }",
                    "error_page 404 = @app; proxy_intercept_errors on; proxy_pass http://127.0.0.1:PORT/?status=404&; "
                    '#`remove "observe"`\n| location @app { idempotency keys; PASS }'),
    "later-scope": Case("two callers share a key", "proxy_pass http://127.0.0.1:PORT/?h=X-Accel-Redirect:@app&; SCOPE $host; idempotency_silence scope-is-place; "
                        "| location @app { idempotency keys; SCOPE $http_x_api_key required; PASS }",
                        "proxy_pass http://127.0.0.1:PORT/?h=X-Accel-Redirect:@app&; SCOPE $http_x_api_key required; FORMER $host; "
                        "| location @app { idempotency keys; SCOPE $http_x_api_key required; PASS }"),
    "error-page": Case("is not allowed to send the request again", "proxy_pass http://127.0.0.1:PORT/?status=500&; proxy_intercept_errors on; "
                       "error_page 500 = @page; | location @page { PASS }",
                       "proxy_pass http://127.0.0.1:PORT/?status=500&; proxy_intercept_errors on; "
                       "error_page 500 = @page; | location @page { `proxy_method GET`; PASS }"),
}


def spelled(text, names):
    return re.sub(rf"(?<![\w$])({'|'.join(names)})\b", lambda found: str(names[found[1]]), text)


def choose_marks(name):
    """Advice that changes no scope in use is left to the sweep."""
    if "FORMER" not in CASES[name].after:
        yield pytest.mark.sweep


@pytest.mark.parametrize("case", [pytest.param(case, id=name, marks=[*choose_marks(name)]) for name, case in CASES.items()])
def test_the_modules_advice_cures_and_opens_no_leak(nginx, tally, tmp_path, case):
    (tmp_path / "users").write_text("alice:{PLAIN}right\nbob:{PLAIN}right\n", encoding="ascii")
    places = {"/path/to/jwks.json": publish(tmp_path / "jwks.json", SIGNER.jwk), "USERS": tmp_path / "users", "PORT": tally.port,
              "ISSUER": ISSUER, "AUDIENCE": "payments"}
    alice, others = case.callers

    def parts(text):
        lines, server, http = (spelled(spelled(text, SHORT).replace("`", ""), places) + "||").split("|")[:3]
        lines += "\n" + ("" if "idempotency keys" in lines else "idempotency keys;")
        lines += "" if "proxy_pass" in lines else f"proxy_pass http://127.0.0.1:{tally.port};"
        return {"server": f"location /a {{ {lines} }} {server} {SERVER}", "http": store_line() + HTTP + http}

    def send(key, headers, place="http://a.example/a"):
        return request(gateway, f"{place}?{case.script}", key, headers=headers)

    def meet(key, headers):
        """Alice's response, the strangers who get it too, and those who are refused for their credentials."""
        for _ in range(10):  # enough for any warning
            send(f"key-{next(NUMBERS)}", alice())
        first = send(key, headers)
        strangers = [([], "http://a.example/a"), *((each, "http://a.example/a") for each in others)]
        strangers += [(headers, "http://b.example/a")] * case.hosts + [(others[0], "/b")] * ("/b" in case.before)
        answers = dict(enumerate(send(key, *stranger) for stranger in strangers)).items()
        return (first, {n for n, answer in answers if answer.body == first.body},
                {n for n, answer in answers if answer.status in (400, 401)})

    gateway = nginx(run=False, workers=1, **parts(case.before))
    failed, said = gateway.test()
    old_login = alice()
    if "[user-unchecked]" in said:  # Earlier versions only warned of it, and stored records.
        gateway.parts.update(parts("idempotency_silence user-unchecked;" + case.before))
        failed, _ = gateway.test()
    if not failed:
        gateway.start()
        old, leaked, refused = meet("old", old_login)
        said += gateway.log()
    complaints = "\n".join(line for line in said.splitlines() if case.complaint in line)
    assert complaints, said
    for words in re.findall("`(.*?)`", spelled(case.after, SHORT)):
        assert words in complaints

    gateway.parts.update(parts(case.after))
    seen = len(gateway.log())
    assert gateway.start() if failed else gateway.reload() == "reloaded"
    first, leaks, refusals = meet("new", alice())
    retry = send("new", alice())
    assert (first.status, first.replayed, retry.replayed, retry.body, leaks) == (200, False, True, first.body, set())
    # The issuers of these cases share their keys, which no scope cures. One stranger has no credential.
    harmless = '(issuers-mixed|answered "scope-missing")'
    if case is CASES["dash-meant"]:  # The store compares the spelling of scopes, and its warning allows for that.
        harmless = f"({harmless}|unless the new value gives the same)"
    assert not re.search(rf"\[(warn|error)\](?!.*{harmless}).*(idempotency|guarded)", gateway.log()[seen:])
    # Everybody is refused, Alice included, while the scope's variable is misspelled.
    assert failed or old.status in (400, 401) or refusals >= refused
    if "FORMER" in case.after:  # an old record is found, and is no more exposed than it was
        again, leaks, _ = meet("old", old_login)
        assert again.replayed and again.body == old.body and leaks <= leaked


# idem doctor and idem init


def advice(uri, complaint):
    """What doctor advises against the complaint; None if it has no such complaint."""
    found = [line.partition(" — ")[2] for line in idem("doctor", uri, code=None).splitlines()
             if complaint in line and not line.startswith("ok")]
    return found[0] if found else None


def assert_guards(gateway):
    alice, bob, anonymous, retry = (request(gateway, "/a", "key", headers=headers)
                                    for headers in (api_key("alice"), api_key("bob"), [], api_key("alice")))
    assert alice.status == 200 and retry.replayed and retry.body == alice.body and alice.body not in (bob.body, anonymous.body)


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.parametrize("owner,mode", [("nobody", 0o755), ("root", 0o770)], ids=["own", "volume"])
@pytest.mark.release
def test_doctors_advice_on_a_directory_locks_no_gateway_out(open_place, owner, mode):
    gateways = {"user": "nobody", "group": "nogroup", "extra_groups": []}
    path = open_place + "/keys"
    idem("init", f"lmdb:{path}", "--role", "nobody")
    subprocess.run(["chown", f"{owner}:nogroup", path], check=True)
    os.chmod(path, mode)
    for command in re.findall(r"ch(?:own|mod) \d+", advice(f"lmdb:{path}", "has mode")):
        subprocess.run([*command.split(), path], check=True)
    assert advice(f"lmdb:{path}", path) is None
    assert "a test key was claimed" in idem("doctor", f"lmdb:{path}", **gateways)


@pytest.mark.redis_only
@pytest.mark.parametrize("complaint,options", [("persistence is off", []), ("appendonly is no", ["--save", "3600 1"])])
def test_doctors_advice_on_persistence_loses_no_key(guarded, tally, complaint, options):
    """Redis ignores its snapshot if it starts with appendonly yes."""
    server = Redis(*options)
    uri = f"redis://{server.host}:{server.port}"
    gateway = guarded(http=f"idempotency_store keys {uri} timeout=5s;", workers=1)
    assert_guards(gateway)
    said = advice(uri, complaint)
    settings = re.findall(r"(append\w+) (yes|always)", said)
    for setting in settings * ("CONFIG SET" in said):
        server.cli("CONFIG", "SET", *setting)
    wait_until(lambda: server.info("aof_rewrite_in_progress") == server.info("aof_rewrite_scheduled") == "0", what="the file")
    server.cli("SHUTDOWN", check=False)
    server.process.wait(30)
    server.options += tuple(word for name, value in settings for word in ("--" + name, value))
    server.start()
    assert advice(uri, complaint) is None
    wait_until(lambda: request(gateway, "/a", "probe").status == 200, what="the gateway to reconnect")
    executed = tally.count()
    assert_guards(gateway)
    assert tally.count() == executed
    server.stop()


@pytest.mark.redis_only
def test_doctors_advice_on_evictions_cures(guarded):
    server = Redis("--maxmemory-policy", "allkeys-lru")
    uri = f"redis://{server.host}:{server.port}"
    server.cli("SET", "other", "1")
    for limit in ("1", "1gb"):
        server.cli("CONFIG", "SET", "maxmemory", limit)
    option = re.search(r"add (\S+) to the URI", advice(uri, "maxmemory-policy"))[1]
    server.cli("CONFIG", "SET", "maxmemory-policy", re.search(r"set it to (\w+)", advice(f"{uri}?{option}", "maxmemory-policy"))[1])
    server.cli(*re.search(r"CONFIG \w+", advice(uri, "evicted"))[0].split())
    assert advice(uri, "evict") is None
    assert_guards(guarded(http=f"idempotency_store keys {uri} timeout=5s;"))
    server.stop()


@pytest.mark.redis_only
@pytest.mark.sweep
def test_doctors_advice_on_a_cluster_cures(guarded):
    cluster = Cluster()
    try:
        uri = cluster.line(options="?wait_replicas=1,3000").split()[2].replace("://", "://me:PASSWORD@")
        for server in cluster.servers:
            server.cli(*idem("init", "--print", "--role", "me", uri).split(), "+cluster")
        rules = advice(uri, "CLUSTER RESET").partition("set its ACL to ")[2].split()
        assert advice(uri, "min-replicas-to-write") == "set it to the count in wait_replicas"
        for server in cluster.servers:
            server.cli("ACL", "SETUSER", "me", *rules)
            server.cli("CONFIG", "SET", "min-replicas-to-write", "1")
        assert advice(uri, "CLUSTER RESET") is advice(uri, "min-replicas-to-write") is None
        assert_guards(guarded(http=f"idempotency_store keys {uri} timeout=5s;"))
    finally:
        cluster.stop()


@pytest.mark.postgres_only
@pytest.mark.sweep
def test_doctors_advice_leads_from_an_empty_database_to_a_store_that_works(guarded):
    server = Postgres()
    uri = f"postgres://gateway@{server.host}:{server.port}/postgres"
    owners = uri.replace("gateway@", "owner@")

    def run(said):
        words = shlex.split(re.search(r"idem init STORE( --[\w-]+( ROLE)?)*", said)[0])[1:]
        return idem(*({"STORE": owners, "ROLE": "gateway"}.get(word, word) for word in words))

    run(advice(uri, "is missing"))
    assert advice(uri, "schema") is None
    for complaint, whose in (("permission denied for schema", uri), ("is a superuser", owners)):
        server.sql("REVOKE ALL ON SCHEMA idem FROM gateway")
        run(advice(whose, complaint))
        assert advice(uri, complaint) is advice(uri, "permission denied") is None
    server.sql("REVOKE ALL ON FUNCTION pg_control_system, pg_current_wal_lsn, pg_walfile_name FROM PUBLIC")
    for function in re.findall(r"pg_\w+", advice(uri, "identity")):
        server.sql(f"GRANT EXECUTE ON FUNCTION {function} TO gateway")
    assert not re.search("^(warning|problem)", idem("doctor", uri), re.M)
    assert_guards(guarded(http=f"idempotency_store keys {uri} timeout=5s;"))
    server.stop()


# The other commands


@pytest.mark.durable_only
def test_the_advice_on_a_missing_key_finds_it_and_the_advice_on_doubt_ends_it(guarded, tally, tmp_path):
    gateway = guarded("idempotency_label $http_idempotency_key;")
    store = Store(gateway)
    for name in ("alice", "bob"):
        request(gateway, "/a?drop=1", "lost", headers=api_key(name))
    store("get", "lost", code=None)
    assert '"idem list --label KEY"' in idem.said and '"idem get --id ID"' in idem.said
    ids = [each["id"] for each in store.list("--label", "lost")]
    assert len(ids) == 2 and all('run "idem resolve"' in store("get", "--id", each) for each in ids)
    store("resolve", "lost", "--scope", "alice", code=2)
    assert "pass --done FILE if the request was executed" in idem.said
    (tmp_path / "response").write_bytes(b"HTTP/1.1 201 Created\n\npaid")
    store("resolve", "lost", "--scope", "alice", "--done", str(tmp_path / "response"), "--yes")
    alice, bob = (request(gateway, "/a?drop=1", "lost", headers=api_key(name)) for name in ("alice", "bob"))
    assert (alice.body, bob.status, tally.count()) == (b"paid", 409, 2)
