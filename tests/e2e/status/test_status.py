"""The status page for programs: what it counts, who may see it, and in which form."""
import json
import os
import re
import signal
import socket
import struct
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.client import Http1, Http2, request
from harness.gateway import ROOT, alive, freeze, owner_of_upstream, settle
from harness.idem import Store
from harness.status import LOCATION, OPEN, counted, get, metric, samples, server, status, store, wait_for_counts
from harness.stores import DURABLE, STORE, line_to, own_server, store_line
from harness.tools import ask_briefly, stopped, store_path
from harness.tokens import Signer, publish
from harness.wait import wait_until

FORMS = [("/idem/", "text/html"), ("/idem/json", None), ("/idem/metrics", None), ("/idem/metrics", OPEN)]
NOBODY = "idempotency_store keys redis://127.0.0.1:1 timeout=200ms;"


@pytest.fixture
def shown(guarded):
    """A guarded gateway with a status page."""

    def start(extra="", **parts):
        return guarded(extra, LOCATION, **parts)

    return start


def executing(gateway, tally, key, target="/a?gate=g"):
    client = Http1(gateway.port)
    client.send(target, key)
    wait_until(lambda: tally.count("/a"), what="the execution to begin")
    return client


@pytest.mark.each_store("ci")
def test_the_status_names_the_instance_the_version_and_the_kind_of_store(shown):
    gateway = shown()
    version = subprocess.check_output([os.path.join(ROOT, "packaging/version")], text=True).strip()
    assert (status(gateway)["instance"], status(gateway)["version"]) == (socket.gethostname().lower(), version)
    assert store(gateway)["kind"] == STORE


# What is counted


def executed(gateway, tally, key):
    request(gateway, "/a", key)


def replayed(gateway, tally, key):
    executed(gateway, tally, key)
    request(gateway, "/a", key)


def in_progress(gateway, tally, key):
    with executing(gateway, tally, key):
        request(gateway, "/a?gate=g", key)
        tally.open("g")


def mismatch(gateway, tally, key):
    executed(gateway, tally, key)
    request(gateway, "/a", key, body=b"other")


def missing(gateway, tally, key):
    request(gateway, "/a")


def invalid(gateway, tally, key):
    request(gateway, "/a", "")


def in_doubt(gateway, tally, key):
    request(gateway, "/a?rst=1", key)


def released(gateway, tally, key):
    request(gateway, "/a?status=429", key)


def not_kept(gateway, tally, key):
    request(gateway, "/a?len=5000", key)


def bypass(gateway, tally, key):
    request(gateway, "/a", method="GET", body=None)


def none(gateway, tally, key):
    with Http1(gateway.port) as client:
        client.send("/a", key, body=b"a part", length=100)


@pytest.mark.parametrize("cause", [executed, replayed, in_progress, mismatch, missing, invalid, in_doubt, released,
                                   not_kept, bypass, none], ids=lambda cause: cause.__name__)
def test_a_request_is_counted_by_its_result(shown, tally, key, cause):
    gateway = shown("idempotency_wait 0; idempotency_max_response 4k;")
    cause(gateway, tally, key)
    first = {"executed": 1} if cause in (replayed, in_progress, mismatch) else {}
    wait_for_counts(gateway, {**first, cause.__name__: 1})


@pytest.mark.parametrize("policy", ["fail", "pass"])
def test_a_request_that_met_no_store_is_counted(shown, tally, key, policy):
    gateway = shown(f"idempotency_store_error {policy};", http=NOBODY)
    assert request(gateway, "/a", key).status == (503 if policy == "fail" else 200)
    wait_for_counts(gateway, {"store_error": 1})


def test_what_is_only_observed_is_counted_apart(nginx, tally, key):
    gateway = nginx(f"location / {{ idempotency keys observe; proxy_pass http://127.0.0.1:{tally.port}; }}" + LOCATION)
    missing(gateway, tally, key)
    mismatch(gateway, tally, key)
    wait_until(lambda: counted(gateway, "observed").get("missing") == 1 and
               sum(counted(gateway, "observed").values()) == 3)
    assert counted(gateway) == {} and server(gateway)["executions"]["first"] >= 1


def test_a_second_execution_of_a_key_is_counted_apart(shown, tally, key):
    gateway = shown("idempotency_in_doubt retry;")
    request(gateway, "/a?rst=1", key)
    request(gateway, "/a?rst=1", key)
    assert server(gateway)["executions"] == {"first": 1, "again": 1}


def test_servers_are_counted_apart_by_their_first_names_and_stores_by_theirs(nginx, tally, key):
    backend = f"proxy_pass http://127.0.0.1:{tally.port};"
    gateway = nginx(f"""
        server_name shop.example www.shop.example;
        location / {{ idempotency keys; {backend} }}
        location /other {{ idempotency other; {backend} }}
        {LOCATION}""", http=store_line() + store_line("other"))
    request(gateway, "/a", key)
    request(gateway, "/other", key)
    request(gateway, "/other", key)
    wait_until(lambda: [(each["store"], each["server"], each["requests"]["executed"], each["requests"]["replayed"])
                        for each in status(gateway)["servers"]]
               == [("keys", "shop.example", 1, 0), ("other", "shop.example", 1, 1)])
    assert [each["operations"]["claim"]["outcomes"]["ok"] for each in status(gateway)["stores"]] == [1, 2]


def test_who_is_served_and_who_waits_is_counted_while_it_lasts(shown, tally, key):
    gateway = shown("idempotency_wait 30s;")
    with executing(gateway, tally, key) as first, Http1(gateway.port) as second, Http1(gateway.port) as third:
        assert server(gateway)["in_flight"] == 1 and store(gateway)["waiting"] == 0
        second.send("/a?gate=g", key)
        third.send("/a?gate=g", key)
        wait_until(lambda: store(gateway)["waiting"] == 2 and server(gateway)["in_flight"] == 3)
        third.close()
        wait_until(lambda: store(gateway)["waiting"] == 1 and server(gateway)["in_flight"] == 2)
        tally.open("g")
        assert first.read().same_as(second.read())
    wait_until(lambda: store(gateway)["waiting"] == 0 and server(gateway)["in_flight"] == 0)


def test_what_a_killed_worker_was_at_is_not_counted_for_ever(shown, tally, key):
    gateway = shown("idempotency_wait 30s;", workers=1)
    with executing(gateway, tally, key):
        assert server(gateway)["in_flight"] == 1
        gateway.kill_worker(gateway.workers()[0])
        wait_until(lambda: gateway.workers())
        assert server(gateway)["in_flight"] == 0
        assert server(gateway)["executions"]["first"] == 1


def test_an_old_worker_is_counted_while_it_lives(shown, tally, key):
    gateway = shown("idempotency_wait 30s;", workers=1)
    with executing(gateway, tally, key):
        (old,) = gateway.workers()
        assert gateway.reload() == "reloaded"
        assert server(gateway)["in_flight"] == 1
        gateway.kill_worker(old)
        wait_until(lambda: server(gateway)["in_flight"] == 0, what="the dead worker's to be counted no more")


def test_operations_on_the_store_are_counted_and_timed(shown, tally, key):
    gateway = shown("idempotency_lease 300ms; idempotency_wait 0;")
    with executing(gateway, tally, key) as client:
        renewals = wait_until(lambda: (n := store(gateway)["operations"]["renew"]["outcomes"]["ok"]) > 2 and n)
        tally.open("g")
        assert client.read().status == 200
    operations = store(gateway)["operations"]
    assert operations["claim"]["outcomes"]["ok"] == 1 and operations["settle"]["outcomes"]["ok"] == 1
    assert operations["renew"]["outcomes"]["ok"] >= renewals
    for each in operations.values():
        assert sum(each["buckets"]) == sum(each["outcomes"].values()) and each["sum_us"] > 0


def test_operations_that_fail_are_counted_by_why(shown, tally, key):
    gateway = shown(http=NOBODY)
    request(gateway, "/a", key)
    outcomes = wait_until(lambda: {why: n for why, n in store(gateway)["operations"]["claim"]["outcomes"].items() if n})
    assert set(outcomes) <= {"unavailable", "indoubt"}


def test_a_lease_that_was_lost_is_counted_and_logged(shown, tally, key):
    gateway = shown("idempotency_lease 1s; idempotency_wait 0; idempotency_in_doubt retry;", workers=2)
    with executing(gateway, tally, key) as first:
        owner = owner_of_upstream(gateway, tally.port)
        with stopped(gateway, owner):
            tally.open("g")
            wait_until(lambda: (r := ask_briefly(gateway, key)) and r.status == 200, 10)
        assert first.read().status == 409
    wait_until(lambda: store(gateway)["leases_lost"] == 1)
    assert "ended after its key was taken over; its response is not kept" in gateway.log()


# Who counts, and for how long


def test_every_worker_tells_the_same_and_a_reload_forgets_nothing(shown, tally, key):
    gateway = shown(workers=2)
    for n in range(20):
        request(gateway, "/a", f"{key}-{n}")
        request(gateway, "/a", f"{key}-{n}")
    expected = {"executed": 20, "replayed": 20}
    wait_for_counts(gateway, expected)
    for _ in range(20):
        assert counted(gateway) == expected
    gateway.parts["workers"] = 3
    gateway.parts["server"] += "location /more { idempotency keys; }"
    assert gateway.reload() == "reloaded"
    for _ in range(20):
        assert counted(gateway) == expected
    gateway.kill_worker(gateway.workers()[0])
    request(gateway, "/a", key)
    wait_for_counts(gateway, {"executed": 21, "replayed": 20})


def test_many_workers_are_all_counted(shown, tally, key):
    gateway = shown(workers=40)
    with ThreadPoolExecutor(40) as clients:
        for _ in range(3):
            list(clients.map(lambda n: request(gateway, "/a", f"{key}-{n}"), range(200)))
    wait_for_counts(gateway, {"executed": 200, "replayed": 400})
    assert server(gateway)["in_flight"] == 0
    assert gateway.reload() == "reloaded"
    request(gateway, "/a", f"{key}-0")
    wait_for_counts(gateway, {"executed": 200, "replayed": 401})


def test_the_end_of_a_worker_takes_no_gauge_of_another(shown, tally, key):
    gateway = shown(workers=40)
    old = wait_until(lambda: len(found := gateway.workers()) == 40 and found)
    gateway.wait_until_idle()
    for pid in old:
        freeze(pid)
    gateway.parts["workers"] = 1
    gateway.write()
    os.kill(gateway.pid(), signal.SIGHUP)
    with Http1(gateway.port) as client:
        client.send("/a?gate=g", key)
        wait_until(tally.count)
        for pid in old:
            os.kill(pid, signal.SIGCONT)
        wait_until(lambda: len(gateway.workers()) == 1, 30)
        assert server(gateway)["in_flight"] == 1


def test_a_server_that_comes_back_goes_on_counting(shown, tally, key):
    gateway = shown()
    request(gateway, "/a", key)
    wait_for_counts(gateway, {"executed": 1})
    before = gateway.parts["server"]
    gateway.parts["server"] = "server_name other;" + before
    assert gateway.reload() == "reloaded"
    assert [each["server"] for each in status(gateway)["servers"]] == ["other"]
    gateway.parts["server"] = before
    assert gateway.reload() == "reloaded"
    assert counted(gateway) == {"executed": 1}


def test_more_servers_than_there_are_rows_are_said_and_served(shown, tally, key):
    gateway = shown(run=False)
    gateway.parts["http"] += "".join(f"server {{ listen 127.0.0.1:{gateway.port}; server_name s{n}; idempotency keys; }}\n"
                                     for n in range(128))
    gateway.parts["server"] += "server_name gateway;"
    gateway.start()
    try:
        request(gateway, "/a", key)
        assert len(status(gateway)["servers"]) == 129
        assert gateway.log().count("all 128 rows of counters are taken") == 1 and 'in server "gateway"' in gateway.log()
        assert counted(gateway, name="gateway") == {}
    finally:
        gateway.stop()


def test_without_a_store_there_is_nothing_to_count(nginx):
    gateway = nginx(LOCATION, http="")
    assert status(gateway)["stores"] == [] and status(gateway)["servers"] == []
    assert get(gateway, "/idem/metrics", OPEN).body.endswith(b"# EOF\n")


# Who may see it


@pytest.mark.parametrize("path,accept", FORMS)
def test_who_is_denied_sees_nothing(guarded, path, accept):
    gateway = guarded("", "location /idem/ { deny all; idempotency_status; }")
    response = get(gateway, path, accept)
    assert response.status == 403 and b"idempotency" not in response.body.lower()


@pytest.mark.parametrize("path,accept", FORMS)
def test_a_password_is_asked_for_where_one_is_wanted(guarded, path, accept):
    gateway = guarded("", 'location /idem/ { auth_basic "status"; auth_basic_user_file /dev/null; idempotency_status; }')
    assert get(gateway, path, accept).status == 401


@pytest.mark.parametrize("method", ["POST", "PUT", "DELETE", "OPTIONS", "PATCH"])
def test_it_can_only_be_read(shown, method):
    response = request(shown(), "/idem/json", method=method, body=b"x")
    assert response.status == 405 and response.get("Allow") == "GET, HEAD"


def test_who_looks_changes_nothing(shown, tally, key):
    gateway = shown()
    replayed(gateway, tally, key)
    in_doubt(gateway, tally, key + "-lost")
    wait_for_counts(gateway, {"executed": 1, "replayed": 1, "in_doubt": 1})

    def all_there_is():
        told = status(gateway)
        return told["servers"], [each["operations"] for each in told["stores"]], kept(gateway)

    before = all_there_is()
    for path, accept in FORMS * 5:
        assert get(gateway, path + "?forget=all", accept, headers=[("Idempotency-Key", key)]).status == 200
    assert all_there_is() == before and request(gateway, "/a", key).replayed


def kept(gateway):
    """What a look into the store from outside finds; nobody can look into a memory store."""
    return sorted((each["id"], each["state"], each["attempt"]) for each in Store(gateway).list()) if DURABLE else None


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("path,accept", FORMS)
def test_head_has_the_header_alone(shown, path, accept, version):
    gateway = shown()
    if version == 2:
        response = get(gateway, path, accept, method="HEAD", version=2)
        assert response.status == 200 and response.body == b""
        return
    with Http1(gateway.port) as client:
        for _ in range(2):
            client.send(path, method="HEAD", body=None, headers=[("Accept", accept)] if accept else [])
            code, _, headers = client.read_head()
            assert code == 200 and int(dict(headers)["Content-Length"]) > 100


def test_a_status_location_is_not_guarded_itself(nginx, tally, key):
    gateway = nginx(f"idempotency keys; idempotency_methods GET; {LOCATION}")
    assert status(gateway) and counted(gateway) == {}


# Forms


@pytest.mark.parametrize("path,accept,expected", [
    ("/idem/", None, "text/html"),
    ("/idem/", "*/*", "text/html"),
    ("/idem/", "text/html,application/xhtml+xml,*/*;q=0.8", "text/html"),
    ("/idem/", "application/json", "application/json"),
    ("/idem/", "text/plain", "text/plain"),
    ("/idem/", "text/plain;q=0.5, application/json;q=0.6", "application/json"),
    ("/idem/", "application/*", "application/json"),
    ("/idem/", "text/html;q=0, */*", "application/json"),
    ("/idem/", OPEN, OPEN),
    ("/idem/json", "text/html", "application/json"),
    ("/idem/metrics", None, "text/plain"),
    ("/idem/metrics", "text/html", "text/plain"),
    ("/idem/metrics", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1", OPEN),
    ("/idem/metrics", "application/openmetrics-text;version=1.0.0;q=0.3,text/plain;q=0.5", "text/plain"),
])
def test_the_form_is_chosen_by_the_address_or_by_what_is_accepted(shown, path, accept, expected):
    response = get(shown(), path, accept)
    assert response.get("Content-Type").split(";")[0] == expected
    assert response.get("Vary") == "Accept"


@pytest.mark.parametrize("path,accept", FORMS)
def test_nothing_is_kept_guessed_or_loaded_from_elsewhere(shown, path, accept):
    response = get(shown(), path, accept)
    assert response.get("Cache-Control") == "no-store" and response.get("X-Content-Type-Options") == "nosniff"
    policy = response.get("Content-Security-Policy")
    assert policy.startswith("default-src 'none'; ") and "unsafe" not in policy and "connect-src 'self'" in policy


def test_an_own_location_may_be_for_one_form_alone(guarded):
    gateway = guarded("", "location = /metrics { idempotency_status; }")
    assert get(gateway, "/metrics").get("Content-Type") == "text/plain; version=0.0.4; charset=utf-8"


def test_both_texts_for_prometheus_say_the_same(shown, tally, key):
    gateway = shown()
    replayed(gateway, tally, key)
    wait_for_counts(gateway, {"executed": 1, "replayed": 1})
    moving = ("idempotency_doubts_exact", "idempotency_oldest_key_seconds", "idempotency_keys", "idempotency_store_bytes")
    texts = [{of: value for of, value in samples(gateway, accept).items() if of[0] not in moving}
             for accept in (None, OPEN)]
    assert texts[0] == texts[1] and len(texts[0]) > 90
    assert metric(gateway, "idempotency_requests_total", store="keys", zone="_", result="replayed") == 1
    assert metric(gateway, "idempotency_store_operation_seconds_count", store="keys", operation="claim") == 2


@pytest.mark.release
def test_promtool_finds_nothing_to_say(shown, tally, key):
    gateway = shown()
    executed(gateway, tally, key)
    run = subprocess.run(["promtool", "check", "metrics"], input=get(gateway, "/idem/metrics").body,
                         capture_output=True, check=False)
    assert run.returncode == 0 and not run.stdout and not run.stderr, run.stdout + run.stderr


def told_to_prometheus(expressions, series):
    """By promtool, of series that all grow: expressions that come to nothing make it fail."""
    tests = [{"interval": "1m", "input_series": series, "promql_expr_test": [
        {"expr": f"count({each}) > bool 0", "eval_time": "10m", "exp_samples": [{"labels": "{}", "value": 1}]}
        for each in expressions]}]
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        json.dump({"tests": tests}, file)  # JSON is YAML
        file.flush()
        run = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stdout + run.stderr


@pytest.mark.release
def test_each_panel_and_alert_finds_what_it_asks_for(shown, tally, tmp_path):
    """The dashboard and the alerts of packaging/, over the metrics that a gateway really has."""
    token = f"idempotency_token {publish(tmp_path / 'jwks.json', Signer().jwk)};"
    observed = f"location /observed {{ idempotency keys observe; proxy_pass http://127.0.0.1:{tally.port}; }}"
    repeatable = f"location /repeatable {{ idempotency_repeatable on; proxy_pass http://127.0.0.1:{tally.port}; }}"
    gateway = shown("idempotency_token off; idempotency_anonymous share;" + observed + repeatable,
                    http=store_line() + NOBODY.replace("keys", "server") + token, workers=1)
    request(gateway, "/repeatable?status=500", "failed")
    request(gateway, "/observed", "seen")
    request(gateway, "/a?rst=1", "lost")
    wait_until(lambda: [name for name, _ in samples(gateway)].count("idempotency_doubts") == 2, what="both causes to be counted")
    series = [{"series": name + "{" + ",".join(f"{label}={json.dumps(value)}" for label, value in
                                               (*labels, ("instance", "gateway"))) + "}", "values": "1+1x10"}
              for name, labels in samples(gateway)]
    packaging = os.path.join(ROOT, "packaging")
    with open(os.path.join(packaging, "grafana-dashboard.json"), encoding="utf-8") as file:
        panels = [target["expr"] for panel in json.load(file)["panels"] for target in panel["targets"]]
    with open(os.path.join(packaging, "prometheus-alerts.yml"), encoding="utf-8") as file:
        alerts = re.findall(r"\bidempotency_\w+(?:{[^}]*})?", "\n".join(re.findall(r"expr: (.*?)\n +(?:for|labels):", file.read(), re.S)))
    assert len(panels) > 15 and len(alerts) > 5
    told_to_prometheus([each.replace("$__rate_interval", "5m").replace("$instance", ".*").replace("$store", ".*")
                        for each in panels] + alerts, series)


def test_statuses_and_latency_are_counted(shown, tally):
    gateway = shown()
    for number, script in enumerate(["status=201", "status=303", "status=402", "status=500", "status=500&sleep=0.3", "rst=1"]):
        for _ in range(2):
            request(gateway, f"/a?{script}", f"key-{number}")
    found = samples(gateway)

    def by(label, wanted):
        return {dict(labels)[label]: value for (name, labels), value in found.items() if name == wanted}

    assert by("status", "idempotency_backend_responses_total") == {"2xx": 1, "3xx": 1, "4xx": 1, "5xx": 2, "none": 1}
    assert by("status", "idempotency_replays_total") == {"2xx": 1, "3xx": 1, "4xx": 1, "5xx": 2}
    buckets = by("le", "idempotency_execution_seconds_bucket")
    assert buckets["0.25"] <= 5 and buckets["120.0"] == buckets["+Inf"] == 6
    assert by("store", "idempotency_execution_seconds_sum")["keys"] > 0.25


def test_names_are_escaped(nginx, tally, key):
    name = '<script>alert("1\\2")</script>'
    quoted = name.replace("\\", "\\\\").replace('"', '\\"')
    gateway = nginx(f"""server_name "{quoted}"; location / {{ idempotency keys;
        proxy_pass http://127.0.0.1:{tally.port}; }} {LOCATION}""")
    executed(gateway, tally, key)
    (row,) = status(gateway)["servers"]
    assert row["server"] == name
    for accept in (None, OPEN):
        assert {dict(labels)["zone"] for _, labels in samples(gateway, accept) if "zone" in dict(labels)} == {name}


# Stores


@pytest.mark.sized_only
def test_a_store_tells_how_full_it_is(shown, tally, key):
    gateway = shown(http=store_line(size="8m"))
    before = store(gateway)["bytes"]
    for n in range(20):
        request(gateway, "/a?len=20000", f"{key}-{n}")
    after = store(gateway)["bytes"]
    assert after["limit"] == before["limit"] > 4 << 20
    assert before["used"] + 20 * 20000 < after["used"] < after["limit"]
    assert metric(gateway, "idempotency_store_bytes", store="keys", kind="used") == after["used"]


@pytest.mark.release
@pytest.mark.redis_only
def test_a_server_tells_how_full_it_is(shown):
    """Nobody makes a request: its worker asks now and then."""
    server = own_server("--maxmemory", "100mb")
    try:
        gateway = shown(http=line_to(server), workers=1)
        wait_until(lambda: (store(gateway)["bytes"] or {}).get("limit") == 100 << 20, what="the first answer")
        assert 0 < store(gateway)["bytes"]["used"] < 20 << 20
        server.cli("SET", "others", "x" * 30000)
        server.cli("CONFIG", "SET", "maxmemory", "50mb")
        wait_until(lambda: store(gateway)["bytes"]["limit"] == 50 << 20, what="the next one")
        assert metric(gateway, "idempotency_store_bytes", store="keys", kind="limit") == 50 << 20
        server.cli("CONFIG", "SET", "maxmemory", "0")
        wait_until(lambda: store(gateway)["bytes"]["limit"] is None, what="one without a limit")
        assert {dict(labels)["kind"] for name, labels in samples(gateway) if name == "idempotency_store_bytes"} == {"used"}
    finally:
        server.stop()


@pytest.mark.redis_only
@pytest.mark.parametrize("options,word,value", [
    (("--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"), "possible", 2), ((), "never", 0),
    (("--rename-command", "INFO", "HIDDEN"), "unknown", 1),
])
def test_the_eviction_policy_is_shown(shown, key, options, word, value):
    server = own_server(*options)
    try:
        gateway = shown(http=line_to(server, timeout="5s"), workers=1)
        assert request(gateway, "/a", key).status == 200
        wait_until(lambda: store(gateway)["eviction"] == word, 30)
        assert metric(gateway, "idempotency_store_eviction_risk", store="keys") == value
        assert metric(gateway, "idempotency_store_eviction_guard", store="keys") == 0
        gateway.parts["http"] = gateway.parts["http"].replace(";", " evicting=refuse;")
        assert gateway.reload() == "reloaded"
        wait_until(lambda: metric(gateway, "idempotency_store_eviction_guard", store="keys") == 1)
    finally:
        server.stop()


@pytest.mark.release
@pytest.mark.redis_only
@pytest.mark.parametrize("cause", ["evicted", "data_lost"])
def test_lost_keys_are_shown_with_their_time_and_cause_also_after_a_reload(shown, key, cause):
    server = own_server("--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru")
    try:
        gateway = shown(http=line_to(server, timeout="5s"), workers=1)
        assert request(gateway, "/a", key).status == 200
        wait_until(lambda: store(gateway)["eviction"] == "possible", 30)
        assert store(gateway)["losses"] == {}
        assert metric(gateway, "idempotency_store_loss_timestamp_seconds", store="keys", cause=cause) == 0
        began = int(time.time())
        if cause == "evicted":
            server.cli("CONFIG", "SET", "maxmemory", "1")
            wait_until(lambda: server.info("evicted_keys") != "0")
            server.cli("CONFIG", "SET", "maxmemory", "100mb")
        else:
            server.cli("FLUSHALL")
        when = wait_until(lambda: store(gateway)["losses"].get(cause), 30) / 1000
        assert began - 1 <= when <= time.time() and gateway.reload() == "reloaded"
        assert metric(gateway, "idempotency_store_loss_timestamp_seconds", store="keys", cause=cause) >= when
    finally:
        server.stop()


@pytest.mark.release
@pytest.mark.postgres_only
def test_a_table_tells_how_long_it_is(shown, tally, key):
    gateway = shown(workers=1)
    wait_until(lambda: store(gateway)["bytes"], what="the first answer")
    before = store(gateway)["bytes"]["used"]
    for n in range(20):
        request(gateway, f"/a?len=100000&n={n}", f"{key}-{n}")
    wait_until(lambda: store(gateway)["bytes"]["used"] > before, what="a longer table")
    assert store(gateway)["bytes"]["limit"] is None


@pytest.mark.each_store("sweep")
def test_a_full_store_is_told(shown, tally, key):
    gateway = shown(http=store_line(size="1m" if not DURABLE else "4m", exact=True), workers=1)
    assert not store(gateway)["full"]
    with Http1(gateway.port) as client:
        for n in range(20000):
            client.send("/fill?keep=1&len=3000", f"{key}-{n}")
            if client.read().status == 503 and store(gateway)["full"]:  # or it was slow, on a busy machine
                break
    assert store(gateway)["full"] and store(gateway)["up"]
    assert store(gateway)["operations"]["claim"]["outcomes"]["full"] >= 1
    assert metric(gateway, "idempotency_store_full", store="keys") == 1


def test_a_store_that_is_not_there_is_down(shown):
    gateway = shown(http=NOBODY)
    assert store(gateway)["up"] is False
    assert metric(gateway, "idempotency_store_up", store="keys") == 0


@pytest.mark.disk_only
def test_a_store_whose_files_are_damaged_is_down(shown):
    gateway = shown(workers=1)
    with open(os.path.join(store_path(gateway), "data.mdb"), "wb") as data:
        data.write(b"no store of ours" * 1000)
    assert store(gateway)["up"] is False and "cannot be opened" in gateway.log()


@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_a_store_is_down_during_an_outage_and_up_again_after_it(shown, tally, key):
    server_of_store = own_server()
    try:
        gateway = shown(http=line_to(server_of_store), workers=1)
        assert store(gateway)["up"]
        server_of_store.kill()
        wait_until(lambda: not store(gateway)["up"])
        server_of_store.start()
        wait_until(lambda: store(gateway)["up"])
    finally:
        server_of_store.stop()


@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_connections_are_counted_and_those_that_are_made_again(shown, tally, key):
    server_of_store = own_server()
    try:
        gateway = shown(http=line_to(server_of_store), workers=1)
        executed(gateway, tally, key)
        wait_until(lambda: connections(gateway)["open"] > 0)
        assert connections(gateway)["again"] == 0
        server_of_store.kill()
        wait_until(lambda: connections(gateway)["open"] == 0)
        server_of_store.start()
        wait_until(lambda: connections(gateway)["open"] > 0)
        wait_until(lambda: store(gateway)["up"])
        again = connections(gateway)["again"]
        assert again > 0 and metric(gateway, "idempotency_store_reconnects_total", store="keys") >= again
        assert metric(gateway, "idempotency_store_connections", store="keys") > 0
        # those of a worker that has ended are no more
        for _ in range(3):
            old = gateway.workers()
            assert gateway.reload() == "reloaded"
            wait_until(lambda: not any(alive(pid) for pid in old), what="the old worker to end")
        assert store(gateway)["up"]
        assert 0 < connections(gateway)["open"] <= 3 and connections(gateway)["again"] >= again
    finally:
        server_of_store.stop()


def connections(gateway):
    return store(gateway)["connections"]


@pytest.mark.sized_only
def test_a_store_of_this_machine_has_no_connections(shown):
    gateway = shown()
    assert connections(gateway) is None
    assert not [name for name, _ in samples(gateway) if "connect" in name]


@pytest.mark.server_only
def test_who_does_not_wait_for_the_status_of_a_slow_store_leaves_nothing_behind(shown):
    server_of_store = own_server()
    try:
        gateway = shown(http=line_to(server_of_store), workers=1)
        assert store(gateway)["up"]
        server_of_store.freeze()
        for _ in range(3):
            with Http1(gateway.port) as client:
                client.send("/idem/json", method="GET", body=None)
        assert wait_until(lambda: not store(gateway)["up"] or None, 5)
        server_of_store.thaw()
        wait_until(lambda: store(gateway)["up"])
    finally:
        server_of_store.stop()


def test_running_and_doubtful_keys_are_shown_by_their_ids(shown, own_store, tally, key):
    gateway = shown("idempotency_lease 30s; idempotency_wait 0;", **own_store)
    in_doubt(gateway, tally, key)
    executed(gateway, tally, key + "-done")
    with Http1(gateway.port) as client:
        client.send("/b?gate=g", key + "-running")
        wait_until(lambda: tally.count("/b"))
        keys = wait_until(lambda: (keys := store(gateway)["keys"])["whole"] and keys["running"] and keys)
        assert (keys["running"], keys["in_doubt"], keys["done"]) == (1, 1, 1)
        listed = {each["state"]: each for each in keys["list"]}
        assert set(listed) == {"running", "in_doubt"} and len(keys["list"]) == 2
        assert 20000 < listed["running"]["lease_left"] <= 30000 and listed["in_doubt"]["lease_left"] == 0
        assert all(len(each["key"]) == len(each["scope"]) == 8 and each["attempt"] == 1 for each in keys["list"])
        assert f' key {listed["in_doubt"]["scope"]}' in gateway.log() and listed["in_doubt"]["key"] in gateway.log()
        assert f' key {listed["in_doubt"]["id"]}' in gateway.log() and len(listed["in_doubt"]["id"]) == 64
        assert metric(gateway, "idempotency_keys", store="keys", state="in_doubt") == 1
        assert metric(gateway, "idempotency_oldest_key_seconds", store="keys", state="in_doubt") > 0
        tally.open("g")
        assert client.read().status == 200


def test_doubts_are_shown_with_their_causes(shown, own_store, tally, key):
    gateway = shown("idempotency_ttl 1h;", workers=1, **own_store)
    for n, target in enumerate(["/a?rst=1", "/a?rst=1", "/a?status=503"]):
        request(gateway, target, f"{key}-{n}")
    told = wait_until(lambda: (told := store(gateway))["doubts"]["count"] == 3 and told["doubts"]["exact"] and told)
    assert {each["cause"]: each["count"] for each in told["doubts"]["causes"]} == {"reset": 2, "status-503": 1}
    assert all(each["meaning"] and each["risk"] and each["cure"] for each in told["doubts"]["causes"])
    assert told["doubts"]["advice"] is None and 3000000 < told["doubts"]["expires_in"] <= 3600000
    assert {(each["cause"], each["backend"], each["gateway"]) for each in told["keys"]["list"]} == {
        (cause, f"127.0.0.1:{tally.port}", f"{socket.gethostname()}/{gateway.workers()[0]}") for cause in ("reset", "status-503")}
    assert metric(gateway, "idempotency_doubts", store="keys", cause="reset") == 2
    assert 3000 < metric(gateway, "idempotency_doubt_expiry_seconds", store="keys") <= 3600


def test_of_many_keys_all_are_counted_and_the_oldest_are_shown(shown, own_store, key):
    gateway = shown(workers=1, **own_store)
    for n in range(70):
        if n == 50:
            settle(0.05)  # so that stores, which count in milliseconds, know who is older
        request(gateway, "/a?rst=1", f"{key}-{n}")
    keys = wait_until(lambda: (keys := store(gateway)["keys"])["whole"] and keys["in_doubt"] == 70 and keys)
    in_order = [line.split(" key ")[1][32:40] for line in gateway.log().splitlines() if " is in doubt: " in line]
    listed = {each["key"] for each in keys["list"]}
    assert len(keys["list"]) == 50 and listed == set(in_order[:50])
    request(gateway, "/a?rst=1", f"{key}-one-more")
    wait_until(lambda: store(gateway)["keys"]["in_doubt"] == 71, what="another round")


def ask_in_vain(client):
    """Asks for the status until the answer has to be waited for: the last one is given again for a moment."""
    while True:
        stream = client.send("/idem/json", method="GET", body=None)
        client.ping()
        if not client.answered(stream):
            return stream
        client.read(stream)


@pytest.mark.server_only
@pytest.mark.parametrize("how", ["waits", "resets", "aborts"])
def test_a_worker_ends_well_while_somebody_waits_for_the_status(guarded, how):
    """Whoever waits has a timer, without which a worker that is to end would leave its connections open."""
    server = own_server()
    try:
        gateway = guarded(server=LOCATION, http=line_to(server, timeout="10s"), workers=1)
        assert store(gateway)["up"]
        old = gateway.workers()
        server.freeze()
        try:
            with Http2(gateway.port2) as client:
                stream = ask_in_vain(client)
                assert gateway.reload() == "reloaded"
                if how == "waits":  # to the end: the library minds answers behind the good-bye
                    answer = b"".join(iter(lambda: client.socket.recv(65536), b""))
                    assert b'"store":"keys"' in answer
                elif how == "resets":
                    client.reset_stream(stream)
                else:
                    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            wait_until(lambda: not any(alive(pid) for pid in old), what="the old worker to end")
        finally:
            server.thaw()
        assert "open socket" not in gateway.log()
        wait_until(lambda: store(gateway)["up"], what="the store to be up again")
    finally:
        server.stop()


@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_another_server_at_the_same_address_is_shown_with_the_keys_that_it_lacks(shown, key):
    server, other = (own_server(**{"own_identity": True} if STORE == "postgres" else {}) for _ in range(2))
    try:
        gateway = shown(http=line_to(server, timeout="5s"), workers=1)
        assert request(gateway, "/a", key).status == 200 and store(gateway)["losses"] == {}
        server.kill()
        other.kill()
        other.port = server.port
        other.start()
        causes = {"data_lost", "server_changed"} if STORE == "postgres" else {"data_lost"}  # Redis may have restarted
        wait_until(lambda: store(gateway)["losses"].keys() >= causes, 30)
        assert all(metric(gateway, "idempotency_store_loss_timestamp_seconds", store="keys", cause=cause) for cause in causes)
    finally:
        server.stop()
        other.stop()
