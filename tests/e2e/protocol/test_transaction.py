"""Services that record their responses in their own transactions: what the first client gets, and what a retry."""
import itertools
import json
import os
import random
import re
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.client import Http1, request
from harness.counts import counts
from harness.gateway import BUILD, settle
from harness.idem import idem, uri
from harness.load import code
from harness.ports import free_ports
from harness.postgres import postgres
from harness.service import Service
from harness.status import LOCATION, metric, samples
from harness.stores import schema, store_line
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

BOTH = pytest.mark.parametrize("version", [1, 2])
CLAIM = "proxy_set_header Idempotency-Claim $idempotency_claim;"


@pytest.fixture
def service():
    backend = Service(postgres())
    yield backend
    backend.close()


@pytest.fixture
def charging(nginx, service):
    """A gateway in front of the service; extra directives as one string."""

    def start(extra="", **parts):
        return service.behind(nginx(f"""location / {{
            idempotency keys; {CLAIM} {extra}
            proxy_pass http://127.0.0.1:{service.port}; }}""", **parts))

    return start


def is_record(response, status, key):
    return (response.status, response.body) == (status, f"recorded {status} of {key}".encode()) \
        and response.get("X-From") == "record"


def assert_recorded(gateway, service, target, key, status=201, version=1, **more):
    """The first client and the next one are sent the record; it was done once."""
    first = request(gateway, target, key, version, **more)
    assert is_record(first, status, key) and not first.replayed, (first.status, first.headers, first.body)
    again = request(gateway, target, key, version, **more)
    assert again.replayed and again.same_as(first)
    assert service.charges(key) == 1 and service.count() == 1 and not service.errors
    return first


# What the first client gets


@BOTH
@pytest.mark.parametrize("script", [
    "rst=1", "status=200&h=X-From:answer", "status=500", "status=503", "status=502", "drop=1", "len=9000&cut=10", "chunkcut=1",
    "len=3000000", "len=3000000&chunked=1", "len=50000&eof=1", "sse=1", "nobody=204"])
def test_what_is_recorded_is_what_every_client_gets_whatever_the_answer(charging, service, key, version, script):
    service.open("sse")
    gateway = charging()
    assert_recorded(gateway, service, f"/a?finish=201&{script}", key, version=version)
    assert request(gateway, "/b?len=10", key + "-other").status == 200


@BOTH
def test_a_record_does_not_wait_for_the_end_of_a_stream(charging, service, key, version):
    first = assert_recorded(charging(), service, "/a?finish=201&sse=1", key, version=version)
    assert version == 2 or first.get("Connection") == "close"


@pytest.mark.ci
@pytest.mark.parametrize("linger", ["0", "1m"])
def test_a_filter_can_add_to_a_record_that_replaces_a_large_response(charging, key, linger):
    gateway = charging(f"idempotency_stream auto linger={linger}; add_after_body /part; addition_types *; location /part {{ return 200 !; }}")
    keys = [f"{key}-{n}" for n in range(60)]  # in some, nginx has read ahead into a temporary file
    with ThreadPoolExecutor(6) as clients:
        bodies = list(clients.map(lambda each: request(gateway, "/a?finish=200&len=3000000", each).body, keys))
    assert bodies == [f"recorded 200 of {each}!".encode() for each in keys]


def test_a_backend_that_does_not_use_its_claim_can_stream(guarded, tally, tmp_path, key):
    (tmp_path / "file").write_bytes(bytes(3000000))
    gateway = guarded(CLAIM, f"location /file {{ root {tmp_path}; }}")
    with Http1(gateway.port) as client:
        client.send("/a?sse=1", key)
        assert client.read_head()[0] == 200 and client.stream.readline() and client.stream.readline() == b"data: first\n"
    tally.open("sse")
    assert request(gateway, "/a?sse=1", key).replayed
    for script in ("len=3000000", "len=3000000&chunked=1", "h=X-Accel-Redirect:/file"):
        assert len(request(gateway, f"/a?{script}", script).body) == 3000000
        assert b"response-not-kept" in request(gateway, f"/a?{script}", script).body


@BOTH
@pytest.mark.parametrize("status", [200, 204, 303, 404, 503])
def test_every_status_can_be_recorded(charging, service, key, version, status):
    gateway = charging()
    target = f"/a?finish={status}"
    if status == 204:
        firsts = [request(gateway, target, key, version) for _ in range(2)]
        assert [(r.status, r.body) for r in firsts] == [(204, b"")] * 2 and firsts[1].replayed
    else:
        assert_recorded(gateway, service, target, key, status, version)


def test_an_answer_that_does_not_come_is_taken_from_the_record(charging, service, key):
    gateway = charging("proxy_read_timeout 300ms; idempotency_late 0;")
    assert_recorded(gateway, service, "/a?finish=201&gate=g", key)
    assert re.search(r"notice\].*the answer to attempt 1 of key \S+ is taken from the key's record", gateway.log())
    assert "is in doubt" not in gateway.log()
    assert sorted(line.split()[3] for line in gateway.results(2)) == ["executed", "replayed"]
    service.open("g")


def test_a_duplicate_need_not_wait_for_the_first_answer(charging, service, key):
    gateway = charging("idempotency_wait 10s;")
    with Http1(gateway.port) as first:
        first.send("/a?finish=201&gate=g", key)
        wait_until(lambda: service.count() == 1)
        again = request(gateway, "/a?finish=201&gate=g", key)
        assert again.replayed and is_record(again, 201, key)
        service.open("g")
        assert first.read().same_as(again)


def test_a_client_that_has_gone_changes_nothing(charging, service, key):
    gateway = charging("idempotency_wait 10s;")
    first = Http1(gateway.port)
    first.send("/a?finish=201&begin=b", key)
    wait_until(lambda: service.count() == 1)
    first.reset()
    service.open("b")
    assert is_record(request(gateway, "/a?finish=201&begin=b", key), 201, key)
    assert service.charges(key) == 1


def test_what_is_not_finished_is_recorded_by_the_gateway_as_ever(charging, service, key):
    gateway = charging()
    first = request(gateway, "/a?finish=201&end=rollback", key)
    again = request(gateway, "/a?finish=201&end=rollback", key)
    assert first.status == 200 and first.body.startswith(b"execution 1") and again.replayed and again.same_as(first)
    assert service.charges(key) == 0 and service.count() == 1


# Who may finish


def test_a_takeover_leaves_the_first_execution_nothing_to_commit(charging, service, key):
    """The worker dies, its lease ends, the retry executes: the transaction that was open all the time fails."""
    gateway = charging("idempotency_lease 500ms; idempotency_wait 10s; idempotency_in_doubt retry;")
    with Http1(gateway.port) as first:
        first.send("/a?finish=201&begin=b&end=commit", key)
        wait_until(lambda: service.count() == 1)
        for pid in gateway.workers():
            gateway.kill_worker(pid)
        with pytest.raises(OSError):
            first.read()
    second = {}
    thread = threading.Thread(target=lambda: second.update(answer=request(gateway, "/a?finish=201&begin=b&end=commit", key)))
    thread.start()
    wait_until(lambda: service.count() == 2)
    service.open("b")
    thread.join(30)
    assert is_record(second["answer"], 201, key)
    wait_until(lambda: service.errors == ["ID003"])
    assert service.charges(key) == 1
    assert [r.header("Idempotency-Attempt") for r in service.seen("/a")] == [["1"], ["2"]]


def test_a_transaction_that_outlives_its_gateway_counts(charging, service, key):
    gateway = charging("idempotency_lease 2s; idempotency_wait 10s; idempotency_in_doubt retry;")
    with Http1(gateway.port) as first:
        first.send("/a?finish=201&begin=b", key)
        wait_until(lambda: service.count() == 1)
        for pid in gateway.workers():
            gateway.kill_worker(pid)
        with pytest.raises(OSError):
            first.read()
    service.open("b")
    wait_until(lambda: service.charges(key) == 1)
    again = request(gateway, "/a?finish=201&begin=b", key)
    assert again.replayed and is_record(again, 201, key)
    assert service.count() == 1


def test_a_second_request_with_the_same_claim_commits_nothing(charging, service, key):
    """As if nginx, or a library in the service, had sent it twice."""
    gateway = charging()
    assert_recorded(gateway, service, "/a?finish=201", key)
    with Http1(service.port) as client:
        client.send("/a?finish=201", key, headers=[("Idempotency-Claim", service.seen("/a")[0].header("Idempotency-Claim")[0])])
        client.read()
    assert service.errors == ["ID004"] and service.charges(key) == 1


# The claim


def test_a_claim_is_sent_with_what_is_claimed_and_nobody_elses_gets_through(charging, service, key):
    gateway = charging("idempotency_required off;")
    forged = [("Idempotency-Claim", "01" + "0" * 112)]
    request(gateway, "/claimed", key, headers=forged)
    request(gateway, "/free", None, headers=forged)
    claims = service.seen("/claimed")[0].header("Idempotency-Claim")
    assert len(claims) == 1 and re.fullmatch("01[0-9a-f]{112}", claims[0]) and claims[0] != forged[0][1]
    assert service.seen("/free")[0].header("Idempotency-Claim") == []
    request(gateway, "/claimed", key + "-2")
    assert service.seen("/claimed")[1].header("Idempotency-Claim") != claims


def test_who_only_observes_hands_out_no_claim(nginx, service, key):
    gateway = service.behind(nginx(f"location / {{ idempotency keys observe; {CLAIM} "
                                   f"proxy_pass http://127.0.0.1:{service.port}; }}"))
    assert request(gateway, "/a?finish=201", key).status == 200
    assert service.seen("/a")[0].header("Idempotency-Claim") == [] and not service.errors and service.charges(key) == 1


def test_a_claim_is_over_when_the_request_is(charging, service, key):
    gateway = charging(http=None, extra="add_header X-Claim [$idempotency_claim] always;")
    assert request(gateway, "/a", key).get("X-Claim") == "[]"


def test_a_record_that_makes_no_sense_is_not_sent(charging, service, key):
    gateway = charging()
    with Http1(gateway.port) as first:
        first.send("/a?finish=201&gate=g", key)
        wait_until(lambda: service.charges(key) == 1)
        postgres().sql(rf"UPDATE {service.schema}.cells SET payload = '\x01ffff'")
        service.open("g")
        answer = first.read()
    assert code(answer) == "outcome-unknown" and json.loads(answer.body)["status"] == 502
    assert "cannot be read" in gateway.log()


# Killed at every step


class Charges:
    """The service of examples/, several of it; whichever dies is started again."""

    def __init__(self, gateway_schema, count=4, *mistake):
        self.ports = free_ports(count)
        self.conninfo = f"host={postgres().dir} port={postgres().port} user=service dbname=postgres"
        self.words = [gateway_schema, *mistake]
        self.deaths = 0
        self.stopping = False
        self.threads = [threading.Thread(target=self._keep, args=(port,), daemon=True) for port in self.ports]
        for thread in self.threads:
            thread.start()

    def _keep(self, port):
        while not self.stopping:
            with subprocess.Popen([os.path.join(BUILD, "examples", "transaction", "transactional_charge"), str(port),
                                   self.conninfo, *self.words], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
                while process.poll() is None:
                    if self.stopping:
                        process.terminate()
                    settle(0.005)
                self.deaths += process.returncode == -signal.SIGKILL

    def stop(self):
        self.stopping = True
        for thread in self.threads:
            thread.join(30)


@pytest.fixture
def till(nginx, tmp_path):
    """Starts a gateway with the services of examples/ behind it, and an empty table; both end with the story."""
    running = []

    def start(extra="", *mistake):
        own = schema(str(tmp_path / "nginx0"))
        postgres().need(own)
        postgres().sql("DROP TABLE IF EXISTS charges; CREATE TABLE charges (id bigint GENERATED ALWAYS AS IDENTITY, key text, "
                       "amount bigint); GRANT INSERT, SELECT ON charges TO service")
        charges = Charges(own, 4, *mistake)
        running.append(charges)
        servers = " ".join(f"server 127.0.0.1:{port} max_fails=0;" for port in charges.ports)
        gateway = nginx(f"""location / {{
            idempotency keys; idempotency_lease 600ms; idempotency_wait 10s; idempotency_in_doubt retry; {CLAIM} {extra}
            proxy_pass http://charges; }}""", http=f"{store_line()} upstream charges {{ {servers} }}")
        wait_until(lambda: all(accepts(port) for port in charges.ports), what="the services")
        return gateway, charges

    yield start
    for charges in running:
        charges.stop()
    postgres().sql("DROP TABLE IF EXISTS charges")


def accepts(port):
    try:
        Http1(port).close()
        return True
    except OSError:
        return False


def charge_until_answered(gateway, key, die=0):
    """As a client does: again with the same key, until there is an answer. The first time, its service dies at a step."""
    while True:
        headers = [("X-Demo-Fault", f"die={die}")] if die else []
        die = 0
        try:
            answer = request(gateway, "/charges", key, body=b'{"amount":10}', headers=headers)
        except OSError:
            continue
        if answer.status == 201:
            return answer
        assert answer.status in (409, 502, 503), (answer.status, answer.body)


def charges_by_key():
    rows = postgres().sql("SELECT key, string_agg(id::text, ',') FROM charges GROUP BY key")
    return dict(row.split("|") for row in rows.splitlines())


@pytest.mark.ci
@counts("kills", 100, 500)
def test_kills_at_every_step_and_as_many_charges_as_keys(till, kills):
    gateway, charges = till()
    answers, lock, numbers, enough = {}, threading.Lock(), itertools.count(), threading.Event()
    worker_deaths = 0

    def clients():
        while not enough.is_set():
            n = next(numbers)
            answer = charge_until_answered(gateway, f"key-{n}", n % 8)
            with lock:
                answers[f"key-{n}"] = answer

    threads = [threading.Thread(target=clients) for _ in range(8)]
    for thread in threads:
        thread.start()
    chooser = random.Random(11)
    while charges.deaths + worker_deaths < kills:
        if worker_deaths * 3 < charges.deaths:
            try:
                gateway.kill_worker(chooser.choice(wait_until(gateway.workers)))
                worker_deaths += 1
            except ProcessLookupError:
                pass
        settle(0.02)
    enough.set()
    for thread in threads:
        thread.join(60)
        assert not thread.is_alive()
    by_key = charges_by_key()
    assert charges.deaths + worker_deaths >= kills and worker_deaths > kills // 10
    assert by_key.keys() == answers.keys()
    assert not {key: ids for key, ids in by_key.items() if "," in ids}, "charged more than once"
    for key, answer in answers.items():
        assert json.loads(answer.body) == {"id": int(by_key[key]), "amount": 10}
        again = request(gateway, "/charges", key, body=b'{"amount":10}')
        assert again.replayed and again.same_as(answer)
    assert len(charges_by_key()) == len(answers) and postgres().sql("SELECT count(*) FROM charges") == str(len(answers))


@pytest.mark.parametrize("step", [6, 1, 2, 3, 4, 5])  # Step 6 follows the commit.
def test_a_service_that_dies_charges_once(till, key, step):
    gateway, charges = till()
    answer = charge_until_answered(gateway, key, step)
    wait_until(lambda: charges.deaths == 1, what="the death to be noticed")
    assert charges_by_key() == {key: str(json.loads(answer.body)["id"])}


def test_a_service_that_records_after_its_commit_charges_twice(till, key):
    """What the stories above would see if it were done wrong."""
    gateway, charges = till("", "--mistake")
    charge_until_answered(gateway, key, 4)
    wait_until(lambda: charges.deaths == 1, what="the death to be noticed")
    assert charges_by_key()[key].count(",") == 1


@pytest.mark.parametrize("status", [429, 500])
def test_repeatable_work_runs_again_only_after_a_rollback(charging, service, key, status):
    gateway = charging("idempotency_repeatable on;")
    assert_recorded(gateway, service, f"/a?finish=201&status={status}", key)
    failing = f"/b?finish=201&end=rollback&status={status}"
    assert [request(gateway, failing, key + "b").status for _ in range(2)] == [status, status]
    assert code(request(gateway, failing, key + "b", body=b"[]")) == "key-reused"
    assert (service.count("/b"), service.charges(key + "b")) == (2, 0)


@pytest.mark.parametrize("rule, script, cause, error", [
    ("retry", "status=500&h=Idempotency-Outcome:unknown", "backend-said", None),
    ("retry", "status=500", "unfinished", "rolled back: status-500"),
    ("retry", "rst=1", "unfinished", "rolled back: reset"),
    ("reject", "status=500", "status-500", None),
])
def test_a_rollback_needs_no_operator_if_its_retry_would_run(guarded, key, rule, script, cause, error):
    gateway = guarded(f"{CLAIM} idempotency_in_doubt {rule};", LOCATION)
    assert request(gateway, f"/a?{script}", key).status >= 500
    listed = json.loads(idem("list", uri(gateway), "--state", "in_doubt", "--json"))
    assert (listed["cause"], listed.get("error")) == (cause, error)
    wait_until(lambda: metric(gateway, "idempotency_unfinished_requests_total", store="keys", zone="_") == (cause == "unfinished"))
    wait_until(lambda: metric(gateway, "idempotency_keys", store="keys", state="in_doubt") == 1, 60)
    assert any(name == "idempotency_doubt_expiry_seconds" for name, _ in samples(gateway)) == (cause != "unfinished")
    assert code(request(gateway, "/another", key)) == "key-reused"
