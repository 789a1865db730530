// Counts the round trips of one INSERT in a transaction of LIBRARY, those of the store included.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const net = require("node:net");
const { pipeline } = require("node:stream");
const { test } = require("node:test");
const express = require("express");
const { createIdem } = require("idem-middleware");
const { exactlyOnce } = require("idem-transaction");
const databases = require("./databases");

const { DATABASE, LIBRARY } = process.env;
// bench/README.md has the reasons.
const TRIPS = { knex: 8, sequelize: 8, pg: 7, postgresjs: 7, prisma8: 7 }[LIBRARY] ?? 6;

/** Opens the store and the library behind a proxy, which passes what they send through change(). */
async function open(t, change = (bytes) => bytes) {
  const { hostname, port } = new URL(DATABASE);
  const shop = { trips: 0 };
  const proxy = net.createServer({ noDelay: true }, (client) => {
    const server = net.connect({ host: hostname, port, noDelay: true });
    // A trip ends with ReadyForQuery, or with the description of a statement that was not executed yet.
    server.on("data", (bytes) => (shop.trips += Number(bytes.includes("Z\0\0\0\x05") || bytes.includes("1\0\0\0\x04t"))));
    pipeline(client, (source) => source.map(change), server, client, () => {});
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const url = DATABASE.replace(`:${port}/`, `:${proxy.address().port}/`);
  const idem = createIdem({ store: `${url.split("?")[0]}?timeout=30s`, ttl: "1d", scope: () => ({ verified: "alice" }) });
  const { db, query, close } = await databases[LIBRARY](url);
  t.after(() => Promise.all([idem.close(), close(), proxy.close()]));
  const table = `orders_${randomUUID().slice(0, 8)}`;
  await query(db, `CREATE TABLE ${table} (id integer)`);
  const insert = async (tx) => void (await query(tx, `INSERT INTO ${table} VALUES (1)`));
  const runJob = (work = insert) => idem.once({ scope: "orders", key: randomUUID(), transaction: db }, (_run, tx) => work(tx));
  return Object.assign(shop, { idem, db, insert, runJob, listRows: () => query(db, `SELECT id FROM ${table}`) });
}

/** Returns the least count of several runs, because logins and the store's periodic work count too. */
async function countTrips(shop, run) {
  let least = Infinity;
  for (let i = 0; i < 16; i++) {
    shop.trips = 0;
    await run();
    least = Math.min(least, shop.trips);
  }
  return least;
}

test("trips of a job and of a route", async (t) => {
  const shop = await open(t);
  const handler = exactlyOnce(shop.db, async (_req, res, tx) => res.status(201).end(await shop.insert(tx)), { guard: true });
  const server = express().post("/", shop.idem.guard({ transaction: true }), handler).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const post = () => fetch(`http://127.0.0.1:${server.address().port}`, { method: "POST", headers: { "Idempotency-Key": randomUUID() } });
  assert.deepEqual([await countTrips(shop, shop.runJob), await countTrips(shop, post)], [TRIPS, TRIPS + 1]);
  assert.equal((await shop.listRows()).length, 32);
});

for (const [when, failing] of [["at first", 1], ["after a rollback", 2]]) {
  test(`BEGIN fails ${when}, and the query behind it commits nothing`, async (t) => {
    let count = 0;
    const spoil = (begin) => (++count === failing ? "WRONG\0" : begin);
    const shop = await open(t, (bytes) => Buffer.from(bytes.toString("latin1").replace("BEGIN\0", spoil), "latin1"));
    await assert.rejects(shop.runJob((tx) => tx.query("ROLLBACK").then(() => shop.insert(tx))));
    assert.deepEqual([count, await shop.listRows()], [failing, []]);
  });
}
