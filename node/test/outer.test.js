// Middleware around a guard that goes on after the handler: a commit, and a Content-Security-Policy with a nonce.
"use strict";
const assert = require("node:assert/strict");
const { randomBytes, randomUUID } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const http = require("node:http");
const http2 = require("node:http2");
const { text } = require("node:stream/consumers");
const { after, test } = require("node:test");
const { getRequestListener } = require("@hono/node-server");
const compression = require("compression");
const express = require("express");
const fastify = require("fastify");
const { Hono } = require("hono");
const { compress } = require("hono/compress");
const { cors } = require("hono/cors");
const { etag } = require("hono/etag");
const { HTTPException } = require("hono/http-exception");
const { NONCE, secureHeaders } = require("hono/secure-headers");
const Koa = require("koa");
const { createIdem } = require("..");
require("./warnings");

const TIMEOUT = { timeout: 30_000 };
const idem = createIdem({ store: "memory:", scope: () => "alice" });
after(() => idem.close());

/** Returns a function that sends one request, always with the same key. */
async function listen(t, app) {
  const server = http.createServer(app instanceof Hono ? getRequestListener(app.fetch) : app).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const request = { method: "POST", headers: { "Idempotency-Key": randomUUID() }, redirect: "manual" };
  return Object.assign((more) => fetch(`http://127.0.0.1:${server.address().port}/`, { ...request, ...more }), { server });
}

const describe = async (response) => `${response.status} ${response.headers.get("Location") ?? (await response.text())}`;

// ---- a commit in Hono ----

/** Its outer middleware calls commit() after the first request's handler only, as a replay has nothing to commit. */
function makeShop(commit, { options, handler = (c) => c.text("ordered", 201), around = [] } = {}) {
  const app = Object.assign(new Hono(), { runs: 0 });
  async function transaction(c, next) {
    await next();
    if (c.get("hasWritten")) await commit(c);
  }
  app.onError((error, c) => (error.to ? c.redirect(error.to, 303) : c.text("not saved", error.status ?? 500)));
  return app.post("/", ...around, transaction, idem.hono(options), (c) => {
    c.set("hasWritten", ++app.runs);
    return handler(c);
  });
}

const fail = (about) => () => Promise.reject(Object.assign(new Error("the commit has failed"), about));
const redirect = (c) => c.redirect("/orders/1", 303);

for (const [name, commit, expected, more] of [
  ["succeeds", () => {}, "201 ordered"],
  ["throws", fail(), "500 not saved"],
  ["throws behind compress() and cors()", fail(), "500 not saved", { around: [compress({ threshold: 0 }), cors()] }],
  ["throws a status that usually frees the key", () => Promise.reject(new HTTPException(429)), "429 not saved"],
  ["answers with an error", (c) => (c.res = c.text("conflict", 409)), "409 conflict"],
  ["answers with a redirect", (c) => (c.res = c.redirect("/sorry", 303)), "303 /sorry"],
  ["throws, which turns one redirect into another", fail({ to: "/sorry" }), "303 /sorry", { handler: redirect }],
  ["throws, which leads to the login", fail({ to: "/login" }), "303 /login"],
  ["succeeds after a stream", () => {}, "201 ordered", { options: { stream: "on" } }],
  ["succeeds after a stream that etag() reads", () => {}, "201 ordered", { options: { stream: "on" }, around: [etag()] }],
]) {
  test(`hono: if outer middleware ${name}, the retry gets what the first client got`, TIMEOUT, async (t) => {
    const app = makeShop(commit, more);
    const send = await listen(t, app);
    assert.deepEqual([await describe(await send()), await describe(await send()), app.runs], [expected, expected, 1]);
  });
}

for (const order of ["before", "after"]) {
  test(`hono: a stream is not replayed if outer middleware fails ${order} its end`, TIMEOUT, async (t) => {
    const [ended, answered] = [Promise.withResolvers(), Promise.withResolvers()];
    async function* write() {
      yield Buffer.from("ordered");
      if (order === "before") await answered.promise;
      setImmediate(ended.resolve);
    }
    const commit = order === "before" ? fail() : () => ended.promise.then(fail());
    const send = await listen(t, makeShop(commit, { options: { stream: "on" }, handler: (c) => c.body(ReadableStream.from(write()), 201) }));
    assert.equal((await send()).status, 500);
    answered.resolve();
    assert.equal((await send()).status, 500);
  });
}

for (const [commit, status] of [[() => {}, 201], [fail(), 500]]) {
  test(`hono: a retry gets ${status} although the first client has left during the commit`, TIMEOUT, async (t) => {
    const client = new AbortController();
    const leave = (c) => (client.abort(), once(c.env.outgoing, "close").then(commit));
    const send = await listen(t, makeShop(leave, { around: [compress({ threshold: 0 })] }));
    await assert.rejects(send({ signal: client.signal }));
    assert.equal((await send()).status, status);
  });
}

test("hono: a duplicate gets no response before the commit, and the first client none before the record", TIMEOUT, async (t) => {
  let duplicate;
  const send = await listen(t, makeShop(async () => (duplicate = await send()), { options: { wait: 0 } }));
  assert.deepEqual([(await send()).status, duplicate.status, (await send()).status], [201, 409, 201]);
});

test("hono: Idem's own error replaces a held response, and keeps the headers of outer middleware", TIMEOUT, async (t) => {
  const commit = (c) => c.header("X-Outer", "kept");
  const handler = (c) => c.text("ordered", 201, { "Set-Cookie": "order=1", "X-Order": "1" });
  const givenUp = Promise.withResolvers();
  subscribe("idem:request", givenUp.resolve);
  const app = makeShop((c) => givenUp.promise.then(() => commit(c)), { options: { timeout: "200ms", late: 0 }, handler });
  const response = await (await listen(t, app))();
  assert.deepEqual([(await response.json()).code, ...["X-Outer", "X-Order", "Set-Cookie"].map((name) => response.headers.get(name))], ["outcome-unknown", "kept", null, null]);
});

test("hono: a failed commit is also noticed over HTTP/2", TIMEOUT, async (t) => {
  for (const [commit, expected] of [[() => {}, "ordered"], [fail(), "not saved"]]) {
    const server = http2.createServer(getRequestListener(makeShop(commit).fetch)).listen(0, "127.0.0.1");
    await once(server, "listening");
    const client = http2.connect(`http://127.0.0.1:${server.address().port}`);
    t.after(() => (client.destroy(), server.close()));
    const headers = { ":method": "POST", "idempotency-key": randomUUID() };
    assert.deepEqual([await text(client.request(headers).end()), await text(client.request(headers).end())], [expected, expected]);
  }
});

test("hono: a sub-request with its caller's bindings keeps its own response", TIMEOUT, async (t) => {
  const [api, key] = [makeShop(() => {}), randomUUID()];
  const order = async (c) => describe(await api.request("/", { method: "POST", headers: { "Idempotency-Key": key } }, c.env));
  const batch = new Hono().post("/batch", async (c) => c.text([await order(c), await order(c)].join(), 422));
  const { server } = await listen(t, batch);
  const send = async () => describe(await fetch(`http://127.0.0.1:${server.address().port}/batch`, { method: "POST" }));
  assert.deepEqual([await send(), await send(), api.runs], ["422 201 ordered,201 ordered", "422 201 ordered,201 ordered", 1]);
});

test("hono: a thrown plain object with another API's 429 does not free the key", TIMEOUT, async (t) => {
  for (const [thrown, runs] of [[{ status: 429 }, 1], [{ status: 429, expose: true }, 2], [new HTTPException(429, { cause: { status: 429 } }), 2]]) {
    const app = makeShop(() => {}, { handler: () => Promise.reject(thrown) }).onError((error, c) => c.text("busy", error.cause.status));
    const send = await listen(t, app);
    assert.deepEqual([(await send()).status, (await send()).status, app.runs], [429, 429, runs]);
  }
});

// ---- a nonce ----

const POLICY = "Content-Security-Policy";
const makeNonce = () => `${randomBytes(6).toString("hex")}+${randomBytes(6).toString("hex")}==`;
const makePolicy = (nonce) => `style-src 'nonce-${makeNonce()}'; script-src 'nonce-${nonce}'`;
const koaWith = (outer, render) => new Koa().use(outer).use(idem.koa()).use((ctx) => (ctx.body = render(ctx.state.nonce))).callback();
const honoWith = (outer, render, ...inner) => new Hono().post("/", outer, idem.hono(), ...inner, (c) => c.html(render(c.get("secureHeadersNonce"))));
const secure = secureHeaders({ contentSecurityPolicy: { scriptSrc: [NONCE] } });

function expressWith(render, ...inner) {
  const outer = (_req, res, next) => res.set(POLICY, makePolicy((res.locals.nonce = makeNonce()))) && next();
  return express().use(outer, idem.guard(), ...inner, (_req, res) => res.send(render(res.locals.nonce)));
}

/** Each takes a function from the nonce to the page. */
const PAGES = {
  express: expressWith,
  "express with compression after the guard": (render) => expressWith(render, compression({ threshold: 0 })),
  async fastify(render) {
    const app = await fastify().register(idem.fastify);
    app.addHook("onRequest", async (request, reply) => void reply.raw.setHeader(POLICY, makePolicy((request.nonce = makeNonce()))));
    return (await app.post("/", (request) => render(request.nonce)).ready()).routing;
  },
  "koa, before next()": (render) => koaWith((ctx, next) => next(ctx.set(POLICY, makePolicy((ctx.state.nonce = makeNonce())))), render),
  "koa, after next()": (render) => koaWith((ctx, next) => (ctx.state.nonce = makeNonce()) && next().then(() => ctx.set(POLICY, makePolicy(ctx.state.nonce))), render),
  "hono, before next()": (render) => honoWith((c, next) => (c.set("secureHeadersNonce", makeNonce()), next(c.header(POLICY, makePolicy(c.get("secureHeadersNonce"))))), render),
  "hono's secureHeaders()": (render) => honoWith(secure, render),
};

for (const [name, makeApp] of Object.entries(PAGES)) {
  test(`${name}: a replayed page has the policy of its nonce`, TIMEOUT, async (t) => {
    // Templates escape some characters of base64.
    const send = await listen(t, await makeApp((nonce) => `<script nonce="${nonce.replaceAll("=", "&#x3D;")}"></script>`));
    const [first, replay] = [await send(), await send()];
    assert.deepEqual([replay.headers.get(POLICY), await replay.text()], [first.headers.get(POLICY), await first.text()]);
    assert.match(replay.headers.get(POLICY), /nonce/);
  });

  if (name.includes("compression")) continue; // A compressed body is not searched.
  test(`${name}: a replay without that nonce has a new policy`, TIMEOUT, async (t) => {
    const send = await listen(t, await makeApp(() => "."));
    assert.notEqual((await send()).headers.get(POLICY), (await send()).headers.get(POLICY));
  });
}
