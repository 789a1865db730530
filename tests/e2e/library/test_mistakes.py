"""One table of ordinary mistakes, for every host. With the defaults they are harmless."""
import concurrent.futures
import contextlib
import json
import os
import re
import subprocess
import urllib.parse
import uuid
import zlib

import pytest

from harness.client import request
from harness.embedded import Service
from harness.idem import IDEM, idem, uri
from harness.node import NodeService
from harness.outcomes import describe
from harness.status import LOCATION, status
from harness.stores import STORE
from harness.transactions import RETRY, TARGET, Execution
from harness.wait import wait_until

pytestmark = pytest.mark.as_written

NODE = pytest.param("node", marks=pytest.mark.release)
CHANGED, REPLAYED, REUSED = "409 caller-changed", "201 replayed", "422 key-reused"
DONE, MOVED = "/a?status=201", "/b?status=201"


def step(token="one", key="UUID", target=DONE, host="a.example", **more):
    """UUID stands for a new one in each row."""
    return {"target": target, "key": key, "headers": [("Host", host), *([("Authorization", token)] if token else [])], **more}


def redirect(target, status=307):
    return f"/a?status={status}&text=moved&h=Location:{urllib.parse.quote(target)}"


def invoice(host, **more):
    return step(key="UUID-invoice", host=host, **more)


# A name, requests, and their answers. An answer without "replayed" or a code is an execution.
ROWS = [
    ("a renewed token", [step(), step("two"), step("two"), step()], ["201", CHANGED, CHANGED, REPLAYED]),
    ("Stripe's key", [step(token, "stripe-node-retry-UUID") for token in "ab"], ["201", CHANGED]),
    ("a UUID of version 7", [step(token, "01941F29-7C00-7ABC-8DEF-0123456789AB") for token in "ab"], ["201", CHANGED]),
    ("a renewed token after a doubt", [step(token, target="/a?status=504") for token in "ab"], ["504", CHANGED]),
    ("a renewed token after a 401", [step(token, target="/a?status=401") for token in "aba"], ["401"] * 3),
    ("a renewed token after a refusal", [step(token, target="/a?status=422") for token in "ab"], ["422"] * 2),
    ("two callers' order-1", [step(token, "order-1") for token in "ab"], ["201"] * 2),
    ("a derived UUID", [step(token, str(uuid.uuid5(uuid.NAMESPACE_URL, "1"))) for token in "ab"], ["201"] * 2),
    ("one UUID with two requests", [step(), step("two", body=b"[]")], ["201"] * 2),
    *((f"a {method} with a key", [step(method=method)] * 2, ["201", REPLAYED]) for method in ("PUT", "DELETE")),
    ("a PUT without a key or a caller", [step(None, None, method="PUT")] * 2, ["201"] * 2),
    ("another tenant", [invoice("a.example"), invoice("b.example"), invoice("a.example")], ["201", CHANGED, REPLAYED]),
    ("another address", [invoice(host) for host in ("a.example", "WWW.a.example:81", "10.0.0.2", "[::1]:80", "replica-2", "idem-1.idem.shop.svc")], ["201", *[REPLAYED] * 5]),
    ("an alias with a random key", [step(), step(host="b.example")], ["201", REPLAYED]),
    ("another tenant after a 429", [invoice(host, target="/a?status=429") for host in ("a.example", "b.example")], ["429"] * 2),
    ("a redirect after the work", [step(target=redirect(DONE))] * 2, ["307", "307 replayed"]),
    ("a redirect that is followed", [step(target=redirect(DONE)), step()] * 2, ["307", "201", "307 replayed", REPLAYED]),
    ("another request after a redirect", [step(target=redirect("/b")), step(target=redirect("/b"), body=b"[]"), step()], ["307", REUSED, REUSED]),
    ("a redirect behind a proxy that strips a prefix", [step(target=redirect("/api/v1" + DONE)), step()], ["307", "201"]),
    *((f"a PATCH that follows a {code}", [step(target=target, method="PATCH") for target in (redirect(MOVED, code), MOVED) * 2],
       [code, "201", f"{code} replayed", REPLAYED]) for code in ("301", "302")),
    *((f"a form and curl -X after a {code}", [step(target=redirect(MOVED, code)), *(step(target=MOVED, body=body) for body in (b"a=1", b"", b""))],
       [code, REUSED, "201", REPLAYED]) for code in ("302", "303")),
    ("a redirect to the same resource", [step(target=redirect("#top"))] * 2, ["307"] * 2),
]


@pytest.fixture
def start(guarded, serve, tally, tmp_path):
    """Returns a host, which can count its executions and show its log."""
    services = []

    def start_host(kind, **settings):
        if kind == "module":
            host = guarded()
            host.said = host.log
        elif kind == "serve":
            host = serve(scope=None).ready()
        else:
            store = "memory:" if STORE == "memory" else uri(guarded())
            services.append(NodeService(tmp_path, "express5", store, routes={"/b": {}}, options=settings) if kind == "node" else
                            Service(tmp_path, "pool", store, **settings))
            return services[-1].start()
        host.count = tally.count
        return host

    yield start_host
    for service in services:
        service.stop()


def send(host, key, /, **parts):
    return request(host, **{**(what := step(**parts)), "key": what["key"].replace("UUID", key)})


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("kind", ["module", "serve", "adapter", NODE])
def test_the_defaults_make_each_mistake_harmless(start, kind):
    host = start(kind)
    for name, steps, wanted in ROWS:
        key, before = str(uuid.uuid4()), host.count()
        answers = [describe(request(host, **{**each, "key": each["key"] and each["key"].replace("UUID", key)})) for each in steps]
        assert (answers, host.count() - before) == (wanted, sum(answer.isdigit() for answer in wanted)), name
    assert "[caller-changed]" in host.said() and "[host-ignored]" in host.said()

    assert describe(send(host, str(uuid.uuid4()), token=None)) == "400 scope-missing"
    cookies = [send(host, "login", target="/a?text=a&h=Set-Cookie:sid=1").get("Set-Cookie") for _ in range(2)]
    assert cookies == ["sid=1", None]


@pytest.mark.parametrize("kind", ["module", "adapter"])
def test_the_log_names_the_setting_that_admits_requests_without_a_caller(start, key, kind):
    host = start(kind)
    assert [describe(send(host, key, token=None)) for _ in range(2)] == ["400 scope-missing"] * 2
    assert wait_until(lambda: re.search(r'scope-missing.*anonymous\W+(to )?"?share', host.said()))


def test_the_log_does_not_name_that_setting_after_an_explicit_refusal(guarded, key):
    for line, advises in ("", True), ("idempotency_anonymous refuse;", False):
        gateway = guarded(server=f"{line} idempotency_scope $http_x_api_key;")
        assert describe(request(gateway, "/a", key)) == "400 scope-missing" and ("anonymous share" in gateway.log()) == advises


@pytest.mark.parametrize("kind", ["module", "adapter", NODE])
def test_curl_follows_a_chain_of_redirects_and_each_link_runs_once(start, key, kind):
    host = start(kind)
    command = ["curl", "-fsSL", "--noproxy", "*", "-d", "1", "-H", "Authorization: a", "-H", f"Idempotency-Key: {key}",
               f"http://127.0.0.1:{host.port}{redirect(redirect('/a?text=arrived'))}"]
    assert [subprocess.check_output(command) for _ in range(3)] == [b"arrived"] * 3 and host.count() == 3


def test_a_redirect_can_be_followed_if_both_targets_have_one_fingerprint(guarded, key):
    gateway = guarded("idempotency_fingerprint $request_method;")
    assert [describe(send(gateway, key, target=target)) for target in (redirect(DONE), DONE) * 2] == ["307", "201", "307 replayed", REPLAYED]


@pytest.mark.parametrize("kind", ["module", "adapter", NODE])
def test_after_a_slash_redirect_a_retry_at_the_first_uri_is_replayed(start, kind):
    host = start(kind)
    for paths in ("/a/", "/a"), ("/a", "/a/"):
        assert [describe(send(host, paths[0], target=path + "?status=201")) for path in paths] == ["201", REPLAYED]


def test_a_doubt_that_was_resolved_at_the_other_uri_keeps_its_caller(guarded, tally):
    gateway, key = guarded("idempotency_fingerprint_body json; idempotency_in_doubt ask=/ask;",
                           f"location = /ask {{ proxy_pass http://127.0.0.1:{tally.port}/?status=201; }}"), str(uuid.uuid4())
    assert [describe(send(gateway, key, token=token, target=path + "?status=504", body=b'{"b": 1, "a": 2}'))
            for token, path in [("a", "/a/"), ("a", "/a"), ("b", "/a/")]] == ["504", REPLAYED, CHANGED]


@pytest.mark.postgres_only
def test_a_transaction_replays_no_session_and_is_warned_of_its_redirect(guarded, tally, key):
    gateway = guarded(RETRY + "idempotency_anonymous share;")
    with contextlib.ExitStack() as stack:
        execution = Execution(gateway, tally, key, stack)
        execution.begin_work()
        execution.sql("SELECT IDEM.finish(%s, 201, %s::jsonb, %s)", execution.claim, '{"Set-Cookie": ["sid=1", "theme=dark"]}', b"paid")
        execution.commit()
    assert request(gateway, TARGET, key).all("Set-Cookie") == ["theme=dark"]
    for target, warns in ("#top", False), ("/b", True):
        send(gateway, "k", target=redirect(target))
        assert ("[redirect-committed]" in gateway.log()) == warns


def test_a_redirect_is_followed_through_two_guards_on_one_store(guarded, key):
    gateway = guarded("", "location /outer { idempotency keys; proxy_pass http://127.0.0.1:$server_port/a?$args; }")
    targets = redirect("/outer?status=201").replace("/a?", "/outer?"), "/outer?status=201"
    assert [describe(send(gateway, key, target=target)) for target in targets * 2] == ["307", "201", "307 replayed", REPLAYED]


@pytest.mark.disk_only
def test_an_operator_is_led_from_a_redirect_to_its_target(guarded):
    gateway = guarded()
    for target in redirect("/b?status=504"), "/b?status=504":
        send(gateway, "k", target=target)
    idem("get", "-s", uri(gateway), "--scope", "one", "k", code=None)
    assert "in_doubt" in idem("get", "--json", "-s", uri(gateway), *idem.said.split()[-2:])


@pytest.mark.each_store("ci")
def test_one_of_three_racing_tokens_executes(guarded, tally, tmp_path):
    gateway = guarded()
    other = None if STORE == "memory" else Service(tmp_path, "pool", uri(gateway)).start()
    try:
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            for _ in range(100):
                answers = pool.map(lambda host, key, token: describe(send(host, key, token=token)), [gateway, gateway, other or gateway], [str(uuid.uuid4())] * 3, "abc")
                assert sorted(answers) == ["201", CHANGED, CHANGED]
        assert tally.count() + (other.count() if other else 0) == 100
    finally:
        if other:
            other.stop()


@pytest.mark.parametrize("directives, key, second", [
    ("", "UUID", CHANGED),
    ("idempotency_new_credential execute;", "UUID", "201"),
    ("idempotency_random_keys all;", "V1StGXR8_Z5jdHi6B", CHANGED),
    ("idempotency_scope $http_authorization verified;", "UUID", "201"),
    ("idempotency_namespace $http_authorization;", "UUID", "201"),
])
def test_settings_decide_what_a_new_credential_means(guarded, directives, key, second):
    gateway, key = guarded(directives), key.replace("UUID", str(uuid.uuid4()))
    assert [describe(send(gateway, key, token=token)) for token in "ab"] == ["201", second]


@pytest.mark.parametrize("kind", ["module", "adapter", NODE])
def test_keys_that_are_mistaken_for_the_other_kind_are_warned_of(start, kind):
    host = start(kind)
    for key, second in ("order-2026-12-000123456", "201"), ("dailyBonusClaimForToday", "201"), (f"stripe-node-retry-{uuid.uuid4()}", CHANGED), (str(uuid.uuid4()), CHANGED):
        assert [describe(send(host, key, token=token)) for token in "ab"] == ["201", second]
    assert [describe(send(host, "V1StGXR8_Z5jdHi6B", token=token, body=token.encode())) for token in "ab"] == ["201"] * 2
    assert "[key-" not in host.said()
    for key, second, code in (f"join-{uuid.uuid4()}", CHANGED, "[key-shared]"), (uuid.uuid4().hex, "201", "[key-unrecognized]"):
        assert [describe(send(host, key, token=token)) for token in "ab"] == ["201", second]
        wait_until(lambda: code in host.said())


@pytest.mark.parametrize("key, code, cure", [
    *((key, "key-unrecognized", "random_keys all") for key in (
        "6ac50b84b7cf4c53ac49cac9a01a84ed", "01JGB8ZQ5WXKTMNRPVCDEHFAYS", "V1StGXR8_Z5jdHi6B-myT", "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed:pay")),
    *((prefix + "6ac50b84-b7cf-4c53-ac49-cac9a01a84ed", "key-shared", "new_credential execute") for prefix in ("join-", "")),
])
def test_the_cure_of_such_a_warning_ends_it(guarded, key, code, cure):
    before, after = (guarded(directive) for directive in ("", f"idempotency_{cure};"))
    answers = [[describe(send(gateway, key, token=token)) for token in "abc"] for gateway in (before, after)]
    all_run, one_runs = ["201"] * 3, ["201", CHANGED, CHANGED]
    assert answers == ([one_runs, all_run] if code == "key-shared" else [all_run, one_runs])
    assert f"[{code}]" in before.log() and cure in before.log() and f"[{code}]" not in after.log()


def test_a_refused_retry_does_not_run_when_the_scope_is_cured(guarded):
    same = "idempotency_fingerprint $args;"
    gateway, key = guarded(same + """location /cured { idempotency keys; proxy_pass http://unix:/nonexistent;
        idempotency_scope shared verified; idempotency_former_scope $http_authorization; }"""), str(uuid.uuid4())
    assert describe(send(gateway, key)) == "201"
    assert [describe(send(gateway, key, token=token, target="/cured?status=201")) for token in ("two", "one")] == [CHANGED, REPLAYED]


@pytest.mark.parametrize("kind", ["module", "adapter", NODE])
def test_behind_a_proxy_the_forwarded_host_counts(start, kind):
    host = start(kind)
    assert [describe(request(host, DONE, "invoice-1", headers=[("Authorization", "a"), ("Host", name), ("X-Forwarded-Host", forwarded)]))
            for name, forwarded in [("10.0.0.1", "a.example"), ("10.0.0.1", "b.example"), ("b.example", "a.example"), ("api", "A.example:443, c")]] == [
        "201", CHANGED, CHANGED, REPLAYED]


def test_a_contract_never_says_that_the_first_callers_request_was_rejected(guarded):
    gateway, key = guarded("idempotency_contract stripe;"), str(uuid.uuid4())
    _, answer = (send(gateway, key, token=token) for token in "ab")
    assert (answer.status, json.loads(answer.body)["error"]["type"], answer.get("Stripe-Should-Retry")) == (500, "api_error", "false")


@pytest.mark.durable_only
@pytest.mark.each_store("ci")
def test_operators_see_only_keys_and_a_release_frees_the_request(guarded, tmp_path):
    gateway, key, copy = guarded("", LOCATION), str(uuid.uuid4()), f"lmdb:{tmp_path}/copy?size=8m"
    assert [describe(send(gateway, each)) for each in (key, "order-1")] == ["201"] * 2
    assert len(idem("list", "--json", uri(gateway)).splitlines()) == 2
    wait_until(lambda: (status(gateway)["stores"][0]["keys"] or {}).get("done") == 2)
    idem("verify", uri(gateway))
    idem("init", copy)
    assert idem("copy", uri(gateway), copy).startswith("2 keys copied")
    assert "2 keys are stored" in idem("doctor", copy, code=None)
    moved = Service(tmp_path, "pool", copy).start()
    try:
        assert describe(send(moved, key, token="two")) == describe(send(moved, "order-1", host="b.example")) == CHANGED
    finally:
        moved.stop()
    assert idem("purge", "--yes", "--older", "0", uri(gateway)) == "2 keys forgotten\n"
    assert [describe(send(gateway, key, token=token)) for token in ("two", "one")] == ["201", CHANGED]


@pytest.mark.parametrize("script, executions", [("status=404", 1), ("h=Idempotency-Status:429", 1), ("status=404&h=Idempotency-Outcome:not-executed", 2)])
def test_a_missing_route_does_not_prove_that_nothing_was_executed(guarded, tally, key, script, executions):
    gateway = guarded("idempotency_in_doubt ask=/ask;", f"location = /ask {{ proxy_pass http://127.0.0.1:{tally.port}/?{script}; }}")
    for _ in range(2):
        send(gateway, key, target="/a?status=504")
    assert (tally.count("/a"), "check that the route exists" in gateway.log()) == (executions, executions == 1)


@pytest.mark.release
@pytest.mark.parametrize("found", [404, 500])
def test_the_error_of_a_lookup_is_not_recorded(start, key, found):
    host = start("node", ask=f"() => ({{ status: {found} }})")
    assert [describe(send(host, key, target="/a?status=504")) for _ in range(2)] == ["504", "409 outcome-unknown"]


@pytest.mark.parametrize("directive, released", [("unknown 500 502 504", {403}), ("unknown 403", set()), ("retryable 503", {503})])
def test_one_list_of_statuses_does_not_change_another(guarded, directive, released):
    gateway = guarded(f"idempotency_{directive};")
    assert {code for code in (403, 503) if [describe(send(gateway, str(code), target=f"/a?status={code}")) for _ in range(2)][1].isdigit()} == released


@pytest.mark.parametrize("kind", ["module", "adapter", NODE])
def test_a_replay_has_a_coding_that_its_client_accepts(start, key, kind):
    host, text, coding = start(kind), "a" * 2000, "deflate" if kind == "adapter" else "gzip"
    for accepted, is_packed in (coding, True), ("deflate, GZIP;q=0.5", True), ("*", True), (None, False), (f"br, {coding};q=0.0, *", False):
        answer = request(host, f"/zipping?gz=1&text={text}", key, headers=[("Authorization", "a"), *([("Accept-Encoding", accepted)] if accepted else [])])
        assert answer.get("Content-Encoding") == (coding if is_packed else None)
        assert (zlib.decompress(answer.body, 47) if answer.get("Content-Encoding") else answer.body) == text.encode()
    assert host.count() == 1


@pytest.mark.parametrize("kind, variable, value, cure", [
    ("module", "DYNO", "web.1", "DYNO is set.*idempotency_local_store allow"),
    ("adapter", "K_SERVICE", "shop", "K_SERVICE is set.*local_store"),
    pytest.param("node", "KUBERNETES_SERVICE_HOST", "127.0.0.1", "localStore", marks=pytest.mark.release),
    pytest.param("node", "NODE_ENV", "production", "localStore", marks=pytest.mark.release),
])
def test_among_replicas_a_memory_store_must_be_chosen_on_purpose(guarded, tmp_path, monkeypatch, kind, variable, value, cure):
    def launch(allowed=False):
        if kind == "node":
            options = {"localStore": "allow"} if allowed else {}
            NodeService(tmp_path, "route", "memory:", options=options, environment={variable: value}).start().stop()
            return
        monkeypatch.setenv(variable, value)
        if kind == "adapter":
            Service(tmp_path, "pool", "memory:", **({"local_store": "allow"} if allowed else {})).start().stop()
        else:
            guarded("idempotency_local_store allow;" * allowed)

    launch(allowed=True)
    with pytest.raises(AssertionError, match=cure):
        launch()


@pytest.mark.disk_only
def test_a_first_start_prints_no_error_and_a_put_is_not_sent_again(serve, tally):
    host = serve(scope=None).ready()
    assert describe(send(host, "first", target="/a?keep=1&status=201")) == "201"
    assert "a new, empty one" in host.said() and "[error]" not in host.said()
    assert describe(send(host, "second", target="/b?drop=1", method="PUT")) == "502 outcome-unknown" and tally.count("/b") == 1


def tell_terminal(*words):
    """The first line that the command writes to a terminal as its stderr."""
    screen, terminal = os.openpty()
    with open(screen, encoding="utf-8", newline="\n") as lines, open(terminal, "wb", buffering=0) as stderr:
        subprocess.run([IDEM, *words], stderr=stderr, check=True)
        stderr.write(b"\n")
        return lines.readline()


@pytest.mark.disk_only
def test_operators_are_warned_of_equal_keys_and_of_a_young_doubt(guarded):
    gateway = guarded("idempotency_label $http_idempotency_key;")
    for token in "ab":
        send(gateway, "order-1", token=token, target="/a?status=504")
        assert ("several callers" in tell_terminal("list", "--label", "order-1", uri(gateway))) == (token == "b")
    assert "may still be running" in tell_terminal("resolve", "-s", uri(gateway), "--retry", "--yes", "--scope", "a", "order-1")


@pytest.mark.ci
@pytest.mark.disk_only
def test_a_purge_frees_the_room_of_pins_and_keeps_those_of_other_keys(guarded, tmp_path):
    store, kept = f"lmdb:{tmp_path}/small?size=1m&sync=process", str(uuid.uuid4())
    gateway, counts = guarded(http=f"idempotency_store keys {store};"), []
    send(gateway, kept, token="kept")
    for _ in range(2):
        counts.append(next(n for n in range(5000) if send(gateway, f"{uuid.uuid4()}{'-1' * (n % 2)}").status != 201))
        idem("purge", "--yes", "--scope", "one", store)
    assert counts[1] > 0.9 * counts[0] and describe(send(gateway, kept)) == CHANGED
    assert " 1 keys are stored" in idem("doctor", store, code=None)
