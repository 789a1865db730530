// How the WebAssembly cuts PostgreSQL's bytes into messages. tests/node/test_wasm.py tries that with pg and a real server.
"use strict";
const assert = require("node:assert/strict");
const { EventEmitter } = require("node:events");
const { test } = require("node:test");
const { readRow, tapMessages } = require("../lib/wasm/postgres/pg");
require("./warnings");

function encode(letter, body) {
  const message = Buffer.from(`${letter}size${body}`, "latin1");
  message.writeUInt32BE(message.length - 1, 1);
  return message;
}

/** Returns for each message the bytes that pg's parser gets, and the body that the engine gets. */
function receive(chunks) {
  const [wire, socket, seen] = [new EventEmitter(), new EventEmitter(), []];
  wire.attachListeners = (stream) => stream.on("data", (bytes) => wire.emit("message", bytes));
  socket.destroy = assert.ifError;
  tapMessages(wire, (parsed, body) => seen.push([parsed, body]));
  wire.attachListeners(socket);
  for (const chunk of chunks) socket.emit("data", Buffer.from(chunk));
  return seen;
}

test("each message of PostgreSQL is handled with its last byte, however the bytes are split and joined", () => {
  const row = encode("D", "\0\x03" + "\xff\xff\xff\xff" + "\0\0\0\0" + "\0\0\0\x03\xff\0D");
  assert.deepEqual(readRow(row.subarray(5)), [undefined, Buffer.alloc(0), Buffer.from("\xff\0D", "latin1")]);
  for (const messages of [[encode("n", "")], [encode("2", ""), row, row, encode("C", "SELECT 2\0"), encode("Z", "I")]]) {
    const expected = messages.map((message) => [message === row ? encode("D", "\0\0") : message, message.subarray(5)]);
    const bytes = Buffer.concat(messages);
    for (let size = 1; size <= bytes.length; size++) {
      const chunks = [];
      for (let at = 0; at < bytes.length; at += size) chunks.push(bytes.subarray(at, at + size));
      assert.deepEqual(receive(chunks), expected, `in chunks of ${size} bytes`);
    }
  }
});
