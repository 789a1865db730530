"""Tests the idempotency keys that the manual recommends for jobs that have no id of their own.

A second delivery of the same job must be skipped, but a new job with the same arguments must run.
"""

import subprocess

import pytest
from job_libraries import PROGRAMS, copy_for_node, find_python, make_environment

from harness.manual import find_recipe, find_text
from harness.redis import redis

pytestmark = [pytest.mark.release, pytest.mark.parametrize("store", ["redis"])]


def run(uri, *command, code=0):
    done = subprocess.run(command, env=make_environment(uri), capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == code, done.stderr
    return done.stdout.split()


def test_each_call_of_an_agents_tool_runs_once(uri, tmp_path):
    agent = [uri, find_python(), PROGRAMS / "agent.py", find_recipe("python", "agent-tool"), tmp_path / "checkpoints"]
    assert run(*agent, "first", "crash", code=3) == ["alice"]
    assert run(*agent, "first", "resume") == []
    assert run(*agent, "first", "ask-twice") == ["alice", "alice"]
    assert run(*agent, "second", "ask") == ["alice"]


@pytest.mark.parametrize("retried, keyed_by, reminders", [("agent", "call", 3), ("model", "call", 1), ("agent", "order", 1)])
def test_a_retry_of_an_agents_whole_run_repeats_its_tool_but_a_retry_of_the_model_does_not(uri, retried, keyed_by, reminders):
    retries = find_text({"agent": r"Agno's `Agent\((.*?)\)`", "model": r"in Agno, give `(.*?)` to the model"}[retried])
    agent = [uri, find_python(), PROGRAMS / "agno_agent.py", find_recipe("python", "agent-tool")]
    assert run(*agent, retried, retries, keyed_by) == ["alice"] * reminders


def test_each_delayed_task_of_celery_runs_once(uri):
    assert run(uri, find_python(), PROGRAMS / "delayed_tasks.py", f"redis://127.0.0.1:{redis().port}/7") == ["1", "1", "2"]


def test_each_delayed_or_scheduled_task_of_bullmq_runs_once(uri, key, tmp_path_factory):
    program = copy_for_node(tmp_path_factory.getbasetemp()) / "delayed-tasks.mjs"
    assert run(uri, "node", program, str(redis().port), key) == ["1", "2", "3", "4"]
