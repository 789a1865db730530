// Decodes a compressed record for a client that cannot use its coding, and a request's body for a contract.
"use strict";
const { promisify } = require("node:util");
const zlib = require("node:zlib");
const { unpack } = require("../base/gzip");
const { warnByRow } = require("../base/report");

const DECODED_MAX = 32 * 1024 * 1024; // as IDEM_HTTP_DECODED_MAX
const UNPACKED_MAX = 1024 * 1024; // as IDEM_ROUTE_JSON_MAX
const DECODERS = new Map([
  ["gzip", zlib.unzip],
  ["x-gzip", zlib.unzip],
  ["deflate", zlib.unzip],
  ["br", zlib.brotliDecompress],
  ["zstd", /** @type {typeof zlib.unzip} */ (zlib.zstdDecompress)],
]);

/** @type {(coding: string, body: Buffer) => Promise<Buffer>} */
async function decodeBody(coding, body) {
  const decoder = DECODERS.get(coding.toLowerCase());
  if (!decoder) throw new Error("Node has no decoder for the response's Content-Encoding");
  return promisify(decoder)(body, { maxOutputLength: DECODED_MAX });
}

/**
 * Returns the reply with its body decompressed. If that fails, keeps the body and adds a Content-Encoding header.
 * @param {import("../options/options").Settings} settings
 * @param {import("../base/wire").Reply} reply
 * @returns {Promise<import("../base/wire").Reply>}
 */
async function decode(settings, reply) {
  try {
    const body = await decodeBody(reply.coding, reply.body);
    return { ...reply, body: reply.lastEvent ? settings.rules.skipEvents(reply.lastEvent, body) : body };
  } catch (error) {
    warnByRow(settings, "NOT_DECODED", { id: reply.id, error });
    return { ...reply, fields: [...reply.fields, "Content-Encoding", reply.coding] };
  }
}

/**
 * Decompresses a request's body. Returns undefined if the body is not compressed, is damaged or is too long. The raw
 * bytes are then used instead.
 * @type {(coding: string | undefined, body: import("../engine/exchange").Identity["body"]) => Buffer | undefined}
 */
function unpackRequest(coding, body) {
  if (!coding || /^identity$/i.test(coding) || !Array.isArray(body)) return undefined;
  const packed = Buffer.concat(body.map((chunk) => (typeof chunk === "string" ? Buffer.from(chunk) : chunk)));
  return packed.length <= UNPACKED_MAX ? unpack(packed, UNPACKED_MAX) : undefined;
}

module.exports = { decode, decodeBody, unpackRequest };
