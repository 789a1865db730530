// The engine as WebAssembly, with the functions of the addon. It has the addon's stores, except LMDB, from the same
// sources. wasm/ gives them what they expect of the system and of their libraries.
"use strict";
const { AsyncResource } = require("node:async_hooks");
const { setImmediate } = require("node:timers");
const { Instance } = require("./wasm/instance");
const { WorkerEngine } = require("./wasm/worker");

/** A memory store needs no thread, since nobody else can see its leases. */
class LocalEngine extends Instance {
  /** @param {import("./binding").Receive} receive */
  constructor(receive) {
    // As with the addon, no reply arrives in the AsyncLocalStorage of some other request.
    const bound = AsyncResource.bind(receive);
    super((message) => setImmediate(bound, Buffer.isBuffer(message) ? Buffer.from(message) : message));
  }

  /** @param {Buffer} bytes */
  send(bytes) {
    this.takeTurn(); // after a stall, leases are renewed before anybody finds them expired
    this.receive(bytes);
    this.takeTurn();
  }

  /** The store ends with the instance, so nothing is worth waiting for. */
  async close() {
    this.stop();
  }
}

const checker = new Instance();

/** @type {import("./binding").Binding} */
module.exports = {
  compute: (input) => checker.compute(input),
  async open(uri, receive) {
    if (uri.startsWith("memory:")) {
      const handle = new LocalEngine(receive);
      return { handle, ...handle.open(uri) };
    }
    const handle = new WorkerEngine({ open: uri, needsPg: uri.startsWith("postgres") }, receive);
    return { handle, ...(await handle.awaitOpening()) };
  },
  send: (engine, buffer, length) => engine.send(buffer.subarray(0, length)),
  ref: (engine, keepsAlive) => engine.ref(keepsAlive),
  close: (engine, graceMs) => engine.close(graceMs),
  stop: (engine) => engine.stop(),
  init(uri, role, print, upgrade) {
    return new WorkerEngine({ init: [uri, role, print, upgrade], needsPg: !print })
      .awaitEnd()
      .then(({ isDone, output }) => (isDone ? output : Promise.reject(output)));
  },
};
