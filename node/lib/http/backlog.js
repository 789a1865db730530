// Keeps the rest of a large upload in a Spool while a guard waits for its end. The request's stream then reads from
// there, so the handler sees no difference.
"use strict";
const { Spool } = require("./spool");

/** @typedef {import("node:stream").Readable} Readable */

class Backlog {
  /** The stream has got all that was kept, so further chunks must go to it directly. */
  isDrained = false;
  #spool = new Spool();
  #hasEnded = false;
  #req;
  #push;

  /**
   * @param {Readable} req
   * @param {Readable["push"]} push The stream's own method.
   */
  constructor(req, push) {
    this.#req = req;
    this.#push = push;
    // With HTTP/2, a request can still be read after the event "close".
    req.once("close", () => req.destroyed && this.#spool.close());
  }

  /** @param {Uint8Array | null} chunk null ends the body. */
  add(chunk) {
    if (chunk === null) this.#hasEnded = true;
    else this.#spool.add(chunk);
  }

  /** Lets the stream read what was kept. */
  release() {
    const req = this.#req;
    const read = req._read;
    /** @param {number} size */
    const readKept = (size) => {
      let piece;
      try {
        piece = this.#spool.take();
      } catch (error) {
        return void req.destroy(/** @type {Error} */ (error));
      }
      if (piece) return void this.#push.call(req, piece);
      this.isDrained = true;
      req._read = read;
      if (this.#hasEnded) this.#push.call(req, null);
      else req._read(size);
    };
    req._read = readKept;
    readKept(req.readableHighWaterMark); // The stream may be waiting for a chunk, and would not call _read() before that.
  }

  /**
   * Discards the body after the response, unless the application has begun to read it. Node does the same, but takes
   * the guard's wait for such a beginning.
   * @param {import("../base/response").Response} res
   */
  endWith(res) {
    const req = this.#req;
    const discard = () => {
      // If the client has cancelled its HTTP/2 request, the handler may still want the body.
      if (!res.writableEnded || req.readableDidRead || req.readableFlowing !== null) return;
      this.#spool.close();
      req.resume();
    };
    if (res.closed) discard();
    else res.once("close", discard);
  }
}

exports.Backlog = Backlog;
