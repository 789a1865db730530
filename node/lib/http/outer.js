// Sees what the middleware around Hono's guard makes of a handler's success, and holds that response back until the
// store has answered. Such middleware may commit the handler's work after next(), and that commit may fail.
"use strict";
const { setImmediate } = require("node:timers");
const { listNeededPolicies } = require("../base/nonce");
const { warn } = require("../base/report");
const { ABOUT_BODY, applyReply, getHeaders, mergeHeaders, setHeaders } = require("../base/response");
const { REPLY } = require("../base/wire");
const { Capture } = require("./capture");

/** @typedef {import("../base/response").Head} Head */
/** @typedef {import("../base/response").Headers} Headers */
/** @typedef {import("../base/wire").Reply} Reply */

/**
 * @typedef {object} Seen
 * @property {Head} head The head of the outer response.
 * @property {Buffer} [failure] The body of the outer response, if that response denies the handler's success.
 */

/** @param {number} status */
const isRedirect = (status) => status >= 300 && status < 400 && status !== 304;

/** @type {(head: Head) => Seen} For a failure whose body cannot be had. */
function withoutBody({ status, reason, headers }) {
  const kept = [...headers].filter(([name]) => name === "location" || !ABOUT_BODY.test(name));
  return { head: { status, reason, headers: new Map(kept) }, failure: Buffer.alloc(0) };
}

class Outer {
  /** @type {Capture | undefined} */
  #capture;
  /** @type {Head | undefined} */
  #head;
  /** @type {Buffer[]} */
  #chunks = [];
  #size = 0;
  #hasEnded = false;
  /** @type {Reply | undefined} */
  #reply;
  /** @type {Head} */
  #own = { status: 0, reason: "", headers: new Map() };
  /** @type {(seen: Seen) => void} Only the first call has an effect. */
  #resolve = () => {};
  #res;
  #settings;
  #earlier;
  #hasThrown;

  /**
   * @param {import("../base/response").Response} res
   * @param {import("../options/options").Settings} settings
   * @param {Headers} earlier The headers that earlier middleware has set.
   * @param {() => boolean} hasThrown Returns whether outer middleware has thrown an error since the handler's end.
   */
  constructor(res, settings, earlier, hasThrown) {
    this.#res = res;
    this.#settings = settings;
    this.#earlier = earlier;
    this.#hasThrown = hasThrown;
  }

  /** Whether the client's response waits for send(). */
  get isHeld() {
    return this.#capture !== undefined;
  }

  /** @param {number} status */
  #isFailure(status) {
    return status >= 400 || this.#hasThrown() || (isRedirect(status) && !isRedirect(this.#own.status));
  }

  /**
   * Resolves when outer middleware has answered. Call this before that middleware gets the end of the handler's body.
   * @param {Head} own The head of the handler's response.
   * @returns {Promise<Seen>}
   */
  async watch(own) {
    const res = this.#res;
    this.#own = own;
    if (res.headersSent) {
      // The handler's response is a stream, so outer middleware could finish first.
      const head = { status: res.statusCode, reason: "", headers: new Map() };
      return this.#isFailure(head.status)
        ? withoutBody({ ...head, status: head.status < 400 ? 500 : head.status })
        : { head };
    }
    this.#capture = new Capture(res, this);
    return new Promise((resolve) => (this.#resolve = resolve));
  }

  /** @param {Reply} reply A replay keeps the policies that its body needs, although outer middleware replaces them. */
  keepPolicies(reply) {
    const policies = listNeededPolicies(reply);
    if (policies.length === 0) return;
    /** @type {Capture} */
    const capture = new Capture(this.#res, {
      takeHead: ({ status }) => {
        // Another status means that outer middleware sends a page of its own.
        if (status === reply.status) setHeaders(this.#res, policies);
        capture.isOpen = true;
        capture.callReal("writeHead", status);
      },
      takeChunk: (chunk) => capture.callReal("write", chunk),
      takeEnd: (chunk) => void capture.callReal("end", chunk),
    });
  }

  // ---- from outer middleware ----

  /** @param {Head} head */
  takeHead(head) {
    this.#head = head;
    if (this.#reply) return queueMicrotask(() => this.send(/** @type {Reply} */ (this.#reply)));
    if (!this.#isFailure(head.status)) return this.#resolve({ head });
    // Hono's server never ends a streamed body once the client has left.
    const giveUp = () => this.#resolve(withoutBody(head));
    if (this.#res.destroyed || Reflect.get(this.#res, "stream")?.closed) setImmediate(giveUp);
    else this.#res.once("close", giveUp);
  }

  /** @param {Buffer} chunk */
  takeChunk(chunk) {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    if (this.#size <= this.#settings.maxResponse) return true;
    this.#resolve(withoutBody(/** @type {Head} */ (this.#head)));
    return false;
  }

  /** @param {import("../base/wire").Bytes} last */
  takeEnd(last) {
    this.#hasEnded = true;
    this.takeChunk(Buffer.from(last));
    const head = /** @type {Head} */ (this.#head);
    if (this.#isFailure(head.status)) this.#resolve({ head, failure: Buffer.concat(this.#chunks) });
  }

  // ---- to the client ----

  /** @param {Reply} reply The C engine's final reply. If outer middleware still runs, the reply waits for it. */
  send(reply) {
    const capture = /** @type {Capture} */ (this.#capture);
    this.#reply = reply;
    if (!this.#head) return;
    try {
      if (reply.type === REPLY.RELEASE) this.#release(capture, reply);
      else this.#replace(capture, reply);
    } catch (error) {
      warn(this.#settings, "not-sent", "A response could not be sent, so its connection was closed.", {
        id: reply.id,
        error,
      });
      this.#res.destroy();
    }
  }

  /** @type {(capture: Capture, reply: Reply) => void} */
  #release(capture, { fields }) {
    mergeHeaders(this.#res, fields);
    capture.isOpen = true;
    const body = Buffer.concat(this.#chunks);
    if (this.#hasEnded) capture.callReal("end", body.length > 0 ? body : undefined);
    else if (capture.callReal("write", body)) this.#res.emit("drain");
  }

  /** @type {(capture: Capture, reply: Reply) => void} Keeps the headers of other middleware, such as those of CORS. */
  #replace(capture, reply) {
    const res = this.#res;
    /** @type {(headers: Headers, name: string) => string[]} */
    const listLines = (headers, name) => [headers.get(name)?.[1] ?? []].flat().map(String);
    const headers = getHeaders(res);
    for (const [lower, [name]] of headers) {
      const own = listLines(this.#own.headers, lower).filter((line) => !listLines(this.#earlier, lower).includes(line));
      const kept = ABOUT_BODY.test(lower) ? [] : listLines(headers, lower).filter((line) => !own.includes(line));
      if (kept.length > 0) res.setHeader(name, kept);
      else res.removeHeader(name);
    }
    applyReply(res, reply);
    capture.callReal("end", reply.body);
  }
}

exports.Outer = Outer;
