// Work commits together with its record, or not at all.
"use strict";
const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const { createIdem } = require("..");
const { exactlyOnce, finish } = require("../transaction");
const { endingOf } = require("../transaction/statements");
const { Pool, withDrizzle } = require("./mock-pool");
require("./warnings");

const LIBRARIES = { pg: (pool) => pool, Drizzle: withDrizzle };
const JOB = { scope: "seats", key: 1 };
const CLAIM = { "Idempotency-Claim": "claim" };
const ignore = () => {};
const withRules = (rules, claim = "claim") => ({ "Idempotency-Rollback": `${createHash("sha256").update(claim).digest("hex")},${rules}` });

function create(t) {
  const idem = createIdem({ store: "memory:", ttl: "1d", silence: ["memory-store", "in-doubt"] });
  t.after(() => idem.close());
  return idem;
}

/** Sends a request to a handler that books a seat, and then calls answer(res, tx). */
async function post(library, answer, headers, options) {
  const pool = new Pool();
  const handle = exactlyOnce(library(pool), (_req, res, tx) => tx.query("INSERT seat").then(() => answer(res, tx)), options);
  const server = http.createServer((req, res) => handle(req, res, (error) => res.end(error.message))).listen(0, "127.0.0.1");
  await once(server.unref(), "listening");
  const request = http.request(`http://127.0.0.1:${server.address().port}`, { method: "POST", agent: false, headers: { ...CLAIM, ...headers } });
  const [response] = await once(request.end(), "response");
  const text = `${response.statusCode} ${(await response.toArray()).join("")}`;
  server.close();
  assert.equal(pool.busy, 0);
  return { text, headers: response.headers, rows: pool.rows };
}

const MISTAKES = {
  throws: [() => Promise.reject(new Error("sold out")), /sold out/],
  commits: [(tx) => tx.query("COMMIT"), /must not commit/],
  "hides its commit and goes on": [(tx) => tx.query("SELECT 1; COMMIT").catch(() => tx.query("INSERT meal")).catch(ignore), /must not commit/],
  "rolls back": [(tx) => tx.query("ROLLBACK"), /rolled back|has ended/],
  "hides a failed query": [(tx) => tx.query("FAIL").catch(ignore), /aborted/],
  "does not await a failing query": [(tx) => void tx.query("FAIL").catch(ignore), /aborted/],
  "writes after a rollback, and throws": [(tx) => tx.query("ROLLBACK").then(() => tx.query("INSERT meal")).then(() => tx.query("FAIL")), /duplicate|has ended/],
};

for (const [name, library] of Object.entries(LIBRARIES)) {
  for (const [mistake, [act, message]] of Object.entries(MISTAKES)) {
    test(`${name}: a job that ${mistake} commits nothing, and then runs once`, async (t) => {
      const [idem, pool] = [create(t), new Pool()];
      const book = (end) => idem.once({ ...JOB, transaction: library(pool) }, (_run, tx) => tx.query("INSERT seat").then(() => end(tx)));
      await assert.rejects(book(act), message);
      assert.deepEqual([await book(() => 1), await book(() => 2), pool.rows, pool.busy], [1, 1, ["seat"], 0]);
    });

    test(`${name}: a handler that ${mistake} commits nothing, and sends no success`, async () => {
      const { text, headers, rows } = await post(library, (res, tx) => res.writeHead(201, { "Set-Cookie": "seat=1" }).end() && act(tx));
      assert.match(text, message);
      assert.deepEqual([text.slice(0, 3), headers["set-cookie"], rows], ["500", undefined, []]);
    });
  }

  test(`${name}: the whole response commits with the work`, async () => {
    const answer = (res) => res.writeHead(201, { link: ["a", "b"] }).write("bo", () => res.end("6f6b6564", "hex"));
    const { text, rows } = await post(library, answer, {}, { schema: "keys" });
    assert.deepEqual([text, rows], ["201 booked", ["seat", 'keys claim 201 [["link","a"],["link","b"]] booked']]);
  });

  test(`${name}: a handler can refuse after a failed query`, async () => {
    const { text, rows } = await post(library, (res, tx) => tx.query("FAIL").catch(() => res.writeHead(400).end("taken")));
    assert.deepEqual([text, rows], ["400 taken", []]);
  });

  test(`${name}: work that outlives its failed job commits nothing`, async (t) => {
    const pool = new Pool();
    let kept;
    await assert.rejects(create(t).once({ ...JOB, transaction: library(pool) }, (_run, tx) => (kept = tx).query("FAIL")));
    await assert.rejects(kept.query("INSERT seat"));
    assert.deepEqual(pool.rows, []);
  });
}

// Each row has the route's rules, the response's status, headers and body, and whether the work commits.
const OUTCOMES = [
  ["", 499, {}, "", true],
  ["", 500, {}, "", false],
  ["", 200, { "Idempotency-Outcome": "Not-Executed" }, "", false],
  ["refused status:401:403", 400, {}, "", true],
  ["refused status:401:403", 401, {}, "", false],
  ["refused status:401:403", 403, {}, "", false],
  ["refused status:401:403", 404, {}, "", true],
  ["refused status:401:403", 403, { "Idempotency-Outcome": "executed" }, "", true],
  ["executed status:403:403,refused status:401:403", 403, {}, "", true],
  ["executed newer:1,refused status:401:403", 403, {}, "", true],
  ["refused status:200:200 text:no%20way", 200, {}, "no way\n", false],
  ["refused status:200:200 text:no%20way", 200, {}, "yes", true],
  ["refused equals:7:error:code", 200, {}, '{"error":{"code":7}}', false],
  ["refused equals:7:error:code", 200, {}, '{"error":{"code":8}}', true],
  ["refused present:error", 200, {}, '{"error":0}', false],
  ["refused present:error", 200, {}, '{"error":null}', true],
  ["refused absent:data", 200, {}, "{}", false],
  ["refused absent:data", 200, {}, "no JSON", true],
  ["refused login::login:", 302, { Location: "/login" }, "", true], // as after a sign-up
];

test("the status, the handler's word and the route's rules decide whether work commits", async () => {
  for (const row of OUTCOMES) {
    const [rules, status, headers, body, commits] = row;
    const { text, rows } = await post(LIBRARIES.pg, (res) => res.writeHead(status, headers).end(body), withRules(rules));
    assert.deepEqual([text, rows.length], [`${status} ${body}`, commits ? 2 : 0], JSON.stringify(row));
  }
});

test("a redirect to the login is a refusal if nothing was written", async () => {
  const redirect = (res, tx) => tx.query("ROLLBACK").then(() => res.writeHead(302, { Location: "/login/?next=1" }).end());
  const { headers, rows } = await post(LIBRARIES.pg, redirect, withRules("refused login::login:next"));
  assert.deepEqual([headers["idempotency-outcome"], rows], ["refused", []]);
});

test("a client's own rules get no success for work that is rolled back", async () => {
  const rules = withRules("refused status:200:200", "forged");
  assert.equal((await post(LIBRARIES.pg, (res) => res.end(), rules)).rows.length, 2);
  assert.equal((await post(LIBRARIES.pg, (res) => res.end(), { ...rules, "Idempotency-Claim": "forged" })).text, "500 the claim is forged");
});

test("a response that cannot be recorded commits nothing", async () => {
  for (const answer of [(res) => res.flushHeaders().end(), (res) => res.end("a").end("b"), (res) => res.end({})]) {
    const { text, rows } = await post(LIBRARIES.pg, answer);
    assert.deepEqual([text.slice(0, 9), rows], ["500 idem:", []]);
  }
});

for (const [kind, wrap] of Object.entries({ Buffer: (bytes) => Buffer.from(bytes.buffer), ArrayBuffer: (bytes) => bytes.buffer }))
  test(`finish() records the ${kind} as it was at the call`, async () => {
    const pool = new Pool();
    const tx = await pool.connect();
    const bytes = new TextEncoder().encode("alice");
    await tx.query("BEGIN");
    const finishing = finish(tx, { headers: CLAIM }, { status: 201, body: wrap(bytes) });
    bytes.set(Buffer.from("bobby"));
    await finishing;
    await tx.query("COMMIT");
    assert.deepEqual(pool.rows, ["idem claim 201 [] alice"]);
  });

test("finish() records only within a transaction", async () => {
  const pool = new Pool();
  const client = await pool.connect();
  const record = (tx, options) => finish(tx, { headers: CLAIM }, { status: 201, body: "booked" }, options);
  for (const tx of [pool, client, withDrizzle(pool)]) await assert.rejects(record(tx), /autocommit/);
  await client.query("BEGIN");
  await assert.rejects(record(client, { schema: 'a"b' }), /not a schema name/);
  await record(client);
  await client.query("COMMIT");
  assert.deepEqual(pool.rows, ["idem claim 201 [] booked"]);
});

test("a job's transaction encodes its result once, and each caller gets a copy of that", async (t) => {
  let encodings = 0;
  const codec = { encode: (seat) => ({ ...seat, encodings: ++encodings }), decode: (stored) => stored };
  const [idem, job] = [create(t), { ...JOB, transaction: new Pool(), codec }];
  const book = () => idem.once(job, () => ({ at: new Date(0) }));
  const expected = { at: new Date(0).toJSON(), encodings: 1 };
  assert.deepEqual([await book(), await book(), encodings], [expected, expected, 1]);
});

test("a job cannot begin a transaction that would commit apart", async (t) => {
  const db = withDrizzle(new Pool());
  await assert.rejects(create(t).once({ ...JOB, transaction: db }, () => db.transaction(ignore)), /commits apart/);
  await db.transaction(ignore);
});

test("a job within a transaction does not queue behind it, and is warned of if it has none", { timeout: 60_000 }, async (t) => {
  const [idem, transaction, codes] = [create(t), Object.assign(new Pool(), { options: { max: 2 } }), []];
  subscribe("idem:warning", ({ code }) => code.includes("transaction") && codes.push(code));
  await idem.once({ ...JOB, transaction }, async () => {
    await idem.once({ ...JOB, key: 2, transaction }, ignore);
    await idem.once({ ...JOB, key: 3 }, ignore);
  });
  assert.deepEqual(codes, ["job-in-transaction"]);
});

test("only a statement ends a transaction, and no word in a string or a comment", () => {
  for (const sql of ["end", "/* a */ COMMIT", "-- a\ncommit", "PREPARE TRANSACTION 'a'", "ROLLBACK; SELECT 1"]) assert.equal(endingOf(sql), "commit", sql);
  for (const sql of ["abort", "SELECT 1; ROLLBACK;"]) assert.equal(endingOf(sql), "rollback", sql);
  for (const sql of ["ROLLBACK WORK TO a", "SELECT '; COMMIT'", "SELECT E'\\'; END'", "DO $a$ BEGIN; END $a$", "/* /* */ ; COMMIT */", "PREPARE a AS SELECT 1"])
    assert.equal(endingOf(sql), undefined, sql);
});

test("Prisma gets a body without the memory around it, which its WebAssembly client would store", async () => {
  const stored = [];
  const tx = { $executeRawUnsafe: async (_sql, ...values) => stored.push(...values.filter(Buffer.isBuffer)) };
  await finish(tx, { headers: { "idempotency-claim": "claim" } }, { status: 201, body: Buffer.from("secret paid").subarray(7) });
  assert.deepEqual(stored.map((body) => Buffer.from(body.buffer).toString()), ["paid"]);
});
