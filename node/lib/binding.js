// Chooses the engine for a store: the addon, the addon with libpq, or WebAssembly.
"use strict";
const { existsSync } = require("node:fs");
const { join } = require("node:path");
const { warn } = require("./report");

/**
 * Gets the host's messages, a report of the store, or null if messages were lost. Never called from inside send().
 * @typedef {(message: Buffer | string | null) => void} Receive
 */

/**
 * @typedef {object} Binding
 * @property {(uri: string, receive: Receive) => Promise<{ handle: any, kind: string, encrypted: boolean }>} open
 * @property {(handle: any, buffer: Buffer, length: number) => void} send Copies messages for the host.
 * @property {(handle: any, keepsAlive: boolean) => void} ref Sets whether the engine keeps Node running; at first it does not.
 * @property {(handle: any, graceMs: number) => Promise<void>} close Gives up all requests, and waits so long for background work.
 * @property {(handle: any) => void} stop Closes synchronously and briefly.
 */

/** @type {(name: string) => Binding | string} Returns the addon, or why it did not load. */
function loadAddon(name) {
  const platform = `${process.platform}-${process.arch}`;
  const path = join(__dirname, "../prebuilds", platform, `${name}.node`);
  try {
    return existsSync(path) ? require(path) : `this package has no addon for ${platform}`;
  } catch (error) {
    return `the addon did not load (${/** @type {Error} */ (error).message})`;
  }
}

/** @type {(uri: string, cause: string, fix: string) => Binding} */
function loadWasm(uri, cause, fix) {
  if (!uri.startsWith("memory:")) {
    throw new Error(`only the store "memory:" works here, as WebAssembly, because ${cause}. For any other store, ${fix}.`);
  }
  warn("wasm", `Idem runs as WebAssembly, which is for development and tests, because ${cause}.`);
  return require("./wasm");
}

/** A process must open an LMDB directory only once, and each copy of the addon knows only what it has opened itself. */
function reserveLmdb() {
  const owner = Symbol.for("idem-middleware.lmdb");
  const ours = join(__dirname, "..");
  const first = Reflect.get(globalThis, owner) ?? ours;
  if (first !== ours) throw new Error(`another copy of this package, ${first}, already uses LMDB in this process. Keep one copy: try "npm dedupe".`);
  Reflect.set(globalThis, owner, ours);
}

/** @type {(uri: string) => Binding} */
function choose(uri) {
  const forced = process.env.IDEM_ENGINE;
  if (forced === "wasm") return loadWasm(uri, "IDEM_ENGINE=wasm is set", "unset that variable");
  if (forced) throw new Error('IDEM_ENGINE has an unknown value: set it to "wasm", or unset it');

  const addon = loadAddon("idem");
  if (typeof addon === "string") return loadWasm(uri, addon, 'use Linux with glibc, and a package that "make npm" has built for it');
  if (uri.startsWith("lmdb:")) reserveLmdb();
  if (!/^postgres(ql)?:/.test(uri)) return addon;

  const withLibpq = loadAddon("idem-postgres");
  if (typeof withLibpq !== "string") return withLibpq;
  throw new Error(`a PostgreSQL store needs libpq 15 or later, and ${withLibpq}. Install it: on Debian and Ubuntu, the package is libpq5.`);
}

/** @returns {Binding} For one store. Its open() chooses the engine. */
function load() {
  /** @type {Binding} */
  let engine;
  return {
    open: async (uri, receive) => (engine = choose(uri)).open(uri, receive),
    send: (handle, buffer, length) => engine.send(handle, buffer, length),
    ref: (handle, keepsAlive) => engine.ref(handle, keepsAlive),
    close: (handle, graceMs) => engine.close(handle, graceMs),
    stop: (handle) => engine.stop(handle),
  };
}

module.exports = { load };
