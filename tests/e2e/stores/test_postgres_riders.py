"""PostgreSQL's fast path writes a caller's pin together with its claim, and never without it."""
import contextlib
import re
import uuid
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pytest

from harness.client import request
from harness.idem import idem
from harness.outcomes import describe
from harness.postgres import Pooler, Postgres
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

APPLIED, WITH_RIDER = 1, 4
SCHEMA = "s" * 63  # The longest name makes the longest statements.
FUNCTIONS = pytest.mark.parametrize("function", ["swap_many", "claim_one"])
# A cell is named by a letter, which fills its scope and its key. These sort before and after the rider "p".
EITHER_ORDER = pytest.mark.parametrize("cell", ["a", "z"])


@pytest.fixture(scope="module")
def shared_server():
    server = Postgres()
    server.need(SCHEMA)
    yield server
    server.stop()


@pytest.fixture
def server(shared_server):
    shared_server.sql(f"DELETE FROM {SCHEMA}.cells")
    return shared_server


class Session:
    """A connection whose transaction stays open until it runs COMMIT."""

    def __init__(self, server):
        self.connection = psycopg2.connect(host=server.dir, port=server.port, user="owner", dbname="postgres", options=f"-c search_path={SCHEMA}")
        self.pid = self.connection.get_backend_pid()
        self.server = server

    def run(self, statement):
        cursor = self.connection.cursor()
        cursor.execute(statement)
        return cursor.fetchall() if cursor.description else None

    def claim(self, function, *steps, **more):
        """Returns each step's outcome, or None if it was declined."""
        outcomes = dict(self.run(claims(function, steps, **more)))
        return [outcomes.get(number + 1) for number in range(len(steps))]

    def cells(self):
        """Maps each cell to the claim that has written it."""
        return dict(self.run("SELECT chr(get_byte(key, 0)), chr(get_byte(fingerprint, 0)) FROM cells"))

    def await_blocking(self):
        wait_until(lambda: self.server.sql(f"SELECT pg_blocking_pids({self.pid})") != "{}")


def claims(function, steps, deadline="1 hour"):
    """A step is a cell, optionally followed by its rider. All have the same tag, as a claim and its repetition do."""
    def arguments(cell, rider=None):
        half, tag = f"'{cell * 16}'::bytea", f"'{'t' * 16}'::bytea"
        packed = f"'{rider * 32}{'r' * 16}{cell * 32}pin'::bytea" if rider else "NULL::bytea"
        return [half, half, *([tag] if function == "claim_one" else ["NULL::bytea", tag, "'locked'"]), "1::bigint", "5::bigint", "600000::bigint",
                f"'{cell * 32}'::bytea", "'note'::bytea", "true", f"clock_timestamp() + interval '{deadline}'",
                *([] if function == "swap_fast" else [packed, "700000::bigint"])]

    form = "{}" if function == "claim_one" else "ARRAY[{}]"
    columns = (form.format(", ".join(column)) for column in zip(*(arguments(*step) for step in steps)))
    return f"SELECT number, outcome FROM {function}({', '.join(columns)}, 20000)"


@pytest.fixture
def ours(server):
    session = Session(server)
    yield session
    session.connection.close()


@pytest.fixture
def rival(server):
    session = Session(server)
    yield session
    session.connection.close()


# The functions


@FUNCTIONS
def test_both_rows_have_what_was_given(ours, function):
    assert ours.claim(function, "ap") == [WITH_RIDER]
    assert ours.run("""SELECT encode(scope || key || tag || fingerprint || payload, 'escape'), state, attempt, lease_ms, retain_ms,
            extract(epoch FROM expires - written), look_at = expires AND created = written FROM cells ORDER BY key""") == [
        ("a" * 32 + "t" * 16 + "a" * 32 + "note", "locked", 1, 5, 600000, 600, True),
        ("p" * 32 + "r" * 16 + "a" * 32 + "pin", "stored", 1, 0, 700000, 700, True)]


@FUNCTIONS
@pytest.mark.parametrize("change", ["attempt = 2", "expires = now()"])
def test_an_existing_row_is_neither_replaced_nor_waited_for(ours, rival, function, change):
    rival.claim(function, "ap")
    rival.run(f"UPDATE cells SET {change}; COMMIT; BEGIN; UPDATE cells SET attempt = 3")
    assert ours.claim(function, "aq") == [None] and ours.claim(function, "bp") == [APPLIED]
    assert ours.cells() == {"a": "a", "b": "b", "p": "a"}


@FUNCTIONS
@EITHER_ORDER
def test_a_claim_that_loses_a_race_leaves_no_rider(ours, rival, function, cell):
    rival.claim("swap_fast", cell)
    with ThreadPoolExecutor() as pool:
        outcomes = pool.submit(ours.claim, function, cell + "p")
        ours.await_blocking()
        rival.run("COMMIT")
    assert outcomes.result() == [None] and ours.cells() == {cell: cell}


@pytest.mark.parametrize("function, outcome", [("swap_many", APPLIED), ("claim_one", None)])
@EITHER_ORDER
def test_a_rider_that_loses_a_race_is_not_confirmed(ours, rival, function, outcome, cell):
    rival.claim(function, "bp")
    with ThreadPoolExecutor() as pool:
        outcomes = pool.submit(ours.claim, function, cell + "p")
        ours.await_blocking()
        rival.run("COMMIT")
    assert outcomes.result() == [outcome] and ours.cells() == {"b": "b", "p": "b"} | ({cell: cell} if outcome else {})


@FUNCTIONS
@EITHER_ORDER
def test_no_deadlock_arises_with_the_batch_of_an_older_gateway(ours, rival, function, cell):
    first, second = sorted(cell + "p")
    rival.claim("swap_fast", first)
    with ThreadPoolExecutor() as pool:
        outcomes = pool.submit(ours.claim, function, cell + "p")
        ours.await_blocking()
        assert rival.claim("swap_fast", second) == [APPLIED]
        rival.run("ROLLBACK")
    assert outcomes.result() == [WITH_RIDER]


@pytest.mark.parametrize("steps, outcomes, cells", [
    (["bp", "ap"], [WITH_RIDER, APPLIED], {"a": "a", "b": "b", "p": "b"}),
    (["ap", "ap"], [WITH_RIDER, None], {"a": "a", "p": "a"}),
    (["a", "ap", "bp"], [APPLIED, None, APPLIED], {"a": "a", "b": "b"}),
    (["p", "ap"], [APPLIED, APPLIED], {"a": "a", "p": "p"}),
    (["ap", "p"], [WITH_RIDER, 0], {"a": "a", "p": "a"}),
    (["a", "ap", "p"], [APPLIED, None, None], {"a": "a"})])
def test_steps_of_one_batch_that_share_a_cell_are_told_the_truth(ours, steps, outcomes, cells):
    assert ours.claim("swap_many", *steps) == outcomes and ours.cells() == cells


@FUNCTIONS
def test_a_late_claim_writes_nothing(server, ours, rival, function):
    assert ours.claim(function, "ap", deadline="-1 s") == [None] and not ours.cells()
    rival.claim(function, "bp")
    with ThreadPoolExecutor() as pool:
        outcomes = pool.submit(ours.claim, function, "ap", deadline="2 s")
        ours.await_blocking()
        server.sql("SELECT pg_sleep(2)")
        rival.run("ROLLBACK")
    assert outcomes.exception().pgcode == "ID001"


@FUNCTIONS
def test_an_old_snapshot_is_declined(ours, function):
    ours.run("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
    assert ours.claim(function, "ap") == [None]


def test_claim_one_makes_its_commit_durable(ours):
    for given, used in [("off", "on"), ("remote_write", "on"), ("remote_apply", "remote_apply")]:
        ours.run(f"ROLLBACK; BEGIN; SET synchronous_commit = {given}; SET client_min_messages = error")
        assert ours.claim("claim_one", "ap") == [WITH_RIDER]
        assert [ours.run(f"SHOW {name}")[0][0] for name in ("synchronous_commit", "client_min_messages", "lock_timeout")] == [used, "warning", "20s"]


def test_no_plan_compares_all_steps_with_each_other(ours):
    def count_rows_of_busiest_node(function):
        ours.connection.notices = []
        ours.run("""ROLLBACK; BEGIN; LOAD 'auto_explain'; SET auto_explain.log_min_duration = 0; SET auto_explain.log_analyze = on;
            SET auto_explain.log_nested_statements = on; SET auto_explain.log_level = notice""")
        assert ours.claim(function, *"abcdefghijklmnopqrst") == [APPLIED] * 20
        plans = "".join(ours.connection.notices)
        return max(int(rows) * int(loops) for rows, loops in re.findall(r"rows=(\d+)[.\d]* loops=(\d+)", plans))

    assert count_rows_of_busiest_node("swap_many") == 20 < count_rows_of_busiest_node("swap_fast")


# Gateways


def send(gateway, key, token, target="/a"):
    return describe(request(gateway, target, key, headers=[("Authorization", token)]))


def shares_a_commit(server, gateway):
    """Checks that a new key is tied to its caller, and tells whether its pin was inserted with it."""
    key, since = str(uuid.uuid4()), server.sql("SELECT now()")
    assert [send(gateway, key, token) for token in "aba"] == ["200", "409 caller-changed", "200 replayed"]
    return {"t": True, "f": False}[server.sql(f"""SELECT pin.created = c.created FROM {SCHEMA}.cells c
        JOIN {SCHEMA}.cells pin ON pin.fingerprint = c.scope || c.key WHERE c.created > '{since}'""")]


def start(guarded, uri):
    gateway = guarded("idempotency_wait 30s;", http=f"idempotency_store keys {uri} timeout=10s;", workers=1)
    assert send(gateway, str(uuid.uuid4()), "a") == "200"  # The first request also writes the pin of its route.
    return gateway


@pytest.mark.parametrize("way", ["pooled", "encrypted"])
def test_a_pin_shares_the_commit_of_its_claim(guarded, server, tmp_path, way):
    with contextlib.ExitStack() as stack:
        if way == "pooled":
            pooler = Pooler(server)
            stack.callback(pooler.stop)
            uri = f"postgres://gateway@{pooler.host}:{pooler.port}/postgres?schema={SCHEMA}"
        else:
            (tmp_path / "keys").write_text("ab" * 32)
            uri = f"{server.uri(SCHEMA)}&key_file={tmp_path}/keys"
        assert shares_a_commit(server, start(guarded, uri))


def test_gateways_work_without_the_right_to_riders_and_the_commands_say_how_to_get_it(guarded, server):
    uri, owner = server.uri(SCHEMA), server.uri(SCHEMA, "owner")
    running = start(guarded, uri)
    server.sql(f"REVOKE ALL ON FUNCTION {SCHEMA}.swap_many, {SCHEMA}.claim_one FROM gateway")
    for gateway in running, start(guarded, uri):
        assert not shares_a_commit(server, gateway) and not re.search("swap_many|claim_one", gateway.log())
    for command in ("init", "doctor"):
        assert "may not use the fast path: run init --role ROLE" in idem(command, uri, code=None)
    idem("init", owner, "--role", "gateway")
    assert "fast path" not in idem("init", uri) + idem("doctor", uri, code=None)
    assert shares_a_commit(server, start(guarded, uri))


def test_of_racing_callers_one_is_executed(guarded, tally, server):
    gateways = [start(guarded, server.uri(SCHEMA)) for _ in range(2)]
    keys = [str(uuid.uuid4()) for _ in range(30)]
    with ThreadPoolExecutor(18) as pool:
        answers = [[pool.submit(send, gateway, key, token, "/race") for token in "abc" for gateway in gateways] for key in keys]
    for of_key in answers:
        assert sorted(answer.result() for answer in of_key) == ["200", "200 replayed"] + ["409 caller-changed"] * 4
    assert tally.count("/race") == len(keys)
