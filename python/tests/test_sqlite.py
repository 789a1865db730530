"""The store sqlite:. Its rules are the engine's, so these tests hold for Node and Go too."""

import concurrent.futures
import contextlib
import fcntl
import functools
import itertools
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import threading
import time

import pytest

import idem_middleware
from idem_middleware import Idem, TryLater, _admin
from tools import attempt, by_order, records, refuses, wait_until

PLATFORMS = [
    "KUBERNETES_SERVICE_HOST",
    "AWS_LAMBDA_FUNCTION_NAME",
    "VERCEL",
    "DYNO",
    "K_SERVICE",
    "CLOUD_RUN_JOB",
    "ECS_CONTAINER_METADATA_URI_V4",
    "RENDER",
    "RAILWAY_ENVIRONMENT_ID",
    "FLY_APP_NAME",
    "GAE_SERVICE",
    "WEBSITE_SITE_NAME",
    "CONTAINER_APP_NAME",
]
REFUSED = "store-unavailable"


def name_store(directory, options="timeout=30s"):
    return f"sqlite:{directory}?single_server=yes&{options}"


@pytest.fixture
def file(tmp_path):
    return tmp_path / "idem.sqlite3"


@pytest.fixture
def make_job(tmp_path, cleanup):
    """Each job opens the store anew. It returns its second argument, or the code of its refusal."""

    def make(uri_options="timeout=30s", directory=tmp_path, **options):
        idem = Idem(name_store(directory, uri_options), ttl="1d")
        cleanup.callback(idem.close)
        job = idem.once("ship", key=by_order, input=by_order, **options)(lambda order, label: label)
        return lambda order, label: attempt(job, order, label)

    return make


@pytest.fixture
def slow_down(monkeypatch):
    """Its function makes the store's creation take so many seconds longer, as slow syncs do."""

    def add_delay(seconds):
        class SlowConnection(sqlite3.Connection):
            def execute(self, statement, *values):
                if statement.startswith("CREATE TABLE IF NOT EXISTS cells"):
                    time.sleep(seconds)
                return super().execute(statement, *values)

        monkeypatch.setattr(sqlite3, "connect", functools.partial(sqlite3.connect, factory=SlowConnection))

    return add_delay


@pytest.fixture
def during_next_write(monkeypatch):
    """Calls a function of this list once, while the store has written a cell and not yet committed it."""
    functions = []

    class PausingConnection(sqlite3.Connection):
        def execute(self, statement, *values):
            if functions and "INTO swap" in statement:
                self.create_function("pause", 0, lambda: functions.pop()() if functions else None)
                super().execute("CREATE TEMP TRIGGER IF NOT EXISTS pause AFTER INSERT ON main.cells BEGIN SELECT pause(); END")
            return super().execute(statement, *values)

    monkeypatch.setattr(sqlite3, "connect", functools.partial(sqlite3.connect, factory=PausingConnection))
    return functions


def connect(file):
    return contextlib.closing(sqlite3.connect(file, isolation_level=None, timeout=30))


def run_sql(file, statement):
    with connect(file) as connection:
        return connection.execute(statement).fetchall()


def has_alerted(words):
    return any(record.idem_code == "store" and words in record.getMessage() for record in records)


def run_python(uri, *words):
    environment = {**os.environ, "IDEM_STORE_URI": uri, "PYTHONPATH": os.path.dirname(idem_middleware.__path__[0])}
    return subprocess.run([sys.executable, *words], env=environment, capture_output=True, text=True, timeout=120, check=False)


def test_a_response_outlives_a_restart_in_private_files(open_shop, tmp_path, monkeypatch):
    monkeypatch.setenv("WEB_CONCURRENCY", "4")
    shop = open_shop(name_store(tmp_path))
    assert shop.post() == "201"
    shop.idem.close()
    assert [shop.post(), shop.post(body="[]"), len(shop.runs)] == ["201 replayed", "422 key-reused", 1]
    assert {path.name: path.stat().st_mode & 0o777 for path in tmp_path.iterdir()} == {
        f"idem.sqlite3{end}": 0o600 for end in ("", "-journal", "-lock")
    }
    store = shop.idem.stats()["store"]
    assert (store["kind"], store["limit_bytes"]) == ("sqlite", 1 << 30) and store["used_bytes"] > 0


@pytest.mark.parametrize("framework", ["flask"])
def test_a_double_click_and_a_webhook_run_once(open_shop, tmp_path):
    form = open_shop(name_store(tmp_path), contract="double-submit", window="1m")
    hook = open_shop(name_store(tmp_path), contract="github-webhooks", user=None)
    for _ in range(2):
        form.post(key=None, headers={"Content-Type": "application/x-www-form-urlencoded"}, body="a=1")
        hook.post(key=None, headers={"X-GitHub-Delivery": "1"})
    assert (len(form.runs), len(hook.runs)) == (1, 1)


def test_after_a_kill_the_answer_stays_and_the_doubt_is_resolved(make_job, tmp_path):
    uri, command = name_store(tmp_path), ("-m", "idem_middleware")
    assert "there is no store in" in run_python(uri, *command, "list").stderr
    program = """if True:
        import os, idem_middleware
        idem = idem_middleware.Idem(os.environ["IDEM_STORE_URI"], lease="1s", ttl="1d")
        ship = idem.once("ship", key=lambda order: order, input=lambda order: order)(lambda order, work: work())
        ship("done", lambda: "first")
        ship("cut", lambda: os.kill(os.getpid(), 9))"""
    assert run_python(uri, "-c", program).returncode == -signal.SIGKILL
    ship = make_job()
    assert ship("done", "second") == "first"
    wait_until(lambda: ship("cut", "second") == "outcome-unknown")
    doubt = json.loads(run_python(uri, *command, "list", "--state", "in_doubt", "--json").stdout)
    assert run_python(uri, *command, "resolve", doubt["id"], "--retry", "--yes").returncode == 0
    assert ship("cut", "third") == "third"


def test_duplicates_wait_for_a_large_result_of_another_worker(tmp_path, cleanup):
    """Together, their replays exceed a batch."""
    idem, label, has_begun = Idem(name_store(tmp_path), ttl="1d"), os.urandom(600_000), threading.Event()
    cleanup.callback(idem.close)

    @idem.once("ship", key=by_order, input=by_order, wait="1m")
    def repeat(order):
        return "again"

    other = Idem(name_store(tmp_path), ttl="1d")
    cleanup.callback(other.close)

    @other.once("ship", key=by_order, input=by_order)
    def ship(order):
        has_begun.set()
        wait_until(lambda: idem.stats()["waiters"] == 8)
        return label

    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        first = pool.submit(ship, "a")
        assert has_begun.wait(60)
        assert {*pool.map(repeat, "a" * 8), first.result()} == {label}


def test_a_fork_during_writes_leaves_the_child_a_working_store(tmp_path):
    program = """if True:
        import itertools, os, threading, idem_middleware
        ship = idem_middleware.Idem(os.environ["IDEM_STORE_URI"], ttl="1d").once("ship", key=lambda order: order)(lambda order: os.getpid())
        ship("first")
        threading.Thread(target=lambda: all(map(ship, map(str, itertools.count()))), daemon=True).start()
        for order in "abcdefgh":
            if (child := os.fork()) == 0:
                os._exit(ship(order) != os.getpid())
            assert os.wait()[1] == 0 and ship(order) == child"""
    done = run_python(name_store(tmp_path), "-c", program)
    assert done.returncode == 0, done.stderr


def test_a_service_that_copies_its_store_during_a_write_keeps_other_workers_out(make_job, tmp_path, tmp_path_factory, during_next_write):
    program = """if True:
        import os, idem_middleware
        idem = idem_middleware.Idem(os.environ["IDEM_STORE_URI"], ttl="1d")
        idem.once("ship", key=lambda order: order, input=lambda order: order)(lambda order: print("ran"))("b")"""
    ship, others = make_job(), []
    ship("a", 1)

    def back_up():
        shutil.copytree(tmp_path, tmp_path_factory.mktemp("backup"), dirs_exist_ok=True)
        others.append(run_python(name_store(tmp_path, "timeout=300ms"), "-c", program))

    during_next_write.append(back_up)
    assert (ship("b", 1), others[0].stdout) == (1, "")
    assert "keeps the file locked" in others[0].stderr


def test_the_locks_file_is_made_again_for_all_who_share_the_store(make_job, file, tmp_path):
    ship, lock = make_job(), tmp_path / "idem.sqlite3-lock"
    assert ship("a", 1) == 1
    file.chmod(0o660)
    lock.unlink()
    assert [ship("b", 1), lock.stat().st_mode & 0o777] == [1, 0o660]


def test_a_lock_that_cannot_be_opened_leaves_no_doubt(make_job, tmp_path):
    ship, lock = make_job(), tmp_path / "idem.sqlite3-lock"
    assert ship("a", 1) == 1
    lock.unlink()
    lock.mkdir()
    assert ship("b", 1) == REFUSED and has_alerted("the file cannot be opened")
    lock.rmdir()
    assert ship("b", 2) == 2


@pytest.mark.parametrize("trouble", ["wait", "lock", "statement"])
def test_after_a_wait_or_a_failure_each_write_takes_the_second_lock_and_frees_it(
    make_job, tmp_path, during_next_write, monkeypatch, trouble
):
    def is_free():
        with open(tmp_path / "idem.sqlite3-lock") as other:
            try:
                flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
        return True

    def fail_once(lock, operation):
        if failures and operation != fcntl.LOCK_UN:
            raise failures.pop()
        flock(lock, operation)

    flock, failures, seen = fcntl.flock, [], []
    monkeypatch.setattr(fcntl, "flock", fail_once)
    ship = make_job()
    assert ship("a", 1) == 1
    if trouble == "statement":
        during_next_write.append(lambda: 1 / 0)
    else:
        failures.append(BlockingIOError() if trouble == "wait" else OSError("No locks available"))
    ship("b", 1)
    assert not failures and not during_next_write
    during_next_write.append(lambda: seen.append(is_free()))
    assert (ship("c", 1), seen) == (1, [False])
    wait_until(is_free)


def test_a_busy_lock_is_not_taken_for_wal(make_job, monkeypatch):
    tries, lock = itertools.count(), fcntl.flock

    def fail_every_second_try(file, operation):
        if operation != fcntl.LOCK_UN and next(tries) % 2:
            raise BlockingIOError
        lock(file, operation)

    monkeypatch.setattr(fcntl, "flock", fail_every_second_try)
    assert make_job()("a", 1) == 1 and not has_alerted("WAL")


def test_a_full_store_replays_and_heals_when_keys_expire(make_job, file):
    ship, label = make_job("timeout=30s&size=1m"), b"x" * 600_000
    assert [ship(order, label) == label for order in "ab"] == [True, True]
    assert [ship("c", 1), ship("a", 1) == label] == [REFUSED, True]
    assert has_alerted("Raise the URI's size")
    run_sql(file, "UPDATE cells SET expires_ms = 1")
    assert [ship("c", 2), ship("a", 2)] == [2, 2]
    assert run_sql(file, "SELECT count(*) FROM cells WHERE expires_ms = 1") == [(0,)]


def test_a_full_store_still_records_how_running_work_ends(tmp_path, make_job, cleanup):
    idem, fill = Idem(name_store(tmp_path, "timeout=30s&size=1m"), ttl="1d"), make_job("timeout=30s&size=1m")
    cleanup.callback(idem.close)

    @idem.once("pay", key=by_order)
    def pay(order):
        if order == "outer":
            assert attempt(pay, "failing") == "ConnectionError"
            return "paid"
        assert [fill(each, b"x" * 600_000) == REFUSED for each in "abc"] == [False, False, True]
        raise ConnectionError

    assert [attempt(pay, order) for order in ("outer", "outer", "failing", "new")] == ["paid", "paid", "outcome-unknown", REFUSED]


def test_a_listing_has_each_key_of_several_pages_once(tmp_path, cleanup):
    """The store reads 100 keys at a time."""
    idem = Idem(name_store(tmp_path), ttl="1d")
    cleanup.callback(idem.close)
    divide = idem.once("divide", key=by_order)(lambda order: 1 / (order // 200))
    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        assert list(pool.map(lambda order: attempt(divide, order), range(250))) == ["ZeroDivisionError"] * 200 + [1] * 50
    for query, count in (({}, 250), ({"state": "in_doubt"}, 200), ({"state": "done"}, 50)):
        ids = [key["id"] for key in _admin.list_keys(idem._store, query)]
        assert (len(ids), len(set(ids))) == (count, count)


def test_a_foreign_lock_refuses_keys_only_while_it_lasts(make_job, file):
    assert make_job()("a", 1) == 1
    ship = make_job("timeout=500ms")
    with connect(file) as tool:
        tool.execute("BEGIN")
        tool.execute("SELECT * FROM cells").fetchall()
        assert ship("b", 1) == REFUSED
    wait_until(lambda: ship("b", 2) == 2)
    assert has_alerted("keeps the file locked")


def test_with_the_defaults_a_burst_on_a_slow_disk_runs_each_job_once(tmp_path, slow_down, cleanup):
    slow_down(1.2)
    idem, runs, orders = Idem(f"sqlite:{tmp_path}", ttl="1d"), [], [*range(18)] * 2
    cleanup.callback(idem.close)

    @idem.once("ship", key=by_order)
    def ship(order):
        runs.append(order)
        return order

    def deliver(order):
        while (result := attempt(ship, order)) == "in-progress":
            pass
        return result

    with concurrent.futures.ThreadPoolExecutor(len(orders)) as pool:
        assert list(pool.map(deliver, orders)) == orders
    assert sorted(runs) == orders[:18]


def test_a_slow_disk_is_not_blamed_on_another_process(make_job, slow_down):
    slow_down(0.6)
    assert make_job("timeout=500ms", lease="2s")("a", 1) == REFUSED
    wait_until(lambda: has_alerted("the disk is too slow"))
    assert not has_alerted("another process")


def test_a_stop_waits_two_seconds_for_a_locked_store_and_not_twice_its_default_timeout(tmp_path, file):
    idem, has_begun, may_end = Idem(f"sqlite:{tmp_path}", ttl="1d"), threading.Event(), threading.Event()
    ship = idem.once("ship", key=by_order)(lambda order: has_begun.set() or may_end.wait(60))
    with concurrent.futures.ThreadPoolExecutor() as pool, connect(file) as tool:
        pool.submit(attempt, ship, "a")
        assert has_begun.wait(60)
        tool.execute("BEGIN EXCLUSIVE")
        began = time.monotonic()
        idem.close(0)
        seconds = time.monotonic() - began
        may_end.set()
    assert 1.9 < seconds < 9


def test_a_line_break_after_the_uri_is_dropped_from_an_option_and_named_in_a_path(make_job, tmp_path):
    assert make_job("timeout=30s\r\n")("a", 1) == 1
    with refuses("ends in a line break", ValueError):
        Idem(f"sqlite:{tmp_path}/keys\n")
    (tmp_path / "keys\n").mkdir()
    with contextlib.closing(Idem(f"sqlite:{tmp_path}/keys\n", ttl="1d")) as idem:
        assert idem.once("ship", key=by_order)(by_order)("a") == "a"


def test_a_file_that_was_switched_to_wal_is_switched_back(make_job, file):
    ship, hasty = make_job(), make_job("timeout=500ms")
    assert ship("a", 1) == 1
    run_sql(file, "PRAGMA journal_mode = WAL")
    assert [ship("a", 2), ship("b", 2)] == [1, 2]
    assert run_sql(file, "PRAGMA journal_mode") == [("delete",)] and has_alerted("to WAL")
    with connect(file) as tool:
        tool.executescript("PRAGMA journal_mode = WAL; SELECT * FROM cells")
        assert hasty("c", 1) == REFUSED
    assert ship("c", 2) == 2


def test_a_further_column_is_accepted_and_a_newer_format_is_not(make_job, file, tmp_path):
    ship = make_job()
    assert ship("a", 1) == 1
    run_sql(file, "ALTER TABLE cells ADD COLUMN later DEFAULT 0")
    assert [ship("a", 2), ship("b", 2)] == [1, 2]
    run_sql(file, "UPDATE idem_format SET version = 2")
    before = file.read_bytes()
    assert ship("c", 1) == REFUSED
    with contextlib.closing(Idem(name_store(tmp_path))) as idem, refuses("Upgrade Idem", TryLater):
        idem.ready()
    assert file.read_bytes() == before


@pytest.mark.parametrize("intact_bytes", [0, 8192])
def test_a_damaged_file_is_reported_and_kept(make_job, file, intact_bytes):
    assert make_job()("a", 1) == 1
    damaged = file.read_bytes()[:intact_bytes].ljust(file.stat().st_size, b"?")
    file.write_bytes(damaged)
    assert make_job()("a", 2) == REFUSED
    assert has_alerted("the file is damaged") and file.read_bytes() == damaged


def test_another_programs_database_is_left_alone(make_job, file):
    run_sql(file, "CREATE TABLE orders (id)")
    before = file.read_bytes()
    assert make_job()("a", 1) == REFUSED
    assert has_alerted("another program's database") and file.read_bytes() == before


@pytest.mark.expects_warning("the file was deleted")
@pytest.mark.parametrize("lose", [os.unlink, lambda file: os.truncate(file, 0)], ids=["deleted", "emptied"])
def test_a_lost_file_is_reported_and_all_workers_share_the_next(make_job, file, lose):
    one, other = make_job(), make_job()
    # SQLite notices a change in place by its count of writes, so the old file needs more than the new one.
    assert [one("a", 1), one("c", 1), other("a", 2)] == [1, 1, 1]
    lose(file)
    assert [one("b", 1), other("b", 2)] == [1, 1]
    assert has_alerted("can be executed again")


def test_a_missing_directory_is_not_created(make_job, tmp_path):
    ship = make_job(directory=tmp_path / "völume #1")
    assert ship("a", 1) == REFUSED and has_alerted("Create its directory")
    (tmp_path / "völume #1").mkdir()
    assert ship("a", 2) == 2


@pytest.mark.parametrize(
    "path, words",
    [
        ("///app.db", "several slashes"),
        ("//", "several slashes"),
        (":memory:", "would lose"),
        ("///:memory:", "would lose"),
        ("keys", "not absolute"),
        ("~/keys", "not absolute"),
        ("C:/keys", "only on Windows"),
        ("/C:\\keys", "only on Windows"),
        (__file__, "names a file"),
        ("/no/such/db.sqlite3", "names a file"),
    ],
)
def test_a_wrong_path_is_refused_with_the_right_spelling(path, words):
    with pytest.raises(ValueError, match=f"{words}.* sqlite:/var/lib/myapp/idem"):
        Idem(f"sqlite:{path}")


@pytest.mark.parametrize("variable", PLATFORMS)
def test_a_platform_of_replicas_needs_single_server(variable, tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", {variable: ""})
    Idem(f"sqlite:{tmp_path}")
    monkeypatch.setenv(variable, "shop")
    with refuses(f"{variable} is set", ValueError):
        Idem(f"sqlite:{tmp_path}")
    with refuses("single_server=yes", ValueError):
        Idem(f"sqlite:{tmp_path}?single_server=no")
    Idem(f"sqlite:{tmp_path}?single_server=yes")


def test_a_transaction_is_refused(make_job):
    with refuses("needs a PostgreSQL store"):
        make_job(transaction=True)
