// Lets responses into the engine only as fast as the store takes them.
//
// The engine copies a body several times, and the store's timeout runs while a write is queued. So a burst of large
// responses would exhaust memory and cause timeouts. A response that waits here still counts as executing, and its
// lease is renewed.
"use strict";
// Not the globals, which a test's fake timers replace.
const { clearInterval, setInterval, setTimeout } = require("node:timers");

const ROOM_BYTES = 2 * 1024 * 1024;
const REMIND_MS = 1000;
// After a failed write, the response's size still counts against ROOM_BYTES for this long, because the engine keeps
// retrying the write.
const FAILED_WRITE_MS = 1000;
// If the store records nothing for this long, a queued response is sent to the engine anyway. The time is long, so that
// a brief stall of the store does not send the whole queue to the engine at once.
const OUTAGE_MS = 10_000;

/**
 * @typedef {object} Waiter
 * @property {number} size
 * @property {number} timeoutMs The timeout of its handler.
 * @property {() => void} remind Restarts that timeout.
 * @property {() => void} enter Sends the response.
 */

class Lane {
  #usedBytes = 0;
  #records = 0;
  /** @type {Map<Waiter, NodeJS.Timeout>} In the order of their arrival. */
  #waiters = new Map();

  /** @param {number} size A body larger than ROOM_BYTES fits only when this lane is writing no other body. */
  #hasRoom(size) {
    return this.#usedBytes === 0 || this.#usedBytes + size <= ROOM_BYTES;
  }

  /**
   * Reserves "size" bytes of ROOM_BYTES. Returns false if it cannot, and the caller must then call wait().
   * @param {number} size
   */
  tryEnter(size) {
    if (this.#waiters.size > 0 || !this.#hasRoom(size)) return false;
    this.#usedBytes += size;
    return true;
  }

  /** @param {Waiter} waiter */
  wait(waiter) {
    const periodMs = Math.max(1, Math.min(REMIND_MS, waiter.timeoutMs / 3));
    let records = this.#records;
    // Add up timer periods instead of reading a clock, so that a stall of this process does not look like an outage.
    let idleMs = 0;
    const check = () => {
      idleMs = records === this.#records ? idleMs + periodMs : 0;
      records = this.#records;
      if (idleMs < OUTAGE_MS) waiter.remind();
      else this.admit(waiter);
    };
    this.#waiters.set(waiter, setInterval(check, periodMs));
    waiter.remind();
  }

  /** @param {Waiter} waiter */
  cancel(waiter) {
    clearInterval(this.#waiters.get(waiter));
    this.#waiters.delete(waiter);
  }

  /** @param {Waiter} waiter */
  admit(waiter) {
    this.cancel(waiter);
    this.#usedBytes += waiter.size;
    waiter.enter();
  }

  admitAll() {
    for (const waiter of this.#waiters.keys()) this.admit(waiter);
  }

  /**
   * Frees the bytes that were reserved for a response, after the engine's final reply about that response.
   * @param {number} size
   * @param {boolean} hasFailed True if the write to the store has failed.
   */
  leave(size, hasFailed) {
    if (hasFailed) {
      setTimeout(() => this.#free(size), FAILED_WRITE_MS).unref();
      return;
    }
    this.#records++;
    this.#free(size);
  }

  /** @param {number} size */
  #free(size) {
    this.#usedBytes -= size;
    for (const waiter of this.#waiters.keys()) {
      if (!this.#hasRoom(waiter.size)) break;
      this.admit(waiter);
    }
  }
}

module.exports = { Lane };
