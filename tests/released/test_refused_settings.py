"""The changelog's steps for the settings that the last release only warned of lose no stored key."""
import pathlib
import uuid
from collections.abc import Callable

import pytest

from harness.client import request
from harness.outcomes import describe
from harness.tally import Tally
from hosts import guard, run_gateway, run_nginx, write_config
from releases import LAST, TODAY, Version
from storage import create_store

pytestmark = pytest.mark.release

KEYS = "order-1", str(uuid.uuid4())


@pytest.fixture
def pay(tally: Tally, tmp_path: pathlib.Path) -> Callable[..., list[str]]:
    """Starts a version on the one store, and sends each key as each caller. Settings that end in ";" are the module's."""
    store = create_store("lmdb", tmp_path, LAST)

    def run(version: Version, settings: str, *callers: str) -> list[str]:
        with (run_nginx(version, tmp_path, store, guard("/", tally, settings)) if settings.endswith(";")
              else run_gateway(version, write_config(tmp_path, store, tally, settings))) as host:
            return [describe(request(host, "/a", key, headers=[("Authorization", caller)])) for caller in callers for key in KEYS]

    return run


@pytest.mark.parametrize("before, after", [
    ("idempotency_scope $host;", "idempotency_scope $http_authorization required; idempotency_former_scope $host;"),
    ("idempotency_scope $host;", "idempotency_scope $host; idempotency_silence scope-is-place;"),
    ("scope $host", "caller header Authorization tenant=host\nformer-scope $host"),
    ("scope $host", "scope $host\nsilence scope-is-place")])
def test_the_keys_of_a_scope_that_is_a_place_are_still_found(pay: Callable[..., list[str]], before: str, after: str) -> None:
    assert pay(LAST, before, "alice") == ["200"] * 2
    assert pay(TODAY, after, "alice") == pay(LAST, after, "alice") == ["200 replayed"] * 2


@pytest.mark.parametrize("name", ["key", "scope", "namespace", "fingerprint"])
def test_a_value_that_varies_has_no_keys_that_a_retry_could_find(pay: Callable[..., list[str]], name: str) -> None:
    before = f"idempotency_{name} $request_id;"
    assert pay(LAST, before, "alice") == ["200"] * 2
    retries = pay(LAST, before, "alice")
    assert "200 replayed" not in retries and pay(TODAY, before + "idempotency_silence value-varies;", "alice") == retries
