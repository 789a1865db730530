// Responses that end together enter the engine only as fast as the store takes them.
"use strict";
const assert = require("node:assert/strict");
const { afterEach, test } = require("node:test");
const timers = require("node:timers");
const { createIdem } = require("..");
const { Lane } = require("../lib/engine/lane");
require("./warnings");

const MB = 1_000_000;
// All open objects with one URI share their store, so each test closes its own.
const opened = [];
afterEach(() => Promise.all(opened.splice(0).map((idem) => idem.close({ timeout: "1s" }))));

async function open() {
  const idem = createIdem({ store: "memory:?size=256m", ttl: "1d", scope: () => "alice", silence: ["memory-store", "step-missing"] });
  opened.push(idem);
  await idem.start();
  return idem;
}

/** Runs a job for each function, and calls those in one turn. Resolves to the keys in the order of their records. */
async function endTogether(idem, works) {
  const [gates, order] = [[], []];
  function pass(resolve) {
    if (gates.push(resolve) === works.length) for (const gate of gates) setImmediate(gate);
  }
  await Promise.all(works.map(async (work, key) => {
    await idem.once({ scope: "reports", key }, () => new Promise(pass).then(work));
    order.push(key);
  }));
  return order;
}

test("a small result overtakes large ones, which keep their order", async () => {
  const order = await endTogether(await open(), [...Array(5).fill(() => Buffer.alloc(MB)), () => "small"]);
  assert.deepEqual(order, [0, 1, 5, 2, 3, 4]);
});

test("a job may reuse the buffer of a result that waits", async () => {
  const idem = await open();
  const buffer = Buffer.alloc(MB);
  const keys = [0, 1, 2, 3, 4];
  await endTogether(idem, keys.map((key) => () => buffer.fill(key)));
  for (const key of keys) assert.equal((await idem.once({ scope: "reports", key }, assert.fail))[0], key);
});

test("the timeout of close() ends the wait, even if another object keeps the store open", { timeout: 60_000 }, async (t) => {
  const [idem, other] = [createIdem({ store: "memory:", ttl: "1d" }), createIdem({ store: "memory:", ttl: "1d" })];
  await other.ready();
  t.mock.method(Lane.prototype, "tryEnter", () => false);
  const waiting = new Promise((resolve) => t.mock.method(Lane.prototype, "wait", resolve)); // Its turn never comes.
  const result = idem.once({ scope: "reports", key: 1 }, () => "done");
  await waiting;
  await idem.close({ timeout: "100ms" });
  assert.deepEqual([await result, (await other.get({ scope: "reports", key: 1 })).state], ["done", "done"]);
});

/** Returns a full lane whose timers the test fires, and what has happened to its one waiter. */
function makeFullLane(t) {
  const [intervals, timeouts, events] = [new Set(), [], []];
  t.mock.method(timers, "setInterval", (fire) => intervals.add(fire) && fire);
  t.mock.method(timers, "clearInterval", (fire) => intervals.delete(fire));
  t.mock.method(timers, "setTimeout", (fire) => ({ unref: () => timeouts.push(fire) }));
  delete require.cache[require.resolve("../lib/engine/lane")];
  const lane = new (require("../lib/engine/lane").Lane)();
  t.mock.restoreAll();
  assert.deepEqual([MB, MB, MB].map((size) => lane.tryEnter(size)), [true, true, false]);
  lane.wait({ size: 5 * MB, timeoutMs: 60_000, remind: () => events.push("remind"), enter: () => events.push("enter") });
  function passSeconds(count) {
    for (let i = 0; i < count; i++) for (const fire of [...timeouts.splice(0), ...intervals]) fire();
  }
  return { lane, events, passSeconds };
}

test("a waiter's handler does not time out, and only an outage ends its wait", (t) => {
  const { lane, events, passSeconds } = makeFullLane(t);
  passSeconds(9);
  lane.leave(MB, false);
  passSeconds(30);
  assert.deepEqual(events, [...Array(20).fill("remind"), "enter"]);
});

test("a failed write keeps its room for a second", (t) => {
  const { lane, events, passSeconds } = makeFullLane(t);
  lane.leave(MB, false);
  lane.leave(MB, true);
  assert.ok(!events.includes("enter"));
  passSeconds(1);
  assert.ok(events.includes("enter"));
});

test("a job keeps its result although its object is reused for the next job", async () => {
  const idem = await open();
  const job = { scope: "reports", key: "monday" };
  const first = await idem.once(job, () => ((job.transaction = {}), "sent"));
  assert.deepEqual([first, await idem.once({ scope: "reports", key: "monday" }, () => "sent again")], ["sent", "sent"]);
});

test("a failed job does not run again although its object is reused for a transaction", async () => {
  const idem = await open();
  const job = { scope: "reports", key: "monday" };
  let runs = 0;
  function work() {
    runs++;
    job.transaction = {};
    throw new Error("the mail is out, but the archive is full");
  }
  await assert.rejects(idem.once(job, work), /archive is full/);
  await assert.rejects(idem.once({ scope: "reports", key: "monday" }, work));
  assert.equal(runs, 1);
});
