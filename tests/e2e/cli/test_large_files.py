"""A command refuses a file that is too large, without holding it in memory."""
import os
import subprocess

import pytest

from harness.client import request
from harness.idem import IDEM, uri
from harness.stores import STORE

MB = 1 << 20


def run(*words, **more):
    """Returns the exit code, the messages, and the most memory that the command has used."""
    with subprocess.Popen([IDEM, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **more) as process:
        said = process.stdout.read().decode(errors="replace")
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    return process.returncode, said, usage.ru_maxrss * 1024


@pytest.fixture
def large(tmp_path):
    """It takes no room on the disk."""
    (tmp_path / "large").write_bytes(b"HTTP/1.1 200 OK\r\n\r\n")
    os.truncate(tmp_path / "large", 1024 * MB)
    yield tmp_path / "large"
    (tmp_path / "large").unlink()


@pytest.mark.durable_only
@pytest.mark.each_store("ci")
def test_resolve_reads_no_response_above_its_limit(guarded, key, large):
    gateway, limit = guarded(), {"lmdb": 512, "redis": 512, "postgres": 255}[STORE]
    request(gateway, "/a?drop=1", key)
    os.truncate(large, (limit + 1) * MB)
    for name in large, "-":
        with large.open("rb") as file:
            code, said, memory = run("resolve", "-s", uri(gateway), "--yes", "--done", name, key, stdin=file)
        assert code == 2 and f"up to {limit} MB" in said and memory < run("--version")[2] + 200 * MB


@pytest.mark.parametrize("words", ["serve --check --config", "doctor", "report", "get -s memory: key --scope-file", "serve --check --store-file"])
def test_no_other_command_holds_a_wrong_file(large, words):
    large.write_bytes(b"")
    os.truncate(large, 300 * MB)
    code, _, memory = run(*words.split(), large)
    assert code != 0 and memory < run("--version")[2] + 200 * MB


def test_an_endless_stream_and_an_endless_line_are_refused(tmp_path):
    assert "too large" in run("get", "-s", "memory:", "key", "--scope-file", "/dev/zero")[1]
    (tmp_path / "idem.conf").write_text("#" * 5 * MB)
    assert "shorter than 4 MB" in run("serve", "--check", "--config", tmp_path / "idem.conf")[1]
