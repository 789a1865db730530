// A PGconn. It sends one query at a time, and gathers its results. It never connects again or repeats a query.
"use strict";
const { explainError } = require("../tls");
const { Login } = require("./login");
const { readReport, readRow } = require("./pg");
const { completeSettings } = require("./settings");

// As in wasm/include/libpq-fe.h.
const CONNECTION = { OK: 0, BAD: 1, STARTED: 2 };
const RESULT = { FATAL_ERROR: 0, COMMAND_OK: 1, TUPLES_OK: 2 };

class Result {
  /** @type {string[]} */
  names = [];
  /** @type {(Buffer | null)[][]} */
  rows = [];

  /**
   * @param {number} status
   * @param {Record<string, string>} report
   */
  constructor(status, report = {}) {
    this.status = status;
    this.report = report;
  }

  get message() {
    const { S: severity, M: message, D: detail, H: hint } = this.report;
    const lines = Object.entries({ [severity]: message, DETAIL: detail, HINT: hint });
    return lines.map(([label, text]) => (text ? `${label}:  ${text}\n` : "")).join("");
  }
}

class Connection {
  status = CONNECTION.STARTED;
  errorMessage = "";
  /** A query was sent, and the server is not yet ready for the next. */
  isBusy = false;
  /** @type {string[]} Their payloads. */
  notifications = [];
  /** @type {(notice: Result) => void} */
  onNotice = () => {};
  /** @type {Result[] | undefined} Is set from sending a query until takeResult() has found no more. */
  #results;
  /** @type {Result | undefined} */
  #unfinished;
  #transaction = "I";
  /** @type {any} The Connection of pg. */
  #wire;
  #onChange;
  /** An answer or a notification has come since consumeInput(). */
  #hasNews = false;
  /** Why the socket has ended, if it has. */
  #ending = "";

  /**
   * @param {import("./settings").Settings} settings
   * @param {() => void} onChange
   */
  constructor(settings, onChange) {
    this.settings = settings;
    this.#onChange = onChange;
    this.login = new Login(settings, (message, body) => this.#handle(message, body));
    this.#open().then(onChange);
  }

  async #open() {
    // dial.c adds to these words when it gives up.
    this.errorMessage = `connection to server at "${this.settings.host}", port ${this.settings.port} failed: `;
    try {
      completeSettings(this.settings);
      this.#wire = await this.login.run();
      this.#wire.on("error", this.#noteEnd).on("end", this.#noteEnd);
      this.status = CONNECTION.OK;
      this.errorMessage = "";
    } catch (/** @type {any} */ error) {
      this.#fail(error.message);
    }
  }

  /** @param {Error} [error] */
  #noteEnd = (error) => {
    this.#ending ||= error ? explainError(error) : "server closed the connection unexpectedly";
    this.#onChange();
  };

  #noteNews() {
    this.#hasNews = true;
    this.#onChange();
  }

  /** @param {string} message */
  #fail(message) {
    this.status = CONNECTION.BAD;
    this.isBusy = false;
    this.errorMessage += message;
    this.login.close();
  }

  get isReadable() {
    if (this.status !== CONNECTION.OK) return this.status === CONNECTION.BAD;
    return this.#hasNews || this.#ending !== "";
  }

  /** The login is over. */
  get isWritable() {
    return this.status !== CONNECTION.STARTED;
  }

  get peer() {
    return this.#wire.stream.remoteAddress ?? "";
  }

  get transactionStatus() {
    if (this.status !== CONNECTION.OK) return "?";
    return this.#results ? "A" : this.#transaction;
  }

  /** @type {(write: (wire: any) => void) => boolean} False means that nothing was sent. */
  #send(write) {
    if (this.status === CONNECTION.OK && !this.#wire.stream.writable) {
      this.#noteEnd();
      this.#fail(this.#ending);
    }
    if (this.status !== CONNECTION.OK || this.#results) return false;
    this.errorMessage = "";
    this.isBusy = true;
    this.#results = [];
    this.#wire.stream.cork();
    write(this.#wire);
    this.#wire.stream.uncork();
    return true;
  }

  /** @param {string} statements */
  sendQuery(statements) {
    return this.#send((wire) => wire.query(statements));
  }

  /**
   * @param {string} text
   * @param {{ type: number, value: Buffer | string | null }[]} parameters
   * @param {boolean} binary The format of the result.
   */
  sendStatement(text, parameters, binary) {
    return this.#send((wire) => {
      wire.parse({ text, types: parameters.map(({ type }) => type) });
      wire.bind({ binary, values: parameters.map(({ value }) => value) });
      wire.describe({ type: "P" });
      wire.execute();
      wire.sync();
    });
  }

  /** Returns false if the connection has ended. An answer that came before the end gets a call of its own. */
  consumeInput() {
    if (this.status === CONNECTION.OK && this.#ending && !this.#hasNews) this.#fail(this.#ending);
    this.#hasNews = false;
    return this.status === CONNECTION.OK;
  }

  /** @type {(message: any, body: Buffer) => void} */
  #handle(message, body) {
    if (this.status === CONNECTION.BAD) return;
    switch (message.name) {
      case "rowDescription":
        this.#unfinished = new Result(RESULT.TUPLES_OK);
        for (const { name } of message.fields) this.#unfinished.names.push(name);
        break;
      case "dataRow":
        if (!this.#unfinished) throw new Error("the server sent an unexpected row");
        this.#unfinished.rows.push(readRow(body));
        break;
      case "commandComplete":
        this.#addResult(this.#unfinished ?? new Result(RESULT.COMMAND_OK));
        break;
      case "error":
        this.#addResult(new Result(RESULT.FATAL_ERROR, readReport(body)));
        break;
      case "notice":
        this.onNotice(new Result(RESULT.FATAL_ERROR, readReport(body)));
        break;
      case "notification":
        this.notifications.push(message.payload);
        this.#noteNews();
        break;
      case "readyForQuery":
        this.#transaction = message.status;
        this.isBusy = false;
        this.#noteNews();
    }
  }

  /** @param {Result} result An error after ReadyForQuery, as at a shutdown, says nothing about the query. */
  #addResult(result) {
    if (result.status === RESULT.FATAL_ERROR) this.errorMessage += result.message;
    if (this.isBusy) this.#results?.push(result);
    this.#unfinished = undefined;
  }

  takeResult() {
    const result = this.#results?.shift();
    if (!result) this.#results = undefined;
    return result;
  }

  close() {
    if (this.status === CONNECTION.OK) this.#wire.end();
    this.#fail("the connection is closed");
  }
}

module.exports = { CONNECTION, Connection, Result };
