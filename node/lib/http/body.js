// Gets a request's body as the client sent it, before or after a parser reads it.
//
// The fingerprint needs the raw bytes, as in the gateway, but a parser discards them. So the class Tap collects the
// bytes as they enter the request's stream, without consuming the stream. The route is not known at that point, so a
// large body is only hashed.
"use strict";
const { channel } = require("node:diagnostics_channel");
const { IncomingMessage } = require("node:http");
const { Http2ServerRequest } = require("node:http2");
const { isUint8Array } = require("node:util").types;
const { undoAtLastClose } = require("../base/lifetime");
const { IdemError, warn } = require("../base/report");
const { Backlog } = require("./backlog");
const { expectForms, forgetForms } = require("./session");
const { getState } = require("./state");

// The approximate memory overhead of each chunk, in bytes. It is counted so that tiny chunks cannot evade the limit.
const CHUNK_COST = 128;
// Equals IDEM_ROUTE_JSON_MAX. A longer body is only hashed, because no route reads it as JSON.
const HELD_MAX = 1024 * 1024;
const arrivals = channel("http.server.request.start");

/** @typedef {import("node:http").IncomingMessage & { rawBody?: unknown, apiGateway?: any }} Request */
/** @typedef {import("../options/options").Settings} Settings */
/** @typedef {import("../engine/exchange").Identity["body"]} Body */

/** @type {Set<string>} The body of an arriving request is captured if the request has one of these headers. */
const markers = new Set();
let largestLimit = 0;
let expectsForms = false;
let isTapping = false;
/** @type {import("../engine/binding").Binding} */
let summarizer;

/** @type {(limit: number, size: number, chunks: number) => boolean} */
const exceeds = (limit, size, chunks) => size > limit || (chunks - 1024) * CHUNK_COST > limit;

/** @param {Request} req Other runtimes and test clients have their own streams, whose reading Idem cannot take over. */
const isFromNode = (req) =>
  (req instanceof IncomingMessage || /** @type {unknown} */ (req) instanceof Http2ServerRequest) &&
  !process.versions.bun &&
  !process.versions.deno;

/** Collects a body for its fingerprint. Of a body above HELD_MAX, it keeps only a summary. */
class Digest {
  /** @type {Uint8Array[]} */
  chunks = [];
  /** Is Infinity once the body has exceeded the limit. */
  size = 0;
  isOver = false;
  /** @type {Buffer | undefined} */
  summary;
  /** @type {Buffer | undefined} The start of a summarized body, since a form's key can stand before a large file. */
  start;
  /** @type {unknown} Why the body could not be hashed. */
  #failure;
  /** @type {object | undefined} */
  #hashing;
  #count = 0;
  #type;
  #keepsStart;

  /**
   * @param {unknown} type The Content-Type.
   * @param {number} limit
   * @param {boolean} keepsStart
   */
  constructor(type, limit, keepsStart) {
    this.limit = limit;
    this.#type = type;
    this.#keepsStart = keepsStart;
  }

  /** @param {Uint8Array | null | undefined} chunk null ends the body. */
  note(chunk) {
    try {
      this.#note(chunk);
    } catch (error) {
      // Memory has run out. A throw from here would reach Node's parser, and end the process.
      this.#failure = error;
      this.chunks = [];
      this.isOver = true;
    }
  }

  /** @param {Uint8Array | null | undefined} chunk */
  #note(chunk) {
    if (chunk) {
      this.size += chunk.length;
      this.chunks.push(chunk);
      if (exceeds(this.limit, this.size, ++this.#count)) {
        this.chunks = [];
        this.size = Infinity;
      } else if (this.size > HELD_MAX) {
        if (this.#keepsStart && !this.#hashing) this.start = Buffer.concat(this.chunks, HELD_MAX);
        this.#hashing ??= summarizer.beginSummary(Buffer.from(String(this.#type ?? ""), "latin1"));
        for (const held of this.chunks.splice(0)) summarizer.extendSummary(this.#hashing, held);
      }
    }
    if (chunk === null && this.#hashing) this.summary = summarizer.endSummary(this.#hashing);
    this.isOver = chunk === null || this.size === Infinity;
  }

  /**
   * Returns what the fingerprint needs of a body that is over, or throws the request's refusal.
   * @param {Settings} settings
   * @returns {Body}
   */
  finish(settings) {
    if (this.size > settings.maxBody) throw tooLarge(settings);
    if (this.#failure) {
      const message = "Idem ran out of memory, so it has refused a request. Raise the process's limit on memory.";
      warn(settings, "store", message, { error: this.#failure });
      const detail = "This attempt was not executed, because the service is short of memory. Retry with the same key.";
      throw new IdemError("store-unavailable", detail, 503);
    }
    return this.summary ? { summary: this.summary, start: this.start } : this.chunks;
  }
}

class Tap extends Digest {
  /** @type {(() => void) | undefined} Is set while a guard waits for the rest of the body. */
  wake;
  /** @type {Backlog | undefined} */
  backlog;

  /** @param {Request} req */
  constructor(req) {
    super(req.headers["content-type"], largestLimit, expectsForms);
    const push = req.push;
    // Assign this function, like any other that a request holds, to a variable first. If it were assigned directly to a
    // property, V8 would allocate it in the old generation. It would then keep the request alive until a full garbage
    // collection.
    /** @type {Request["push"]} */
    const tapped = (chunk, encoding) => {
      const bytes = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
      const wasOver = this.isOver;
      if (!wasOver) this.note(bytes);
      const endsNow = this.isOver && !wasOver;
      if (endsNow) this.wake?.();
      const isAwaited = this.wake !== undefined && !this.isOver;
      if (isAwaited && this.size > HELD_MAX && isFromNode(req)) this.backlog ??= new Backlog(req, push);
      if (!this.backlog || this.backlog.isDrained) return push.call(req, chunk, encoding) || isAwaited;
      if (bytes !== undefined) this.backlog.add(bytes);
      if (endsNow) this.backlog.release();
      return isAwaited;
    };
    req.push = tapped;
  }
}

/**
 * Starts capturing the body, unless part of the body has already arrived.
 * @param {Request} req
 */
function tap(req) {
  const state = getState(req);
  if (!state.tap && !req.readableDidRead && !req.readableEnded && req.readableLength === 0) state.tap = new Tap(req);
  return state.tap;
}

/** @param {any} message */
function noteArrival({ request }) {
  for (const name of markers) if (request.headers[name] !== undefined) tap(request);
}

/** @param {import("../engine/binding").Binding} binding */
function startTapping(binding) {
  summarizer ??= binding; // Keep the first binding, because a summary must be finished by the engine that began it.
  if (isTapping) return;
  isTapping = true;
  arrivals.subscribe(noteArrival);
  undoAtLastClose(arrivals, stopTapping);
}

function stopTapping() {
  isTapping = false;
  arrivals.unsubscribe(noteArrival);
  forgetForms();
  markers.clear();
  largestLimit = 0;
  expectsForms = false;
}

/**
 * From now on, captures the body of each request that a guard with these settings may have to fingerprint.
 * @param {Settings} settings
 */
function expectBodies({ options, contract, keyHeader, maxBody }) {
  if (contract?.isForForms && !expectsForms) {
    expectsForms = true;
    expectForms();
  }
  const hasKeyHeader = typeof options.key !== "function" && !contract;
  for (const name of hasKeyHeader ? [keyHeader] : ["content-length", "transfer-encoding"]) markers.add(name);
  largestLimit = Math.max(largestLimit, maxBody);
}

/** @param {Settings} settings */
const tooLarge = ({ standIns: { tooLarge: reply } }) =>
  new IdemError("body-too-large", reply.body.toString(), reply.status);

/**
 * Resolves to undefined if the client leaves before the body's end.
 * @param {Request} req
 * @param {Tap} noted
 * @param {Settings} settings
 */
async function awaitBody(req, noted, settings) {
  const limit = settings.maxBody;
  if (req.destroyed) return undefined;
  noted.limit = limit;
  await new Promise((resolve) => {
    const wake = () => resolve(undefined);
    req.once("close", (noted.wake = wake));
    // A stream other than Node's would stop when its buffer is full, so ask it for more than the limit.
    const early = req.read(req instanceof IncomingMessage || isFromNode(req) ? 0 : limit + 1);
    if (early) req.unshift(early);
    // Node pauses the source when the request's buffer is full.
    if (req.httpVersionMajor === 1) req.socket?.resume?.();
    else if (isFromNode(req)) Reflect.get(req, "stream")?.resume();
  });
  return noted.isOver && !req.aborted ? readBody(req, settings) : undefined;
}

/**
 * @param {Request} req
 * @param {Settings} settings
 * @returns {Body | Promise<Body | undefined>}
 */
function readBody(req, settings) {
  const limit = settings.maxBody;
  let noted = getState(req).tap;
  if (!noted) {
    if (isUint8Array(req.rawBody) || typeof req.rawBody === "string") return [req.rawBody];
    if (
      Number(req.httpVersionMajor) === 1 &&
      !req.headers["transfer-encoding"] &&
      !Number(req.headers["content-length"]) &&
      !req.readableDidRead
    )
      return [];
    noted = tap(req);
  }
  if (!noted) {
    const event = req.apiGateway?.event; // of serverless-http
    if (typeof event?.body === "string" || Buffer.isBuffer(event?.body))
      return [Buffer.from(event.body, event.isBase64Encoded ? "base64" : "utf8")];
    throw new IdemError(
      "body-unavailable",
      "the request's body arrived before Idem could watch it: " +
        "create guards before the server listens, or give the body " +
        "parser { verify: idem.keepBody } and put it before the guard",
      500,
    );
  }
  if (noted.size > limit || (!noted.isOver && Number(req.headers["content-length"]) > limit)) throw tooLarge(settings);
  // With the server's option optimizeEmptyRequests, Node ends a request that has no body without calling push().
  if (noted.size === 0 && req.readableEnded) return [];
  if (!noted.isOver) return awaitBody(req, noted, settings);
  return noted.finish(settings);
}

/**
 * @param {Request} req
 * @param {unknown} _res
 * @param {Uint8Array} body
 */
function keepBody(req, _res, body) {
  if (!getState(req).tap) req.rawBody = body;
}

exports.Digest = Digest;
exports.HELD_MAX = HELD_MAX;
exports.Tap = Tap;
exports.exceeds = exceeds;
exports.expectBodies = expectBodies;
exports.keepBody = keepBody;
exports.noteArrival = noteArrival;
exports.readBody = readBody;
exports.startTapping = startTapping;
exports.tap = tap;
exports.tooLarge = tooLarge;
