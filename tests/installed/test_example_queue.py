"""A queue consumer: each message is done once, however often it is delivered."""
import collections
import os
import signal
import subprocess
import threading

import pytest

from harness.wait import wait_until


def consume(consumer, store, ledger, messages):
    run = subprocess.run([consumer, store, ledger], input="".join(line + "\n" for line in messages),
                         capture_output=True, text=True, timeout=60, check=False)
    assert run.returncode == 0, run.stderr
    return collections.Counter(run.stdout.splitlines())


def lines(path):
    with open(path, encoding="utf-8") as ledger:
        return sorted(ledger.read().splitlines())


def test_a_message_that_is_delivered_again_is_acknowledged_and_not_done_again(example, tmp_path):
    store, ledger = f"lmdb:{tmp_path}/keys", str(tmp_path / "ledger")
    messages = [f"m-{n} pay {n}" for n in range(50)]
    told = consume(example("consumer"), store, ledger, messages * 2)
    assert told == {f"m-{n} done": 2 for n in range(50)}
    assert consume(example("consumer"), store, ledger, messages) == {f"m-{n} done": 1 for n in range(50)}
    assert lines(ledger) == sorted(f"pay {n}" for n in range(50))


def test_consumers_that_overlap_do_each_message_once(example, tmp_path):
    store, ledger = f"lmdb:{tmp_path}/keys", str(tmp_path / "ledger")
    messages = [f"m-{n} pay {n}" for n in range(200)]
    told = []
    threads = [threading.Thread(target=lambda: told.append(consume(example("consumer"), store, ledger, messages)))
               for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(90)
    assert len(told) == 4 and all(one == {f"m-{n} done": 1 for n in range(200)} for one in told)
    assert lines(ledger) == sorted(f"pay {n}" for n in range(200))


def test_an_id_that_comes_with_another_message_and_what_is_no_id_are_put_aside(example, tmp_path):
    store, ledger = f"lmdb:{tmp_path}/keys", str(tmp_path / "ledger")
    assert consume(example("consumer"), store, ledger, ["m-1 pay 1"]) == {"m-1 done": 1}
    assert consume(example("consumer"), store, ledger, ["m-1 pay 1000", "m\x01 pay 2"]) == {
        "m-1 aside: another message had this id": 1, "m\x01 aside: this is no id": 1}
    assert lines(ledger) == ["pay 1"]


@pytest.mark.release
def test_what_a_killed_consumer_was_at_is_put_aside(example, tmp_path):
    """It is killed while it opens the ledger, which is a pipe that nobody reads."""
    store, ledger = f"lmdb:{tmp_path}/keys", str(tmp_path / "ledger")
    os.mkfifo(ledger)
    with subprocess.Popen([example("consumer"), store, ledger], stdin=subprocess.PIPE, text=True) as victim:
        victim.stdin.write("m-1 pay 1\n")
        victim.stdin.flush()

        def told():
            return list(consume(example("consumer"), store, str(tmp_path / "other"), ["m-1 pay 1"]))

        # until it has claimed it, another one would do it: so it is asked only when it waits for the pipe
        wait_until(lambda: open_waits(victim.pid), what="the consumer to open the ledger")
        assert told() == ["m-1 later"]
        victim.send_signal(signal.SIGKILL)
    wait_until(lambda: told() == ["m-1 aside: nobody knows whether it was done"], 30, "its lease to be over")
    assert not (tmp_path / "other").exists()


def open_waits(pid):
    """Does one of its threads wait for the other end of a pipe?"""
    tasks = f"/proc/{pid}/task"
    waits = []
    for task in os.listdir(tasks):
        with open(f"{tasks}/{task}/syscall", encoding="ascii") as call:
            waits.append(call.read().split()[0])
    return "257" in waits  # openat(2), of x86-64


def test_a_store_that_is_not_there_is_told_and_nothing_is_done(example, tmp_path):
    run = subprocess.run([example("consumer"), "mysql://alice:secret@host", str(tmp_path / "ledger")], input="m-1 pay 1\n",
                         capture_output=True, text=True, timeout=60, check=False)
    assert run.returncode == 1 and '"mysql": unknown URI scheme' in run.stderr and "secret" not in run.stderr
    assert consume(example("consumer"), "redis://127.0.0.1:1", str(tmp_path / "ledger"), ["m-1 pay 1"]) == {"m-1 later": 1}
    assert not (tmp_path / "ledger").exists()
