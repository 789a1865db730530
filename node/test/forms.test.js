// What is special about fetch handlers, Hono and Koa, and what a guard does in the wrong framework.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { afterEach, test } = require("node:test");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const { Hono } = require("hono");
const { HTTPException } = require("hono/http-exception");
const createError = require("http-errors");
const Koa = require("koa");
const { createIdem } = require("..");
const { expectWarning } = require("./warnings");

// All open objects with one URI share their store, so each test closes its own.
const opened = [];
afterEach(() => Promise.all(opened.splice(0).map((idem) => idem.close({ timeout: "1s" }))));

async function open() {
  const idem = createIdem({ store: "memory:", scope: () => "alice" });
  opened.push(idem);
  await idem.start();
  return idem;
}
const post = (key, body = "{}") => ({ method: "POST", headers: { "Idempotency-Key": key }, body });
const makeRequest = (...what) => new Request("http://shop/charges", post(...what));
const toListener = (handler) => getRequestListener(handler, { overrideGlobalObjects: false, errorHandler: () => new Response("", { status: 500 }) });

async function listen(listener) {
  const server = http.createServer(listener).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return (...what) => fetch(`http://127.0.0.1:${server.address().port}/charges`, post(...what));
}

// Their logins also put an envelope around the body.
const APPS = {
  hono(idem, work) {
    const app = new Hono().onError((error, c) => c.json(null, error.status));
    const charge = (c) => c.json(work((status) => new HTTPException(status)));
    async function login(c, next) {
      c.set("user", { id: 7 });
      await next();
      c.res = c.json({ data: await c.res.json() }, c.res.status);
    }
    app.post("/charges", login,
      idem.hono({ scope: (c) => c.get("user").id }), charge);
    return toListener(app.fetch);
  },
  koa(idem, work) {
    const app = new Koa().on("error", () => {});
    const charge = (ctx) => (ctx.body = work(createError));
    async function login(ctx, next) {
      ctx.state.user = { id: 7 };
      await next();
      ctx.body = { data: ctx.body };
      ctx.cookies.set("sid", "1");
    }
    app.use(login).use(idem.koa({ scope: (ctx) => ctx.state.user.id })).use(charge);
    return app.callback();
  },
};

for (const [name, makeApp] of Object.entries(APPS)) {
  test(`${name}: a replay has one envelope`, async () => {
    let runs = 0;
    const send = await listen(makeApp(await open(), () => [++runs]));
    for (const response of [await send("k"), await send("k")]) assert.deepEqual(await response.json(), { data: [1] });
  });

  test(`${name}: only the application's own 429 releases the key`, async () => {
    for (const isOwn of [true, false]) {
      let runs = 0;
      const send = await listen(makeApp(await open(), (makeOwn) => {
        runs++;
        throw isOwn ? makeOwn(429) : Object.assign(new Error("of another API"), { status: 429 });
      }));
      assert.deepEqual([(await send("k")).status, (await send("k")).status, runs], [429, 429, isOwn ? 2 : 1]);
    }
  });
}

test("koa: outer middleware can deny a replay and renew its headers, but not release a key", async () => {
  let runs = 0;
  let outer;
  const app = new Koa().on("error", () => {}).use((ctx, next) => next().then(() => outer(ctx)));
  const send = await listen(app.use((await open()).koa()).use((ctx) => (ctx.body = ++runs)).callback());
  outer = (ctx) => ctx.set("X-Seen", ctx.response.get("Idempotent-Replayed") || "first");
  assert.deepEqual([await send("a"), await send("a")].map(({ headers }) => headers.get("X-Seen")), ["first", "true"]);
  outer = (ctx) => ctx.throw(403);
  assert.deepEqual([await (await send("a")).text(), (await send("b")).status, (await send("b")).status, runs], ["Forbidden", 403, 403, 2]);
});

test("koa: outer middleware that calls a replay invalid is named", async (t) => {
  expectWarning("has answered a replay with 400");
  const app = new Koa().use((ctx, next) => next().then(() => ctx.assert(ctx.body instanceof Date, 400)));
  const send = await listen(app.use((await open()).koa()).use((ctx) => (ctx.body = new Date())).callback());
  const emitWarning = t.mock.method(process, "emitWarning", () => {});
  assert.deepEqual([(await send("a")).status, (await send("a")).status], [200, 400]);
  assert.match(emitWarning.mock.calls.map((call) => call.arguments[0]).join(), /replay with 400.*after the guard/);
});

test("koa: a path counts as the client sent it, although a mount has cut its prefix off", async () => {
  const app = new Koa().use((ctx, next) => {
    ctx.path = "/charges";
    return next();
  });
  const server = app.use((await open()).koa()).use((ctx) => (ctx.body = "paid")).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const send = async (shop) => (await fetch(`http://127.0.0.1:${server.address().port}/${shop}/charges`, post("k"))).status;
  assert.deepEqual([await send("a"), await send("b"), await send("a")], [200, 422, 200]);
});

test("hono: the key can come from the body", async () => {
  let runs = 0;
  const app = new Hono().onError((_error, c) => c.text("failed"));
  app.post("/", (await open()).hono({ key: async (c) => (await c.req.json()).id }), (c) => c.json(++runs));
  for (const [body, text] of [['{"id":1}', "1"], ['{"id":1}', "1"], ['{"id":2}', "2"], ["{", "failed"]]) {
    assert.equal(await (await app.request("/", post("k", body))).text(), text);
  }
});

test("fetch: what is thrown reaches the framework, and its status is replayed", async () => {
  const idem = await open();
  const cases = [[new Error("bug"), 500], [{ status: 429 }, 500], [createError(404), 404], [new Response("pay", { status: 402 }), 402], 
    [await (await listen((_req, res) => res.writeHead(429).end("of another API")))("k"), 500], [{ status: 303, location: "/a" }, 303]];
  for (const [key, [thrown, status]] of cases.entries()) {
    const handle = idem.fetch(() => Promise.reject(thrown));
    await assert.rejects(handle(makeRequest(key)), (error) => error === thrown && !error.bodyUsed);
    assert.equal((await handle(makeRequest(key))).status, status);
  }
});

test("fetch: another method, path or query is another request", async () => {
  const handle = (await open()).fetch(() => new Response("paid"));
  const send = async (target, method = "POST") => (await handle(new Request(`http://shop${target}`, { ...post("k"), method }))).status;
  assert.deepEqual([await send("/pay?id=1"), await send("/pay?id=1")], [200, 200]);
  assert.deepEqual([await send("/pay?id=2"), await send("/refund?id=1"), await send("/pay?id=1", "PATCH")], [422, 422, 422]);
});

test("fetch: the scope gets all arguments, and the handler the body", async () => {
  const handle = (await open()).fetch(async (request, { user }) => new Response(user + (await request.text())), { scope: (_request, { user }) => user });
  for (const user of ["a", "b"]) assert.equal(await (await handle(makeRequest("k"), { user })).text(), `${user}{}`);
  const used = makeRequest("k");
  await used.text();
  await assert.rejects(handle(used, { user: "a" }), { code: "body-unavailable" });
});

test("fetch: a broken stream leaves a doubt, which ask() can end with a Response", async () => {
  const idem = await open();
  const broken = () => new Response(new ReadableStream({ pull: (stream) => stream.error(new Error("broken")) }));
  const answers = [await idem.fetch(broken)(makeRequest("k")), await idem.fetch(broken)(makeRequest("k"))];
  assert.deepEqual(answers.map(({ status }) => status), [502, 409]);
  assert.equal(await (await idem.fetch(broken, { ask: () => Response.json(7) })(makeRequest("k"))).json(), 7);
});

const HOSTS = {
  "idem.guard()": (guard, work) => require("express4")().set("env", "test").use(guard, work),
  "idem.route(": (guard, work) => express().set("env", "test").use(guard, work),
  "idem.hono()": (guard, work) => toListener(new Hono().onError((_error, c) => c.body(null, 500)).post("/charges", guard, work).fetch),
  "idem.koa()": (guard, work) => new Koa().on("error", () => {}).use(guard).use(work).callback(),
  "idem.fetch(": (guard) => toListener(guard),
  "idem.fastify": async (guard, work) => (await require("fastify")().post("/charges", { preHandler: guard }, work).ready()).routing,
};

test("a guard in the wrong framework runs nothing, records nothing and names the right form", async () => {
  expectWarning("was called with the wrong arguments");
  const idem = await open();
  const messages = [];
  require("node:diagnostics_channel").subscribe("idem:warning", ({ message }) => messages.push(message));
  const work = () => messages.push("executed");
  const guards = [idem.guard(), idem.route(work), idem.hono(), idem.koa(), idem.fetch(work), idem.fastify];
  for (const [host, [form, makeApp]] of Object.entries(HOSTS).entries()) {
    for (const guard of guards.filter((_, own) => own !== host && own + host !== 1)) {
      assert.equal((await (await listen(await makeApp(guard, work)))("k")).status, 500);
      assert.deepEqual(messages.splice(0).map((message) => message.split("Use ")[1].includes(form)), [true]);
    }
  }
  assert.equal((await (await listen(idem.guard()))("k")).status, 500);
  assert.equal((await idem.list().next()).done, true);
});

test("a stream with a length is complete only once it is recorded", async () => {
  const idem = await open();
  const options = { stream: "on", wait: 0 };
  const headers = { "Content-Length": "4" };
  const makeBody = () => new ReadableStream({
    start(source) {
      for (const text of ["pa", "id"]) source.enqueue(Buffer.from(text));
      setTimeout(() => source.close(), 200);
    },
  });
  const listeners = {
    express: express().use(idem.route(() => ({ headers, body: makeBody() }), options)),
    fetch: toListener(idem.fetch(() => new Response(makeBody(), { headers }), options)),
  };
  for (const [key, listener] of Object.entries(listeners)) {
    const send = await listen(listener);
    assert.deepEqual([await (await send(key)).text(), await (await send(key)).text()], ["paid", "paid"], key);
  }
});

test("a stream or another API's response is sent as valid HTTP", async () => {
  const idem = await open();
  const text = "paid".repeat(50);
  const callChunked = await listen((_req, res) => res.write(text, () => res.end()));
  const callGzip = await listen((_req, res) => res.setHeader("Content-Encoding", "gzip").end(require("node:zlib").gzipSync(text)));
  const inHono = (handler) => getRequestListener(new Hono().post("/charges", idem.hono(), handler).fetch);
  const listeners = [
    inHono((c) => require("hono/streaming").streamText(c, (stream) => stream.write(text))),
    ...[() => callChunked("k"), () => callGzip("k")].flatMap((call) => [inHono(call), toListener(idem.fetch(call)), express().use(idem.route(call))]),
  ];
  for (const [key, listener] of listeners.entries()) {
    const send = await listen(listener);
    assert.deepEqual([await (await send(key)).text(), await (await send(key)).text()], [text, text]);
  }
});

test("hono: a form can be parsed before the guard, and an error keeps the headers of CORS", async () => {
  const app = new Hono().use(require("hono/cors").cors(), (c, next) => c.req.parseBody().then(next));
  app.post("/", (await open()).hono(), () => Promise.reject(new HTTPException(404)));
  const send = () => app.request("/", post("k", new URLSearchParams("a=1")));
  for (const { status, headers } of [await send(), await send()]) assert.deepEqual([status, headers.get("Access-Control-Allow-Origin")], [404, "*"]);
});

test("a second guard fails the request in each framework, and the key keeps that error", async () => {
  const idem = await open();
  const inExpress = (make) => (...more) => make().set("env", "test").use(idem.guard()).post("/charges", ...more, (_req, res) => res.end());
  const forms = [
    [idem.guard(), inExpress(express)],
    [idem.route(() => ({ status: 200 })), inExpress(require("express4"))],
    [idem.hono(), (...more) => toListener(new Hono().onError((_error, c) => c.body(null, 500)).use(idem.hono(), ...more, (c) => c.text("")).fetch)],
    [idem.koa(), (...more) => [idem.koa(), ...more, (ctx) => (ctx.body = "")].reduce((app, each) => app.use(each), new Koa().on("error", () => {})).callback()],
  ];
  for (const [key, [second, makeApp]] of forms.entries()) {
    const [wrong, corrected] = [await listen(makeApp(second)), await listen(makeApp())];
    assert.deepEqual([(await wrong(key)).status, (await corrected(key)).status], [500, 500], `case ${key}`);
  }
});
