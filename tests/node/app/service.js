// A scripted service behind the middleware. Usage: node service.js CONFIG, which tests/e2e/harness/node.py writes.
// A request's query is its script. It has the words of the tally (status, h, len, text, gate), and "do" names one of WAYS.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const cluster = require("node:cluster");
const { randomUUID } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const fs = require("node:fs");
const http = require("node:http");
const { Readable, pipeline } = require("node:stream");
const { setTimeout: sleep } = require("node:timers/promises");
const { IdemModule, Idempotent, createIdem } = require("idem-middleware");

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
  if (script.has("pause")) await sleep(1000 * script.get("pause"));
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
  app.get("/idem-metrics", async (_req, res) => res.json(await idem.metrics()));
  app.post("/early", idem.guard(), parser, handle);
  app.post("/zipped", require("compression")(), guarded());
  app.post("/zipping", idem.guard(), require("compression")(), handle);
  return listen(app);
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

// The options of the stories are written for Node's requests.
function adapt(options, toRequest) {
  const isAboutRequest = (name, value) => typeof value === "function" && name !== "outcome";
  return Object.fromEntries(Object.entries(options).map(([name, value]) =>
    [name, isAboutRequest(name, value) ? (...args) => value(toRequest(...args), args[1]) : value]));
}

const logIn = (req, setHeader, next) => new Promise((resolve) => login(req, setHeader, () => resolve(next())));
const parse = (text) => Promise.resolve(text).then(JSON.parse).catch(() => undefined);

function listen(listener) {
  return new Promise((resolve) => {
    const server = http.createServer(listener).listen(config.port, "127.0.0.1", () => resolve(() => new Promise((closed) => server.close(closed))));
  });
}

function startHono(idem, routes, shared) {
  const app = new (require("hono").Hono)();
  const requests = new WeakMap();
  const toRequest = (request) => Object.assign(requests.get(request), { headers: Object.fromEntries(request.headers) });
  async function respond(request) {
    const { status, headers, body } = await work(toRequest(request));
    request.signal.throwIfAborted();
    if (status === 204) return new Response(null, { status, headers });
    return body.id ? Response.json(body, { status, headers }) : new Response(body.pipe ? Readable.toWeb(body.map((text) => Buffer.from(text))) : body, { status, headers });
  }
  app.onError((_error, c) => c.body(null, 500)).use(async (c, next) => {
    requests.set(c.req.raw, { url: c.req.url, body: await parse(config.form === "hono" ? c.req.text() : c.req.raw.clone().text()) });
    let cookie; // An earlier one would make Hono drop the handler's.
    await logIn(toRequest(c.req.raw), (name, value) => (name === "Set-Cookie" ? (cookie = value) : c.res.headers.set(name, value)), next);
    if (cookie) c.res.headers.append("Set-Cookie", cookie);
    note("outer", c.res.status);
  });
  for (const [path, options] of routes) {
    const guarded = idem.fetch(respond, adapt({ ...shared, ...options }, toRequest));
    if (config.form === "fetch") app.all(path, (c) => guarded(c.req.raw));
    else app.all(path, idem.hono(adapt({ ...shared, ...options }, (c) => toRequest(c.req.raw))), (c) => respond(c.req.raw));
  }
  return listen(require("@hono/node-server").getRequestListener(app.fetch, { overrideGlobalObjects: config.form === "hono" }));
}

function startKoa(idem, routes, shared) {
  const guards = new Map(routes.map(([path, options]) => [path, idem.koa(adapt({ ...shared, ...options }, (ctx) => ctx.req))]));
  const app = new (require("koa"))().use(async (ctx, next) => {
    ctx.req.body = await parse(require("node:stream/consumers").text(ctx.req));
    await logIn(ctx.req, ctx.set.bind(ctx), next);
    note("outer", ctx.status);
  });
  app.use((ctx, next) => guards.get(ctx.path)(ctx, next)).use(async (ctx) => {
    const { status, headers, body } = await work(ctx.req);
    for (const [name, value] of headers) ctx.append(name, value);
    Object.assign(ctx, { body, status });
  });
  return listen(app.callback());
}

async function startNest(_idem, routes, shared) {
  const { All, Controller, Module, Req, Res, StreamableFile } = require("@nestjs/common");
  const isFastify = config.form === "nest-fastify";
  const addHeader = (res, name, value) => (isFastify ? res.header(name, value) : res.append(name, value));
  const controllers = routes.map(([path, options]) => {
    class Scripted {
      async handle(req, res) {
        const { status, headers, body } = await work(req);
        for (const [name, value] of headers) addHeader(res, name, value);
        res.status(status);
        return body.pipe || Buffer.isBuffer(body) ? new StreamableFile(body) : body;
      }
    }
    [Req(), Res({ passthrough: true })].forEach((decorate, index) => decorate(Scripted.prototype, "handle", index));
    Reflect.decorate([All(), Idempotent(options)], Scripted.prototype, "handle", Object.getOwnPropertyDescriptor(Scripted.prototype, "handle"));
    return Reflect.decorate([Controller(path)], Scripted);
  });
  const root = Reflect.decorate([Module({ imports: [IdemModule.forRoot({ store: config.uri, ...shared })], controllers })], class Root {});
  const adapter = isFastify ? new (require("@nestjs/platform-fastify").FastifyAdapter)() : new (require("@nestjs/platform-express").ExpressAdapter)();
  if (isFastify) adapter.getInstance().addContentTypeParser("*", (_request, _payload, done) => done());
  const app = await require("@nestjs/core").NestFactory.create(root, adapter, { logger: ["warn", "error"] });
  app.useGlobalInterceptors({
    intercept({ args: [req, res] }, next) {
      return logIn(req, addHeader.bind(null, res), () => next.handle().pipe(require("rxjs").tap({
        next: () => note("outer", res.statusCode < 400 && res.statusCode),
        error: ({ status }) => note("outer", status),
      })));
    },
  });
  await app.listen(config.port, "127.0.0.1");
  return () => app.close();
}

const STARTS = { fastify: startFastify, http2: startFastify, fetch: startHono, hono: startHono, koa: startKoa, nest: startNest, "nest-fastify": startNest };

async function serve() {
  subscribe("idem:request", (event) => note("events", { ...event, request: event.request.url, tenant: tenant.getStore() }));
  subscribe("idem:warning", (event) => note("warnings", event));
  const { repeatable, ...shared } = { scope: (req) => req.user.id, ...revive(config.options) };
  const idem = createIdem({ store: config.uri, ...shared });
  await idem.start();
  const close = await (STARTS[config.form] ?? startExpress)(idem, Object.entries({ "/a": repeatable ? { repeatable } : {}, ...revive(config.routes) }), shared);
  process.on("SIGTERM", () => close().then(() => idem.close()));
  process.on("SIGINT", () => {
    note("stopping", process.pid);
    close().then(() => idem.close()).then(() => process.exit(0));
  });
  console.log("ready");
}

if (cluster.isPrimary && config.workers) for (let i = 0; i < config.workers; i++) cluster.fork();
else serve();
