// A job's result whose class hides fields with class-transformer, as entities do in NestJS.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { after, test } = require("node:test");
const { setImmediate } = require("node:timers/promises");
const { Exclude, Expose, Transform } = require("class-transformer");
const { createIdem } = require("..");
require("./warnings");

const idem = createIdem({ store: "memory:", ttl: "1d", silence: ["result-class"] });
after(() => idem.close());

/** Returns an instance of a new class, whose members have these decorators. */
function makeEntity(fields, decorators, getters = {}) {
  class Entity {}
  for (const [name, get] of Object.entries(getters)) Object.defineProperty(Entity.prototype, name, { get });
  for (const [name, list] of Object.entries(decorators)) for (const decorate of [list].flat()) decorate(Entity.prototype, name);
  return Object.assign(new Entity(), fields);
}

const makeUser = () => makeEntity({ id: 1, password: "secret" }, { password: Exclude() });

/** Returns what the first caller and a duplicate get. */
async function runTwice(result, options) {
  const job = { scope: "users", key: randomUUID(), ...options };
  return [await idem.once(job, () => result), await idem.once(job, assert.fail).catch((error) => error.code)];
}

const expectBoth = async (result, expected, options) => assert.deepEqual(await runTwice(result, options), [expected, expected]);

test("no caller gets a hidden field, at any depth", async () => {
  await expectBoth(makeUser(), { id: 1 });
  await expectBoth({ teams: [makeEntity({ owner: makeUser() }, {})] }, { teams: [{ owner: { id: 1 } }] });
  await expectBoth(makeEntity({ id: 1, keys: ["secret"] }, { keys: Exclude({ toPlainOnly: true }) }), { id: 1 });
  await expectBoth(makeEntity({ id: 1, salary: 9 }, { salary: Expose({ groups: ["admin"] }) }), { id: 1 });
  const listed = makeEntity({ id: 1, password: "secret" }, { id: Expose() });
  Exclude()(listed.constructor);
  await expectBoth(listed, { id: 1 });
});

test("renamed and transformed fields stay as they are, beside a hidden one", async () => {
  const fields = { password: "secret", passwordAge: 3, team: { name: "red" } };
  const decorators = {
    password: Exclude(),
    passwordAge: Expose({ name: "age" }),
    passwordIsSet: Expose({ name: "has_password" }),
    team: Transform(({ value }) => value.name),
  };
  await expectBoth(makeEntity(fields, decorators, { passwordIsSet: () => true }), { passwordAge: 3, team: { name: "red" } });
  await expectBoth(makeEntity({ id: 7, slug: "a" }, { id: Exclude(), slug: Expose({ name: "id" }) }), { slug: "a" });
  await expectBoth(makeEntity({ id: 7, slug: "a" }, { id: Exclude(), link: Expose({ name: "id" }) }, { link: () => "/a" }), { slug: "a" });
});

test("the functions of a result are not called", async (t) => {
  const cancel = t.mock.fn();
  await expectBoth(makeEntity({ id: 1, cancel, card: { cancel } }, {}), { id: 1, card: {} });
  await expectBoth(Object.assign(makeUser(), { cancel, card: { cancel } }), { id: 1, card: {} });
  assert.equal(cancel.mock.callCount(), 0);
});

test("an exposed getter is not called, so it cannot fail or stand in for a hidden field", async (t) => {
  const total = t.mock.fn(() => assert.fail("the relation was not loaded"));
  await expectBoth(makeEntity({ id: 1, cost: 2 }, { cost: Exclude(), total: Expose() }, { total }), { id: 1 });
  assert.equal(total.mock.callCount(), 0);
  const decorators = { owner: Exclude(), ownerId: Expose({ name: "owner" }) };
  function ownerId() { return this.owner?.id ?? null; }
  await expectBoth(makeEntity({ owner: { id: 1, password: "secret" } }, decorators, { ownerId }), {});
});

test("an asynchronous transformation causes no unhandled rejection", async () => {
  await expectBoth(makeEntity({ file: { name: "a" } }, { file: Transform(async ({ value }) => value.name) }), { file: { name: "a" } });
  await setImmediate();
});

test("a codec can keep a hidden field", async () => {
  await expectBoth(makeUser(), "secret", { codec: { encode: (user) => user, decode: (user) => user.password } });
});

test("after a decorator's error or a cycle, only the first caller gets the result, with its class", async () => {
  const failing = makeEntity({ id: 1, password: "secret" }, { password: Exclude(), id: Transform(() => assert.fail()) });
  const circular = makeUser();
  circular.friends = [circular];
  for (const result of [failing, circular]) assert.deepEqual(await runTwice(result), [result, "response-not-kept"]);
});
