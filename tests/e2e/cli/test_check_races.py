"""idem check finds races that last one round trip to a store."""
import contextlib
import os
import shutil
import socket
import struct
import subprocess

import pytest

from harness.check import ALICE, CHARGE, Report, check, shop
from harness.gateway import ROOT
from harness.ports import free_port
from harness.redis import Redis
from harness.shop import Handler
from harness.wait import wait_until

assert shop


@pytest.mark.parametrize("body", [CHARGE, ()], ids=["body", "no body"])
def test_the_server_gets_time_before_the_racers_are_complete(shop, body):
    class Timed(Handler):
        def send_response(self, *status):
            """The kernel's times of the handshake and of the last byte, which a late thread cannot shorten."""
            info = self.connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 56)
            last_data_sent, _, last_data_received = struct.unpack_from("III", info, 44)
            self.held_ms = last_data_sent - last_data_received
            super().send_response(*status)

    api = shop(work=0)
    api.RequestHandlerClass = Timed
    key, = (rule["key"] for rule in check(api, *ALICE, *body, counted=False).json["rules"] if rule["rule"] == "race")
    held = [request.held_ms for request in api.requests if api.key_of(request) == key]
    # 20 ms to accept and 50 ms to read, less a tick of the kernel's clock.
    assert len(held) == 5 and min(held) >= (60 if body else 10)


@pytest.fixture
def express(tmp_path):
    """Starts the benchmark's API with a library, over Redis."""
    shutil.copytree(os.path.join(ROOT, "bench", "alternatives"), tmp_path, dirs_exist_ok=True)
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=tmp_path, check=True)
    ledger, port, redis = tmp_path / "ledger", free_port(), Redis()
    ledger.touch()

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    def start(library):
        command = ["node", tmp_path / "app.js", library, str(port), redis.socket, ledger, "60000"]
        stack.callback(stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL)).kill)
        wait_until(listens, 120, library)
        return lambda *words: Report(f"http://127.0.0.1:{port}/charges", "-H", "X-Work-Ms: 1", *words, count=f"wc -l < {ledger}")

    with contextlib.ExitStack() as stack:
        stack.callback(redis.stop)
        yield start


@pytest.mark.sweep
@pytest.mark.parametrize("library,body,allowed", [
    ("express-idempotency", CHARGE, {38, 39, 40}),  # GET, then SET
    ("express-idempotency", (), {38, 39, 40}),
    ("@node-idempotency/core", CHARGE, {0}),  # SET NX
], ids=["racy", "racy without a body", "atomic"])
def test_a_real_race_is_found_in_19_of_20_runs(express, library, body, allowed):
    checked = express(library)
    found = sum("race" in checked(*body).failed for _ in range(40))
    print(f"{library}: the rule failed in {found} of 40 runs")
    assert found in allowed
