// Runs the threads of wasm/turns.h. Binaryen's Asyncify saves the calls of one that waits, and later restores them.
"use strict";

// A thread's block has two pointers for Asyncify, then the saved calls, and then C's stack, which grows downwards.
const POINTERS_BYTES = 8;
const SAVED_BYTES = 64 * 1024;
const BLOCK_BYTES = 512 * 1024;

/** @typedef {{ run: number, data: number, block: number, stack: number, isWaiting: boolean }} Thread */

class Threads {
  #heap;
  /** @type {Set<Thread>} */
  #threads = new Set();
  /** @type {Thread | undefined} */
  #current;
  #nextTurnMs = Infinity;

  /** @param {import("./heap").Heap} heap */
  constructor(heap) {
    this.#heap = heap;
  }

  /** @type {(run: number, data: number) => boolean} */
  start(run, data) {
    const block = this.#heap.exports.malloc(BLOCK_BYTES);
    if (block !== 0) this.#threads.add({ run, data, block, stack: block + BLOCK_BYTES, isWaiting: false });
    return block !== 0;
  }

  /** @type {(untilMs: number) => void} C calls it twice for each wait: to suspend, and when its calls are restored. */
  awaitTurn(untilMs) {
    const thread = this.#current;
    if (!thread) throw new Error("the WebAssembly engine tried to wait outside a thread");
    thread.isWaiting = !thread.isWaiting;
    if (!thread.isWaiting) return this.#heap.exports.asyncify_stop_rewind();
    this.#nextTurnMs = Math.min(this.#nextTurnMs, untilMs);
    thread.stack = this.#heap.exports.__stack_pointer.value;
    this.#heap.writeWord(thread.block, thread.block + POINTERS_BYTES);
    this.#heap.writeWord(thread.block + 4, thread.block + SAVED_BYTES);
    this.#heap.exports.asyncify_start_unwind(thread.block);
  }

  /** Runs each thread until it waits or ends. Returns the time by which they need another turn. */
  takeTurn() {
    this.#nextTurnMs = Infinity;
    for (const thread of this.#threads) this.#resume(thread);
    return this.#nextTurnMs;
  }

  /** @param {Thread} thread */
  #resume(thread) {
    const { __stack_pointer: stack, asyncify_start_rewind, asyncify_stop_unwind } = this.#heap.exports;
    const loopStack = stack.value;
    stack.value = thread.stack;
    this.#current = thread;
    if (thread.isWaiting) asyncify_start_rewind(thread.block);
    this.#heap.call(thread.run, thread.data);
    this.#current = undefined;
    stack.value = loopStack;
    if (thread.isWaiting) {
      asyncify_stop_unwind();
    } else {
      this.#threads.delete(thread);
      this.#heap.free(thread.block);
    }
  }
}

module.exports = { Threads };
