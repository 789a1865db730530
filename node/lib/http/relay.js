// Handles one execution of a fetch handler: reads the handler's Response, passes it to the engine to be recorded, and
// makes the Response for the client. execution.js does the same for Node's own responses.
"use strict";
const { OutgoingMessage } = require("node:http");
const { setImmediate } = require("node:timers/promises");
const { POLICIES, repeatsNonce } = require("../base/nonce");
const { warn } = require("../base/report");
const {
  describeResponse,
  findKeptMax,
  getHeaders,
  hasBody,
  isEventStream,
  listWebHeaders,
  mergeHeaders,
} = require("../base/response");
const { REPLY } = require("../base/wire");
const { NO_RESPONSE } = require("../engine/exchange");

/** @typedef {import("../base/wire").Reply} Reply */
/** @typedef {import("../base/response").Headers} HeaderMap */

/**
 * @typedef {object} Result What a handler has produced.
 * @property {Response} response
 * @property {boolean} [isForeign] Its status is that of another API's error.
 * @property {boolean} [isSent] Other code has already answered the client, bypassing Idem.
 * @property {string[]} [cookies] The cookies that the framework will add to the response later.
 */

/** @type {(...sources: unknown[]) => HeaderMap} A later source replaces the fields of an earlier one, except for cookies. */
function toHeaderMap(...sources) {
  const message = new OutgoingMessage();
  for (const source of sources) mergeHeaders(message, source);
  return getHeaders(message);
}

/** @type {(status: number, statusText: string, map: HeaderMap, body: any) => Response} */
function makeResponse(status, statusText, map, body) {
  const headers = new Headers();
  for (const [name, values] of map.values()) for (const value of [values].flat()) headers.append(name, String(value));
  return new Response(hasBody(status) && status !== 205 ? body : null, { status, statusText, headers });
}

/** @type {(reply: Reply, earlier: HeaderMap) => Response} */
function toResponse({ status, reason, fields, body }, earlier) {
  const statusText = /^\d+ ([\t -~]+)$/.exec(reason)?.[1] ?? "";
  return makeResponse(
    status,
    statusText,
    toHeaderMap(earlier.values(), fields),
    body.length > 0 ? Buffer.from(body) : null,
  );
}

/**
 * Returns the handler's headers, with the policies that the client has got if its replay needs them. Middleware such as
 * secureHeaders() sets a policy only after the handler, and so also replaces the handler's.
 * @type {(own: HeaderMap, outer: HeaderMap, body: import("../base/wire").Bytes | undefined) => HeaderMap}
 */
function addOuterPolicies(own, outer, body) {
  const headers = new Map(own);
  for (const name of POLICIES) {
    const policy = outer.get(name);
    if (policy && (own.has(name) || repeatsNonce(String(policy[1]), body, own.has("content-encoding"))))
      headers.set(name, policy);
  }
  return headers;
}

function ignore() {}

class Relay {
  /** The client has got the handler's own response. */
  isOriginal = false;
  /** The head of the handler's response. */
  #original = { status: 0, statusText: "", headers: /** @type {[string, string][]} */ ([]) };
  /** @type {Buffer[]} The body so far, unless that exceeds findKeptMax(). */
  #chunks = [];
  /** @type {ReadableStreamDefaultController | undefined} Is set while the client reads a stream. */
  #client;
  /**
   * The last byte of a stream with a Content-Length. Like the stream's end, it is held back until the store has
   * answered.
   * @type {Buffer | undefined}
   */
  #finalByte;
  #isStream = false;
  #clientLeft = false;
  #hasFinished = false;
  #stopper = new AbortController();
  /** @type {(response: Response) => void} Gives the client its Response. Only the first call has an effect. */
  #answer = ignore;
  /** @type {(value?: unknown) => void} */
  #resume = ignore;
  #exchange;
  #settings;
  #earlier;
  #outer;

  /**
   * @param {import("../engine/exchange").Exchange} exchange
   * @param {import("../options/options").Settings} settings
   * @param {HeaderMap} earlier The headers that earlier middleware has set.
   * @param {import("./outer").Outer} [outer] With it, a success is recorded only after outer middleware has answered.
   */
  constructor(exchange, settings, earlier, outer) {
    this.#outer = outer;
    this.#exchange = exchange;
    this.#settings = settings;
    this.#earlier = earlier;
  }

  /** The signal is aborted once the handler's response can no longer be recorded. */
  get signal() {
    return this.#stopper.signal;
  }

  /**
   * @param {Promise<Result>} result
   * @param {(reply: Reply) => boolean} [dismiss] Tries to send the reply LATE directly to the client. It is for a
   *   framework that cannot take a Response while the handler runs.
   * @returns {Promise<Response>}
   */
  run(result, dismiss) {
    /** @param {Reply} reply */
    const onTimeout = (reply) => {
      if (reply.type === REPLY.CLOSE) return this.#stopper.abort();
      if (this.#isStream || this.#clientLeft || dismiss?.(reply) === false) return;
      if (!dismiss) this.#answer(toResponse(reply, this.#earlier));
      this.leave();
    };
    // Assign the function through a variable. V8 would allocate a directly assigned function in the old generation,
    // where it would keep the request alive longer. See Tap in body.js.
    this.#exchange.onTimeout = onTimeout;
    result
      .then((produced) => this.#record(produced))
      .catch((error) => {
        warn(this.#settings, "not-sent", "A response could not be read, so its key is in doubt.", { error });
        this.#exchange.settle(NO_RESPONSE);
      });
    return new Promise((resolve, reject) => {
      this.#answer = resolve;
      this.#exchange
        .end()
        .then((reply) => this.#finish(reply))
        .catch(reject);
    });
  }

  /** From now on, the handler's output is recorded, but not sent to the client. */
  leave() {
    this.#clientLeft = true;
    this.#client?.close();
    this.#client = undefined;
    this.#resume();
    if (this.#isStream) this.#exchange.linger();
  }

  // ---- from the handler ----

  /** @param {Result} result */
  async #record({ response, isForeign, isSent, cookies = [] }) {
    if (isSent) {
      const message =
        "A response has bypassed Idem while the handler was running, so the key is in doubt. " +
        "Return the response from the handler, and use Idem's option timeout instead of Hono's timeout().";
      warn(this.#settings, "sent-past", message);
      return this.#exchange.settle(NO_RESPONSE);
    }
    const { status, statusText } = response;
    this.#original = { status, statusText, headers: listWebHeaders(response) };
    const headers = toHeaderMap(
      cookies.map((cookie) => ["Set-Cookie", cookie]),
      this.#original.headers,
    );
    const length = Number(headers.get("content-length")?.[1]);
    if (response.body && isEventStream(headers)) this.#beginStream();
    const size = response.body ? await this.#read(response.body.getReader(), length) : 0;
    const hasEnded = size !== undefined;
    const body = hasEnded && size <= findKeptMax(this.#settings) ? Buffer.concat(this.#chunks) : undefined;
    const end = { body, size: size ?? 0, hasEnded, isForeign };
    const head = { status, reason: statusText, headers };
    // A transaction commits its record together with its work, so that record needs no confirmation.
    if (this.#outer && hasEnded && status < 400 && !this.#settings.hasTransaction && !this.#hasFinished)
      return this.#recordAfter(this.#outer, head, end);
    this.#exchange.settle(describeResponse(this.#settings, head, this.#earlier, end));
  }

  /**
   * Records the handler's success, or else the failure that outer middleware makes of it.
   * @param {import("./outer").Outer} outer
   * @param {import("../base/response").Head} own
   * @param {Parameters<typeof describeResponse>[3]} end
   */
  async #recordAfter(outer, own, end) {
    const seen = outer.watch(own);
    if (outer.isHeld) this.#sendRest();
    const { head, failure } = await seen;
    const earlier = this.#earlier;
    const headers = addOuterPolicies(own.headers, head.headers, end.body);
    const cookies = head.headers.get("set-cookie");
    // A form's second click needs the cookies that middleware has set after the handler, because the browser drops the
    // first response.
    if (cookies && this.#settings.contract?.isForForms) headers.set("set-cookie", cookies);
    if (!failure) return this.#exchange.settle(describeResponse(this.#settings, { ...own, headers }, earlier, end));
    // The handler may have had an effect, so neither an error nor a redirect to the login may free the key.
    const whole = { body: failure, size: failure.length, hasEnded: true, isForeign: true };
    const recording = describeResponse(this.#settings, head, earlier, whole);
    if (head.status < 400) recording.outcome ||= "executed";
    this.#exchange.settle(recording);
  }

  /**
   * Reads the body and returns its size, or undefined if the stream fails or is aborted.
   * @param {ReadableStreamDefaultReader} reader
   * @param {number} length The Content-Length, or NaN.
   */
  async #read(reader, length) {
    const { maxResponse, streams, timeout } = this.#settings;
    const cancel = () => void reader.cancel().catch(() => {}); // cancel() only rejects for a failed stream.
    if (this.signal.aborted) return cancel();
    this.signal.addEventListener("abort", cancel);
    let size = 0;
    let progressAt = performance.now();
    try {
      for (let part = await reader.read(); !part.done; part = await reader.read()) {
        const chunk = Buffer.from(part.value); // The handler may reuse its buffer.
        size += chunk.length;
        if (size > maxResponse || streams) this.#beginStream();
        if (size > findKeptMax(this.#settings)) this.#chunks = [];
        else this.#chunks.push(chunk);
        if (!this.#clientLeft && performance.now() - progressAt > timeout / 100) {
          progressAt = performance.now();
          this.#exchange.progress();
        }
        if (!this.#isStream || this.#finalByte) continue;
        if (size === length) this.#finalByte = chunk.subarray(-1);
        await this.#pass(size === length ? chunk.subarray(0, -1) : chunk);
      }
      return this.signal.aborted ? undefined : size;
    } catch (error) {
      warn(this.#settings, "not-sent", "The stream of a response has failed.", { error });
      return undefined;
    }
  }

  // ---- to the client ----

  /** @type {(body: unknown, fields?: string[]) => void} */
  #sendOriginal(body, fields = []) {
    const { status, statusText, headers } = this.#original;
    const own = headers.filter(([name]) => name !== "idempotency-outcome" && name !== "idempotent-replayed");
    this.isOriginal = true;
    this.#answer(makeResponse(status, statusText, toHeaderMap(own, fields), body));
  }

  #beginStream() {
    if (this.#isStream) return;
    this.#isStream = true;
    if (this.#clientLeft) return this.#exchange.linger();
    const stream = new ReadableStream(
      {
        start: (client) => void (this.#client = client),
        pull: () => this.#resume(),
        cancel: () => {
          this.#client = undefined;
          this.leave();
        },
      },
      // Buffer up to maxResponse, so that a slow client never delays a response that fits into a record.
      new ByteLengthQueuingStrategy({ highWaterMark: this.#settings.maxResponse + 1 }),
    );
    for (const chunk of this.#chunks) this.#client?.enqueue(chunk);
    this.#sendOriginal(stream);
  }

  /** @param {Buffer} chunk */
  async #pass(chunk) {
    // Without a client there is no backpressure. So yield to the event loop, or an endless stream would block the loop.
    if (!this.#client) return setImmediate();
    this.#client.enqueue(chunk);
    if (Number(this.#client.desiredSize) <= 0) await new Promise((resolve) => (this.#resume = resolve));
  }

  /** @param {string[]} [fields] */
  #sendRest(fields) {
    if (this.#finalByte) this.#client?.enqueue(this.#finalByte);
    this.#client?.close();
    this.#client = undefined;
    if (!this.isOriginal) this.#sendOriginal(this.#chunks.length > 0 ? Buffer.concat(this.#chunks) : null, fields);
  }

  /** @param {Reply} reply The C engine's final reply. */
  #finish(reply) {
    this.#hasFinished = true;
    if (this.#outer?.isHeld) return this.#outer.send(reply);
    if (reply.type === REPLY.RELEASE) return this.#sendRest(reply.fields);
    const client = this.#client;
    this.#client = undefined;
    if (reply.code || reply.type === REPLY.FAIL) this.#stopper.abort();
    client?.error(new Error("idem: the response was cut off, because it could not be recorded"));
    this.#answer(toResponse(reply, this.#earlier));
  }
}

exports.Relay = Relay;
exports.makeResponse = makeResponse;
exports.toHeaderMap = toHeaderMap;
exports.toResponse = toResponse;
