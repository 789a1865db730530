// An open store. It sends commands to the driver in batches, and hands each reply to its exchange.
"use strict";
const { clearTimeout, setImmediate, setTimeout } = require("node:timers");
const { Counters } = require("./counters");
const { IdemError, publishWarning, warn } = require("./report");
const { EMPTY, REPLY, Reader, Writer } = require("./wire");

const OUTBOX_BYTES = 64 * 1024;
// So many commands go at once, so that the store works on them while JavaScript reads more requests.
const BATCH = 32;
const FAILURE = {
  type: REPLY.FAIL,
  attempt: 0,
  outcome: undefined,
  status: 0,
  isRepeat: false,
  kind: 0,
  result: 0,
  id: "",
  code: "",
  reason: "",
  fields: [],
  coding: "",
  body: EMPTY,
};

/** @typedef {{ receive(reply: import("./wire").Reply): void, withdraw(): void }} Receiver */

/** @type {Set<Engine>} */
const running = new Set();
const stopAll = () => running.forEach((engine) => engine.stop());

class Engine {
  kind = "";
  encrypted = false;
  schema = "idem";
  counters = new Counters();
  /** @type {any} Undefined once the engine is stopped. */
  #handle;
  /** @type {(Receiver | undefined)[]} */
  #exchanges = [];
  /** @type {number[]} */
  #freeNumbers = [];
  #active = 0;
  #outbox = new Writer(OUTBOX_BYTES);
  #queued = 0;
  /** @type {Promise<void> | undefined} */
  #closing;
  #whenIdle = () => {};
  #whenAbandoned = () => {};

  /**
   * @param {import("./binding").Binding} binding
   * @param {import("./options").Settings} settings Those of open().
   */
  constructor(binding, settings) {
    this.binding = binding;
    this.settings = settings;
  }

  /** @param {string} uri */
  async open(uri) {
    ({
      handle: this.#handle,
      kind: this.kind,
      encrypted: this.encrypted,
    } = await this.binding.open(uri, this.#receive));
    this.schema = new URLSearchParams(uri.slice(uri.lastIndexOf("?"))).get("schema") ?? this.schema;
    if (running.add(this).size === 1) process.on("exit", stopAll);
  }

  /** Throws unless a transaction can write this store's records. */
  requireTransactions() {
    if (this.kind !== "postgres" || this.encrypted)
      throw new TypeError("idem: the option transaction needs a PostgreSQL store without key_file");
  }

  get isClosed() {
    return this.#closing !== undefined || !this.#handle;
  }

  /**
   * Returns the number of a new exchange, which keeps Node running until its last reply.
   * @param {Receiver} exchange
   */
  add(exchange) {
    if (this.isClosed) throw new IdemError("store-unavailable", "the store is closed, so nothing was executed", 503);
    const number = this.#freeNumbers.pop() ?? this.#exchanges.length;
    this.#exchanges[number] = exchange;
    if (this.#active++ === 0) this.binding.ref(this.#handle, true);
    return number;
  }

  /** @param {number} number Of an exchange that has ended, or has sent nothing. */
  remove(number) {
    this.#exchanges[number] = undefined;
    this.#freeNumbers.push(number);
    if (--this.#active > 0) return;
    if (this.#handle) this.binding.ref(this.#handle, false);
    this.#whenIdle();
  }

  /**
   * @param {number} command
   * @param {number} number
   * @param {(out: Writer) => void} [writeRest]
   * @param {boolean} [mayThrow] The caller copes with a command that cannot be encoded. Otherwise that stops the engine.
   */
  send(command, number, writeRest, mayThrow = false) {
    const out = this.#outbox;
    const length = out.length;
    try {
      const start = out.number(command).number(number).open();
      writeRest?.(out);
      out.close(start);
    } catch (error) {
      out.length = length;
      if (mayThrow) throw error;
      this.#fail(error);
    }
    if (++this.#queued === BATCH || out.length > OUTBOX_BYTES / 2) this.flush();
    else if (this.#queued === 1) setImmediate(this.flush);
  }

  flush = () => {
    const { buffer, length } = this.#outbox;
    this.#outbox.length = this.#queued = 0;
    if (buffer.length > OUTBOX_BYTES) this.#outbox = new Writer(OUTBOX_BYTES);
    try {
      if (length > 0 && this.#handle) this.binding.send(this.#handle, buffer, length);
    } catch (error) {
      this.#fail(error);
    }
  };

  /** @param {Buffer | string | null} message */
  #receive = async (message) => {
    if (message === null) return this.#fail();
    if (typeof message === "string")
      return warn(this.settings, "store", message.replace(/\bidem init\b(?! STORE --)/, "npx idem-middleware init"));
    for (const reader = new Reader(message); reader.hasMore;) {
      const reply = reader.reply();
      this.#dispatch(reply);
      // This handler starts before the next one counts as started, so if it exits, that one's key is not in doubt.
      if (reply.type === REPLY.EXECUTE) await undefined;
    }
  };

  /** @param {import("./wire").Reply} reply */
  #dispatch(reply) {
    const exchange = this.#exchanges[reply.number];
    if (reply.type === REPLY.WARN) {
      return publishWarning(
        { code: reply.code, message: reply.body.toString(), id: reply.id || undefined },
        reply.isRepeat,
      );
    }
    exchange?.receive(reply);
    if (exchange && reply.type >= REPLY.PASS) this.remove(reply.number);
  }

  /**
   * After a lost message the two sides disagree about their exchanges, so all of them end.
   * @param {unknown} [error]
   */
  #fail(error) {
    warn(this.settings, "stopped", "Idem ran out of memory and refuses all requests. Restart the process.", { error });
    this.#abandon();
  }

  #abandon() {
    this.stop();
    this.#whenAbandoned();
    this.#exchanges.forEach((_, number) => this.#dispatch({ ...FAILURE, number }));
  }

  #takeHandle() {
    const handle = this.#handle;
    this.#handle = undefined;
    if (running.delete(this) && running.size === 0) process.off("exit", stopAll);
    return handle;
  }

  /** Closes at once. Responses are still recorded, and only the keys of running handlers are left in doubt. */
  stop() {
    for (const exchange of this.#exchanges) exchange?.withdraw();
    this.flush();
    if (!this.#handle) return;
    this.binding.ref(this.#handle, false);
    this.binding.stop(this.#takeHandle());
  }

  /** @param {number} graceMs How long the engine may go on with records that the store has failed to take. */
  close(graceMs) {
    return (this.#closing ??= (async () => {
      if (this.#active > 0) await new Promise((resolve) => (this.#whenIdle = () => resolve(undefined)));
      const abandoned = new Promise((resolve) => (this.#whenAbandoned = () => resolve(undefined)));
      if (this.#handle) await Promise.race([this.binding.close(this.#handle, graceMs), abandoned]);
      this.#takeHandle(); // only now, so that an exit can stop the wait
    })());
  }

  /** @param {number} timeoutMs After it, the keys of running handlers are left in doubt. */
  closeWithin(timeoutMs) {
    const timer = setTimeout(() => {
      const message =
        `close() has reached its timeout with ${this.counters.requestsInFlight} requests or jobs unfinished. ` +
        'Find the keys that are left in doubt with "npx idem-middleware list --state in_doubt".';
      warn(this.settings, "closed-early", message);
      this.#abandon();
    }, timeoutMs);
    return this.close(timeoutMs + this.settings.lease).finally(() => clearTimeout(timer));
  }
}

module.exports = { Engine };
