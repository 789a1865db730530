"""PostgreSQL keeps the key of a dead process for a week, even if nobody searches the store in that time."""
import contextlib
import uuid
from collections.abc import Callable, Iterator

import pytest

from harness.client import Http1, request
from harness.gateway import Gateway
from harness.idem import Store
from harness.outcomes import describe
from harness.postgres import postgres
from harness.service import Service
from harness.stores import schema
from harness.tally import Tally
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

HOUR_MS = 3600 * 1000
LEASE_MS = 60000
ID, TAG, RENEWED, PIN = (f"'{text}'::bytea" for text in ("i" * 16, "t" * 16, "t" * 15 + "u", "p" * 80))
CELL = "1::bigint, {lease}::bigint, {retain}::bigint, sha256(''), ''::bytea"
ARRAYS = "ARRAY[1::bigint], ARRAY[{lease}::bigint], ARRAY[{retain}::bigint], ARRAY[sha256('')], ARRAY[''::bytea], ARRAY[true]"
NO_DEADLINE = "ARRAY[NULL::timestamptz]"


def call_swap(expected: str, tag: str) -> str:
    return f"swap(ARRAY[{ID}], ARRAY[{ID}], ARRAY[{expected}], ARRAY[{tag}], ARRAY['locked'], {ARRAYS}, ARRAY[false], {NO_DEADLINE}, 1000)"


CLAIMS = {
    "swap": [call_swap("NULL::bytea", TAG)],
    "renewal": [call_swap("NULL::bytea", TAG), call_swap(TAG, RENEWED)],
    "takeover": [call_swap("NULL::bytea", TAG), call_swap(TAG, ID)],
    "swap_one": [f"swap_one({ID}, {ID}, NULL, {TAG}, 'locked', {CELL}, true, NULL, 1000)"],
    "claim_one": [f"claim_one({ID}, {ID}, {TAG}, {CELL}, true, NULL, {PIN}, 1, 1000)"],
    "swap_many": [f"swap_many(ARRAY[{ID}], ARRAY[{ID}], ARRAY[NULL::bytea], ARRAY[{TAG}], ARRAY['locked'], {ARRAYS}, {NO_DEADLINE}, NULL, NULL, 1000)"],
}


@pytest.fixture(scope="module")
def name() -> Iterator[str]:
    made = "weekend_" + uuid.uuid4().hex
    postgres().make_schema(made, 3)
    yield made
    postgres().sql(f"DROP SCHEMA {made} CASCADE")


@pytest.mark.parametrize("way", CLAIMS)
def test_each_way_to_write_a_lock_keeps_it_as_long_as_a_doubt(name: str, way: str) -> None:
    script = f"SET search_path = {name};"
    for ttl_hours in 23, 24, 100, 720:
        calls = "".join(f"CREATE TEMP TABLE answer AS SELECT * FROM {call}; DROP TABLE answer;" for call in CLAIMS[way])
        script += f"""BEGIN; {calls.format(lease=LEASE_MS, retain=LEASE_MS + ttl_hours * HOUR_MS)}
            SELECT round(extract(epoch FROM expires - now()) / 3600), round(extract(epoch FROM look_at - now()) / 3600)
            FROM cells_readable, (SELECT look_at FROM cells WHERE state = 'locked') l WHERE state = 'locked'; ROLLBACK;"""
    assert postgres().sql(script).split() == ["23|23", "168|24", "168|100", "720|720"]


def test_mondays_retry_finds_fridays_crash(guarded: Callable[..., Gateway], tally: Tally) -> None:
    gateway = guarded(workers=1)
    store, name = Store(gateway), schema(gateway.dir)
    request(gateway, "/finished", "finished")
    with Http1(gateway.port) as client:
        client.send("/crashed?gate=bank", "crashed")
        wait_until(lambda: tally.count("/crashed") == 1)
        gateway.kill()
    tally.open("bank")

    postgres().pass_time(name, "3 days")
    assert postgres().sql(f"SELECT state FROM {name}.cells") == "locked", "the sweep has left a record"
    assert [(key["state"], round(key["expires_in_ms"] / HOUR_MS)) for key in store.list()] == [("in_doubt", 96)]
    gateway.start()
    assert describe(request(gateway, "/crashed?gate=bank", "crashed")) == "409 outcome-unknown"
    assert tally.count("/crashed") == 1

    gateway.stop()
    postgres().pass_time(name, "9 days")
    assert postgres().sql(f"SELECT count(*) FROM {name}.cells") == "0"


def test_a_transaction_behind_two_gateways_keeps_its_ttl(nginx: Callable[..., Gateway], key: str) -> None:
    """The inner gateway reads the ttl from the lock of the outer one."""
    with contextlib.closing(Service(postgres())) as service:
        gateway = service.behind(nginx(f"""
            location /outer {{ idempotency keys; idempotency_scope shared; proxy_pass http://127.0.0.1:$server_port/inner?$args; }}
            location /inner {{ idempotency keys; idempotency_scope shared; idempotency_in_doubt retry;
                proxy_set_header Idempotency-Claim $idempotency_claim; proxy_pass http://127.0.0.1:{service.port}; }}""", workers=1))
        request(gateway, "/outer?finish=201", key)
        assert service.charges(key) == 1 and service.errors == []
    assert max(round(each["expires_in_ms"] / HOUR_MS) for each in Store(gateway).list()) == 24


@pytest.mark.parametrize("line, answer", [("", "200"), ("idempotency_ttl 7d;", "409 caller-changed")], ids=["the fault", "the way around"])
def test_a_renewed_token_runs_fridays_crash_again_unless_the_ttl_is_a_week(
        guarded: Callable[..., Gateway], tally: Tally, key: str, line: str, answer: str) -> None:
    """The key's pin, which would notice the other token, has only the ttl until a search prolongs it."""
    gateway = guarded(line, workers=1)
    with Http1(gateway.port) as client:
        client.send("/crashed?gate=bank", key, headers=[("Authorization", "Bearer friday")])
        wait_until(lambda: tally.count("/crashed") == 1)
        gateway.kill()
    tally.open("bank")
    postgres().pass_time(schema(gateway.dir), "3 days")
    assert describe(request(gateway.start(), "/crashed?gate=bank", key, headers=[("Authorization", "Bearer monday")])) == answer
