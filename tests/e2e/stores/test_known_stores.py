"""The known issues of the gateway's stores. Each test shows a fault that the manual lists, and the way around it."""
import pytest

from harness.client import request
from harness.idem import Store
from harness.redis import Redis
from harness.stores import PATIENT

SECRET = "4eC39HqLyjWD"


@pytest.fixture
def redis():
    server = Redis()
    yield server
    server.stop()


@pytest.mark.disk_only
def test_doubt_caller_stores_a_secret_from_a_header_with_an_unusual_name(guarded, key):
    for setting, stored in ("on", SECRET), ("off", None):
        gateway = guarded(f"idempotency_scope $http_x_access_code verified; idempotency_doubt_caller {setting};")
        assert request(gateway, "/charges?status=504", key, headers=[("X-Access-Code", SECRET)]).status == 504
        assert [doubt.get("caller") for doubt in Store(gateway).list()] == [stored]


@pytest.mark.redis_only
def test_a_response_with_no_store_is_stored_unless_its_route_records_no_body(guarded, redis, tally, key):
    tally.bodies["token"] = SECRET.encode()
    for prefix, setting, is_stored in ("a:", "", True), ("b:", "idempotency_max_response 0;", False):
        gateway = guarded(setting, http=f'idempotency_store keys "redis://127.0.0.1:{redis.port}?prefix={prefix}" timeout={PATIENT};')
        assert request(gateway, "/tokens?h=Cache-Control:no-store&is=token", key).body == SECRET.encode()
        (record,) = redis.records(prefix)
        assert (SECRET in str(record)) == is_stored
