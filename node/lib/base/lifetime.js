// When the last Idem object is closed, undoes the changes that this copy of the package has made to the process. If a
// job's transaction is still running, that cleanup waits for it.
"use strict";

/**
 * "inner" is the function that a wrapper calls. If two copies of this package wrap the same method, "inner" holds the
 * earlier copy's wrapper. The earlier copy can then remove its wrapper by changing "inner".
 * @typedef {{ inner: any }} Link
 */

const LINK = Symbol.for("idem-middleware.link");
/** @type {WeakSet<Link>} */
const ownLinks = new WeakSet();
/** @type {Map<WeakRef<object>, (target: any) => void>} */
const changes = new Map();
/** @type {FinalizationRegistry<WeakRef<object>>} */
const collected = new FinalizationRegistry((reference) => changes.delete(reference));
let users = 0;

const isInUse = () => users > 0;

function addUser() {
  users++;
}

function removeUser() {
  if (--users > 0) return;
  for (const [reference, undo] of changes) {
    const target = reference.deref();
    if (target) undo(target);
  }
  changes.clear();
}

/**
 * Calls undo(target) when the last Idem object is closed. The target can still be garbage-collected, provided that
 * undo() refers to it only through its parameter.
 * @type {<T extends object>(target: T, undo: (target: T) => void) => void}
 */
function undoAtLastClose(target, undo) {
  const reference = new WeakRef(target);
  changes.set(reference, undo);
  collected.register(target, reference);
}

/** @type {(object: any, name: string) => [any, string] | undefined} Returns the property that holds this copy's wrapper. */
function findWrapper(object, name) {
  const link = object[name]?.[LINK];
  if (!link) return undefined;
  return ownLinks.has(link) ? [object, name] : findWrapper(link, "inner");
}

/** @type {(object: any, name: string, makeWrapper: (link: Link) => Function) => void} A second call does nothing. */
function wrapMethod(object, name, makeWrapper) {
  if (findWrapper(object, name)) return;
  const link = { inner: object[name] };
  ownLinks.add(link);
  object[name] = makeWrapper(link);
  object[name][LINK] = link;
}

/**
 * Undoes wrapMethod(), unless an unrelated package has wrapped the method since then.
 * @type {(object: any, name: string) => void}
 */
function unwrapMethod(object, name) {
  const found = findWrapper(object, name);
  if (!found) return;
  const [holder, property] = found;
  const { inner } = holder[property][LINK];
  if (Object.getPrototypeOf(holder)?.[property] === inner) delete holder[property];
  else holder[property] = inner;
}

module.exports = { addUser, isInUse, removeUser, undoAtLastClose, unwrapMethod, wrapMethod };
