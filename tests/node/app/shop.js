// Charges exactly once, with idem-transaction and no gateway. X-Crash names the point at which the process kills itself.
"use strict";
const express = require("express");
const { Idem } = require("idem-middleware");
const { exactlyOnce } = require("idem-transaction");
const { Pool } = require("pg");

const config = JSON.parse(process.argv[2]);
const pool = new Pool({ connectionString: config.database });

function pass(req, point) {
  if (req.get("X-Crash") === point) process.kill(process.pid, "SIGKILL");
  if (req.get("X-Throw") === point) throw new Error(point);
}

// Makes middleware with a point before the handler, and one before its response goes on.
const points = (before, after) => (req, res, next) => {
  const { end } = res;
  res.end = (...args) => {
    if (res.statusCode < 500) pass(req, after);
    return end.apply(res, args);
  };
  pass(req, before);
  next();
};

async function charge(req, res, client) {
  pass(req, "begun");
  const { rows } = await client.query("INSERT INTO charges (amount) VALUES (10) RETURNING id");
  pass(req, "worked");
  res.status(201).json(rows[0]);
}

Idem.open(config.uri, { scope: (req) => req.get("Authorization"), ...config.options }).then((idem) => {
  const app = express();
  app.post("/charges", idem.guard({ transaction: true }),
    exactlyOnce(pool, charge));
  app.post("/a", points("arrived", "settled"), idem.guard({ transaction: true }), points("claimed", "committed"), exactlyOnce(pool, charge));
  app.post("/forgets", idem.guard({ transaction: true }), (_req, res) => res.json({}));
  app.listen(config.port, "127.0.0.1", () => console.log("ready"));
});
