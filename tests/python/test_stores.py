"""Redis and PostgreSQL through Python's sockets, its TLS and psycopg."""

import os
import pathlib
import shutil
import signal

import pytest

from harness.gateway import freeze, settle
from harness.hosted import PASSWORD, WORKS, Hosted, make_certificate
from harness.logins import make_keys, start_postgres, start_redis
from harness.postgres import Pooler, Postgres, Standby
from harness.python_jobs import Worker, both_versions, run_python
from harness.redis import Cluster, Redis, Watched, redis
from harness.wait import wait_until

pytestmark = pytest.mark.extra
kinds = pytest.mark.parametrize("kind", ["postgres", "redis"])
drivers = pytest.mark.parametrize("kind, versions", [("postgres", "newest"), ("postgres", "oldest"), ("redis", "newest")])
ORDERS = list(range(30))
# Where the table of logins has the words of Node's driver.
LIBPQ_WORDS = {
    "hostname mismatch": "does not match host name",
    "needs a root certificate": "root certificate file",
    "sslmode must be one of disable, allow": "invalid sslmode value",
    "channel_binding=require needs": "channel binding required",
}


@pytest.fixture(scope="module")
def keys():
    with make_keys() as directory:
        yield directory


def check(expected, versions="newest", **environment):
    with Worker(versions, **environment) as worker:
        results = {uri: worker.ask("try_uri", uri + "&timeout=20s") for uri in expected}
    wrong = [f"{uri} lacks {expected[uri]!r}: {result}" for uri, result in results.items() if expected[uri] not in result or PASSWORD in result]
    assert not wrong, "\n".join(wrong)


def start_server(kind, request):
    """Returns a server that keeps its records, and its URI."""
    server = Postgres() if kind == "postgres" else Redis("--appendonly", "yes", "--appendfsync", "always")
    request.addfinalizer(server.stop)
    if kind == "redis":
        return server, f"redis://127.0.0.1:{server.port}?timeout=2s"
    server.need("idem")
    return server, f"postgres://gateway@127.0.0.1:{server.port}/postgres?timeout=2s"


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


# ---- logins ----


def test_logins_to_redis(keys, request):
    logins, without_file = start_redis(keys, request)
    check(logins)
    check({without_file: WORKS}, SSL_CERT_FILE=f"{keys}/localhost")


@both_versions
def test_logins_to_postgres(keys, request, versions):
    logins, uri = start_postgres(keys, request)
    logins = {each: LIBPQ_WORDS.get(words, words) for each, words in logins.items()}
    check(logins, versions, HOME=keys)
    check({uri("sslmode=require", "gateway"): WORKS}, versions, PGPASSWORD="s3cret:é")
    pathlib.Path(keys, "services").write_text("[shop]\npassword=s3cret:é\n", "utf-8")
    check({uri("service=shop", "gateway"): WORKS}, versions, PGSERVICEFILE=f"{keys}/services")


@both_versions
def test_postgres_behind_a_pooler(request, versions):
    server, _ = start_server("postgres", request)
    pooler = Pooler(server)
    request.addfinalizer(pooler.stop)
    with Worker(versions) as worker:
        worker.ask("open_store", f"postgres://gateway@localhost:{pooler.port}/postgres?timeout=10s")
        assert [worker.ask("settle", ORDERS, result) for result in (1, 2)] == [[1], [1]]


# ---- hosted databases ----


@drivers
def test_the_urls_of_other_clients_work(kind, versions):
    with Hosted(kind) as hosted:
        check(hosted.list_other_urls(), versions, HOME=hosted.directory)


@kinds
def test_the_first_use_waits_for_a_server_that_wakes_from_zero_or_is_distant(kind):
    with Hosted(kind) as hosted, Worker() as worker:
        for use in ("ready", "job"):
            hosted.wire.sleep(3)
            assert worker.ask("try_uri", hosted.uri(), use) == WORKS
        hosted.wire.delay = 0.1
        assert worker.ask("try_uri", hosted.uri()) == WORKS
        run_python("-m", "idem_middleware", "list", hosted.uri())


@kinds
def test_a_silent_server_is_given_up_after_connect_timeout(kind):
    with Hosted(kind) as hosted, Worker() as worker:
        hosted.wire.sleep(8)  # The default would wait for it.
        said = worker.ask("try_uri", hosted.uri("&connect_timeout=2"), "ready")
        assert "the store is not ready" in said and ("raise connect_timeout" if kind == "postgres" else "in time") in said


@kinds
def test_a_server_that_python_trusts_is_trusted_unless_the_uri_names_a_file(kind):
    with Hosted(kind) as hosted:
        other, verified = make_certificate(hosted.directory, "other"), hosted.verified()
        trusting = {"HOME": hosted.directory, "SSL_CERT_FILE": hosted.certificate}
        check({verified: hosted.untrusted}, HOME=hosted.directory)
        with_file = verified + ("&sslrootcert=" if kind == "postgres" else "&ca=") + other
        check({verified: WORKS, hosted.verified(host="127.0.0.1"): "certificate", with_file: hosted.untrusted}, **trusting)
        if kind == "postgres":
            check({hosted.url("sslrootcert=system"): WORKS, hosted.url("sslaccept=strict"): WORKS, hosted.url("sslmode=verify-ca"): "root certificate"}, **trusting)
            check({verified: hosted.untrusted}, **trusting, PGSSLROOTCERT=other)
            pathlib.Path(hosted.directory, ".postgresql").mkdir()
            shutil.copy(other, f"{hosted.directory}/.postgresql/root.crt")
            check({verified: hosted.untrusted}, **trusting)


@kinds
def test_the_first_job_after_a_thaw_is_served(kind):
    with Hosted(kind) as hosted, Worker() as worker:
        worker.ask("open_store", hosted.uri("&connections=1" * (kind == "postgres")))  # A second one would hide the fault.
        assert worker.ask("ship", "before", 1) == 1
        freeze(worker.process.pid)
        hosted.wire.forget_connections()
        settle(2.5)
        worker.send("ship", "after", 2)
        worker.process.send_signal(signal.SIGCONT)
        assert [worker.read(), worker.ask("ship", "before", 3)] == [2, 1]


# ---- outages ----


@drivers
def test_jobs_are_refused_while_the_server_is_down_or_hangs_and_replayed_afterwards(kind, versions, request):
    server, uri = start_server(kind, request)
    with Worker(versions) as worker:
        worker.ask("open_store", uri)
        assert worker.ask("settle", ORDERS, 1) == [1]
        for stop, resume in [(server.kill, server.start), (server.freeze, server.thaw)]:
            stop()
            assert worker.ask("ship", stop.__name__, "too early") == "store-unavailable"
            resume()
            assert worker.ask("settle", ORDERS, 2) == [1] and worker.ask("settle", [stop.__name__], "later") == ["later"]
        assert any("[store]" in text for text in worker.ask("list_warnings"))


def test_a_lost_connection_that_a_child_shares_costs_no_processor_time(request):
    server, uri = start_server("postgres", request)
    with Worker() as worker:
        worker.ask("open_store", uri)
        worker.ask("settle", [1], 1)
        worker.ask("fork_sleeper")
        server.refuse_connections()
        assert worker.ask("count_idle_steps") < 100


@both_versions
@pytest.mark.parametrize("store", ["postgres"])
def test_a_duplicate_in_another_process_gets_the_result_that_it_waits_for(uri, key, versions):
    with Worker(versions) as first, Worker(versions) as second:
        for worker in (first, second):
            worker.ask("open_store", uri)
        assert first.ask("ship", key, "hold") == "holding"
        assert second.ask("ship", key, "again", wait=0) == "in-progress"
        second.send("ship", key, "again", wait="30s")
        first.send("go on")
        assert first.read() == second.read() == "hold"


@pytest.mark.parametrize("kind", [Cluster, Watched])
def test_it_follows_a_failover_of_redis(kind, request):
    servers = kind()
    request.addfinalizer(servers.stop)
    uri = servers.line().split()[2]
    with Worker() as worker:
        worker.ask("open_store", f"{uri}?wait_replicas={2 if kind is Watched else 1},5000&timeout=10s")
        assert worker.ask("settle", ORDERS, 1) == [1]
        worker.ask("open_store", uri)
        worker.ask("settle", ORDERS, 2)
        (servers.masters()[0] if kind is Cluster else servers.master()).kill()
        assert worker.ask("settle", ORDERS, 2) == [1]


@both_versions
def test_it_follows_a_failover_of_postgres(request, versions):
    old, _ = start_server("postgres", request)
    new = Standby(old)
    request.addfinalizer(new.stop)
    old.wait_for_standby()
    with Worker(versions) as worker:
        worker.ask("open_store", f"postgres://gateway@127.0.0.1:{new.port},127.0.0.1:{old.port}/postgres?timeout=4s")
        assert worker.ask("settle", ORDERS, 1) == [1]
        old.kill()
        new.promote()
        assert worker.ask("settle", ORDERS, 2) == [1] and worker.ask("settle", ["new"], 3) == [3]


# ---- encryption ----


@both_versions
def test_key_file_hides_results_and_a_changed_record_is_not_replayed(key, tmp_path, versions):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    result = "plain text " * 200
    with Worker(versions) as worker:
        worker.ask("open_store", f"unix:{redis().socket}?prefix={key}:&timeout=10s&key_file={tmp_path}/keys")
        assert [worker.ask("ship", 1, each) for each in (result, "again")] == [result] * 2
        ((name, cell, _),) = wait_until(lambda: redis().records(key))
        assert b"plain text" not in cell
        redis().cli("SETRANGE", name, str(len(cell) - 20), "changed")
        assert worker.ask("ship", 1, "again") == "response-not-kept"
