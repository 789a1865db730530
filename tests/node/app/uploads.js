// Serves exactlyOnce() at PORT, on Node or Bun. The answer is the size of the request's body.
"use strict";
const express = require("express");
const { exactlyOnce } = require("idem-transaction");
const { Pool } = require("pg");

const pool = new Pool({ connectionString: process.env.DATABASE, max: 1 });
const login = (_req, _res, next) => pool.query("SELECT 1").then(() => next(), next);
const measure = exactlyOnce(pool, async (req, res) => {
  let size = 0;
  for await (const chunk of req) size += chunk.length;
  res.status(201).json(size);
});

express()
  .post("/plain", measure)
  .post("/json", express.json(), measure)
  .post("/login", login, measure)
  .listen(process.env.PORT, "127.0.0.1", () => console.log("listening"));
