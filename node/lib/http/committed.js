// Compares the response that a transaction has committed with the one that the application has sent after that.
"use strict";
const { warnByRow } = require("../base/report");
const { hasBody } = require("../base/response");
const { REPLY } = require("../base/wire");
const { DECODED_MAX, decodeBody } = require("./coding");

/** @typedef {import("../base/response").Head} Head */
/** @typedef {import("../base/wire").Reply} Reply */

/**
 * Returns whether an execution's last reply holds the record that the execution's own transaction has committed.
 * @type {(reply: Reply) => boolean}
 */
const isCommitted = ({ type, code, fields }) => type === REPLY.REPLACE && !code && fields[0] !== "Idempotent-Replayed";

/** The response body after all of the application's middleware has run. */
class FinalBody {
  /** The application has written all of it. */
  isWhole = false;
  /** @type {Buffer[]} No chunks are added beyond DECODED_MAX bytes, because a stream can be endless. */
  #chunks = [];
  #size = 0;

  /** @param {Buffer} chunk */
  add(chunk) {
    if (this.#size <= DECODED_MAX) this.#chunks.push(chunk);
    this.#size += chunk.length;
  }

  /**
   * Returns whether a streamed response may end normally: the body is complete, and the transaction has committed a
   * record with the same status.
   * @type {(head: Head | undefined, reply: Reply) => boolean}
   */
  isConfirmed(head, reply) {
    return this.isWhole && isCommitted(reply) && reply.status === head?.status;
  }

  /**
   * Warns if the body that the application has sent differs from the committed record. Ignores a 5xx error page.
   * @type {(settings: import("../options/options").Settings, head: Head | undefined, reply: Reply) => Promise<void>}
   */
  async compare(settings, head, reply) {
    if (!this.isWhole || !isCommitted(reply) || !head || head.status >= 500 || !hasBody(reply.status)) return;
    const start = Buffer.concat(this.#chunks);
    if (this.#size === reply.body.length && start.equals(reply.body.subarray(0, start.length))) return;
    const coding = String(head.headers.get("content-encoding")?.[1] ?? "identity");
    if (coding !== "identity") {
      const decoded = await decodeBody(coding, start).catch(() => undefined);
      if (!decoded || decoded.equals(reply.body)) return; // Do not warn if the body cannot be decoded.
    }
    warnByRow(settings, "BODY_CHANGED", { id: reply.id });
  }
}

module.exports = { FinalBody };
