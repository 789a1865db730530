// The messages to and from the driver. src/host/channel.h describes them.
"use strict";

const COMMAND = {
  RESPOND: 0,
  RETRY: 1,
  WITHDRAW: 2,
  PROGRESS: 3,
  LEAVE: 4,
  LINGER: 5,
  BEGIN: 16,
  KEYLESS: 17,
  RESULT: 18,
  ADMIN: 19,
  STATS: 20,
  BODY: 21,
};
const FUNCTION = { CHECK: 0, VISITOR_COOKIE: 1, NAME: 2, RECORD: 3, WARNING: 4, REPORT: 5 };
const LANGUAGE = 0;
const USE = { REQUESTS: 0, JOBS: 1, JOBS_OF_BYTES: 2 };
const NAME = { NONE: 0, TEXT: 1, BYTES: 2, LIST: 3 };
const PIECE = { LAST: 0, MORE: 1, SUMMARY: 2 };
const ANSWER = { NONE: 0, OWN: 1, JSON: 2, BYTES: 3, ERROR: 4 };
const REPLY = { WARN: 0, ASK: 1, EXECUTE: 2, LATE: 3, CLOSE: 4, PASS: 5, RELEASE: 6, REPLACE: 7, FAIL: 8 };
/** @type {(import("..").Outcome | undefined)[]} */
const OUTCOMES = [undefined, "executed", "refused", "not-executed", "unknown"];
const NONE = 0xffff_ffff;
const BEYOND_LATIN1 = /[^\0-\xff]/;
// Up to this length, a loop is cheaper than a call into Node.
const SHORT_TEXT = 32;
const EMPTY = Buffer.alloc(0);

/** @typedef {string | Uint8Array} Bytes */
/** @typedef {Bytes | Bytes[]} Name A scope, a key or a step. It is empty if it names nobody. */
/** @typedef {string[]} Fields Names and values in turn. */

/**
 * @typedef {object} Reply
 * @property {number} type
 * @property {number} number
 * @property {number} attempt
 * @property {import("..").Outcome | undefined} outcome
 * @property {number} status
 * @property {boolean} isRepeat
 * @property {number} answer For the caller of a job.
 * @property {number} result Of the last reply, for counters.js; otherwise 0.
 * @property {string} id
 * @property {import("..").ProblemCode | ""} code
 * @property {string} reason
 * @property {Fields} fields
 * @property {string} coding Of a body that must be decoded for its client, or "".
 * @property {Buffer} body
 */

/** @type {(buffer: Buffer) => DataView} It reads and writes numbers faster than a Buffer does. */
const toView = (buffer) => new DataView(buffer.buffer, buffer.byteOffset, buffer.length);

/** @type {(fields: Fields) => Record<string, string>} */
const toObject = (fields) => Object.fromEntries(fields.flatMap((name, i) => (i % 2 ? [] : [[name, fields[i + 1]]])));

class Writer {
  length = 0;
  #view;

  /** @param {number} capacity */
  constructor(capacity) {
    this.buffer = Buffer.allocUnsafe(capacity);
    this.#view = toView(this.buffer);
  }

  /** A view of all that was written. */
  get written() {
    return this.buffer.subarray(0, this.length);
  }

  /** @param {number} more */
  #reserve(more) {
    if (this.length + more <= this.buffer.length) return;
    const larger = Buffer.allocUnsafe(2 * this.length + more);
    this.buffer.copy(larger, 0, 0, this.length);
    this.buffer = larger;
    this.#view = toView(larger);
  }

  /** @param {number | boolean} value */
  number(value) {
    this.#reserve(4);
    this.#view.setUint32(this.length, +value, true);
    this.length += 4;
    return this;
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
      if (value.length <= SHORT_TEXT && this.#copyAscii(value)) this.length += value.length;
      else this.length += this.buffer.write(value, this.length, encoding);
    }
    return this;
  }

  /** @param {string} text Returns false if it is not ASCII. */
  #copyAscii(text) {
    const { buffer, length } = this;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code > 0x7f) return false;
      buffer[length + i] = code;
    }
    return true;
  }

  /** Begins bytes, whose length close() fills in. */
  open() {
    return this.number(0).length;
  }

  /** @param {number} start The result of open(). */
  close(start) {
    this.#view.setUint32(start - 4, this.length - start, true);
    return this;
  }

  /**
   * @param {Bytes | undefined} value
   * @param {"utf8" | "latin1"} [encoding]
   */
  bytes(value, encoding) {
    if (value === undefined) return this.number(NONE);
    if (value === "") return this.number(0);
    const start = this.open();
    return this.raw(value, encoding).close(start);
  }

  /**
   * @param {Name | undefined} name
   * @returns {this}
   */
  name(name) {
    if (name === undefined) return this.number(NAME.NONE);
    if (!Array.isArray(name)) return this.number(typeof name === "string" ? NAME.TEXT : NAME.BYTES).bytes(name);
    this.number(NAME.LIST).number(name.length);
    for (const part of name) this.name(part);
    return this;
  }

  /**
   * @param {Fields} fields
   * @returns {this}
   */
  fields(fields) {
    if (fields.length === 0) return this.number(0);
    const text = fields.join("");
    // Only a program can make such a header. Latin-1 would drop bits of it, and so make different values equal.
    if (BEYOND_LATIN1.test(text)) {
      return this.fields(
        fields.map((each) => (BEYOND_LATIN1.test(each) ? Buffer.from(each).toString("latin1") : each)),
      );
    }
    this.number(fields.length / 2);
    this.#reserve(4 * fields.length);
    for (let i = 0; i < fields.length; i++) this.#view.setUint32(this.length + 4 * i, fields[i].length, true);
    this.length += 4 * fields.length;
    return this.raw(text, "latin1");
  }
}

class Reader {
  #at = 0;
  #buffer;
  #view;

  /** @param {Buffer} buffer */
  constructor(buffer) {
    this.#buffer = buffer;
    this.#view = toView(buffer);
  }

  get hasMore() {
    return this.#at < this.#buffer.length;
  }

  number() {
    this.#at += 4;
    return this.#view.getUint32(this.#at - 4, true);
  }

  flag() {
    return this.number() !== 0;
  }

  text(length = this.number()) {
    return length === 0 ? "" : this.#buffer.toString("latin1", this.#at, (this.#at += length));
  }

  bytes(length = this.number()) {
    return length === 0 ? EMPTY : this.#buffer.subarray(this.#at, (this.#at += length));
  }

  /** @returns {Fields} */
  fields() {
    /** @type {number[]} */
    const ends = [];
    let length = 0;
    for (let left = 2 * this.number(); left > 0; left--) ends.push((length += this.number()));
    if (ends.length === 0) return [];
    const text = this.text(length);
    return ends.map((end, i) => text.slice(i > 0 ? ends[i - 1] : 0, end));
  }

  /** @returns {Reply} */
  reply() {
    const type = this.number();
    const number = this.number();
    this.number(); // its length
    return {
      type,
      number,
      attempt: this.number(),
      outcome: OUTCOMES[this.number()],
      status: this.number(),
      isRepeat: this.flag(),
      answer: this.number(),
      result: this.number(),
      id: this.text(),
      code: /** @type {Reply["code"]} */ (this.text()),
      reason: this.text(),
      fields: this.fields(),
      coding: this.text(),
      body: this.bytes(),
    };
  }
}

module.exports = { ANSWER, COMMAND, FUNCTION, LANGUAGE, OUTCOMES, PIECE, REPLY, USE, Reader, Writer, toObject };
