// The shop that tests/e2e/harness/till.py describes, in Express and in Hono.
"use strict";
const { text } = require("node:stream/consumers");
const { createIdem } = require("idem-middleware");

const config = JSON.parse(process.argv[2]);
const idem = createIdem({ store: config.uri, ttl: "1d", silence: ["wasm"], ...config.options });
const answers = { "outcome-unknown": { headers: { "X-Support": "call us" } } };
const findCart = (cookies) => /(?:^|; )cart=([^;]*)/.exec(cookies ?? "")?.[1];
const ask = (path, cookie = "", body = "") => fetch(config.till + path, { method: "POST", headers: { cookie }, body });
const loadCart = async (cookie) => (await ask("/load", cookie)).text();
const ready = () => console.log("ready");

async function placeOrder(loaded, cookie, form) {
  const response = await ask(`/orders?loaded=${loaded}`, cookie, form);
  const headers = [...response.headers].filter(([name]) => name === "set-cookie" || name === "retry-after");
  return { status: response.status, headers: Object.fromEntries(headers), body: await response.text() };
}

function serveExpress() {
  const app = require("express")();
  app.use(async (req, _res, next) => {
    req.loaded = await loadCart(req.headers.cookie);
    next();
  });
  app.post("/orders", idem.guard({ contract: "checkout", key: (req) => findCart(req.headers.cookie), answers }), async (req, res) => {
    const { status, headers, body } = await placeOrder(req.loaded, req.headers.cookie, await text(req));
    res.status(status).set(headers).send(body);
  });
  app.listen(config.port, "127.0.0.1", ready);
}

function serveHono() {
  const app = new (require("hono").Hono)();
  app.use(async (c, next) => {
    c.set("loaded", await loadCart(c.req.header("Cookie")));
    await next();
  });
  app.post("/orders", idem.hono({ contract: "checkout", key: (c) => findCart(c.req.header("Cookie")), answers }), async (c) => {
    const { status, headers, body } = await placeOrder(c.var.loaded, c.req.header("Cookie"), await c.req.text());
    return c.text(body, status, headers);
  });
  require("@hono/node-server").serve({ fetch: app.fetch, port: config.port, hostname: "127.0.0.1" }, ready);
}

(config.form === "hono" ? serveHono : serveExpress)();
