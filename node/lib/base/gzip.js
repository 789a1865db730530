// Unpacks a body for the C engine, by the rule in src/host/channel.h.
"use strict";
const zlib = require("node:zlib");

/**
 * Returns undefined unless the body is gzip or deflate, is whole, and has at most max bytes when unpacked.
 * @type {(body: import("./wire").Bytes, max: number) => Buffer | undefined}
 */
function unpack(body, max) {
  try {
    return zlib.unzipSync(body, { maxOutputLength: max });
  } catch {
    return undefined;
  }
}

/** @type {(fields: import("./wire").Fields) => string | undefined} */
const findCoding = (fields) => fields.find((_, i) => i % 2 === 1 && fields[i - 1].toLowerCase() === "content-encoding");

module.exports = { findCoding, unpack };
