// What Idem's copy of a large upload costs the application: room in the temporary directory, and memory.
"use strict";
const assert = require("node:assert/strict");
const { createHash, randomBytes, randomUUID } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { text } = require("node:stream/consumers");
const { after, beforeEach, mock, test } = require("node:test");
const { setImmediate } = require("node:timers/promises");
const { setFlagsFromString } = require("node:v8");
const { runInNewContext } = require("node:vm");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const { Hono } = require("hono");
require("./warnings");

const MB = 1 << 20;
const TIMEOUT = { timeout: 60_000 };
const BODY = randomBytes(8 * MB + 5);
const hash = (bytes) => createHash("sha256").update(bytes).digest("hex");
const WHOLE = `200 ${hash(BODY)}`;

// The package takes these functions when it loads, so they are replaced first.
const { closeSync, openSync, writeSync } = fs;
const copies = new Set();
const measureCopies = () => [...copies].reduce((sum, file) => sum + fs.fstatSync(file).size, 0);
let disk;
beforeEach(() => (disk = { free: 1024 * MB, blocks: 1, refusesWrites: false }));
mock.method(fs, "statfsSync", () => ({ blocks: disk.blocks, bsize: 1, bavail: disk.free - measureCopies() }));
fs.openSync = (path, ...more) => {
  const file = openSync(path, ...more);
  if (String(path).includes("idem-body-")) copies.add(file);
  return file;
};
fs.closeSync = (file) => (copies.delete(file), closeSync(file));
fs.writeSync = (file, ...more) => (copies.has(file) && disk.refusesWrites ? assert.fail("ENOSPC") : writeSync(file, ...more));

const idem = require("..").createIdem({ store: "memory:", scope: () => "alice", maxBody: "9m" });
after(() => idem.close());

/** Each takes a function from the body's chunks to the response's text. */
const FORMS = {
  express: (work) => express().use(idem.guard(), async (req, res) => res.end(await work(req))).use((error, _req, res, _next) => res.sendStatus(error.status)),
  hono: (work) => getRequestListener(new Hono().use(idem.hono(), async (c) => c.text(await work(c.req.raw.body))).fetch, { overrideGlobalObjects: false }),
};

async function listen(t, listener) {
  const server = http.createServer(listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const begin = (key, headers) =>
    http.request({ host: "127.0.0.1", port: server.address().port, method: "POST", headers: { "Idempotency-Key": key, ...headers } }).on("error", () => {});
  async function post(key = randomUUID(), body = BODY, headers = {}) {
    const [response] = await once(begin(key, headers).end(body), "response");
    return `${response.statusCode} ${await text(response)}`;
  }
  return { server, begin, post };
}

const readAll = async (chunks) => hash(Buffer.concat(await Array.fromAsync(chunks)));
const CHUNKED = { "Transfer-Encoding": "chunked" };

async function until(holds, { signal }) {
  while (!holds()) await setImmediate(undefined, { signal });
}

for (const [form, makeApp] of Object.entries(FORMS)) {
  test(`${form}: the copy leaves the last 128 MB to the application`, TIMEOUT, async (t) => {
    let taken;
    const { post } = await listen(t, makeApp((chunks) => ((taken = measureCopies()), readAll(chunks))));
    for (const [free, blocks, least, most] of [[64, 1, 0, 0], [131, 1, 2, 3], [1024, 1, 6, 8], [0, 0, 6, 8]]) {
      Object.assign(disk, { free: free * MB, blocks });
      assert.equal(await post(), WHOLE);
      assert.ok(taken >= least * MB && taken <= most * MB, `${taken} bytes of ${free} MB`);
    }
  });

  test(`${form}: the copy shrinks as the handler reads it`, TIMEOUT, async (t) => {
    let peak = 0;
    const { post } = await listen(t, makeApp((chunks) => readAll((async function* () {
      let saved = 0;
      for await (const chunk of chunks) {
        peak = Math.max(peak, (saved += chunk.length) + measureCopies());
        yield chunk;
      }
    })())));
    assert.deepEqual([await post(), await post(undefined, BODY, CHUNKED), peak], [WHOLE, WHOLE, BODY.length]);
  });

  test(`${form}: a disk that fills up during the handler loses no byte`, TIMEOUT, async (t) => {
    const { post } = await listen(t, makeApp((chunks) => readAll((async function* () {
      for await (const chunk of chunks) {
        disk.refusesWrites = !disk.refusesWrites;
        yield chunk;
      }
    })())));
    assert.equal(await post(), WHOLE);
  });

  test(`${form}: an unread copy goes with the response`, TIMEOUT, async (t) => {
    const requests = []; // They stay reachable, so no garbage collection can help.
    const { server, post, begin } = await listen(t, makeApp((chunks) => String(requests.push(chunks))));
    server.on("request", (req) => requests.push(req));
    const key = randomUUID();
    for (const [body, expected] of [[BODY, /^200 2/], [BODY, /^200 2/], [BODY.subarray(1), /^422/], [Buffer.alloc(9 * MB + 1), /^413/]]) {
      assert.match(await post(key, body, CHUNKED), expected);
      await until(() => copies.size === 0, t);
    }
    const broken = begin(key, CHUNKED);
    broken.write(BODY);
    await until(() => copies.size === 1, t);
    broken.destroy();
    await until(() => copies.size === 0, t);
  });

  test(`${form}: a handler gets the whole upload although its client has left`, TIMEOUT, async (t) => {
    const [key, started, left] = [randomUUID(), Promise.withResolvers(), Promise.withResolvers()];
    const { server, post, begin } = await listen(t, makeApp((chunks) => (started.resolve(), left.promise.then(() => readAll(chunks)))));
    server.once("connection", (socket) => socket.on("end", () => setTimeout(left.resolve, 20))); // Hono discards a body in a timer.
    const first = begin(key, { Connection: "close" }).end(BODY);
    await started.promise;
    first.destroy();
    assert.equal(await post(key), WHOLE);
  });

  test(`${form}: uploads that wait for their handlers take little memory`, TIMEOUT, async (t) => {
    setFlagsFromString("--expose-gc");
    setFlagsFromString("--no-concurrent-array-buffer-sweeping");
    const measure = () => (runInNewContext("gc(); gc()"), process.memoryUsage().arrayBuffers);
    const [before, measured] = [measure(), Promise.withResolvers()];
    let waiting = 0;
    const { post } = await listen(t, makeApp((chunks) => (waiting++, measured.promise.then(() => readAll(chunks)))));
    const answers = [{}, {}, CHUNKED, CHUNKED].map((headers) => post(undefined, BODY, headers));
    await until(() => waiting === 4, t);
    const held = measure() - before;
    measured.resolve();
    assert.deepEqual(await Promise.all(answers), Array(4).fill(WHOLE));
    assert.ok(held < 4 * 3 * MB, `${held} bytes`);
  });
}

test("hono: a large upload has the same fingerprint as in Express, and the handler its form, headers and id", TIMEOUT, async (t) => {
  const app = new Hono().use(require("hono/body-limit").bodyLimit({ maxSize: 9 * MB }), (c, next) => next(c.req.raw.user = "alice"), idem.hono(), async (c) => {
    const { file } = await c.req.parseBody();
    return c.text(`${file.size} ${c.req.raw.user} ${c.req.header("Idempotency-Attempt")} ${idem.requestId(c) === idem.requestId(c.req.raw)}`);
  });
  const [inHono, inExpress] = [await listen(t, getRequestListener(app.fetch)), await listen(t, FORMS.express(readAll))];
  const body = `--b\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n${"x".repeat(2 * MB)}\r\n--b--\r\n`;
  for (const framing of [{}, CHUNKED]) {
    const request = [randomUUID(), body, { Host: "shop.example", "Content-Type": "multipart/form-data; boundary=b", ...framing }];
    assert.deepEqual([await inHono.post(...request), await inExpress.post(...request)], Array(2).fill(`200 ${2 * MB} alice 1 true`));
  }
});

test("hono: a handler that streams its response gets the whole upload although its client has left", TIMEOUT, async (t) => {
  const app = new Hono().use(idem.hono(), (c) => require("hono/streaming").streamSSE(c, async (stream) => {
    await stream.writeSSE({ data: "queued" });
    await once(c.env.outgoing, "close").then(() => setImmediate());
    await stream.writeSSE({ data: await readAll(c.req.raw.body) });
  }));
  const [{ begin, post }, key] = [await listen(t, getRequestListener(app.fetch)), randomUUID()];
  const first = begin(key).end(BODY);
  await once(first, "response");
  first.destroy();
  assert.equal(await post(key), `200 data: queued\n\ndata: ${hash(BODY)}\n\n`);
});
