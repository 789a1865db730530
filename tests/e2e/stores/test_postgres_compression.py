"""PostgreSQL compresses new records with lz4 if it has that method."""
import contextlib
import pathlib
import random
import uuid
from collections.abc import Callable, Iterator

import pytest

from harness.client import request
from harness.gateway import Gateway
from harness.postgres import SCHEMA, Postgres, postgres
from harness.status import LOCATION, store
from harness.stores import PATIENT, line_to, own_server, schema
from harness.tally import Tally
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

ID, TAG, NEW = (f"'{letter * 16}'::bytea" for letter in "itn")
BODY = "convert_to(repeat('an order ', 1000), 'UTF8')"
CLAIM = f"'01' || encode({ID} || {ID} || {TAG}, 'hex') || '0000000005265c00'"
STEP = f"""ARRAY[{ID}], ARRAY[{ID}], ARRAY[{TAG}], ARRAY[{NEW}], ARRAY['stored'], ARRAY[1::bigint], ARRAY[0::bigint],
    ARRAY[60000::bigint], ARRAY[sha256('')], ARRAY[{BODY}], ARRAY[true]"""
WRITES = {
    "swap": f"swap({STEP}, ARRAY[false], ARRAY[NULL::timestamptz], 1000)",
    "swap_many": f"swap_many({STEP}, ARRAY[NULL::timestamptz], NULL, NULL, 1000)",
    "swap_one": f"swap_one({ID}, {ID}, {TAG}, {NEW}, 'stored', 1, 0, 60000, sha256(''), {BODY}, true, NULL, 1000)",
    "finish": f"finish({CLAIM}, 201, NULL, {BODY})",
}


@contextlib.contextmanager
def create_schema(script: str) -> Iterator[str]:
    name = "compressed_" + uuid.uuid4().hex
    postgres().psql("-v", f"schema={name}", "-f", "-", input=script)
    yield name
    postgres().sql(f"DROP SCHEMA {name} CASCADE")


def record(name: str, way: str, question: str) -> str:
    """Claims a key, records a response in that way, and returns the answer to the question."""
    return postgres().sql(f"""SET search_path = {name}; BEGIN;
        DO $$ BEGIN
            PERFORM swap_one({ID}, {ID}, NULL, {TAG}, 'locked', 1, 60000, 60000, sha256(''), '', true, NULL, 1000);
            PERFORM {WRITES[way]};
        END $$;
        {question}; ROLLBACK""")


@pytest.mark.parametrize("method, expected", [("lz4", "lz4"), ("absent", "pglz")], ids=["with lz4", "without lz4"])
def test_each_way_to_write_a_record_takes_the_best_method(method: str, expected: str) -> None:
    """A server without lz4 knows that name no more than any other."""
    with create_schema(pathlib.Path(SCHEMA).read_text("utf-8").replace("'lz4'", f"'{method}'")) as name:
        found = {way: record(name, way, "SELECT pg_column_compression(payload) FROM cells") for way in WRITES}
    assert found == dict.fromkeys(WRITES, expected)


def test_the_services_setting_and_the_tables_own_method_stay() -> None:
    with create_schema(pathlib.Path(SCHEMA).read_text("utf-8")) as name:
        assert record(name, "finish", "SHOW default_toast_compression") == "pglz"
        postgres().sql(f"ALTER TABLE {name}.cells ALTER payload SET COMPRESSION pglz")
        assert record(name, "finish", "SELECT pg_column_compression(payload) FROM cells") == "pglz"


def test_a_compressed_response_is_replayed(guarded: Callable[..., Gateway], tally: Tally, key: str) -> None:
    gateway = guarded()
    first, again = (request(gateway, "/orders?len=200000", key) for _ in range(2))
    assert again.replayed and again.same_as(first) and tally.count("/orders") == 1
    assert postgres().sql(f"SELECT max(pg_column_compression(payload)) FROM {schema(gateway.dir)}.cells") == "lz4"


@pytest.fixture
def server() -> Iterator[Postgres]:
    started = own_server()
    yield started
    started.stop()


def test_counting_the_keys_reads_no_response(guarded: Callable[..., Gateway], server: Postgres, tally: Tally) -> None:
    """The beginning of an lz4 value costs as much as all of it, and each scrape counts a thousand keys."""
    gateway = guarded(server=LOCATION, http=line_to(server, timeout=PATIENT), workers=1)
    tally.bodies["report"] = random.Random(1).randbytes(50000) * 4

    def stop_and_count_reads() -> int:
        """A session reports its reads when it ends."""
        gateway.stop()
        wait_until(lambda: server.connections() == 0)
        return int(server.sql("SELECT toast_blks_read + toast_blks_hit FROM pg_statio_user_tables WHERE relid = 'idem.cells'::regclass"))

    for number in range(5):
        request(gateway, "/reports?is=report", f"report-{number}")
    before = stop_and_count_reads()
    gateway.start()
    wait_until(lambda: store(gateway)["keys"]["done"] == 5)
    assert stop_and_count_reads() == before > 0
