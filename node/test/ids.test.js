// requestId() in each framework.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const fastify = require("fastify");
const { Hono } = require("hono");
const Koa = require("koa");
const { createIdem } = require("..");
require("./warnings");

const REPEATABLE = { repeatable: true };
const toListener = (handler) => getRequestListener(handler, { overrideGlobalObjects: false });

// Each answers 500, so that retries run. Its body has the ids of all objects that stand for the request.
const APPLICATIONS = {
  express: (idem, ids) => express().use(idem.guard(REPEATABLE), (req, res) => res.status(500).json(ids(req, req))),
  route: (idem, ids) => express().use(idem.route((req) => ({ status: 500, body: ids(req, req) }), REPEATABLE)),
  async fastify(idem, ids) {
    const app = await fastify().register(idem.fastify);
    app.all("/", { config: { idempotency: REPEATABLE } }, (request, reply) => reply.code(500).send(ids(request, request.raw)));
    await app.ready();
    return app.routing;
  },
  koa: (idem, ids) =>
    new Koa().use(idem.koa(REPEATABLE)).use((ctx) => Object.assign(ctx, { status: 500, body: ids(ctx, ctx.request, ctx.req) })).callback(),
  hono: (idem, ids) => toListener(new Hono().all("/", idem.hono(REPEATABLE), (c) => c.json(ids(c, c.req, c.req.raw), 500)).fetch),
  fetch: (idem, ids) => toListener(idem.fetch((request) => Response.json(ids(request, request), { status: 500 }), REPEATABLE)),
};

for (const [name, make] of Object.entries(APPLICATIONS)) {
  test(`${name}: only the retries of one caller's key share an id`, async (t) => {
    let caller = "alice";
    const idem = createIdem({ store: "memory:", scope: () => ({ verified: caller }) });
    const server = http.createServer(await make(idem, (...requests) => requests.map((each) => idem.requestId(each))));
    t.after(() => server.close().closeAllConnections());
    t.after(() => idem.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    async function findId(method, key) {
      const response = await fetch(`http://127.0.0.1:${server.address().port}`, { method, headers: key && { "Idempotency-Key": key } });
      const ids = new Set(await response.json());
      assert.match([...ids].join(), /^[0-9a-f]{32}$/);
      return [...ids][0];
    }

    const ids = [await findId("POST", "a")];
    assert.equal(await findId("POST", '"a"'), ids[0]);
    for (const [method, key] of [["POST", "b"], ["PUT"], ["PUT"], ["GET", "a"], ["GET", "a"]]) ids.push(await findId(method, key));
    caller = "bob";
    ids.push(await findId("POST", "a"));
    assert.deepEqual([...new Set(ids)], ids);
  });
}

test("a request that has passed no guard has no id", (t) => {
  const idem = createIdem({ store: "memory:" });
  t.after(() => idem.close());
  for (const request of [undefined, "a", new Request("http://shop.example")]) assert.throws(() => idem.requestId(request), /not gone through a guard/);
});
