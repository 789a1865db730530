// The state that all copies of this package in a process share. idem-middleware contains one such copy, for its jobs.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");

// The copies of this package in a process may have different versions. Change the number in KEY if a member of the
// shared state changes its meaning.
const KEY = Symbol.for("idem-transaction.shared.1");

/**
 * @type {{
 *   scopes: AsyncLocalStorage<any>,
 *   queryCounts: WeakMap<object, number>,
 *   prepared: WeakSet<object>,
 *   gates: WeakMap<object, import("./gate").Gate>,
 * }}
 */
module.exports = /** @type {any} */ (globalThis)[KEY] ??= {
  scopes: new AsyncLocalStorage(),
  queryCounts: new WeakMap(),
  prepared: new WeakSet(),
  gates: new WeakMap(),
};
