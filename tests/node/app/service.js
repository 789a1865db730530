// A scripted service behind the middleware. Usage: node service.js CONFIG, which tests/e2e/harness/node.py writes.
// A request's query is its script. It has the words of the tally (status, h, len, text, gate), and "do" names one of WAYS.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const cluster = require("node:cluster");
const { randomUUID } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const fs = require("node:fs");
const { Readable, pipeline } = require("node:stream");
const { setTimeout: sleep } = require("node:timers/promises");
const { Idem } = require("idem-middleware");

const config = JSON.parse(process.argv[2]);
const tenant = new AsyncLocalStorage();
const note = (file, value) => fs.appendFileSync(file, `${JSON.stringify(value)}\n`);
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const scriptOf = (req) => new URL(req.url, "http://service").searchParams;

// A string with "=>" is a function.
const revive = (options) => JSON.parse(JSON.stringify(options), (_, value) => (value?.includes?.("=>") ? (0, eval)(value) : value));

async function gate() {
  while (!fs.existsSync("gate")) await sleep(5);
}

async function* events() {
  yield "id: 1\ndata: one\n\n";
  await gate();
  yield "id: 2\ndata: two\n\n";
}

async function work(req) {
  const script = scriptOf(req);
  note("ledger", process.pid);
  if (script.has("gate")) await gate();
  while (script.has("block") && !fs.existsSync("gate")) block(5);
  if (script.has("throw")) throw new Error("the handler has failed");
  const headers = script.getAll("h").map((line) => line.split(/:(.*)/, 2));
  if (script.has("events")) return { headers: [["Content-Type", "text/event-stream"]], status: 200, body: Readable.from(events()) };
  const { "idempotency-attempt": attempt, "idempotency-claim": claim } = req.headers;
  const body = script.has("len") ? Buffer.alloc(Number(script.get("len")), Buffer.from([0, 255, 200]))
    : script.get("text") ?? { id: randomUUID(), body: req.body, tenant: tenant.getStore(), attempt, claim };
  return { status: Number(script.get("status") ?? 201), headers, body };
}

const WAYS = {
  send(res, { status, headers, body }) {
    for (const [name, value] of headers) res.append(name, value);
    if (body.pipe) pipeline(body, res, () => {});
    else res.status(status).send(body);
  },
  flat: (res, { status, headers, body }) => res.writeHead(status, "Done", headers.flat()).end(JSON.stringify(body)),
  async pieces(res, { body }) {
    for (let at = 0; at < body.length; at += 50_000) await new Promise((resolve) => res.write(body.subarray(at, at + 50_000), resolve));
    res.end();
  },
  async drips(res) {
    for (let i = 0; i < 120; i++) res.write(await sleep(100, "x"));
    res.end();
  },
  throwsAfter(res, response) {
    WAYS.send(res, response);
    throw new Error("after the answer");
  },
  throwsWithin(res) {
    res.write("half");
    throw new Error("within the answer");
  },
  twice(res, response) {
    WAYS.send(res, response);
    res.status(500).set("X-Second", "1").send("again");
  },
  short: (res) => res.set("Content-Length", "100").end("half"),
  destroys: (res) => res.destroy(),
  exits(res, response) {
    WAYS.send(res, response);
    process.exit(0);
  },
};

function handle(req, res, next) {
  work(req).then((response) => WAYS[scriptOf(req).get("do") ?? "send"](res, response)).catch(next).finally(() => note("ended", 1));
}

function login(req, setHeader, next) {
  const script = scriptOf(req);
  if (script.has("session")) for (const name of ["Set-Cookie", "X-Session"]) setHeader(name, `session=${randomUUID()}`);
  req.user = { id: req.headers.authorization };
  tenant.run(req.headers.authorization, () => (script.has("slowLogin") ? setTimeout(next, 50) : next()));
  if (script.has("stall")) setImmediate(() => setImmediate(block, Number(script.get("stall"))));
}

function startExpress(idem, routes) {
  const express = require(config.form === "express4" ? "express4" : "express");
  const app = express().use((req, res, next) => login(req, res.setHeader.bind(res), next));
  const parser = express.json({ limit: "20mb" });
  const guarded = (options) => (config.form === "route" ? idem.route(work, options) : [idem.guard(options), handle]);
  for (const [path, options] of routes) app.all(path, parser, guarded(options));
  app.post("/early", idem.guard(), parser, handle);
  app.post("/zipped", require("compression")(), guarded());
  app.post("/zipping", idem.guard(), require("compression")(), handle);
  return new Promise((resolve) => {
    const server = app.listen(config.port, "127.0.0.1", () => resolve(() => new Promise((closed) => server.close(closed))));
  });
}

async function startFastify(idem, routes) {
  const app = require("fastify")({ bodyLimit: 20 << 20, http2: config.form === "http2" });
  app.addContentTypeParser("*", (_request, _payload, done) => done());
  await app.register(idem.fastify);
  for (const [path, idempotency] of routes) {
    app.all(path, { config: { idempotency }, preHandler: (req, reply, done) => login(req, reply.header.bind(reply), done) }, async (req, reply) => {
      const { status, headers, body } = await work(req);
      for (const [name, value] of headers) reply.header(name, value);
      reply.code(status);
      return body;
    });
  }
  await app.listen({ port: config.port, host: "127.0.0.1" });
  return () => app.close();
}

async function serve() {
  subscribe("idem:request", (event) => note("events", { ...event, request: event.request.url, tenant: tenant.getStore() }));
  subscribe("idem:warning", (event) => note("warnings", event));
  const idem = await Idem.open(config.uri, { scope: (req) => req.user.id, ...revive(config.options) });
  const start = ["fastify", "http2"].includes(config.form) ? startFastify : startExpress;
  const close = await start(idem, Object.entries({ "/a": {}, ...revive(config.routes) }));
  process.on("SIGTERM", () => close().then(() => idem.close()));
  process.on("SIGINT", () => {
    note("stopping", process.pid);
    close().then(() => idem.close()).then(() => process.exit(0));
  });
  console.log("ready");
}

if (cluster.isPrimary && config.workers) for (let i = 0; i < config.workers; i++) cluster.fork();
else serve();
