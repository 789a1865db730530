// What an application learns from onResult and metrics(), and the rules that all three packages share.
"use strict";
const assert = require("node:assert/strict");
const { AsyncLocalStorage } = require("node:async_hooks");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const fastify = require("fastify");
const { Hono } = require("hono");
const Koa = require("koa");
const { createIdem } = require("..");
const { REPLY, Reader, Writer } = require("../lib/base/wire");
require("./warnings");

const context = new AsyncLocalStorage();
const warnings = [];
subscribe("idem:warning", (warning) => warnings.push(warning));

/** Returns it with what its hook has got. */
function create(t, options) {
  const results = [];
  const onResult = (result, req) => results.push({ ...result, req, context: context.getStore() });
  const idem = createIdem({ store: "memory:", ttl: "1d", scope: () => "alice", onResult, ...options });
  t.after(() => idem.close());
  return { idem, results };
}

async function listen(t, listener) {
  let requests = 0;
  const server = http.createServer({ keepAliveTimeout: 600_000 }, (req, res) => context.run(requests++, listener, req, res));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return async (key, { status = 201, ...more } = {}) => {
    const headers = { "X-Status": status, ...(key && { "Idempotency-Key": key }) };
    const response = await fetch(`http://127.0.0.1:${server.address().port}/charges?a=1`, { method: "POST", headers, ...more });
    await response.text();
    return `${response.status}${response.headers.has("Idempotent-Replayed") ? " replayed" : ""}`;
  };
}

const makeExpress = (...guards) => express().set("env", "test").use(guards, (req, res) => res.sendStatus(Number(req.get("X-Status"))));

const FORMS = {
  express: (idem) => makeExpress(idem.guard()),
  async fastify(idem) {
    const app = await fastify().register(idem.fastify);
    await app.all("/charges", (request, reply) => reply.code(Number(request.headers["x-status"])).send()).ready();
    return app.routing;
  },
  koa: (idem) => new Koa().use(idem.koa()).use((ctx) => (ctx.status = Number(ctx.get("X-Status")))).callback(),
  hono(idem) {
    const app = new Hono().use(idem.hono(), async (c) => c.text("", Number(c.req.header("X-Status"))));
    return getRequestListener(app.fetch, { overrideGlobalObjects: false });
  },
  fetch(idem) {
    const handler = idem.fetch((request) => new Response("", { status: Number(request.headers.get("X-Status")) }));
    return getRequestListener(handler, { overrideGlobalObjects: false });
  },
};

for (const [form, make] of Object.entries(FORMS)) {
  test(`${form}: the hook gets each result once, in its request's context`, async (t) => {
    const { idem, results } = create(t, { required: false, maxBody: 5 });
    const send = await listen(t, await make(idem));
    const steps = [
      ["a", {}, "executed"],
      ["a", {}, "replayed"],
      ["a", { body: "other" }, "mismatch key-reused"],
      ["", {}, "bypass"],
      ["b", { status: 429 }, "released"],
      ["c", { status: 504 }, "in_doubt"],
      ["c", {}, "in_doubt outcome-unknown"],
      ["d", { body: "too large" }, "none body-too-large"],
    ];
    for (const [key, more] of steps) await send(key, more);
    await send("e", { method: "GET" });
    assert.deepEqual(results.map(({ result, code = "" }) => `${result} ${code}`.trim()), steps.map((step) => step[2]));
    assert.deepEqual(results.map((each) => each.context), [...steps.keys()]);
    const { id, attempt, job, repeatable, method, path } = results[0];
    assert.deepEqual([(await idem.get(id)).state, attempt, job, repeatable, method, path], ["done", 1, undefined, false, "POST", "/charges"]);
  });
}

test("the hook gets the results of jobs", async (t) => {
  const { idem, results } = create(t);
  const job = { scope: ["jobs", "orders"], key: 1, repeatable: true };
  await assert.rejects(idem.once(job, assert.fail));
  await context.run("delivery", () => idem.once(job, Date));
  await assert.rejects(idem.once({ ...job, key: "" }, Date));
  assert.deepEqual(results.map(({ result, attempt }) => `${result} ${attempt}`), ["in_doubt 1", "executed 2", "none 0"]);
  assert.deepEqual(results[1], { ...results[1], job: "jobs orders", repeatable: true, transaction: false, req: job, context: "delivery" });
});

test("the hook learns of a store that cannot be opened, and so do the metrics", async (t) => {
  const { idem, results } = create(t, { store: "redis://127.0.0.1?no-such-option=1" });
  await assert.rejects(idem.once({ scope: "orders", key: 1 }, Date));
  assert.deepEqual(results.map(({ result, code }) => [result, code]), [["store_error", "store-unavailable"]]);
  assert.deepEqual((await idem.metrics()).map(({ name, value }) => [name, value]), [["idempotency_store_up", 0]]);
});

test("metrics() opens the store, and says when it is closed", async (t) => {
  const { idem } = create(t);
  const up = { name: "idempotency_store_up", labels: { store: "memory" }, value: 1 };
  assert.deepEqual((await idem.metrics()).find(({ name }) => name === up.name), up);
  await idem.close();
  assert.deepEqual(await idem.metrics(), [{ ...up, value: 0 }]);
});

for (const [how, onResult] of Object.entries({ throws: () => assert.fail("broken"), rejects: async () => assert.fail("broken") })) {
  test(`a hook that ${how} changes no response`, async (t) => {
    const send = await listen(t, makeExpress(create(t, { onResult, required: false }).idem.guard()));
    warnings.length = 0;
    assert.deepEqual([await send("a"), await send("a"), await send("")], ["201", "201 replayed", "201"]);
    assert.equal(warnings.filter(({ code, error }) => code === "hook-failed" && error.message === "broken").length, 3);
  });
}

test("the hook is a function, and belongs to the store", (t) => {
  assert.throws(() => create(t, { onResult: true }), /onResult must be a function/);
  assert.throws(() => create(t).idem.guard({ onResult() {} }), /onResult to createIdem/);
});

test("each key in doubt gets a line of its own", async (t) => {
  const { idem, results } = create(t);
  const emitWarning = t.mock.method(process, "emitWarning", () => {});
  for (const key of [1, 2]) await assert.rejects(idem.once({ scope: "lines", key }, assert.fail));
  const lines = emitWarning.mock.calls.map((call) => call.arguments[1]).filter(({ code }) => code === "in-doubt");
  assert.deepEqual(lines.map(({ detail }) => detail), results.map(({ id }) => `The key's id is ${id}.`));
});

// ---- the packages agree ----

test("a second guard fails the request, which is reported once", async (t) => {
  const { idem, results } = create(t);
  const send = await listen(t, makeExpress(idem.guard(), idem.guard()));
  assert.deepEqual([await send("a"), await send("a"), ...results.map(({ result }) => result)], ["500", "500 replayed", "executed", "replayed"]);
});

for (const outer of [{ required: false }, { contract: "double-submit", scope: () => undefined }]) {
  test(`an inner guard works if the outer one has claimed no key: ${JSON.stringify(outer)}`, async (t) => {
    const { idem } = create(t);
    const inner = idem.guard({ contract: "double-submit", window: "1m", scope: () => ({ verified: 7 }) });
    const send = await listen(t, makeExpress(idem.guard(outer), inner));
    assert.deepEqual([await send(""), await send("")], ["201", "201 replayed"]);
  });
}

for (const [variables, isAllowed] of [
  [{}, false],
  [{ NODE_ENV: "test" }, false],
  [{ NODE_TEST_CONTEXT: "child" }, true],
  [{ JEST_WORKER_ID: "1" }, true],
  [{ VITEST_WORKER_ID: "0" }, true],
  [{ JEST_WORKER_ID: "1", NODE_ENV: "production" }, false],
]) {
  test(`in a Kubernetes pod, memory: is ${isAllowed ? "allowed" : "refused"} with ${JSON.stringify(variables)}`, async (t) => {
    const { env } = process;
    t.after(() => (process.env = env));
    process.env = { KUBERNETES_SERVICE_HOST: "127.0.0.1", ...variables };
    assert.equal((await create(t).idem.stats()).store.up, isAllowed);
  });
}

for (const [variables, isAllowed] of [
  [{ DYNO: "web.1" }, false],
  [{ DYNO: "" }, true],
  [{ VERCEL: "1", VERCEL_ENV: "preview" }, false],
  [{ VERCEL: "1", VERCEL_ENV: "development" }, true],
]) {
  test(`memory: is ${isAllowed ? "allowed" : "refused"} with only ${JSON.stringify(variables)}`, async (t) => {
    const { env } = process;
    t.after(() => (process.env = env));
    process.env = variables;
    assert.equal((await create(t).idem.stats()).store.up, isAllowed);
  });
}

test("the trailers of another package's record do not disturb the next reply", () => {
  const out = new Writer(256);
  for (const body of ["first", "second"]) {
    const start = out.number(REPLY.REPLACE).number(0).open();
    out.raw(Buffer.alloc(11 * 4)); // The eleven values before the body are 0 or empty.
    out.bytes(body).fields(["Grpc-Status", "0"]).close(start);
  }
  const reader = new Reader(out.written);
  assert.deepEqual([`${reader.reply().body}`, `${reader.reply().body}`, reader.hasMore], ["first", "second", false]);
});
