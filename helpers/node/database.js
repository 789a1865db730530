// Transactions of pg, Sequelize and Knex.
"use strict";

const NO_ACTIVE_TRANSACTION = "25P01";
const isPool = (db) => "idleCount" in db;
const ignore = () => {};

// After a failed query that nobody awaited, COMMIT alone would roll back and report no error.
const COMMIT = "SELECT 1; COMMIT";

// Commits if work(tx) resolves, and rolls back if it rejects.
async function inTransaction(db, work) {
  if (typeof db.transaction === "function" && !db.isTransaction) return inManagedTransaction(db, work);
  if (!isPool(db)) throw new TypeError("idem: pass a Pool of pg, or an instance of Sequelize or Knex");
  const client = await db.connect();
  let committed = false;
  // Without a listener, a lost connection ends the process. The next query reports it.
  client.on("error", ignore);
  try {
    await client.query("BEGIN");
    await work(client);
    await client.query(COMMIT);
    committed = true;
  } finally {
    // Closing rolls back. After ROLLBACK, what still runs of a failed Promise.all() would work in autocommit mode.
    client.release(!committed);
    client.off("error", ignore);
  }
}

async function inManagedTransaction(db, work) {
  async function workAndCommit(tx) {
    await work(tx);
    const sql = `${COMMIT} AND CHAIN`; // It leaves an empty transaction for the library to end.
    await (tx.sequelize ? db.query(sql, { transaction: tx }) : tx.raw(sql));
  }
  let committed;
  await db.transaction((tx) => (committed = workAndCommit(tx)));
  await committed; // Knex also resolves when the handler rolls back.
}

async function isTransaction(tx) {
  if (tx.sequelize || tx.isTransaction) return true;
  if (tx.transaction || isPool(tx)) return false;
  try {
    await tx.query("SAVEPOINT idem; RELEASE idem");
    return true;
  } catch (error) {
    if (error.code === NO_ACTIVE_TRANSACTION) return false;
    throw error;
  }
}

async function queryRow(tx, sql, values) {
  // The claim is a secret, so Sequelize must not log it.
  if (tx.sequelize) return tx.sequelize.query(sql, { bind: values, transaction: tx, plain: true, logging: false });
  const result = await (tx.isTransaction ? tx.raw(sql.replace(/\$\d/g, "?"), values) : tx.query(sql, values));
  return result.rows[0];
}

module.exports = { inTransaction, isTransaction, queryRow };
