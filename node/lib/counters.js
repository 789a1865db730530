// Counts what the driver decides, under the names of the gateway's metrics.
"use strict";
const { REPLY } = require("./wire");

/** @type {Record<string, string>} By the code of a problem, or else by the outcome of an execution. */
const RESULTS = {
  executed: "executed",
  refused: "executed",
  "not-executed": "released",
  unknown: "in_doubt",
  "in-progress": "in_progress",
  "key-reused": "mismatch",
  "caller-changed": "mismatch",
  "key-missing": "missing",
  "scope-missing": "missing",
  "key-invalid": "invalid",
  "outcome-unknown": "in_doubt",
  "response-not-kept": "not_kept",
  "store-unavailable": "store_error",
};

class Counters {
  requests = Object.fromEntries([...Object.values(RESULTS), "replayed", "bypass"].map((result) => [result, 0]));
  executions = { first: 0, again: 0 };
  asks = { executed: 0, not_executed: 0, unknown: 0 };
  lateExecutions = 0;
  requestsInFlight = 0;

  /**
   * @param {import("./wire").Reply} reply
   * @param {boolean} followsQuestion The exchange's previous reply was ASK.
   */
  count({ type, code, outcome, attempt }, followsQuestion) {
    const isReplay = type === REPLY.REPLACE && !code;
    if (followsQuestion && type === REPLY.EXECUTE) this.asks.not_executed++;
    else if (followsQuestion) this.asks[isReplay ? "executed" : "unknown"]++;
    if (type === REPLY.EXECUTE) this.executions[attempt > 1 ? "again" : "first"]++;
    if (type === REPLY.LATE) this.lateExecutions++;
    if (type < REPLY.PASS) return;
    this.requestsInFlight--;
    const result = RESULTS[code || (outcome ?? "")];
    if (result) this.requests[result]++;
    else if (isReplay) this.requests.replayed++;
    else if (type === REPLY.PASS) this.requests.bypass++;
  }
}

module.exports = { Counters };
