"""The packages count and log the doubts of a killed process, without a gateway and without a retry."""

import concurrent.futures
import contextlib
import json
import re
import subprocess
import time

import pytest

from harness.client import request
from harness.gateway import settle
from harness.job_workers import start_server
from harness.languages import LANGUAGES, find_language
from harness.outcomes import describe
from harness.python_jobs import make_environment, run_python
from harness.python_package import find_python
from harness.wait import wait_until

pytestmark = pytest.mark.release

PATIENCE = 240


@pytest.fixture
def start(tmp_path):
    with contextlib.ExitStack() as cleanup:

        def start_one(form, uri, census="", **options):
            service = LANGUAGES[find_language(form)].application(tmp_path, form, uri, options=options, environment={"IDEM_CENSUS": census})
            cleanup.callback(service.start().stop)
            read_metrics(service)  # This opens its store.
            return service

        yield start_one


@pytest.fixture
def open_server(request):
    def open_one(kind):
        server, uri = start_server(kind, request)
        return server, uri.replace("timeout=2s", "timeout=20s")

    return open_one


def read_metrics(service):
    """Returns the values by each sample's name and its state or cause."""
    samples = json.loads(request(service, "/idem-metrics", None, method="GET", body=b"").body.lower())
    return {" ".join([each["name"], *(each["labels"][name] for name in ("state", "cause") if name in each["labels"])]): each["value"] for each in samples}


def await_count(service, count):
    def is_counted():
        time.sleep(0.5)  # Scrapes are not free.
        metrics = read_metrics(service)
        return metrics["idempotency_doubts_exact"] == 1 and metrics["idempotency_keys in_doubt"] == count

    wait_until(is_counted, PATIENCE)


def kill_during_requests(victim, count):
    with contextlib.ExitStack() as clients:
        for number in range(count):
            clients.enter_context(victim.send("/a?gate=1", f"order-{number}"))
        wait_until(lambda: victim.count() == count, PATIENCE)
        victim.stop()


def list_logged(service):
    return sorted(re.findall(r"The key (\w{64}) is in doubt \(cause gateway-died\)", service.said()))


def list_keys(service):
    return [json.loads(line) for line in run_python("-m", "idem_middleware", "list", "--json", IDEM_STORE_URI=service.config["uri"]).stdout.splitlines()]


def test_each_package_logs_and_counts_the_doubts_of_a_killed_process(start, open_server):
    """The survivors wait for their first count together."""
    survivors = []
    for form, kind in (("fastapi", "redis"), ("go", "postgres"), ("wasm", "redis"), ("express5", "postgres")):
        _, uri = open_server(kind)
        kill_during_requests(start(form, uri, census="off", lease="8s"), 5)
        survivors.append(start(form, uri))
    for survivor in survivors:
        await_count(survivor, 5)
        wait_until(lambda survivor=survivor: len(list_logged(survivor)) >= 5)
        listed = run_python("-m", "idem_middleware", "list", IDEM_STORE_URI=survivor.config["uri"]).stdout
        assert list_logged(survivor) == sorted(re.findall(r"\w{64}", listed))
        metrics = read_metrics(survivor)
        assert metrics["idempotency_doubts gateway-died"] == 5 and 23 < metrics["idempotency_doubt_expiry_seconds"] / 3600 <= 168
        wait_until(lambda survivor=survivor: [round(key["expires_in_ms"] / 3600e3) for key in list_keys(survivor)] == [168] * 5, PATIENCE)
        assert all(key["sent_at"] < key["in_doubt_since"] and key["sent_at"] in listed for key in list_keys(survivor))


@pytest.mark.sweep
@pytest.mark.parametrize("kind", ["redis", "postgres"])
def test_one_follower_replaces_a_killed_leader_and_all_report_its_count(start, open_server, kind):
    _, uri = open_server(kind)
    leader = start("fastapi", uri, lease="10s")
    await_count(leader, 0)
    followers = [start("fastapi", uri) for _ in range(2)]
    kill_during_requests(leader, 5)
    for follower in followers:
        await_count(follower, 5)
    logged = [key for follower in followers for key in list_logged(follower)]
    assert len(logged) == 5
    for key in logged:
        run_python("-m", "idem_middleware", "resolve", key, "--retry", "--yes", IDEM_STORE_URI=uri)
    for follower in followers:
        await_count(follower, 0)


@pytest.mark.sweep
def test_an_idle_process_lets_postgresql_sleep_although_it_is_scraped(start, open_server):
    """One server then ends its connections, as it does to sleep. The other allows no new login, as after a token has expired."""
    (sleeper, first_uri), (locked, second_uri) = open_server("postgres"), open_server("postgres")
    services = start("fastapi", first_uri), start("fastapi", second_uri)
    of_idem = "FROM pg_stat_activity WHERE usename = 'gateway'"

    def count_connections(server, condition="true"):
        time.sleep(1)
        assert all(read_metrics(service)["idempotency_store_up"] == 1 for service in services)
        return int(server.sql(f"SELECT count(*) {of_idem} AND {condition}"))

    assert [describe(service.post("/a", "before")) for service in services] == ["201"] * 2
    wait_until(lambda: not any(count_connections(each, "state_change > now() - interval '35 s'") for each in (sleeper, locked)), PATIENCE)
    sleeper.sql(f"SELECT pg_terminate_backend(pid, 30000) {of_idem}")
    locked.sql("ALTER ROLE gateway NOLOGIN")
    assert not any(count_connections(sleeper) for _ in range(35))
    for service in services:
        assert [describe(service.post("/a", key)) for key in ("before", "after")] == ["201 replayed", "201"]


IDLE_WORKERS = """
import sys, time
from idem_middleware import Idem
workers = [Idem(sys.argv[1]) for _ in range(int(sys.argv[2]))]
for worker in workers:
    worker.metrics()
time.sleep(68)
"""


@pytest.mark.sweep
def test_fifty_workers_count_no_more_often_than_one(open_server):
    def count_reads_of_the_index(workers, server, uri):
        run_python("-c", IDLE_WORKERS, uri, str(workers), IDEM_CENSUS="on")
        return int(re.search(r"cmdstat_zrangebyscore:calls=(\d+)", server.cli("INFO", "commandstats"))[1])

    with concurrent.futures.ThreadPoolExecutor() as threads:
        one, fifty = (threads.submit(count_reads_of_the_index, workers, *open_server("redis")) for workers in (1, 50))
    assert fifty.result() <= 2 * one.result()


FORKS = """
import os, sys, time
from idem_middleware import Idem
idem = Idem(sys.argv[1], lease="1s")

def run_in_fork(key, work):
    if os.fork() == 0:
        idem.once("job", key=lambda: key, ttl="1d")(work)()
        os._exit(0)
    os.wait()

def count_doubts():
    time.sleep(1)
    return sum(value for name, _, value in idem.metrics() if name == "idempotency_keys")
"""


def test_a_fork_that_exits_after_its_job_does_not_count_as_dead(open_server):
    """Each heartbeat that is left behind asks for a search of all keys. The first job renews its lease many times."""
    server, uri = open_server("redis")
    server.cli("ZADD", "idem:doubts", str(2**50 + 1), "changes", str(2**50 + 1), "built")  # an empty index
    run_python("-c", FORKS + "for key in range(10): run_in_fork(key % 8, lambda: time.sleep(0.05 if key else 4))", uri)
    assert int(re.search(r"cmdstat_zadd:calls=(\d+)", server.cli("INFO", "commandstats"))[1]) > 8
    wait_until(lambda: server.cli("ZCOUNT", "idem:doubts", "0", f"({2**50}") == "0")


CRASH_AFTER_A_REST = """
assert not any(count_doubts() for _ in range(170))
run_in_fork("crashes", lambda: time.sleep(2) or os._exit(1))
assert any(count_doubts() for _ in range(150))
"""


@pytest.mark.sweep
def test_a_parent_that_has_let_postgresql_sleep_sees_the_crash_of_its_child(open_server):
    command = [find_python("newest"), "-c", FORKS + CRASH_AFTER_A_REST, open_server("postgres")[1]]
    subprocess.run(command, env=make_environment(IDEM_CENSUS=""), timeout=600, check=True)


@pytest.mark.sweep
@pytest.mark.parametrize("form", ["wasm", "fastapi", "go"])
def test_a_thousand_doubts_cost_an_idle_process_few_commands_and_hide_no_news(start, open_server, form):
    """pytest -s prints the figures."""
    server, uri = open_server("redis")
    victim = start(form, uri, census="off", lease="5s")
    assert {victim.post("/a?status=504", f"lost-{number}").status for number in range(1000)} == {504}
    idle = start(form, uri)
    await_count(idle, 1000)
    settle(25)
    before = int(server.info("total_commands_processed"))
    settle(60)
    rate = (int(server.info("total_commands_processed")) - before) / 60
    assert rate <= 4.5  # A count every half hour adds 1.1.

    victim.forget()
    kill_during_requests(victim, 5)
    killed = time.monotonic()
    wait_until(lambda: len(list_logged(idle)) == 5, 120)
    print(f"{form}: {rate:.1f} commands a second, and a crash is logged after {time.monotonic() - killed:.0f} s")
    run_python("-m", "idem_middleware", "resolve", list_logged(idle)[0], "--retry", "--yes", IDEM_STORE_URI=uri)
    await_count(idle, 1004)


def test_a_rollback_counts_as_unfinished_and_has_no_expiry_to_warn_of(start, open_server):
    service = start("wasm", open_server("postgres")[1], transaction=True)
    assert service.post("/a?status=500", "order-1").status == 500
    await_count(service, 1)
    metrics = read_metrics(service)
    assert metrics["idempotency_doubts unfinished"] == 1 and "idempotency_doubt_expiry_seconds" not in metrics
