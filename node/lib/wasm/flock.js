// Calls Linux's flock() through node:ffi, because Node has no function for it.
"use strict";
const { isBuiltin } = require("node:module");
const { errno } = require("node:os").constants;
const { getSystemErrorName } = require("node:util");

/**
 * @typedef {object} Flock
 * @property {(file: number) => boolean} tryLock Returns false if another descriptor has the lock.
 * @property {(file: number) => void} unlock
 */

const [LOCK_EX, LOCK_NB, LOCK_UN] = [2, 4, 8];
// Any other errno counts as a busy lock, because Node's own calls can change errno before JavaScript reads it.
const FAILURES = [errno.EBADF, errno.EINVAL, errno.ENOLCK, errno.ENOSYS, errno.EOPNOTSUPP];

/** Call this on the application's thread. The engine's thread inherits neither Node's flags nor its permissions. */
const mayUseFfi = () => isBuiltin("node:ffi") && process.permission?.has("ffi") !== false;

/** @returns {Flock} */
function loadFlock() {
  // An older bundler would fail at a require() of this module.
  const ffi = /** @type {any} */ (process.getBuiltinModule("node:ffi"));
  const { flock, __errno_location: findErrno } = ffi.dlopen(null, {
    flock: { arguments: ["int32", "int32"], return: "int32" },
    __errno_location: { arguments: [], return: "pointer" },
  }).functions;
  const errnoAddress = findErrno();
  return {
    tryLock(file) {
      if (flock(file, LOCK_EX | LOCK_NB) === 0) return true;
      const failure = ffi.getInt32(errnoAddress);
      if (FAILURES.includes(failure)) throw new Error(`flock() has failed with ${getSystemErrorName(-failure)}`);
      return false;
    },
    // If this fails, closing the descriptor still releases the lock.
    unlock: (file) => void flock(file, LOCK_UN),
  };
}

module.exports = { loadFlock, mayUseFfi };
