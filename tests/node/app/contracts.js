// Starts an application for each request to its port: see tests/e2e/harness/hooks.py.
"use strict";
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { buffer, text } = require("node:stream/consumers");
const express = require("express");
const { createIdem } = require("idem-middleware");

// A string with "=>" is a function.
const revive = (json) => JSON.parse(json, (_, value) => (value?.includes?.("=>") ? (0, eval)(value) : value));

// The tally's script is in the header X-Script, or else in the query.
async function askTally(port, req) {
  const script = req.headers["x-script"];
  const path = script === undefined ? req.url : `${req.path}?${script}`;
  const body = await buffer(req);
  const question = http.request({ host: "127.0.0.1", port, path, method: req.method, headers: req.headers, agent: false });
  const [answer] = await once(question.end(body), "response");
  delete answer.headers.connection;
  return { status: answer.statusCode, headers: answer.headers, body: await buffer(answer) };
}

// Like a store on a server, it saves a session some time after it is told to.
function makeSlowStore() {
  const store = new (require("express-session").MemoryStore)();
  const set = store.set.bind(store);
  return Object.assign(store, { set: (...args) => setTimeout(set, 100, ...args) });
}

function addSessions(app, name) {
  app.use(require("compression")({ threshold: 0, filter: () => true }));
  app.use(require(name)({ secret: "for tests", store: makeSlowStore(), resave: true, rolling: true, saveUninitialized: true }));
  app.use((req, _res, next) => {
    req.session.lastSeen = performance.now();
    next();
  });
  app.get("/orders", (req, res) => res.json(req.session.orders ?? 0));
}

async function start({ port, tally, uri, options, shared, session, returns }) {
  const idem = createIdem({ store: uri, silence: ["wasm", "memory-store"], ...shared });
  const app = express().set("env", "test");
  async function work(req) {
    const response = await askTally(tally, req);
    if (req.headers["x-throw"]) throw Object.assign(new Error("another API has failed"), { status: response.status });
    if (req.session?.regenerate && "regenerate" in req.query) await new Promise((resolve) => req.session.regenerate(resolve));
    if (req.session) req.session.orders = (req.session.orders ?? 0) + 1;
    return response;
  }
  app.get("/idem/json", async (_req, res) => res.json(await idem.stats()));
  app.get("/idem/first", async (_req, res) => res.json((await idem.list().next()).value));
  if (session) addSessions(app, session);
  app.use(returns ? idem.route(work, options) : idem.guard(options), async (req, res) => {
    const { status, headers, body } = await work(req);
    res.writeHead(status, headers).end(body);
  });
  const server = app.listen(port, "127.0.0.1");
  await once(server, "listening");
  return () => {
    server.close().closeAllConnections();
    return idem.close({ timeout: "1s" });
  };
}

let stop;
subscribe("idem:warning", ({ code, message }) => fs.appendFileSync("warnings", `${JSON.stringify({ code, message })}\n`));
http
  .createServer(async (req, res) => {
    try {
      await stop?.();
      fs.rmSync("warnings", { force: true });
      stop = await start(revive(await text(req)));
      res.end();
    } catch (error) {
      res.writeHead(400).end(String(error));
    }
  })
  .listen(JSON.parse(process.argv[2]).port, "127.0.0.1", () => console.log("ready"));
