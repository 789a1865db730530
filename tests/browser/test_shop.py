"""The server of examples/shop, without its page."""
import json
import urllib.request

import pytest

from backends import Shop
from harness.postgres import Pooler

pytestmark = pytest.mark.release


def test_an_order_has_its_time_limit_behind_pgbouncer(database, tmp_path, request):
    pooler = Pooler(database, user="owner")
    request.addfinalizer(pooler.stop)
    with Shop(tmp_path, pooler) as shop:
        pooler.sql("ALTER TABLE shop_orders ADD time_limit text; ALTER TABLE shop_orders ALTER time_limit SET DEFAULT current_setting('statement_timeout')")
        request.addfinalizer(lambda: pooler.sql("ALTER TABLE shop_orders DROP time_limit"))
        headers = {"Cookie": "buyer=pooled; csrftoken=1", "X-CSRFToken": "1", "Idempotency-Key": "1", "Content-Type": "application/json"}
        order = urllib.request.Request(f"http://127.0.0.1:{shop.port}/orders", b'{"bags": 2}', headers)
        with urllib.request.urlopen(order, timeout=60) as response:
            assert pooler.sql(f"SELECT bags, time_limit FROM shop_orders WHERE id = {json.load(response)['id']}") == "2|1min\n"
