// Makes a transaction that a handler begins with Sequelize or Knex a savepoint in the handler's.
// The libraries would take another connection, and commit the work there without its response.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");

const handlers = new AsyncLocalStorage();
const prepared = new WeakSet();

function savepoint(parent, options, work) {
  if (!parent.sequelize) return parent.transaction(work, options);
  // Sequelize would run these hooks at the end of the savepoint.
  const adopt = (child) => Object.assign(child, { afterCommit: (hook) => parent.afterCommit(hook) });
  const nested = { ...options, transaction: parent };
  return work ? parent.sequelize.transaction(nested, (child) => work(adopt(child))) : parent.sequelize.transaction(nested).then(adopt);
}

function prepare(db) {
  if (prepared.has(db)) return;
  prepared.add(db);
  const begin = db.transaction;
  function transaction(...args) {
    const handler = handlers.getStore();
    const options = args.find((argument) => argument && typeof argument === "object") ?? {};
    // Knex copies its methods into each transaction, hence the look at "this".
    if (handler?.db !== db || this !== db || !handler.tx || options.transaction !== undefined) return begin.apply(this, args);
    if (options.isolationLevel) {
      process.emitWarning("idem: a transaction with its own isolationLevel commits apart from the response, so a retry may repeat it");
      return begin.apply(this, args);
    }
    return savepoint(handler.tx, options, args.find((argument) => typeof argument === "function"));
  }
  Object.defineProperty(db, "transaction", { value: transaction, configurable: true, writable: true });
}

// While work() runs, its calls of db.transaction() join tx.
async function joiningNested(db, tx, work) {
  prepare(db);
  const handler = { db, tx };
  try {
    await handlers.run(handler, work);
  } finally {
    handler.tx = undefined;
  }
}

// The helper's own transaction never joins another. A pool may run a callback in the context of an earlier request.
const apart = (begin) => handlers.run(undefined, begin);

module.exports = { apart, joiningNested };
