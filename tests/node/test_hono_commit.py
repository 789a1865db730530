"""Hono's guard sees a failed commit of outer middleware only on Node's server, which node/test/outer.test.js covers."""
import json

import pytest

from harness.node import run_node

pytestmark = pytest.mark.release

PROGRAM = """
const idem = require("idem-middleware").createIdem({ store: "memory:", scope: () => "alice" });
const guard = idem.hono(), order = (c) => c.set("hasWritten", true) ?? c.text("ordered", 201);
const transaction = (c, next) => next().then(() => assert.ok(!c.get("hasWritten"), "the commit has failed"));
const app = new (require("hono").Hono)().onError((_error, c) => c.text("not saved", 500)).post("/", %s, order);
const send = async () => (await app.request("/", { method: "POST", headers: { "Idempotency-Key": "1" } })).status;
send().then(async (first) => console.log([first, await send()])).then(() => idem.close());
"""


@pytest.mark.parametrize("order, retry", [("transaction, guard", 201), ("guard, transaction", 500)])
def test_without_nodes_server_a_failed_commit_is_replayed_as_a_success_unless_it_follows_the_guard(order, retry):
    assert json.loads(run_node("-e", PROGRAM % order)) == [500, retry]
