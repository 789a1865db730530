// Gives a running request an id, which its handler can use as the key of the jobs that it starts.
"use strict";
const { randomBytes } = require("node:crypto");
const { toObject } = require("../base/wire");

// Use a global symbol, because a bundler can give the guard and the handler separate copies of this package.
const ID = Symbol.for("idem.requestId");

/**
 * Marks the request as having passed a guard, and stores the request id from the engine's reply. If the reply has no
 * id, keeps any id that an outer guard has stored.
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
    // Throw instead of returning a random id, because with a random id each retry would repeat the jobs.
    throw new TypeError(
      "idem: requestId() got a request that has not gone through a guard. " +
        "Guard the route, and pass the handler's own request (in Hono and Koa, its context).",
    );
  }
  return (id.text ??= randomBytes(16).toString("hex"));
}

module.exports = { getRequestId, noteId, shareId };
