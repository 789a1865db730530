// The state that all copies of this package in a process share. idem-middleware has a copy, for its jobs.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");

// Copies may have different versions: change the number if the meaning of a member changes.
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
