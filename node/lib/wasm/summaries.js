// Hashes large bodies as they arrive. These are the WebAssembly versions of the addon's summary functions.
"use strict";
const { Reader, Writer } = require("../base/wire");
const { IN } = require("./messages");
const { Module } = require("./module");

// The module's memory never shrinks, so it gets a long chunk in pieces.
const PIECE_BYTES = 1024 * 1024;

/** @typedef {{ number: number, type: Buffer }} Upload */

/** @type {Module | undefined} */
let hasher;
let uploads = 0;

/** @type {(upload: Upload, isLast: boolean, piece: Uint8Array) => Buffer} */
function sendPiece({ number, type }, isLast, piece) {
  const start = new Writer(256).number(isLast).bytes(type);
  const head = new Writer(12).number(IN.SUMMARIZE).number(number);
  head.number(start.length + piece.length);
  return /** @type {Module} */ (hasher).step([head.written, start.written, piece]).messages;
}

/** Frees what the module keeps for a body that has broken off. */
const unfinished = new FinalizationRegistry(endSummary);

/** @param {Buffer} type */
function beginSummary(type) {
  hasher ??= new Module();
  const upload = { number: uploads++ >>> 0, type };
  unfinished.register(upload, { ...upload }, upload);
  return upload;
}

/** @type {(upload: Upload, chunk: Uint8Array) => void} */
function extendSummary(upload, chunk) {
  for (let at = 0; at < chunk.length; at += PIECE_BYTES) sendPiece(upload, false, chunk.subarray(at, at + PIECE_BYTES));
}

/** @type {(upload: Upload) => Buffer} */
function endSummary(upload) {
  unfinished.unregister(upload);
  const answer = new Reader(sendPiece(upload, true, Buffer.alloc(0)));
  const [, , summary] = [answer.number(), answer.number(), answer.bytes()];
  return Buffer.from(summary);
}

module.exports = { beginSummary, endSummary, extendSummary };
