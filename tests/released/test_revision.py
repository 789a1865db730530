"""The last release works on today's revision of PostgreSQL's schema, and today's build on that of the last release."""
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import subprocess
import threading
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.outcomes import describe
from harness.postgres import Pooler, postgres
from harness.tally import Tally
from harness.wait import wait_until
from hosts import guard, run_nginx
from releases import LAST, RELEASES, TODAY, Version
from storage import create_schema, name_schema, read_sql

pytestmark = pytest.mark.release

# The last release whose schema has no revision.
UNREVISED = RELEASES["0.14.0"]
SIGNATURES = """SELECT proname || '(' || pg_get_function_arguments(oid) || ') ' || pg_get_function_result(oid) FROM pg_proc
    WHERE pronamespace = current_schema()::regnamespace ORDER BY 1"""
# Comments and layout do not count.
BODIES = r"""SELECT regexp_replace(regexp_replace(pg_get_functiondef(oid), '--[^\n]*', '', 'g'), '\s+', ' ', 'g') FROM pg_proc
    WHERE pronamespace = current_schema()::regnamespace ORDER BY 1"""


def ask(schema: str, query: str) -> list[str]:
    return postgres().sql(f"SET search_path = {schema}; {query}").replace(schema, "idem").splitlines()


def read_revision(schema: str) -> int:
    (source,) = ask(schema, "SELECT prosrc FROM pg_proc WHERE oid = 'schema_version'::regproc")
    return int(found[1]) if (found := re.search(r"revision_(\d+)", source)) else 0


def connect(user: str) -> contextlib.closing[psycopg2.extensions.connection]:
    return contextlib.closing(psycopg2.connect(host=postgres().dir, port=postgres().port, user=user, dbname="postgres"))


def test_changed_functions_keep_their_signatures_and_have_a_new_revision() -> None:
    old, new = create_schema(LAST), create_schema(TODAY)
    released = ask(old, SIGNATURES)
    names = {signature.partition("(")[0] for signature in released}
    assert [signature for signature in ask(new, SIGNATURES) if signature.partition("(")[0] in names] == released
    assert read_revision(new) - read_revision(old) == (ask(new, BODIES) != ask(old, BODIES))


# ---- the record of finish() ----


def choose_value(chooser: random.Random) -> object:
    if chooser.random() < 0.04:
        return chooser.choice([None, True, {}, {"a": "b"}, [], ["a"], [["a"]], [None], "a\nb", "\x7f"])
    return chooser.choice(["", "text/plain", "ü€😀", "a\tb", '"\\', 0, -1.5, 1e30, "x" * chooser.choice([255, 256, 65535, 65536, 300])])


def choose_name(chooser: random.Random) -> object:
    if chooser.random() < 0.04:
        return chooser.choice(["", "a b", "ü", "n" * 256, 1, None, ["a"]])
    return chooser.choice(["Content-Type", "set-cookie", "Set-Cookie", "X-A", "a", "n" * 255, "Date", "CONTENT-LENGTH", "te"])


def choose_pair(chooser: random.Random) -> object:
    name, value = choose_name(chooser), choose_value(chooser)
    if chooser.random() < 0.04:
        return chooser.choice([[], [name], [name, value, value], [name, value, None], name, value, {"0": name, "1": value}])
    return [name, value]


def choose_headers(chooser: random.Random) -> str | None:
    count = chooser.randrange(6)
    match chooser.randrange(10):
        case 0:
            return chooser.choice([None, "null", "1", '"a"', "true", json.dumps([["a", "b"]] * 300)])
        case 1 | 2 | 3:
            return json.dumps({str(choose_name(chooser)): chooser.choice([choose_value(chooser), [choose_value(chooser) for _ in range(count)]])
                               for _ in range(count)})
        case _:
            return json.dumps([choose_pair(chooser) for _ in range(count)])


def finish(cursor: psycopg2.extensions.cursor, schema: str, label: bytes, response: tuple[object, ...]) -> object:
    """Returns the record, or the error's code and message."""
    cell, tag = b"c" * 16, b"t" * 16
    cursor.execute(f"SELECT {schema}.swap_one(%s, %s, NULL, %s, 'locked', 1, 60000, 60000, sha256(''), %s, true, NULL, 1000)", (cell, cell, tag, label))
    try:
        cursor.execute(f"SELECT {schema}.finish(%s, %s, %s, %s::bytea); SELECT payload FROM {schema}.cells",
                       (f"01{(cell + cell + tag).hex()}{60000:016x}", *response))
        return bytes(cursor.fetchone()[0])
    except psycopg2.Error as error:
        return error.pgcode, error.diag.message_primary
    finally:
        cursor.connection.rollback()


def test_finish_builds_the_record_that_it_built_before() -> None:
    seed = int(os.environ.get("IDEM_TEST_SEED", "1"))
    chooser, schemas, results = random.Random(seed), (create_schema(UNREVISED), create_schema(TODAY)), []
    with connect("owner") as connection:
        cursor = connection.cursor()
        for number in range(600):
            label = chooser.choice([b"", b"\x01\x02" + bytes(12) + b"\x05label"])
            status = chooser.choice([None, 199, 1000]) if chooser.random() < 0.03 else chooser.randrange(200, 1000)
            # Only such a length has four bytes.
            length = (1 << 24) + 0x030201 if number == 0 else chooser.choice([0, 1, 255, 256, 3000, 65536])
            body = None if number % 50 == 1 else chooser.randbytes(7) * (length // 7) + bytes(length % 7)
            response = (201, "[]", body) if number == 0 else (status, choose_headers(chooser), body)
            old, new = (finish(cursor, schema, label, response) for schema in schemas)
            is_same = old == new
            assert is_same, f"seed {seed}, case {number}: {str(response)[:500]}"
            results.append(isinstance(new, bytes))
    assert 100 < sum(results) < 500, "records and errors must both be common"


# ---- the upgrade ----


def run_old_script(schema: str, directory: pathlib.Path) -> None:
    for name, text in ("postgres.sql", "schema"), ("postgres-upgrade.sql", "upgrade"):
        (directory / name).write_text(read_sql(UNREVISED)[text], "utf-8")
    postgres().psql("-v", f"schema={schema}", "-f", directory / "postgres-upgrade.sql")


@pytest.mark.parametrize("words", [(), ("--print",), ("--print", "--single-statement")], ids=["init", "printed", "single statement"])
def test_functions_that_an_old_script_has_put_back_are_noticed(tmp_path: pathlib.Path, words: tuple[str, ...]) -> None:
    schema = create_schema(TODAY)
    owner, current = postgres().uri(schema, "owner"), ask(schema, BODIES)
    subprocess.run([UNREVISED.idem, "init", "--upgrade", owner], check=True)
    assert ask(schema, BODIES) == current and "--upgrade" not in idem("init", owner)

    run_old_script(schema, tmp_path)
    assert ask(schema, BODIES) != current
    assert "run init --upgrade" in idem("init", owner) and "run idem init --upgrade" in idem("doctor", postgres().uri(schema))
    printed = idem("init", "--upgrade", owner, *words)
    if words:
        postgres().sql(printed)
    assert ask(schema, BODIES) == current and "--upgrade" not in idem("init", owner)


@pytest.mark.parametrize("version", [LAST, TODAY])
def test_each_version_finds_fridays_crash_on_monday(tally: Tally, tmp_path: pathlib.Path, key: str, version: Version) -> None:
    schema = create_schema(LAST)
    store, target = postgres().uri(schema) + "&timeout=10s", f"/{key}?gate={key}"
    idem("init", "--upgrade", postgres().uri(schema, "owner"))
    with run_nginx(version, tmp_path, store, guard("/", tally, "idempotency_scope shared;")) as nginx, Http1(nginx.port) as client:
        client.send(target, key)
        wait_until(lambda: tally.count(f"/{key}"))
        nginx.kill()
        tally.open(key)
        postgres().pass_time(schema, "3 days")
        assert json.loads(subprocess.check_output([version.idem, "list", "-s", store, "--json"]))["state"] == "in_doubt"
        assert describe(request(nginx.start(), target, key)) == "409 outcome-unknown" and tally.count(f"/{key}") == 1


class Shop(Tally):
    """Records each response of /transaction with finish(), at "repeatable read", on connections that it keeps."""

    def __init__(self, schema: str) -> None:
        super().__init__()
        self.schema, self.errors = schema, []
        self.connections = contextlib.ExitStack()
        self.idle = [self.connections.enter_context(connect("service")) for _ in range(8)]

    def _answer(self, connection, sent, number):
        if sent.path.startswith("/transaction"):
            database = self.idle.pop()
            try:
                with database, database.cursor() as cursor:
                    cursor.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT pg_current_xact_id()")
                    if sent.arg("begin"):
                        self.gate(sent.arg("begin")).wait(60)
                    cursor.execute(f"SELECT {self.schema}.finish(%s, 200, '[[\"X-From\", \"record\"]]', %s)",
                                   (sent.header("Idempotency-Claim")[0], b"paid " * 1000))
            except psycopg2.Error as error:
                self.errors.append(str(error))
            self.idle.append(database)
        return super()._answer(connection, sent, number)

    def close(self) -> None:
        super().close()
        self.connections.close()


@pytest.fixture
def rented() -> Iterator[tuple[str, str]]:
    """Yields a schema of the last release, and its owner's URI. That owner is no superuser, and connects through a pooler."""
    schema, renter = name_schema(), f"renter_{uuid.uuid4().hex}"
    postgres().sql(f"CREATE ROLE {renter} LOGIN; GRANT CREATE ON DATABASE postgres TO {renter}")
    pooler = Pooler(postgres(), user=renter)
    owner = f"postgres://{renter}@{pooler.host}:{pooler.port}/postgres?schema={schema}"
    subprocess.run([LAST.idem, "init", owner, "--role", "gateway", "--service", "service"], check=True)
    yield schema, owner
    pooler.stop()


def test_an_upgrade_under_load_disturbs_neither_version(rented: tuple[str, str], tmp_path: pathlib.Path, stack: contextlib.ExitStack) -> None:
    """A backup holds the tables all the time, and one transaction is open and renewed from before the upgrade until after it."""
    schema, owner = rented
    shop = stack.enter_context(contextlib.closing(Shop(schema)))
    server = ("idempotency_scope shared; idempotency_lease 6s;" + guard("/", shop)
              + guard("/transaction", shop, "idempotency_in_doubt retry; proxy_set_header Idempotency-Claim $idempotency_claim;"))
    gateways = [stack.enter_context(run_nginx(version, tmp_path, postgres().uri(schema) + "&timeout=10s", server)) for version in (LAST, TODAY)]
    numbers, outcomes, is_over = itertools.count(), [], threading.Event()

    def pay() -> None:
        while not is_over.is_set() and (number := next(numbers)) < 5000:
            target = ("/plain?len=5000", "/transaction")[number // 2 % 2]
            outcomes.append([describe(request(gateways[(number + turn) % 2], target, f"order-{number}")) for turn in range(2)])
            is_over.wait(0.02)

    def go_on() -> None:
        """Waits for more payments, and for a renewal of the long transaction's lease."""
        count, lease = len(outcomes), f"SELECT max(written) FROM {schema}.leases"
        before = postgres().sql(lease)
        wait_until(lambda: len(outcomes) > count + 40 and postgres().sql(lease) not in ("", before), 60, "payments and a renewal")

    with (ThreadPoolExecutor() as pool, Http1(gateways[0].port) as slow,
          postgres().holding(f"LOCK {schema}.current_cells IN ACCESS SHARE MODE")):
        clients = [pool.submit(pay) for _ in range(4)]
        try:
            slow.send("/transaction/slow?begin=upgraded", "slow")
            go_on()
            said = idem("init", "--upgrade", owner)
            go_on()
        finally:
            is_over.set()
            shop.open("upgraded")
        assert slow.read().status == 200 and all(client.result() is None for client in clients)

    assert said.startswith("upgraded") == (ask(create_schema(LAST), BODIES) != ask(schema, BODIES))
    assert ask(schema, BODIES) == ask(create_schema(TODAY), BODIES)
    assert shop.errors == [] and outcomes == [["200", "200 replayed"]] * len(outcomes)
    assert shop.count() == len(outcomes) + 1 and request(gateways[1], "/transaction/slow?begin=upgraded", "slow").replayed
    assert [line for gateway in gateways for line in gateway.log().splitlines() if "[error]" in line] == []
