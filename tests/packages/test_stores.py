"""Redis and PostgreSQL through the sockets, the TLS and the drivers of Python and Go."""

import functools
import os
import pathlib
import shutil
import signal

import pytest

from harness.gateway import freeze, settle
from harness.go_service import GoWorker
from harness.hosted import WORKS, Hosted, make_certificate
from harness.job_workers import check_uris, start_server
from harness.logins import make_keys, start_postgres, start_redis
from harness.postgres import Pooler, Standby, postgres
from harness.python_jobs import Worker, run_python
from harness.redis import Cluster, Watched, redis
from harness.wait import wait_until

WORKERS = {"go": GoWorker, "python": Worker, "python-oldest": functools.partial(Worker, "oldest")}

pytestmark = pytest.mark.release
languages = pytest.mark.parametrize("language", ["go", "python"])
with_oldest = pytest.mark.parametrize("language", list(WORKERS))
kinds = pytest.mark.parametrize("kind", ["postgres", "redis"])
drivers = pytest.mark.parametrize("kind, language", [*(("postgres", each) for each in WORKERS), ("redis", "go"), ("redis", "python")])

ORDERS = [str(number) for number in range(30)]
# Where the table of logins has the words of Node's driver.
PGX_WORDS = {
    "hostname mismatch": "cannot validate certificate for 127.0.0.1",
    "does not support SSL": "server refused TLS",
    "sslmode must be one of disable, allow": "sslmode is invalid",
    "no password supplied": "password authentication failed",
    "channel_binding=require needs": "channel binding",
}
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


@languages
def test_logins_to_redis(keys, request, language):
    logins, without_file = start_redis(keys, request)
    check_uris(WORKERS[language], logins)
    check_uris(WORKERS[language], {without_file: WORKS}, SSL_CERT_FILE=f"{keys}/localhost")


@with_oldest
def test_logins_to_postgres(keys, request, language):
    logins, uri = start_postgres(keys, request)
    own_words = PGX_WORDS if language == "go" else LIBPQ_WORDS
    logins = {each: own_words.get(words, words) for each, words in logins.items()}
    check_uris(WORKERS[language], logins, HOME=keys)
    check_uris(WORKERS[language], {uri("sslmode=require", "gateway"): WORKS}, PGPASSWORD="s3cret:é")
    pathlib.Path(keys, "services").write_text("[shop]\npassword=s3cret:é\n", "utf-8")
    check_uris(WORKERS[language], {uri("service=shop", "gateway"): WORKS}, PGSERVICEFILE=f"{keys}/services")


@languages
def test_a_uri_may_end_in_a_line_break(key, language):
    """A final prefix is refused instead, because keys may be stored under it with the break."""
    postgres().need("idem")
    with WORKERS[language]() as worker:
        for uri in ("memory:", f"unix:{redis().socket}?prefix={key}:&timeout=10s", postgres().uri("idem").replace("?", "?timeout=10s&")):
            worker.ask("open_store", uri + "\n")
            assert worker.ask("ship", key, "first") == "first"
        uri = f"unix:{redis().socket}?timeout=10s&prefix={key}:"
        worker.ask("open_store", uri + "%0A")
        assert worker.ask("ship", key, "second") == "second"
        assert "a line break in prefix" in worker.ask("try_uri", uri + "\n")


@with_oldest
def test_postgres_behind_a_pooler(request, language):
    server, _ = start_server("postgres", request)
    pooler = Pooler(server)
    request.addfinalizer(pooler.stop)
    with WORKERS[language]() as worker:
        worker.ask("open_store", f"postgres://gateway@localhost:{pooler.port}/postgres?timeout=10s")
        assert [worker.ask("settle", ORDERS, result) for result in (1, 2)] == [[1], [1]]


@drivers
def test_the_urls_of_other_clients_work(kind, language):
    with Hosted(kind) as hosted:
        check_uris(WORKERS[language], hosted.list_other_urls(), HOME=hosted.directory)


@languages
@kinds
def test_the_first_use_waits_for_a_server_that_wakes_from_zero_or_is_distant(kind, language):
    with Hosted(kind) as hosted, WORKERS[language]() as worker:
        for use in ("ready", "job"):
            hosted.wire.sleep(3)
            assert worker.ask("try_uri", hosted.uri(), use) == WORKS
        hosted.wire.delay = 0.1
        assert worker.ask("try_uri", hosted.uri()) == WORKS
        if language == "python":
            run_python("-m", "idem_middleware", "list", hosted.uri())


@languages
@kinds
def test_a_server_that_the_system_trusts_is_trusted_unless_the_uri_names_a_file(kind, language):
    with Hosted(kind) as hosted:
        other, verified = make_certificate(hosted.directory, "other"), hosted.verified()
        trusting = {"HOME": hosted.directory, "SSL_CERT_FILE": hosted.certificate}
        check_uris(WORKERS[language], {verified: hosted.untrusted}, HOME=hosted.directory)
        with_file = verified + ("&sslrootcert=" if kind == "postgres" else "&ca=") + other
        check_uris(WORKERS[language], {verified: WORKS, hosted.verified(host="127.0.0.1"): "certificate", with_file: hosted.untrusted}, **trusting)
        if kind == "postgres":
            check_uris(WORKERS[language], {hosted.url("sslrootcert=system"): WORKS, hosted.url("sslaccept=strict"): WORKS, hosted.url("sslmode=verify-ca"): "root certificate"}, **trusting)
            check_uris(WORKERS[language], {verified: hosted.untrusted}, **trusting, PGSSLROOTCERT=other)
            pathlib.Path(hosted.directory, ".postgresql").mkdir()
            shutil.copy(other, f"{hosted.directory}/.postgresql/root.crt")
            check_uris(WORKERS[language], {verified: hosted.untrusted}, **trusting)


@languages
@kinds
def test_the_first_job_after_a_thaw_is_served(kind, language):
    with Hosted(kind) as hosted, WORKERS[language]() as worker:
        worker.ask("open_store", hosted.uri("&connections=1" * (kind == "postgres")))  # A second one would hide the fault.
        assert worker.ask("ship", "before", 1) == 1
        freeze(worker.process.pid)
        hosted.wire.forget_connections()
        settle(2.5)
        worker.send("ship", "after", 2)
        worker.process.send_signal(signal.SIGCONT)
        assert [worker.read(), worker.ask("ship", "before", 3)] == [2, 1]


@drivers
def test_jobs_are_refused_while_the_server_is_down_or_hangs_and_replayed_afterwards(kind, language, request):
    server, uri = start_server(kind, request)
    with WORKERS[language]() as worker:
        worker.ask("open_store", uri)
        assert worker.ask("settle", ORDERS, 1) == [1]
        for stop, resume in [(server.kill, server.start), (server.freeze, server.thaw)]:
            stop()
            assert worker.ask("ship", stop.__name__, "too early") == "store-unavailable"
            resume()
            assert worker.ask("settle", ORDERS, 2) == [1] and worker.ask("settle", [stop.__name__], "later") == ["later"]
        assert any("[store]" in text or "code=store" in text for text in worker.ask("list_warnings"))


@with_oldest
@pytest.mark.parametrize("store", ["postgres", "redis"])
def test_a_duplicate_in_another_process_gets_the_result_that_it_waits_for(uri, key, language):
    with WORKERS[language]() as first, WORKERS[language]() as second:
        for worker in (first, second):
            worker.ask("open_store", uri)
        assert first.ask("ship", key, "hold") == "holding"
        assert second.ask("ship", key, "again", "orders", "0s") == "in-progress"
        second.send("ship", key, "again", "orders", "30s")
        first.send("go on")
        assert first.read() == second.read() == "hold"


@languages
@pytest.mark.parametrize("kind", [Cluster, Watched])
def test_it_follows_a_failover_of_redis(kind, request, language):
    servers = kind()
    request.addfinalizer(servers.stop)
    uri = servers.line().split()[2]
    with WORKERS[language]() as worker:
        worker.ask("open_store", f"{uri}?wait_replicas={2 if kind is Watched else 1},5000&timeout=10s")
        assert worker.ask("settle", ORDERS, 1) == [1]
        worker.ask("open_store", uri)
        worker.ask("settle", ORDERS, 2)
        (servers.masters()[0] if kind is Cluster else servers.master()).kill()
        assert worker.ask("settle", ORDERS, 2) == [1]


@with_oldest
def test_it_follows_a_failover_of_postgres(request, language):
    old, _ = start_server("postgres", request)
    new = Standby(old)
    request.addfinalizer(new.stop)
    old.wait_for_standby()
    with WORKERS[language]() as worker:
        worker.ask("open_store", f"postgres://gateway@127.0.0.1:{new.port},127.0.0.1:{old.port}/postgres?timeout=4s")
        assert worker.ask("settle", ORDERS, 1) == [1]
        old.kill()
        new.promote()
        assert worker.ask("settle", ORDERS, 2) == [1] and worker.ask("settle", ["new"], 3) == [3]


@with_oldest
def test_key_file_hides_results_and_a_changed_record_is_not_replayed(key, tmp_path, language):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    result = "plain text " * 200
    with WORKERS[language]() as worker:
        worker.ask("open_store", f"unix:{redis().socket}?prefix={key}:&timeout=10s&key_file={tmp_path}/keys")
        assert [worker.ask("ship", "1", each) for each in (result, "again")] == [result] * 2
        ((name, cell, _),) = wait_until(lambda: redis().records(key))
        assert b"plain text" not in cell
        redis().cli("SETRANGE", name, str(len(cell) - 20), "changed")
        assert worker.ask("ship", "1", "again") == "response-not-kept"
