// Stored fingerprints depend on how a job's input is encoded. The expected encodings in VECTORS come from version
// 0.11.0, so never change them.
"use strict";
const assert = require("node:assert/strict");
const { after, test } = require("node:test");
const { createIdem } = require("..");
require("./warnings");

const idem = createIdem({ store: "memory:", ttl: "1d" });
after(() => idem.close());
// Upper-case the key, because Idem would refuse the keys "undefined" and "null".
const deliver = (key, input, result) => idem.once({ scope: "orders", key: key.toUpperCase(), input }, () => result).catch((error) => error.code);

class Order {
  id = 1;
  #secret = 2;
  get total() {
    return this.#secret;
  }
}

function makeForm(...fields) {
  const form = new FormData();
  for (const field of fields) form.append(...field);
  return form;
}

const VECTORS = {
  undefined: [undefined, ""],
  null: [null, "null"],
  boolean: [true, "true"],
  numbers: [[7, -0, 1.5, 1e21, 1e-7, 2 ** 53, NaN, Infinity], "[7,0,1.5,1e+21,1e-7,9007199254740992,null,null]"],
  string: ['ü "<\n\u2028😀\ud800', '"ü \\"<\\n\u2028😀\\ud800"'],
  array: [[1, undefined, () => {}, []], "[1,null,null,[]]"],
  object: [{ b: 1, a: { c: null }, 2: {}, gone: undefined, [Symbol("gone")]: 1 }, '{"2":{},"b":1,"a":{"c":null}}'],
  "object without a prototype": [Object.assign(Object.create(null), { a: 1 }), '{"a":1}'],
  instance: [new Order(), '{"id":1}'],
  toJSON: [{ price: { toJSON: () => "1.50" } }, '{"price":"1.50"}'],
  Date: [new Date(Date.UTC(2027, 0, 2, 3, 4, 5)), '"2027-01-02T03:04:05.000Z"'],
  "nested Dates": [{ due: new Date(6), never: new Date(NaN) }, '{"due":"1970-01-01T00:00:00.006Z","never":null}'],
  URL: [new URL("https://shop.example/ü?a"), '"https://shop.example/%C3%BC?a"'],
  "Error with a code": [Object.assign(new Error("failed"), { code: 7 }), '{"code":7}'],
  Uint8Array: [new Uint8Array([0, 97, 98, 0]).subarray(1, 3), "ab"],
  "nested Buffer": [[Buffer.from("a")], '[{"type":"Buffer","data":[97]}]'],
  "nested Uint8Array": [[new Uint8Array([97])], '[{"0":97}]'],
  "another typed array": [new Int16Array([-1]), '{"0":-1}'],
  FormData: [
    makeForm(["b", "1"], ["$ACTION_ID_7", ""], ["a", "ü"], ["b", "2"], ["file", new Blob(["a"]), "a.txt"]),
    '[["b","1"],["a","ü"],["b","2"],["file","a.txt","ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"]]',
  ],
};

// Idem uses the bytes of a Buffer input unchanged. So the second deliver() gets a replay only if `input` encodes to
// exactly `vector`.
for (const [name, [input, vector]] of Object.entries(VECTORS)) {
  test(`${name} keeps its encoding`, async () => {
    assert.deepEqual([await deliver(name, Buffer.from(vector), "first"), await deliver(name, input, "again")], ["first", "first"]);
  });
}

test("plain data needs no replacer, which would make JSON.stringify() several times slower", async (t) => {
  const order = { lines: [{ sku: "a", net: 1.5, note: null, paid: true }] };
  const stringify = t.mock.method(JSON, "stringify");
  await deliver("plain", order, order);
  const calls = stringify.mock.calls.filter((call) => call.arguments[0] === order);
  assert.deepEqual(calls.map((call) => call.arguments.length), [1, 1]);
});

test("a getter or a proxy is read only once", async () => {
  const makeGetter = (reads = 0) => Object.defineProperty({}, "n", { enumerable: true, get: () => ++reads });
  const makeProxy = (reads = 0) => new Proxy({ n: 0 }, { get: (_, name) => (name === "n" ? ++reads : undefined) });
  for (const make of [makeGetter, makeProxy]) assert.deepEqual(await deliver(make.name, null, [make()]), [{ n: 1 }]);
  let reads = 0;
  assert.deepEqual(await deliver("index", null, Object.defineProperty([0], 0, { get: () => ++reads })), [1]);
});

test("an entity that inherits from a proxy is stored", async () => {
  const model = new Proxy({}, { has: (target, name) => name.startsWith("attr_") || name in target });
  const entity = Object.assign(Object.create(model), { id: 1 });
  assert.deepEqual([await deliver("entity", entity, entity), await deliver("entity", entity, "again")], [{ id: 1 }, { id: 1 }]);
});

test("a date is refused if the application's toJSON() would make all dates equal", async (t) => {
  t.mock.method(Date.prototype, "toJSON", function () { return this; });
  await assert.rejects(idem.once({ scope: "orders", key: "date", input: { due: new Date(1) } }, assert.fail), /cannot hold the type Date/);
});

test("what JSON cannot hold is refused at any depth among plain data", async () => {
  const cycle = { lines: [] };
  cycle.lines.push(cycle);
  const hidden = { toJSON: () => new Set([1]) };
  const called = Object.assign(() => {}, hidden);
  const values = [
    new Map([[1, 2]]), 1n, Math, hidden, called, Object.assign(new Date(0), hidden), Object.assign([], hidden),
    Object.assign(new Date(0), { toISOString: hidden.toJSON }),
    Object.assign(Object.create(Array.prototype), { lines: new Set([1]) }),
    Object.setPrototypeOf(new Error("failed"), Object.prototype),
    (function () { return arguments; })(),
  ];
  for (const depth of [0, 1, 31, 32, 33, 200]) {
    for (const value of values) {
      const input = Array.from({ length: depth }).reduce((inner, _, level) => (level % 2 ? [0, inner] : { a: 0, inner }), value);
      await assert.rejects(idem.once({ scope: "orders", key: "deep", input }, assert.fail), /idem: JSON cannot hold/);
    }
  }
  await assert.rejects(idem.once({ scope: "orders", key: "deep", input: cycle }, assert.fail), /circular/);
});

test("bytes are compared as they are, even if they are JSON", async () => {
  await deliver("bytes", Buffer.from('{"a":1}'), "first");
  assert.equal(await deliver("bytes", Buffer.from('{ "a": 1 }'), "again"), "key-reused");
});
