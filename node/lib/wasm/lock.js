// The second lock of a SQLite store, which holds even if the application closes a descriptor of the store's file.
// wasm/engine.h has its rules. Node has no function flock(), so each system needs another way.
"use strict";
const { closeSync, constants, existsSync, fchmodSync, fchownSync, openSync, statSync } = require("node:fs");
const { createServer } = require("node:net");
const { loadFlock } = require("./flock");

/**
 * Takes the lock without waiting. Returns the function that releases it, or undefined if another connection has it.
 * @typedef {() => (() => void) | undefined} TryLock
 */

/** @typedef {(message: string) => void} Report Logs a warning about the store. */

const O_EXLOCK = 0x20; // On macOS and the BSDs, this flag makes open() take a flock(). Node has no name for it.
const SHORTAGES = ["EMFILE", "ENFILE", "ENOBUFS", "ENOMEM"];
const NO_SOCKET =
  "this process cannot bind a Unix socket, so the store works without its second lock. " +
  "A key can then run twice if the service reads or copies this file. Allow Unix sockets in the service's sandbox";
const NO_FLOCK =
  "another process takes a second lock that this one cannot take without node:ffi. If that process is Python's, Go's " +
  "or another container's, a key can run twice when a service reads or copies this file. " +
  "Start Node without --no-experimental-ffi, and under --permission with --allow-ffi";

/** @type {import("./flock").Flock | undefined} */
let flock;
let whyNoFlock = "";

/** Lets this thread take Linux's lock of the file, beside that of the socket. */
function enableFlock() {
  try {
    if (process.platform === "linux") flock = loadFlock();
  } catch (/** @type {any} */ error) {
    whyNoFlock = `. The error was: ${error.message}`; // A static build of Node cannot look up functions.
  }
}

/** @type {TryLock} */
const skipLock = () => () => {};

/** @type {(path: string, mode: number, owner: { uid: number, gid: number }) => void} */
function createIfMissing(path, mode, { uid, gid }) {
  let file;
  try {
    file = openSync(path, "wx", mode);
    if (mode !== 0o600) fchmodSync(file, mode); // The umask may have removed the group's rights.
    if (process.geteuid?.() === 0) fchownSync(file, uid, gid);
  } catch (/** @type {any} */ error) {
    // A container's root may lack the right to give a file away.
    if (error.code !== (file === undefined ? "EEXIST" : "EPERM")) throw error;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/** @type {(database: string, flags?: number) => number} */
function openLockFile(database, flags = 0) {
  const path = `${database}-lock`;
  if (!existsSync(path)) {
    const about = statSync(database);
    createIfMissing(path, about.mode & 0o666, about);
  }
  return openSync(path, constants.O_RDWR | flags);
}

/** @type {(database: string) => TryLock} */
const makeBsdLock = (database) => () => {
  try {
    const file = openLockFile(database, constants.O_NONBLOCK | O_EXLOCK);
    return () => closeSync(file);
  } catch (/** @type {any} */ error) {
    if (error.code === "EAGAIN") return undefined;
    throw error;
  }
};

/**
 * This lock is the name of an abstract socket. Only one socket of a network namespace can have that name, and the name
 * is free again when its process dies. The socket is closed before it could accept a connection.
 * @type {(database: string, identity: string, report: Report) => TryLock}
 */
function makeSocketLock(database, identity, report) {
  // Do not pad this name, because Bun refuses a name of full length.
  const address = { path: `\0idem-sqlite ${identity}`, exclusive: true };
  const server = createServer();
  /** @type {NodeJS.ErrnoException | undefined} Node reports a failure only after listen() has returned. */
  let failure;
  let isForbidden = false;
  server.on("error", (error) => (failure = error));
  // Node binds within listen(), and omits this event for a closed server. So only another runtime can get here.
  server.on("listening", () => server.close().emit("error", new Error("listen() has returned too early")));
  return () => {
    if (isForbidden) return skipLock();
    const last = failure;
    failure = undefined;
    if (last && last.code !== "EADDRINUSE") {
      if (SHORTAGES.includes(last.code ?? "")) throw last;
      // A sandbox can forbid such sockets. The store must still work there, with the other locks.
      isForbidden = true;
      if (!flock) report(`sqlite: ${database}: ${NO_SOCKET}. The error was: ${last.code ?? last.message}`);
      return skipLock();
    }
    try {
      server.listen(address);
    } catch (/** @type {any} */ error) {
      failure = error;
    }
    return server.listening ? () => void server.close() : undefined;
  };
}

/**
 * Takes the file's lock, and then the socket's, which is the only one that Node sees without node:ffi, or in Idem 0.14.
 * @type {(database: string, flock: import("./flock").Flock, trySocket: TryLock) => TryLock}
 */
function addFileLock(database, { tryLock, unlock }, trySocket) {
  return () => {
    const file = openLockFile(database);
    /** @type {ReturnType<TryLock>} */
    let releaseSocket;
    const release = () => {
      releaseSocket?.();
      unlock(file); // Closing is not enough, because a new child process shares the descriptor until its exec().
      closeSync(file);
    };
    try {
      if (tryLock(file)) releaseSocket = trySocket();
    } finally {
      if (!releaseSocket) release();
    }
    return releaseSocket && release;
  };
}

/**
 * Reports once that the lock's file exists, which only a process with flock() creates.
 * @type {(database: string, trySocket: TryLock, report: Report) => TryLock}
 */
function watchForFileLock(database, trySocket, report) {
  let hasReported = false;
  return () => {
    if (!hasReported && existsSync(`${database}-lock`)) {
      hasReported = true;
      report(`sqlite: ${database}: ${NO_FLOCK}${whyNoFlock}`);
    }
    return trySocket();
  };
}

/** @type {typeof makeSocketLock} The identity is the file's device and inode. */
function makeLock(database, identity, report) {
  if (process.platform !== "linux") return /darwin|bsd/.test(process.platform) ? makeBsdLock(database) : skipLock;
  const trySocket = makeSocketLock(database, identity, report);
  if (flock) return addFileLock(database, flock, trySocket);
  // On Bun and Deno, no flag would end the report, and the package's own command creates the file when Node runs it.
  return process.versions.bun || process.versions.deno ? trySocket : watchForFileLock(database, trySocket, report);
}

module.exports = { createIfMissing, enableFlock, makeLock };
