// Prisma 8, which shares no member with Prisma 7.
//
// Its middleware is fixed when the client is made, so only the raw SQL of execute() passes the gate. The models cannot
// end a transaction, and Prisma itself refuses their statements once it has ended.
"use strict";
const { PROBE } = require("./pools");
const { endingOf } = require("./statements");

// After a failed statement, COMMIT alone would roll back and report no error. Both are one text, so that no statement of
// a model can come between them. It leaves an empty transaction for Prisma to end.
const CHECK_AND_COMMIT = "SELECT 1; COMMIT AND CHAIN";

/**
 * The plans of query(), whose caller passes the gate.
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

/** @type {(tx: any, gate: import("./gate").Gate) => unknown} Changes a transaction and its savepoints, and returns it. */
function putBehindGate(tx, gate) {
  const { execute, transaction } = tx;
  tx.execute = async (/** @type {any} */ plan, /** @type {unknown[]} */ ...rest) => {
    const send = () => execute.call(tx, plan, ...rest);
    if (plan?.ast?.kind !== "raw-query" || ownPlans.has(plan)) return send();
    const { sql } = tx.toSql(plan);
    // A ROLLBACK only closes the gate, and Prisma rolls back later. The models would write in autocommit mode meanwhile.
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
