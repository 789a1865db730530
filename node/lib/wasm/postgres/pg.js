// Loads the application's "pg", and recovers what its parser loses: binary values, and an error's untranslated severity.
"use strict";
const { EventEmitter } = require("node:events");
const { ByteQueue } = require("./queue");

const HEAD_BYTES = 5;
const EMPTY_ROW = Buffer.from("D\0\0\0\x06\0\0", "latin1");

/** Loads a copy of pg for the engine's thread: the application's settings and type parsers do not reach it. */
function loadPg() {
  const need = 'without the addon, PostgreSQL needs the package "pg" 8.6 or later: run "npm install pg"';
  let pg;
  try {
    // Keep this a plain require(), which dependency tracers can follow. Bundlers accept a missing package only inside
    // "try".
    // @ts-ignore It is optional.
    pg = require("pg");
  } catch (/** @type {any} */ error) {
    const bundled = 'A copy inside a bundle does not count: mark "pg" as external, and deploy it in node_modules';
    throw new Error(`${need} (${error.message.split("\n")[0]}). ${bundled}`, { cause: error });
  }
  if (!pg.DatabaseError || !pg.Connection?.prototype.attachListeners)
    throw new Error(`${need} (this version does not fit)`);
  return pg;
}

/**
 * Passes each server message and its raw bytes to inspect(), before pg handles the message. If inspect() or pg throws,
 * only the connection ends, and the worker thread keeps running.
 *
 * pg gets each row without its values, because it would copy a large record several times, and decode it as UTF-8.
 * @param {any} wire A Connection of pg that has not connected yet.
 * @param {(message: any, body: Buffer) => void} inspect
 */
function tapMessages(wire, inspect) {
  const received = new ByteQueue();
  const parser = new EventEmitter();
  /** @type {Buffer | undefined} The letter and the length of the message that is arriving. */
  let head;
  /** @type {Buffer} */
  let body;

  function parseWholeMessages() {
    while (head || received.length >= HEAD_BYTES) {
      head ??= received.take(HEAD_BYTES);
      const length = head.readUInt32BE(1) - 4;
      if (length < 0) throw new Error("the server sent a message with an impossible length");
      if (received.length < length) return;
      body = received.take(length);
      const message = head[0] === EMPTY_ROW[0] ? EMPTY_ROW : Buffer.concat([head, body]);
      head = undefined;
      parser.emit("data", message);
    }
  }

  wire.attachListeners(parser);
  wire.on("message", (/** @type {any} */ message) => inspect(message, body));
  wire.attachListeners = (/** @type {import("node:net").Socket} */ socket) =>
    socket.on("data", (chunk) => {
      try {
        received.add(/** @type {Buffer} */ (chunk));
        parseWholeMessages();
      } catch (/** @type {any} */ error) {
        socket.removeAllListeners("data").destroy(error);
      }
    });
}

/** @param {Buffer} body The body of a DataRow. */
function readRow(body) {
  const values = [];
  for (let at = 2; at < body.length;) {
    const length = body.readInt32BE(at);
    at += 4;
    values.push(length < 0 ? undefined : body.subarray(at, (at += length)));
  }
  return values;
}

/** @type {(body: Buffer) => Record<string, string>} Returns the fields of an error or notice, by their letters. */
function readReport(body) {
  const fields = body.toString().split("\0");
  return Object.fromEntries(fields.filter(Boolean).map((field) => [field[0], field.slice(1)]));
}

module.exports = { loadPg, readReport, readRow, tapMessages };
