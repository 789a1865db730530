"""One LMDB directory, used from several PID namespaces as by containers with one volume."""
import os
import pathlib
import signal
import subprocess

import pytest

from harness.client import request
from harness.gateway import children
from harness.idem import IDEM, idem
from harness.wait import wait_until

pytestmark = [pytest.mark.disk_only, pytest.mark.root, pytest.mark.release]

REFUSAL = "is in use in another PID namespace (container)"


@pytest.fixture
def container():
    """Starts a command as process 1 of a new PID namespace, or with the given id."""
    started = []

    def start(*command, pid=1, **more):
        if pid > 1:
            command = ("sh", "-c", f'echo {pid - 1} > /proc/sys/kernel/ns_last_pid && "$@"; exit', "sh", *command)
        started.append(subprocess.Popen(["unshare", "--pid", "--fork", "--mount-proc", "--kill-child", *command],
                                        stderr=subprocess.PIPE, text=True, **more))
        return started[-1]

    yield start
    for each in started:
        each.kill()
        each.communicate()


@pytest.fixture
def uri(tmp_path):
    return f"lmdb:{tmp_path}/volume"


@pytest.fixture
def gateway_in(guarded, container, uri):
    """A gateway in a container of its own, once it has its worker or has ended."""

    def start():
        gateway = guarded(http=f"idempotency_store keys {uri} timeout=10s;", workers=1, run=False, main="daemon off;")
        gateway.write()
        gateway.process = container(*gateway.command())
        wait_until(lambda: gateway.process.poll() is not None or "start worker process " in gateway.log(), 30)
        return gateway

    return start


@pytest.fixture
def open_command(container, uri):
    """An idem command that has the store open, and waits for an answer at its terminal."""
    ours, its = os.openpty()

    def start(key, pid):
        command = container(IDEM, "forget", "--store", uri, key, pid=pid, stdin=its, stdout=its)
        process = only_child(only_child(command.pid))
        wait_until(lambda: writers(process), what="the store to be open")
        return process

    yield start
    os.close(ours)
    os.close(its)


def only_child(pid):
    (child,) = wait_until(lambda: children(pid), what="a child")
    return child


def inner_id(task):
    return int(pathlib.Path(task, "status").read_text().split("NSpid:")[1].split("\n")[0].split()[-1])


def writers(pid):
    """The ids that its LMDB writer threads have in their own namespace."""
    return [inner_id(task) for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if (task / "comm").read_text() == "idem-lmdb\n"]


def worker_of(gateway):
    return only_child(only_child(gateway.process.pid))


def test_a_second_container_is_refused_by_name_until_the_first_has_ended(gateway_in, tmp_path, tally, key):
    first = gateway_in()
    second = gateway_in()  # no worker has opened the store yet
    assert second.process.poll() == 1
    said = second.process.stderr.read()
    assert f'[emerg] 1#1: idempotency store "keys": "{tmp_path}/volume" {REFUSAL}' in said and "stop the other gateway first" in said
    assert request(first, "/a", key).status == 200
    os.kill(only_child(first.process.pid), signal.SIGKILL)
    first.process.wait(30)
    assert request(gateway_in(), "/a", key).get("Idempotent-Replayed") == "true" and tally.count("/a") == 1


def test_the_claim_outlasts_a_reload(gateway_in, key):
    first = gateway_in()
    os.kill(only_child(first.process.pid), signal.SIGHUP)
    wait_until(lambda: "exited with code 0" in first.log().partition("gracefully shutting down")[2], 30)
    assert gateway_in().process.poll() == 1
    assert request(first, "/a", key).status == 200 and "[emerg]" not in first.log()


def test_a_configuration_can_be_tested_from_another_container(gateway_in, container):
    first = gateway_in()
    test = container(*first.command("-t"))
    said = test.stderr.read()
    assert test.wait(30) == 0 and "[warn]" in said and REFUSAL in said


def test_gateways_of_one_namespace_share_a_directory(guarded, uri, tally, key):
    for gateway in [guarded(http=f"idempotency_store keys {uri} timeout=10s;") for _ in range(2)]:
        assert request(gateway, "/a", key).status == 200
    assert tally.count("/a") == 1


def test_a_gateway_is_refused_if_a_process_without_a_claim_has_the_id_of_a_worker(guarded, uri, open_command, gateway_in, key):
    before = guarded(http=f"idempotency_store keys {uri} timeout=10s;")
    request(before, "/a", key)
    before.stop()
    open_command(key, pid=3)
    gateway = gateway_in()
    assert gateway.process.poll() == 1 and REFUSAL in gateway.process.stderr.read()


def test_a_command_works_from_another_container_unless_it_has_the_id_of_a_worker(gateway_in, container, uri, tally, key):
    gateway = gateway_in()
    request(gateway, "/a", key)
    taken = inner_id(f"/proc/{worker_of(gateway)}")
    refused = container(IDEM, "forget", "--store", uri, key, "--yes", pid=taken)
    said = refused.stderr.read()
    assert refused.wait(30) != 0 and f"under the same process id, {taken}," in said and "docker exec" in said
    assert request(gateway, "/a", key).get("Idempotent-Replayed") == "true"
    assert container(IDEM, "forget", "--store", uri, key, "--yes").wait(30) == 0
    assert request(gateway, "/a", key).status == 200 and tally.count("/a") == 2


def test_two_writer_threads_never_have_one_id(gateway_in, open_command, key):
    """If one were killed while it waited for the other's robust mutex, the kernel would release that mutex."""
    gateway = gateway_in()
    subprocess.run(["nsenter", "--pid", "--target", str(worker_of(gateway)), "sh", "-c", "echo 50 > /proc/sys/kernel/ns_last_pid"], check=True)
    request(gateway, "/a", key)
    assert writers(worker_of(gateway)) == [51]
    assert writers(open_command(key, pid=50)) == [52]


def test_doctor_accepts_a_volume_of_another_user_that_everybody_may_write_to(guarded, uri, tmp_path):
    (tmp_path / "volume").mkdir()
    (tmp_path / "volume").chmod(0o1777)
    guarded(http=f"idempotency_store keys {uri};").stop()
    os.chown(tmp_path / "volume", 33, 33)
    said = idem("doctor", uri, code=None)
    assert "its files have one owner" in said and "chmod" not in said and "chown" not in said
    os.chown(tmp_path / "volume/lock.mdb", 34, 34)
    assert "lock.mdb belongs to uid 34, and data.mdb to uid 0" in idem("doctor", uri, code=None)
