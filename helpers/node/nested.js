// Makes a transaction that a handler begins with Sequelize or Knex a savepoint in the handler's.
// The libraries would take another connection, and commit the work there without its response.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");

// The innermost transaction of the running handler: { db, tx, queue, manual }.
const scopes = new AsyncLocalStorage();
const prepared = new WeakSet();
const ignore = () => {};

// Has the handler ended a transaction of Sequelize or Knex?
const hasEnded = (tx) => Boolean(tx.finished || tx.isCompleted?.());

function savepoint(parent, options, work) {
  if (!parent.sequelize) return parent.transaction(work, options);
  // Sequelize would run these hooks at the end of the savepoint.
  const adopt = (child) => Object.assign(child, { afterCommit: (hook) => parent.afterCommit(hook) });
  const nested = { ...options, transaction: parent };
  return work ? parent.sequelize.transaction(nested, (child) => work(adopt(child))) : parent.sequelize.transaction(nested).then(adopt);
}

// Savepoints of one transaction take turns, because a rollback would undo the work of the others, too.
function join(scope, options, work) {
  const { db, tx } = scope;
  const within = (child) => joiningNested(db, child, () => work(child));
  const joined = scope.queue.then(() => savepoint(tx, options, work && within));
  scope.queue = joined.then(ignore, ignore);
  if (!work) { // The caller ends it, and may want another one before that.
    scope.manual = {};
    joined.then((child) => (scope.manual = child), () => (scope.manual = undefined));
  }
  return joined;
}

function prepare(db) {
  if (prepared.has(db)) return;
  prepared.add(db);
  const begin = db.transaction;
  function transaction(...args) {
    const scope = scopes.getStore();
    const options = args.find((argument) => argument && typeof argument === "object") ?? {};
    // Knex copies its methods into each transaction, hence the look at "this".
    if (scope?.db !== db || this !== db || hasEnded(scope.tx) || options.transaction !== undefined) return begin.apply(this, args);
    if (options.isolationLevel || (scope.manual && !hasEnded(scope.manual))) {
      process.emitWarning("idem: a transaction with its own isolationLevel, or beside another open one, commits apart from the "
        + "response, so a retry may repeat it");
      return begin.apply(this, args);
    }
    return join(scope, options, args.find((argument) => typeof argument === "function"));
  }
  Object.defineProperty(db, "transaction", { value: transaction, configurable: true, writable: true });
}

// While work() runs, its calls of db.transaction() join tx.
function joiningNested(db, tx, work) {
  prepare(db);
  const scope = { db, tx, queue: Promise.resolve() };
  const result = scopes.run(scope, work);
  if (!result?.then) return result; // Knex then waits for the work to call commit().
  return Promise.resolve(result).finally(() => {
    scope.db = undefined;
    return scope.queue;
  });
}

// The helper's own transaction never joins another. A pool may run a callback in the context of an earlier request.
const apart = (begin) => scopes.run(undefined, begin);

module.exports = { apart, hasEnded, joiningNested };
