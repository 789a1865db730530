// The manual's recipes for webhooks in Express. The files "fail", "before" and "after" make a delivery throw, or kill the
// process before or after its commit.
"use strict";
const fs = require("node:fs");
const express = require("express");
const { createIdem } = require("idem-middleware");
const { exactlyOnce, finish } = require("idem-transaction");
const { Pool } = require("pg");
const { Webhook } = require("svix");
const stripe = require("stripe");

const { uri, port, secret, recipe, database } = JSON.parse(process.argv[2]);
const idem = createIdem({ store: uri, scope: (req) => req.user.id, lease: "2s" });
const app = express().set("env", "test");
const pool = new Pool({ connectionString: database });

function isDue(file) {
  const exists = fs.existsSync(file);
  if (exists) fs.rmSync(file);
  return exists;
}

pool.on("connect", (client) => {
  const query = client.query.bind(client);
  client.query = async (...args) => {
    const commits = /\bCOMMIT$/.test(args[0].text ?? args[0]);
    if (commits && isDue("before")) process.kill(process.pid, "SIGKILL");
    const result = await query(...args);
    if (commits && isDue("after")) process.kill(process.pid, "SIGKILL");
    return result;
  };
});

async function fulfil({ id }, tx) {
  await tx?.query("INSERT INTO fulfilled VALUES ($1)", [id]);
  if (isDue("fail")) throw new Error("the warehouse is down");
  fs.appendFileSync("ledger", `"${id}"\n`);
}

const names = { app, express, idem, stripe, secret, fulfil, exactlyOnce, pool };
new Function(...Object.keys(names), recipe)(...Object.values(names));
app.post("/hooks/svix", idem.guard({ contract: "standard-webhooks" }), express.raw({ type: "*/*" }), async (req, res) => {
  new Webhook(secret).verify(req.body, req.headers);
  await fulfil(JSON.parse(req.body));
  res.sendStatus(200);
});
const form = { contract: "double-submit", transaction: true, scope: (req) => ({ verified: req.get("X-User") }) };
app.post("/orders", require("cookie-session")({ secret }), idem.guard(form),
  exactlyOnce(pool, (req, res) => {
    req.session.notice = "Thank you";
    res.redirect(303, "/receipt");
  }));
const inTransaction = { contract: "standard-webhooks", transaction: true };
app.post("/wrapped", idem.guard(inTransaction), exactlyOnce(pool, async (req, res, tx) => {
  await fulfil({ id: req.get("Webhook-Id") }, tx);
  res.sendStatus(Number(req.get("X-Status")));
}));
app.post("/finished", require("@hono/node-server").getRequestListener(idem.fetch(async (request) => {
  const [tx, status] = [await pool.connect(), Number(request.headers.get("X-Status"))];
  try {
    await tx.query("BEGIN");
    await fulfil({ id: request.headers.get("Webhook-Id") }, tx);
    await finish(tx, request, { status });
    await tx.query("COMMIT");
    return new Response(null, { status });
  } finally {
    tx.release(true);
  }
}, inTransaction)));
app.listen(port, "127.0.0.1", () => console.log("ready"));
