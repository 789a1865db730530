"""Tests the manual's code examples for a payment's return URL. They must create one order for each successful payment.

The fake payment provider also accepts a payment's id in upper case. The first attempt to create an order fails.
The Go example is tested in tests/go/contract_recipes_test.go.
"""

import json
import re

import pytest

from harness.manual import find_recipe
from harness.node import WASM, run_node
from harness.python_jobs import run_python

pytestmark = pytest.mark.release

NODE = """
const assert = require("node:assert/strict"), { setTimeout: sleep } = require("node:timers/promises");
const idem = require("idem-middleware").createIdem({ store: "memory:" }), tried = [];
const provider = { fetch: async (id) => ({ id: id.toLowerCase(), isPaid: id !== "unpaid" }) };

async function createOrder(id) {
  if (tried.push(id) === 1) throw new Error("busy");
  await sleep(50);
  return `order of ${id}`;
}

%s
(async () => {
  await assert.rejects(confirm("a"), /busy/);
  assert.deepEqual(await Promise.all(%s.map(confirm)), %s);
  assert.equal(await confirm("a"), "order of a");
  assert.deepEqual(tried.sort(), ["a", "a", "b"]);
  await idem.close();
})();
"""

PYTHON = """
import asyncio, concurrent.futures, time, types, pytest
from idem_middleware import Idem

idem, tried = Idem("memory:"), []

async def fetch(payment_id):
    return types.SimpleNamespace(id=payment_id.lower(), is_paid=payment_id != "unpaid")

async def create_order(payment_id):
    tried.append(payment_id)
    if len(tried) == 1:
        raise OSError("busy")
    time.sleep(0.05)
    return f"order of {payment_id}"

def visit(payment_id):
    result = confirm(payment_id)
    return asyncio.run(result) if asyncio.iscoroutine(result) else result

provider = types.SimpleNamespace(fetch=fetch)
%s
with pytest.raises(OSError, match="busy"):
    visit("a")
with concurrent.futures.ThreadPoolExecutor(5) as pool:
    assert list(pool.map(visit, %s)) == %s
assert visit("a") == "order of a"
assert sorted(tried) == ["a", "a", "b"], tried
"""

VISITS = ["a", "a", "A", "b", "unpaid"]  # The payment ids of concurrent visits to the return URL.
ORDERS = ["order of a", "order of a", "order of a", "order of b", None]


def test_node_makes_one_order():
    run_node("-e", NODE % (find_recipe("js", "payment-return"), VISITS, json.dumps(ORDERS)), **WASM)


@pytest.mark.parametrize("form", ["async", "plain"])
def test_python_makes_one_order(form):
    program = PYTHON % (find_recipe("python", "payment-return"), VISITS, ORDERS)
    run_python("-c", program if form == "async" else re.sub(r"\b(async|await) ", "", program))
