// A finished response reaches the engine's thread before the application computes on, so that a kill cannot lose it.
// sqlite.test.js kills a real process.
"use strict";
process.env.IDEM_ENGINE = "wasm";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { mock, test } = require("node:test");
const { Worker } = require("node:worker_threads");
const { createIdem } = require("..");
const { WorkerEngine } = require("../lib/wasm/worker");
require("./warnings");

// This gives memory: a thread, as all other stores have.
mock.method(require("../lib/wasm"), "open", async (open, receive, authorities) => {
  const engine = new WorkerEngine({ open, authorities }, receive);
  await engine.awaitOpening();
  return engine;
});
const posts = mock.method(Worker.prototype, "postMessage").mock;
const hasArrived = (text) => posts.calls.some(({ arguments: [bytes] }) => ArrayBuffer.isView(bytes) && Buffer.from(bytes).includes(text));

test("the engine has a response or a result before the work's setImmediate() runs", async (t) => {
  const idem = createIdem({ store: "memory:", ttl: "1d", scope: () => "alice", silence: ["memory-store", "wasm"] });
  t.after(() => idem.close());
  const arrivals = [];
  const computeAfter = (text) => setImmediate(() => arrivals.push(hasArrived(text)));
  const guard = idem.guard();
  const server = http.createServer((req, res) => guard(req, res, () => res.end("the receipt") && computeAfter("the receipt")));
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const request = http.request(`http://127.0.0.1:${server.address().port}`, { method: "POST", agent: false, headers: { "Idempotency-Key": "1" } });
  (await once(request.end(), "response"))[0].resume();
  await idem.once({ scope: "orders", key: 1 }, () => computeAfter("the label") && "the label");
  await new Promise(setImmediate);
  assert.deepEqual(arrivals, [true, true]);
});
