// Tests how the Node package treats a handler's request and response in each framework. Covers the rules that the
// package implements itself.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const { text } = require("node:stream/consumers");
const { after, test } = require("node:test");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const express4 = require("express4");
const fastify = require("fastify");
const { Hono } = require("hono");
const Koa = require("koa");
const { createIdem } = require("..");
const { expectWarning } = require("./warnings");

const DOUBT = "409 outcome-unknown";
const idem = createIdem({ store: "memory:", scope: () => "alice" });
after(() => idem.close());

const toListener = (handler) => getRequestListener(handler, { overrideGlobalObjects: false });

function inExpress(create) {
  return (options, work) =>
    create().use(idem.guard(options), async (req, res) => {
      const { status, body, headers = {} } = await work(req.headers);
      res.status(status).set(headers).end(body);
    });
}

async function toResponse(work, request) {
  const { status, body, headers } = await work(Object.fromEntries(request.headers));
  return new Response(body, { status, headers });
}

/**
 * Each function builds a guarded application, and returns its request listener. The application answers with the status
 * and body that work(headers) returns.
 */
const FORMS = {
  express: inExpress(express),
  express4: inExpress(express4),
  route: (options, work) => express().use(idem.route((req) => work(req.headers), options)),
  async fastify(options, work) {
    const app = await fastify().register(idem.fastify, options);
    app.all("/", async (request, reply) => {
      const { status, body, headers = {} } = await work(request.headers);
      return reply.code(status).headers(headers).send(body);
    });
    return (await app.ready()).routing;
  },
  koa: (options, work) =>
    new Koa().use(idem.koa(options)).use(async (ctx) => {
      const { headers = {}, ...rest } = await work(ctx.headers);
      Object.assign(ctx, rest).set(headers);
    }).callback(),
  hono: (options, work) => toListener(new Hono().use(idem.hono(options), (c) => toResponse(work, c.req.raw)).fetch),
  fetch: (options, work) => toListener(idem.fetch((request) => toResponse(work, request), options)),
};

/**
 * Starts a server, and returns an async function that sends it a request. The function's result is a string such as
 * "201", "201 replayed" or, for an error from Idem, "409 outcome-unknown".
 */
async function listen(t, listener) {
  const server = http.createServer(await listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return async (key, { method = "POST", headers, body } = {}) => {
    const options = { host: "127.0.0.1", port: server.address().port, method, agent: false };
    const request = http.request({ ...options, headers: { "Content-Type": "text/plain", ...(key && { "Idempotency-Key": key }), ...headers } });
    const [response] = await once(request.end(body), "response");
    const [status, content] = [response.statusCode, await text(response)];
    if (response.headers["idempotency-outcome"]) return `${status} ${response.headers["idempotency-outcome"]}`;
    if (response.headers["idempotent-replayed"]) return `${status} replayed`;
    return response.headers["content-type"] === "application/problem+json" ? `${status} ${JSON.parse(content).code}` : `${status}`;
  };
}

async function sendTwice(send) {
  const key = randomUUID();
  return [await send(key), await send(key)];
}

for (const [name, make] of Object.entries(FORMS)) {
  test(`${name}: a client cannot give the handler a claim`, async (t) => {
    const forged = { "idempotency-attempt": "9", "idempotency-claim": "00", "idempotency-rollback": "200" };
    const seen = [];
    const send = await listen(t, make({ required: false }, (headers) => {
      seen.push(Object.keys(forged).map((field) => headers[field] ?? "-").join(" "));
      return { status: 201, body: "paid" };
    }));
    for (const method of ["POST", "PUT", "PATCH", "DELETE"]) {
      for (const key of [randomUUID(), undefined]) await send(key, { method, headers: forged });
      assert.deepEqual([method, ...seen.splice(0)], [method, "1 - -", "- - -"]);
    }
  });

  test(`${name}: only a gateway that guards the request sees the handler's Idempotency-Outcome`, async (t) => {
    const send = await listen(t, make({ required: false }, () => ({ status: 429, body: "paid", headers: { "Idempotency-Outcome": "executed" } })));
    const fromGateway = { headers: { "Idempotency-Attempt": "1" } };
    assert.deepEqual([...(await sendTwice(send)), await send(), await send(undefined, fromGateway)], ["429", "429 replayed", "429", "429 executed"]);
  });

  test(`${name}: a response without a body is replayed`, async (t) => {
    for (const status of [204, 304]) {
      const send = await listen(t, make({}, () => ({ status, body: null })));
      assert.deepEqual(await sendTwice(send), [`${status}`, `${status} replayed`]);
    }
  });

  test(`${name}: a body and a response may have exactly their limit`, async (t) => {
    for (const [size, answers] of [[1024, ["201", "201 replayed", "201"]], [1025, ["201", "409 response-not-kept", "413"]]]) {
      const body = "x".repeat(size);
      const send = await listen(t, make({ maxBody: "1k", maxResponse: "1k" }, () => ({ status: 201, body })));
      assert.deepEqual([...(await sendTwice(send)), (await send(randomUUID(), { body })).slice(0, 3)], answers);
    }
  });

  test(`${name}: a slow handler gets 504, and is recorded later`, async (t) => {
    let finish;
    const finished = new Promise((resolve) => (finish = resolve));
    const [send, key] = [await listen(t, make({ timeout: "100ms" }, () => finished)), randomUUID()];
    assert.equal(await send(key), "504 in-progress");
    finish({ status: 201, body: "paid" });
    assert.equal(await send(key), "201 replayed");
  });
}

for (const [name, create] of Object.entries({ express, express4 })) {
  test(`${name}: half a response leaves a doubt, whatever its status`, async (t) => {
    const endings = [
      ...[400, 404, 500, 503].map((status) => (res) => res.write("half", () => res.writeHead(status).end("failed"))),
      (res) => res.setHeader("Content-Length", 10).end("half"),
    ];
    for (const status of [200, 201, 202, 402]) {
      for (const end of endings) {
        const send = await listen(t, create().use(idem.guard(), (_req, res) => end(res.status(status))));
        assert.deepEqual([status, ...(await sendTwice(send))], [status, "502 outcome-unknown", DOUBT]);
      }
    }
  });
}

test("writeHead() hides Idempotency-Outcome in each form of its headers", async (t) => {
  const [guard, pairs] = [idem.guard({ required: false }), [["Idempotency-Outcome", "executed"], ["Idempotent-Replayed", "true"]]];
  for (const headers of [pairs, pairs.flat(), Object.fromEntries(pairs)]) {
    const send = await listen(t, (req, res) => guard(req, res, () => res.writeHead(201, "Made", headers).end()));
    assert.equal(await send(), "201 replayed"); // The other header has arrived.
  }
});

test("a form's guard gets Idempotency-Outcome, although an earlier guard has passed the request", async (t) => {
  const form = idem.guard({ contract: "double-submit", window: "1m", scope: () => ({ verified: "alice" }) });
  const refuse = (_req, res) => res.set("Idempotency-Outcome", "not-executed").end("check your input");
  const send = await listen(t, express().use(idem.guard({ required: false }), form, refuse));
  const click = { headers: { "Content-Type": "application/x-www-form-urlencoded" }, body: "a=1" };
  assert.deepEqual([await send(undefined, click), await send(undefined, click)], ["200", "200"]);
});

// In Koa and Hono, an outer middleware can replace the handler's response. refuse() returns the status of the
// replacement, or undefined to keep the handler's response.
const LAYERED = {
  koa: (status, refuse) =>
    new Koa()
      .use((ctx, next) => next().then(() => (ctx.status = refuse() ?? ctx.status)))
      .use(idem.koa())
      .use((ctx) => (ctx.status = status))
      .callback(),
  hono: (status, refuse) =>
    toListener(new Hono().use(async (c, next) => {
      await next();
      if (refuse()) c.res = new Response(null, { status: refuse() });
    }, idem.hono(), () => new Response(null, { status })).fetch),
};

for (const [name, make] of Object.entries(LAYERED)) {
  test(`${name}: an outer layer's 4xx denies the replay of any success, and releases nothing`, async (t) => {
    if (name === "koa") expectWarning("has answered a replay with 400");
    for (const success of [200, 201, 204, 303]) {
      for (const refusal of [400, 401, 403, 429]) {
        let refused;
        const [send, key] = [await listen(t, make(success, () => refused)), randomUUID()];
        await send(key);
        refused = refusal;
        const [denied, first] = [await send(key), await send(`${key}-2`)];
        refused = undefined;
        // Hono itself copies the headers of the response that a layer replaces.
        const expected = [name === "hono" ? `${refusal} replayed` : `${refusal}`, `${refusal}`, `${refusal} replayed`];
        assert.deepEqual([denied, first, await send(`${key}-2`)], expected);
        assert.equal(await send(key), `${success} replayed`);
      }
    }
  });
}

const makeLimit = () => Object.assign(new Error("too many"), { statusCode: 429, expose: true });

/** Sends one key twice to a route with this handler. Returns both answers, and how often the handler ran. */
async function sendToFastify(t, handler, hooks = {}) {
  const app = await fastify().register(idem.fastify);
  const work = t.mock.fn(handler);
  app.post("/", hooks, work);
  return [...(await sendTwice(await listen(t, (await app.ready()).routing))), work.mock.callCount()];
}

test("fastify: a hook's 429 after the handler's success releases nothing", async (t) => {
  const handlers = [async () => ({ paid: true }), (_request, reply) => void reply.code(201).send({ paid: true })];
  for (const handler of handlers) {
    for (const hook of ["preSerialization", "onSend"]) {
      const throwing = async (_request, reply, payload) => (reply.statusCode === 429 ? payload : Promise.reject(makeLimit()));
      const setting = async (_request, reply, payload) => (reply.code(429), payload);
      for (const refuse of [throwing, setting])
        assert.deepEqual(await sendToFastify(t, handler, { [hook]: refuse }), ["429", "429 replayed", 1]);
    }
  }
});

test("fastify: the handler's own 429 releases the key, in each form", async (t) => {
  const handlers = [
    () => { throw makeLimit(); },
    () => Promise.reject(makeLimit()),
    () => Promise.reject({ statusCode: 429, expose: true }),
    async () => makeLimit(),
    async () => new Response("later", { status: 429 }),
    (_request, reply) => void reply.code(201).send(makeLimit()),
    (_request, reply) => void reply.code(429).send(),
  ];
  const errorHandler = (_error, _request, reply) => void reply.code(429).send("later");
  for (const handler of handlers) assert.deepEqual([`${handler}`, ...(await sendToFastify(t, handler, { errorHandler }))], [`${handler}`, "429", "429", 2]);
});
