// createIdem() and the options that only Node has.
"use strict";
const assert = require("node:assert/strict");
const { subscribe } = require("node:diagnostics_channel");
const { test } = require("node:test");
const { createIdem } = require("..");
require("./warnings");

const scope = () => "alice";
const job = { scope: "orders", key: 1 };
const never = () => assert.fail("the work has run");
const pay = () => new Response("paid");
const makeRequest = (key, body = "{}", method = "POST") =>
  Object.assign(new Request("http://shop/charges", { method, headers: key ? { "Idempotency-Key": key } : {}, body }), { user: { id: 7 } });

const warnings = [];
subscribe("idem:warning", (warning) => warning.code === "memory-store" || warnings.push(warning));
const takeCodes = () => warnings.splice(0).map(({ code }) => code);

function create(t, options) {
  const idem = createIdem({ store: "memory:", ttl: "1d", ...options });
  warnings.length = 0;
  t.after(() => idem.close());
  return idem;
}

test("a failed opening is answered as an outage of the store is", async (t) => {
  const idem = create(t, { store: "", scope, retryAfter: "7s", docsUrl: "https://shop.example/keys" });
  const refusal = await idem.fetch(never)(makeRequest("k"));
  assert.deepEqual([refusal.status, refusal.headers.get("Retry-After"), (await refusal.json()).type],
    [503, "7", "https://shop.example/keys#store-unavailable"]);
});

test("a route that needs PostgreSQL fails alone", async (t) => {
  const idem = create(t, { scope });
  await assert.rejects(idem.fetch(never, { transaction: true })(makeRequest("k")), /needs a PostgreSQL/);
  await assert.rejects(idem.ready(), /needs a PostgreSQL/);
  assert.equal((await idem.fetch(pay)(makeRequest("k"))).status, 200);
});

test("wrong options throw at once, and only routes need a scope", async (t) => {
  for (const wrong of [undefined, "memory:", { uri: "memory:" }, { store: 1 }, { store: "memory:", ttl: 1 }]) assert.throws(() => createIdem(wrong), TypeError);
  const idem = create(t);
  assert.equal(await idem.once(job, () => 1), 1);
  for (const form of ["guard", "hono", "koa"]) assert.throws(() => idem[form](), /scope is required/);
  assert.equal((await idem.fetch(pay, { scope })(makeRequest("k"))).status, 200);
});

test("a job without a ttl fails before its work, and leaves no key", async (t) => {
  const [idem, forHooks] = [create(t, { ttl: undefined }), create(t, { ttl: undefined, contract: "stripe-webhooks" })];
  const refusal = { name: "TypeError", message: /has no ttl\. Set ttl on the job or in createIdem\(\)/ };
  await assert.rejects(idem.once(job, never), refusal);
  await assert.rejects(forHooks.once({ ...job, contract: "off" }, never), refusal);
  assert.equal(await idem.once({ ...job, ttl: "30d" }, ({ attempt }) => attempt), 1);
});

test("a job refuses a contract, unless it leaves it", async (t) => {
  const [plain, forHooks] = [create(t), create(t, { contract: "stripe-webhooks" })];
  await assert.rejects(plain.once({ ...job, contract: "stripe-webhooks" }, never), /contract "stripe-webhooks"/);
  await assert.rejects(forHooks.once(job, never), /contract "stripe-webhooks"/);
  assert.equal(await forHooks.once({ ...job, contract: "off" }, () => 1), 1);
});

test("the gateway's cookie has no option here", (t) => {
  const options = { scope, contract: "double-submit", visitorCookie: false };
  assert.throws(() => create(t, options), /visitorCookie/);
  assert.throws(() => create(t, {}).guard(options), /visitorCookie/);
});

test("an outcome with several parameters is refused", (t) => {
  assert.throws(() => create(t, { scope, outcome: (status, headers, body) => status && headers && body }), /outcome.*one parameter/);
  create(t, { scope, outcome: ({ status }) => (status === 500 ? "unknown" : undefined) });
});

test("a window needs double-submit, and is inherited only with that", async (t) => {
  const idem = create(t, { scope, contract: "double-submit", window: "1h" });
  assert.throws(() => create(t, { window: "1h" }), /window needs the contract "checkout" or "double-submit"/);
  for (const contract of ["off", "stripe-webhooks"]) {
    idem.guard({ contract });
    assert.throws(() => idem.guard({ contract, window: "1h" }), /window needs/);
  }
  idem.guard({ window: "2s" });
  await idem.fetch(pay, { contract: "double-submit", scope: (req) => req.user.id })(makeRequest());
  assert.equal(Math.round((await idem.list().next()).value.expires_in_ms / 3_600_000), 1);
});

test("retryOn beside a transaction is named once", async (t) => {
  const idem = create(t, { store: "", silence: ["store"] }); // Its jobs end after the check of their options.
  const deliver = (options) => assert.rejects(idem.once({ ...job, ...options }, never), { code: "store-unavailable" }).then(takeCodes);
  const both = { transaction: {}, retryOn: never };
  assert.deepEqual([await deliver({ transaction: {} }), await deliver({ retryOn: never }), await deliver(both), await deliver(both)],
    [[], [], ["option-ignored"], []]);
});

test("a former scope cannot displace a contract's former key", (t) => {
  const idem = create(t, { scope, formerScope: scope });
  assert.throws(() => idem.guard({ contract: "shopify-webhooks", formerScope: scope }), /formerScope cannot be used with this contract/);
  idem.guard({ contract: "shopify-webhooks" });
  idem.guard({ contract: "stripe-webhooks", formerScope: scope });
});

test("close() gives up only its own work, and the last one ends the store", async (t) => {
  const [first, second] = [create(t), create(t)];
  let finish;
  const other = second.once({ ...job, key: 2 }, () => new Promise((resolve) => (finish = resolve)));
  await assert.rejects(first.once(job, () => first.close({ timeout: "100ms" })), { code: "outcome-unknown" });
  await assert.rejects(second.once(job, never), { code: "outcome-unknown" });
  finish(2);
  assert.equal(await other, 2);
  await second.close();
  assert.equal(await create(t).once(job, () => 1), 1);
});

test("ask() does not take a lookup's 409 for the answer", async (t) => {
  const idem = create(t, { scope });
  await idem.fetch(pay, { outcome: () => "unknown" })(makeRequest("k"));
  const retry = async (answer) => (await idem.fetch(never, { ask: () => answer })(makeRequest("k"))).text();
  assert.match(await retry({ status: 409, body: "still running" }), /outcome-unknown/);
  assert.equal(await retry({ status: 201, body: "paid" }), "paid");
});

test("a browser keeps its page, unless an own answer has a body or a type", async (t) => {
  const idem = createIdem({ store: "memory:", scope: () => "shop" });
  t.after(() => idem.close());
  const send = async (answer) => {
    const request = new Request("http://shop.example/", { method: "POST", headers: { Accept: "text/html" } });
    const response = await idem.fetch(() => new Response(), { answers: { default: answer } })(request);
    return `${response.headers.get("Content-Type").split(";")[0]} ${(await response.text())[0]}`;
  };
  assert.equal(await send({ status: 403 }), "text/html <");
  assert.equal(await send({ headers: { "content-type": "text/json" } }), "text/json {");
  assert.equal(await send({ body: (problem) => problem }), "application/json {");
  takeCodes();
});

test("Idem's own answers can have another status and body", async (t) => {
  process.env.IDEM_STORE_URI = "memory:";
  const idem = createIdem({
    store: process.env.IDEM_STORE_URI,
    scope: (req) => ({ verified: req.user?.id }),
    answers: {
      default: { body: ({ code, detail }) => ({ error: code, text: detail }) },
      "key-reused": { status: 409 },
    },
  });
  await idem.start();
  t.after(() => idem.close());
  const send = async (answers, ...what) => {
    const response = await idem.fetch(() => Response.json({ status: "paid" }), { answers })(makeRequest(...what));
    const { error, status } = await response.json();
    return `${response.status} ${response.headers.get("Content-Type").split(";")[0]} ${error ?? status}`;
  };
  assert.deepEqual([await send({}, "k"), await send({}, "k")], Array(2).fill("200 application/json paid"));
  assert.equal(await send({}, "k", "other"), "409 application/json key-reused");
  assert.equal(await send({ default: {} }, "k", "other"), "409 application/problem+json 409");
  assert.equal(await send({ "key-missing": { headers: { "Content-Type": "text/json" } } }), "400 text/json key-missing");
  takeCodes();
  for (const body of [never, async () => never()]) {
    assert.deepEqual([await send({ default: { body } }), takeCodes()], ["400 application/problem+json 400", ["answer-failed"]]);
  }
  for (const answers of [{ reused: {} }, { default: 409 }, { default: { status: 99 } }, { default: { text: "" } }, { default: { headers: { A: "\n" } } }]) {
    assert.throws(() => idem.guard({ answers }), TypeError);
  }
});

test("a result with a class needs a codec, whose failure never repeats the work", async (t) => {
  class User {
    id = 7;
  }
  const idem = create(t);
  await idem.once({ ...job, key: "plain" }, () => [{ at: new Date() }, Object.create(null)]);
  assert.deepEqual(takeCodes(), []);
  await idem.once({ ...job, key: "class" }, () => ({ users: [new User()] }));
  await idem.once({ ...job, key: "same", codec: { encode: Object, decode: Object } }, () => new User());
  assert.deepEqual(takeCodes(), ["result-class", "result-class"]);
  await assert.rejects(idem.once({ ...job, codec: { async encode() {}, decode() {} } }, never), /not be async/);
  const codec = { encode: ({ id }) => id, decode: (id) => Object.assign(new User(), { id }) };
  const work = t.mock.fn(() => new User());
  await assert.rejects(idem.once({ ...job, codec: { ...codec, decode: never } }, work), assert.AssertionError);
  assert.deepEqual([await idem.once({ ...job, codec }, work), await idem.once(job, work), takeCodes()], [new User(), 7, []]);
  assert.deepEqual(await idem.once({ ...job, key: 2, codec: { ...codec, encode: never } }, work), new User());
  await assert.rejects(idem.once({ ...job, key: 2, codec }, work), { code: "response-not-kept" });
  assert.equal(work.mock.callCount(), 2);
});

test("a form is compared by its fields and files", async (t) => {
  const idem = create(t);
  const submit = (item, file, work) => {
    const input = new FormData();
    for (const field of [["item", item], ["file", new Blob([file])], ["$ACTION_KEY", Math.random()]]) input.append(...field);
    return idem.once({ ...job, input }, work).catch(({ code }) => code);
  };
  assert.deepEqual([await submit("a", "x", () => 1), await submit("a", "x", never), await submit("b", "x", never), await submit("a", "y", never)],
    [1, 1, "key-reused", "key-reused"]);
});

test("a job's redirect is replayed, and no result can pass for one", async (t) => {
  const idem = create(t);
  const digest = "NEXT_REDIRECT;push;/thanks;307;";
  for (const work of [() => Promise.reject({ digest }), never]) await assert.rejects(idem.once({ ...job, retryOn: () => true }, work), { digest });
  for (const work of [() => digest, never]) assert.equal(await idem.once({ ...job, key: 2 }, work), digest);
});

test("Varnish's own 503 leaves the key in doubt if the handler passes its status line on", async (t) => {
  const idem = create(t, { scope });
  for (const [statusText, retried] of [["Backend fetch failed", 409], ["Service Unavailable", 503]]) {
    const proxy = idem.fetch(() => new Response("", { status: 503, statusText, headers: { "Retry-After": "5" } }));
    const send = async () => (await proxy(makeRequest(`key-${retried}`))).status;
    assert.deepEqual([await send(), await send()], [503, retried]);
  }
});
