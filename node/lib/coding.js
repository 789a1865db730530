// Decodes a compressed record for a client that does not accept its coding.
"use strict";
const { promisify } = require("node:util");
const zlib = require("node:zlib");
const { warn } = require("./report");

const DECODED_MAX = 32 * 1024 * 1024; // as IDEM_HTTP_DECODED_MAX
const DECODERS = new Map([
  ["gzip", zlib.gunzip],
  ["deflate", zlib.inflate],
  ["br", zlib.brotliDecompress],
  ["zstd", Reflect.get(zlib, "zstdDecompress")],
]);

/** @type {(coding: string, body: Buffer) => Promise<Buffer>} */
async function decodeBody(coding, body) {
  const decoder = DECODERS.get(coding.toLowerCase());
  if (!decoder) throw new Error("this version of Node has no decoder for it");
  return promisify(decoder)(body, { maxOutputLength: DECODED_MAX });
}

/**
 * Returns the reply with its body decoded, or else with its Content-Encoding.
 * @param {import("./options").Settings} settings
 * @param {import("./wire").Reply} reply
 * @returns {Promise<import("./wire").Reply>}
 */
async function decode(settings, reply) {
  try {
    return { ...reply, body: await decodeBody(reply.coding, reply.body) };
  } catch (error) {
    const message = "A replay keeps a coding that its client does not accept. Put compression before the guard.";
    warn(settings, "not-decoded", message, { id: reply.id, error });
    return { ...reply, fields: [...reply.fields, "Content-Encoding", reply.coding] };
  }
}

module.exports = { decode, decodeBody };
