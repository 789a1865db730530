// Runs transactions with pg, Sequelize, Knex, and the libraries that libraries.js describes.
"use strict";
const { admissionOf } = require("./admission");
const { isObject, refuse } = require("./arguments");
const { Gate } = require("./gate");
const { guarded } = require("./guard");
const { libraryOf } = require("./libraries");
const { apart, hasEnded, joiningNested, noticingNested } = require("./nested");
const { ofDriver, ofKnex, ofSequelize } = require("./pools");
const { gates, scopes } = require("./shared");

const NO_ACTIVE_TRANSACTION = "25P01";
const IN_FAILED_TRANSACTION = "25P02";
// Returns a row if the transaction has written. A transaction gets its id only when it first changes or locks a row.
const FIND_CHANGES = "SELECT 1 WHERE pg_current_xact_id_if_assigned() IS NOT NULL";
const OTHERS = "Drizzle, Kysely, TypeORM or Prisma";
const isPool = (db) => isObject(db) && "idleCount" in db;
const ignore = () => {};
// Runs work() in an async context that is marked as inside a transaction, unless the current context already is.
// idem-middleware uses the mark to detect a job that starts inside a transaction.
const inScope = (db, work) => (scopes.getStore()?.running ? work() : noticingNested([db], work, false));

// Runs work(tx), and then conclude(tx, the result of work, isLost). Commits if both resolve, and rolls back otherwise.
// A wait for a connection fails once isTooLate() reports that the transaction can no longer commit.
async function inTransaction(db, joins, work, conclude, isTooLate = () => false) {
  const [transact, pool] = recognize(db);
  // A transaction inside another skips the queue of admission.js, where it could wait for its own caller. It takes the
  // connection that admission.js keeps free.
  if (scopes.getStore()?.running) return transact(db, joins, work, conclude);
  return admissionOf(pool).run((admit) => transact(db, joins, (tx) => admit(async () => work(tx)), conclude), isTooLate);
}

// Returns the function that runs a transaction of db, and its pool.
function recognize(db) {
  const library = libraryOf(db);
  if (library?.isPooled(db)) return [inGatedTransaction, library.poolOf(db)];
  if (db?.Sequelize) return [inManagedTransaction, ofSequelize(db)];
  if (db?.transactionProvider && !db.isTransaction) return [inManagedTransaction, ofKnex(db)];
  if (!isPool(db)) refuse("db", `a Pool of pg, or an instance of Sequelize or Knex, or one of ${OTHERS} with a pool`, db);
  return [inPlainTransaction, ofDriver(db)];
}

async function inPlainTransaction(db, _joins, work, conclude) {
  const client = await db.connect();
  let committed = false;
  // Without an error listener, a lost connection would end the process. The next query reports the loss.
  client.on("error", ignore);
  try {
    // Send BEGIN now, as a query of its own, instead of letting guarded() add it to a later query. Queries from hooks
    // and bound methods bypass guarded(), and would autocommit. Pgpool-II would read only the first statement of a
    // combined query. And PgBouncer assigns a server connection only at the first query, but admission.js assumes that
    // a transaction has one when its work starts.
    await client.query("BEGIN");
    const commit = await guarded(client, () => false, async (isLost) => conclude(client, await inScope(db, () => work(client)), isLost));
    await client.query(commit);
    committed = true;
  } finally {
    // Without a commit, close the connection, which rolls back. After a plain ROLLBACK, the remaining queries of a
    // failed Promise.all() would run in autocommit mode.
    client.release(!committed);
    client.off("error", ignore);
  }
}

async function inManagedTransaction(db, joins, work, conclude) {
  async function workAndCommit(tx) {
    const client = tx.sequelize ? tx.connection : await tx.client.acquireConnection();
    const commit = await guarded(client, () => hasEnded(tx),
      async (isLost) => conclude(tx, await joiningNested(db, tx, () => work(tx), joins), isLost));
    const sql = `${commit} AND CHAIN`; // AND CHAIN leaves an empty transaction for Sequelize or Knex to end.
    await (tx.sequelize ? db.query(sql, { transaction: tx }) : tx.raw(sql));
  }
  let committed;
  const within = (tx) => (committed = workAndCommit(tx));
  // Pass { transaction: null }, so that our transaction does not become a savepoint of another. apart() is not enough,
  // because an older copy of this package may also wrap db.transaction(), and ignores it.
  const separate = { transaction: null };
  await apart(() => (db.Sequelize ? db.transaction(separate, within) : db.transaction(within, separate)));
  // Check that the commit has happened, because Knex's transaction() also resolves if the handler rolls back.
  await committed;
}

async function inGatedTransaction(db, joins, work, conclude) {
  const library = libraryOf(db);
  const gate = new Gate();
  async function workAndConclude(tx) {
    gates.set(tx, gate);
    await conclude(tx, await noticingNested(library.starters(db), () => work(tx), joins), async () => gate.closed);
  }
  const within = (tx) => gate.run(() => workAndConclude(tx), (sql) => library.query(tx, sql, []));
  await apart(() => library.transact(db, gate, within)).finally(() => gate.end());
}

// Asks the server whether tx is open. Libraries do not notice a COMMIT in raw SQL, and Drizzle does not even notice its
// own COMMIT.
async function isOpen(tx) {
  try {
    await query(tx, "SAVEPOINT idem", []);
    await query(tx, "RELEASE idem", []);
    return true;
  } catch (error) {
    // Search the message too. Prisma has its own error codes, and puts PostgreSQL's code into the message.
    if (`${error.sqlState ?? error.code} ${error.message}`.includes(NO_ACTIVE_TRANSACTION)) return false;
    throw error;
  }
}

async function isTransaction(tx) {
  const library = libraryOf(tx);
  if (library) return Boolean(library.isTransaction(tx)) && (gates.has(tx) || isOpen(tx));
  if (tx?.isTransaction || (tx?.sequelize && tx.commit)) return true;
  if (tx?.transaction || isPool(tx)) return false;
  if (typeof tx?.query !== "function") refuse("tx", `a client of pg, or a transaction of Sequelize or Knex, or of ${OTHERS}`, tx);
  try {
    await tx.query("SAVEPOINT idem; RELEASE idem");
    return true;
  } catch (error) {
    if (error.code === NO_ACTIVE_TRANSACTION) return false;
    throw error;
  }
}

async function query(tx, sql, values) {
  const library = libraryOf(tx);
  if (library) {
    const send = () => library.query(tx, sql, values);
    return gates.get(tx)?.pass(sql, send) ?? send();
  }
  // The claim is a secret, so Sequelize must not log it.
  if (tx.sequelize) return tx.sequelize.query(sql, { bind: values, transaction: tx, logging: false });
  return tx.isTransaction ? tx.raw(sql.replace(/\$\d/g, "?"), values) : tx.query(sql, values);
}

// Runs a test query to find out whether an earlier statement has failed, after which PostgreSQL can only roll back.
async function hasFailed(tx) {
  try {
    await query(tx, "SELECT 1", []);
    return false;
  } catch (error) {
    const { code } = error.original ?? error.cause ?? error;
    if (`${error.sqlState ?? code} ${error.message}`.includes(IN_FAILED_TRANSACTION)) return true;
    throw error;
  }
}

async function hasWritten(tx) {
  if (hasEnded(tx) || await hasFailed(tx)) return false;
  const result = await query(tx, FIND_CHANGES, []);
  if (typeof result === "number") return result > 0; // Prisma only counts the rows.
  const rows = tx.sequelize ? result[0] : (result.rows ?? result);
  return rows.length > 0;
}

module.exports = { hasFailed, hasWritten, inTransaction, isTransaction, query };
