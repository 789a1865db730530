// Gives a running request an id, which its handler can use as the key of the jobs that it starts.
"use strict";
const { randomBytes } = require("node:crypto");
const { toObject } = require("../base/wire");

// A bundler can give the guard and the handler separate copies of this package.
const ID = Symbol.for("idem.requestId");

/**
 * Notes that a guard passes the request on. If the verdict has no id, that of an outer guard stays.
 * @type {(request: any, verdict?: import("../base/wire").Reply) => void}
 */
function noteId(request, verdict) {
  const id = (request[ID] ??= { text: undefined });
  if (verdict) id.text = toObject(verdict.fields)["request-id"] ?? id.text;
}

/** @type {(request: any, other: any) => void} Gives the request's id to another object that stands for it. */
function shareId(request, other) {
  other[ID] = request[ID];
}

/** @type {(request: any) => string} */
function getRequestId(request) {
  const id = request?.raw?.[ID] ?? request?.req?.[ID] ?? request?.[ID];
  if (!id) {
    // With a random id, each retry would repeat the jobs.
    throw new TypeError(
      "idem: requestId() got a request that has not gone through a guard. " +
        "Guard the route, and pass the handler's own request (in Hono and Koa, its context).",
    );
  }
  return (id.text ??= randomBytes(16).toString("hex"));
}

module.exports = { getRequestId, noteId, shareId };
