"""idempotency_whoami: the API's route for the current user names the caller."""
import contextlib
import json
import os
import socket
import subprocess

import pytest

from harness.apps import cookies
from harness.client import Http1, Http2, request
from harness.gateway import BUILD, ROOT
from harness.outcomes import problem
from harness.ports import free_port
from harness.wait import wait_until

ANSWERS = {"alice": b'{"user": {"id": 7}}', "bob": b'{"user": {"id": "bob"}}', "null": b'{"user": {"id": null}}', "empty": b'{"user": {"id": ""}}',
           "object": b'{"user": {"id": {}}}', "page": b"<h1>Log in</h1>", "prefix": b'{"user": {"id": "unverified\\nx"}}',
           "long": b'{"user": {"id": "%s"}}' % (b"x" * 256)}
ALICE, BOB = "is=alice", "is=bob"


@pytest.fixture
def site(nginx, tally):
    """A request's cookie is the script of the answer to /me."""
    tally.bodies.update(ANSWERS)

    def start(settings="", whoami="/me /user/id", route="", server=""):
        return nginx(f"""proxy_http_version 1.1; {server}
            location / {{ idempotency keys; idempotency_whoami {whoami}; {settings} proxy_pass http://BACKEND; }}
            location = /me {{ {route} proxy_pass http://BACKEND/me?$http_cookie; }}""".replace("BACKEND", f"127.0.0.1:{tally.port}"), workers=1)
    return start


def pay(gateway, cookie, key="k", target="/pay?h=Set-Cookie:sid=1", headers=(), **more):
    return request(gateway, target, key, headers=[("Cookie", cookie), *headers], **more)


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("whoami, alice, bob", [("/me /user/id", ALICE, BOB), ("/me header=x-user", "nobody=204&h=X-User:7", "h=X-User:bob")])
def test_a_new_session_gets_the_replay_without_the_old_cookie(site, tally, whoami, alice, bob, version):
    gateway, body = site(whoami=whoami), bytes(50000)
    first, again, other = (pay(gateway, cookie, version=version, body=body) for cookie in (alice, alice + "&new", bob))
    assert first.all("Set-Cookie") and again.replayed and again.body == first.body and not again.all("Set-Cookie")
    assert other.status == 200 and not other.replayed
    assert [(each.method, each.body) for each in tally.seen("/pay")] == [("POST", body)] * 2
    assert [(each.method, each.body) for each in tally.seen("/me")] == [("GET", b"")] * 4  # the first has no login


@pytest.mark.parametrize("buffering", ["on", "off"])
def test_other_answers_name_nobody_and_an_outage_gives_503(site, tally, buffering):
    gateway = site('idempotency_scope "$host $idempotency_user"; idempotency_store_error pass;', route=f"proxy_buffering {buffering};")
    for script in [*(f"is={name}" for name in list(ANSWERS)[2:]), "nobody=204", *(f"{ALICE}&status={status}" for status in (302, 403, 404))]:
        answer = pay(gateway, script)
        assert (answer.status, problem(answer)) == (400, "scope-missing"), script
    for script in ["rst=1", "len=2000000", f"{ALICE}&cut=5", f"{ALICE}&chunkcut=1", *(f"{ALICE}&status={status}" for status in (429, 500, 503))]:
        answer = pay(gateway, script)
        assert (answer.status, problem(answer), answer.get("Retry-After")) == (503, "caller-unavailable", "1"), script
    answer = pay(gateway, "status=401&h=WWW-Authenticate:Bearer")
    assert (answer.status, problem(answer), answer.get("WWW-Authenticate")) == (401, "scope-missing", "Bearer")
    assert tally.count("/pay") == 0 and 'in the JSON member "/user/id"' in gateway.log() and "cannot name callers" in gateway.log()
    assert pay(gateway, ALICE).status == 200


def test_a_token_that_may_not_read_the_user_is_told_so(site):
    gateway = site()
    answer = pay(gateway, "status=403")
    assert (answer.status, problem(answer)) == (400, "scope-missing") and b"may do so" in answer.body
    assert "[whoami-forbids]" in gateway.log()


def test_a_403_for_all_guests_is_no_reason_to_warn(site):
    gateway = site(whoami="/guarded?status=403 /id")
    assert problem(pay(gateway, "theme=dark")) == "scope-missing" and "[whoami-forbids]" not in gateway.log()
    pay(gateway, "theme=dark", headers=[("Authorization", "token narrow")])
    assert "[whoami-forbids]" in gateway.log()


def test_the_fallback_scope_takes_exactly_the_403(site, tally, key):
    gateway = site("idempotency_fallback_scope $http_authorization;")

    def pay_with(token, script="status=403", key="k"):
        return pay(gateway, script, key, headers=[("Authorization", token)])

    assert pay_with("first").status == 200 and "returned no user id" not in gateway.log()
    assert pay(gateway, BOB).status == 200
    assert [(each.status, each.replayed) for each in map(pay_with, ("bob", "bob", "other"))] == [(200, False), (200, True), (200, False)]
    assert [pay_with("bob", f"status={status}").status for status in (401, 404, 302, 500)] == [401, 400, 400, 503]
    assert "[whoami-forbids]" not in gateway.log() and problem(pay(gateway, "status=403")) == "scope-missing"
    assert pay_with("full", ALICE, key).status == 200 and problem(pay_with("narrow", key=key)) == "caller-changed"
    assert tally.count("/pay") == 5


@pytest.mark.parametrize("whoami_above, takes_it", [("", False), ("idempotency_whoami /other /id;", True)])
def test_a_fallback_scope_from_above_any_whoami_does_not_take_the_403(site, tally, whoami_above, takes_it):
    """It is there for another location's tokens, and need not tell this location's users apart."""
    gateway = site(server="idempotency_fallback_scope $http_x_api_key;" + whoami_above)
    answers = [pay(gateway, f"status=403&user={user}", headers=[("X-Api-Key", "the app")]) for user in ("alice", "bob")]
    assert [(each.status, each.replayed) for each in answers] == ([(200, False), (200, True)] if takes_it else [(400, False)] * 2)


@pytest.mark.parametrize("source", ["$http_idempotency_key", "body=/key"])
def test_only_requests_with_a_key_are_asked_about(site, tally, source):
    gateway = site(f"idempotency_key {source}; idempotency_required off; idempotency_max_response 1;")
    assert pay(gateway, ALICE, None).status == pay(gateway, ALICE, method="GET", body=None).status == 200 and tally.count("/me") == 0
    steering = [("X-HTTP-Method-Override", "DELETE"), ("X-Original-URL", "/users/1"), ("If-None-Match", "*"), ("Accept-Encoding", "gzip")]
    assert pay(gateway, ALICE, body=b'{"key": "k"}', headers=[*steering, ("X-Mine", "1")]).status == 200
    (_, question), execution = tally.seen("/me"), tally.seen("/pay")[-1]
    assert question.header("X-Mine") == ["1"] and not set(steering) & set(question.headers) and set(steering) <= set(execution.headers)


def test_a_client_cannot_pose_as_the_user_in_another_location(site, tally):
    gateway = site("idempotency_fingerprint all;", server="location /open { idempotency keys; idempotency_fingerprint all; proxy_pass http://BACKEND; }")
    assert pay(gateway, BOB).status == 200
    assert problem(request(gateway, "/open", "k", headers=[("Authorization", "bob")])) == "outcome-unknown"


def test_records_of_the_former_scope_bring_no_cookie_back(site):
    gateway = site("idempotency_former_scope $http_authorization required;",
                   server="idempotency_fingerprint all; location /old { idempotency keys; proxy_pass http://BACKEND; }")
    pay(gateway, ALICE, target="/old?h=Set-Cookie:theme=1", headers=[("Authorization", "a")])
    again = pay(gateway, ALICE, headers=[("Authorization", "a")])
    assert again.replayed and not again.all("Set-Cookie")


def test_the_backend_can_also_be_asked_about_a_doubt(site):
    gateway = site("idempotency_in_doubt ask=/asked?status=201;")
    assert [pay(gateway, ALICE, target="/pay?rst=1").status for _ in range(2)] == [502, 201]


def test_a_client_that_leaves_during_the_question_claims_nothing(site, tally):
    gateway = site()
    with Http1(gateway.port) as client:
        client.send("/pay", "k", headers=[("Cookie", f"{ALICE}&gate=slow")])
        wait_until(lambda: tally.count("/me") == 2)
    assert gateway.results(1)[0].split()[2] == "499"
    assert pay(gateway, ALICE).status == 200 and tally.count("/pay") == 1


def test_the_cache_is_for_equal_credentials_and_expires(site, tally):
    gateway = site(whoami="/me /user/id cache=1h", server="location /brief { idempotency keys; idempotency_whoami /me /user/id cache=50ms; proxy_pass http://BACKEND; }")
    assert [pay(gateway, ALICE, key).replayed for key in "aab"] == [False, True, False] and tally.count("/me") == 2
    assert not pay(gateway, BOB, "a").replayed and pay(gateway, ALICE, "c", headers=[("Sudo", "bob")]).status == 200 and tally.count("/me") == 4
    wait_until(lambda: pay(gateway, ALICE, target="/brief") and tally.count("/me") == 7)


def test_an_answer_from_the_cache_of_nginx_is_not_believed(nginx, tally, tmp_path):
    tally.bodies.update(ANSWERS)
    gateway = nginx(f"""location / {{ idempotency keys; idempotency_whoami /me?{ALICE} /user/id; idempotency_silence whoami-guest;
                        proxy_cache pages; proxy_cache_valid 1h; proxy_pass http://127.0.0.1:{tally.port}; }}""",
                    http=f"idempotency_store keys memory:; proxy_cache_path {tmp_path}/cache keys_zone=pages:1m;")
    assert [pay(gateway, user).status for user in ("alice", "bob")] == [200, 503] and "another caller's answer" in gateway.log()


def test_the_question_is_a_get_of_its_own_uri(nginx, tally):
    gateway = nginx(f"""idempotency keys;
        location /v1/ {{ idempotency_whoami /v1/me header=X-User; set $copy $rest; proxy_pass http://127.0.0.1:{tally.port}$copy; }}
        location /v2/ {{ idempotency_whoami /v2/me header=X-User; proxy_method POST; proxy_pass http://127.0.0.1:{tally.port}; }}""",
                    http="idempotency_store keys memory:; map $request_uri $rest { ~^/v1(.*) $1; }")
    assert [pay(gateway, ALICE, target=f"/v{number}/pay?h=X-User:bob").status for number in (1, 2)] == [400, 503]
    assert tally.count() == tally.count("/me") == 2


@pytest.mark.parametrize("server", [r"server_name ~^(?<tenant>.+)\.example$;", r"server_name ~^x(y)$ ~^(.+)\.example$; set $tenant $1;"])
def test_whoami_and_ask_see_the_captures_of_the_servers_name(site, tally, server):
    gateway = site("idempotency_scope '$tenant $idempotency_user'; idempotency_in_doubt ask=/ask;", server=f"{server} proxy_set_header X-Tenant $tenant;")
    assert [pay(gateway, ALICE, target=f"http://{name}.example/pay?drop=1").replayed for name in "aba"] == [False, False, True]
    assert [seen.header("X-Tenant") for seen in tally.seen("/me") + tally.seen("/ask")] == [["a"], ["a"], ["b"], ["a"], ["a"]]


def test_a_route_that_breaks_later_or_names_guests_is_logged(site):
    gateway = site(whoami="/me header=X-User")
    assert [pay(gateway, script).status for script in ("h=X-User:7", "status=302")] == [200, 400] and 'whoami "/me"' not in gateway.log()
    assert [pay(gateway, script).status for script in ("h=X-User:0", "status=404")] == [200, 400]
    assert "[whoami-guest]" in gateway.log() and "returned no user id (status 404)" in gateway.log()


@pytest.fixture
def sessions(nginx, tally):
    """The session is in a header of the API's own. A guest's answer is the script that is given."""
    def start(guest, settings=""):
        return nginx(f"""proxy_http_version 1.1;
            location / {{ idempotency keys; idempotency_whoami /me header=X-User; {settings} proxy_pass http://127.0.0.1:{tally.port}; }}
            location = /me {{ proxy_pass http://127.0.0.1:{tally.port}/me?$script; }}""", workers=1,
                     http=f'idempotency_store keys memory:; map $http_x_session_token $script {{ "" {guest}; default h=X-User:$http_x_session_token; }}')
    return start


@pytest.mark.parametrize("guest", ["status=401", "status=500", "h=X-User:visitor"])
def test_a_session_in_any_header_raises_no_warning(sessions, tally, guest):
    gateway = sessions(guest)
    login = [("X-Session-Token", "ann"), ("Authorization", "Basic YTpi"), ("Cookie", "a=b")]
    assert [request(gateway, "/pay", "k", headers=headers).replayed for headers in (login, login[:1])] == [False, True]
    without, *others = tally.seen("/me")
    assert not set(login) & set(without.headers) and [each.header("X-Session-Token") for each in others] == [["ann"]] * 2
    assert "whoami" not in gateway.log()


@pytest.mark.parametrize("headers", [[], [("Cookie", "theme=dark")]])
def test_one_id_for_all_guests_is_warned_of_and_keeps_their_records(sessions, headers):
    gateway = sessions("h=X-User:visitor")
    assert [request(gateway, "/pay", "k", headers=headers).replayed for _ in range(2)] == [False, True]
    assert "[whoami-guest]" in gateway.log()


def test_a_silenced_warning_costs_no_question(sessions, tally):
    gateway = sessions("h=X-User:visitor", "idempotency_silence whoami-guest;")
    assert request(gateway, "/pay", "k").status == 200 and tally.count("/me") == 1


@pytest.mark.parametrize("version", [Http1, Http2])
@pytest.mark.parametrize("script, result", [(ALICE, "executed"), ("status=401", "missing")])
def test_an_observed_request_is_forwarded_though_its_client_left_during_the_question(site, tally, version, script, result):
    gateway = site(server="location /watch { idempotency keys observe; idempotency_whoami /me /user/id; proxy_pass http://BACKEND; }")
    with version(gateway.port if version is Http1 else gateway.port2) as client:
        client.send("/watch", "k", headers=[("cookie", f"{script}&gate=slow")])
        wait_until(lambda: tally.count("/me") == 2)
    gateway.wait_until_idle()
    tally.open("slow")
    assert gateway.results(1)[0].split()[3] == result and tally.count("/watch") == 1


@pytest.mark.parametrize("words, message", [
    (["--whoami", "/me"], "'/api/me /user/id'"), (["--whoami", "/me user.id"], "JSON Pointer"), (["--whoami", "/me header="], "header=X-User"),
    (["--whoami", "/me /id cache=2h"], "from 0 to 1h"), (["--whoami", "/me/$arg_a /id"], "no variables"),
    (["--whoami", "/me /id", "--scope", "$http_authorization"], "ignores the answer"), (["--scope", "$idempotency_user"], 'needs "idempotency_whoami"')])
def test_a_mistake_is_refused_with_its_cure(serve, words, message):
    served = serve(*words, scope=None)
    assert served.process.wait(30) != 0 and message in served.said()


def test_the_option_leaves_out_webhooks_and_paths_with_their_own_scope(serve, tally):
    served = serve("--whoami", "/me?h=X-User:guest header=X-User", "--contract", "/hooks standard-webhooks", "--set", "/b2b scope=$http_x_api_key required",
                   scope=None).ready()
    for target in ("/hooks", "/b2b"):
        assert request(served, target, "k", headers=[("Webhook-Id", "1"), ("X-Api-Key", "1")]).status == 200
    assert tally.count("/me") == 0 and request(served, "/pay", "k").status == 200 and tally.count("/me") == 2
    wait_until(lambda: "[whoami-guest]" in served.said())


@pytest.mark.release
def test_django_sessions(serve, application, key):
    app = application("django_app.py")
    served = serve("--whoami", "/api/me /user/id", upstream=f"http://127.0.0.1:{app.port}", scope=None).ready()
    alice, bob = (cookies(request(served, f"/login?user={user}", method="GET", body=None)) for user in ("alice", "bob"))
    first = request(served, "/charges", key, headers=alice)
    again, other, ended, guest = (request(served, "/charges", key, headers=session) for session in (cookies(first), bob, alice, []))
    assert first.status == 201 and cookies(first) != alice and again.replayed and again.body == first.body and not again.all("Set-Cookie")
    assert other.status == 201 and other.body != first.body and problem(ended) == problem(guest) == "scope-missing"
    app.process.kill()
    app.process.wait()
    assert request(served, "/charges", key, headers=cookies(first)).status == 503


@contextlib.contextmanager
def run_gitea(home, port):
    """Yields a function that runs a command of Gitea."""
    directory = f"{BUILD}/servers/gitea"
    subprocess.run([f"{ROOT}/scripts/server", "gitea", directory], check=True)
    with open(f"{home}/app.ini", "w", encoding="utf-8") as settings:
        settings.write(f"I_AM_BEING_UNSAFE_RUNNING_AS_ROOT=true\n[server]\nHTTP_ADDR=127.0.0.1\nHTTP_PORT={port}\nDISABLE_SSH=true\n"
                       "[database]\nDB_TYPE=sqlite3\n[security]\nINSTALL_LOCK=true\n[cron.update_checker]\nENABLED=false\n")
    command = [f"{directory}/bin/gitea", "--work-path", home, "--config", f"{home}/app.ini"]
    environment = {"HOME": home, "USER": "gitea", "PATH": f"{directory}/bin:{os.environ['PATH']}"}

    def listens():
        assert server.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen([*command, "web"], env=environment) as server:
        try:
            wait_until(listens, 120, "Gitea")
            yield lambda line: subprocess.check_output([*command, *line.split()], env=environment, text=True)
        finally:
            server.kill()


@pytest.mark.sweep
def test_gitea_tokens(serve, tmp_path_factory, key):
    port = free_port()
    with run_gitea(str(tmp_path_factory.mktemp("gitea")), port) as gitea:
        served = serve("--whoami", "/api/v1/user /id", upstream=f"http://127.0.0.1:{port}", scope=None).ready()

        def create_repository(token):
            return request(served, "/api/v1/user/repos", key, body=b'{"name": "shop"}',
                           headers=[("Authorization", f"token {token}"), ("Content-Type", "application/json")])

        def make_token(user, name, rights="all"):
            return gitea(f"admin user generate-access-token --username {user} --token-name {name} --scopes {rights} --raw").split()[-1]

        for user in ("alice", "bob"):
            gitea(f"admin user create --username {user} --email {user}@example.com --random-password --must-change-password=false")
        first, again, other = (create_repository(make_token(*token)) for token in [("alice", "old"), ("alice", "new"), ("bob", "his")])
        assert [json.loads(each.body)["full_name"] for each in (first, again, other)] == ["alice/shop", "alice/shop", "bob/shop"] and again.replayed
        assert create_repository("0" * 40).status == 401
        assert problem(create_repository(make_token("alice", "narrow", "write:repository"))) == "scope-missing"
