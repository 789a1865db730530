// With the option "guard", a transaction that a handler begins with Sequelize or Knex becomes a savepoint of the
// handler's own transaction. Otherwise these libraries would take another connection, and commit the work there without
// the response.
"use strict";

// scopes holds the innermost transaction of the running handler: { db, tx, joins, parent, queue, manual, running, failure }.
const { gates, prepared, queryCounts, scopes } = require("./shared");
const LEVELS = ["read uncommitted", "read committed", "repeatable read", "serializable"];
const ignore = () => {};
let warned = false;

// Has the handler already committed or rolled back tx?
const hasEnded = (tx) => gates.get(tx)?.closed ?? Boolean(tx.finished || tx.isCompleted?.());

// Has the handler left work for Sequelize's afterCommit(), such as the mail of a password reset?
const awaitsCommit = (tx) => Boolean(tx.sequelize) && !hasEnded(tx) && tx._afterCommitHooks?.length > 0;

const countQuery = (tx) => void queryCounts.set(tx, (queryCounts.get(tx) ?? 0) + 1);
const queriesOf = (scope) => (scope ? (queryCounts.get(scope.tx) ?? 0) + queriesOf(scope.parent) : 0);

// Raises the isolation level of tx if necessary, because a savepoint has no level of its own. The level can be raised
// only before the transaction's first query.
async function requireLevel(tx, level) {
  const run = async (sql) =>
    tx.sequelize ? tx.sequelize.query(sql, { transaction: tx, plain: true, raw: true }) : (await tx.raw(sql)).rows[0];
  const wanted = LEVELS.indexOf(String(level).toLowerCase());
  if (wanted < 0) throw new TypeError(`idem: isolationLevel must be one of: ${LEVELS.join(", ")}`);
  const shown = await run("SHOW transaction_isolation");
  if (wanted <= LEVELS.indexOf(shown.transaction_isolation)) return;
  await run(`SET TRANSACTION ISOLATION LEVEL ${LEVELS[wanted]}`).catch((cause) => {
    const remedy = `begin the handler with SET TRANSACTION ISOLATION LEVEL ${level}`;
    throw new Error(`idem: a nested transaction is part of the handler's, and cannot raise its isolation level: ${remedy}`, { cause });
  });
}

async function savepoint(scope, { isolationLevel, ...options }, work) {
  const { db, tx } = scope;
  if (isolationLevel) await requireLevel(tx, isolationLevel);
  const queriesBefore = queriesOf(scope);
  function noticeLoss() {
    if (queriesOf(scope) === queriesBefore) return;
    for (let outer = scope; outer; outer = outer.parent) {
      outer.failure = "a nested transaction was rolled back, and with it the queries that the outer one ran meanwhile: "
        + "await the nested transaction before you use the outer one";
    }
  }
  function adopt(child) {
    const { rollback } = child;
    child.rollback = (...args) => {
      noticeLoss();
      return rollback.apply(child, args).finally(noticeLoss);
    };
    if (!tx.sequelize) return child;
    // Move afterCommit hooks to the outer transaction, because Sequelize would run them when the savepoint ends. Also
    // release the savepoint, which Sequelize never does. Otherwise READ ONLY would stay in effect.
    const { commit } = child;
    child.afterCommit = (hook) => tx.afterCommit(hook);
    child.commit = async () => {
      if (!child.finished) await db.query(`RELEASE SAVEPOINT "${child.name}"`, { transaction: tx, idemSavepoint: true });
      return commit.call(child);
    };
    return child;
  }
  const begin = (within) =>
    tx.sequelize ? db.transaction({ ...options, transaction: tx, idemSavepoint: true }, within) : tx.transaction(within, options);
  return work ? begin((child) => joiningNested(db, adopt(child), () => work(child), true, scope)) : adopt(await begin());
}

// Runs the savepoints of one transaction one after another, because rolling one back would also undo the work of the
// others.
function join(scope, options, work) {
  const joined = scope.queue.then(() => savepoint(scope, options, work));
  scope.queue = joined.then(ignore, ignore);
  // Without a callback, the caller commits or rolls back the savepoint itself. Remember it, so that hasOpenSavepoint()
  // can tell whether it is still open when another transaction begins.
  if (!work) {
    scope.manual = {};
    joined.then((child) => (scope.manual = child), () => (scope.manual = undefined));
  }
  return joined;
}

const hasOpenSavepoint = (scope) => Boolean(scope.manual) && !hasEnded(scope.manual);

function prepare(db) {
  if (prepared.has(db)) return;
  prepared.add(db);
  // Count each transaction's queries, except our own SAVEPOINT and ROLLBACK TO. Sequelize runs those two in the outer
  // transaction, but passes them the inner transaction's options, which include idemSavepoint.
  if (db.Sequelize) db.addHook("beforeQuery", ({ transaction, idemSavepoint }) => transaction && !idemSavepoint && countQuery(transaction));
  const begin = db.transaction;
  function transaction(...args) {
    const scope = scopes.getStore();
    const options = args.find((argument) => argument && typeof argument === "object") ?? {};
    // Check "this" too, because Knex copies its methods into each transaction.
    if (!scope?.running || scope.db !== db || this !== db || hasEnded(scope.tx) || options.transaction !== undefined
        || options.readOnly) {
      return begin.apply(this, args);
    }
    if (!scope.joins) {
      if (!warned) process.emitWarning("idem: a nested transaction commits apart from the response, so a retry may repeat it: "
        + "pass { guard: true } to exactlyOnce(), or { transaction: null } to that transaction");
      warned = true;
      return begin.apply(this, args);
    }
    if (hasOpenSavepoint(scope)) {
      process.emitWarning("idem: a transaction that begins while another nested one is open commits apart from the response, "
        + "so a retry may repeat it: commit or roll back the open one first");
      return begin.apply(this, args);
    }
    return join(scope, options, args.find((argument) => typeof argument === "function"));
  }
  Object.defineProperty(db, "transaction", { value: transaction, configurable: true, writable: true });
}

// Runs work(). If "joins" is true, each db.transaction() call in work() becomes a savepoint of tx, and is awaited
// before the result resolves. If "joins" is false, such a call causes a warning. See prepare() for the calls that are
// exempt.
function joiningNested(db, tx, work, joins, parent) {
  prepare(db);
  if (!tx.sequelize) {
    const { query } = tx.client;
    tx.client.query = (...args) => countQuery(tx) ?? query.apply(tx.client, args);
  }
  const scope = { db, tx, joins, parent, queue: Promise.resolve(), running: true };
  const result = scopes.run(scope, work);
  if (!result?.then) return result; // If the work returns no promise, Knex waits for it to call commit().
  return Promise.resolve(result).finally(() => {
    scope.running = false;
    return scope.queue;
  }).then((value) => {
    if (scope.failure) throw new Error(`idem: ${scope.failure}`);
    if (hasOpenSavepoint(scope)) throw new Error("idem: a nested transaction is still open: end it before the handler ends");
    return value;
  });
}

// Runs work(), and watches for calls of the given methods of db, which begin another transaction. Such a call throws if
// the parameter "refuses" is true, and otherwise causes a warning.
async function noticingNested([db, ...methods], work, refuses) {
  for (const method of prepared.has(db) ? [] : methods) {
    const begin = db[method];
    function transaction(...args) {
      const scope = scopes.getStore();
      if (scope?.running && scope.db === this) {
        const message = "idem: a nested transaction commits apart from the response, so a retry may repeat it: use the handler's transaction";
        if (scope.refuses) throw new Error(message);
        if (!warned) process.emitWarning(message);
        warned = true;
      }
      return begin.apply(this, args);
    }
    if (begin) Object.defineProperty(db, method, { value: transaction, configurable: true, writable: true });
  }
  prepared.add(db);
  const scope = { db, refuses, running: true };
  return scopes.run(scope, async () => work()).finally(() => (scope.running = false));
}

// Calls begin() outside any handler's async context, so that this package's own transaction never becomes a savepoint
// of another. Without this, a pool's callback could run begin() in the context of an earlier request.
const apart = (begin) => scopes.run(undefined, begin);

module.exports = { apart, awaitsCommit, hasEnded, joiningNested, noticingNested };
