// Compressed requests and responses, which the package unpacks for the engine.
"use strict";
const assert = require("node:assert/strict");
const { subscribe, unsubscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const zlib = require("node:zlib");
const { createIdem } = require("..");
require("./warnings");

const EVENT = { "Ce-Id": "1", "Ce-Source": "/shop", "Content-Type": "application/json" };
const EVENTS = ["id: 1\ndata: one\n\n", "id: 2\ndata: two\n\n"];

async function serve(t, options, headers, body) {
  const shop = { runs: 0, warnings: [] };
  const idem = createIdem({ store: "memory:", ...options });
  const guard = idem.guard();
  const handle = (res) => (shop.runs++, res.writeHead(200, headers).end(body));
  const server = http.createServer((req, res) => guard(req, res, () => handle(res))).listen(0, "127.0.0.1");
  const note = ({ code }) => shop.warnings.push(code);
  subscribe("idem:warning", note);
  t.after(() => (unsubscribe("idem:warning", note), server.close(), idem.close()));
  await once(server, "listening");
  shop.post = async (fields, sent = "{}") =>
    (await fetch(`http://127.0.0.1:${server.address().port}/`, { method: "POST", headers: fields, body: sent })).text();
  return shop;
}

for (const [coding, pack, status, runs] of [
  ["gzip", zlib.gzipSync, "SUCCESS", 1],
  ["gzip", zlib.gzipSync, "RETRY", 2],
  ["deflate", zlib.deflateSync, "RETRY", 2],
  ["br", zlib.brotliCompressSync, "RETRY", 2],
])
  test(`a redelivery after ${status} in ${coding} makes ${runs} executions`, async (t) => {
    const shop = await serve(t, { contract: "cloudevents" }, { "Content-Encoding": coding }, pack(JSON.stringify({ status })));
    await shop.post(EVENT);
    await shop.post(EVENT);
    assert.deepEqual([shop.runs, shop.warnings.includes("not-decoded")], [runs, coding === "br"]);
  });

test("a redelivery runs after a response whose codings stand in two lines", async (t) => {
  const packed = zlib.gzipSync(zlib.gzipSync(JSON.stringify({ status: "RETRY" })));
  const shop = await serve(t, { contract: "cloudevents" }, { "Content-Encoding": ["gzip", "gzip"] }, packed);
  await shop.post(EVENT);
  await shop.post(EVENT);
  assert.deepEqual([shop.runs, shop.warnings.includes("not-decoded")], [2, true]);
});

test("a redelivery does not run after an empty response in gzip", async (t) => {
  const shop = await serve(t, { contract: "cloudevents" }, { "Content-Encoding": "gzip" }, zlib.gzipSync(""));
  await shop.post(EVENT);
  await shop.post(EVENT);
  assert.deepEqual([shop.runs, shop.warnings.includes("not-decoded")], [1, false]);
});

test("an event is found in gzip with several members", async (t) => {
  const shop = await serve(t, { contract: "stripe-webhooks" }, {}, "");
  await shop.post({ "Content-Type": "application/json" }, '{"id":"evt_1"}');
  await shop.post({ "Content-Type": "application/json", "Content-Encoding": "gzip" }, Buffer.concat(['{"id":', '"evt_1"}'].map((part) => zlib.gzipSync(part))));
  assert.equal(shop.runs, 1);
});

test("a compressed stream resumes after the client's last event", async (t) => {
  const headers = { "Content-Type": "text/event-stream", "Content-Encoding": "gzip" };
  const shop = await serve(t, { scope: () => "alice" }, headers, zlib.gzipSync(EVENTS.join("")));
  const bodies = [];
  for (const last of ["", "1", "2", "7"]) bodies.push(await shop.post({ "Idempotency-Key": "order-1", "Last-Event-ID": last }));
  assert.deepEqual([bodies, shop.runs], [[EVENTS.join(""), EVENTS[1], "", EVENTS.join("")], 1]);
});
