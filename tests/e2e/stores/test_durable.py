"""What a store on a disk promises beyond the others: records outlive nginx, however it ends, and two nginx may share them."""
import collections
import contextlib
import ctypes
import itertools
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import threading
import time

import pytest

from harness.client import Http1, request
from harness.counts import counts
from harness.embedded import Service
from harness.gateway import alive, settle, stopped_timers
from harness.idem import idem, uri
from harness.load import Load, code, key_of, target_of
from harness.outcomes import insist
from harness.status import LOCATION, wait_for_waiters
from harness.stores import store_directory, store_line
from harness.threads import start_threads
from harness.wait import wait_until

pytestmark = pytest.mark.durable_only

BOTH = pytest.mark.parametrize("version", [1, 2])
SCRIPTS = ["status=201&reason=Made&h=Location:/o/1&h=Set-Cookie:a=1&h=Set-Cookie:b=2", "nobody=204&h=X-A:1", "len=0",
           "len=1", "len=65536", "len=300000", "chunked=1&len=5000&pieces=777", "gz=1&len=3000",
           "status=404", "status=500&reason=It+Broke"]


def answer_to(gateway, target, key, **more):
    """A response, or the code of an answer of the guard's own."""
    response = request(gateway, target, key, **more)
    return code(response) or response


def in_flight(gateway, tally, keys, target="/a?gate=g"):
    """Clients whose requests are executing."""
    clients = []
    for key in keys:
        clients.append(Http1(gateway.port))
        clients[-1].send(target, key)
    wait_until(lambda: tally.count("/a") == len(keys), what="all executions to begin")
    return clients


def executions(tally):
    """How often each key was executed."""
    with tally.lock:
        return collections.Counter(r.header("Idempotency-Key")[0] for r in tally.requests)


# Stopped and started


@BOTH
@pytest.mark.parametrize("quick", [True, False])
@pytest.mark.each_store
def test_responses_are_replayed_byte_for_byte_after_a_restart(guarded, tally, key, version, quick):
    gateway = guarded()
    firsts = [request(gateway, "/a?" + script, f"{key}-{n}", version, headers=[("Accept-Encoding", "gzip")]) for n, script in enumerate(SCRIPTS)]
    gateway.stop(quick)
    gateway.start()
    for n, script in enumerate(SCRIPTS):
        again = request(gateway, "/a?" + script, f"{key}-{n}", version, headers=[("Accept-Encoding", "gzip")])
        assert again.replayed and again.same_as(firsts[n]), script
    assert tally.count("/a") == len(SCRIPTS)


@pytest.mark.each_store
def test_all_else_that_a_record_says_is_said_after_a_restart(guarded, tally, key):
    gateway = guarded("idempotency_max_response 10k;")
    request(gateway, "/a", key)
    request(gateway, "/a?rst=1", key + "-doubt")
    request(gateway, "/a?len=20000&status=201&h=Location:/o/9", key + "-large")
    request(gateway, "/a?status=429", key + "-released")
    for n in (1, 2):
        gateway.stop()
        gateway.start()
        assert answer_to(gateway, "/a", key, body=b"other") == "key-reused"
        assert answer_to(gateway, "/a?rst=1", key + "-doubt") == "outcome-unknown"
        large = request(gateway, "/a?len=20000&status=201&h=Location:/o/9", key + "-large")
        assert code(large) == "response-not-kept" and json.loads(large.body)["original_status"] == 201
        assert tally.count("/a") == 3 + n
        assert request(gateway, "/a?status=429", key + "-released").status == 429


def test_time_goes_on_while_nginx_is_stopped(guarded, tally, key):
    gateway = guarded("idempotency_ttl 2s;")
    first = request(gateway, "/a", key)
    gateway.stop()
    settle(2.1)
    gateway.start()
    assert request(gateway, "/a", key).body != first.body and tally.count("/a") == 2


def new_stores(gateway):
    """Those that began, by the lines of the error log that everybody's log has: the directory of each."""
    return re.findall(r"\[notice\].* \"keys\": (\S+): there was no store, so a new, empty one was made", gateway.log())


@pytest.mark.disk_only
def test_a_store_that_begins_is_told_once(guarded, key):
    """A mistyped path looks like a first start, and retries are executed again."""
    gateway = guarded()
    right, wrong = (store_directory(gateway.dir, name) for name in ("keys", "kesy"))
    assert new_stores(gateway) == [right]
    request(gateway, "/a", key)
    gateway.reload()
    gateway.stop()
    gateway.start()
    assert request(gateway, "/a", key).replayed and new_stores(gateway) == [right]
    gateway.parts["http"] = store_line(directory=gateway.dir).replace(right, wrong)
    code, said = gateway.test()
    assert code == 0 and said.count(wrong + ": there was no store") == 1
    assert gateway.reload() == "reloaded" and new_stores(gateway) == [right, wrong]
    assert "keys.idem" in idem("doctor", "lmdb:" + wrong, code=None)


@pytest.mark.disk_only
def test_a_store_that_begins_in_a_refused_configuration_is_told_too(guarded):
    gateway = guarded()
    wrong = store_directory(gateway.dir, "kesy")
    gateway.parts["http"] = f"idempotency_store keys lmdb:{wrong}; idempotency_store more lmdb:/no/where;"
    gateway.allowed_alerts.append("/no/where: No such file")
    assert gateway.reload() == "refused"
    assert wrong in new_stores(gateway)


# Killed


def killed_and_started(gateway, tally, keys):
    """Requests with the keys are executing when nginx is killed; then it is there again."""
    clients = in_flight(gateway, tally, keys)
    gateway.kill()
    for client in clients:
        with pytest.raises(OSError):
            client.read()
        client.close()
    gateway.start()


@pytest.mark.each_store
def test_what_was_executing_is_in_progress_for_its_lease_and_then_unknown(guarded, tally, key):
    gateway = guarded("idempotency_lease 3s; idempotency_wait 0;")
    keys = [f"{key}-{n}" for n in range(8)]
    killed_and_started(gateway, tally, keys)
    assert {answer_to(gateway, "/a?gate=g", k) for k in keys} == {"in-progress"}
    for k in keys:
        wait_until(lambda: answer_to(gateway, "/a?gate=g", k) == "outcome-unknown", 10)
    tally.open("g")
    gateway.kill()
    gateway.start()
    assert {answer_to(gateway, "/a?gate=g", k) for k in keys} == {"outcome-unknown"}
    assert tally.count("/a") == len(keys)


@pytest.mark.ci
def test_under_retry_what_was_executing_is_executed_again_after_its_lease(guarded, tally, key):
    gateway = guarded("idempotency_lease 3s; idempotency_wait 0; idempotency_in_doubt retry;")
    killed_and_started(gateway, tally, [key])
    assert answer_to(gateway, "/a?gate=g", key) == "in-progress" and tally.count("/a") == 1
    tally.open("g")
    second = wait_until(lambda: (r := request(gateway, "/a?gate=g", key)).status == 200 and r, 10)
    assert not second.replayed and request(gateway, "/a?gate=g", key).same_as(second)
    assert [r.header("Idempotency-Attempt") for r in tally.seen("/a")] == [["1"], ["2"]]


def test_a_duplicate_that_comes_after_the_kill_waits_for_the_end_of_the_lease(guarded, tally, key):
    gateway = guarded("idempotency_lease 2s; idempotency_wait 30s;")
    killed_and_started(gateway, tally, [key])
    assert answer_to(gateway, "/a?gate=g", key) == "outcome-unknown" and tally.count("/a") == 1


@pytest.mark.each_store("ci")
@counts("kills", 20, 100)
def test_kills_of_all_of_nginx_under_load_lose_no_answer_and_execute_nothing_twice(guarded, tally, kills):
    gateway = guarded("idempotency_lease 500ms; idempotency_wait 200ms;", http=store_line(size="128m"))
    load, chooser = Load([gateway]), random.Random(7)
    for _ in range(kills):
        load.go_on(1)  # a new nginx may take longer than the pause below to serve its first request
        settle(chooser.uniform(0, 0.2))
        gateway.kill()
        gateway.start()
    wait_until(lambda: len(load.answers) > 500, 60, "enough answers")
    load.stop()
    assert not load.wrong, load.wrong[:5]
    doubts = ask_all_again(gateway, load, executions(tally))
    assert doubts, "no kill met an execution"
    assert set(executions(tally).values()) == {1}


def ask_all_again(gateway, load, executed):
    """Each key that a client asked for and that was executed; returns how many of them are in doubt."""
    numbers = [n for n in range(next(load.numbers)) if key_of(n) in executed]
    assert load.answers.keys() <= set(numbers)
    doubts = 0
    with Http1(gateway.port) as client:
        for n in numbers:
            response = wait_until(lambda: final(client, n), 10)
            if code(response) == "outcome-unknown":
                assert n not in load.answers, n
                doubts += 1
            else:
                assert response.replayed and response.same_as(load.answers.get(n, response)), n
    return doubts


def final(client, n):
    client.send(target_of(n), key_of(n))
    response = client.read()
    return code(response) != "in-progress" and response


# Two of them on one store


@pytest.fixture
def pair(guarded, tmp_path):
    def start(extra="", **more):
        line = store_line(size="32m", directory=str(tmp_path))
        return guarded(extra, LOCATION, http=line, **more), guarded(extra, LOCATION, http=line, **more)

    return start


@pytest.mark.each_store
def test_what_one_nginx_has_executed_the_other_replays(pair, tally, key):
    both = pair()
    for n in range(20):
        one, other = both if n % 2 else reversed(both)
        target = f"/a?len={n * 2000}&status=201&h=X-N:{n}"
        first = request(one, target, f"{key}-{n}")
        again = request(other, target, f"{key}-{n}")
        assert first.status == 201 and again.replayed and again.same_as(first)
        assert answer_to(other, target, f"{key}-{n}", body=b"other") == "key-reused"
    assert tally.count("/a") == 20


def test_what_one_nginx_executes_is_in_progress_at_the_other(pair, tally, key):
    one, other = pair("idempotency_wait 0; idempotency_lease 1500ms;")
    (client,) = in_flight(one, tally, [key])
    for _ in range(50):
        assert answer_to(other, "/a?gate=g", key) == "in-progress"
        settle(0.1)
    tally.open("g")
    answer = client.read()
    client.close()
    assert request(other, "/a?gate=g", key).same_as(answer) and tally.count("/a") == 1


def test_a_duplicate_that_waits_at_another_gateway_is_told_of_the_end_and_need_not_ask(pair, tally, key):
    """pytest -rP prints the delay, for bench/README.md."""
    one, other = pair("idempotency_wait 30s;", stops_timers=True)
    delays = []
    for n in range(20):
        with Http1(one.port) as first, Http1(other.port) as duplicate:
            first.send(f"/a?gate={n}&keep=1", f"{key}-{n}")
            wait_until(lambda: tally.count("/a") == n + 1, what="the execution to begin")
            duplicate.send(f"/a?gate={n}&keep=1", f"{key}-{n}")
            wait_for_waiters(other, 1)
            with stopped_timers(other):
                tally.open(str(n))
                answer, answered = first.read(), time.monotonic()
                again = duplicate.read()
                delays.append(time.monotonic() - answered)
        assert again.replayed and again.same_as(answer)
    print(f"woken after {1000 * statistics.median(delays):.1f} ms (median), {1000 * max(delays):.1f} ms (worst)")


def test_200_clients_of_two_nginx_with_one_key_are_one_execution(pair, tally, key):
    both = pair("idempotency_wait 30s;")
    answers = []
    threads = [threading.Thread(target=lambda n=n: answers.append(insist(both[n % 2], "/a?sleep=0.2", key)), daemon=True)
               for n in range(200)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert {(a.status, a.body) for a in answers} == {(200, answers[0].body)} and len(answers) == 200
    assert tally.count("/a") == 1


def test_when_one_nginx_is_killed_the_other_goes_on(pair, tally, key):
    one, other = pair("idempotency_lease 3s; idempotency_wait 0;")
    done = request(one, "/b", key + "-done")
    (client,) = in_flight(one, tally, [key])
    one.kill()
    client.close()
    assert request(other, "/b", key + "-done").same_as(done)
    assert answer_to(other, "/a?gate=g", key) == "in-progress"
    new = request(other, "/b", key + "-new")
    wait_until(lambda: answer_to(other, "/a?gate=g", key) == "outcome-unknown", 10)
    one.start()
    assert request(one, "/b", key + "-new").same_as(new)
    assert answer_to(one, "/a?gate=g", key) == "outcome-unknown"
    assert tally.count("/a") == 1 and tally.count("/b") == 2


@pytest.mark.ci
@counts("times", 10, 30)
def test_kills_of_one_nginx_under_load_are_not_noticed_at_the_other(pair, tally, times):
    one, other = pair("idempotency_lease 500ms; idempotency_wait 200ms;")
    load, chooser = Load([one, other]), random.Random(7)
    for _ in range(times):
        settle(chooser.uniform(0, 0.2))
        one.kill()
        one.start()
    wait_until(lambda: len(load.answers) > 500, 60, "enough answers")
    load.stop()
    assert not load.wrong, load.wrong[:5]
    assert load.broken[one] and not load.broken[other]
    for gateway in (one, other):
        ask_all_again(gateway, load, executions(tally))
    assert set(executions(tally).values()) == {1}


@pytest.mark.ci
@pytest.mark.disk_only
@counts("times", 10, 30)
def test_two_nginx_and_a_service_share_a_directory_whichever_is_killed(pair, tally, tmp_path, times):
    one, other = pair("idempotency_lease 500ms; idempotency_wait 200ms;")
    service = Service(tmp_path, "pool", uri(one) + "&timeout=5s").start()
    load, chooser, over, answers = Load([one, other]), random.Random(7), threading.Event(), {}

    def ask_the_service():
        for n in itertools.takewhile(lambda _: not over.is_set(), itertools.count()):
            with contextlib.suppress(OSError, ValueError):  # it was killed
                answers[n] = request(service, "/a", f"service-{n}")

    join = start_threads([ask_the_service])
    for _ in range(times):
        settle(chooser.uniform(0, 0.2))
        victim = chooser.choice([one, other, service])
        victim.kill()
        victim.start()
    wait_until(lambda: len(load.answers) > 500, 60, "enough answers")
    load.stop()
    over.set()
    join()
    service.stop()
    assert not load.wrong, (load.wrong[:5], [line for each in (one, other) for line in each.log().splitlines() if "idempotency store" in line])
    for gateway in (one, other):
        ask_all_again(gateway, load, executions(tally))
    assert len(answers) > times
    for n, answer in answers.items():
        again = request(other, "/a", f"service-{n}")
        assert answer.status == 201 and again.replayed and again.body == answer.body, n
    assert set(executions(tally).values()) == {1} and tally.count("/a") == 0


# Ended in the middle of work: gateway.stop() looks for workers that died of a signal


@pytest.mark.ci
@counts("times", 10, 30)
def test_quick_stops_under_load_end_each_worker_in_order(guarded, tally, times):
    gateway = guarded("idempotency_lease 500ms; idempotency_wait 200ms;")
    load, chooser = Load([gateway]), random.Random(7)
    for _ in range(times):
        load.go_on(1)
        settle(chooser.uniform(0.02, 0.1))
        gateway.stop()
        gateway.start()
    load.stop()
    assert not load.wrong, load.wrong[:5]
    ask_all_again(gateway, load, executions(tally))
    assert set(executions(tally).values()) == {1}


@pytest.mark.disk_only
def test_a_store_that_cannot_be_used_does_not_keep_nginx_from_being_stopped(guarded, tally, key):
    gateway = guarded()
    request(gateway, "/a", key)
    data = os.path.join(store_directory(gateway.dir), "data.mdb")
    os.truncate(data, 4096)
    assert gateway.test()[0] != 0
    pid = gateway.pid()
    subprocess.run(gateway.command("-s", "stop"), check=True, stderr=subprocess.DEVNULL)
    wait_until(lambda: not alive(pid), 40, "nginx to end")
    gateway.running = False


# Disks and files that fail


def half(data):
    """As a restore that was interrupted leaves it."""
    return data[:len(data) // 2]


def wiped(data):
    """Some pages with records are: LMDB ends who goes on to them from a good one."""
    pages = [data[at:at + 4096] for at in range(0, len(data), 4096)]
    leaves = [n for n, page in enumerate(pages) if page[10] == 2 and b"payloads" not in page]
    return b"".join(bytes(4096) if n in leaves[::2] else page for n, page in enumerate(pages))


@pytest.mark.disk_only
@pytest.mark.parametrize("damaged", [half, wiped])
def test_a_reload_with_a_damaged_store_is_refused_and_changes_nothing(guarded, tally, key, tmp_path, damaged):
    gateway = guarded()
    first = request(gateway, "/a?len=3000", key)
    for n in range(100):
        request(gateway, f"/b?len={n * 20}", f"{key}-{n}")
    master, workers = gateway.pid(), set(gateway.workers())
    copy = tmp_path / "copy"
    copy.mkdir()
    with open(os.path.join(store_directory(gateway.dir), "data.mdb"), "rb") as data:
        (copy / "data.mdb").write_bytes(damaged(data.read()))
    gateway.parts["http"] += f"idempotency_store other lmdb:{copy};"
    gateway.allowed_alerts.append(r"\[emerg\].*data\.mdb: ")
    failed, said = gateway.test()
    assert failed == 1 and f"{copy}/data.mdb: " in said and "restore a backup" in said, (failed, said)
    assert gateway.reload() == "refused"
    assert f"{copy}/data.mdb: " in gateway.log() and "restore a backup" in gateway.log()
    assert alive(master) and set(gateway.workers()) == workers
    assert request(gateway, "/a?len=3000", key).same_as(first) and tally.count("/a") == 1


@contextlib.contextmanager
def nobody_writes(gateway):
    """LMDB's lock is held, and so nothing gets to the disk, as if that did not answer."""
    lmdb, env, txn = ctypes.CDLL("liblmdb.so.0"), ctypes.c_void_p(), ctypes.c_void_p()
    assert lmdb.mdb_env_create(ctypes.byref(env)) == 0
    assert lmdb.mdb_env_open(env, store_directory(gateway.dir).encode(), 0, 0o600) == 0
    assert lmdb.mdb_txn_begin(env, None, 0, ctypes.byref(txn)) == 0
    yield
    lmdb.mdb_txn_abort(txn)
    lmdb.mdb_env_close(env)


@pytest.mark.disk_only
def test_no_worker_waits_for_the_disk(guarded, tally, key):
    """A single one, which answers all others while a claim and a completion are not written."""
    gateway = guarded("idempotency_wait 0;", "location /free { return 200 free; }", workers=1,
                      http=store_line(timeout="60s"))
    first = request(gateway, "/b", key)
    (runs,) = in_flight(gateway, tally, [key + "-runs"])
    answers = []
    with nobody_writes(gateway):
        tally.open("g")
        joins = [start_threads([lambda: answers.append(runs.read())]),
                 start_threads([lambda: answers.append(request(gateway, "/c", key + "-new"))])]
        for _ in range(20):
            assert request(gateway, "/free", None).body == b"free"
            assert request(gateway, "/b", key).same_as(first)
            assert answer_to(gateway, "/a?gate=g", key + "-runs") == "in-progress"
            settle(0.01)
        assert not answers and tally.count("/c") == 0
    for join in joins:
        join()
    runs.close()
    assert [answer.status for answer in answers] == [200, 200] and tally.count("/c") == 1


@pytest.mark.disk_only
def test_a_claim_that_the_disk_takes_too_late_is_let_go(guarded, tally, key):
    gateway = guarded("idempotency_wait 0;", workers=1, http=store_line(timeout="200ms"))
    request(gateway, "/b", key)
    with nobody_writes(gateway):
        assert answer_to(gateway, "/a", key + "-late") == "store-unavailable"
    answer = wait_until(lambda: (r := request(gateway, "/a", key + "-late")).status == 200 and r, 5)
    assert not answer.replayed and tally.count("/a") == 1


@pytest.mark.ci
@pytest.mark.disk_only
def test_a_reload_makes_a_full_store_larger(guarded):
    gateway = guarded(http=store_line(size="2m", exact=True))
    target, numbers = "/a?len=20000", itertools.count()
    first = request(gateway, target, "first")
    while request(gateway, target, f"old-{next(numbers)}").status == 200:
        pass
    gateway.parts["http"] = store_line(size="16m", exact=True)
    assert gateway.reload() == "reloaded"
    assert all(request(gateway, target, f"new-{n}").status == 200 for n in range(2 * next(numbers)))
    assert request(gateway, target, "first").same_as(first)


@pytest.mark.disk_only
def test_a_file_that_is_cut_short_is_told_and_used_again_when_it_is_whole(guarded, tally, key):
    gateway = guarded("idempotency_wait 0;", workers=1)
    first = request(gateway, "/a", key)
    data = os.path.join(store_directory(gateway.dir), "data.mdb")
    shutil.copy(data, data + ".whole")
    os.truncate(data, 4096)
    for n in range(5):
        assert answer_to(gateway, "/a", f"{key}-{n}") == "store-unavailable"
    wait_until(lambda: f"{data}: it was cut short: restore a backup" in gateway.log(), what="the log")
    os.rename(data + ".whole", data)
    assert wait_until(lambda: (r := request(gateway, "/a", key)).status == 200 and r, 5).same_as(first)
    assert tally.count("/a") == 1


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_a_disk_that_is_mounted_read_only_is_told_and_used_again(guarded, tally, key, small_disk):
    gateway = guarded(http=f"idempotency_store keys lmdb:{small_disk}/keys?size=16m;")
    first = request(gateway, "/a", key)
    gateway.stop()
    subprocess.run(["mount", "-o", "remount,ro", small_disk], check=True)
    failed, said = gateway.test()
    assert failed and f"{small_disk}/keys/" in said and "mount the file system writable" in said
    subprocess.run(["mount", "-o", "remount,rw", small_disk], check=True)
    gateway.start()
    assert request(gateway, "/a", key).same_as(first) and tally.count("/a") == 1


# Copied and restored


@pytest.mark.disk_only
@pytest.mark.parametrize("options", [[], ["-c"]], ids=["whole", "compact"])
def test_a_copy_that_was_made_under_load_is_a_store(guarded, tally, tmp_path, options):
    gateway = guarded("idempotency_lease 500ms; idempotency_wait 200ms;")
    directory, copy = store_directory(gateway.dir), tmp_path / "copy"
    load = Load([gateway])
    wait_until(lambda: len(load.answers) > 200, 60, "enough answers")
    copy.mkdir()
    before = dict(load.answers)
    subprocess.run(["mdb_copy", *options, directory, copy], check=True)
    load.stop()
    gateway.stop()
    shutil.rmtree(directory)
    os.mkdir(directory, 0o700)
    shutil.copy(copy / "data.mdb", directory)
    gateway.start()
    count = tally.count("/pay")
    for n, answer in before.items():
        again = request(gateway, target_of(n), key_of(n))
        assert again.replayed and again.same_as(answer), n
    assert tally.count("/pay") == count
    assert request(gateway, "/a", "new").status == 200
