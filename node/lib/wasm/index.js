// The engine as WebAssembly, with the same interface as the addon. It is built from the same sources, and has every
// store except LMDB. This folder does the engine's I/O with Node's sockets, pg and node:sqlite.
"use strict";
const { AsyncResource } = require("node:async_hooks");
const { setImmediate } = require("node:timers");
const { Instance } = require("./instance");
const { IN, OUT } = require("./messages");
const { Module } = require("./module");
const summaries = require("./summaries");
const { Reader, Writer } = require("../base/wire");
const { WorkerEngine } = require("./worker");

/**
 * Runs a memory store on the calling thread. It needs no worker thread to renew leases, because no other thread or
 * process can see them.
 */
class LocalEngine extends Instance {
  /** @param {import("../engine/binding").Receive} receive */
  constructor(receive) {
    // Bind receive() to the current async context, as the addon does. Otherwise a reply could see the AsyncLocalStorage
    // of an unrelated request.
    const bound = AsyncResource.bind(receive);
    super(
      (message) => setImmediate(bound, Buffer.isBuffer(message) ? Buffer.from(message) : message),
      (error) => {
        const effect = "The memory: store has lost its keys, so their retries are executed again.";
        setImmediate(bound, `The WebAssembly engine has failed: ${error.message}. ${effect}`);
        setImmediate(bound, null);
      },
    );
  }

  /** @param {Uint8Array} bytes */
  send(bytes) {
    super.send(bytes);
    this.step();
  }

  /** Stops without waiting for pending writes, because the memory store's data is lost at this point anyway. */
  async close() {
    this.stop();
  }
}

/** @type {Module | undefined} */
let computer;

/** @param {Buffer} input */
function compute(input) {
  const module = computer ?? new Module();
  computer = undefined; // If the step traps, the next call must create a new module.
  const answer = new Reader(module.step([new Writer(256).number(IN.COMPUTE).number(0).bytes(input).written]).messages);
  computer = module;
  const [type, , result] = [answer.number(), answer.number(), answer.bytes()];
  if (type !== OUT.DONE) throw new RangeError(`idem: ${result}`);
  return Buffer.from(result);
}

/** @typedef {import("../engine/binding").Binding} Binding */

/**
 * @type {Omit<Binding, "open" | "init"> & {
 *   open(uri: string, receive: import("../engine/binding").Receive, authorities: string): ReturnType<Binding["open"]>,
 *   init(uri: string, role: string, print: boolean, upgrade: boolean, singleStatement: boolean, authorities: string): Promise<string>,
 * }}
 */
module.exports = {
  compute,
  ...summaries,
  async open(uri, receive, authorities) {
    if (uri.startsWith("memory:")) {
      const handle = new LocalEngine(receive);
      await handle.open(uri).catch((error) => {
        handle.stop();
        throw error;
      });
      return handle;
    }
    const handle = new WorkerEngine({ open: uri, needsPg: uri.startsWith("postg"), authorities }, receive);
    await handle.awaitOpening();
    return handle;
  },
  send: (engine, buffer, length) => engine.send(buffer.subarray(0, length)),
  ref: (engine, keepsAlive) => engine.ref(keepsAlive),
  close: (engine, graceMs) => engine.close(graceMs),
  stop: (engine) => engine.stop(),
  init(uri, role, print, upgrade, singleStatement, authorities) {
    return new WorkerEngine({ init: [uri, role, print, upgrade, singleStatement], needsPg: !print, authorities })
      .awaitEnd()
      .then(({ isDone, output }) => (isDone ? output : Promise.reject(output)));
  },
};
