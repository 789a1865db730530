// The state of this package's copy of idem-transaction, in place of its shared.js.
//
// All copies of that helper share their state in a global. The helper has no close(), so it keeps the global for ever.
// This copy looks the state up at each use, and so can remove the global if nobody else has taken it.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const { undoAtLastClose } = require("../base/lifetime");

// The key and the members are those of helpers/node/shared.js.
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
  /** Only the helper itself reads this, when it is loaded. */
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

/** Call it before each transaction. A state that the helper has made has no users. */
function joinState() {
  if (!(KEY in globalThis)) Reflect.set(globalThis, KEY, ownState);
  const state = Reflect.get(globalThis, KEY);
  if (!state.users || state.users.has(module)) return;
  state.users.add(module);
  undoAtLastClose(state, leaveState);
}

/** @param {string} name Returns an object with the methods of that member of the current state. */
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
