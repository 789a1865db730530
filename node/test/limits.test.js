// The limits on bodies and responses, and what a large body that fails leaves for the next one. A body above 1 MB is
// only hashed, and waits in a temporary file. In Python and Go, that file begins at 256 kB.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const { Readable } = require("node:stream");
const { buffer } = require("node:stream/consumers");
const { after, test } = require("node:test");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const { createIdem } = require("..");
require("./warnings");

const KB = 1024;
const MB = 1024 * KB;
const TIMEOUT = { timeout: 60_000 };
const idem = createIdem({ store: "memory:", ttl: "1d", scope: () => "alice" });
after(() => idem.close());

/** Returns the body and the headers with which to answer a request that has this body and these headers. */
function work(runs, body, { "x-size": size = "0", "x-chunked": isChunked }) {
  runs.push(body.length);
  const content = Buffer.alloc(Number(size), "abc");
  const chunks = Array.from({ length: Math.ceil(size / 100_000) }, (_, i) => content.subarray(i * 100_000, (i + 1) * 100_000));
  return isChunked ? [chunks, {}] : [[content], { "Content-Length": size }];
}

/** The other frameworks read and record in one of these two ways: with Node's streams, or with those of the web. */
const FORMS = {
  express(options, runs) {
    const app = express().use(idem.guard(options), async (req, res) => {
      const [chunks, headers] = work(runs, await buffer(req), req.headers);
      Readable.from(chunks).pipe(res.status(201).set(headers));
    });
    // Express's own handler of errors would wait for the request's end.
    return app.use((error, _req, res, _next) => res.sendStatus(error.status ?? 500));
  },
  fetch(options, runs) {
    const handler = idem.fetch(async (request) => {
      const [chunks, headers] = work(runs, await request.bytes(), Object.fromEntries(request.headers));
      return new Response(ReadableStream.from(chunks), { status: 201, headers });
    }, options);
    return getRequestListener(handler, { overrideGlobalObjects: false });
  },
};

class Shop {
  /** The size of the body that each execution has read. */
  runs = [];

  static async start(t, form, options = {}) {
    const shop = new Shop();
    shop.server = http.createServer(FORMS[form](options, shop.runs)).listen(0, "127.0.0.1");
    t.after(() => shop.server.close().closeAllConnections());
    await once(shop.server, "listening");
    return shop;
  }

  /** Without a length, the request is chunked. */
  begin(key, length, headers) {
    const framing = length === undefined ? { "Transfer-Encoding": "chunked" } : { "Content-Length": length };
    const target = { host: "127.0.0.1", port: this.server.address().port, method: "POST", agent: false };
    return http.request({ ...target, headers: { Host: "shop.example", "Idempotency-Key": key, ...framing, ...headers } }).on("error", () => {});
  }

  /** Resolves to a text such as "201 replayed", and keeps the response's body. */
  async read(request) {
    const [response] = await once(request, "response");
    this.body = await buffer(response);
    request.destroy();
    if (response.headers["idempotent-replayed"]) return `${response.statusCode} replayed`;
    return [409, 422].includes(response.statusCode) ? `${response.statusCode} ${JSON.parse(this.body).code}` : `${response.statusCode}`;
  }

  post(key, body, isChunked, headers) {
    return this.read(this.begin(key, isChunked ? undefined : body.length, headers).end(body));
  }

  /** Sends only the head if it has a length, because the server may close the connection while the client writes the body. */
  exceed(key, size, isChunked) {
    const request = this.begin(key, isChunked ? undefined : size);
    if (isChunked) request.end(Buffer.alloc(size));
    else request.flushHeaders();
    return this.read(request);
  }

  async breakOff(key, size, isChunked) {
    const request = this.begin(key, isChunked ? undefined : size + 1);
    request.write(Buffer.alloc(size), () => request.socket.end());
    const [req] = await once(this.server, "request");
    await new Promise((resolve) => req.socket.on("close", resolve));
  }
}

for (const form of Object.keys(FORMS)) {
  for (const isChunked of [false, true]) {
    const name = `${form}, ${isChunked ? "chunked" : "with a length"}`;

    test(`${name}: a body may have exactly its limit`, TIMEOUT, async (t) => {
      for (const maxBody of [200 * KB, 300 * KB, 1200 * KB]) {
        const [shop, key] = [await Shop.start(t, form, { maxBody }), randomUUID()];
        assert.equal(await shop.exceed(key, maxBody + 1, isChunked), "413");
        assert.deepEqual([await shop.post(key, Buffer.alloc(maxBody), isChunked), shop.runs], ["201", [maxBody]]);
      }
    });

    test(`${name}: by default, a body above 16 MB is refused`, TIMEOUT, async (t) => {
      const shop = await Shop.start(t, form);
      assert.deepEqual([await shop.exceed(randomUUID(), 16 * MB + 1, isChunked), shop.runs], ["413", []]);
    });

    test(`${name}: a response is kept up to exactly its limit, and always reaches its first client`, TIMEOUT, async (t) => {
      for (const [limit, options] of [[200 * KB, { maxResponse: 200 * KB }], [MB, {}]]) {
        const shop = await Shop.start(t, form, options);
        for (const size of [limit, limit + 1]) {
          const key = randomUUID();
          const send = async () => [await shop.post(key, "", false, { "X-Size": size, "X-Chunked": isChunked ? "yes" : "" }), shop.body.equals(Buffer.alloc(size, "abc"))];
          assert.deepEqual([await send(), await send()], [["201", true], size === limit ? ["201 replayed", true] : ["409 response-not-kept", false]]);
        }
        assert.equal(shop.runs.length, 2);
      }
    });

    test(`${name}: after a large body that broke off or was refused, the next one counts from its start`, TIMEOUT, async (t) => {
      const shop = await Shop.start(t, form, { maxBody: 1300 * KB });
      const [one, other] = ["1", "2"].map((start) => start.padEnd(1200 * KB));
      for (const fail of [(key) => shop.breakOff(key, 1200 * KB, isChunked), (key) => shop.exceed(key, 1300 * KB + 1, isChunked)]) {
        const key = randomUUID();
        await fail(key);
        const answers = [await shop.post(key, one, isChunked), await shop.post(key, other, isChunked), await shop.post(key, one, isChunked)];
        assert.deepEqual([answers, shop.runs.splice(0)], [["201", "422 key-reused", "201 replayed"], [one.length]]);
      }
    });
  }
}

test("a job's input and result have the same limits", async () => {
  const run = (job, result) => idem.once({ scope: "reports", ...job }, () => result).then((value) => value.length, (error) => error.code ?? error.message);
  for (const limit of [200 * KB, 1200 * KB]) {
    const job = { key: randomUUID(), maxBody: limit };
    const inputs = ["1".padEnd(limit - 1), "1".padEnd(limit - 2), "2".padEnd(limit - 2), "1".padEnd(limit - 2)]; // JSON adds two quotes.
    const answers = [];
    for (const input of inputs) answers.push(await run({ ...job, input }, "x".repeat(answers.length)));
    assert.match(answers.shift(), /maxBody/);
    assert.deepEqual(answers, [1, "key-reused", 1]);
  }
  for (const [limit, options] of [[200 * KB, { maxResponse: 200 * KB }], [MB, {}]]) {
    for (const [size, retry] of [[limit, limit], [limit + 1, "response-not-kept"]]) {
      const job = { key: randomUUID(), ...options };
      assert.deepEqual([await run(job, Buffer.alloc(size)), await run(job, "again")], [size, retry]);
    }
  }
});
