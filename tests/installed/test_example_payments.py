"""A payment service on libmicrohttpd that keeps a book, and so knows what it did before it was killed."""
import concurrent.futures
import itertools
import json
import subprocess
import threading

import pytest

from harness.client import Http1
from harness.ports import free_port
from harness.wait import wait_until


class Service:
    def __init__(self, program, directory):
        self.command = [program, str(free_port()), f"lmdb:{directory}/keys", f"{directory}/book"]
        self.port = int(self.command[1])
        self.process = None

    def start(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert self.process.stdout.readline() == f"port {self.port}\n"
        return self

    def kill(self):
        self.process.kill()
        self.process.communicate()

    def stop(self):
        self.process.terminate()
        said = self.process.communicate(timeout=40)[1].splitlines()
        expected = "so a new, empty one was made", "without a caller got scope-missing"
        assert self.process.returncode == 0 and [line for line in said if not any(text in line for text in expected)] == []

    def pay(self, key, amount=10, api_key="key-a"):
        with Http1(self.port) as client:
            client.send("/payments", key, json.dumps({"amount": amount}).encode(), headers=[("X-Api-Key", api_key)])
            return client.read()

    def balance(self, api_key="key-a"):
        with Http1(self.port) as client:
            client.send("/balance", body=None, method="GET", headers=[("X-Api-Key", api_key)])
            return json.loads(client.read().body)["balance"]


@pytest.fixture
def service(example, tmp_path):
    started = Service(example("payments"), tmp_path).start()
    yield started
    started.stop()


def test_it_pays_once(service):
    first = service.pay("k")
    assert first.status == 201 and json.loads(first.body) == {"payment": 1, "amount": 10}
    again = service.pay("k")
    assert again.replayed and again.same_as(first) and service.balance() == 999990
    assert json.loads(service.pay("k", 11).body)["code"] == "key-reused"
    assert service.pay("k", api_key="key-b").status == 201 and service.balance("key-b") == 999990
    assert json.loads(service.pay("k", api_key="nobody").body)["code"] == "scope-missing"
    assert service.pay("k-2", 5000000).status == 402 and service.pay("k-2", 5000000).replayed
    assert service.pay("k-3", 0).status == 400
    assert service.balance() == 999990


def pay_until_answered(service, key):
    """As a client does. What somebody is at, or was, is known soon; that nobody knows is no answer here."""
    while True:
        try:
            answer = service.pay(key, 1)
        except (OSError, EOFError):
            continue
        if answer.status == 201:
            return json.loads(answer.body)["payment"]
        assert answer.status == 409 and json.loads(answer.body)["code"] == "in-progress", answer.body


@pytest.mark.release
def test_killed_again_and_again_it_pays_each_key_once(service):
    payments, numbers, enough = {}, itertools.count(), threading.Event()

    def clients():
        while not enough.is_set():
            key = f"k-{next(numbers)}"
            payments[key] = pay_until_answered(service, key)

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        asking = [pool.submit(clients) for _ in range(8)]
        try:
            for _ in range(20):
                wait_until(lambda before=len(payments): len(payments) > before or any(one.done() for one in asking),
                           what="a payment")
                service.kill()
                service.start()
        finally:
            enough.set()
        assert not [one.exception(60) for one in asking if one.exception(60)]
    assert sorted(payments.values()) == list(range(1, len(payments) + 1))
    assert service.balance() == 1000000 - len(payments)
