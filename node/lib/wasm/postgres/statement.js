// Encodes a statement for PostgreSQL. pg is not used for this, because before pg-protocol 1.10.2 it sends a malformed
// Bind message when it asks for binary results.
"use strict";

/** @typedef {{ type: number, isBinary: boolean, value: Buffer | undefined }} Parameter A NULL has no value. */

/**
 * Returns the messages Parse and Bind, for the unnamed statement and the unnamed portal.
 * @type {(text: Buffer, parameters: Parameter[], wantsBinary: boolean) => Buffer}
 */
function encodeStatement(text, parameters, wantsBinary) {
  // A message's length counts all but its letter.
  const parseLength = 8 + text.length + 4 * parameters.length;
  const bindLength = parameters.reduce((sum, { value }) => sum + 6 + (value?.length ?? 0), 14);
  const out = Buffer.allocUnsafe(2 + parseLength + bindLength);

  let at = out.write("P");
  at = out.writeInt32BE(parseLength, at);
  at = out.writeUInt8(0, at); // the statement's name
  at += text.copy(out, at);
  at = out.writeUInt8(0, at);
  at = out.writeUInt16BE(parameters.length, at);
  for (const { type } of parameters) at = out.writeUInt32BE(type, at);

  at += out.write("B", at);
  at = out.writeInt32BE(bindLength, at);
  at = out.writeUInt16BE(0, at); // the names of the portal and the statement
  at = out.writeUInt16BE(parameters.length, at);
  for (const { isBinary } of parameters) at = out.writeUInt16BE(Number(isBinary), at);
  at = out.writeUInt16BE(parameters.length, at);
  for (const { value } of parameters) {
    at = out.writeInt32BE(value?.length ?? -1, at);
    if (value) at += value.copy(out, at);
  }
  at = out.writeUInt16BE(1, at); // All columns have the same format.
  out.writeUInt16BE(Number(wantsBinary), at);
  return out;
}

module.exports = { encodeStatement };
