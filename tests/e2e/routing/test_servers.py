"""Real servers, restarted as docs/gateway/backends.md says, answer both a running request and one that they have not yet accepted."""
import contextlib
import glob
import os
import pathlib
import signal
import subprocess

import pytest

from harness.apps import APPS
from harness.client import Http1
from harness.outcomes import problem
from harness.ports import free_port, listener
from harness.wait import wait_until

pytestmark = pytest.mark.sweep

PROXY = "proxy_http_version 1.1; proxy_pass http://"


@pytest.fixture
def server(tmp_path):
    """Starts a command, and ends it with its workers after the test."""
    processes = []

    def start(*command, **options):
        with open(tmp_path / "log", "a") as log:
            processes.append(subprocess.Popen(command, cwd=tmp_path, stderr=log, start_new_session=True,
                                              env=dict(os.environ, PYTHONPATH=str(APPS)), **options))
        return processes[-1]

    yield start
    for process in processes:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def backlog(port):
    """The number of connections that wait to be accepted; None if nothing listens."""
    for line in pathlib.Path("/proc/net/tcp").read_text().splitlines():
        _, address, _, state, queues, *_ = line.split()
        if address.endswith(f":{port:04X}") and state == "0A":
            return int(queues.split(":")[1], 16)
    return None


@pytest.fixture
def two_requests_survive(nginx, tmp_path):
    """One request occupies the only worker, another waits behind it. After the block, both must succeed."""

    @contextlib.contextmanager
    def during(directives, port):
        gateway = nginx(f"location / {{ idempotency keys; {directives}127.0.0.1:{port}; }}")
        wait_until(lambda: backlog(port) == 0, 60, "a listening server")
        with Http1(gateway.port, 60) as running, Http1(gateway.port, 60) as queued:
            running.send("/held", "running")
            wait_until((tmp_path / "held").exists, 60, "a running request")
            queued.send("/", "queued")
            wait_until(lambda: backlog(port) == 1, what="a queued request")
            yield
            assert [problem(answer) or answer.status for answer in (running.read(), queued.read())] == [201, 201]

    return during


def release_after(words, directory):
    wait_until(lambda: words in (directory / "log").read_text(), what=f'"{words}" in the log')
    (directory / "go").touch()


def test_gunicorn_loses_no_request_at_hup(server, two_requests_survive, tmp_path):
    port = free_port()
    master = server("gunicorn", "--bind", f"127.0.0.1:{port}", "restart_wsgi")
    with two_requests_survive(PROXY, port):
        master.send_signal(signal.SIGHUP)
        release_after("Handling signal", tmp_path)


def test_a_socket_that_outlives_gunicorn_loses_no_request(server, two_requests_survive, tmp_path):
    with listener() as kept:
        command = ["gunicorn", "--bind", f"fd://{kept.fileno()}", "restart_wsgi"]
        old = server(*command, pass_fds=[kept.fileno()])
        with two_requests_survive(PROXY, kept.getsockname()[1]):
            old.terminate()
            release_after("Handling signal", tmp_path)
            old.wait(60)
            server(*command, pass_fds=[kept.fileno()])


def test_uwsgi_loses_no_request_at_hup(server, two_requests_survive, tmp_path):
    port = free_port()
    master = server("uwsgi_python3", "--master", "--socket", f"127.0.0.1:{port}", "--module", "restart_wsgi")
    with two_requests_survive("include /etc/nginx/uwsgi_params; uwsgi_pass ", port):
        master.send_signal(signal.SIGHUP)
        release_after("Gracefully killing worker", tmp_path)


def test_php_fpm_loses_no_request_with_process_control_timeout(server, two_requests_survive, tmp_path):
    port, held, config = free_port(), tmp_path / "held", tmp_path / "fpm.conf"
    config.write_text(f"[global]\nerror_log = {tmp_path}/log\nprocess_control_timeout = 30s\n"
                      f"[www]\nlisten = 127.0.0.1:{port}\npm = static\npm.max_children = 1\n")
    master = server(max(glob.glob("/usr/sbin/php-fpm*")), "-n", "--nodaemonize", "--allow-to-run-as-root", "--fpm-config", config)
    with two_requests_survive(f"include /etc/nginx/fastcgi_params; fastcgi_param HELD {held};"
                              f"fastcgi_param SCRIPT_FILENAME {APPS}/restart_fpm.php; fastcgi_pass ", port):
        worker = pathlib.Path("/proc", wait_until(held.read_text), "status")
        wait_until(lambda: "(sleeping)" in worker.read_text(), what="a worker in sleep()")
        master.send_signal(signal.SIGUSR2)
