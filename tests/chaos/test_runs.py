"""Real runs: they see a duplicate, a leak and a lost response, and leave nothing behind."""
import os
import pathlib
import re
import signal
import subprocess

import pytest

import checker
from harness.gateway import BUILD, MODULE, alive, children
from harness.wait import wait_until

pytestmark = pytest.mark.sweep

RUN = pathlib.Path(__file__).with_name("run.py")


def start(build, *words):
    """build: stands for the build directory, and gets the history."""
    (build / "cli").symlink_to(pathlib.Path(BUILD, "cli").resolve())
    return subprocess.Popen([RUN, build, "--seed=1", *words], env={**os.environ, "IDEM_MODULE": os.path.join(BUILD, MODULE)}, text=True, stdout=subprocess.PIPE)


@pytest.mark.parametrize("plant, store, promise, words", [
    ("pass", "lmdb", "1", "repeats execution"),
    ("scope", "lmdb", "4", "got the response to"),
    ("impatient", "lmdb", "late", "is lost"),
    ("unpinned", "lmdb", "renewed", "under another credential"),
    ("async", "redis", "2", "had got the response of execution"),
    ("async", "postgres", "2", "had got the response of execution")])
def test_a_planted_mistake_fails_the_run_and_its_history_is_kept(tmp_path, plant, store, promise, words):
    with start(tmp_path, f"--plant={plant}", f"--store={store}", "--duration=1") as run:
        said = run.stdout.read()
    assert run.returncode == 1 and re.search(rf"{checker.PROMISES[promise][0]} +BROKEN", said), said
    [history] = tmp_path.glob("chaos/*/history.jsonl")
    assert any(words in text for text in checker.Verdict(checker.load(history)).violations[promise]), said


def descendants(pid):
    return [each for child in children(pid) for each in (child, *descendants(child))]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_run_leaves_nothing_behind(tmp_path, number):
    with start(tmp_path, "--store=postgres") as run:
        assert any(" + " in line for line in run.stdout), "the faults did not begin"
        processes = descendants(run.pid)
        directories = {path for pid in processes[1:2] for path in os.listdir(f"/proc/{pid}/root/dev/shm")}
        run.send_signal(number)
    assert len(processes) > 10 and directories
    if number == signal.SIGKILL:
        wait_until(lambda: not any(map(alive, processes)), what="the servers to end")
    assert not any(map(alive, processes)) and run.returncode != 0
    assert not directories & set(os.listdir("/dev/shm")) and os.listdir(tmp_path) == ["cli"]
    assert not any(name in pathlib.Path("/proc/mounts").read_text("utf-8") for name in directories)
