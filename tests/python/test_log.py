"""Tests Idem with an application's logging filters and handlers, using a real store and real workers.

python/tests/test_logging.py tests the other rules of logging.
"""

import contextlib
import os
import signal
import socket
import subprocess

import pytest

from harness.client import Http1
from harness.python_jobs import make_environment, run_python
from harness.python_package import find_python, find_uwsgi
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.release
over_redis = pytest.mark.parametrize("store", ["redis"])

FILTERED = """
import logging.config, os, flask
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

logging.config.dictConfig({
    "version": 1,
    "filters": {"request": {"()": lambda: lambda record: flask.request.path}},
    "handlers": {"console": {"class": "logging.StreamHandler", "filters": ["request"]}},
    "root": {"handlers": ["console"]},
})
app = flask.Flask("shop")
install(app, Idem(os.environ["STORE"]))
app.post("/charges")(idempotent(user=lambda: "alice")(lambda: ("paid", 201)))
for key in ("order-1", "order-2", "order-1"):
    answer = app.test_client().post("/charges", headers={"Idempotency-Key": key}, buffered=True)
    print(answer.status_code, "Idempotent-Replayed" in answer.headers)
"""


@pytest.fixture
def volatile_redis():
    server = Redis()
    yield f"redis://127.0.0.1:{server.port}"
    server.stop()


def test_a_filter_that_reads_the_request_fails_none_when_redis_has_no_appendonly(volatile_redis):
    done = run_python("-c", FILTERED, versions="oldest", STORE=f"{volatile_redis}?timeout=10s")
    assert done.stdout.splitlines() == ["201 False", "201 False", "201 True"]
    assert "appendonly" in done.stderr and "logging has raised RuntimeError" in done.stderr


@pytest.fixture
def variables(uri, tmp_path):
    return {"STORE": uri, "RESULTS": str(tmp_path), "PYTHON": find_python("oldest")}


@contextlib.contextmanager
def serve(command, variables, **more):
    with subprocess.Popen(command, env=make_environment(**variables), stdin=subprocess.DEVNULL, start_new_session=True, **more) as master:
        try:
            yield
        finally:
            os.killpg(master.pid, signal.SIGKILL)


def check_results(folder):
    """Checks that the payment job's lease did not expire, and that an alert was mailed for each key in doubt.

    The worker exits right after that job, before the slow mail server has received all the alerts.
    """

    def read(name):
        return (folder / name).read_text().splitlines() if (folder / name).exists() else []

    wait_until(lambda: read("payment"), 120)
    assert (read("duplicate"), read("payment")) == (["in-progress"], ["paid"])
    wait_until(lambda: len(read("mails")) == 3)
    assert read("mails") == read("doubts")


@over_redis
@pytest.mark.parametrize("how", ["plain", "fork"])
def test_a_handler_that_hangs_lets_no_lease_expire(how, variables, tmp_path):
    run_python("-m", "hung_mail", how, versions="oldest", **variables)
    check_results(tmp_path)


@over_redis
def test_it_lets_none_expire_in_a_worker_of_uwsgi(variables, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = f"{find_uwsgi()} --master --max-requests 1 --min-worker-lifetime 1 --module hung_mail --http-socket fd://{listener.fileno()}"
        with serve(command.split(), variables, pass_fds=[listener.fileno()]), Http1(listener.getsockname()[1]) as client:
            client.send("/", body=b"")
            check_results(tmp_path)


@over_redis
def test_it_lets_none_expire_in_a_worker_of_celery(variables, volatile_redis, tmp_path):
    variables["BROKER"] = volatile_redis
    run_python("-m", "hung_mail", "send", versions="oldest", **variables)
    words = "-m celery -A hung_mail worker --pool prefork --concurrency 1 --without-mingle --without-gossip --without-heartbeat"
    with serve([variables["PYTHON"], *words.split()], variables):
        check_results(tmp_path)
