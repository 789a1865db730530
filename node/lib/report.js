// Errors, warnings and events.
"use strict";
const { channel } = require("node:diagnostics_channel");
const { REPLY } = require("./wire");

const requests = channel("idem:request");
const warnings = channel("idem:warning");
const REPEAT_MS = 60_000;
/** @type {Set<string>} */
const recent = new Set();
let recentSince = 0;

class IdemError extends Error {
  /**
   * @param {string} code
   * @param {string} message
   * @param {number} status Express and Fastify answer with it, and with the headers. An error that a handler can throw
   *   must keep 500, or its response would say that the request has had no effect.
   */
  constructor(code, message, status = 500) {
    super(`idem: ${message}`);
    this.name = "IdemError";
    this.code = code;
    this.status = this.statusCode = status;
    if (status === 503) this.headers = { "Retry-After": "1" };
  }
}

/**
 * Frameworks take an error such as undefined or "route" for an order to go on.
 * @param {unknown} thrown
 */
const toError = (thrown) => (typeof thrown === "object" && thrown !== null ? thrown : new Error(String(thrown)));

/**
 * Publishes every warning, and prints each one at most once a minute.
 * @param {string} code
 * @param {string} message
 * @param {{ id?: string, error?: unknown }} [about]
 */
function warn(code, message, about) {
  warnings.publish({ code, message, ...about });
  if (Math.abs(Date.now() - recentSince) > REPEAT_MS) {
    recent.clear();
    recentSince = Date.now();
  }
  if (recent.has(message)) return;
  recent.add(message);
  const detail = about?.error instanceof Error ? about.error.stack : about?.id && `The key's id is ${about.id}.`;
  process.emitWarning(message, { type: "IdemWarning", code, detail });
}

/**
 * @param {import("./wire").Reply} reply The last one of its exchange.
 * @param {boolean} executed
 * @param {unknown} request
 */
function publishResult({ type, code, id, attempt, outcome, status }, executed, request) {
  if (!requests.hasSubscribers) return;
  let result = "withdrawn";
  if (executed) result = "executed";
  else if (type === REPLY.PASS) result = "passed";
  else if (type === REPLY.REPLACE) result = code ? "refused" : "replayed";
  requests.publish({ result, code: code || undefined, outcome, status: status || undefined, id: id || undefined, attempt, request });
}

module.exports = { IdemError, publishResult, toError, warn };
