// Refuses a request that reaches a second guard. Otherwise that guard would treat the request as a duplicate of itself,
// and wait.
//
// After that refusal, the key can be released only if no application code ran between the two guards, because such code
// may have had an effect. The call stack shows whether any ran. Synchronous middleware in between is still on the
// stack. If the middleware has awaited something, the first guard is no longer on the stack.
"use strict";
const { dirname } = require("node:path");
const { IdemError } = require("../base/report");
const { getState } = require("./state");

// Matches the source files of routers, which only pass a request on and have no effect. A bundled router does not match
// and counts as application code, so the key is not released after a second guard's refusal.
const ROUTER =
  /\/node_modules\/(router\/(lib\/)?\w+|express\d?\/lib\/(application|express|router\/\w+)|koa-compose\/index|@koa\/router\/\w+\/\w+|hono\/dist\/(cjs\/)?(compose|hono-base))\.m?js$/;

/**
 * A guard calls what follows it through this function, which marks the call stack.
 * @type {<Args extends unknown[], T>(next: (...args: Args) => T, ...args: Args) => T}
 */
function leaveGuard(next, ...args) {
  return next(...args);
}

/** @returns {NodeJS.CallSite[]} */
function listCalls() {
  const { prepareStackTrace, stackTraceLimit } = Error;
  // Where Error is frozen, these have no effect.
  Reflect.set(Error, "prepareStackTrace", (/** @type {Error} */ _error, /** @type {unknown} */ calls) => calls);
  Reflect.set(Error, "stackTraceLimit", Infinity);
  const { stack } = new Error();
  Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
  Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  return Array.isArray(stack) ? stack : [];
}

function comesStraightFromGuard() {
  if (process.versions.bun) return false; // Bun's stack omits functions that end in a tail call.
  for (const call of listCalls()) {
    const file = call.getFileName() ?? "";
    if (file === __filename && call.getFunctionName() === leaveGuard.name) return true;
    if (!file && call.getFunctionName() === "Promise") continue; // new Promise(), as in admit()
    if (!file.startsWith(dirname(__dirname)) && !ROUTER.test(file.replaceAll("\\", "/"))) return false;
  }
  return false;
}

/** @param {object} request */
function refuseSecondGuard(request) {
  const { exchange } = getState(request);
  if (!exchange || exchange.hasPassed) return;
  let message = "a request has reached a second guard, which would wait for the first: use one for each route";
  if (comesStraightFromGuard()) exchange.hasRunNothing = true;
  else
    message += ". Code between the two guards may have had an effect, so the key keeps this error until you resolve it";
  throw new IdemError("guarded-twice", message);
}

/** @type {(request: object, exchange: import("../engine/exchange").Exchange) => void} */
function markGuarded(request, exchange) {
  getState(request).exchange = exchange;
}

module.exports = { leaveGuard, markGuarded, refuseSecondGuard };
