// What a client and an operator see when the engine cannot get the memory that a request needs.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { test } = require("node:test");

const PROGRAM = `
  const { createIdem } = require(${JSON.stringify(`${__dirname}/..`)});
  const log = [];
  require("node:diagnostics_channel").subscribe("idem:warning", ({ code, message }) => code === "store" && log.push(message));
  const idem = createIdem({ store: "memory:?size=1m", ttl: "1d", scope: () => "alice" });
  let runs = 0;
  const handler = idem.fetch(async () => new Response(String(++runs), { status: 201 }));
  async function post(key, body) {
    const headers = { "Idempotency-Key": key, "Content-Type": "application/json" };
    const response = await handler(new Request("http://shop.example/orders", { method: "POST", headers, body }));
    return { status: response.status, retryAfter: response.headers.get("retry-after"), body: await response.text() };
  }
  (async () => {
    const first = await post("order-1", "[1]");
    const large = await post("order-2", JSON.stringify(Array(500_000).fill(0)));
    const later = [await post("order-1", "[1]"), await post("order-2", "[2]")];
    await idem.close();
    console.log(JSON.stringify({ first, large, later, log }));
  })();
`;

test("under a cap on memory, a large body gets Idem's error and a line in the log, and other requests go on", () => {
  const printed = execFileSync(process.execPath, ["--wasm-max-mem-pages=160", "--no-warnings", "-e", PROGRAM], { env: { ...process.env, IDEM_ENGINE: "wasm" } });
  const { first, large, later, log } = JSON.parse(printed);
  assert.equal(large.status, 503);
  assert.match(large.body, /not executed, because the service is short of memory.*"store-unavailable"|"store-unavailable".*short of memory/s);
  assert.ok(large.retryAfter);
  assert.match(log.join(), /ran out of memory/);
  assert.deepEqual([first, ...later].map(({ body }) => body), ["1", "1", "2"]);
});
