// The API of README.md in Express.
//
// Usage: node app.js PORT
const { setTimeout: sleep } = require("node:timers/promises");
const compression = require("compression");
const express = require("express");
const multer = require("multer");
const { Pool } = require("pg");

const { STORE, DATABASE, IDEM_PACKAGE } = process.env;
const EVENT = `data: ${"x".repeat(192)}\n\n`;
const INSERT = "INSERT INTO orders (total) VALUES (1)";
const idem = STORE && require(IDEM_PACKAGE).createIdem({ store: STORE, scope: (req) => ({ verified: req.user.id }) });
const guard = (options) => (idem ? [idem.guard(options)] : []);
const json = express.json({ limit: "1mb" });
let executions = 0;

function makeReceipt(req) {
  const line = (_, number) => ({ number, sku: `SKU-${(number * 7919) % 1000000}`, text: "Blue cotton shirt, size M, with a pocket", net: 19.99 + number });
  return { id: ++executions, lines: Array.from({ length: 10 * Number(req.query.kb ?? 0) }, line) };
}

const sendReceipt = (req, res) => res.status(201).json(makeReceipt(req));
const findCart = (req) => /\bcart=([^;]*)/.exec(req.get("Cookie"))?.[1];
const describeJob = (req) => ({ scope: ["jobs", "receipt"], key: req.get("Idempotency-Key"), input: req.body, ttl: "30d" });

function sendEvents(req, res) {
  executions++;
  res.type("text/event-stream");
  for (let sent = 0; sent < Number(req.query.events); sent++) res.write(EVENT);
  res.end();
}

const app = express()
  .get("/executions", (_, res) => res.json(executions))
  .post("/hooks", express.raw({ type: "*/*", limit: "1mb" }), guard({ contract: "stripe-webhooks" }), (req, res) => {
    JSON.parse(req.body);
    sendReceipt(req, res);
  })
  .use((req, _, next) => {
    req.user = { id: req.get("Authorization") };
    next();
  })
  .post("/orders", json, guard(), sendReceipt)
  .post("/compressed", compression({ threshold: 0 }), json, guard(), sendReceipt)
  .post("/streams", json, guard(), sendEvents)
  .post("/uploads", guard(), multer().single("file"), sendReceipt)
  .post("/slow", json, guard(), (req, res) => sleep(20).then(() => sendReceipt(req, res)))
  .post("/forms", express.urlencoded(), guard({ contract: "double-submit" }), sendReceipt)
  .post("/checkouts", express.urlencoded(), guard({ contract: "checkout", key: findCart }), sendReceipt)
  .post("/jobs", json, async (req, res) => {
    res.json(idem ? await idem.once(describeJob(req), async () => makeReceipt(req)) : makeReceipt(req));
  });

if (DATABASE) {
  const pool = new Pool({ connectionString: DATABASE });
  const insert = (req, client) => client.query(INSERT).then(() => makeReceipt(req));

  if (idem) {
    const { exactlyOnce } = require(`${IDEM_PACKAGE}/transaction`);
    const handle = async (req, res, client) => res.status(201).json(await insert(req, client));
    app.post("/transactions", json, guard({ transaction: true }), exactlyOnce(pool, handle, { guard: true }));
    app.post("/job-transactions", json, async (req, res) => {
      res.json(await idem.once({ ...describeJob(req), transaction: pool }, (_run, client) => insert(req, client)));
    });
  } else {
    app.post(["/transactions", "/job-transactions"], json, async (req, res) => {
      const client = await pool.connect();
      await client.query("BEGIN");
      const receipt = await insert(req, client);
      await client.query("COMMIT");
      client.release();
      res.json(receipt);
    });
  }
}

Promise.resolve(idem && idem.start()).then(() => {
  app.listen(Number(process.argv[2]), "127.0.0.1").keepAliveTimeout = 600000;
});
