// The shop of serve/shops.py in Express. It adds a slash with 308, and sends guests to the login with 302.
// POST /guarded starts a copy with guard() on another port, which is much quicker than another process.
const { createSecretKey } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const fs = require("node:fs");
const compression = require("compression");
const express = require("express");
const { expressjwt } = require("express-jwt");
const createError = require("http-errors");
const { createIdem } = require("idem-middleware");

const login = expressjwt({ secret: createSecretKey(process.env.SECRET), algorithms: ["HS256"] });

function loginOrRedirect(req, res, next) {
  login(req, res, (error) => (error ? res.redirect(`/login?next=${encodeURIComponent(req.url)}`) : next()));
}

function refreshIfStale(req, res, next) {
  if (!fs.existsSync("stale")) return next();
  res.redirect(Number(req.params.status), `/refresh?status=${req.params.status}`);
}

function order(req, res) {
  if (req.method === "GET") throw createError(405);
  if ((req.get("If-Match") ?? '"new"') !== '"new"') throw createError(412);
  if (req.body?.amount < 1) throw createError(422, "The amount must be positive.");
  if (fs.existsSync("limited")) throw createError(429, { headers: { "Retry-After": "1" } });
  const effect = `${req.auth.sub} ${req.method} ${req.body?.amount}`;
  fs.appendFileSync("ledger", `${effect}\n`);
  if (req.query.then) return res.redirect(Number(req.query.then), "/receipt");
  res.status(201).json({ effect, text: "x".repeat(req.query.size ?? 0) });
}

function shop({ first = [], afterLogin = [] }) {
  const app = express().enable("strict routing").set("env", "production");
  app.use("/", first, compression(), express.json());
  app.all("/orders/", login, afterLogin, order);
  app.all("/account/", loginOrRedirect, afterLogin, order);
  app.all(["/orders", "/account"], (req, res) => res.redirect(308, req.url.replace(req.path, `${req.path}/`)));
  app.use("/moved/:status", (req, res) => res.redirect(Number(req.params.status), req.url));
  app.all("/pay/:status", refreshIfStale, login, afterLogin, order);
  app.all("/refresh", (req, res) => {
    fs.rmSync("stale", { force: true });
    res.redirect(Number(req.query.status), `/pay/${req.query.status}`);
  });
  app.all(["/login", "/receipt"], (req, res) => res.send(req.path));
  return app;
}

function listen(app, port, ready) {
  // A client must not meet a connection that is just being closed.
  app.listen(port, "127.0.0.1", ready).keepAliveTimeout = 0;
}

const ABOUT_STORE = ["memory-store", "store-too-small"];
const SCOPES = { first: (req) => req.get("Authorization"), afterLogin: (req) => ({ verified: req.auth.sub }) };
let shops = 0;

function startGuarded(req, res, next) {
  const { port, place, options } = req.body;
  const { outcome, ...plain } = options;
  // Each guarded shop gets a store of its own, because objects with equal URIs would share theirs.
  const store = `memory:?size=${64 * 1024 + ++shops}k`;
  const idem = createIdem({ store, scope: SCOPES[place], silence: ABOUT_STORE, ...plain });
  const guard = idem.guard(outcome ? { outcome: ({ status }) => outcome[status] } : {});
  listen(shop({ [place]: guard }), port, (error) => (error ? next(error) : res.end()));
}

subscribe("idem:warning", ({ code }) => fs.appendFileSync("warnings", `${code}\n`));
listen(shop({}).post("/guarded", startGuarded), process.env.PORT);
