// What stops the start of a service. tests/packages/test_guide_steps.py starts one during an outage.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
const { createIdem } = require("..");
require("./warnings");

function create(t, store) {
  const idem = createIdem({ store, ttl: "1d", scope: () => "alice" });
  t.after(() => idem.close());
  return idem;
}

test("start() opens a store that answers", (t) => create(t, "memory:").start());

test("start() rejects what no waiting can cure", async (t) => {
  await assert.rejects(create(t, undefined).start(), /IDEM_STORE_URI is not set/);
  await assert.rejects(async () => create(t, "memory:?colour=red").start(), /colour/);
  const idem = create(t, "memory:");
  idem.guard({ transaction: true });
  await assert.rejects(idem.start(), /needs a PostgreSQL/);
});

test("start() outlasts a store that is down, which ready() reports", async (t) => {
  const idem = create(t, "unix:/none?timeout=100ms");
  await idem.start();
  await assert.rejects(idem.ready(), { code: "store-unavailable" });
});

test("start() asks the store, and goes on if no answer comes", { timeout: 50_000 }, async (t) => {
  const idem = create(t, "memory:");
  const ready = t.mock.method(idem, "ready", () => new Promise(() => {}));
  const keepAlive = setInterval(() => {}, 1000); // as a real question does
  t.after(() => clearInterval(keepAlive));
  await idem.start();
  assert.equal(ready.mock.callCount(), 1);
});

test("a script that its first job ends prints why the store did not open", () => {
  const script = `
    import { createIdem } from "../index.js";
    await createIdem({ store: undefined, ttl: "1d" }).once({ scope: "mail", key: "1" }, () => {});`;
  const options = { cwd: __dirname, encoding: "utf8" };
  const { status, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", script], options);
  assert.equal(status, 1);
  assert.match(stderr, /jobs are refused.*IDEM_STORE_URI is not set/);
});

test("a store that does not open refuses a job under Jest's fake timers too", () => {
  const script = `
    process.nextTick = setImmediate = setTimeout = queueMicrotask = () => {};
    const idem = require("..").createIdem({ store: undefined, ttl: "1d" });
    idem.once({ scope: "mail", key: "1" }, () => {}).catch((error) => console.log(error.code));`;
  const { stdout } = spawnSync(process.execPath, ["-e", script], { cwd: __dirname, encoding: "utf8" });
  assert.equal(stdout, "store-unavailable\n");
});

test("a store that is down points to the warnings, and not to the gateway's tools", async (t) => {
  const { message } = await create(t, "unix:/none?timeout=100ms").get("0".repeat(64)).catch((error) => error);
  assert.match(message, /See Idem's warnings\.$/);
  assert.doesNotMatch(message, /error log|idem doctor/);
});
