// Supports Prisma 8, whose client has no member in common with that of Prisma 7.
//
// Prisma 8's middleware cannot change after the client is created, so only raw SQL sent with execute() goes through
// gate.js. That is enough: Prisma's models cannot end a transaction, and Prisma refuses their queries after the
// transaction has ended.
"use strict";
const { PROBE } = require("./pools");
const { endingOf } = require("./statements");

// SELECT 1 fails if an earlier statement has failed, whereas COMMIT alone would silently roll back. Both statements are
// sent as one query, so that no other query of the application can come between them. AND CHAIN leaves an empty
// transaction for Prisma to end.
const CHECK_AND_COMMIT = "SELECT 1; COMMIT AND CHAIN";

/**
 * The query plans that query() has built. They skip gate.pass() in tx.execute(), because the callers of query() already
 * call gate.pass() where needed.
 * @type {WeakSet<object>}
 */
const ownPlans = new WeakSet();

/**
 * Returns the number of rows. The statement must use each value once, and in their order.
 * @type {(tx: any, sql: string, values: unknown[]) => Promise<number>}
 */
async function query(tx, sql, values) {
  const texts = sql.split(/\$\d+/);
  const statement = tx.raw.sql(Object.assign(texts, { raw: texts }), ...values);
  const plan = statement.affectedCount().build();
  ownPlans.add(plan);
  return (await tx.execute(plan)).affectedRows;
}

/**
 * Sends the raw SQL of tx and of its savepoints through gate.pass(), which can refuse it. Returns tx.
 * @type {(tx: any, gate: import("./gate").Gate) => unknown}
 */
function putBehindGate(tx, gate) {
  const { execute, transaction } = tx;
  tx.execute = async (/** @type {any} */ plan, /** @type {unknown[]} */ ...rest) => {
    const send = () => execute.call(tx, plan, ...rest);
    if (plan?.ast?.kind !== "raw-query" || ownPlans.has(plan)) return send();
    const { sql } = tx.toSql(plan);
    // Only pretend to send a ROLLBACK, because after a real one Prisma's models would write in autocommit mode.
    // gate.pass() then refuses all further raw SQL, and Prisma rolls back at the end.
    return gate.pass(sql, endingOf(sql) ? async () => ({ affectedRows: 0 }) : send);
  };
  tx.transaction = (/** @type {(inner: unknown) => unknown} */ work, /** @type {unknown[]} */ ...rest) =>
    transaction.call(tx, (/** @type {unknown} */ inner) => work(putBehindGate(inner, gate)), ...rest);
  return tx;
}

/** @type {import("./libraries").Library} */
const prisma8 = {
  owns: (object) => object.orm && object.raw?.sql,
  isTransaction: (object) => !object.close,
  isPooled: (object) => object.close,
  poolOf: (db) => ({ owner: db, probe: () => query(db, PROBE, []) }),
  starters: (db) => [db, "transaction"],
  query,
  transact: (db, gate, work) =>
    db.transaction(async (/** @type {unknown} */ tx) => {
      await work(putBehindGate(tx, gate));
      await gate.prepareCommit();
      await query(tx, CHECK_AND_COMMIT, []);
    }),
};

module.exports = { prisma8 };
