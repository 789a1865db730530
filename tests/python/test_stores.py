"""Redis and PostgreSQL through Python's sockets, its TLS and psycopg."""

import os

import pytest

from harness.hosted import PASSWORD, Hosted
from harness.job_workers import start_server
from harness.python_jobs import Worker, run_python
from harness.wait import wait_until
from harness.wire import Wire

pytestmark = pytest.mark.release
kinds = pytest.mark.parametrize("kind", ["postgres", "redis"])


# ---- what is refused at once ----


def test_a_store_that_cannot_work_is_refused_with_its_cure(tmp_path):
    with Worker(KUBERNETES_SERVICE_HOST="somewhere") as worker:
        for uri, words in {
            f"lmdb:{tmp_path}": '"lmdb": unknown URI scheme; use redis://HOST or postgres://HOST/DATABASE',
            "mysql://me:s3cret@localhost": "use redis://HOST or postgres://HOST/DATABASE",
            "memory:": "Use Redis or PostgreSQL, or set the option local_store",
            "": "IDEM_STORE_URI",
            f"redis://localhost?key_file={tmp_path}/none": "No such file",
            f"rediss://:s3cret@localhost?ca={tmp_path}/none": "cannot use ca=",
        }.items():
            said = worker.ask("try_uri", uri)
            assert words in said and PASSWORD not in said and "IdemError" not in said and "TryLater" not in said


@pytest.mark.parametrize("module, uri, cure", [("psycopg", "postgres://localhost", "psycopg[binary]"), ("cryptography", "redis://localhost?key_file=%s", "pip install cryptography")])
def test_a_missing_library_is_named(module, uri, cure, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    program = f"import idem_middleware; idem_middleware.Idem({uri.replace('%s', f'{tmp_path}/keys')!r})"
    said = run_python("-S", "-c", program, code=1).stderr.splitlines()[-1]  # -S hides all installed packages.
    assert said.startswith("ImportError") and module in said and cure in said


# ---- hosted databases ----


@kinds
def test_a_silent_server_is_given_up_after_connect_timeout(kind):
    with Hosted(kind) as hosted, Worker() as worker:
        hosted.wire.sleep(8)  # The default would wait for it.
        said = worker.ask("try_uri", hosted.uri("&connect_timeout=2"), "ready")
        assert "the store is not ready" in said and ("raise connect_timeout" if kind == "postgres" else "in time") in said


# ---- outages ----


def test_a_lost_connection_that_a_child_shares_costs_no_processor_time(request):
    server, uri = start_server("postgres", request)
    with Worker() as worker:
        worker.ask("open_store", uri)
        worker.ask("settle", [1], 1)
        worker.ask("fork_sleeper")
        server.refuse_connections()
        assert worker.ask("count_idle_steps") < 100


# ---- over a wire that stalls ----


def start_behind_wire(kind, request):
    server, uri = start_server(kind, request)
    wire = Wire(server.port)
    request.addfinalizer(wire.close)
    return server, wire, uri.replace(f":{server.port}", f":{wire.port}").replace("timeout=2s", "timeout=30s")


def test_a_login_that_ends_after_close_leaves_no_connection(request):
    _, wire, uri = start_behind_wire("postgres", request)
    wire.is_awake.clear()
    with Worker() as worker:
        worker.send("close_during_login", uri)
        wait_until(lambda: wire.clients, 60)
        before = worker.ask("go on")
        wire.is_awake.set()
        wait_until(lambda: len(os.listdir(f"/proc/{worker.process.pid}/fd")) == before, 60)


def test_a_burst_of_large_results_waits_outside_the_engine(request):
    _, wire, uri = start_behind_wire("redis", request)
    wire.delay = 0.02
    with Worker() as worker:
        worker.ask("open_store", uri)
        delivered, most_at_store = worker.ask("ship_together", 30, 900_000)
        assert (delivered, worker.ask("list_warnings")) == (30, []) and most_at_store <= 2
