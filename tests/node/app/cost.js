// What a guarded request costs, in counts that a busy machine does not change. Run it with --expose-gc.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const net = require("node:net");
const v8 = require("node:v8");
const { createIdem } = require("idem-middleware");

const ROUNDS = 5;
const REQUESTS = 40;
const BALLAST_BYTES = 32 * 1024;
let keys = 0;

const measureOldSpace = () => v8.getHeapSpaceStatistics().find((each) => each.space_name === "old_space").space_used_size;

// It makes no promise for each request, so that only Idem's are counted.
function sendRequests(socket) {
  return new Promise((resolve) => {
    let left = REQUESTS;
    const send = () => socket.write(`POST / HTTP/1.1\r\nHost: a\r\nIdempotency-Key: ${++keys}\r\nContent-Length: 2\r\n\r\n{}`);
    socket.removeAllListeners("data").on("data", (response) => {
      assert.match(String(response), /^HTTP\/1.1 200/);
      if (--left > 0) send();
      else resolve();
    });
    send();
  });
}

async function measure(guard) {
  const server = http.createServer((req, res) => {
    req.ballast = new Array(BALLAST_BYTES / 8).fill(0.5);
    req.resume().on("end", () => guard(req, res, () => res.end("{}")));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = net.connect(server.address().port, "127.0.0.1");
  let promises = 0;
  const stopCounting = v8.promiseHooks.onInit(() => promises++);
  await sendRequests(socket);
  stopCounting();

  const growths = [];
  for (let round = 0; round < ROUNDS; round++) {
    const before = measureOldSpace();
    await sendRequests(socket);
    // An object that survives two of these is moved to the old generation.
    globalThis.gc({ type: "minor" });
    globalThis.gc({ type: "minor" });
    growths.push(measureOldSpace() - before);
  }
  socket.destroy();
  server.close();
  const median = growths.sort((a, b) => a - b)[ROUNDS >> 1];
  return { promises: Math.floor(promises / REQUESTS), survivors: median / BALLAST_BYTES / REQUESTS };
}

const idem = createIdem({ store: "memory:", scope: () => "alice" });
idem.start().then(async () => {
  const costs = { guard: await measure(idem.guard()), route: await measure(idem.route(() => ({ body: {} }))) };
  console.log(JSON.stringify(costs));
});
