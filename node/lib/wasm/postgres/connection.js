// The engine's connections to PostgreSQL. Each sends one query at a time, never reconnects, and never repeats a query.
"use strict";
const { Reader } = require("../../base/wire");
const { IN, OUT } = require("../messages");
const { describeFault } = require("../tls");
const { Login } = require("./login");
const { readReport, readRow } = require("./pg");
const { completeSettings } = require("./settings");
const { encodeStatement } = require("./statement");

const RESULT = { ERROR: 0, COMMAND: 1, ROWS: 2 };
const NULL = 0xffff_ffff;

/** @typedef {import("../../base/wire").Writer} Writer */
/** @typedef {Record<string, string>} Report */
/** @typedef {{ names: string[], rows: (Buffer | undefined)[][] }} Table */
/**
 * @typedef {{ report?: Report, table?: Table }} Result "report" holds the fields of PostgreSQL's error message, and
 *   "table" holds the returned rows. Other results have neither.
 */

/** @param {Report} report */
function formatReport({ S: severity, M: message, D: detail, H: hint }) {
  const lines = Object.entries({ [severity]: message, DETAIL: detail, HINT: hint });
  return lines.map(([label, text]) => (text ? `${label}:  ${text}\n` : "")).join("");
}

/** @type {(out: Writer, report: Report) => void} */
function writeReport(out, report) {
  for (const text of [report.V, report.C, report.M, formatReport(report)]) out.bytes(text ?? "");
}

/** @type {(out: Writer, result: Result) => void} */
function writeResult(out, { report, table }) {
  if (report) return writeReport(out.number(RESULT.ERROR), report);
  if (!table) return void out.number(RESULT.COMMAND);
  out.number(RESULT.ROWS).number(table.names.length).number(table.rows.length);
  for (const name of table.names) out.bytes(name);
  for (const row of table.rows) for (const cell of row) out.bytes(cell);
}

class Connection {
  /** @type {any} The Connection of pg, after the login. */
  #wire;
  /** @type {Result[] | undefined} The results of the running query so far. Undefined between queries. */
  #results;
  /** @type {Table | undefined} */
  #table;
  /** The server's error messages since the last query ended. They may say why the connection ends. */
  #errors = "";
  #tell;

  /**
   * @param {Reader} message
   * @param {(type: number, writeRest: import("../messages").WriteRest) => void} tell
   */
  constructor(message, tell) {
    const reachMs = message.number();
    const texts = message.fields().map((text) => Buffer.from(text, "latin1").toString());
    const settings = Object.fromEntries(texts.flatMap((name, i) => (i % 2 ? [] : [[name, texts[i + 1]]])));
    this.#tell = tell;
    this.login = new Login(settings, reachMs, (serverMessage, body) => this.#handle(serverMessage, body));
    this.#open(settings);
  }

  /** @param {import("./settings").Settings} settings */
  async #open(settings) {
    /** @param {Writer} out */
    const writeRole = (out) => out.bytes(settings.user ?? "").number(this.login.usedPassword);
    try {
      completeSettings(settings);
      this.#wire = await this.login.run();
      this.#wire.on("error", this.#end).on("end", this.#end);
      this.#tell(IN.LOGIN, (out) => writeRole(out).number(this.login.client.processID >>> 0));
    } catch (error) {
      const { code, words } = describeFault(error);
      this.#tell(IN.NO_LOGIN, (out) => writeRole(out).bytes(code).bytes(words));
    }
  }

  /** @param {Error} [error] */
  #end = (error) => {
    const ending = error ? describeFault(error).words : "server closed the connection unexpectedly";
    this.#tell(IN.LOST, (out) => out.raw(this.#errors + ending));
  };

  /** @param {(wire: any) => void} write */
  #send(write) {
    const { stream } = this.#wire;
    if (!stream.writable) return this.#end();
    this.#results = [];
    stream.cork();
    write(this.#wire);
    stream.uncork();
  }

  /** @param {string} statements */
  sendScript(statements) {
    this.#send((wire) => wire.query(statements));
  }

  /** @param {Reader} message */
  sendStatement(message) {
    const [text, wantsBinary] = [message.bytes(), message.flag()];
    /** @type {import("./statement").Parameter[]} */
    const parameters = [];
    while (message.hasMore) {
      const [type, isBinary, length] = [message.number(), message.flag(), message.number()];
      parameters.push({ type, isBinary, value: length === NULL ? undefined : message.bytes(length) });
    }
    this.#send((wire) => {
      // Write our own messages before calling pg, so that the order holds even if pg queues its messages.
      wire.stream.write(encodeStatement(text, parameters, wantsBinary));
      wire.describe({ type: "P" });
      wire.execute();
      wire.sync();
    });
  }

  /** @type {(message: any, body: Buffer) => void} */
  #handle(message, body) {
    switch (message.name) {
      case "rowDescription":
        this.#table = { names: message.fields.map((/** @type {any} */ field) => field.name), rows: [] };
        break;
      case "dataRow":
        this.#addRow(readRow(body));
        break;
      case "commandComplete":
        this.#addResult({ table: this.#table });
        break;
      case "error":
        this.#addResult({ report: readReport(body) });
        break;
      case "notice":
        this.#tell(IN.NOTICE, (out) => writeReport(out, readReport(body)));
        break;
      case "notification":
        this.#tell(IN.NOTIFICATION, (out) => out.raw(message.payload));
        break;
      case "readyForQuery":
        this.#answer(message.status);
    }
  }

  /** @param {(Buffer | undefined)[]} row */
  #addRow(row) {
    if (this.#table?.names.length !== row.length) throw new Error("the server sent an unexpected row");
    this.#table.rows.push(row);
  }

  /**
   * Adds a result to the running query. An error between queries, as at a server shutdown, is added only to #errors.
   * @param {Result} result
   */
  #addResult(result) {
    if (result.report) this.#errors += formatReport(result.report);
    this.#results?.push(result);
    this.#table = undefined;
  }

  /** @param {string} transaction */
  #answer(transaction) {
    const results = this.#results;
    if (!results) return;
    this.#results = undefined;
    this.#errors = "";
    this.#tell(IN.ANSWER, (out) => {
      out.number(transaction.charCodeAt(0));
      for (const result of results) writeResult(out, result);
    });
  }

  close() {
    if (this.#wire?.stream.writable) this.#wire.end();
    this.login.close();
  }
}

class Connections {
  /** @type {Map<number, Connection>} */
  #all = new Map();
  #tell;

  /** @param {import("../messages").Tell} tell */
  constructor(tell) {
    this.#tell = tell;
  }

  /** @type {(type: number, number: number, rest: Buffer) => void} */
  obey(type, number, rest) {
    const connection = this.#all.get(number);
    if (type === OUT.STATEMENT) {
      connection?.sendStatement(new Reader(rest));
    } else if (type === OUT.SCRIPT) {
      connection?.sendScript(rest.toString());
    } else if (type === OUT.LOGIN) {
      this.#all.set(number, new Connection(new Reader(rest), (news, writeRest) => this.#tell(news, number, writeRest)));
    } else if (type === OUT.CANCEL) {
      connection?.login.cancelStatement();
    } else {
      connection?.close();
      this.#all.delete(number);
    }
  }
}

module.exports = { Connections };
