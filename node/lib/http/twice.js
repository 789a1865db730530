// Refuses a request that reaches a second guard. Otherwise that guard would treat the request as a duplicate of itself,
// and wait.
"use strict";
const { IdemError } = require("../base/report");
const { getState } = require("./state");

const GUARDED_TWICE =
  "a request has reached a second guard, which would wait for the first: use one for each route. " +
  "Code between the two guards may have had an effect, so the key keeps this error until you resolve it";

/** @param {object} request */
function refuseSecondGuard(request) {
  const { exchange } = getState(request);
  if (exchange && !exchange.hasPassed) throw new IdemError("guarded-twice", GUARDED_TWICE);
}

/** @type {(request: object, exchange: import("../engine/exchange").Exchange) => void} */
function markGuarded(request, exchange) {
  getState(request).exchange = exchange;
}

module.exports = { markGuarded, refuseSecondGuard };
