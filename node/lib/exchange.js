// The conversation with the engine about one request or job.
"use strict";
const { describeScope } = require("./options");
const { publishResult, warn } = require("./report");
const { COMMAND, REPLY, TRUSTS } = require("./wire");

/** @typedef {import("./wire").Bytes} Bytes */
/** @typedef {import("./wire").Reply} Reply */

/**
 * @typedef {object} Identity
 * @property {number} keyLines How often the key was sent.
 * @property {string} key
 * @property {Bytes} scope
 * @property {Bytes} formerScope
 * @property {Bytes} operation
 * @property {string} label
 * @property {Bytes[]} body
 * @property {import("node:http").IncomingHttpHeaders} headers
 */

/**
 * @typedef {object} Recording
 * @property {number} status 0: there is no response.
 * @property {string} reason
 * @property {string} fields
 * @property {Bytes | undefined} body Undefined: it is not kept.
 * @property {boolean} whole
 * @property {string} outcome The one that the user has chosen, or "".
 */

/** @typedef {(attempt: import("..").Attempt) => Promise<Recording | "not-executed" | undefined>} Ask */

/** @type {Recording} */
const NO_RESPONSE = { status: 0, reason: "", fields: "", body: undefined, whole: false, outcome: "" };

class Exchange {
  /** @type {"claiming" | "withdrawn" | "executing" | "settling"} */
  stage = "claiming";
  /** @type {((reply: Reply) => void) | undefined} */
  onLate;
  #engine;
  #number;
  #request;
  /** @type {Reply | undefined} */
  #last;
  /** @type {((reply: Reply) => void) | undefined} */
  #wake;

  /**
   * Begins the exchange. Call claim() at once.
   * @param {import("./engine").Engine} engine
   * @param {import("./options").Settings} settings
   * @param {Identity} identity
   * @param {unknown} request For events.
   */
  constructor(engine, settings, { keyLines, key, scope, formerScope, operation, label, body, headers }, request) {
    this.#engine = engine;
    this.#request = request;
    const lastEventId = String(headers["last-event-id"] ?? "");
    const type = String(headers["content-type"] ?? "");
    this.#number = engine.add(this);
    try {
      this.#send(COMMAND.BEGIN, (out) => {
        const start = out.open();
        out.bytes(settings.encoded).bytes(label).bytes(lastEventId, "latin1").number(headers["idempotency-attempt"] !== undefined).close(start);
        out.number(keyLines).bytes(key);
        for (const each of [scope, formerScope]) {
          const { trust, encoding } = describeScope(settings, each, headers);
          out.bytes(each, encoding).number(each.length > 0 && TRUSTS.indexOf(trust));
        }
        out.bytes(operation).bytes(type, "latin1");
        for (const chunk of body) out.raw(chunk);
      }, true);
    } catch (error) {
      engine.remove(this.#number);
      throw error;
    }
  }

  /**
   * After the last reply, the number belongs to another exchange.
   * @param {number} command
   * @param {(out: import("./wire").Writer) => void} [writeRest]
   * @param {boolean} [mayThrow]
   */
  #send(command, writeRest, mayThrow) {
    if (!this.#last) this.#engine.send(command, this.#number, writeRest, mayThrow);
  }

  /** @param {Recording} recording */
  #respond(recording) {
    const { status, whole, outcome, reason, fields, body } = recording;
    try {
      this.#send(COMMAND.RESPOND, (out) => {
        out.number(status).number(whole).bytes(outcome).number(body !== undefined).bytes(reason, "latin1").bytes(fields, "latin1").raw(body ?? "");
      }, body !== undefined);
    } catch (error) {
      warn("result-not-kept", "A body or a job's result could not be copied, so its duplicates get response-not-kept.", { error });
      this.#respond({ ...recording, body: undefined });
    }
  }

  /** @param {Reply} reply */
  receive(reply) {
    if (reply.type >= REPLY.PASS) this.#last = reply;
    if (reply.type !== REPLY.LATE) this.#wake?.(reply);
    else if (this.stage === "executing") this.onLate?.(reply);
  }

  /** @returns {Reply | Promise<Reply>} */
  #nextReply() {
    return this.#last ?? new Promise((resolve) => (this.#wake = resolve));
  }

  /**
   * Resolves to EXECUTE, or to the last reply.
   * @param {Ask} ask
   * @param {() => boolean} [isWanted] Tells whether anybody still waits for the execution.
   */
  async claim(ask, isWanted) {
    for (;;) {
      const reply = await this.#nextReply();
      if (this.#last) {
        publishResult(this.#last, false, this.#request);
        return this.#last;
      }
      if (isWanted?.() === false) this.withdraw();
      if (this.stage === "withdrawn") continue;
      if (reply.type === REPLY.EXECUTE) {
        this.stage = "executing";
        return reply;
      }
      this.#ask(ask, reply); // The engine limits its time.
    }
  }

  /**
   * @param {Ask} ask
   * @param {Reply} reply
   */
  async #ask(ask, { id, attempt }) {
    const answer = await ask({ id, attempt }).catch((error) => warn("ask-failed", "ask() failed, so the key stays in doubt.", { id, error }));
    if (answer === "not-executed") this.#send(COMMAND.RETRY);
    else this.#respond(answer ?? NO_RESPONSE);
  }

  /** Leaves the key as it was, unless the handler has been called. */
  withdraw() {
    if (this.stage !== "claiming") return;
    this.stage = "withdrawn";
    this.#send(COMMAND.WITHDRAW);
  }

  /** Stops a duplicate's wait. A first request is still executed, as it would be without Idem. */
  leave() {
    this.#send(COMMAND.LEAVE);
  }

  /** Restarts the handler's timeout. */
  progress() {
    this.#send(COMMAND.PROGRESS);
  }

  /** @param {Recording} recording Only the first one counts. */
  settle(recording) {
    if (this.stage !== "executing") return;
    this.stage = "settling";
    this.#respond(recording);
  }

  /** Resolves to the last reply of an execution: after settle(), or when the engine gives up. */
  async end() {
    const reply = await this.#nextReply();
    publishResult(reply, true, this.#request);
    return reply;
  }
}

module.exports = { Exchange, NO_RESPONSE };
