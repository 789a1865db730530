"""One SQLite store under Python, Node and Go, and under servers that fork. The quick tests have its other rules."""

import collections
import concurrent.futures
import contextlib
import fcntl
import functools
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import uuid

import pytest

from harness.client import Http1
from harness.gateway import BUILD, ROOT
from harness.go_service import GO
from harness.node import NodeService, find_modules
from harness.ports import free_port
from harness.python_package import find_bare_python, find_package, find_uwsgi
from harness.repeats import check_log
from harness.wait import wait_until

pytestmark = [pytest.mark.release, pytest.mark.parametrize("store", ["sqlite"])]

PROGRAMS = pathlib.Path(ROOT, "tests/packages/sqlite")
LANGUAGES = ["python", "node", "go"]
languages = pytest.mark.parametrize("language", LANGUAGES)


@functools.cache
def prepare(language):
    """Returns the command and the environment of the program that go/testdata/sqlite/main.go describes."""
    if language == "python":
        return [find_bare_python(), PROGRAMS / "ship.py"], {"PYTHONPATH": find_package()}
    if language == "node":
        return ["node", PROGRAMS / "ship.js"], find_modules()
    program = pathlib.Path(BUILD, "ship-on-sqlite").resolve()
    subprocess.run([f"{ROOT}/go/pack.py", "--in-place"], check=True)
    subprocess.run([GO, "build", "-buildvcs=false", "-o", program], cwd=f"{ROOT}/go/testdata/sqlite", env={**os.environ, "GOWORK": "off"}, check=True)
    return [program], {}


class Worker(subprocess.Popen):
    def __init__(self, language, uri, wrapper=(), expected_warnings=()):
        command, environment = prepare(language)
        self.log, self.expected_warnings = tempfile.TemporaryFile("a+", errors="replace"), expected_warnings
        super().__init__([*wrapper, *command, uri], env={**os.environ, **environment, "IDEM_CENSUS": "off"},
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, text=True)

    def __exit__(self, *failure):
        super().__exit__(*failure)
        with self.log:
            self.log.seek(0)
            said = self.log.read()
        sys.stderr.write(said)
        check_log(said, self.expected_warnings)

    def send(self, keys):
        print(*keys, sep="\n", file=self.stdin, flush=True)

    def ship(self, keys):
        """Returns the words of each line up to the last answer."""
        self.send(keys)
        lines = []
        while sum(event != "ran" for event, _, _ in lines) < len(keys):
            lines.append(self.stdout.readline().split())
        return lines

    def list_events(self, *keys):
        return [event for event, _, _ in self.ship(keys)]


@pytest.mark.parametrize("rounds", [2, 67])
def test_three_languages_share_a_file_through_kills(uri, tmp_path, rounds):
    """In each round, three workers race for the same keys, and each is killed after some of its lines."""
    chance, lines, batches = random.Random(os.environ.get("IDEM_TEST_SEED", "1")), [], []

    def race(worker, keys, count):
        worker.send(keys[:4])
        said = []
        for key in keys[4:count]:
            worker.send([key])
            said.append(worker.stdout.readline())
        worker.kill()
        return [line.split() for line in said + worker.stdout.readlines()]

    for number in range(rounds):
        batches.append(keys := [f"{number}-{each}" for each in range(60)])
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
            workers = [stack.enter_context(Worker(language, uri)) for language in LANGUAGES]
            for worker in workers:
                lines += worker.ship(["started"])
            for raced in [pool.submit(race, worker, chance.sample(keys, 60), chance.randint(5, 60)) for worker in workers]:
                lines += raced.result()

    def list_keys(state):
        command = [find_bare_python(), "-m", "idem_middleware", "list", "--store", uri, "--state", state, "--json"]
        return {json.loads(line)["label"].split()[0] for line in subprocess.check_output(command, env=prepare("python")[1]).splitlines()}

    wait_until(lambda: not list_keys("running"), 60)
    with Worker("go", uri) as worker:
        retries = [line for keys in [["started"], *batches] for line in worker.ship(keys)]
    last = {key: result for _, key, result in retries}
    assert set(collections.Counter(key for event, key, _ in lines + retries if event == "ran").values()) == {1}
    assert [key for event, key, result in lines if event == "got" and last[key] != result] == []
    assert {key: code for event, key, code in retries if event == "refused"} == dict.fromkeys(list_keys("in_doubt"), "outcome-unknown")
    with contextlib.closing(sqlite3.connect(tmp_path / "keys/idem.sqlite3")) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    print(f"{3 * rounds} kills, {len(last)} keys, {[*last.values()].count('outcome-unknown')} in doubt")


@languages
def test_a_lock_wal_and_a_deleted_file_need_no_restart(uri, tmp_path, language, capfd):
    """Each driver words SQLite's errors in its own way."""
    file = tmp_path / "keys/idem.sqlite3"
    with Worker(language, uri.replace("timeout=30s", "timeout=2s"), expected_warnings=["the file was deleted"]) as worker:
        wait_until(lambda: "got" in worker.list_events("first"))
        for key, script in ("locked", "BEGIN EXCLUSIVE"), ("wal", "PRAGMA journal_mode = WAL; SELECT * FROM cells"):
            with contextlib.closing(sqlite3.connect(file, timeout=30)) as tool:
                tool.executescript(script)
                assert worker.ship([key]) == [["refused", key, "store-unavailable"]]
            wait_until(lambda: "got" in worker.list_events(key))
        file.unlink()
        wait_until(lambda: "ran" in worker.list_events("first"))
    said = capfd.readouterr().err
    assert "keeps the file locked" in said and "to WAL" in said and "was deleted" in said


@languages
def test_each_language_waits_for_the_second_lock_of_the_others(uri, tmp_path, language):
    """The test holds the lock as a worker does whose copy of the store has dropped SQLite's own lock."""
    with Worker(language, uri.replace("timeout=30s", "timeout=1s")) as worker:
        wait_until(lambda: "got" in worker.list_events("first"))
        with open(tmp_path / "keys/idem.sqlite3-lock", "a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            assert worker.ship(["second"]) == [["refused", "second", "store-unavailable"]]
        wait_until(lambda: "got" in worker.list_events("second"))


@pytest.mark.parametrize("flags", ["--no-experimental-ffi", "--permission --allow-fs-read=* --allow-fs-write=* --allow-worker"])
def test_without_ffi_node_ignores_the_second_lock_of_the_others(uri, tmp_path, flags, capfd):
    with Worker("node", uri, ["env", f"NODE_OPTIONS={flags}"], expected_warnings=["without node:ffi"]) as worker:
        assert worker.list_events("first") == ["ran", "got"]
        with open(tmp_path / "keys/idem.sqlite3-lock", "a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            assert worker.list_events("second") == ["ran", "got"]
    assert capfd.readouterr().err.count("without node:ffi") == 1


@pytest.mark.root
@languages
def test_root_gives_the_file_away_and_a_full_disk_heals(uri, tmp_path, language, request, capfd):
    disk = tmp_path / "keys"
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m,mode=0700,uid=65534", "tmpfs", disk], check=True)
    request.addfinalizer(lambda: subprocess.run(["umount", disk], check=True))
    with Worker(language, uri) as worker:
        assert worker.list_events("first") == ["ran", "got"]
        assert {path.stat().st_uid for path in disk.iterdir()} == {65534}
        (disk / "ballast").write_bytes(bytes(shutil.disk_usage(disk).free))
        keys = [f"new-{number}" for number in range(100)]
        events = {key: event for event, key, _ in worker.ship([*keys, "first"])}
        refused = [key for key in keys if events[key] == "refused"]
        assert refused and events["first"] == "got"
        (disk / "ballast").unlink()
        assert worker.list_events(*refused).count("ran") == len(refused)
    assert "the disk is full" in capfd.readouterr().err


@languages
def test_a_new_key_costs_ten_syncs_simultaneous_keys_share_them_and_a_replay_costs_none(uri, tmp_path, language):
    """Each sync takes 5 ms more, so that the keys overlap."""
    log, keys = tmp_path / "syncs", [str(uuid.uuid4()) for _ in range(65)]
    strace = ["strace", "-f", "--seccomp-bpf", "-o", log, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=5ms"]
    with Worker(language, uri, strace) as worker:
        def count_syncs(keys):
            before = log.read_text().count("sync(")
            assert worker.list_events(*keys).count("got") == len(keys)
            return log.read_text().count("sync(") - before

        worker.ship(["first"])
        assert 6 <= count_syncs(keys[:1]) <= 10
        assert count_syncs(keys[1:]) <= 64 * 5
        assert count_syncs(keys) == 0


def check_duplicates(port):
    def post(number):
        with Http1(port, timeout=120) as client:
            client.send("/a", f"order-{number // 5}", headers=[("Authorization", "alice"), ("Content-Type", "application/json")])
            answer = client.read()
        return number // 5, answer.status, answer.body

    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        assert [status for _, status, _ in set(pool.map(post, range(100)))] == [201] * 20


@pytest.mark.parametrize("server", [
    "gunicorn --preload --workers 3 --max-requests 20 --bind 127.0.0.1:{} shop",
    "pyuwsgi --master --processes 3 --max-requests 20 --http-socket 127.0.0.1:{} --module shop",
], ids=["gunicorn", "uwsgi"])
def test_forked_workers_share_their_keys(uri, server):
    port, environment = free_port(), {**os.environ, "PYTHONPATH": f"{find_package()}:{PROGRAMS}", "STORE": uri}
    environment["PATH"] = f"{os.path.dirname(find_uwsgi())}:{os.environ['PATH']}"

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(server.format(port).split(), env=environment, stdin=subprocess.DEVNULL, start_new_session=True) as master:
        try:
            wait_until(is_listening, 120)
            check_duplicates(port)
        finally:
            os.killpg(master.pid, signal.SIGKILL)


def test_nodes_cluster_shares_its_keys(uri, tmp_path, request):
    service = NodeService(tmp_path, "express5", uri, workers=3, environment={"NODE_ENV": "production"}).start()
    request.addfinalizer(service.stop)
    check_duplicates(service.port)
    assert service.count() == 20
