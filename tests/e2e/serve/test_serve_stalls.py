"""idem serve is stopped or reloaded while it holds requests for an API that hangs."""
import contextlib
import os
import re
import signal
import subprocess
import types

import pytest

from harness.client import Http1, request
from harness.gateway import children, settle
from harness.outcomes import describe
from harness.ports import free_port
from harness.status import get
from harness.wait import wait_until

pytestmark = [pytest.mark.disk_only, pytest.mark.release]

# Like the probe, a payment hangs until the gate "stall" opens.
PAYMENT = "/charges?status=201&gate=stall"
KEYS = [f"order-{number}" for number in range(8)]
DOCKER_WAITS = 10


@pytest.fixture
def start(serve, tally):
    def start_gateway(*words):
        status = types.SimpleNamespace(port=free_port())
        served = serve("--probe=/health?gate=stall", f"--status=127.0.0.1:{status.port}", *words).ready()
        served.status = status
        return served

    yield start_gateway
    tally.open("stall")


def count_in_flight(served):
    return sum(map(int, re.findall(rb"^idempotency_requests_in_flight\S* (\d+)", get(served.status, "/metrics").body, re.M)))


@pytest.fixture
def pay():
    """Sends a payment for each key, and returns their clients once the gateway has the payments."""
    def send(served, keys, target=PAYMENT):
        before = count_in_flight(served)
        clients = [stack.enter_context(Http1(served.port, 60)) for _ in keys]
        for client, key in zip(clients, keys):
            client.send(target, key)
        wait_until(lambda: count_in_flight(served) == before + len(keys), what="the payments")
        return clients

    with contextlib.ExitStack() as stack:
        yield send


def stop_as_docker(served):
    served.process.terminate()
    try:
        served.process.wait(DOCKER_WAITS)
    except subprocess.TimeoutExpired:
        for pid in (served.process.pid, served.master, *children(served.master)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    served.process.wait()


def list_sent_keys(tally):
    return [payment.header("Idempotency-Key")[0].strip('"') for payment in tally.seen("/charges")]


def check_that_unsent_payments_can_be_retried(start, tally, keys):
    unsent = set(keys) - set(list_sent_keys(tally))
    tally.open("stall")
    successor = start("--set=wait=0")
    assert {describe(request(successor, PAYMENT, key)) for key in unsent} == {"201"}
    assert tally.count("/charges") == len(keys)


@pytest.mark.parametrize("words", [(), ("--shutdown-timeout=1s",)], ids=["by default", "with a short shutdown-timeout"])
def test_a_stop_during_a_stall_blocks_only_the_customers_whose_payments_were_sent(start, pay, tally, words):
    served = start(*words)
    pay(served, KEYS)
    wait_until(lambda: tally.count("/health") > 2, what="a probe to time out")
    stop_as_docker(served)
    check_that_unsent_payments_can_be_retried(start, tally, KEYS)


def test_a_duplicate_that_takes_over_a_refused_key_is_refused_too(start, pay, tally):
    served = start("--set=wait=50s")
    pay(served, KEYS * 4)
    stop_as_docker(served)
    check_that_unsent_payments_can_be_retried(start, tally, KEYS)


def test_a_stop_after_a_recovery_refuses_the_backlog(start, pay, tally):
    served = start("--set=wait=50s")
    for number in range(60):  # The last payments get their turn half of this time after the recovery.
        pay(served, [f"early-{number}"], "/charges?status=500&gate=stall")  # An error keeps the backlog from going early.
        settle(0.5)
    clients = pay(served, KEYS * 2)
    tally.open("stall")
    stop_as_docker(served)
    answers = {(answer.status, answer.get("Retry-After")) for answer in (client.read() for client in clients)}
    assert answers - {(201, None)} == {(503, "1")}
    assert "because the gateway is stopping" in served.said()
    successor = start("--set=wait=0")
    assert {request(successor, PAYMENT, key).status for key in KEYS} == {201}
    sent = list_sent_keys(tally)
    assert len(sent) == len(set(sent))


@pytest.mark.parametrize("number, words", [(signal.SIGHUP, ()), (signal.SIGTERM, ("--drain-delay=1h",))], ids=["reload", "drain"])
def test_payments_wait_for_a_busy_api_while_the_gateway_listens(start, pay, tally, number, words):
    served = start(*words)
    clients = pay(served, KEYS)
    served.process.send_signal(number)
    settle(DOCKER_WAITS + 2)
    tally.open("stall")
    assert {client.read().status for client in clients} == {201}


def test_a_worker_that_is_left_from_a_reload_refuses_its_payments_only_after_the_drain(start, pay, tally):
    served = start("--drain-delay=1h")
    pay(served, KEYS)
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "gracefully shutting down" in served.said(), what="the reload")
    served.process.terminate()
    settle(DOCKER_WAITS + 2)
    assert "because the gateway is stopping" not in served.said()
    stop_as_docker(served)  # A second signal ends the delay.
    check_that_unsent_payments_can_be_retried(start, tally, KEYS)


def test_a_stopping_gateway_sends_its_payments_if_the_api_recovers_in_time(start, pay, tally):
    served = start()
    clients = pay(served, KEYS)
    served.process.terminate()
    wait_until(lambda: tally.count("/health") > 2, what="a probe to time out")
    tally.open("stall")
    assert {client.read().status for client in clients} == {201} and served.process.wait(30) == 0


def test_an_upload_that_ends_late_in_a_stop_reaches_a_healthy_api(start, tally, key):
    tally.open("stall")
    served = start()
    with Http1(served.port) as client:
        client.send(PAYMENT, key, b"", length=2, headers=[("Expect", "100-continue")])
        assert client.socket.recv(100).startswith(b"HTTP/1.1 100 ")
        served.process.terminate()
        settle(DOCKER_WAITS)
        client.send_raw(b"{}")
        assert client.read().status == 201
