// Gives the result of each request and job to the options onResult, prometheus and opentelemetry.
"use strict";
const { IdemError, warnByRow } = require("../base/report");
const { RESULTS } = require("./counters");

/** @typedef {import("../options/options").Settings} Settings */
/** @typedef {Pick<import("../..").Result, "result" | "code" | "id" | "attempt">} Ending */
/** @typedef {NonNullable<import("../..").StoreOptions["onResult"]>} Listener */

/** @param {any} request */
function describeRequest(request) {
  const { method, url, originalUrl = url } = request.method ? request : request.req; // Hono's context has no method.
  return { method, path: String(originalUrl).replace(/^https?:\/\/[^/]*|\?.*/g, "") };
}

/**
 * Calls the listeners. In each method, "request" is a job, or the request object that options such as scope() get. Call
 * the methods in the async context of that request or job.
 */
class Hook {
  #listeners;

  /** @param {Listener[]} listeners */
  constructor(listeners) {
    this.#listeners = listeners;
  }

  /** @type {(settings: Settings, request: any, ending: Ending) => void} */
  #call(settings, request, ending) {
    for (const listener of this.#listeners) this.#callOne(listener, settings, request, ending);
  }

  /** @type {(listener: Listener, settings: Settings, request: any, ending: Ending) => Promise<void>} */
  async #callOne(listener, settings, request, { result, code, id, attempt }) {
    try {
      const subject = settings.isForJobs ? { job: [request.scope].flat().join(" ") } : describeRequest(request);
      const { isRepeatable: repeatable, hasTransaction: transaction } = settings;
      await listener({ result, code, id, attempt, ...subject, repeatable, transaction }, request);
    } catch (error) {
      warnByRow(settings, "HOOK_FAILED", { id, error });
    }
  }

  /** @type {(settings: Settings, request: unknown, last: import("../base/wire").Reply) => void} */
  reportReply(settings, request, { result, code, id, attempt }) {
    const word = /** @type {Ending["result"]} */ (RESULTS[result]);
    this.#call(settings, request, { result: word, code: code || undefined, id: id || undefined, attempt });
  }

  /** @type {(settings: Settings, request: unknown) => void} */
  reportBypass(settings, request) {
    this.#call(settings, request, { result: "bypass", attempt: 0 });
  }

  /**
   * Reports a request or job that has ended before it reached the C engine, because of an error or because its client
   * has left.
   * @type {(settings: Settings, request: unknown, error?: unknown) => void}
   */
  reportEarlyEnd(settings, request, error) {
    const code = error instanceof IdemError ? error.code : undefined;
    if (code === "guarded-twice") return; // The first guard reports that request.
    this.#call(settings, request, { result: "none", code, attempt: 0 });
  }
}

module.exports = { Hook };
