// Chooses the engine for a store: the addon, the addon with libpq, or WebAssembly.
"use strict";
const { join } = require("node:path");
const { checkFiles, loadAddon } = require("../addons");
const { listAuthorities } = require("./authorities");

/**
 * A callback that gets the C engine's messages as a Buffer, a log message from the store as a string, or null if
 * messages were lost.
 * It is never called from inside send().
 * @typedef {(message: Buffer | string | null) => void} Receive
 */

/**
 * @typedef {object} Binding
 * @property {string} [whyWasm] Why WebAssembly is used instead of the addon. It is not set if this platform or package
 *   is known to have no addon.
 * @property {boolean} [lacksLocks] The memory store and LMDB cannot work on this system.
 * @property {(input: Buffer) => Buffer} compute Calls idem_channel_compute().
 * @property {(uri: string, receive: Receive) => Promise<any>} open Resolves to a handle.
 * @property {(handle: any, buffer: Buffer, length: number) => void} send Sends a copy of the messages to the C engine.
 * @property {(handle: any, keepsAlive: boolean) => void} ref Sets whether the engine keeps Node running; at first it
 *   does not.
 * @property {(handle: any, graceMs: number) => Promise<void>} close Abandons all running requests, and waits up to
 *   graceMs for background work.
 * @property {(handle: any) => void} stop Closes synchronously, with only a short wait.
 * @property {(uri: string, role: string, print: boolean, upgrade: boolean, singleStatement: boolean) =>
 *   Promise<string>} [init] Creates PostgreSQL's schema, or rejects with a string.
 * @property {(contentType: Buffer) => object} beginSummary With extendSummary() and endSummary(), hashes a body into a
 *   struct idem_body_summary.
 * @property {(body: any, chunk: Uint8Array) => void} extendSummary
 * @property {(body: any) => Buffer} endSummary
 */

const NO_LOCKS = {
  cause: "this system has no robust mutexes, as with musl under qemu",
  fix: "run the container in the machine's own architecture, or use Redis or PostgreSQL",
};
const NEEDS_LIBPQ = "It needs libpq 15 or later: on Debian and Ubuntu, the package is libpq5, and on Alpine libpq";
const LMDB_OWNER = Symbol.for("idem-middleware.lmdb");
let lmdbStores = 0;

/** @type {(uri: string, failure: import("../addons").Failure) => Binding} */
function loadWasm(uri, { cause, fix, isExpected }) {
  if (uri.startsWith("lmdb:"))
    throw new Error(`LMDB needs the addon, but ${cause}. Use Redis, PostgreSQL or "memory:", or ${fix}.`);
  const wasm = withAuthorities(require("../wasm"), uri);
  /** @type {(error: Error) => never} */
  const addCause = (error) => {
    if (!error.message.includes("the addon")) throw error;
    throw new Error(`${error.message}. Idem runs as WebAssembly, because ${cause}.`);
  };
  /** @type {Pick<Binding, "open" | "whyWasm">} */
  const own = { whyWasm: isExpected ? undefined : cause, open: (...words) => wasm.open(...words).catch(addCause) };
  return Object.setPrototypeOf(own, wasm);
}

/**
 * Lets only one copy of this package use LMDB. A process must not open an LMDB directory twice, and each copy of the
 * addon knows only the directories that it has opened itself.
 */
function reserveLmdb() {
  const ours = join(__dirname, "../..");
  const first = Reflect.get(globalThis, LMDB_OWNER) ?? ours;
  if (first !== ours)
    throw new Error(
      `another copy of this package, ${first}, already uses LMDB in this process. Keep one copy: try "npm dedupe".`,
    );
  Reflect.set(globalThis, LMDB_OWNER, ours);
  lmdbStores++;
}

function releaseLmdb() {
  if (--lmdbStores === 0) Reflect.deleteProperty(globalThis, LMDB_OWNER);
}

/** @type {(addon: Binding) => Binding} Reserves LMDB while a store is open. */
function withReservation(addon) {
  const handles = new Set();
  /**
   * Releases each handle only once, because stop() can be called while close() runs.
   * @param {unknown} handle
   */
  const release = (handle) => void (handles.delete(handle) && releaseLmdb());
  /** @type {Pick<Binding, "open" | "close" | "stop">} */
  const own = {
    async open(uri, receive) {
      reserveLmdb();
      try {
        const handle = await addon.open(uri, receive);
        handles.add(handle);
        return handle;
      } catch (error) {
        releaseLmdb();
        throw error;
      }
    },
    close: (handle, graceMs) => addon.close(handle, graceMs).then(() => release(handle)),
    stop(handle) {
      addon.stop(handle);
      release(handle);
    },
  };
  return Object.setPrototypeOf(own, addon);
}

/** @type {(engine: any, uri: string) => Binding} Each engine's open() and init() also take the authorities to trust. */
function withAuthorities(engine, uri) {
  const list = () => (isPostgres(uri) || /^(rediss|valkeys)\b/.test(uri) ? listAuthorities().join("\n") : "");
  /** @type {Pick<Binding, "open" | "init">} */
  const own = {
    open: (...words) => engine.open(...words, list()),
    init: (...words) => engine.init(...words, list()),
  };
  return Object.setPrototypeOf(own, engine);
}

/** @param {string} uri */
const isPostgres = (uri) => /^(postgres|postgis|postgresql(\+\w+)?):/.test(uri);

/** @type {(uri: string) => Binding} */
function choose(uri) {
  checkFiles();
  if (uri.startsWith("sqlite:")) return withAuthorities(require("../wasm"), uri); // The addon lacks this store.
  const forced = process.env.IDEM_ENGINE;
  if (forced === "wasm") return loadWasm(uri, { cause: "IDEM_ENGINE=wasm is set", fix: "unset that variable" });
  if (forced) throw new Error('IDEM_ENGINE has an unknown value: set it to "wasm", or unset it');

  const addon = loadAddon("idem");
  if ("cause" in addon) return loadWasm(uri, addon);
  if (addon.lacksLocks && uri.startsWith("memory:")) return loadWasm(uri, NO_LOCKS);
  if (addon.lacksLocks && uri.startsWith("lmdb:"))
    throw new Error(`LMDB does not work here, because ${NO_LOCKS.cause}: ${NO_LOCKS.fix}.`);
  if (uri.startsWith("lmdb:")) return withReservation(withAuthorities(addon, uri));
  if (!isPostgres(uri)) return withAuthorities(addon, uri);

  const withLibpq = loadAddon("idem-postgres");
  if (!("cause" in withLibpq)) return withAuthorities(withLibpq, uri);
  if (withLibpq.cause.includes("has no addon")) return loadWasm(uri, withLibpq);
  return loadWasm(uri, { ...withLibpq, cause: `${withLibpq.cause}. ${NEEDS_LIBPQ}` });
}

module.exports = { choose, isPostgres };
