// A duplicate loads its session before the first request has emptied the cart, and must not save that session last.
// Also the recipe for a route with users and guests.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const { after, test } = require("node:test");
const { setImmediate, setTimeout: sleep } = require("node:timers/promises");
const { getRequestListener } = require("@hono/node-server");
const cookieSession = require("cookie-session");
const express = require("express");
const expressSession = require("express-session");
const { Hono } = require("hono");
const { CookieStore, sessionMiddleware } = require("hono-sessions");
const Koa = require("koa");
const koaSession = require("koa-session").default;
const { createIdem } = require("..");
require("./warnings");

const TIMEOUT = { timeout: 30_000 };
const secret = "x".repeat(32);
const idem = createIdem({ store: "memory:", scope: () => ({ verified: 7 }) });
after(() => idem.close());

async function listen(t, listener) {
  const server = http.createServer(listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

// ---- a duplicate's session ----

/** Has the methods that koa-session and hono-sessions need. */
function makeStore() {
  const texts = new Map();
  const get = (id) => JSON.parse(texts.get(id) ?? "null");
  const set = (id, session) => void texts.set(id, JSON.stringify(session));
  return { get, set, destroy: (id) => void texts.delete(id), getSessionById: get, createSession: set, persistSessionData: set };
}

// In each shop, earlier middleware counts a session's requests if `counts` is set, and signs a POST in if `signsIn` is
// set. work() gets the method and the session, and returns the response's text.

function prepare(method, session, counts, signsIn) {
  if (counts) session.count = (session.count ?? 0) + 1;
  if (signsIn && method === "POST") session.user = "ann";
}

const inExpress = (middleware, counts) => (options, work, signsIn) => {
  const earlier = (req, _res, next) => next(prepare(req.method, req.session, counts, signsIn));
  return express().use(middleware, earlier, idem.guard(options), async (req, res) => res.end(await work(req.method, req.session)));
};

const inKoa = (settings, counts) => (options, work, signsIn) => {
  const app = new Koa({ keys: [secret] });
  const earlier = (ctx, next) => next(prepare(ctx.method, ctx.session, counts, signsIn));
  return app.use(koaSession(settings, app)).use(earlier).use(idem.koa(options)).use(async (ctx) => (ctx.body = await work(ctx.method, ctx.session))).callback();
};

const inHono = (store) => (options, work, signsIn) => {
  const earlier = (c, next) => next(signsIn && c.req.method === "POST" && c.get("session").set("user", "ann"));
  const app = new Hono().use(sessionMiddleware({ store, encryptionKey: secret, expireAfterSeconds: 900 }), earlier, idem.hono(options), async (c) => {
    const session = { cart: c.get("session").get("cart"), user: c.get("session").get("user") };
    const text = await work(c.req.method, session);
    c.get("session").set("cart", session.cart);
    return c.text(text);
  });
  return getRequestListener(app.fetch);
};

const SHOPS = {
  "express-session with resave": inExpress(expressSession({ secret, resave: true, saveUninitialized: true })),
  "express-session with a counter": inExpress(expressSession({ secret, resave: false, saveUninitialized: false }), true),
  "cookie-session with a counter": inExpress(cookieSession({ secret }), true),
  "koa-session's rolling cookie": inKoa({ rolling: true }),
  "koa-session's rolling store": inKoa({ rolling: true, store: makeStore() }),
  "koa-session's store with a counter": inKoa({ store: makeStore() }, true),
  "hono-sessions' cookie": inHono(new CookieStore()),
  "hono-sessions' store": inHono(makeStore()),
};

class Browser {
  #cookies = new Map();

  constructor(url) {
    this.url = url;
  }

  send(method, headers, body) {
    return fetch(this.url, { method, body, headers: { Cookie: [...this.#cookies.values()].join("; "), ...headers } });
  }

  read(response) {
    for (const [cookie] of response.headers.getSetCookie().map((line) => line.split(";"))) this.#cookies.set(cookie.split("=")[0], cookie);
    return response.text();
  }
}

/**
 * Sends an order and its waiting duplicate, and returns the text of the next page. open() gets the guard's options, and
 * a function that the order's handler awaits.
 */
async function orderTwice(t, open, { contract, losesFirst = Boolean(contract), hasVisited = true } = {}) {
  const [started, paid] = [Promise.withResolvers(), Promise.withResolvers()];
  let arrivals = 0;
  const scope = () => (arrivals++, { verified: 7 });
  const browser = new Browser(await listen(t, open({ contract, scope }, () => (started.resolve(), paid.promise))));
  if (hasVisited) await browser.read(await browser.send("GET"));
  const order = ["POST", contract ? {} : { "Idempotency-Key": randomUUID() }, randomUUID()];
  const first = browser.send(...order);
  await started.promise;
  const second = browser.send(...order);
  while (arrivals < 2) await setImmediate();
  await idem.once({ scope: "tests", key: randomUUID(), ttl: "1m" }, () => {}); // The store answers in order, so the duplicate now waits.
  paid.resolve();
  await (losesFirst ? first : browser.read(await first));
  assert.equal((await second).headers.get("Idempotent-Replayed"), "true");
  await browser.read(await second);
  return browser.read(await browser.send("GET"));
}

for (const [name, makeShop] of Object.entries(SHOPS)) {
  for (const contract of [undefined, "double-submit"]) {
    test(`${name}: a waiting duplicate ${contract ? "of a form" : "with a key"} does not fill the ordered cart again`, TIMEOUT, async (t) => {
      const open = (options, pay) => makeShop(options, async (method, session) => (method === "GET" ? (session.cart ??= "full") : pay().then(() => (session.cart = "empty"))));
      assert.equal(await orderTwice(t, open, { contract }), "empty");
    });
  }

  test(`${name}: a waiting retry still gets a new session that earlier middleware has made`, TIMEOUT, async (t) => {
    const open = (options, pay) => makeShop(options, async (method, session) => (method === "GET" ? String(session.user) : pay().then(() => "")), true);
    assert.equal(await orderTwice(t, open, { losesFirst: true, hasVisited: false }), "ann");
  });

  if (!name.includes("counter")) continue;
  test(`${name}: a later retry still saves what earlier middleware has changed`, TIMEOUT, async (t) => {
    const browser = new Browser(await listen(t, makeShop({}, (_method, session) => String(session.count))));
    const order = ["POST", { "Idempotency-Key": randomUUID() }];
    const texts = [];
    for (const request of [["GET"], order, order, ["GET"]]) texts.push(await browser.read(await browser.send(...request)));
    assert.deepEqual(texts, ["1", "2", "2", "4"]);
  });
}

for (const [name, end, expected] of [["ended", (ctx) => (ctx.session = null), "none"], ["regenerated", (ctx) => Object.assign(ctx.session, { cart: "empty" }).regenerate(), "empty"]]) {
  test(`koa-session: a waiting duplicate does not revive a session that the order has ${name}`, TIMEOUT, async (t) => {
    let visits = 0;
    const open = (options, pay) => {
      const app = new Koa({ keys: [secret] });
      return app.use(koaSession({ rolling: true, store: makeStore() }, app)).use((ctx, next) => ctx.session && next()).use(idem.koa(options)).use(async (ctx) => {
        if (ctx.method === "POST") await pay().then(() => end(ctx));
        else if (++visits === 1) ctx.session.cart = "full";
        ctx.body = ctx.session?.cart ?? "none";
      }).callback();
    };
    assert.equal(await orderTwice(t, open, { losesFirst: name === "ended" }), expected);
  });
}

/** In each, middleware gives each POST a new token after next(), and a GET says whether the browser has the last one. */
const ROTATING = {
  koa: (options, pay, token = 0) => new Koa()
    .use((ctx, next) => next().then(() => ctx.cookies.set("token", String(++token))))
    .use(idem.koa(options)).use(async (ctx) => (ctx.body = ctx.method === "POST" ? await pay() ?? "" : String(+ctx.cookies.get("token") === token))).callback(),
  hono: (options, pay, token = 0) => getRequestListener(new Hono()
    .use((c, next) => next().then(() => c.header("Set-Cookie", `token=${++token}`, { append: true })))
    .use(idem.hono(options), async (c) => c.text(c.req.method === "POST" ? await pay() ?? "" : String(c.req.header("Cookie") === `token=${token}`))).fetch),
};

for (const [name, contract] of [["koa"], ["hono"], ["hono", "double-submit"]]) {
  test(`${name}: a waiting duplicate ${contract ? "of a form" : "with a key"} gets the token that middleware has rotated`, TIMEOUT, async (t) => {
    assert.equal(await orderTwice(t, ROTATING[name], { contract, losesFirst: true }), "true");
  });
}

// ---- users and guests ----

async function openGuestShop(t) {
  let runs = 0;
  const login = (req, _res, next) => next(void (req.user = req.get("X-User") && { id: req.get("X-User") }));
  const guard = idem.guard({ contract: "double-submit", scope: (req) => req.user && { verified: req.user.id } });
  const url = await listen(t, express().use(login, guard, (_req, res) => res.status(201).json(++runs)));
  const key = randomUUID();
  return async (headers) => {
    const response = await fetch(url, { method: "POST", headers: { "Idempotency-Key": key, "User-Agent": "Mozilla/5.0", ...headers } });
    return `${response.status}${response.headers.has("Idempotent-Replayed") ? " replayed" : ""}, ${runs} run`;
  };
}

const makeSession = () => ({ Cookie: `connect.sid=${randomUUID()}` });

test("a user whose login expires before the retry does not order again", TIMEOUT, async (t) => {
  const session = makeSession();
  for (const later of [session, makeSession(), {}]) {
    const send = await openGuestShop(t);
    assert.deepEqual([await send({ "X-User": "7", ...session }), await send(later)], ["201, 1 run", "409, 1 run"]);
  }
});

test("a guest's late retry is replayed, but not to another guest", TIMEOUT, async (t) => {
  await Promise.all([makeSession(), {}].map(async (session) => {
    const send = await openGuestShop(t);
    assert.equal(await send(session), "201, 1 run");
    await sleep(700); // This outlasts a guest's double click.
    assert.deepEqual([await send(session), await send(makeSession())], ["201 replayed, 1 run", "409, 1 run"]);
  }));
});
