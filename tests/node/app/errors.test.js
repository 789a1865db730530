// A handler charges, and then throws. From level 0.5, only the application's own error releases the key.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const axios = require("axios");
const createError = require("http-errors");
const Stripe = require("stripe");
const { Idem } = require("idem-middleware");

async function listen(handler) {
  const server = http.createServer(handler).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return server.address().port;
}

const limited = listen((_req, res) => Object.assign(res, { statusCode: 429 }).setHeader("Connection", "close").end('{"error":{"code":"rate_limit"}}'));
const FAILURES = {
  axios: async () => axios.post(`http://127.0.0.1:${await limited}`, {}, { proxy: false }),
  stripe: async () =>
    new Stripe("sk_test_1", { host: "127.0.0.1", port: await limited, protocol: "http", maxNetworkRetries: 0, telemetry: false }).refunds.create(),
  "axios in http-errors": () => FAILURES.axios().catch((error) => Promise.reject(createError(error))),
  own: () => Promise.reject(createError(429)),
};

const express = (name) => require(name)().set("env", "test");
const translate = (_error, _req, res, _next) => res.sendStatus(403);
const FORMS = {
  "a route that translates": (idem, work) => express("express").post("/", idem.guard(), work, translate),
  "middleware without a route": (idem, work) => express("express").use(idem.guard(), work),
  "a mounted application that translates": (idem, work) => express("express").use(idem.guard(), express("express").use(work, translate)),
  "guard()": (idem, work) => express("express").post("/", idem.guard(), work),
  "app.use()": (idem, work) => express("express").use(idem.guard()).use(require("express").Router().post("/", work)),
  "Express 4": (idem, work) => express("express4").post("/", idem.guard(), (_req, _res, next) => work().catch(next)),
  "route()": (idem, work) => express("express").use(idem.route(work)),
  async Fastify(idem, work) {
    const app = require("fastify")();
    await app.register(idem.fastify);
    await app.post("/", work).ready();
    return app.routing;
  },
};

for (const [form, make] of Object.entries(FORMS)) {
  for (const [source, fail] of Object.entries(FAILURES)) {
    for (const defaults of ["0.4", "0.5"]) {
      test(`${form}, a 429 of ${source}, level ${defaults}`, async () => {
        const idem = await Idem.open("memory:", { scope: () => "alice", defaults });
        let charges = 0;
        const port = await listen(await make(idem, () => ++charges && fail()));
        for (let i = 0; i < 3; i++) {
          const options = { host: "127.0.0.1", port, method: "POST", agent: false, headers: { "Idempotency-Key": "k" } };
          assert.equal((await once(http.request(options).end(), "response"))[0].resume().statusCode, form.includes("translates") ? 403 : 429);
        }
        await idem.close();
        assert.equal(charges, defaults === "0.5" && source !== "own" ? 1 : 3);
      });
    }
  }
}
