"""Stores, processes and threads: stalls, kills, outages, and the idem command."""
import json
import signal

import pytest

from harness.idem import idem
from harness.node import run_node
from harness.outcomes import describe
from harness.redis import Redis
from harness.wait import wait_until
from jobs import consume

pytestmark = pytest.mark.release

shared_stores = pytest.mark.parametrize("store", ["lmdb", "redis", "postgres"])
over_redis = pytest.mark.parametrize("store", ["redis"])


@pytest.fixture
def server():
    redis = Redis("--appendonly", "yes")
    yield redis
    redis.stop()


def test_the_memory_store_warns(start):
    service = start("memory:")
    wait_until(lambda: "belongs to one process" in service.said())


def test_a_stall_of_the_event_loop_is_no_outage(start, server):
    """A busy machine can exceed the short timeout by itself. A stall that counts as an outage exceeds both."""
    assert any(describe(start(f"unix:{server.socket}?timeout={ms - 100}ms").post(f"/a?stall={ms}", str(ms))) == "201" for ms in (1500, 15000))


@over_redis
def test_a_handler_that_blocks_keeps_its_key_even_with_retry(start, uri):
    """A busy machine can lose the short lease by itself. Without renewals, both are lost."""
    def keeps_key(lease):
        first, second = (start(uri, options={"lease": f"{lease}s", "inDoubt": "retry", "wait": f"{2 * lease}s"}) for _ in range(2))
        second.open()
        with first.send("/a?block=1", str(lease)) as client:
            wait_until(first.count)
            duplicate = describe(second.post("/a?block=1", str(lease)))
            first.open()
            return (duplicate, client.read().body, 0) == ("409 in-progress", second.post("/a?block=1", str(lease)).body, second.count())

    assert keeps_key(1) or keeps_key(15)


@over_redis
def test_two_clients_never_get_different_responses(start, uri, key):
    first, second = (start(uri, options={"lease": lease, "inDoubt": "retry"}) for lease in ("500ms", "60s"))
    with first.send("/a?gate=1", key) as client:
        wait_until(first.count)
        first.process.send_signal(signal.SIGSTOP)
        second.open()
        taken = second.post("/a?gate=1", key)
        first.open()
        first.process.send_signal(signal.SIGCONT)
        assert (describe(client.read()), json.loads(taken.body)["attempt"]) == ("409 in-progress", "2")
    assert "lease-lost" in first.warnings() and first.post("/a?gate=1", key).body == taken.body


@shared_stores
def test_the_workers_of_a_cluster_share_their_keys(start, uri, key):
    service = start(uri, workers=3)
    clients = [service.send("/a", f"{key}{number // 5}") for number in range(100)]
    answers = {(number // 5, answer.status, answer.body) for number, answer in enumerate(client.read() for client in clients)}
    for client in clients:
        client.close()
    assert len(answers) == service.count() == 20


def reload_during_a_request(service, key):
    """Returns the request's client, once PM2 has told its worker to stop."""
    client = service.send("/a?gate=1", key)
    wait_until(service.count)
    service.process.send_signal(signal.SIGHUP)
    wait_until(lambda: service.noted("ledger")[0] in service.noted("stopping"), 120)
    return client


@pytest.mark.parametrize("store", ["lmdb", "redis"])
def test_a_reload_by_pm2_lets_a_request_finish(start, uri, key):
    service = start(uri, program="under-pm2.js", workers=2, killTimeout=120_000)
    with reload_during_a_request(service, key) as client:
        service.open()
        first = client.read()
    wait_until(lambda: "reloaded\n" in service.said(), 120)
    retries = {(describe(retry), retry.body) for retry in (service.post("/a?gate=1", key) for _ in range(4))}
    assert (retries, service.count()) == ({("201 replayed", first.body)}, 1)


@over_redis
def test_a_request_that_outlasts_the_default_kill_timeout_of_pm2_is_in_doubt(start, uri, key):
    service = start(uri, program="under-pm2.js", workers=2, options={"lease": "500ms"})
    with reload_during_a_request(service, key):
        wait_until(lambda: "reloaded\n" in service.said(), 120)
    service.open()
    assert (describe(service.post("/a?gate=1", key)), service.count()) == ("409 outcome-unknown", 1)


@shared_stores
def test_an_operator_finds_and_resolves_the_key_of_a_killed_process(start, uri, key):
    service = start(uri, options={"lease": "500ms"})
    with service.send("/a?gate=1", key):
        wait_until(service.count)
        service.stop()
    service.start().open()
    assert describe(service.post("/a?gate=1", key)) == "409 outcome-unknown"
    found = json.loads(idem("list", "--store", uri, "--json", "--label", key))
    assert (found["cause"], found["label"]) == ("gateway-died", f"{key} POST /a")
    idem("resolve", "--store", uri, "--scope", "alice", "--retry", "--yes", key)
    assert describe(service.post("/a?gate=1", key)) == "201"


@over_redis
def test_a_graceful_stop_records_a_response_whose_client_has_left(start, uri, key):
    service = start(uri)
    with service.send("/a?gate=1", key):
        wait_until(service.count)
    service.process.terminate()
    service.open()
    assert service.process.wait(60) == 0
    assert describe(service.start().post("/a?gate=1", key)) == "201 replayed"


@shared_stores
def test_an_exit_records_what_is_answered_and_gives_up_the_rest(start, uri, key):
    service = start(uri, options={"wait": 0})
    with service.send("/a?gate=1", key + "2"):
        wait_until(service.count)
        with service.send("/a?do=exits", key):
            assert service.process.wait(60) == 0
    service.start()
    assert [describe(service.post("/a?do=exits", key)), describe(service.post("/a?gate=1", key + "2"))] == ["201 replayed", "409 outcome-unknown"]


def test_an_outage_refuses_new_requests_but_not_a_running_one(start, server, key):
    service = start(f"unix:{server.socket}?timeout=1s", routes={"/lax": {"storeError": "pass"}})
    for attempt in range(10):  # On a busy machine, even a healthy store can exceed that timeout.
        client = service.send("/a?gate=1", f"{key}{attempt}")
        wait_until(lambda: service.count() or len(service.noted("events")) > attempt)
        if service.count():
            break
        client.close()
    with client:
        server.kill()
        assert (describe(service.post("/a", "new")), service.count()) == ("503 store-unavailable", 1)
        assert describe(service.post("/lax", "lax")) == "201"
        service.open()
        assert client.read().status == 201
    assert service.warnings() == {"store", "not-recorded"}
    server.start()
    wait_until(lambda: service.post("/a", "new").status == 201)


def test_a_waiting_duplicate_does_not_pass_when_the_store_fails(server):
    assert consume(f"unix:{server.socket}?timeout=3s", """
      await new Promise((begin, fail) => job("k", () => new Promise(() => begin())).then(fail));
      const duplicate = job("k", () => "again", { storeError: "pass", wait: "1m" });
      while ((await idem.stats()).waiters === 0) await sleep(5);
      process.kill(Number(process.env.REDIS_PID), "SIGKILL");
      return Promise.all([duplicate, job("new", () => "passed", { storeError: "pass" })]);""",
                   REDIS_PID=str(server.info("process_id"))) == ["store-unavailable", "passed"]


def test_a_request_is_executed_with_its_body_if_its_client_leaves_during_the_claim(start, server, key):
    service = start(f"unix:{server.socket}?timeout=30s")
    assert service.post("/a", "first").status == 201
    server.freeze()
    service.send("/early", key, body=b"[7]").close()
    assert [service.post("/a", None).status for _ in range(2)] == [400, 400]  # So it has seen the client leave.
    server.thaw()
    retry = service.post("/early", key, body=b"[7]")
    assert (describe(retry), json.loads(retry.body)["body"]) == ("201 replayed", [7])


def test_a_store_without_room_for_a_body_keeps_the_status(start, key):
    service = start("memory:?size=1m", options={"maxResponse": "4m"})
    assert [describe(service.post("/a?len=2000000", key)) for _ in range(2)] == ["201", "409 response-not-kept"]


def test_a_record_is_kept_for_a_day_or_for_the_ttl_of_its_route(start, server):
    service = start(f"unix:{server.socket}?timeout=30s", routes={"/week": {"ttl": "7d"}})
    assert [service.post(path, path).status for path in ("/a", "/week")] == [201, 201]
    assert sorted(round(ms / 3_600_000) for _, value, ms in server.cells("") if b"alice" in value) == [24, 7 * 24]


def test_a_session_is_not_stored(start, server, key):
    start(f"unix:{server.socket}?timeout=30s").post("/a?h=Set-Cookie:sid=secret", key)
    assert [b"sid=secret" in value for _, value, _ in server.cells("") if b"alice" in value] == [False]


def test_a_route_can_replace_the_label(start, server, key):
    uri = f"unix:{server.socket}?timeout=30s"
    start(uri, routes={"/a": {"label": "(req) => req.method"}}).post("/a", key)
    assert json.loads(idem("list", "--store", uri, "--json"))["label"] == "POST"


def test_a_damaged_record_is_neither_sent_nor_executed_again(start, server, key):
    service = start(f"unix:{server.socket}?timeout=30s")
    body = service.post("/a", key).body
    name, = (name for name, value, _ in server.cells("") if body in value)
    server.cli("APPEND", name, "x")
    assert (describe(service.post("/a", key)), service.count(), service.warnings()) == ("409 outcome-unknown", 1, {"record-damaged"})


@pytest.mark.sweep
@over_redis
def test_memory_stays_flat_over_a_million_requests(uri):
    lines = run_node("--expose-gc", "million.js", STORE=uri, timeout=1800).splitlines()
    print(*lines, sep="\n")
    resident, heap = zip(*(map(float, line.split()) for line in lines))
    assert len(lines) == 10 and min(resident[-3:]) < max(resident[:3]) + 10 and heap[-1] < heap[1] + 2
