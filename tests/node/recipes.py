"""Runs a service that was made from one of the manual's recipes, and checks what each recipe promises."""
import contextlib
import os
import socket
import subprocess
import types
import uuid

from harness.client import Http1, request
from harness.outcomes import describe
from harness.ports import free_port
from harness.wait import wait_until

JSON = ("Content-Type", "application/json")
ALICE = ("Authorization", "Bearer alice")
# What a recipe leaves to its reader. While the file "hold" exists, work() does not end.
STAND_INS = """
const findUser = (credential = "") => (credential ? { id: 7 } : undefined);
async function work() {
  const fs = await import("node:fs");
  fs.appendFileSync("ledger", "ran\\n");
  while (fs.existsSync("hold")) await new Promise((resolve) => setTimeout(resolve, 10));
  return { id: Math.random() };
}
"""


def replace(text, old, new):
    assert old in text, text
    return text.replace(old, new)


def make_environment(port, **more):
    kept = {name: value for name, value in os.environ.items() if name not in ("IDEM_STORE_URI", "NODE_ENV")}
    return {**kept, "PORT": str(port), "HOSTNAME": "127.0.0.1", "NEXT_TELEMETRY_DISABLED": "1", **more}


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def serve(home, command, **variables):
    port = free_port()
    environment = make_environment(port, IDEM_STORE_URI="lmdb:keys?size=32m&timeout=10s") | variables
    with subprocess.Popen(command, cwd=home, env=environment) as process:
        try:
            wait_until(lambda: is_listening(port) or process.poll() is not None, 120)
            assert process.poll() is None
            yield types.SimpleNamespace(port=port, home=home, process=process)
        finally:
            process.kill()


def check_start_without_store(home, command):
    done = subprocess.run(command, cwd=home, env=make_environment(free_port()), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=60, check=False)
    assert done.returncode != 0 and "IDEM_STORE_URI is not set" in done.stdout and "redis://" in done.stdout, done.stdout


def check_guests(service, path):
    """On a route with double-submit, each caller sends the same order twice. A guest needs a key."""
    def click_twice(*headers, key=None):
        return [request(service, path, key, headers=[JSON, *headers]) for _ in range(2)]

    guests = [("Cookie", f"session={uuid.uuid4()}") for _ in range(2)]
    guarded = [click_twice(ALICE), *(click_twice(guest, key="order-1") for guest in guests)]
    assert [list(map(describe, clicks)) for clicks in guarded] == [["201", "201 replayed"]] * 3
    unguarded = [click_twice(guests[0]), click_twice()]
    assert [list(map(describe, clicks)) for clicks in unguarded] == [["201", "201"]] * 2
    assert len({click.body for clicks in guarded + unguarded for click in clicks}) == 7


def check_stop(home, command, client_leaves, while_stopping=lambda: None):
    """SIGTERM comes during a request, and the next process gets its retry."""
    key = str(uuid.uuid4())
    (home / "ledger").write_text("")
    (home / "hold").touch()
    with serve(home, command) as old, Http1(old.port, 60) as client:
        client.send("/charges", key, headers=[JSON, ALICE])
        wait_until((home / "ledger").read_text, 60)
        if client_leaves:
            client.close()
        old.process.terminate()
        wait_until(lambda: not is_listening(old.port), 60)
        while_stopping()
        (home / "hold").unlink()
        assert client_leaves or client.read().status == 201
        client.close()
        old.process.wait(60)
    with serve(home, command) as new:
        assert describe(request(new, "/charges", key, headers=[JSON, ALICE])) == "201 replayed"
