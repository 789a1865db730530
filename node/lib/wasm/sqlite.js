// Runs the statements of a SQLite store with node:sqlite, on the engine's worker thread.
"use strict";
const { closeSync, fchownSync, openSync, statSync } = require("node:fs");
const { dirname } = require("node:path");
const { Reader } = require("../base/wire");
const { IN, OUT } = require("./messages");

/** @typedef {{ run(...values: Buffer[]): unknown, all(): Record<string, string>[] }} Statement */
/** @typedef {{ prepare(text: string): Statement, close(): void }} Connection */

/** @returns {{ DatabaseSync: new (path: string) => Connection }} */
function loadSqlite() {
  /** @type {any} An older bundler would fail at a require() of this module. */
  const sqlite = process.getBuiltinModule?.("node:sqlite");
  if (sqlite) return sqlite;
  throw new Error(
    `a sqlite: store needs Node 22.13 or later, because ${process.version} lacks node:sqlite. ` +
      "Upgrade Node, or use Redis or PostgreSQL",
  );
}

/** @param {string} path */
function identify(path) {
  const about = statSync(path, { bigint: true, throwIfNoEntry: false });
  return about ? `${about.dev} ${about.ino}` : "";
}

/** @param {string} path */
function createIfMissing(path) {
  let file;
  try {
    file = openSync(path, "wx", 0o600);
    const { uid, gid } = statSync(dirname(path));
    if (process.geteuid?.() === 0) fchownSync(file, uid, gid);
  } catch (/** @type {any} */ error) {
    // A container's root may lack the right to give a file away.
    if (error.code !== (file === undefined ? "EEXIST" : "EPERM")) throw error;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

class Database {
  #path = "";
  #identity = "";
  /** @type {Connection | undefined} */
  #connection;
  /** @type {Map<string, Statement>} This cache needs no limit, because the engine has fewer than 100 statements. */
  #statements = new Map();
  #tell;

  /** @param {import("./messages").Tell} tell */
  constructor(tell) {
    this.#tell = tell;
  }

  /** @type {(type: number, rest: Buffer) => void} */
  obey(type, rest) {
    let [answer, text] = [IN.SQL_DONE, ""];
    try {
      if (type === OUT.SQL_CLOSE) this.#close();
      else if (this.#wasReplaced()) [answer, this.#identity] = [IN.SQL_REPLACED, ""];
      else if (type === OUT.SQL_OPEN) this.#open(rest.toString());
      else [answer, text] = this.#run(new Reader(rest));
    } catch (/** @type {any} */ error) {
      [answer, text] = [IN.SQL_FAILED, error.message];
    }
    this.#tell(answer, 0, (out) => out.raw(Buffer.from(text)));
  }

  #wasReplaced() {
    return this.#identity !== "" && this.#identity !== identify(this.#path);
  }

  /** @param {string} path */
  #open(path) {
    const { DatabaseSync } = loadSqlite();
    createIfMissing(path);
    this.#path = path;
    this.#identity = identify(path);
    this.#connection = new DatabaseSync(path);
  }

  /** @param {string} text */
  #prepare(text) {
    const statement = this.#statements.get(text) ?? /** @type {Connection} */ (this.#connection).prepare(text);
    this.#statements.set(text, statement);
    return statement;
  }

  /** @type {(message: Reader) => [number, string]} */
  #run(message) {
    const [statement, query] = [message.text(), message.text()];
    const values = [];
    while (message.hasMore) values.push(message.bytes());
    this.#prepare(statement).run(...values);
    try {
      return [IN.SQL_DONE, query && Object.values(this.#prepare(query).all()[0])[0]];
    } catch (/** @type {any} */ error) {
      return [IN.SQL_UNREAD, error.message];
    }
  }

  #close() {
    const connection = this.#connection;
    this.#connection = undefined;
    this.#statements.clear();
    connection?.close();
  }
}

module.exports = { Database, loadSqlite };
