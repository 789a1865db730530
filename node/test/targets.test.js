// A guard compares the target that the client has sent, although mounts and rewrites change req.url.
"use strict";
const assert = require("node:assert/strict");
const { test } = require("node:test");
const fastify = require("fastify");
const Koa = require("koa3"); // Koa 4 fails under serverless-http, also without Idem: it calls socket.off(), which that library's socket lacks.
const serverless = require("serverless-http");
const { createIdem } = require("..");
require("./warnings");

const stripShop = (url) => url.replace(/^\/\w+/, "");
const mountRouter = (express, ...handlers) => express().use("/:shop", express.Router().post("/pay", handlers));
const mountApplication = (express, ...handlers) => express().use("/:shop", express().post("/pay", handlers));

// In each, the guard of /books/pay and /toys/pay sees /pay.
const APPLICATIONS = {
  "a router of Express": (idem) => mountRouter(require("express"), idem.guard(), (_req, res) => res.end("paid")),
  "an application within Express 4": (idem) => mountApplication(require("express4"), idem.guard(), (_req, res) => res.end("paid")),
  "route() in a router": (idem) => mountRouter(require("express"), idem.route(() => ({ body: "paid" }))),
  "a mount of Koa": (idem) => new Koa().use((ctx, next) => (ctx.url = stripShop(ctx.url)) && next()).use(idem.koa()).use((ctx) => (ctx.body = "paid")),
  async "Fastify's rewriteUrl"(idem) {
    const app = await fastify({ rewriteUrl: (req) => stripShop(req.url) }).register(idem.fastify);
    return app.post("/pay", () => "paid");
  },
};

for (const [name, make] of Object.entries(APPLICATIONS)) {
  test(`${name}: a key that comes with another prefix or query gets no replay`, async (t) => {
    const idem = createIdem({ store: "memory:", scope: () => "alice", silence: ["memory-store", "wasm"] });
    t.after(() => idem.close());
    const handle = serverless(await make(idem));
    async function post(path, amount) {
      const { statusCode, headers } = await handle({ httpMethod: "POST", path, queryStringParameters: { amount }, headers: { "Idempotency-Key": "1" }, body: "" });
      return headers["idempotent-replayed"] ? "replayed" : statusCode;
    }
    const answers = [await post("/books/pay", 1), await post("/books/pay", 1), await post("/toys/pay", 1), await post("/books/pay", 2)];
    assert.deepEqual(answers, [200, "replayed", 422, 422]);
  });
}
