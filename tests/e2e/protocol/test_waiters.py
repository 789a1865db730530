"""How long duplicates wait, and how many."""
import contextlib
import select

import pytest

from harness.client import Http1, request
from harness.outcomes import problem
from harness.wait import wait_until


@pytest.fixture
def send():
    """Sends requests that the tally holds, one on each connection."""
    with contextlib.ExitStack() as stack:
        def some(gateway, keys):
            clients = [stack.enter_context(Http1(gateway.port)) for _ in keys]
            for client, key in zip(clients, keys):
                client.send("/a?gate=g", key)
            return clients
        yield some


def answered(clients):
    poll = select.poll()
    for client in clients:
        poll.register(client.socket, select.POLLIN)
    return len(poll.poll(0))


def test_a_duplicate_waits_for_a_slow_backend_by_default(guarded, tally, key):
    gateway = guarded()
    with Http1(gateway.port) as impatient:
        impatient.send("/a?sleep=2", key)
        wait_until(tally.count)
    assert request(gateway, "/a?sleep=2", key).replayed


@pytest.mark.parametrize("keys,duplicates,waiting,extra", [(1, 40, 16, ""), (5, 10, 32, ""), (1, 40, 25, "idempotency_waiters 25;")])
def test_sixteen_wait_for_a_key_and_a_quarter_of_the_connections_in_all(guarded, tally, send, keys, duplicates, waiting, extra):
    gateway = guarded(extra, workers=1, connections=128)
    names = [f"k{number}" for number in range(keys)]
    send(gateway, names)
    wait_until(lambda: tally.count() == keys)
    beyond = keys * duplicates - waiting

    # Those that leave make room for others.
    clients = send(gateway, names * duplicates)
    wait_until(lambda: answered(clients) >= beyond)
    for client in clients:
        client.close()
    gateway.results(len(clients))

    clients = send(gateway, names * duplicates)
    wait_until(lambda: answered(clients) >= beyond)
    assert request(gateway, "/other", "other").status == 200
    tally.open("g")
    answers = [client.read() for client in clients]
    assert sum(answer.replayed for answer in answers) == waiting
    assert [problem(answer) for answer in answers].count("in-progress") == beyond
    assert gateway.log().count("32 duplicates are waiting") == (waiting == 32)
