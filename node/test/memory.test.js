// What a client and an operator see when the engine cannot get the memory that a request needs.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { test } = require("node:test");

const START = `
  const { createIdem } = require(${JSON.stringify(`${__dirname}/..`)});
  const log = [];
  require("node:diagnostics_channel").subscribe("idem:warning", ({ code, message }) => code === "store" && log.push(message));
  const idem = createIdem({ store: "memory:?size=1m", ttl: "1d", scope: () => "alice" });
  let runs = 0;
`;
const LARGE_JSON = `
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

// A second instance of the engine hashes a large upload, while Node's parser receives it.
const UPLOAD = `
  const guard = idem.guard();
  const server = http.createServer((req, res) => guard(req, res, (error) => res.writeHead(error?.status ?? 201).end(error?.code)));
  const request = { method: "POST", headers: { "Idempotency-Key": "1" }, body: Buffer.alloc(2 << 20) };
  const post = () => fetch("http://127.0.0.1:" + server.address().port, request).then(async (response) => response.status + await response.text());
  server.listen(0, "127.0.0.1", async () => {
    await fetch("http://127.0.0.1:" + server.address().port, { ...request, headers: { "Idempotency-Key": "2" }, body: "" });
    const { Instance } = WebAssembly;
    WebAssembly.Instance = function () { throw new RangeError("Out of memory: Cannot allocate Wasm memory for new instance"); };
    const answers = [await post()];
    WebAssembly.Instance = Instance;
    console.log(JSON.stringify({ answers: [...answers, await post()], log }));
    process.exit();
  });
`;

function run(program) {
  const options = { env: { ...process.env, IDEM_ENGINE: "wasm" }, timeout: 60_000 };
  return JSON.parse(execFileSync(process.execPath, ["--wasm-max-mem-pages=160", "--no-warnings", "-e", START + program], options));
}

test("under a cap on memory, a large body gets Idem's error and a line in the log, and other requests go on", () => {
  const { first, large, later, log } = run(LARGE_JSON);
  assert.equal(large.status, 503);
  assert.match(large.body, /not executed, because the service is short of memory.*"store-unavailable"|"store-unavailable".*short of memory/s);
  assert.ok(large.retryAfter);
  assert.match(log.join(), /ran out of memory/);
  assert.deepEqual([first, ...later].map(({ body }) => body), ["1", "1", "2"]);
});

test("an upload that cannot be hashed is refused, and does not end the process", () => {
  const { answers, log } = run(UPLOAD);
  assert.deepEqual(answers, ["503store-unavailable", "201"]);
  assert.match(log.join(), /ran out of memory/);
});
