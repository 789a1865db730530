"""The adapter with handlers that suspend, clients that leave and logins that refuse: in each polling mode of several versions."""
import concurrent.futures
import contextlib
import itertools
import pathlib
import signal
import subprocess
import threading

import pytest

from harness.client import Http1, request
from harness.embedded import Service
from harness.gateway import BUILD, ROOT
from harness.outcomes import describe
from harness.wait import wait_until

EPOLL = "single", "pool"
OTHERS = "poll", "select", "external-select", "external-epoll"
NEWER = "1.0.1", "1.0.2", "1.0.5", "newest"
ROUTES = "POST /a required=off", "POST /hooks contract=stripe-webhooks", "POST /plain off"
PLACES = "head", "body", "end", "worker"
DROPPED = "dropped a request"


def matrix(*modes):
    return pytest.mark.parametrize("version, mode", [
        pytest.param(version, mode, marks=[pytest.mark.release] * (version in NEWER))
        for version, mode in itertools.product(("installed", *NEWER), modes)])


@contextlib.contextmanager
def other_traffic(service):
    """With select(2), some versions leave a request unanswered until another one comes. The adapter warns of that."""
    def connect():
        while not has_ended.wait(0.05):
            Http1(service.port).close()

    has_ended = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        connecting = pool.submit(connect)
        try:
            yield
        finally:
            has_ended.set()
        connecting.result()


def find_number(version):
    if version != "installed":
        return version
    return subprocess.check_output(["pkg-config", "--modversion", "libmicrohttpd"], text=True).strip()


@pytest.fixture
def serve(tmp_path, monkeypatch, version, mode):
    def start(**settings):
        service = Service(tmp_path, mode, "memory:", ROUTES, wait_ms=10000, **settings)
        with monkeypatch.context() as patch:
            if version in NEWER:
                directory = pathlib.Path(BUILD, f"servers/libmicrohttpd-{version}")
                subprocess.run([f"{ROOT}/scripts/server", directory.name, directory], check=True)
                patch.setenv("LD_PRELOAD", str((directory / "lib/libmicrohttpd.so").resolve(strict=True)))
            services.callback(service.start().stop)
        if "select" in mode and find_number(version) in ("1.0.1", "1.0.2"):
            services.enter_context(other_traffic(service))
        return service

    with contextlib.ExitStack() as services:
        yield start


@contextlib.contextmanager
def stalled(service):
    service.process.send_signal(signal.SIGSTOP)
    try:
        threads = pathlib.Path(f"/proc/{service.process.pid}/task")
        wait_until(lambda: all(") T " in path.read_text("ascii") for path in threads.glob("*/stat")))
        yield
    finally:
        service.process.send_signal(signal.SIGCONT)


def deliver_and_hang_up(service, path):
    with stalled(service):
        for number in range(10):
            with Http1(service.port) as sender:
                sender.send(path, body=b'{"id":"%d"}' % number)


@matrix(*EPOLL, *OTHERS)
def test_a_handler_that_suspends_runs_once_and_is_replayed(serve):
    service = serve()
    with Http1(service.port) as client:
        def post(target, key):
            client.send(target, key, body=b"order")
            return client.read()

        for place in PLACES:
            first, retry = (post(f"/a?suspend={place}&piece=2", place) for _ in range(2))
            assert (describe(first), describe(retry), retry.body) == ("201", "201 replayed", first.body)
            assert first.body.endswith(b"order")
            for path in "/a", "/hooks", "/plain":  # each passes unguarded in another way
                assert post(f"{path}?suspend={place}", None).body.endswith(b"order")
    assert service.count() == 4 * len(PLACES)


@matrix(*EPOLL, *OTHERS)
def test_work_whose_client_leaves_during_the_suspension_never_runs_again(serve, mode):
    for place, leave in itertools.product(("end", "worker"), (Http1.close, Http1.reset)):
        service, target = serve(), f"/a?suspend={place}&gate=1"
        client = Http1(service.port)
        client.send(target, "k")
        wait_until(lambda: service.get("/suspensions") == b"1")
        leave(client)
        service.open()
        allowed = ["201 replayed"] if mode in EPOLL or place == "worker" else ["201 replayed", "409 outcome-unknown"]
        assert describe(request(service, target, "k")) in allowed, (place, leave)
        assert service.get("/suspensions") == b"1"


@matrix("single", "poll")
def test_a_worker_that_answers_past_the_adapter_is_reported(serve):
    service = serve()
    assert [describe(request(service, "/a?suspend=worker&direct=1", "k")) for _ in range(2)] == ["201", "409 outcome-unknown"]
    wait_until(lambda: service.said().count("answer with idem_mhd_queue()") == 1, what="the report")


@matrix("single")
def test_ask_can_suspend_too(serve):
    service = serve(ask="done")
    assert [describe(request(service, "/a?status=504&suspend=ask", "k")) for _ in range(2)] == ["504", "201 replayed"]


@matrix(*EPOLL, "threads")
def test_webhooks_whose_sender_hangs_up_during_a_stall_are_handled_as_without_idem(serve):
    for path in "/plain", "/hooks":
        service = serve()
        deliver_and_hang_up(service, path)
        wait_until(lambda: service.count() == 10, what=f"ten executions of {path}")


@matrix(*OTHERS)
def test_in_other_modes_a_dropped_webhook_is_reported_and_its_next_delivery_runs(serve):
    service = serve()
    deliver_and_hang_up(service, "/hooks")
    wait_until(lambda: service.count() == 10 or DROPPED in service.said())
    assert {request(service, "/hooks", body=b'{"id":"%d"}' % number).status for number in range(10)} == {201}
    assert service.count() == 10


@matrix(*EPOLL, *OTHERS, "threads")
def test_clients_that_reset_neither_block_nor_repeat_a_key(serve):
    service, keys = serve(), [f"k-{number}" for number in range(100)]
    for key, leave in itertools.product(keys, (Http1.reset, Http1.close)):
        client = Http1(service.port)
        client.send("/a", key)
        leave(client)
    assert {request(service, "/a", key).status for key in keys} == {201}
    assert service.count() == len(keys)


@matrix(*EPOLL, *OTHERS, "threads")
def test_the_scope_can_answer_an_expired_token_with_401(serve):
    service = serve(account=1)
    for expects in [], [("Expect", "100-continue")]:
        with Http1(service.port) as client:
            client.send("/a", "k", body=b"" if expects else b"{}", length=2, headers=[("X-Account", "expired"), *expects])
            assert client.read_head()[0] == 401
    assert describe(request(service, "/a", "k", headers=[("X-Account", "alice")])) == "201"
    assert service.count() == 1
