"""Keys that 0.13.0 has stored without the line "defaults 0.5" are replayed, by the gateway and by the module."""
import contextlib
import pathlib
from collections.abc import Callable

import pytest

from harness.client import Response, request
from harness.outcomes import describe, problem
from harness.tally import Tally
from hosts import guard, run_gateway, run_nginx, write_config
from releases import RELEASES, TODAY, Version
from storage import KINDS, create_store

WITHOUT_LEVEL = RELEASES["0.13.0"]
ALICE = ("Authorization", "Bearer alice")
Start = Callable[..., contextlib.AbstractContextManager]

pytestmark = [pytest.mark.parametrize("kind", KINDS), pytest.mark.parametrize("host", ["gateway", "module"]), pytest.mark.release]


@pytest.fixture
def start(host: str, kind: str, tmp_path: pathlib.Path, tally: Tally) -> Start:
    """Starts a version on the test's store. Each setting is a line of idem.conf that is also a directive."""
    store = create_store(kind, tmp_path, WITHOUT_LEVEL)

    def start_version(version: Version, *settings: str) -> contextlib.AbstractContextManager:
        if host == "gateway":
            return run_gateway(version, write_config(tmp_path, store, tally, *settings))
        return run_nginx(version, tmp_path, store, guard("/", tally, " ".join(f"idempotency_{setting};" for setting in settings)))

    return start_version


def test_records_and_doubts_are_found(start: Start, tally: Tally, key: str) -> None:
    cookie = ("Cookie", "sessionid=alice-0123456789abcdef")
    requests = [
        (key, "POST", "status=201", [ALICE]),
        ("order-1", "POST", "status=201", [ALICE]),
        ("order-2", "PATCH", "status=400", [ALICE]),
        ("order-3", "POST", "status=201", [ALICE, cookie]),
        ("order-4", "POST", "status=201&h=Set-Cookie:sessionid=alice-fedcba9876543210", [ALICE]),
        ("order-5", "POST", "drop=1", [ALICE]),
    ]

    def send_all(host: object) -> list[Response]:
        return [request(host, f"/{key}?{script}", sent, method=method, headers=headers) for sent, method, script, headers in requests]

    with start(WITHOUT_LEVEL) as old:
        *records, _ = send_all(old)
    with start(TODAY) as today:
        *replays, doubt = send_all(today)
    assert [(each.replayed, each.status, each.body) for each in replays] == [(True, each.status, each.body) for each in records]
    assert [each.get("Set-Cookie") for each in replays] == [None] * len(replays)
    assert problem(doubt) == "outcome-unknown" and tally.count(f"/{key}") == len(requests)


@pytest.mark.parametrize("contract, method, refusal", [("acp", "PUT", 422), ("stripe", "DELETE", 400)])
def test_a_request_that_reused_a_key_is_found_under_its_second_id(start: Start, tally: Tally, key: str, contract: str, method: str, refusal: int) -> None:
    cart, item = f"/v2/{key}", f"/v2/{key}/item"
    # The first request takes the key's usual id. With acp, each path has keys of its own.
    changes = [("POST", cart, b"0"), (method, cart, b"1"), (method, item, b"2"), (method, item, b"3")]

    def send(host: object, sent_method: str, path: str, body: bytes) -> tuple[str, bytes]:
        answer = request(host, path, key, method=sent_method, body=body, headers=[ALICE])
        return describe(answer), answer.body

    with start(WITHOUT_LEVEL, f"contract {contract}") as old:
        first = [send(old, *change) for change in changes]
    assert [result for result, _ in first] == ["200"] * 4
    # The second id of a path keeps only its latest request.
    kept = [0, 1, 3]
    with start(TODAY, f"contract {contract}") as today:
        assert [send(today, *changes[each]) for each in kept] == [("200 replayed", first[each][1]) for each in kept]
        assert send(today, method, cart, b"4")[0] == str(refusal)
        assert send(today, *changes[1]) == ("200 replayed", first[1][1])
    assert (tally.count(cart), tally.count(item)) == (2, 2)


def test_a_doubt_under_a_second_id_is_not_executed_again(start: Start, tally: Tally, key: str) -> None:
    """Unlike stripe, acp would execute the retry of any doubt."""
    cart = f"/v2/{key}"
    with start(WITHOUT_LEVEL, "contract stripe") as old:
        assert request(old, cart, key, headers=[ALICE]).status == 200
        request(old, f"{cart}?drop=1", key, method="DELETE", headers=[ALICE])
    with start(TODAY, "contract stripe") as today:
        assert b"idempotency_outcome_unknown" in request(today, f"{cart}?drop=1", key, method="DELETE", headers=[ALICE]).body
    assert tally.count(cart) == 2


def test_a_record_without_a_caller_needs_anonymous_share(start: Start, tally: Tally, key: str, host: str) -> None:
    # Only the module admitted such requests by default.
    settings = ["anonymous share"] if host == "gateway" else []
    with start(WITHOUT_LEVEL, *settings) as old:
        first = request(old, f"/{key}", key)
    with start(TODAY) as today:
        assert describe(request(today, f"/{key}", key)) == "400 scope-missing"
    with start(TODAY, "anonymous share") as today:
        again = request(today, f"/{key}", key)
    assert (describe(first), describe(again), again.body, tally.count(f"/{key}")) == ("200", "200 replayed", first.body, 1)
