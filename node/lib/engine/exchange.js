// The exchange of messages with the C engine about one request or job. src/host/driver.h shows its stages.
"use strict";
const { findCoding, unpack } = require("../base/gzip");
const { publishResult, refuse, warn, warnByRow } = require("../base/report");
const { COMMAND, PIECE, REPLY } = require("../base/wire");
const { changeAnswer } = require("../options/answers");
const { RESULTS } = require("./counters");

/** @typedef {import("../base/wire").Bytes} Bytes */
/** @typedef {import("../base/wire").Reply} Reply */

/**
 * @typedef {object} Identity
 * @property {Bytes} line The method, a space and the target.
 * @property {import("../base/wire").Fields} fields
 * @property {import("../options/names").Scope} scope
 * @property {import("../options/names").Scope} formerScope
 * @property {string} user The logged-in user's ids and other names, from findUser().
 * @property {Bytes[] | { summary: Buffer, start?: Buffer }} body
 * @property {string | undefined} key "key", "operation" and "label" are set only if an option has computed them.
 * @property {Bytes | undefined} operation
 * @property {string | undefined} label
 * @property {string} [peer] The client's address. It is set only if the route has a contract.
 * @property {number} [arrivedMs] When the request reached the server, in Unix time. It is set only on a route for forms.
 * @property {Buffer} [unpacked] The decompressed body. It is set only if the route has a contract.
 */

/**
 * @typedef {ResponseRecording | JobRecording} Recording
 *
 * @typedef {object} ResponseRecording
 * @property {number} status 0: there is no response.
 * @property {string} reason
 * @property {import("../base/wire").Fields} fields
 * @property {import("../base/wire").Fields} earlier The values that these headers had before the handler ran.
 * @property {Bytes | undefined} body Undefined: it is not kept.
 * @property {number} size The size of all that was written.
 * @property {boolean} hasEnded
 * @property {boolean} [isForeign] The status is that of another API's error.
 * @property {string} outcome What the option "outcome" has returned, or "".
 *
 * @typedef {object} JobRecording
 * @property {boolean} isBytes
 * @property {Bytes | undefined} body Undefined: it is not kept.
 * @property {boolean} [isDenied] The work has called notExecuted().
 * @property {boolean} [isHarmless] The work's error has had no effect.
 * @property {string[]} [errorNames] Set if the work has thrown.
 */

/** @typedef {(attempt: import("../..").Attempt) => Promise<Recording | "not-executed" | undefined>} Ask */

/** @type {Recording} */
const NO_RESPONSE = {
  status: 0,
  reason: "",
  fields: [],
  earlier: [],
  body: undefined,
  size: 0,
  hasEnded: false,
  outcome: "",
};
// A body longer than this is sent to the C engine chunk by chunk, so that it is never copied as a whole.
const WHOLE_MAX = 1024 * 1024;

/** @type {(body: Identity["body"]) => boolean} */
const needsPieces = (body) =>
  Array.isArray(body) && body.length > 1 && body.reduce((size, chunk) => size + chunk.length, 0) > WHOLE_MAX;

/** @type {(out: import("../base/wire").Writer, settings: import("../options/options").Settings, identity: Identity) => void} */
function writeRequest(out, { route, encoded }, identity) {
  const { line, key, operation, label, user, scope, formerScope, peer, arrivedMs, fields, body, unpacked } = identity;
  const start = out.number(route).bytes(encoded).open();
  out.bytes(line).name(key).name(operation).bytes(label).bytes(user);
  out.name(scope.name).number(scope.trust).name(formerScope.name).number(formerScope.trust);
  out.bytes(peer).fields(fields);
  if (arrivedMs) out.number(arrivedMs % 2 ** 32).number(Math.floor(arrivedMs / 2 ** 32));
  out.close(start);
  if ("summary" in body)
    return void out
      .number(PIECE.SUMMARY)
      .bytes(unpacked)
      .bytes(body.summary)
      .raw(body.start ?? "");
  if (needsPieces(body)) return void out.number(PIECE.MORE);
  out.number(PIECE.LAST).bytes(unpacked);
  for (const chunk of body) out.raw(chunk);
}

/** @type {(out: import("../base/wire").Writer, recording: JobRecording) => void} */
function writeResult(out, { isBytes, body, isDenied = false, isHarmless = false, errorNames }) {
  out.number(errorNames !== undefined);
  out.number(isDenied).number(isHarmless).number(isBytes).bytes(body);
  for (const name of errorNames ?? []) out.bytes(name);
}

/** @type {(out: import("../base/wire").Writer, settings: import("../options/options").Settings, recording: ResponseRecording) => void} */
function writeResponse(out, { contract, maxResponse }, recording) {
  const { status, hasEnded, isForeign = false, size, outcome, reason, body, fields, earlier } = recording;
  out.number(status).number(hasEnded).number(isForeign);
  out.number(size).number(size / 2 ** 32);
  out.bytes(outcome).bytes(reason, "latin1").bytes(body).fields(fields).fields(earlier);
  if (contract?.judgesBodies && body && findCoding(fields)) out.fields([]).bytes(unpack(body, maxResponse));
}

/**
 * Tells the C engine that a request has passed unguarded because it had no key. The engine uses that for warnings.
 * @param {import("./engine").Engine} engine
 * @param {import("../options/options").Settings} settings
 * @param {number} status
 * @param {string} line
 * @param {import("../base/wire").Fields} fields
 */
function noteKeyless(engine, { route, encoded }, status, line, fields) {
  if (engine.isClosing) return;
  const channel = engine.connect();
  channel.send(COMMAND.KEYLESS, 0, (out) => out.number(route).bytes(encoded).number(status).bytes(line).fields(fields));
}

class Exchange {
  /** @type {"claiming" | "withdrawn" | "executing" | "settling"} */
  stage = "claiming";
  /**
   * @type {((reply: Reply) => void) | undefined} Is called when the handler times out (REPLY.LATE), or when a stream
   *   without a client must be closed (REPLY.CLOSE).
   */
  onTimeout;
  #engine;
  #settings;
  #channel;
  #number;
  #request;
  #isAsking = false;
  /** The size of the response body that was sent to the engine, or is waiting to be sent: see lane.js. */
  #laneBytes = 0;
  /** @type {import("./lane").Waiter | undefined} */
  #waiter;
  /** @type {Reply | undefined} */
  #last;
  /** @type {((reply: Reply) => void) | undefined} */
  #wake;

  /**
   * Sends the request or job to the C engine. The caller must call claim() immediately afterwards.
   * @param {import("./engine").Engine} engine
   * @param {import("../options/options").Settings} settings
   * @param {Identity} identity
   * @param {unknown} request The object to pass to diagnostics events and to listeners such as onResult.
   */
  constructor(engine, settings, identity, request) {
    refuse(settings.faults.transaction);
    this.#engine = engine;
    this.#settings = settings;
    this.#request = request;
    ({ channel: this.#channel, number: this.#number } = engine.add(this));
    try {
      this.#send(COMMAND.BEGIN, (out) => writeRequest(out, settings, identity), true);
    } catch (error) {
      this.#channel.remove(this.#number);
      throw error;
    }
    engine.counters.requestsInFlight++;
    if (needsPieces(identity.body)) this.#sendPieces(/** @type {Bytes[]} */ (identity.body));
  }

  /** @param {Bytes[]} chunks */
  #sendPieces(chunks) {
    for (const chunk of chunks)
      if (chunk.length > 0) this.#send(COMMAND.BODY, (out) => out.number(PIECE.MORE).bytes(undefined).raw(chunk));
    this.#send(COMMAND.BODY, (out) => out.number(PIECE.LAST).bytes(undefined));
  }

  /**
   * Sends a command, unless the last reply has arrived. After that, another exchange may have this exchange's number.
   * @param {number} command
   * @param {(out: import("../base/wire").Writer) => void} [writeRest]
   * @param {boolean} [mayThrow]
   */
  #send(command, writeRest, mayThrow) {
    if (!this.#last) this.#channel.send(command, this.#number, writeRest, mayThrow);
  }

  /** @param {Recording} recording */
  #respond(recording) {
    try {
      const mayThrow = recording.body !== undefined;
      if ("isBytes" in recording) this.#send(COMMAND.RESULT, (out) => writeResult(out, recording), mayThrow);
      else this.#send(COMMAND.RESPOND, (out) => writeResponse(out, this.#settings, recording), mayThrow);
    } catch (error) {
      warn(
        this.#settings,
        "result-not-kept",
        "A response's body or a job's result could not be copied for its record, so retries get response-not-kept.",
        { error },
      );
      this.#respond({ ...recording, body: undefined });
    }
  }

  /** @param {Recording} recording */
  #respondInTurn(recording) {
    const { body = "" } = recording;
    const size = (this.#laneBytes = Buffer.byteLength(body));
    const lane = this.#channel.chooseLane(size);
    if (size === 0 || lane.tryEnter(size)) return this.#respond(recording);
    // A job may reuse the buffer that it has returned.
    if ("isBytes" in recording && typeof body !== "string") recording.body = Buffer.from(body);
    this.#waiter = {
      size,
      timeoutMs: this.#settings.timeout,
      remind: () => this.progress(),
      enter: () => {
        this.#waiter = undefined;
        this.#respond(recording);
      },
    };
    lane.wait(this.#waiter);
  }

  /** @param {Reply} last */
  #leaveLane({ result }) {
    const lane = this.#channel.chooseLane(this.#laneBytes);
    if (this.#waiter) lane.cancel(this.#waiter);
    else lane.leave(this.#laneBytes, RESULTS[result] === "store_error");
  }

  /** @param {Reply} reply */
  receive(reply) {
    if (reply.code) reply = changeAnswer(this.#settings, reply);
    this.#engine.counters.count(reply, this.#isAsking);
    this.#isAsking = reply.type === REPLY.ASK;
    if (reply.type >= REPLY.PASS) this.#last = reply;
    if (this.#last && this.#laneBytes > 0) this.#leaveLane(reply);
    if (reply.type !== REPLY.LATE && reply.type !== REPLY.CLOSE) this.#wake?.(reply);
    else if (this.stage === "executing") this.onTimeout?.(reply);
  }

  /** Whether the C engine has let the request pass unguarded. */
  get hasPassed() {
    return this.#last?.type === REPLY.PASS;
  }

  /** @param {boolean} wasOpen */
  findStandIn(wasOpen) {
    const { unopened, lostBefore, lostAfter } = this.#settings.standIns;
    if (!wasOpen) return unopened;
    return this.stage === "claiming" || this.stage === "withdrawn" ? lostBefore : lostAfter;
  }

  /** @returns {Reply | Promise<Reply>} */
  #nextReply() {
    return this.#last ?? new Promise((resolve) => (this.#wake = resolve));
  }

  /** @type {(last: Reply, wasExecuted: boolean) => void} */
  #report(last, wasExecuted) {
    publishResult(last, wasExecuted, this.#request);
    this.#engine.hook?.reportReply(this.#settings, this.#request, last);
  }

  /**
   * Waits for the C engine's decision. Resolves to REPLY.EXECUTE, or to a final reply such as a replay or a refusal.
   * @param {Ask} ask
   * @param {() => boolean} [isWanted] Returns false if the handler should no longer be called.
   */
  async claim(ask, isWanted) {
    for (;;) {
      const reply = await this.#nextReply();
      if (this.#last) {
        this.#report(this.#last, false);
        return this.#last;
      }
      if (isWanted?.() === false) this.withdraw();
      if (this.stage === "withdrawn") continue;
      if (reply.type === REPLY.EXECUTE) {
        this.stage = "executing";
        return reply;
      }
      this.#ask(ask, reply); // Not awaited, because the C engine enforces the timeout of ask().
    }
  }

  /**
   * @param {Ask} ask
   * @param {Reply} reply
   */
  async #ask(ask, { id, attempt }) {
    const answer = await ask({ id, attempt }).catch((error) => warnByRow(this.#settings, "ASK_THREW", { id, error }));
    if (answer === "not-executed") this.#send(COMMAND.RETRY);
    else this.#respond(answer ?? NO_RESPONSE);
  }

  /** Cancels the request, and leaves its key as it was. Does nothing once the handler has been called. */
  withdraw() {
    if (this.stage !== "claiming") return;
    this.stage = "withdrawn";
    this.#send(COMMAND.WITHDRAW);
  }

  /** Ends the request or job without waiting for its handler's response. */
  giveUp() {
    this.withdraw();
    this.settle(NO_RESPONSE);
    if (this.#waiter) this.#channel.chooseLane(this.#laneBytes).admit(this.#waiter);
  }

  /** Stops a duplicate's wait. A first request is still executed, as it would be without Idem. */
  leave() {
    this.#send(COMMAND.LEAVE);
  }

  /** Starts the timer that limits how long a stream may continue after its client has left. */
  linger() {
    this.#send(COMMAND.LINGER);
  }

  /** Restarts the handler's timeout. */
  progress() {
    this.#send(COMMAND.PROGRESS);
  }

  /**
   * Sends the handler's response or the job's result to the C engine. Only the first call has an effect.
   * @param {Recording} recording
   */
  settle(recording) {
    if (this.stage !== "executing") return;
    this.stage = "settling";
    if (!this.#last) this.#respondInTurn(recording);
  }

  /**
   * Resolves to the C engine's final reply, which comes after settle(), or when the engine stops waiting for the
   * handler.
   */
  async end() {
    const reply = await this.#nextReply();
    this.#report(reply, true);
    return reply;
  }
}

exports.Exchange = Exchange;
exports.NO_RESPONSE = NO_RESPONSE;
exports.noteKeyless = noteKeyless;
