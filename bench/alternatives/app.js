// One Express API, bare or with a library. Each is set up by its own documentation, with every option
// that makes it safer.
//
// Usage: node app.js LIBRARY PORT REDIS-SOCKET LEDGER LOCK-MS
// A request with X-Work-Ms takes that long, and first appends its key to the ledger.
// With the query "bytes=N", its response has about that size.
// A request for /orders also passes the login and makes the queries of shop.js.
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const express = require("express");
const shop = require("./shop");

const [library, port, path, ledger, lockMs] = process.argv.slice(2);
const BYTES = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
let executions = 0;

async function charge(req) {
  const id = `ch_${process.pid}_${++executions}`;
  if (req.get("X-Work-Ms")) {
    fs.appendFileSync(ledger, req.get("Idempotency-Key") + "\n");
    await sleep(Number(req.get("X-Work-Ms")));
  }
  if (req.user) await shop.order(req.user, req.body);
  if (req.url.includes("?")) return { id, receipt: "x".repeat(Number(req.query.bytes)) };
  return req.body?.binary ? Buffer.concat([Buffer.from(id), BYTES]) : { id, ...req.body, status: "succeeded" };
}

const send = (res, body) => (Buffer.isBuffer(body) ? res.status(201).send(body) : res.status(201).json(body));
const pack = (body) => (Buffer.isBuffer(body) ? { base64: body.toString("base64") } : body);
const unpack = (body) => (body.base64 ? Buffer.from(body.base64, "base64") : body);

// With its offline queue, the client would hold requests while Redis is down.
const redis = { socket: { path }, disableOfflineQueue: true };
// Without a listener, a lost connection would end the process.
const connect = () => require("@redis/client").createClient(redis).on("error", () => {}).connect();

async function openIdem() {
  const idem = require("../../node/package").createIdem({
    store: `unix:${path}`,
    scope: (req) => ({ verified: req.headers.authorization ?? "anonymous" }),
    lease: `${lockMs}ms`,
    inDoubt: lockMs < 86400000 ? "retry" : "reject",
  });
  await idem.start();
  return idem;
}

const handlers = {
  none: async () => async (req, res) => send(res, await charge(req)),

  "idem.guard": async () => [(await openIdem()).guard(), await handlers.none()],
  "idem.route": async () => (await openIdem()).route(async (req) => ({ status: 201, body: await charge(req) })),

  // The package has no store for Redis; this adapter is a third party's. Keys are global, so the validator keeps one
  // caller from getting another's response.
  async "express-idempotency"() {
    const { idempotency, getSharedIdempotencyService } = require("express-idempotency");
    const { DefaultIntentValidator } = require("express-idempotency/dist/defaults/defaultIntentValidator");
    const RedisAdapter = require("express-idempotency-redis-adapter").default;
    const standard = new DefaultIntentValidator();
    const isValidIntent = (req, first) =>
      req.headers.authorization === first.headers.authorization && standard.isValidIntent(req, first);
    const dataAdapter = new RedisAdapter({ connectionInstance: await connect() });

    return [
      idempotency({ dataAdapter, intentValidator: { isValidIntent } }),
      async (req, res) => getSharedIdempotencyService().isHit(req) || send(res, await charge(req)),
    ];
  },

  async "@node-idempotency/core"() {
    const { Idempotency, IdempotencyError } = require("@node-idempotency/core");
    const { RedisStorageAdapter } = require("@node-idempotency/storage-adapter-redis");
    const storage = new RedisStorageAdapter(redis);
    const guard = new Idempotency(storage, { enforceIdempotency: true });

    await storage.connect();
    return async (req, res) => {
      const { method, headers, body } = req;
      const request = { method, headers, body, path: req.path, options: { cacheKeyPrefix: `k:${headers.authorization}` } };
      try {
        const stored = await guard.onRequest(request);
        if (stored) return send(res, unpack(stored.body));
      } catch (error) {
        if (!(error instanceof IdempotencyError)) throw error;
        return res.sendStatus(error.code === "REQUEST_IN_PROGRESS" ? 409 : 422);
      }
      const result = await charge(req);
      await guard.onResponse(request, { body: pack(result), additional: { status: 201 } });
      send(res, result);
    };
  },

  async "@aws-lambda-powertools/idempotency"() {
    const { IdempotencyConfig, makeIdempotent } = require("@aws-lambda-powertools/idempotency");
    const { CachePersistenceLayer } = require("@aws-lambda-powertools/idempotency/cache");
    // No payloadValidationJmesPath: this store drops the body's hash from a completed record, so that every retry
    // would be refused as another request.
    const config = new IdempotencyConfig({
      eventKeyJmesPath: "[key, caller]",
      throwOnNoIdempotencyKey: true,
      expiresAfterSeconds: 86400,
    });
    const persistenceStore = new CachePersistenceLayer({ client: await connect() });
    const once = makeIdempotent(async (_, req) => pack(await charge(req)), { persistenceStore, config, keyPrefix: "k" });

    // A lock lasts as long as the function may run. Without a context, this store takes every lock for an orphan.
    config.registerLambdaContext({ getRemainingTimeInMillis: () => Number(lockMs) });
    return async (req, res) => {
      const event = { key: req.get("Idempotency-Key"), caller: req.get("Authorization") ?? "" };
      try {
        send(res, unpack(await once(event, req)));
      } catch (error) {
        if (error.name !== "IdempotencyAlreadyInProgressError") throw error;
        res.sendStatus(409);
      }
    };
  },
};

handlers[library]().then((handler) => {
  express()
    .get("/executions", (_, res) => res.json(executions))
    .post("/charges", express.json(), handler)
    .post("/orders", express.json(), shop.login, handler)
    .get("/health", (_, res) => res.sendStatus(204))
    .listen(Number(port), "127.0.0.1").keepAliveTimeout = 600000;
});
