// Replaces shared.js in this package's copy of the helper idem-transaction.
//
// All copies of that helper share their state in a global. The standalone helper has no close(), so it never removes
// the global. This copy looks the state up at each use, so it can remove the global if no other copy uses it.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const { undoAtLastClose } = require("../base/lifetime");

// This symbol and these members must match helpers/node/shared.js, because all copies of idem-transaction in a process
// share the same state.
const KEY = Symbol.for("idem-transaction.shared.1");
const members = {
  scopes: new AsyncLocalStorage(),
  queryCounts: new WeakMap(),
  prepared: new WeakSet(),
  gates: new WeakMap(),
};
/** @typedef {typeof members & { members: typeof members, users: Set<unknown> }} State */
/** @type {State} */
const ownState = {
  ...members,
  members,
  users: new Set(),
  /**
   * Only the standalone idem-transaction calls this getter, when it is loaded. That package then stays in "users" for
   * ever.
   */
  get scopes() {
    this.users.add("idem-transaction");
    return members.scopes;
  },
};

/** @param {State} state */
function leaveState(state) {
  state.users.delete(module);
  if (state.users.size > 0) return;
  state.members.scopes.disable();
  Reflect.deleteProperty(globalThis, KEY);
}

/**
 * Registers this copy as a user of the shared state. Call it before each transaction. If the standalone
 * idem-transaction has created the state, the state has no "users" and is never removed.
 */
function joinState() {
  if (!(KEY in globalThis)) Reflect.set(globalThis, KEY, ownState);
  const state = Reflect.get(globalThis, KEY);
  if (!state.users || state.users.has(module)) return;
  state.users.add(module);
  undoAtLastClose(state, leaveState);
}

/**
 * Returns a proxy that forwards method calls to the named member of the current state.
 * @param {string} name
 */
function forwardMember(name) {
  /** @type {(target: object, method: string) => Function} */
  function get(_target, method) {
    const state = Reflect.get(globalThis, KEY) ?? ownState;
    const member = (state.members ?? state)[name];
    return member[method].bind(member);
  }
  return new Proxy({}, { get });
}

const shared = Object.fromEntries(Object.keys(members).map((name) => [name, forwardMember(name)]));

/** Tells whether the caller is the work of exactlyOnce(), or of a job with a transaction. */
const isInTransaction = () => Boolean(/** @type {typeof members.scopes} */ (shared.scopes).getStore()?.running);

module.exports = { isInTransaction, joinState, shared };
