// A handler charges, and then throws. Only the application's own error releases the key.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const axios = require("axios");
const createError = require("http-errors");
const Stripe = require("stripe");
const { createIdem } = require("idem-middleware");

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
    test(`${form}, a 429 of ${source}`, async () => {
      const idem = createIdem({ store: "memory:", scope: () => "alice" });
      let charges = 0;
      const port = await listen(await make(idem, () => ++charges && fail()));
      for (let i = 0; i < 3; i++) {
        const options = { host: "127.0.0.1", port, method: "POST", agent: false, headers: { "Idempotency-Key": "k" } };
        assert.equal((await once(http.request(options).end(), "response"))[0].resume().statusCode, form.includes("translates") ? 403 : 429);
      }
      await idem.close();
      assert.equal(charges, source === "own" ? 3 : 1);
    });
  }
}

const SECRET = "a secret of thirty-two characters";
const CLAIMS = { iss: "https://login.example", aud: "shop", sub: "alice", scope: "pay" };
const sign = (claims) => require("hono/jwt").sign({ ...CLAIMS, exp: 2 ** 32, ...claims }, SECRET);
const TOKENS = {
  expired: () => sign({ exp: 1 }),
  unsigned: async () => (await sign()).replace(/[^.]+$/, ""),
};

async function post(port, token) {
  const headers = { "Idempotency-Key": "3b241101-e2bb-4255-8caf-4136c566a962", Authorization: `Bearer ${token}` };
  const request = http.request({ host: "127.0.0.1", port, method: "POST", agent: false, headers }).end();
  return (await once(request, "response"))[0].resume().statusCode;
}

const behindGuard = (idem, charge, ...login) => express("express").post("/", idem.guard(), ...login, (_req, res) => res.send(charge()));
const LOGINS = {
  "express-jwt": (idem, charge) => behindGuard(idem, charge, require("express-jwt").expressjwt({ secret: SECRET, algorithms: ["HS256"] })),
  "express-oauth2-jwt-bearer"(idem, charge) {
    const { auth } = require("express-oauth2-jwt-bearer");
    return behindGuard(idem, charge, auth({ issuer: CLAIMS.iss, audience: CLAIMS.aud, secret: SECRET, tokenSigningAlg: "HS256" }));
  },
  async passport(idem, charge) {
    const valid = `Bearer ${await sign()}`;
    const strategy = {
      authenticate(req) {
        if (req.headers.authorization === valid) this.success({ id: "alice" });
        else this.fail();
      },
    };
    return behindGuard(idem, charge, require("passport").authenticate(strategy, { session: false, failWithError: true }));
  },
  "koa-jwt"(idem, charge) {
    const Koa = require("koa");
    return new Koa().use(idem.koa()).use(require("koa-jwt")({ secret: SECRET })).use((ctx) => (ctx.body = charge())).callback();
  },
  async "@fastify/jwt"(idem, charge) {
    const app = require("fastify")();
    await app.register(require("@fastify/jwt"), { secret: SECRET }).register(idem.fastify);
    await app.post("/", (request) => request.jwtVerify().then(charge)).ready();
    return app.routing;
  },
  "hono/jwt"(idem, charge) {
    const { Hono } = require("hono");
    const app = new Hono().post("/", idem.hono(), require("hono/jwt").jwt({ secret: SECRET, alg: "HS256" }), (c) => c.text(charge()));
    return require("@hono/node-server").getRequestListener(app.fetch);
  },
};

for (const [login, make] of Object.entries(LOGINS)) {
  for (const [fault, makeToken] of Object.entries(TOKENS)) {
    test(`${login} behind the guard refuses an ${fault} token, and a new token runs once`, async () => {
      const scope = (request) => request.headers?.authorization ?? request.req.header("Authorization");
      const idem = createIdem({ store: "memory:", scope });
      let charges = 0;
      const port = await listen(await make(idem, () => `charge ${++charges}`));
      const statuses = [await post(port, await makeToken()), await post(port, await sign()), await post(port, await sign())];
      await idem.close();
      assert.deepEqual([statuses, charges], [[401, 200, 200], 1]);
    });
  }
}

// Clients of other APIs use the same names as the logins.
const named = (name, properties) => () => Promise.reject(Object.assign(new Error("refused"), { name, status: 401, ...properties }));
const locked = listen((_req, res) => res.writeHead(401, { "WWW-Authenticate": "Bearer", "Content-Length": 12, Connection: "close" }).end('{"error":{}}'));
const REFUSALS = {
  axios: async () => axios.post(`http://127.0.0.1:${await locked}`, {}, { proxy: false }),
  stripe: async () => new Stripe("sk_test_1", { host: "127.0.0.1", port: await locked, protocol: "http", telemetry: false }).refunds.create(),
  "a client's AuthenticationError": named("AuthenticationError"),
  "a client's UnauthorizedError": named("UnauthorizedError", { code: "invalid_token" }),
  "a client that wraps its cause": named("UnauthorizedError", { code: "invalid_token", inner: { status: 401 } }),
  "a client with the headers of fetch()": named("Error", { headers: new Headers({ "WWW-Authenticate": "Bearer" }) }),
  "a client with Node's headers": named("UnauthorizedError", { headers: { "www-authenticate": "Bearer" } }),
  "a client with raw headers": named("UnauthorizedError", { headers: { "WWW-Authenticate": "Bearer", Server: "nginx" } }),
};

for (const [source, fail] of Object.entries(REFUSALS)) {
  test(`a 401 of ${source} releases nothing`, async () => {
    const idem = createIdem({ store: "memory:", scope: () => "alice" });
    let charges = 0;
    const port = await listen(FORMS["guard()"](idem, () => ++charges && fail()));
    const statuses = [await post(port, "token"), await post(port, "token")];
    await idem.close();
    assert.deepEqual([statuses, charges], [[401, 401], 1]);
  });
}
