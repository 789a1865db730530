// Guests, users and lists as scopes, and what earlier middleware does to a request's headers.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const http2 = require("node:http2");
const { test } = require("node:test");
const cookies = require("cookie");
const express = require("express");
const { createIdem } = require("..");
require("./warnings");

const warnings = [];
subscribe("idem:warning", ({ code }) => warnings.push(code));

// A password logs user 42 in.
async function start(t, scope, more) {
  const idem = createIdem({ store: "memory:", ttl: "1d", scope, silence: ["memory-store", "host-ignored"] });
  const guard = idem.guard(more);
  const app = express().use((req, res, next) => {
    req.cookies = cookies.parseCookie(req.get("Cookie") ?? "");
    if (req.get("X-Password") === "passport") req.user = { id: 42 };
    if (req.get("X-Password") === "own") req.account = 42;
    if (req.get("X-Password") === "session") req.session = { userId: 42 };
    guard(req, res, next);
  });
  const server = app.use((_req, res) => res.status(201).json({})).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close() && idem.close());
  warnings.length = 0;
  async function send(key, ...requests) {
    const results = [];
    for (const headers of requests) {
      const response = await fetch(`http://127.0.0.1:${server.address().port}`, { method: "POST", headers: { "Idempotency-Key": key, ...headers } });
      results.push((await response.json()).code ?? (response.headers.has("Idempotent-Replayed") ? "replayed" : "executed"));
    }
    return results.join(" ");
  }
  return Object.assign(send, { idem });
}

const PASSPORT = { "X-Password": "passport", Cookie: "ajs_user_id=42" };
const OWN = { "X-Password": "own", "X-Retry-Count": "42" };
const GUESTS = {
  "a cookie": [(req) => req.user?.id ?? req.cookies.guest, PASSPORT, { Cookie: "a=b; guest=42" }],
  "a converted cookie": [(req) => req.user?.id ?? Number(req.cookies.guest), PASSPORT, { Cookie: "guest=4.2e1" }],
  "a session beside it": [(req) => req.session?.userId ?? req.cookies.guest, { ...PASSPORT, "X-Password": "session" }, { Cookie: "guest=42" }],
  "a header in a list": [(req) => [req.account ?? req.get("X-Cart-Id"), "acme"], OWN, { "X-Cart-Id": "42" }],
  "a user object of its own": [(req) => ["acme", (req.user ??= { tenant: "acme", guest: "42" }).id ?? req.cookies.guest], PASSPORT, { Cookie: "guest=42" }],
  "an encoded cookie": [(req) => req.account ?? req.cookies.guest, OWN, { Cookie: "guest=%342" }],
  "a header after a prefix": [(req) => `acme:${req.account ?? req.get("X-Guest")}`, OWN, { "X-Guest": "42" }],
  "a stripped token": [(req) => req.account ?? req.get("Authorization").slice(7), OWN, { Authorization: "Bearer 42" }],
};

for (const [name, [scope, user, guest]] of Object.entries(GUESTS)) {
  test(`a guest with ${name} neither gets nor plants a user's record`, async (t) => {
    const send = await start(t, scope);
    assert.equal(await send("a", user, guest, user), "executed outcome-unknown replayed");
    assert.equal(await send("b", guest, user, guest), "executed outcome-unknown replayed");
    assert.deepEqual(warnings, ["other-trust", "other-trust"]);
  });
}

test("a renewed cookie or stripped token is a new credential, and another user is none", async (t) => {
  const send = await start(t, (req) => req.user?.id ?? req.cookies.sid ?? req.get("Authorization").slice(7));
  assert.equal(
    await send(randomUUID(), { Cookie: "sid=first" }, { Cookie: "sid=second" }, { Authorization: "Bearer third" }, PASSPORT),
    "executed caller-changed caller-changed executed",
  );
});

test("a renewed token does not repeat what ran before the switch from tokens to users", async (t) => {
  const token = (req) => req.get("Authorization");
  const send = await start(t, (req) => req.user?.id ?? token(req), { formerScope: token });
  assert.equal(
    await send(randomUUID(), { Authorization: "first" }, { ...PASSPORT, Authorization: "renewed" }, { ...PASSPORT, Authorization: "first" }),
    "executed caller-changed replayed",
  );
});

test("over HTTP/2, a key belongs to its first host", async (t) => {
  const idem = createIdem({ store: "memory:", ttl: "1d", scope: () => "alice" });
  const app = require("fastify")({ http2: true });
  await app.register(idem.fastify);
  const client = http2.connect(await app.post("/", async () => "paid").listen({ port: 0, host: "127.0.0.1" }));
  t.after(async () => {
    client.close();
    await app.close();
    await idem.close();
  });
  async function send(host) {
    const stream = client.request({ ":method": "POST", ":authority": host, "idempotency-key": "invoice-1" });
    return Buffer.concat(await stream.end().toArray()).toString();
  }
  assert.equal(await send("a.example"), "paid");
  assert.match(await send("b.example"), /"caller-changed"/);
  assert.equal(await send("a.example"), "paid");
});

test("a credential is recognized in another form, and beside its user", async (t) => {
  for (const scope of [(req) => btoa(req.get("Authorization")), (req) => [req.user.id, req.get("Authorization")]]) {
    const send = await start(t, scope);
    assert.equal(await send(randomUUID(), ...[1, 2].map(() => ({ ...PASSPORT, Authorization: randomUUID() }))), "executed caller-changed");
  }
});

test("a scope can state its kind", async (t) => {
  const send = await start(t, (req) => (req.account ? { verified: req.account } : { unverified: 42 }));
  assert.equal(await send("a", OWN, {}, OWN), "executed outcome-unknown replayed");
});

test("a list needs all its parts, and no two lists are one scope", async (t) => {
  const send = await start(t, (req) => JSON.parse(req.get("X-Parts")));
  const sendLists = (...lists) => send("k", ...lists.map((list) => ({ "X-Parts": JSON.stringify(list) })));
  for (const list of [[], ["a", null], ["", "b"], ["a", "undefined"], { verified: [null] }]) assert.equal(await sendLists(list), "scope-missing");
  for (const list of [["a", "b"], ["a\nb"], ["a\\", "b"], ["ab"], ["a", 0]]) assert.equal(await sendLists(list, list), "executed replayed");
});

test("a list keeps the id that stored records have", async (t) => {
  const { idem } = await start(t, () => "alice");
  assert.equal(await idem.once({ scope: ["a\\b", "c\nd", "\u00e9", 7], key: 1 }, ({ id }) => id), "982929d5370fd109ae97bcd135fc9c9d50258823704f395587e22b39d1bb2a8c");
});

test("a job in a caller's scope is reported", async (t) => {
  const send = await start(t, () => "alice");
  await send("a", {});
  await send.idem.once({ scope: ["jobs", "alice"], key: "b" }, () => 1);
  assert.deepEqual(warnings, []);
  await send.idem.once({ scope: "alice", key: "b" }, () => 1);
  assert.deepEqual(warnings, ["job-scope-shared"]);
});

test("headers count as scope() leaves them, whatever else it keeps there", async (t) => {
  const send = await start(t, (req) => Object.assign(req.headers, { user: Object.create(null), authorization: req.get("X-A") }).authorization);
  assert.equal(await send(randomUUID(), { "X-A": "one" }, { "X-A": "two" }), "executed caller-changed");
});

test("a route adds to the codes that are silenced", async (t) => {
  const scope = (req) => (req.headers.host = req.get("X-Shop")) && "10.0.0.1";
  const send = await start(t, scope, { silence: ["scope-is-address"] });
  assert.equal(await send("k", { "X-Shop": "a.example" }, { "X-Shop": "b.example" }), "executed caller-changed");
  assert.deepEqual(warnings, []);
});
