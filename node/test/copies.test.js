// An application can load two copies of this package, as when a shared package of its own makes the Idem.
"use strict";
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { IdemError } = require("..");
require("./warnings");

for (const file of Object.keys(require.cache)) if (file.endsWith(".js")) delete require.cache[file];
const other = require("..");

test("a refusal of another copy is an IdemError", async (t) => {
  const idem = other.createIdem({ store: "memory:", ttl: "1d" });
  t.after(() => idem.close());
  const deliver = (input) => idem.once({ scope: "orders", key: 1, input }, () => "shipped");
  await deliver("first");
  const refusal = await deliver("changed").catch((error) => error);
  assert.notEqual(other.IdemError, IdemError);
  assert.deepEqual([refusal instanceof IdemError, refusal instanceof other.IdemError, refusal.code], [true, true, "key-reused"]);
});

test("nothing else is an IdemError", () => {
  const refusal = new other.IdemError("key-reused", "refused");
  const copied = [{ ...refusal }, Object.assign(new Error(), refusal), structuredClone(refusal), new Error("wrapped", { cause: refusal })];
  for (const value of [undefined, null, "IdemError", new Error(), ...copied]) assert.equal(value instanceof IdemError, false);
});

test("a proxy that refuses unknown members is no IdemError", () => {
  assert.equal(new Proxy({}, { get: () => assert.fail("a member was read") }) instanceof IdemError, false);
});

test("a subclass matches only its own instances", () => {
  class OwnError extends IdemError {}
  const errors = [new OwnError("key-reused", ""), new IdemError("key-reused", ""), new other.IdemError("key-reused", "")];
  assert.deepEqual(errors.map((error) => error instanceof OwnError), [true, false, false]);
});
