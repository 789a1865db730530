"""The steps of the runbook in docs/operate/troubleshooting.md and docs/operate/doubts.md, tried."""
import os
import pathlib
import re
import signal
import subprocess
import types

import pytest

from harness.client import Http1, request
from harness.clock import measure_minutes_ahead
from harness.gateway import ROOT, alive
from harness.idem import Store, idem
from harness.load import code
from harness.manual import find_recipe, find_section
from harness.ports import free_ports
from harness.stores import line_to, own_server, store_line
from harness.wait import wait_until
from harness.workers import recovers


@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_the_store_is_down(guarded, tally, key):
    server = own_server()
    try:
        gateway = guarded(http=line_to(server, timeout="5s"))
        first = request(gateway, "/a", key)
        server.kill()
        assert "problem" in idem("doctor", Store(gateway).uri, "--timeout", "500ms", code=3)
        wait_until(lambda: request(gateway, "/a", key + "-new").status == 503, what="it to be noticed")
        before = tally.count("/a")
        # without protection, and with it again
        guard = gateway.parts["server"]
        gateway.parts["server"] = guard.replace("idempotency keys;", "idempotency keys; idempotency_store_error pass;")
        assert gateway.reload() == "reloaded"
        for _ in range(2):
            answer = request(gateway, "/a", key + "-passed")
            assert answer.status == 200 and not answer.replayed
        assert tally.count("/a") == before + 2
        wait_until(lambda: sum(" 200 store_error " in line for line in gateway.results()) == 2, what="the log")
        gateway.parts["server"] = guard
        assert gateway.reload() == "reloaded"
        server.start()
        assert recovers(gateway, key, target="/a").same_as(first)
        assert request(gateway, "/a", key + "-passed").status == 200 and tally.count("/a") == before + 3
    finally:
        server.stop()


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_a_full_disk(guarded, tally, small_disk):
    gateway = guarded(http=f"idempotency_store keys lmdb:{small_disk}/keys?size=64m;", workers=1)
    first = request(gateway, "/a", "first")
    assert "free up disk space, or give the store a smaller size" in idem("doctor", Store(gateway).uri, code=None)
    n = 0
    with Http1(gateway.port) as client:
        while True:
            client.send(f"/a?keep=1&len=200000&n={n}", f"key-{n}")
            if client.read().status == 503:
                break
            n += 1
    assert re.search("no space left|No space left", gateway.log()) and n > 10
    assert request(gateway, "/a", "first").same_as(first)
    refused = tally.count("/a")
    assert request(gateway, "/a", "refused").status == 503 and tally.count("/a") == refused
    subprocess.run(["mount", "-o", "remount,size=128m", small_disk], check=True)  # room is made
    wait_until(lambda: request(gateway, "/a", "refused").status == 200, 10, "the store to work by itself")
    assert request(gateway, "/a", "refused").replayed and request(gateway, "/a", "first").same_as(first)
    assert "0 cannot be read" in Store(gateway)("verify")


def test_a_hot_key(guarded, tally):
    port, = free_ports(1)
    text = find_recipe("nginx", "hot-key")
    text = text.replace("9000", str(tally.port)).replace("listen 8082", f"listen 127.0.0.1:{port}")
    guarded(http="idempotency_store keys memory:; " + text, workers=1)
    limited = types.SimpleNamespace(port=port)
    answers = [request(limited, "/a", "hot") for _ in range(30)]
    assert {answer.status for answer in answers} == {200, 429} and tally.count("/a") == 1
    assert all(request(limited, f"/b?n={n}", f"cool-{n}").status == 200 for n in range(20))
    assert request(limited, "/a", "hot", headers=[("Authorization", "another")]).status == 200
    assert [request(limited, "/a", None).status for _ in range(10)] == [400] * 10
    # a duplicate of a running request is told at once
    with Http1(port) as client:
        client.send("/run?gate=hold", "running")
        wait_until(lambda: tally.count("/run") == 1)
        assert request(limited, "/run?gate=hold", "running").status == 409
        tally.open("hold")
        assert client.read().status == 200


@pytest.mark.durable_only
def test_a_hot_key_is_found_by_its_id(guarded, tmp_path):
    gateway = guarded(f"idempotency_label $uri; access_log {tmp_path}/nginx0/ids.log ids;",
                      http=store_line() + "log_format ids 'id=$idempotency_id';")
    for _ in range(7):
        request(gateway, "/hot", "hot")
    for n in range(3):
        request(gateway, "/cool", f"cool-{n}")
    command = re.search(r"\$ (grep .*)", find_section("A hot key")).group(1)
    wait_until(lambda: len(gateway.read("ids.log").splitlines()) == 10, what="the log")
    run = subprocess.run(command.replace("/var/log/nginx/api.log", gateway.path("ids.log")), shell=True, check=True,
                         capture_output=True, text=True)
    count, found = run.stdout.split()
    assert count == "7" and Store(gateway).get("--id", found.removeprefix("id="))["label"] == "/hot"


def test_a_clock_of_a_gateway_that_jumps(clock, guarded, tally, key, monkeypatch):
    line = store_line()  # whose server has the right time
    with monkeypatch.context() as own:
        for name, value in clock.environment.items():
            own.setenv(name, value)
        gateway = guarded("idempotency_wait 0; idempotency_lease 2s;", "location = /time { return 204; }", http=line,
                          main=" ".join(f"env {name};" for name in clock.environment))
    first = request(gateway, "/a", key)
    with Http1(gateway.port) as client:
        client.send("/b?gate=g", key + "-b")
        wait_until(lambda: tally.count("/b") == 1)
        for hours in (50, -50):
            clock.set(hours)
            wait_until(lambda: round(measure_minutes_ahead(gateway) / 60) == hours, what="the clock to be another one")
            assert request(gateway, "/a", key).same_as(first)
            assert code(request(gateway, "/b?gate=g", key + "-b")) == "in-progress"
        tally.open("g")
        answer = client.read()
    assert request(gateway, "/b?gate=g", key + "-b").same_as(answer) and tally.count() == 2


@pytest.mark.server_only
@pytest.mark.each_store("sweep")
def test_a_clock_of_a_server_that_jumps(guarded, tally, key, clock):
    server = own_server(environment=[f"{name}={value}" for name, value in clock.environment.items()])
    try:
        gateway = guarded("idempotency_wait 0; idempotency_ttl 5h;", http=line_to(server, timeout="5s"))
        first = request(gateway, "/a", key)
        clock.set(-3)
        assert request(gateway, "/a", key).same_as(first)
        assert request(gateway, "/b", key + "-b").status == 200
        with Http1(gateway.port) as client:
            client.send("/c?gate=g", key + "-c")
            wait_until(lambda: tally.count("/c") == 1)
            clock.set(1)  # longer than a lease: what is being executed is in doubt
            assert code(request(gateway, "/c?gate=g", key + "-c")) == "outcome-unknown"
            assert request(gateway, "/b", key + "-b").replayed and tally.count("/b") == 1
            tally.open("g")
            assert client.read().status == 200
        assert tally.count("/c") == 1
        clock.set(3)  # six hours since then: longer than the ttl
        assert request(gateway, "/b", key + "-b").status == 200 and tally.count("/b") == 2
        again = request(gateway, "/d", key + "-d")
        assert request(gateway, "/d", key + "-d").same_as(again)
    finally:
        server.stop()


def test_an_upgrade_is_taken_back(guarded, tally, key):
    gateway = guarded("idempotency_wait 0;")
    first = request(gateway, "/a", key)
    old = gateway.pid()
    os.kill(old, signal.SIGUSR2)
    new = wait_until(lambda: gateway.pid() != old and gateway.pid_was, what="the new version")
    wait_until(lambda: len(gateway.workers(new)) == 2, what="its workers")
    os.kill(old, signal.SIGWINCH)
    wait_until(lambda: set(gateway.workers(old)) == {new}, what="the old workers to end")
    by_new = request(gateway, "/b", key + "-b")
    assert request(gateway, "/a", key).same_as(first)
    with Http1(gateway.port) as flying:  # begins at the new one, which is taken back meanwhile
        flying.send("/c?gate=g", key + "-c")
        wait_until(lambda: tally.count("/c") == 1)
        its = gateway.workers(new)
        os.kill(old, signal.SIGHUP)
        wait_until(lambda: len(gateway.workers(old)) == 3, what="the old version to serve again")
        os.kill(new, signal.SIGQUIT)
        wait_until(lambda: all(f"{pid}#{pid}: gracefully shutting down" in gateway.log() for pid in its), what="its end")
        tally.open("g")
        answer = flying.read()
        assert answer.status == 200
    wait_until(lambda: not alive(new), 30, "the new version to end")
    wait_until(lambda: gateway.read("nginx.pid").strip() == str(old), what="the old version to have its name back")
    assert request(gateway, "/a", key).same_as(first) and request(gateway, "/b", key + "-b").same_as(by_new)
    assert request(gateway, "/c?gate=g", key + "-c").body == answer.body and tally.count() == 3
    assert not os.path.exists(gateway.path("nginx.pid.oldbin"))


def test_a_new_version_that_does_not_start_leaves_the_old_one_alone(guarded, key):
    """All of the recipe is run, though it says to stop."""
    gateway = guarded()
    first = request(gateway, "/a", key)
    old = gateway.pid()
    with open(gateway.path("nginx.conf"), "a", encoding="ascii") as conf:
        conf.write("nonsense;\n")
    gateway.allowed_alerts.append('unknown directive "nonsense"')
    recipe = find_recipe("sh", "roll-back")
    begin, *rest = recipe.replace("/run/", gateway.path("")).splitlines()
    subprocess.run(["bash", "-c", begin], check=True)
    wait_until(lambda: "exited with code 1" in gateway.log(), what="the new version to fail")
    wait_until(lambda: gateway.read("nginx.pid").strip() == str(old), what="the old version to have its name back")
    for line in rest:
        subprocess.run(["bash", "-c", line.replace("sleep 5", "true")], stderr=subprocess.DEVNULL, check=False)
    assert gateway.reload() == "reloaded" and gateway.pid() == old  # who was told to quit would have no more workers
    assert request(gateway, "/a", key).same_as(first)


def test_the_runbook_names_the_signals_that_were_tried():
    words = re.findall(r"\bkill -(\w+) +\"\$\(cat (\S+)\)\"", find_section("Roll back an upgrade"))
    assert words == [("USR2", "/run/nginx.pid"), ("WINCH", "/run/nginx.pid.oldbin"), ("QUIT", "/run/nginx.pid.oldbin"),
                     ("HUP", "/run/nginx.pid.oldbin"), ("QUIT", "/run/nginx.pid")]


def test_every_cause_is_explained_and_cures_name_real_options():
    header, advice = (pathlib.Path(ROOT, name).read_text("utf-8") for name in ("src/engine/doubt.h", "src/admin/causes.c"))
    causes = re.findall(r'#define (IDEM_CAUSE_\w+) "(.*?)"', header)
    assert causes and [word for name, word in causes if name not in advice] == []
    assert set(re.findall(r"--[a-z-]+", advice)) <= set(re.findall(r"--[a-z-]+", idem("serve", "--help")))
