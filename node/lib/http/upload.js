// Keeps the large body of a Request in a Spool, and makes a new Request that reads from there. backlog.js does the same
// for Node's own requests.
"use strict";
const { Digest } = require("./body");
const { shareId } = require("./ids");
const { Spool } = require("./spool");

class Upload {
  #spool = new Spool();
  /** @type {ReadableStreamDefaultController | undefined} */
  #controller;
  #stream = new ReadableStream(
    {
      start: (controller) => void (this.#controller = controller),
      pull: (controller) => {
        const piece = this.#spool.take();
        if (piece) controller.enqueue(new Uint8Array(piece.buffer, piece.byteOffset, piece.length));
        else controller.close();
      },
      cancel: () => this.#spool.close(),
    },
    { highWaterMark: 0 },
  );

  /** @param {Request} original */
  constructor(original) {
    const { url, method, headers, signal } = original;
    const body = { body: this.#stream, duplex: /** @type {const} */ ("half") };
    /** Takes the place of the original, whose body is gone. */
    this.request = new Request(url, { method, headers, signal, ...body });
    Object.assign(this.request, Object.fromEntries(Object.entries(original))); // Middleware may have added properties.
    shareId(original, this.request);
    original.body?.cancel().catch(() => {}); // If the stream has failed, read() reports that.
  }

  /**
   * Reads the rest of the body, and returns what its fingerprint needs.
   * @param {Uint8Array[]} chunks What the reader has given so far. This method empties the array.
   * @param {ReadableStreamDefaultReader} reader It reads a clone of the original.
   * @param {import("../options/options").Settings} settings
   */
  async read(chunks, reader, settings) {
    const digest = new Digest(this.request.headers.get("content-type"), settings.maxBody, Boolean(settings.contract));
    try {
      while (!digest.isOver) {
        const chunk = chunks.shift() ?? (await reader.read()).value ?? null;
        digest.note(chunk);
        if (!digest.isOver) this.#spool.add(chunk);
      }
      return digest.finish(settings);
    } catch (error) {
      this.discard();
      throw error;
    }
  }

  /** Drops the body, unless the application is reading it. */
  discard() {
    if (this.#stream.locked) return;
    this.#spool.close();
    this.#controller?.error(new Error("idem: the request's body is gone, because its response has ended"));
  }
}

exports.Upload = Upload;
