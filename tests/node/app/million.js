// Sends a million requests through both forms, and prints the process's memory in MB after each tenth. Run it with --expose-gc.
"use strict";
const http = require("node:http");
const net = require("node:net");
const { createIdem } = require("idem-middleware");

const TENTH = 100_000;
let sent = 0;

// Every fourth request is a duplicate, and each connection carries a hundred.
async function sendUntil(port, total) {
  while (sent < total) {
    const socket = net.connect(port, "127.0.0.1");
    const answers = socket[Symbol.asyncIterator]();
    for (let i = 0; i < 100; i++) {
      const key = ++sent % 4 === 0 ? sent - 1 : sent;
      socket.write(`POST /${key % 2} HTTP/1.1\r\nHost: a\r\nIdempotency-Key: ${key}\r\nContent-Length: 2\r\n\r\n{}`);
      const { value } = await answers.next();
      if (!value.includes("HTTP/1.1 200")) throw new Error(String(value));
    }
    socket.destroy();
  }
}

const idem = createIdem({ store: process.env.STORE, scope: () => "alice", ttl: "10s" });
idem.start().then(() => {
  const forms = { "/0": idem.guard(), "/1": idem.route(() => ({ body: {} })) };
  const server = http.createServer((req, res) => forms[req.url](req, res, () => res.end("{}"))).listen(0, "127.0.0.1", async () => {
    for (let total = TENTH; total <= 10 * TENTH; total += TENTH) {
      await Promise.all(Array.from({ length: 50 }, () => sendUntil(server.address().port, total)));
      globalThis.gc();
      const { rss, heapUsed } = process.memoryUsage();
      console.log((rss / 1e6).toFixed(1), (heapUsed / 1e6).toFixed(1));
    }
    server.close();
  });
});
