// The engine as WebAssembly, with the functions of the addon. It runs on JavaScript's thread, over a memory store.
"use strict";
const { AsyncResource } = require("node:async_hooks");
const { createHash, randomFillSync } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { join } = require("node:path");
// Not the globals, which a test's fake timers replace.
const { performance } = require("node:perf_hooks");
const { clearTimeout, setImmediate, setTimeout } = require("node:timers");

const now = performance.now.bind(performance);
const ENOSYS = 52;
const LONGEST_TIMER_MS = 2 ** 31 - 1;
const compiled = new WebAssembly.Module(readFileSync(join(__dirname, "../prebuilds/idem.wasm")));

/** @typedef {(address: number, length?: number) => Buffer} View Of the module's memory; without a length, up to the next NUL. */
/** @typedef {Record<string, (...numbers: number[]) => number | void>} Imports */

/** @type {(view: View) => Imports} Implements wasm/include/openssl/. */
function importCrypto(view) {
  const hashes = new Map();
  return {
    RAND_bytes(address, length) {
      randomFillSync(view(address, length));
      return 1;
    },
    SHA256_Init(context) {
      hashes.set(context, createHash("sha256"));
      return 1;
    },
    SHA256_Update(context, address, length) {
      hashes.get(context).update(view(address, length));
      return 1;
    },
    SHA256_Final(digest, context) {
      view(digest, 32).set(hashes.get(context).digest());
      hashes.delete(context);
      return 1;
    },
  };
}

/** @type {(view: View) => Imports} Implements wasm/include/jansson.h. */
function importJson(view) {
  /** @type {any[]} A pointer to a value is its index plus one. */
  const values = [];
  return {
    json_object: () => values.push({}),
    json_integer: (value) => values.push(value),
    json_stringn: (address, length) => values.push(view(address, length).toString()),
    json_object_set_new(object, name, value) {
      values[object - 1][view(name).toString()] = values[value - 1];
      return value === 0 ? -1 : 0;
    },
    json_dumpb(document, address, capacity) {
      const text = Buffer.from(JSON.stringify(values[document - 1]));
      text.copy(view(address, capacity));
      return text.length;
    },
    json_decref: () => void values.splice(0),
  };
}

class Instance {
  /** @type {any} The exports of wasm/module.c; undefined once it is stopped. */
  #module;
  #receive;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #keepsAlive = false;

  /** @param {import("./binding").Receive} receive */
  constructor(receive) {
    // As with the addon, no reply arrives in the AsyncLocalStorage of some other request.
    this.#receive = AsyncResource.bind(receive);
    this.#module = new WebAssembly.Instance(compiled, {
      env: { ...importCrypto(this.#view), ...importJson(this.#view), deliver: this.#deliver },
      // The C library also imports functions for files, which the engine never calls.
      wasi_snapshot_preview1: new Proxy(
        {},
        { get: (_, name) => (name === "clock_time_get" ? this.#readClock : () => ENOSYS) },
      ),
    }).exports;
    this.#module._initialize();
  }

  /** @param {string} uri */
  open(uri) {
    const why = this.#module.open(this.#copyIn(Buffer.from(`${uri}\0`)));
    if (why !== 0) throw new Error(this.#view(why).toString());
    return this;
  }

  /** @param {Buffer} options */
  check(options) {
    const address = this.#copyIn(options);
    const result = this.#module.check(address, options.length);
    this.#module.free(address);
    if (result === 0) throw new RangeError("the WebAssembly engine is out of memory");
    const span = this.#view(result, 8);
    return Buffer.from(this.#view(span.readUInt32LE(0), span.readUInt32LE(4)));
  }

  /** @type {View} */
  #view = (address, length) => {
    const bytes = Buffer.from(this.#module.memory.buffer, address, length);
    return length === undefined ? bytes.subarray(0, bytes.indexOf(0)) : bytes;
  };

  /** @param {Buffer} bytes */
  #copyIn(bytes) {
    const address = this.#module.malloc(bytes.length);
    if (address === 0) throw new RangeError("the WebAssembly engine is out of memory");
    this.#view(address, bytes.length).set(bytes);
    return address;
  }

  /** @type {Imports[string]} Clock 0 is the time of day. */
  #readClock = (clock, _precision, address) => {
    const ms = now() + (clock === 0 ? performance.timeOrigin : 0);
    this.#view(address, 8).writeBigUInt64LE(BigInt(Math.floor(ms * 1e6)));
    return 0;
  };

  /** @type {Imports[string]} */
  #deliver = (_channel, address, length) => {
    setImmediate(this.#receive, address === 0 ? null : Buffer.from(this.#view(address, length)));
    this.#module.free(address);
  };

  #run = () => {
    const idleMs = this.#module.run();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#run, idleMs < 0 ? LONGEST_TIMER_MS : idleMs);
    this.ref(this.#keepsAlive);
  };

  /** @param {Buffer} bytes */
  send(bytes) {
    const address = this.#copyIn(bytes);
    this.#module.run(); // after a stall, leases are renewed before anybody finds them expired
    this.#module.receive(address, bytes.length);
    this.#module.free(address);
    this.#run();
  }

  /** @param {boolean} keepsAlive */
  ref(keepsAlive) {
    this.#keepsAlive = keepsAlive;
    if (keepsAlive) this.#timer?.ref();
    else this.#timer?.unref();
  }

  /** The store ends with the instance, so nothing is worth waiting for. */
  stop() {
    clearTimeout(this.#timer);
    this.#module = undefined;
  }
}

const checker = new Instance(() => {});

/** @type {import("./binding").Binding} */
module.exports = {
  check: (options) => checker.check(options),
  open: async (uri, receive) => ({ handle: new Instance(receive).open(uri), kind: "memory", encrypted: false }),
  send: (instance, buffer, length) => instance.send(buffer.subarray(0, length)),
  ref: (instance, keepsAlive) => instance.ref(keepsAlive),
  close: async (instance) => instance.stop(),
  stop: (instance) => instance.stop(),
};
