// Idem among the middleware, plugins and habits of applications. Each test has its own application, on a Unix socket.
"use strict";
const assert = require("node:assert/strict");
const { randomBytes, randomUUID } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const http2 = require("node:http2");
const net = require("node:net");
const { tmpdir } = require("node:os");
const { Readable, pipeline } = require("node:stream");
const { text } = require("node:stream/consumers");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const compression = require("compression");
const express = require("express");
const session = require("express-session");
const fastify = require("fastify");
const { createIdem } = require("..");
const { expectWarning } = require("./warnings");

const HEADERS = { "idempotency-key": "k", authorization: "alice" };
const REQUEST = "POST / HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: k\r\nAuthorization: alice\r\nAccept-Encoding: gzip\r\n\r\n";
let idem, path, warnings, reached, open, opened;
const directory = fs.mkdtempSync(`${tmpdir()}/idem-`);
process.chdir(directory);
process.on("exit", () => fs.rmSync(directory, { recursive: true }));
subscribe("idem:warning", ({ code }) => warnings?.push(code));

let stores = 0;

function story(name, run) {
  test(name, { timeout: 60_000 }, async () => {
    // A different size gives each test its own store, because objects with equal URIs share theirs.
    idem = createIdem({ store: `memory:?size=${64 * 1024 + ++stores}k`, scope: (req) => req.headers.authorization });
    await idem.start();
    [path, warnings, reached] = [randomUUID(), [], undefined];
    opened = new Promise((resolve) => (open = resolve));
    await run();
  });
}

/** Middleware, or a hook, that waits for open(). */
function gate(req, _res, next) {
  reached = req;
  opened.then(() => next());
}

async function until(holds) {
  while (!holds()) await sleep(2);
}

const serve = (...handlers) => express().set("env", "test").post("/", handlers).listen(path).unref();
const describe = (status, body) => `${status} ${/"code": ?"(.*?)"/.exec(body)?.[1] ?? body}`;

async function post(options, body) {
  const [res] = await once(http.request({ socketPath: path, method: "POST", headers: HEADERS, agent: false, ...options }).end(body), "response");
  return describe(res.statusCode, await text(res));
}

/** Cancels an HTTP/2 request that has reached its handler, and returns the answer to its retry. */
async function cancelAndRetry() {
  const client = http2.connect("http://localhost", { createConnection: () => net.connect(path) });
  const request = () => client.request({ ":method": "POST", ...HEADERS }).end();
  const first = request();
  await until(() => reached);
  first.close(http2.constants.NGHTTP2_CANCEL);
  const retry = request();
  const answer = describe((await once(retry, "response"))[0][":status"], await text(retry));
  client.destroy();
  return answer;
}

async function inject(app, headers) {
  const res = await app.inject({ method: "POST", url: "/", headers: { ...HEADERS, ...headers } });
  return describe(res.statusCode, res.body);
}

function send(request = REQUEST) {
  const client = net.connect({ path, allowHalfOpen: true });
  client.write(request);
  return client;
}

story("what a handler has written looks sent, and its buffer is free", async () => {
  const buffer = Buffer.from("a");
  serve(idem.guard(), (_req, res) => res.write(buffer, () => res.end(`${buffer.fill("b")} ${res.headersSent}`)));
  assert.equal(await post(), "200 ab true");
});

story("the option stream sends each write at once", async () => {
  serve(idem.guard({ stream: "on" }), (_req, res) => res.write("a", () => opened.then(() => res.end("b"))));
  const client = send();
  await once(client, "data");
  open();
  assert.equal(await post(), "200 ab");
  client.destroy();
});

story("a stream's last bytes are sent once", async () => {
  serve(idem.guard({ stream: "on" }), (_req, res) => res.write("a", () => res.end(Buffer.from("bc"))));
  assert.deepEqual([await post(), await post()], ["200 abc", "200 abc"]);
});

story("of a stream with a Content-Length, only the last byte waits for its end", async () => {
  serve(idem.guard({ stream: "on" }), (_req, res) => {
    res.set("Content-Length", "3").write("abc");
    opened.then(() => res.end());
  });
  const [res] = await once(http.request({ socketPath: path, method: "POST", headers: HEADERS, agent: false }).end(), "response");
  await once(res, "readable");
  assert.equal(String(res.read()), "ab");
  open();
  assert.equal(await text(res), "c");
});

story("keepBody gives the guard a body that has arrived unseen", async () => {
  const addKey = (req, _res, next) => Object.assign(req.headers, HEADERS) && next();
  serve(express.text({ type: () => true, verify: idem.keepBody }), addKey, idem.guard(), (req, res) => res.send(req.body));
  assert.deepEqual([await post({ headers: {} }, "a"), await post({ headers: {} }, "b")], ["200 a", "422 key-reused"]);
});

story("a request that other middleware answers during its claim is not executed", async () => {
  let [requests, runs] = [0, 0];
  const refuseFirst = (_req, res, next) => {
    next();
    if (++requests === 1) res.status(429).send("busy");
  };
  serve((req, res, next) => setImmediate(refuseFirst, req, res, next), idem.guard(), (_req, res) => res.end(`request ${requests}, run ${++runs}`));
  assert.deepEqual([await post({ agent: new http.Agent({ keepAlive: true }) }), await post()], ["429 busy", "200 request 2, run 1"]);
});

// ---- late handlers, and clients that leave ----

for (const [name, handler, expected] of [
  ["status", (_req, res) => res.status(402).send("declined"), "402 declined"],
  ["pipe", (_req, res) => Readable.from(["a", "b"]).pipe(res), "200 ab"],
  ["file", (_req, res) => res.sendFile("package.json", { root: __dirname }), `200 ${fs.readFileSync(`${__dirname}/package.json`)}`],
]) {
  for (const isLate of [true, false]) {
    story(`a ${name} is recorded after ${isLate ? "the 504" : "the client has left"}, and the socket is closed`, async () => {
      const cors = (_req, res, next) => res.set("Access-Control-Allow-Origin", "*") && next();
      serve(cors, compression(), session({ secret: "s", resave: true, saveUninitialized: true }), idem.guard(isLate ? { timeout: "100ms" } : {}), gate, handler);
      const client = send();
      await until(() => reached);
      if (isLate) assert.match(String(await once(client, "data")), /^HTTP\/1.1 504 .*Allow-Origin: \*\r\n/s);
      else await once(client.end().resume(), "end");
      open();
      assert.equal(await post(), expected);
      await until(() => reached.socket.destroyed);
      client.destroy();
    });
  }
}

story("Fastify's late stream is recorded", async () => {
  const app = await fastify().register(idem.fastify, { timeout: "100ms" });
  await app.post("/", () => opened.then(() => Readable.from(["a", "b"]))).listen({ path });
  app.server.unref();
  assert.equal(await post(), "504 in-progress");
  open();
  assert.equal(await post(), "200 ab");
});

story("a compressed stream waits for a slow reader, and ends without it", async () => {
  const noise = Readable.from(Array(60).fill(randomBytes(50_000)));
  serve(compression(), idem.guard(), gate, (_req, res) => noise.pipe(res.type("txt")));
  open();
  const client = send();
  await until(() => reached?.socket.writableLength > 0 && noise.isPaused());
  client.destroy();
  assert.equal(await post(), "409 response-not-kept");
});

story("pipelined requests get their own responses", async () => {
  let runs = 0;
  serve(idem.guard(), gate, (req, res) => res.send(`<${req.headers.authorization} ${++runs}>`));
  const client = send(REQUEST + REQUEST.replace("alice", "bob") + REQUEST.replace("Host", "Connection: close\r\nHost"));
  await until(() => reached?.headers.authorization === "bob");
  open();
  assert.deepEqual((await text(client)).match(/<.*?>/g), ["<alice 1>", "<bob 2>", "<alice 1>"]);
});

story("route() outlasts its timeout after other middleware has answered", async () => {
  serve(gate, idem.route((req) => req.res.status(503).send("slow") && until(() => warnings.includes("in-doubt")).then(() => ({ body: "late" })),
    { timeout: "100ms", late: "1ms" }));
  open();
  assert.deepEqual([await post(), await post()], ["503 slow", "409 outcome-unknown"]);
  await until(() => warnings.includes("sent-past"));
  assert.deepEqual(warnings.filter((code) => code !== "late").sort(), ["in-doubt", "retry-in-doubt", "sent-past"]);
});

// ---- broken responses ----

for (const [name, sendError] of Object.entries({
  json: (res) => res.json({ ok: false }),
  writeHead: (res) => res.writeHead(500).end("failed"),
})) {
  story(`an error page by ${name}() does not complete half a response`, async () => {
    serve(idem.guard(), (_req, res) => res.write("half", () => sendError(res)));
    assert.deepEqual([await post(), await post()], ["502 outcome-unknown", "409 outcome-unknown"]);
  });
}

for (const [name, handler, expected = "409 outcome-unknown"] of [
  ["ends what it has destroyed", (res) => res.write("half") && !res.destroy() && res.end()],
  ["ends at the close", (res) => res.on("close", () => res.end())],
  ["writes less after the close", (res) => res.on("close", () => res.write("half", () => res.end()))],
  ["fails at the close", (res) => res.on("close", () => res.writeHead(500).end("aborted"))],
  ["answers after the close", (res) => res.on("close", () => res.end("whole")), "200 whole"],
]) {
  story(`an HTTP/2 handler ${name}`, async () => {
    const guard = idem.guard();
    http2.createServer((req, res) => guard(req, res, () => handler((reached = res)))).listen(path).unref();
    assert.equal(await cancelAndRetry(), expected);
  });
}

const makeSilent = () => new Readable({ read() {} });

for (const [name, handler, expected = "409 outcome-unknown"] of [
  ["a silent stream", makeSilent],
  ["a silent web stream", () => new ReadableStream()],
  ["a later stream", (closed) => closed.then(() => Readable.from(["a"]))],
  ["a later Response", (closed) => closed.then(() => new Response("a"))],
  ["a later Buffer", (closed) => closed.then(() => Buffer.from("a")), "200 a"],
]) {
  story(`in Fastify, an HTTP/2 cancel settles the key of ${name}`, async () => {
    const app = await fastify({ http2: true }).register(idem.fastify);
    await app.post("/", (_request, reply) => handler(once((reached = reply.raw), "close"))).listen({ path });
    app.server.unref();
    assert.equal(await cancelAndRetry(), expected);
  });
}

for (const isLater of [false, true]) {
  story(`a server that closes the connection settles the key of a ${isLater ? "later" : "silent"} pipeline`, async () => {
    const server = serve(idem.guard(), async (_req, res) => {
      setImmediate(() => server.closeAllConnections());
      if (isLater) await once(res, "close");
      pipeline(makeSilent(), res, () => {});
    });
    await assert.rejects(post(), { code: "ECONNRESET" });
    assert.equal(await post(), "409 outcome-unknown");
  });
}

for (const [name, headers] of [["a guarded", HEADERS], ["an unguarded", {}]]) {
  for (const file of [__filename, "no-such-file"]) {
    story(`route() closes a ${file === __filename ? "good" : "failing"} stream that ${name} request can no longer get`, async () => {
      let body;
      const server = serve(idem.route(async (req) => {
        setImmediate(() => server.closeAllConnections());
        await once(req.res, "close");
        return { body: (body = fs.createReadStream(file)) };
      }, { required: false }));
      await assert.rejects(post({ headers }), { code: "ECONNRESET" });
      await until(() => body?.closed);
      if (headers === HEADERS) assert.equal(await post(), "409 outcome-unknown");
    });
  }
}

async function* makeEndless() {
  try {
    for (;;) yield await sleep(1, "a");
  } finally {
    open();
  }
}

for (const [name, makeHandlers] of [
  ["a generator in route()", (options) => [idem.route(() => ({ body: makeEndless() }), options)]],
  ["a quiet web stream in route()", (options) => [idem.route(() => ({ body: new ReadableStream({ start: (out) => out.enqueue("a"), cancel: open }) }), options)]],
  ["a generator behind guard()", (options) => [idem.guard(options), (_req, res) => pipeline(makeEndless(), res, () => {})]],
]) {
  story(`linger stops ${name}`, async () => {
    serve(...makeHandlers({ stream: "on", linger: 0 }));
    const client = send();
    await once(client, "data");
    client.destroy();
    await opened;
    assert.equal(await post(), "409 outcome-unknown");
  });
}

story("a computed key with a missing part does not switch an optional guard off", async () => {
  serve(idem.route(() => assert.fail("executed"), { required: false, key: (req) => `token ${req.id}` }), (error, _req, res, _next) => res.end(error.message));
  assert.match(await post(), /contains "undefined"/);
});

story("route() warns of a stream that is destroyed without an error", async () => {
  serve(idem.route(() => ({ body: new Readable({ read() { this.destroy(); } }) })));
  await post().catch(() => {});
  await until(() => warnings.includes("not-sent"));
});

story("route() records an empty response after the server has closed the connection", async () => {
  const server = serve(idem.route(async (req) => {
    setImmediate(() => server.closeAllConnections());
    await once(req.res, "close");
    return { status: 200 };
  }));
  await assert.rejects(post(), { code: "ECONNRESET" });
  assert.equal(await post(), "200 ");
});

for (const [name, end, expected, warned] of [
  ["outlives its client", () => "b", "200 ab", []],
  ["fails", () => Promise.reject(new Error("broken")), "409 outcome-unknown", ["in-doubt", "not-sent", "retry-in-doubt"]],
]) {
  story(`route() warns only of failures when its stream ${name}`, async () => {
    serve((req, _res, next) => (reached ??= req) && next(), idem.route(() => ({ body: Readable.from(["a", opened.then(end)]) }), { stream: "on" }));
    const client = send();
    await once(client, "data");
    await once(client.end().resume(), "end");
    open();
    await until(() => reached.socket.destroyed);
    assert.deepEqual([await post(), warnings.sort()], [expected, warned]);
  });
}

// ---- mistakes ----

story("work between two guards is not repeated", async () => {
  let runs = 0;
  serve(idem.guard(), (_req, _res, next) => ++runs && next(), idem.guard());
  for (const answer of [await post(), await post()]) assert.match(answer, /^500 .*second guard/s);
  assert.equal(runs, 1);
});

story("a response that has begun before the guard is an error", async () => {
  serve((_req, res, next) => next(res.flushHeaders()), idem.guard(), (error, _req, res, _next) => res.end(error.code));
  assert.equal(await post(), "200 headers-sent");
});

story("a guard that does not cover its route's method says so", async () => {
  expectWarning("not-guarded");
  const methods = ["POST", "PATCH"];
  const route = idem.route(() => ({ body: "" }), { methods });
  express().use(idem.guard({ methods })).put("/", route).all("/all", route).get("/", route).listen(path).unref();
  await post({ method: "PUT", path: "/all" });
  await post({ method: "GET" });
  await post({ method: "PUT" });
  assert.deepEqual(warnings, ["not-guarded"]);
  const app = await fastify().register(idem.fastify, { methods });
  app.put("/free", () => "").get("/", { config: { idempotency: { methods: ["GET"] } } }, () => "");
  assert.throws(() => app.put("/", { config: { idempotency: true } }, () => ""), /option methods/);
});

// ---- Fastify's plugins and hooks ----

story("a permission check that a later plugin adds to routes also sees replays", async () => {
  const app = await fastify().register(idem.fastify);
  const check = (request, reply, done) => (request.headers.revoked ? reply.code(403).send("revoked") : done());
  app.addHook("onRoute", (route) => (route.preHandler = [route.preHandler ?? [], check].flat())).post("/", () => "secret");
  assert.deepEqual([await inject(app), await inject(app, { revoked: "1" })], ["200 secret", "403 revoked"]);
});

story("an inner registration keeps the scope of the outer one", async () => {
  const app = await fastify().register(idem.fastify, { scope: (request) => request.headers.user });
  app.register(async (inner) => {
    await inner.register(idem.fastify, { required: false, key: "x-key" });
    inner.post("/", (request) => request.headers.user + request.headers["idempotency-attempt"]);
  });
  const answers = [await inject(app, { user: "a", "x-key": "k" }), await inject(app, { user: "b", "x-key": "k" }), await inject(app, { user: "c" })];
  assert.deepEqual(answers, ["200 a1", "200 b1", "200 cundefined"]);
});

story("a route that has missed an inner registration does not use the outer scope", async () => {
  const app = await fastify().register(idem.fastify);
  app.register(async (inner) => void inner.register(idem.fastify, { scope: (request) => request.headers.user }).post("/", (request) => request.headers.user));
  assert.deepEqual([await inject(app, { user: "a" }), await inject(app, { user: "b" })], ["500 not-guarded", "500 not-guarded"]);
});

story("odd headers from a hook do not end the process", async () => {
  const app = await fastify().register(idem.fastify);
  app.addHook("onRequest", async (request, reply) => void reply.header("X-Name", request.query.name ?? { toString: () => "a" }));
  await app.post("/", () => "done").listen({ path });
  app.server.unref();
  await assert.rejects(post({ path: "/?name=%E5%BC%A0", headers: {} }), { code: "ECONNRESET" });
  assert.equal(await post(), "200 done");
});

for (const form of ["guard", "route"]) {
  story(`a handler of ${form}() may reuse its buffer before the store answers`, async () => {
    const buffer = Buffer.from("alice");
    const lend = () => (setImmediate(() => buffer.write("bobby")), buffer);
    serve(...(form === "guard" ? [idem.guard(), (_req, res) => res.end(lend())] : [idem.route(() => ({ body: lend() }))]));
    assert.deepEqual([await post(), await post()], ["200 alice", "200 alice"]);
  });
}

story("Fastify's handlerTimeout leaves a key in doubt, unless the route has a longer one", async () => {
  const app = await fastify({ handlerTimeout: 500 }).register(idem.fastify);
  await app.post("/", () => opened).post("/longer", { handlerTimeout: 60_000 }, () => opened.then(() => "paid")).listen({ path });
  app.server.unref();
  const toLonger = { path: "/longer", headers: { ...HEADERS, "idempotency-key": "other" } };
  const longer = post(toLonger);
  assert.deepEqual([await post(), await post()], ["503 FST_ERR_HANDLER_TIMEOUT", "409 outcome-unknown"]);
  open();
  assert.deepEqual([await longer, await post(toLonger)], ["200 paid", "200 paid"]);
});
