"""idempotency_probe: a claimed request is held while the backend is down. tests/unit/test_probe.c has the rules' times."""
import concurrent.futures
import contextlib
import itertools
import os
import signal
import uuid

import pytest

from harness.client import Http1, Http2, request
from harness.gateway import alive, freeze, settle
from harness.idem import idem
from harness.outcomes import describe, problem
from harness.page import verdict
from harness.ports import free_port
from harness.status import LOCATION, metric
from harness.stores import store_line
from harness.tally import Tally
from harness.wait import wait_until
from harness.workers import PID_LOCATION, ask_for_worker, connect_to_each_worker

PROBE = "idempotency_probe /health;"


class Proxy(Tally):
    """It answers everything with the status `down`, if that is set, and then executes nothing. `health` is the status of /health.
    With `members`, it is a round-robin balancer whose last member is dead."""
    down, health, members = None, 200, None

    def __init__(self):
        super().__init__()
        self.turned_away, self.turns = [], itertools.count(1)

    def _answer(self, connection, sent, number):
        down = 502 if self.members and next(self.turns) % self.members == 0 else self.down
        status = down or (self.health if sent.path == "/health" else None)
        if down:
            with self.lock:
                self.requests.remove(sent)
                self.turned_away.append(sent.path)
        if status:
            sent.query.update(status=[str(status)], len=["0"])
        return super()._answer(connection, sent, number)

    def go_down_during_survey(self, status):
        """Probes go on after a failed request, and a good one lets requests pass for 25 ms."""
        self.down = status
        settle(0.1)

    def await_failed_probes(self, count=2):
        before = self.turned_away.count("/health")
        wait_until(lambda: self.turned_away.count("/health") >= before + count, what="probes")


@pytest.fixture
def tally():
    with contextlib.closing(Proxy()) as proxy:
        yield proxy


def post(gateway, target, key=None, **more):
    return request(gateway, target, key or str(uuid.uuid4()), **more)


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("status", [502, 503, 504])
def test_a_request_waits_for_a_restart_and_leaves_no_doubt(guarded, tally, key, status):
    gateway = guarded(PROBE)
    tally.down = status
    with Http1(gateway.port) as client:
        client.send("/a?status=201", key)
        tally.await_failed_probes()
        tally.down = None
        assert client.read().status == 201
    assert post(gateway, "/a?status=201", key).replayed
    assert (tally.count("/a"), set(tally.turned_away)) == (1, {"/health"})
    assert tally.count("/health") >= 3, "after a failure, one good probe is not enough"


WHOAMI = PROBE + "idempotency_whoami /me?h=X-User:7 header=X-User; idempotency_silence whoami-guest;"


@pytest.mark.parametrize("status, version", [(502, Http1), (404, Http2)])
def test_with_whoami_a_request_and_a_replay_wait_for_a_restart(guarded, tally, key, status, version):
    gateway = guarded(WHOAMI + "idempotency_scope $idempotency_user;", workers=1)
    assert post(gateway, "/a", key).status == 200
    tally.down = status
    with Http1(gateway.port) as client, Http1(gateway.port) as retry, version(gateway.port if version is Http1 else gateway.port2) as leaving:
        client.send("/b", key + "b")
        retry.send("/a", key)
        leaving.send("/c", key + "c")
        wait_until(lambda: tally.turned_away.count("/me") == 3, what="the questions")
        tally.await_failed_probes()
        leaving.close()
        gateway.results(2)
        tally.down = None
        assert client.read().status == 200 and retry.read().replayed
    assert (tally.count("/b"), tally.count("/c"), tally.turned_away.count("/me")) == (1, 0, 3)


def test_a_whoami_that_fails_alone_is_asked_twice(guarded, tally):
    gateway = guarded(WHOAMI.replace("?h=X-User:7", "?status=503") + "idempotency_scope $idempotency_user;")
    assert (problem(post(gateway, "/a")), tally.count("/me"), tally.count("/a")) == ("caller-unavailable", 2, 0)


def test_beside_a_dead_member_a_failed_question_is_asked_again(guarded, tally):
    gateway = guarded(WHOAMI + "idempotency_scope $idempotency_user;", workers=1)
    tally.members = 11
    wait_until(lambda: post(gateway, "/a").status == 200 and "[probe-wrong]" in gateway.log(), what="the end of the holds")
    before, tally.down = tally.turned_away.count("/me"), 502
    assert (problem(post(gateway, "/a")), tally.turned_away.count("/me") - before) == ("caller-unavailable", 2)


@pytest.mark.ci
def test_with_whoami_a_long_outage_leaves_no_doubt(guarded, tally):
    gateway, keys = guarded(WHOAMI + "idempotency_scope $idempotency_user;"), [str(uuid.uuid4()) for _ in range(4)]
    tally.down = 502
    with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
        assert set(pool.map(lambda key: problem(post(gateway, "/a", key)), keys)) == {"caller-unavailable"}
    tally.down = None
    assert {post(gateway, "/a", key).status for key in keys} == {200}


def test_a_probe_has_nothing_of_the_client_and_is_not_logged(guarded, tally, key):
    gateway = guarded("idempotency_probe /health?deep=0 host=api.example; proxy_set_header Host $http_host;")
    post(gateway, "/a", key, headers=[("Authorization", "secret"), ("Cookie", "a=1")])
    probe, = tally.seen("/health")
    assert (probe.method, probe.query["deep"], probe.header("Host"), probe.body) == ("GET", ["0"], ["api.example"], b"")
    assert [probe.header(name) for name in ("Authorization", "Cookie", "Idempotency-Key", "Idempotency-Attempt")] == [[]] * 4
    post(gateway, "/a", key, headers=[("Authorization", "secret")])
    assert [" executed " in line or " replayed " in line for line in gateway.results(2)] == [True, True]


def test_a_replay_never_waits(guarded, tally, key):
    gateway = guarded(PROBE, workers=1)
    post(gateway, "/a", key)
    tally.down = 502
    post(gateway, "/unguarded", method="GET", body=None)
    assert post(gateway, "/a", key).replayed and tally.turned_away == ["/unguarded"]


def test_a_dry_run_holds_nothing(nginx, tally, key):
    gateway = nginx(f"location / {{ idempotency keys observe; {PROBE} proxy_pass http://127.0.0.1:{tally.port}; }}")
    tally.down = 502
    assert (post(gateway, "/a", key).status, tally.turned_away) == (502, ["/a"])


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("version", [1, 2])
def test_the_key_of_a_client_that_leaves_is_released(guarded, tally, key, version):
    gateway = guarded(PROBE)
    tally.down = 502
    with Http1(gateway.port) if version == 1 else Http2(gateway.port2) as client:
        client.send("/a", key)
        tally.await_failed_probes()
    assert " released " in gateway.results(1)[0]
    tally.down = None
    assert (describe(post(gateway, "/a", key)), tally.count("/a")) == ("200", 1)


@pytest.mark.ci
def test_after_five_seconds_one_request_is_tried_and_the_others_are_released(guarded, tally):
    gateway, keys = guarded(PROBE), [str(uuid.uuid4()) for _ in range(6)]
    tally.down = 502
    with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
        answers = list(pool.map(lambda key: post(gateway, "/a", key), keys))
    assert sorted((answer.status, answer.get("Retry-After")) for answer in answers) == [(502, None)] + [(503, "1")] * 5
    assert tally.turned_away.count("/a") == 1
    tally.down = None
    assert sorted(describe(post(gateway, "/a", key)) for key in keys) == ["200"] * 5 + ["409 outcome-unknown"]
    assert "probe-wrong" not in gateway.log()


def test_a_later_attempt_that_is_not_sent_returns_to_doubt(guarded, tally):
    gateway, keys = guarded(PROBE + "idempotency_in_doubt retry;"), [str(uuid.uuid4()) for _ in range(2)]
    for key in keys:
        post(gateway, "/a?status=504", key)
    tally.go_down_during_survey(502)
    with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
        assert [answer.status for answer in pool.map(lambda key: post(gateway, "/a?status=504", key), keys)] == [502, 502]
    assert tally.turned_away.count("/a") == 1
    tally.down = None
    for key in keys:
        post(gateway, "/a?status=504", key)
    assert [sent.header("Idempotency-Attempt") for sent in tally.seen("/a")] == [["1"], ["1"], ["3"], ["3"]]


@pytest.mark.ci
@pytest.mark.parametrize("probe, location", [
    ("/health", ""), ("/health?gate=never", ""), ("/own", "location = /own { return 200; }")], ids=["fails", "hangs", "is not the backend's"])
def test_a_wrong_probe_costs_one_pause_and_refuses_nothing(guarded, tally, probe, location):
    gateway = guarded(f"idempotency_probe {probe};", location)
    tally.health = 503
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        assert list(pool.map(lambda _: post(gateway, "/a").status, range(6))) == [200] * 6
    wait_until(lambda: post(gateway, "/a").status == 200 and "[probe-wrong]" in gateway.log(), what="the warning")
    assert "is not sent" not in gateway.log()


@pytest.mark.ci
def test_a_wrong_probe_costs_one_pause_if_no_client_waits_for_five_seconds(guarded, tally):
    gateway = guarded(PROBE)
    tally.health = 503

    def pays():
        with contextlib.suppress(TimeoutError), Http1(gateway.port, 1) as client:
            client.send("/a", str(uuid.uuid4()))
            return client.read().status == 200
        return False

    wait_until(lambda: pays() and "[probe-wrong]" in gateway.log(), 30, "a payment and the warning")


@pytest.mark.ci
def test_requests_wait_for_a_busy_api_as_in_its_queue(guarded, tally):
    gateway = guarded("idempotency_probe /health?gate=queue;", workers=1)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        answers = [pool.submit(post, gateway, "/a?gate=queue") for _ in range(4)]
        wait_until(lambda: tally.count("/health") > 5, 30, "probes to time out for longer than an outage holds a request")
        tally.open("queue")
        assert [answer.result().status for answer in answers] == [200] * 4


def start_outage(gateway, tally, key):
    tally.down = 502
    with Http1(gateway.port) as client:
        client.send("/a", key)
        tally.await_failed_probes()


def test_the_metric_and_the_doctor_show_a_hold_until_the_api_is_back(guarded, tally, key):
    gateway = guarded("idempotency_probe /health?token=secret;", LOCATION)
    url = f"http://127.0.0.1:{gateway.port}/idem/"
    assert metric(gateway, "idempotency_hold_seconds") == 0
    start_outage(gateway, tally, key)
    assert metric(gateway, "idempotency_hold_seconds") > 0
    assert "new requests are held, because the probe /health has been failing" in idem("doctor", url, code=1)
    tally.down = None
    wait_until(lambda: metric(gateway, "idempotency_hold_seconds") == 0, what="the end of the outage")
    assert "held" not in idem("doctor", url) and tally.count("/health") >= 3


@pytest.mark.release
def test_the_status_page_shows_a_hold(guarded, tally, key, browser):
    gateway = guarded(PROBE, LOCATION)
    start_outage(gateway, tally, key)
    browser.open(f"http://127.0.0.1:{gateway.port}/idem/")
    browser.wait("at('state').className")
    assert verdict(browser)[:2] == ["bad", "New requests are held: the API fails its probe"]
    assert "GET /health has been failing" in verdict(browser)[2]


def read_backlog(gateway):
    return metric(gateway, "idempotency_backlog_requests", store="keys", zone="_"), metric(gateway, "idempotency_backlog_seconds")


@pytest.mark.parametrize("end", ["the API returns", "the client leaves", "the worker dies"])
def test_the_metrics_show_a_held_request_until_it_is_gone(guarded, tally, key, end):
    gateway = guarded("idempotency_probe /health?gate=stall;", LOCATION)
    assert read_backlog(gateway) == (0, 0)
    with Http1(gateway.port) as client:
        client.send("/a", key)
        wait_until(lambda: read_backlog(gateway) > (1, 0), what="the backlog")
        if end == "the API returns":
            tally.open("stall")
        elif end == "the client leaves":
            client.close()
        else:
            workers = gateway.workers()
            for pid in workers:
                gateway.kill_worker(pid)
            wait_until(lambda: not set(workers) & set(gateway.workers()), what="the workers' end")
        wait_until(lambda: read_backlog(gateway) == (0, 0), what="the end of the backlog")


@pytest.mark.release
def test_a_backlog_is_shown_after_the_recovery_and_nothing_overtakes_it(guarded, tally, browser):
    """The 500s keep the backlog from going early."""
    gateway = guarded("idempotency_probe /health?gate=stall;", LOCATION, workers=1)
    url = f"http://127.0.0.1:{gateway.port}/idem/"
    with contextlib.ExitStack() as stack:
        for number in range(30):
            stack.enter_context(Http1(gateway.port)).send("/early?gate=stall&status=500", f"order-{number}")
            settle(1)
        assert "backlog" not in idem("doctor", url, code=1)
        tally.open("stall")
        wait_until(lambda: "behind the backlog that grew while the probe /health failed" in idem("doctor", url, code=None), what="the doctor's warning")
        count, seconds = read_backlog(gateway)
        assert count > 1 and seconds > 10 and metric(gateway, "idempotency_hold_seconds") == 0
        browser.open(url)
        browser.wait("at('state').className")
        assert verdict(browser)[:2] == ["doubt", "New requests are delayed: they wait behind a backlog"]
        new = stack.enter_context(Http1(gateway.port, 60))
        new.send("/new", str(uuid.uuid4()))
        assert (new.read().status, tally.count("/early")) == (200, 30)
    assert read_backlog(gateway) == (0, 0)


@contextlib.contextmanager
def sixteen_workers(guarded):
    """Yields a gateway, and a client for each of its workers. The probe hangs until the gate "stall" opens."""
    gateway = guarded("idempotency_probe /health?gate=stall;", LOCATION + PID_LOCATION, workers=16, spread=True)
    with connect_to_each_worker(gateway, ask_for_worker) as clients:
        yield gateway, clients


def send_in_order(gateway, clients, target):
    held = read_backlog(gateway)[0]
    for number, client in enumerate(clients, 1):
        client.send(target, str(uuid.uuid4()))
        wait_until(lambda: read_backlog(gateway)[0] == held + number, what="the request to be held")


def test_sixteen_workers_send_one_probe_at_a_time(guarded, tally):
    with sixteen_workers(guarded) as (gateway, clients):
        for client in clients:
            client.send("/a", str(uuid.uuid4()))
        wait_until(lambda: read_backlog(gateway)[0] == 16 and tally.count("/health"), what="the requests to be held")
        probes = tally.count("/health")
        tally.open("stall")
        assert {client.read().status for client in clients} == {200}
        assert probes <= 3, "one is under way, and on a busy machine two may have timed out"


@pytest.mark.ci
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "frozen"])
def test_another_worker_takes_over_the_probe_of_a_silent_one(guarded, tally, key, number):
    with sixteen_workers(guarded) as (gateway, (first, second, *_)):
        prober = ask_for_worker(gateway, first)
        first.send("/first", key)
        wait_until(lambda: tally.count("/health"), what="the probe")
        if number == signal.SIGKILL:
            gateway.kill_worker(prober)
        else:
            freeze(prober)
        try:
            tally.open("stall")
            second.send("/second", key + "-second")
            assert second.read().status == 200
        finally:
            if number == signal.SIGSTOP:
                os.kill(prober, signal.SIGCONT)
        assert number == signal.SIGKILL or first.read().status == 200


def test_a_worker_that_is_reloaded_during_its_probe_holds_up_no_new_one(guarded, tally, key):
    gateway = guarded("idempotency_probe /health?gate=stall;", LOCATION + PID_LOCATION, workers=2)
    with connect_to_each_worker(gateway, ask_for_worker) as (first, second):
        send_in_order(gateway, [first, second], "/old")
        wait_until(lambda: tally.count("/health") and read_backlog(gateway)[1] > 0, what="the probe")
        gateway.parts.update(workers=1, server=gateway.parts["server"].replace("?gate=stall", ""))
        assert gateway.reload() == "reloaded"
        assert read_backlog(gateway)[1] == 0
        assert request(gateway, "/new", key).status == 200
        tally.open("stall")
        assert first.read().status == second.read().status == 200


def test_the_rollback_of_a_binary_upgrade_forgets_no_held_request(guarded, tally, key):
    gateway = guarded("idempotency_probe /health?gate=stall;", LOCATION, workers=1)
    with Http1(gateway.port) as client:
        client.send("/a", key)
        wait_until(lambda: read_backlog(gateway)[1] > 0, what="the backlog")
        old = gateway.pid()
        os.kill(old, signal.SIGUSR2)
        wait_until(lambda: os.path.exists(gateway.path("nginx.pid.oldbin")), what="the new binary")
        new = wait_until(lambda: gateway.pid() != old and gateway.pid_was)
        wait_until(lambda: gateway.workers(new), what="the new worker")
        os.kill(old, signal.SIGWINCH)
        wait_until(lambda: "gracefully shutting down" in gateway.log(), what="the old worker to drain")
        os.kill(old, signal.SIGHUP)
        wait_until(lambda: "reconfiguring" in gateway.log(), what="the rollback")
        os.kill(new, signal.SIGQUIT)
        wait_until(lambda: not alive(new) and os.path.exists(gateway.path("nginx.pid")), what="the end of the new binary")
        wait_until(lambda: read_backlog(gateway)[1] > 0, what="the backlog")
        tally.open("stall")
        assert client.read().status == 200


@pytest.mark.ci
def test_after_a_stall_the_backlog_of_sixteen_workers_goes_early_once_the_api_has_room(guarded, tally):
    with sixteen_workers(guarded) as (gateway, clients):
        # Two of these become trials, after 5 and 15 s. The third begins the backlog.
        send_in_order(gateway, clients[:3], "/early?gate=bank")
        settle(20)  # So the later requests have their turn 10 s after the recovery.
        send_in_order(gateway, clients[3:], "/later?gate=bank")
        tally.open("stall")
        wait_until(lambda: tally.count("/early") == 3, what="the recovery")
        settle(1.5)  # A worker that only runs a request must not count as silent meanwhile.
        assert tally.count("/later") == 0
        tally.open("bank")
        wait_until(lambda: tally.count("/later") == 13, 6, "the backlog to go before its turn")
        assert {client.read().status for client in clients} == {200}


def test_both_of_two_upstreams_get_requests(nginx, tally):
    with contextlib.closing(Proxy()) as other:
        # Each request takes so long that the next one needs a probe.
        gateway = nginx(f"location / {{ idempotency keys; {PROBE} proxy_pass http://api; }}", workers=1,
                        http=store_line() + f"upstream api {{ server 127.0.0.1:{tally.port}; server 127.0.0.1:{other.port}; }}")
        assert {post(gateway, "/a?sleep=0.04").status for _ in range(16)} == {200}
        assert min(tally.count("/a"), other.count("/a")) >= 6


def test_a_probe_s_large_body_is_read_to_its_end(guarded, tally, monkeypatch):
    gateway, finished, answer = guarded("idempotency_probe /page?len=8000000;"), [], tally._answer
    monkeypatch.setattr(tally, "_answer", lambda *arguments: finished.append(answer(*arguments)))
    assert post(gateway, "/a").status == 200
    wait_until(lambda: len(finished) == 2, what="both responses to be sent without an error")
    assert "temporary file" not in gateway.log()


def test_a_probe_s_endless_body_holds_nothing_and_is_cut(guarded, tally):
    gateway = guarded("idempotency_probe /events?sse=1; proxy_ignore_client_abort on;", "location = /open { stub_status; }")
    assert post(gateway, "/a").status == 200
    wait_until(lambda: b"Active connections: 1 " in request(gateway, "/open", method="GET", body=None).body, what="the probe's end")


def test_a_probe_that_never_gets_a_success_is_reported(guarded, tally):
    gateway = guarded(PROBE, workers=1)
    tally.health = 301
    for _ in range(5):
        assert post(gateway, "/a?status=502").status == 502
    assert "the probe never gets a 2xx" in gateway.log()


def test_no_limit_counts_a_probe_and_nothing_redirects_it_to_https(guarded, tally):
    gateway = guarded(PROBE + "proxy_set_header X-Forwarded-Proto $scheme; limit_req zone=each;", workers=1,
                      http=store_line() + "limit_req_zone $request_uri zone=each:1m rate=1r/m;")
    assert [post(gateway, target).status for target in ("/a?status=502", "/b")] == [502, 200]
    assert [sent.header("X-Forwarded-Proto") for sent in tally.seen("/health")[:4]] == [["https"]] * 4


def test_a_404_is_a_failure_once_the_probe_has_had_a_success(guarded, tally, key):
    gateway = guarded(PROBE, workers=1)
    tally.health = 404
    assert post(gateway, "/a").status == 200
    tally.health = 200
    assert [post(gateway, "/a?status=502").status, post(gateway, "/a?status=502").status] == [502, 502]
    tally.go_down_during_survey(404)
    with Http1(gateway.port) as client:
        client.send("/b", key)
        tally.await_failed_probes()
        tally.down = None
        assert client.read().status == 200


def test_a_404_stays_a_failure_after_reloads_unless_the_probe_changes(guarded, tally, key):
    gateway = guarded(PROBE, workers=1)
    assert post(gateway, "/a").status == 200
    tally.down = 404
    assert gateway.reload() == gateway.reload() == "reloaded"
    with Http1(gateway.port) as client:
        client.send("/b", key)
        tally.await_failed_probes()
        tally.down = None
        assert client.read().status == 200
    gateway.parts.update(server=gateway.parts["server"].replace("/health", "/other?status=404"))
    assert gateway.reload() == "reloaded"
    assert (post(gateway, "/a").status, tally.count("/other")) == (200, 1)


def test_one_routes_errors_hold_no_other_route_but_are_reported(guarded, tally):
    gateway = guarded(PROBE, workers=1)
    for _ in range(30):
        assert [post(gateway, target).status for target in ("/a?status=503", "/b")] == [503, 200]
    assert "probe-wrong" not in gateway.log()
    for _ in range(21):
        post(gateway, "/a?status=502")
    assert "perhaps a proxy answers it" in gateway.log()


def test_a_route_may_have_its_own_probe_or_none(nginx, tally, key):
    down = f"proxy_pass http://127.0.0.1:{free_port()};"
    gateway = nginx(f"""idempotency_probe /down; proxy_connect_timeout 1s;
        location = /down {{ internal; {down} }}
        location /own {{ idempotency keys; {PROBE} proxy_pass http://127.0.0.1:{tally.port}; }}
        location /none {{ idempotency keys; idempotency_probe off; proxy_pass http://127.0.0.1:{tally.port}; }}
        location / {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}""", workers=1)
    with Http1(gateway.port) as held:
        held.send("/held", key)
        wait_until(lambda: 'GET /down' in gateway.log(), what="a failed probe")
        assert [post(gateway, path).status for path in ("/own", "/none")] == [200, 200]
        assert [sent.path for sent in tally.requests] == ["/health", "/own", "/none"]


def test_a_reload_does_not_lose_a_held_request(guarded, tally, key):
    gateway = guarded(PROBE)
    old_workers = gateway.workers()
    tally.down = 502
    with Http1(gateway.port) as client:
        client.send("/a", key)
        tally.await_failed_probes()
        assert gateway.reload() == "reloaded"
        tally.await_failed_probes()
        tally.down = None
        assert client.read().status == 200
    # nginx would log an alert if it were stopped while an old worker is still closing a connection.
    wait_until(lambda: not any(map(alive, old_workers)), what="the old workers to end")


@pytest.mark.parametrize("words, cure", [
    ("health", 'must begin with "/"'), ("/$uri", "no variables"), ("/a api.example", "host=api.example.com"), ("/a host=$host", "fixed name")])
def test_a_wrong_directive_is_refused(guarded, words, cure):
    code, said = guarded(f"idempotency_probe {words};", run=False).test()
    assert code == 1 and cure in said
