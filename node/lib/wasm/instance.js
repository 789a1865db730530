// An instance of wasm/module.c, on the calling thread.
"use strict";
const { readFileSync } = require("node:fs");
const { join } = require("node:path");
// Not the globals, which a test's fake timers replace.
const { performance } = require("node:perf_hooks");
const { clearImmediate, clearTimeout, setImmediate, setTimeout } = require("node:timers");
const { Heap } = require("./heap");
const { importJansson } = require("./jansson");
const { importOpenssl } = require("./openssl");
const { importLibpq } = require("./postgres/libpq");
const { importStream } = require("./stream");
const { ERRNO, importSystem } = require("./system");
const { Threads } = require("./threads");

const LONGEST_TIMER_MS = 2 ** 31 - 1;
const compiled = new WebAssembly.Module(readFileSync(join(__dirname, "../../prebuilds/idem.wasm")));

const { timeOrigin } = performance;
const sinceOrigin = performance.now.bind(performance);
/** It is far from 0, which means "never" to the stores. */
const now = () => timeOrigin + sinceOrigin();

/** @typedef {{ kind: string, encrypted: boolean, timeoutMs: number }} Opened */
/** @typedef {{ isDone: boolean, output: string }} Finished */

class Instance {
  #heap = new Heap();
  #threads = new Threads(this.#heap);
  /** @type {Opened | undefined} */
  #opened;
  /** @type {NodeJS.Immediate | undefined} */
  #immediate;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #timerMs = Infinity;
  #keepsAlive = false;

  /**
   * Both are called from inside the engine.
   * @param {import("../binding").Receive} [receive] Must copy the bytes that it gets.
   * @param {(result: Finished) => void} [finish] Is called at the end of close() and init().
   */
  constructor(receive, finish) {
    const heap = this.#heap;
    /** @type {import("./heap").Imports} */
    const env = {
      ...importJansson(heap),
      ...importLibpq(heap, this.requestTurn),
      ...importOpenssl(heap),
      ...importStream(heap, this.requestTurn),
      ...importSystem(heap, this.requestTurn),
      now_ms: now,
      request_turn: this.requestTurn,
      await_turn: (untilMs) => this.#threads.awaitTurn(untilMs),
      thread_start: (run, data) => {
        this.requestTurn();
        return this.#threads.start(run, data);
      },
      opened: (kind, encrypted, timeoutMs) => {
        this.#opened = { kind: heap.readText(kind), encrypted: encrypted !== 0, timeoutMs };
      },
      deliver(_channel, address, length) {
        receive?.(address === 0 ? null : heap.view(address, length));
        heap.free(address);
      },
      report: (_data, sentence) => receive?.(heap.readText(sentence)),
      finished: (isDone, output) => finish?.({ isDone: isDone !== 0, output: heap.readText(output) }),
    };
    // The C library also imports functions for its standard streams, which the engine never calls.
    const wasi_snapshot_preview1 = new Proxy({}, { get: () => () => ERRNO.ENOSYS });
    heap.exports = new WebAssembly.Instance(compiled, { env, wasi_snapshot_preview1 }).exports;
    heap.exports._initialize();
  }

  /** @param {string} uri */
  open(uri) {
    const why = this.#heap.exports.open(this.#heap.copyIn(uri));
    if (!this.#opened) throw new Error(this.#heap.readText(why));
    this.takeTurn();
    return this.#opened;
  }

  /** @type {(uri: string, role: string, print: boolean, upgrade: boolean) => void} */
  init(uri, role, print, upgrade) {
    this.#heap.exports.init(this.#heap.copyIn(uri), this.#heap.copyIn(role), print, upgrade);
  }

  /** @param {Buffer} input */
  compute(input) {
    const heap = this.#heap;
    const address = heap.copyIn(input);
    const result = heap.exports.compute(address, input.length);
    heap.free(address);
    if (result === 0) throw new RangeError("the WebAssembly engine is out of memory");
    return Buffer.from(heap.view(heap.readWord(result, 0), heap.readWord(result, 1)));
  }

  /** @param {Uint8Array} bytes Commands, which need a turn afterwards. */
  receive(bytes) {
    const address = this.#heap.copyIn(bytes);
    this.#heap.exports.receive(address, bytes.length);
    this.#heap.free(address);
  }

  /** The turn comes after Node has read its sockets. So after a stall, replies are seen before their timeouts. */
  requestTurn = () => {
    this.#immediate ??= setImmediate(() => {
      this.#immediate = undefined;
      this.takeTurn();
    });
  };

  takeTurn() {
    const threadsMs = this.#threads.takeTurn();
    const idleMs = this.#heap.exports.run();
    const nowMs = now();
    const waitMs = Math.max(0, Math.min(threadsMs - nowMs, idleMs < 0 ? LONGEST_TIMER_MS : idleMs));
    if (nowMs + waitMs >= this.#timerMs) return; // An early turn costs less than a new timer.
    clearTimeout(this.#timer);
    this.#timerMs = nowMs + waitMs;
    this.#timer = setTimeout(() => {
      this.#timerMs = Infinity;
      this.requestTurn();
    }, waitMs);
    this.ref(this.#keepsAlive);
  }

  /** @param {boolean} keepsAlive */
  ref(keepsAlive) {
    this.#keepsAlive = keepsAlive;
    if (keepsAlive) this.#timer?.ref();
    else this.#timer?.unref();
  }

  /** @param {number} graceMs */
  close(graceMs) {
    this.#heap.exports.close(graceMs);
  }

  /** Ends an instance that has no sockets. */
  stop() {
    clearImmediate(this.#immediate);
    clearTimeout(this.#timer);
  }
}

module.exports = { Instance };
