// Adds Idem's own cookie to unguarded responses, once a route has the contract double-submit. src/http/visitor.h decides to which.
"use strict";
const { channel } = require("node:diagnostics_channel");
const { undoAtLastClose } = require("./lifetime");
const { getHeaders, listFields, mergeHeaders, setHeaders } = require("./response");
const { getState } = require("./state");
const { Writer } = require("./wire");

/** @typedef {import("./response").Response} Response */

const arrivals = channel("http.server.request.start");
/** @type {import("./binding").Binding | undefined} */
let binding;
let skipsWrites = false;

/** @type {(req: import("node:http").IncomingMessage, res: Response, status: number) => void} */
function addCookie(req, res, status) {
  const lacksCookie = req.headers.cookie?.includes("idem_visitor=") === false;
  if (!binding || !(res.hasHeader("set-cookie") || (lacksCookie && res.hasHeader("cache-control")))) return;
  const visit = new Writer(1024)
    .number(status)
    .number("encrypted" in req.socket)
    .bytes(Reflect.get(req, "originalUrl") ?? req.url)
    .fields(req.rawHeaders)
    .fields(listFields(getHeaders(res), new Map()));
  const cookie = binding.makeVisitorCookie(visit.buffer.subarray(0, visit.length)).toString();
  if (cookie) mergeHeaders(res, { "Set-Cookie": cookie });
}

/**
 * Sessions set their cookies in wrappers of writeHead(). This one is made first, so it runs after theirs.
 * @param {any} message
 */
function watchResponse({ request, response }) {
  const own = Object.hasOwn(response, "writeHead") ? response.writeHead : undefined;
  /** @type {(status: number, ...rest: unknown[]) => unknown} */
  response.writeHead = (status, ...rest) => {
    const mayBeRecorded = getState(request).isRecorded || (skipsWrites && request.method !== "GET");
    if (!response.headersSent && !mayBeRecorded) {
      const headers = typeof rest[0] === "string" ? rest[1] : (rest[1] ?? rest[0]);
      if (headers) {
        setHeaders(response, headers);
        rest = typeof rest[0] === "string" ? [rest[0]] : [];
      }
      addCookie(request, response, status);
    }
    return (own ?? Object.getPrototypeOf(response).writeHead).call(response, status, ...rest); // Express changes the prototype later.
  };
}

function forgetVisitors() {
  arrivals.unsubscribe(watchResponse);
  binding = undefined;
  skipsWrites = false;
}

/** @type {(engine: import("./binding").Binding, settings: import("./options").Settings) => void} */
function expectVisitors(engine, settings) {
  if (binding || !settings.contract?.needsVisitorCookie) return;
  binding = engine;
  arrivals.subscribe(watchResponse);
  undoAtLastClose(watchResponse, forgetVisitors);
}

/** A guard for web Requests, as in Hono, cannot mark Node's request. So from now on, only a GET can get the cookie. */
function skipWrites() {
  skipsWrites = true;
}

module.exports = { expectVisitors, skipWrites };
