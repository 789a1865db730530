"""Sends a burst of concurrent requests, with all options of the store at their defaults.

The corresponding test for SQLite is in python/tests/test_sqlite.py.
"""
import concurrent.futures
import uuid

import pytest

from harness.client import request
from harness.stores import STORE, own_server


@pytest.fixture
def default_uri(tmp_path, request):
    if STORE in ("memory", "lmdb"):
        return "memory:" if STORE == "memory" else f"lmdb:{tmp_path}/keys"
    server = own_server()
    request.addfinalizer(server.stop)
    return f"redis://127.0.0.1:{server.port}" if STORE == "redis" else f"postgres://gateway@127.0.0.1:{server.port}/postgres"


@pytest.mark.each_store("ci")
def test_concurrent_callers_run_each_key_once(default_uri, serve, tally):
    served, keys = serve("--store", default_uri).ready(), [str(uuid.uuid4()) for _ in range(18)]

    def charge(key):
        """Retries after a 409 or 503, as a client would. A stalled test machine can cause either status."""
        for _ in range(3):
            answer = request(served, "/charges?status=201", key)
            if answer.status not in (409, 503):
                break
        return answer.status

    with concurrent.futures.ThreadPoolExecutor(2 * len(keys)) as pool:
        assert set(pool.map(charge, sorted(2 * keys))) == {201}
    assert tally.count("/charges") == len(keys)
