// The messages to and from the engine. src/wire.h describes them.
"use strict";

const COMMAND = { BEGIN: 0, RESPOND: 1, RETRY: 2, WITHDRAW: 3, PROGRESS: 4, LEAVE: 5 };
const REPLY = { WARN: 0, ASK: 1, EXECUTE: 2, LATE: 3, PASS: 4, RELEASE: 5, REPLACE: 6, FAIL: 7 };
/** @type {(import("..").Outcome | undefined)[]} */
const OUTCOMES = [undefined, "executed", "refused", "not-executed", "unknown"];
const TRUSTS = ["any", "verified", "unverified"];
const EMPTY = Buffer.alloc(0);

/** @typedef {string | Uint8Array} Bytes */

/**
 * @typedef {object} Reply
 * @property {number} type
 * @property {number} number
 * @property {number} attempt
 * @property {import("..").Outcome | undefined} outcome
 * @property {number} status
 * @property {string} id
 * @property {string} code
 * @property {string} reason
 * @property {string} fields
 * @property {Buffer} body
 */

class Writer {
  length = 0;

  /** @param {number} capacity */
  constructor(capacity) {
    this.buffer = Buffer.allocUnsafe(capacity);
  }

  /** @param {number} more */
  #reserve(more) {
    if (this.length + more <= this.buffer.length) return;
    const larger = Buffer.allocUnsafe(2 * this.length + more);
    this.buffer.copy(larger, 0, 0, this.length);
    this.buffer = larger;
  }

  /** @param {number | boolean} value */
  number(value) {
    this.#reserve(4);
    this.length = this.buffer.writeUInt32LE(Number(value), this.length);
    return this;
  }

  /** @param {number} ms */
  time(ms) {
    return this.number(ms % 2 ** 32).number(Math.floor(ms / 2 ** 32));
  }

  /**
   * @param {Bytes} value
   * @param {"utf8" | "latin1"} encoding Node gives and takes the bytes of headers as Latin-1.
   */
  raw(value, encoding = "utf8") {
    if (typeof value !== "string") {
      this.#reserve(value.length);
      this.buffer.set(value, this.length);
      this.length += value.length;
    } else if (value !== "") {
      this.#reserve(3 * value.length);
      this.length += this.buffer.write(value, this.length, encoding);
    }
    return this;
  }

  /** Begins bytes, whose length close() fills in. */
  open() {
    return this.number(0).length;
  }

  /** @param {number} start The result of open(). */
  close(start) {
    this.buffer.writeUInt32LE(this.length - start, start - 4);
    return this;
  }

  /**
   * @param {Bytes} value
   * @param {"utf8" | "latin1"} [encoding]
   */
  bytes(value, encoding) {
    const start = this.open();
    return this.raw(value, encoding).close(start);
  }
}

/**
 * @param {Buffer} buffer
 * @returns {Reply[]}
 */
function readReplies(buffer) {
  let at = 0;
  const number = () => buffer.readUInt32LE((at += 4) - 4);
  const text = (length = number()) => (length === 0 ? "" : buffer.toString("latin1", at, (at += length)));
  const bytes = (length = number()) => (length === 0 ? EMPTY : buffer.subarray(at, (at += length)));
  const replies = [];
  while (at < buffer.length) {
    replies.push({
      type: number(), number: number(), attempt: number(), outcome: OUTCOMES[number()], status: number(),
      id: text(), code: text(), reason: text(), fields: text(), body: bytes(),
    });
  }
  return replies;
}

module.exports = { COMMAND, EMPTY, OUTCOMES, REPLY, TRUSTS, Writer, readReplies };
