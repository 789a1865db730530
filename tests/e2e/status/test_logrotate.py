"""Logs that are rotated as packaging/ has it: nginx opens them anew, and no line is lost."""
import gzip
import os
import subprocess
import threading

import pytest

from harness.client import Http1, request
from harness.gateway import ROOT, open_files
from harness.served import Served
from harness.wait import wait_until

pytestmark = pytest.mark.release

SHIPPED = os.path.join(ROOT, "packaging", "idem.logrotate")


def logrotate(*words):
    run = subprocess.run(["/usr/sbin/logrotate", *words], capture_output=True, text=True, check=False, timeout=60)
    assert run.returncode == 0 and "error:" not in run.stderr, run.stderr
    return run.stderr


@pytest.fixture
def shipped(tmp_path):
    """The rules of packaging/, for a gateway elsewhere; the file must be its owner's alone."""

    def write(directory):
        with open(SHIPPED, encoding="ascii") as file:
            text = file.read()
        for ours, here in (("/var/log/idem/", f"{directory}/logs/"), ("/run/nginx.pid", f"{directory}/nginx.pid")):
            assert ours in text
            text = text.replace(ours, here)
        path = tmp_path / "idem.logrotate"
        path.write_text(text, encoding="ascii")
        path.chmod(0o600)
        return str(path)

    return write


def test_what_is_shipped_is_understood(tmp_path):
    copy = tmp_path / "copy"
    with open(SHIPPED, encoding="ascii") as file:
        copy.write_text(file.read(), encoding="ascii")
    copy.chmod(0o600)
    told = " ".join(logrotate("-dv", str(copy)).split())
    # Debian 13's says that in between.
    told = told.replace("empty log files are not rotated, ", "", 1)
    assert "rotating pattern: /var/log/idem/*.log after 1 days (14 rotations)" in told


def test_no_line_is_lost_and_new_ones_are_in_the_new_file(nginx, tally, shipped, tmp_path):
    logs = tmp_path / "nginx0" / "logs"
    gateway = nginx(f"""location / {{
        idempotency keys;
        access_log {logs}/plain.log numbers;
        access_log {logs}/buffered.log numbers buffer=4k flush=1m;
        proxy_pass http://127.0.0.1:{tally.port};
    }}""", http="idempotency_store keys memory:; log_format numbers '$arg_n $idempotency_result';", run=False)
    logs.mkdir(mode=0o755)
    gateway.start()
    rules, over, sent = shipped(gateway.dir), threading.Event(), []

    def load(client):
        n = 0
        with Http1(gateway.port) as connection:
            while not over.is_set():
                n += 1
                connection.send(f"/a?n={client}-{n}&keep=1", f"{client}-{n}")
                assert connection.read().status == 200
                sent.append(f"{client}-{n}")

    threads = [threading.Thread(target=load, args=(client,)) for client in range(3)]
    for thread in threads:
        thread.start()
    inodes = [(logs / "plain.log").stat().st_ino]
    try:
        for _ in range(4):
            before = len(sent)
            wait_until(lambda: len(sent) > before + 50, what="more requests")
            logrotate("-f", "-s", str(tmp_path / "state"), rules)
            inodes.append((logs / "plain.log").stat().st_ino)
            wait_until(lambda: opened(gateway, logs / "plain.log"), what="each worker to open the new file")
    finally:
        over.set()
        for thread in threads:
            thread.join()
    assert request(gateway, "/a?n=last", "last").status == 200
    gateway.stop(quick=False)
    # The number of one that was compressed may be had again, but not by the next.
    assert len(sent) > 200 and all(one != next_one for one, next_one in zip(inodes, inodes[1:]))
    for log in ("plain", "buffered"):
        lines = "".join(read(path) for path in logs.iterdir() if path.name.startswith(log)).splitlines()
        assert sorted(lines) == sorted(f"{number} executed" for number in [*sent, "last"])
        assert "last executed" in read(logs / f"{log}.log")
    assert len(list(logs.glob("plain.log.*"))) == 4 and len(list(logs.glob("plain.log.*.gz"))) == 3  # not the newest


def test_idem_serve_follows_its_log_without_a_signal(tally, shipped, tmp_path):
    (logs := tmp_path / "logs").mkdir(mode=0o755)
    sent = []

    def is_logged_in_the_new_file():
        sent.append(request(served, "/a", f"key-{len(sent)}").status)
        return read(logs / "idem.log")

    with Served(tmp_path, "--log-file", str(logs / "idem.log"), upstream=f"http://127.0.0.1:{tally.port}") as served:
        wait_until(is_logged_in_the_new_file)
        logrotate("-f", "-s", str(tmp_path / "state"), shipped(tmp_path))
        wait_until(is_logged_in_the_new_file)
    assert [len(read(path).splitlines()) > 0 for path in logs.iterdir()] == [True, True]
    assert sum(len(read(path).splitlines()) for path in logs.iterdir()) == len(sent)


def opened(gateway, path):
    """Does every worker have the file open that is there now? The link follows one that was renamed."""
    return all(os.path.realpath(path) in open_files(pid).values() for pid in gateway.workers())


def read(path):
    with (gzip.open if path.suffix == ".gz" else open)(path, "rt", encoding="ascii") as file:
        return file.read()
