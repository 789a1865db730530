"""Several gateways, each as on a machine of its own, over one store on a server."""
import time

import pytest

from harness.client import Http1, request
from harness.gateway import stopped_timers
from harness.clock import measure_minutes_ahead
from harness.load import code
from harness.outcomes import insist
from harness.status import LOCATION, wait_for_waiters
from harness.stores import store_line
from harness.threads import start_threads
from harness.wait import wait_until

pytestmark = pytest.mark.server_only

HOW_MANY = pytest.mark.parametrize("count", [2, 4])


@pytest.fixture
def many(guarded, tmp_path):
    def start(count, extra="", **more):
        line = store_line(directory=str(tmp_path))
        return [guarded(extra, LOCATION, http=line, **more) for _ in range(count)]

    return start


def executing(gateway, tally, key):
    """A client whose request is with the backend until gate "g" is opened."""
    client = Http1(gateway.port)
    before = tally.count("/a")
    client.send("/a?gate=g", key)
    wait_until(lambda: tally.count("/a") > before, what="the execution to begin")
    return client


@HOW_MANY
def test_200_clients_spread_over_gateways_with_one_key_are_one_execution_and_one_answer(many, tally, key, count):
    gateways = many(count, "idempotency_wait 30s;")
    answers = []

    def ask(n):
        answers.append(insist(gateways[n % count], "/a?sleep=0.2", key))

    start_threads([lambda n=n: ask(n) for n in range(200)])()
    assert tally.count("/a") == 1 and len(answers) == 200
    assert {(a.status, a.body) for a in answers} == {(200, answers[0].body)}
    assert sum(not a.replayed for a in answers) == 1


@HOW_MANY
def test_keys_that_all_gateways_are_asked_for_at_once_are_executed_once_each(many, tally, key, count):
    gateways = many(count, "idempotency_wait 30s;")
    answers = {n: [] for n in range(50)}

    def ask(gateway):
        with Http1(gateway.port) as client:
            for n in answers:
                client.send(f"/a?len={n * 100}", f"{key}-{n}")
                answers[n].append(client.read())

    start_threads([lambda g=g: ask(g) for g in gateways * 4])()
    assert tally.count("/a") == len(answers)
    for of_one in answers.values():
        assert len(of_one) == 4 * count and all(a.same_as(of_one[0]) for a in of_one)


def test_waiters_at_all_other_gateways_are_woken(many, tally, key):
    gateways = many(4, "idempotency_wait 30s;", stops_timers=True)
    answers = []
    client = executing(gateways[0], tally, key)
    join = start_threads([lambda g=g: answers.append(request(g, "/a?gate=g", key)) for g in gateways * 10])
    for gateway in gateways:
        wait_for_waiters(gateway, 10)
    assert not answers
    with stopped_timers(*gateways):
        tally.open("g")
        assert client.read().status == 200
        client.close()
        join()
    assert len(answers) == 40 and all(answer.replayed for answer in answers) and tally.count("/a") == 1


@HOW_MANY
def test_what_a_killed_gateway_was_executing_is_in_progress_for_its_lease_and_then_unknown(many, tally, key, count):
    first, *others = many(count, "idempotency_lease 2s; idempotency_wait 0;")
    client = executing(first, tally, key)
    first.kill()
    killed = time.monotonic()
    client.close()
    for gateway in others:
        assert code(request(gateway, "/a?gate=g", key)) == "in-progress"
    for gateway in others:
        wait_until(lambda: code(request(gateway, "/a?gate=g", key)) == "outcome-unknown", 10)
    # it was renewed a third of the lease ago, or less
    assert time.monotonic() - killed > 2 * 2 / 3 - 0.2
    tally.open("g")
    first.start()
    for gateway in (first, *others):
        assert code(request(gateway, "/a?gate=g", key)) == "outcome-unknown"
    assert tally.count("/a") == 1


def test_a_duplicate_that_waits_when_the_executing_gateway_is_killed_learns_that_nobody_knows(many, tally, key):
    one, other = many(2, "idempotency_lease 1s; idempotency_wait 30s;")
    client, answers = executing(one, tally, key), []
    join = start_threads([lambda: answers.append(request(other, "/a?gate=g", key))] * 5)
    wait_for_waiters(other, 5)
    one.kill()
    client.close()
    join()
    assert [code(answer) for answer in answers] == ["outcome-unknown"] * 5 and tally.count("/a") == 1


def test_under_retry_another_gateway_executes_what_a_killed_one_left(many, tally, key):
    one, other = many(2, "idempotency_lease 1s; idempotency_wait 30s; idempotency_in_doubt retry;")
    client = executing(one, tally, key)
    one.kill()
    client.close()
    tally.open("g")
    again = request(other, "/a?gate=g", key)
    assert again.status == 200 and not again.replayed
    one.start()
    assert request(one, "/a?gate=g", key).same_as(again)
    assert [r.header("Idempotency-Attempt") for r in tally.seen("/a")] == [["1"], ["2"]]


# Clocks


@pytest.mark.parametrize("minutes", [10, -10])
def test_the_clock_of_a_gateway_may_be_wrong(clock, guarded, tally, tmp_path, key, monkeypatch, minutes):
    line = store_line(directory=str(tmp_path))
    own = "location = /time { return 204; }"
    right = guarded("idempotency_wait 0; idempotency_lease 30s;", own, http=line)
    clock.set(minutes=minutes)
    for name, value in clock.environment.items():
        monkeypatch.setenv(name, value)
    wrong = guarded("idempotency_wait 0; idempotency_lease 30s;", own, http=line,
                    main="env LD_PRELOAD; env IDEM_CLOCK;")
    assert (measure_minutes_ahead(right), measure_minutes_ahead(wrong)) == (0, minutes)
    ways = [(right, wrong, key + "-a"), (wrong, right, key + "-b")]
    clients = [executing(one, tally, name) for one, _, name in ways]
    for _, other, name in ways:
        refused = request(other, "/a?gate=g", name)
        assert code(refused) == "in-progress" and 1 <= int(refused.get("Retry-After")) <= 30
    tally.open("g")
    for client, (_, other, name) in zip(clients, ways):
        first = client.read()
        client.close()
        assert first.status == 200
        again = request(other, "/a?gate=g", name)
        assert again.replayed and again.same_as(first)
    assert tally.count("/a") == 2


# Connections

def test_slow_executions_hold_no_connection_to_the_store(many, tally, key):
    gateways = many(2, "idempotency_wait 0;")
    clients = [Http1(gateways[n % 2].port) for n in range(100)]
    for n, client in enumerate(clients):
        client.send("/a?gate=slow", f"{key}-{n}")
    wait_until(lambda: tally.count("/a") == len(clients), what="all executions to begin")
    for gateway in gateways:
        assert request(gateway, "/b", f"{key}-{gateway.port}").status == 200
    tally.open("slow")
    assert {client.read().status for client in clients} == {200}
    for client in clients:
        client.close()
