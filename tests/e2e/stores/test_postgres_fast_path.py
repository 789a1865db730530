"""The fast path of PostgreSQL's schema: it does what swap() does, or leaves the step to swap()."""
import itertools
import os
import random
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.client import request
from harness.idem import idem
from harness.load import PatientLoad
from harness.postgres import Postgres
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only
BATCHES = pytest.mark.parametrize("function", ["swap_fast", "swap_many"])
ALL = "idem.swap_fast, idem.swap_one, idem.swap_many, idem.claim_one"


@pytest.fixture
def server():
    server = Postgres("track_functions=pl")
    yield server
    server.stop()


def tag(owner, count):
    return f"'\\x{owner * 24}{count:08x}'::bytea"


CLAIMED, RENEWED, FINISHED, FOREIGN, NEW = tag("a", 1), tag("a", 2), tag("a", 129), tag("b", 1), tag("c", 1)
# What can be there: state, tag, whether it lives, "waited" of version 2, and tag and "waited" of a row in leases.
CELLS = {
    "none": None,
    "claimed": ("locked", CLAIMED, True, False, None),
    "waited for": ("locked", CLAIMED, True, True, None),
    "waited for in leases": ("locked", CLAIMED, True, False, (CLAIMED, True)),
    "renewed": ("locked", CLAIMED, True, False, (RENEWED, False)),
    "expired claim": ("locked", CLAIMED, False, False, None),
    "expired but renewed": ("locked", CLAIMED, False, False, (RENEWED, False)),
    "stored": ("stored", FOREIGN, True, False, None),
    "expired record": ("stored", FOREIGN, False, False, None),
    "finished": ("stored", FINISHED, True, False, None),
    "finished with a waiter": ("stored", FINISHED, True, False, (CLAIMED, True)),
    "doubt": ("doubt", CLAIMED, True, False, None),
}
ARRAYS = "scope key expect tag state attempt lease_ms retain_ms fingerprint payload want wait not_after".split()
ANSWER = "outcome, tag, state, attempt, lease_ms, retain_ms, fingerprint, payload"


def every_step():
    """SQL for a table "steps" with each kind of step for each kind of cell, and for those cells in the schemas a and b."""
    rows, cells = [], []
    for n, (name, expect, state, want, same, late) in enumerate(itertools.product(
            CELLS, ["NULL", CLAIMED, RENEWED, FOREIGN], ["locked", "stored", "doubt", "absent"], *[[True, False]] * 3), 1):
        cell, key = CELLS[name], f"decode(md5('{n}'), 'hex')"
        if late and (state != "locked" or (cell and cell[0] == "stored")):
            continue
        rows.append(f"('{name}', {key}, {expect}, '{state}', {want}, sha256('{same}'), {late})")
        for schema in "ab" if cell else "":
            expires = f"now() + interval '{1 if cell[2] else -1} hour'"
            cells.append(f"INSERT INTO {schema}.cells VALUES ({NEW}, {key}, '{cell[0]}', {cell[1]}, sha256('True'), 1, "
                         f"now(), now(), 5, 6, {expires}, {expires}, {cell[3]}, 'old');")
            if cell[4]:
                cells.append(f"INSERT INTO {schema}.leases VALUES ({NEW}, {key}, {CLAIMED}, {cell[4][0]}, now(), "
                             f"now() + interval '1 hour', {cell[4][1]});")
    return f"""BEGIN; {''.join(cells)}
        CREATE TABLE steps AS SELECT row_number() OVER () AS number, v.*, {NEW} AS scope, {NEW} AS tag, 2::bigint AS attempt,
            7000000::bigint AS lease_ms, 8000000::bigint AS retain_ms, 'new'::bytea AS payload, false AS wait,
            now() + CASE WHEN late THEN -1 ELSE 1 END * interval '1 hour' AS not_after
        FROM (VALUES {', '.join(rows)}) AS v (cell, key, expect, state, want, fingerprint, late); COMMIT;"""


def call(function, where="true"):
    arrays = (f"ARRAY(SELECT {name} FROM steps WHERE {where} ORDER BY number)"
              for name in ARRAYS if name != "wait" or function.endswith(".swap"))
    no_riders = "NULL, NULL, " * function.endswith(".swap_many")
    return f"{function}({', '.join(arrays)}, {no_riders}1000)"


@BATCHES
def test_the_fast_path_does_what_swap_does_or_nothing(server, function):
    for schema in "ab":
        server.need(schema)
    server.sql(every_step())
    server.sql(f"""CREATE TABLE expected AS SELECT number, {ANSWER} FROM {call('a.swap')};
        CREATE TABLE fast AS SELECT number, {ANSWER} FROM {call('b.' + function)};
        SELECT FROM {call('b.swap', 'number NOT IN (SELECT number FROM fast)')}""")
    assert server.sql("TABLE fast EXCEPT ALL TABLE expected") == ""
    columns = "key, state, tag, fingerprint, attempt, lease_ms, retain_ms, expires - written, look_at > now(), waited, payload"
    for query in [f"SELECT {columns} FROM %s.cells", "SELECT key, claim_tag, tag, waited FROM %s.leases"]:
        assert server.sql(query % "a" + " ORDER BY key") == server.sql(query % "b" + " ORDER BY key")
    done = server.sql("SELECT DISTINCT cell, outcome FROM fast JOIN steps USING (number) WHERE expect IS NOT NULL OR outcome = 1")
    assert set(done.splitlines()) == {"none|1", "claimed|1", "stored|0", "finished|0"}


def compare_step_by_step(server):
    """Gives each step to a.swap_fast() and b.swap_one(), and a declined one to swap(). Returns the outcomes of swap_one()."""
    def arguments(form, but="wait"):
        return ", ".join(form % name for name in ARRAYS if name != but) + ", 1000"

    columns = """scope, key, state, tag, fingerprint, attempt, lease_ms, retain_ms, expires - written, look_at = expires,
        created = written, waited, payload"""
    steps = "".join(f"""
        INSERT INTO {schema}.answers SELECT s.number, f.* FROM {schema}.{function} f WHERE f.number IS NOT NULL;
        IF NOT FOUND THEN PERFORM {schema}.swap({arguments('ARRAY[s.%s]', but=None)}); END IF;
        INSERT INTO {schema}.history SELECT s.number, ({columns})::text FROM {schema}.cells WHERE key = s.key;"""
                    for schema, function in [("a", f"swap_fast({arguments('ARRAY[s.%s]')})"), ("b", f"swap_one({arguments('s.%s')})")])
    server.sql("".join(f"CREATE TABLE {s}.answers (step bigint, LIKE {s}.swapped_one); CREATE TABLE {s}.history (step bigint, cell text);"
                       for s in "ab") + f"DO $$ DECLARE s steps; BEGIN FOR s IN TABLE steps ORDER BY number LOOP {steps} END LOOP; END $$")
    for query in [f"SELECT step, number, at >= written, at IS NULL, {ANSWER} FROM %s.answers", "TABLE %s.history",
                  "SELECT key, claim_tag, tag, waited FROM %s.leases"]:
        batch, scalar = query % "a", query % "b"
        assert server.sql(f"({batch} EXCEPT ALL {scalar}) UNION ALL ({scalar} EXCEPT ALL {batch}) ORDER BY 1 LIMIT 4") == ""
    return set(server.sql("SELECT DISTINCT outcome, expect IS NULL FROM b.answers a JOIN steps s ON s.number = a.step").split())


def random_steps(seed):
    """SQL that adds histories of new keys to "steps"."""
    pick, tags = random.Random(seed).choice, [CLAIMED, CLAIMED, RENEWED, FOREIGN]
    rows = (f"""({10000 + n}, 'random', decode(md5('key {pick(range(80))}'), 'hex'), {pick(['NULL'] * 3 + tags)},
        '{pick(['locked'] * 3 + ['stored'] * 2 + ['doubt', 'absent'])}', {pick([True, False])}, sha256('{pick('aaab')}'), false,
        {pick([NEW, NEW, NEW, FOREIGN])}, {pick(tags)}, {pick([1, 1, 1, 2 ** 32 - 1])}, {pick([0, 5, 5, 5])},
        {pick([0, 10 ** 15 - 1] + [10 ** 7] * 6)}, '{pick(['', 'x', 'x', 'x'])}', {pick([True, False, False])},
        now() + {pick(['NULL::int', 1, 1, 1, -1])} * interval '1 hour')""" for n in range(1000))
    return f"INSERT INTO steps VALUES {', '.join(rows)};"


def test_swap_one_does_what_swap_fast_does(server):
    for schema in "ab":
        server.need(schema)
    server.sql(every_step() + random_steps(os.environ.get("IDEM_TEST_SEED", "1")))
    assert compare_step_by_step(server) == {"0|t", "0|f", "1|t", "1|f"}
    assert server.sql("SELECT DISTINCT is_version_3 FROM b.answers") == "t"


def test_claim_one_answers_as_swap_one_does(server):
    for schema in "ab":
        server.need(schema)
    server.sql(every_step())
    cell = "s.attempt, s.lease_ms, s.retain_ms, s.fingerprint, s.payload, s.want, s.not_after"
    expected, found = (server.sql(f"""SELECT {ANSWER}, is_version_3 FROM (
            SELECT f.* FROM steps s, {function} f WHERE s.expect IS NULL AND s.state = 'locked' ORDER BY s.number) answers""") for function in [
        f"a.swap_one(s.scope, s.key, NULL, s.tag, s.state, {cell}, 1000)",
        f"b.claim_one(s.scope, s.key, s.tag, {cell}, {FOREIGN} || s.key || s.tag || s.fingerprint, 5, 1000)"])
    assert found == re.sub("(?m)^1", "4", expected)
    assert server.sql(f"SELECT count(*) FROM b.cells WHERE scope = {FOREIGN}") == "4"


def test_swap_one_makes_its_commit_durable_and_declines_an_old_snapshot(server):
    server.need("idem")
    claim = f"SELECT count(outcome) FROM idem.swap_one({NEW}, {NEW}, NULL, {CLAIMED}, 'locked', 1, 5, 6, sha256(''), '', true, NULL, 1000)"
    assert server.sql(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {claim}") == "0"
    for given, used in [("off", "on"), ("remote_write", "on"), ("remote_apply", "remote_apply")]:
        assert server.sql(f"""SET synchronous_commit = {given}; SET client_min_messages = error; BEGIN; {claim};
            SHOW synchronous_commit; SHOW client_min_messages; SHOW lock_timeout""").split() == ["1", used, "warning", "1s"]


@pytest.mark.release
@pytest.mark.parametrize("function, form", [("swap_one", "{}"), ("swap_fast", "ARRAY[{}]")])
def test_a_claim_that_has_waited_past_its_deadline_is_undone(server, function, form):
    def claim(deadline):
        values = [NEW, NEW, "NULL::bytea", CLAIMED, "'locked'", "1::bigint", "60000::bigint", "60000::bigint", "sha256('')", "''::bytea", "true",
                  f"now() + interval '{deadline}'"]
        return f"DO $$ BEGIN PERFORM idem.{function}({', '.join(map(form.format, values))}, 60000); END $$"

    server.need("idem")
    overdue = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'transactionid' AND now() > xact_start + interval '3 s'"
    with ThreadPoolExecutor() as pool, server.holding(claim("1 hour")):
        late = pool.submit(server.sql, claim("3 s"), check=False)
        wait_until(lambda: server.sql(overdue) == "1", 30)
    late.result()
    assert server.sql("SELECT count(*) FROM idem.cells") == "0"


@BATCHES
def test_of_several_steps_for_one_key_one_is_written(server, function):
    server.need("idem")
    server.sql(f"""CREATE TABLE steps AS SELECT number, {NEW} AS scope, {NEW} AS key, NULL::bytea AS expect, {CLAIMED} AS tag,
        'locked' AS state, 1::bigint AS attempt, 60000::bigint AS lease_ms, 60000::bigint AS retain_ms, sha256('') AS fingerprint,
        ''::bytea AS payload, true AS want, NULL::timestamptz AS not_after FROM generate_series(1, 3) AS number""")
    written = f"SELECT count(*) FROM {call('idem.' + function)} WHERE outcome = 1"
    assert server.sql(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {written}; COMMIT") == "0"  # it could overlook a lease
    assert server.sql(written) == "1"
    server.sql(f"UPDATE steps SET expect = tag, tag = {NEW}, state = 'stored'")
    assert server.sql(written) == "1"


def fast_calls(server):
    return int(server.sql("SELECT coalesce(sum(calls), 0) FROM pg_stat_user_functions WHERE funcname ~ 'swap_one|swap_many|claim_one'"))


@pytest.mark.release
def test_the_right_to_the_fast_path_comes_and_goes_under_load(guarded, tally, server):
    server.need("idem")
    server.sql(f"REVOKE ALL ON FUNCTION {ALL} FROM gateway")
    gateways = [guarded(http=f"idempotency_store keys {server.uri('idem')} timeout=10s;") for _ in range(2)]
    load = PatientLoad(gateways, clients=4)
    load.go_on()
    idem("init", "--role", "gateway", server.uri("idem", "owner"))
    wait_until(lambda: fast_calls(server) > 100, 30)
    server.sql(f"REVOKE ALL ON FUNCTION {ALL} FROM gateway")
    load.go_on()
    load.end(tally)
    assert load.refused == 0 and not any(re.search("swap_(fast|one|many)|claim_one", gateway.log()) for gateway in gateways)


def test_a_step_that_fails_in_the_fast_path_is_repeated_without_it(guarded, server, key):
    server.need("idem")
    definition = server.sql("SELECT pg_get_functiondef('idem.swap_one'::regproc)")
    server.sql(definition.replace("BEGIN", "BEGIN RAISE internal_error USING MESSAGE = 'cache lookup failed';", 1))
    gateway = guarded(http=f"idempotency_store keys {server.uri('idem')} timeout=10s;")
    assert request(gateway, "/a", key).status == 200 and request(gateway, "/a", key).replayed
    assert "cache lookup failed" in gateway.log()
