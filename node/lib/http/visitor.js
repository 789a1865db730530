// Adds Idem's own cookie to unguarded responses, once a route has the contract double-submit. src/http/visitor.h
// decides which responses get it.
"use strict";
const { channel } = require("node:diagnostics_channel");
const { getState } = require("./state");

/** @typedef {import("../base/response").Response} Response */

const arrivals = channel("http.server.request.start");
/**
 * @type {Set<{ settings: import("../options/options").Settings }>} The open engines that have a route which needs the
 *   visitor cookie.
 */
const engines = new Set();
let skipsWrites = false;

/** @typedef {[name: string, value: unknown]} Entry */

/** @type {(headers: any) => Entry[]} writeHead() takes an object, pairs, or names and values in turn. */
function listEntries(headers) {
  if (!Array.isArray(headers)) return Object.entries(headers ?? {});
  return Array.isArray(headers[0]) ? headers : headers.flatMap((name, i) => (i % 2 ? [] : [[name, headers[i + 1]]]));
}

/** @type {(entry: Entry) => boolean} */
const isSetCookie = ([name]) => /^set-cookie$/i.test(name);

/**
 * Lists the response's header names and values. The headers given to writeHead() override those already set on res.
 * @type {(res: Response, given: Entry[]) => string[]}
 */
function listResponseFields(res, given) {
  const names = given.map(([name]) => String(name).toLowerCase());
  const all = [...Object.entries(res.getHeaders()).filter(([name]) => !names.includes(name)), ...given];
  return all.flatMap(([name, value]) => [value].flat().flatMap((line) => [String(name), String(line)]));
}

/**
 * @type {(req: any, hasTls: boolean, status: number, fields: string[]) => string} Returns the Set-Cookie values to add,
 *   separated by line feeds, or "".
 */
function makeCookie(req, hasTls, status, fields) {
  const [engine] = engines;
  const target = String(req.originalUrl ?? req.url);
  return engine?.settings.rules.makeVisitorCookie(status, hasTls, target, req.rawHeaders, fields) ?? "";
}

/**
 * @type {(res: Response, headers: any, cookie: string) => unknown} Adds the cookie. Returns the headers to pass to
 *   writeHead(), in the same format as "headers".
 */
function addCookie(res, headers, cookie) {
  const entries = [...listEntries(headers)];
  const last = entries.findLastIndex(isSetCookie);
  if (last >= 0) {
    entries[last] = [entries[last][0], [entries[last][1], cookie].flat()];
  } else if (entries.length > 0 && !res.hasHeader("set-cookie")) {
    entries.push(["Set-Cookie", cookie]);
  } else {
    res.appendHeader("Set-Cookie", cookie);
    return headers;
  }
  if (!Array.isArray(headers)) return Object.fromEntries(entries);
  return Array.isArray(headers[0]) ? entries : entries.flat();
}

/**
 * @type {(req: any, res: Response, given: Entry[]) => boolean} Returns false if Idem's cookie certainly needs no
 *   change. That saves most responses a call to the engine.
 */
function mayChangeCookie(req, res, given) {
  if (res.headersSent || getState(req).isRecorded || (skipsWrites && req.method !== "GET")) return false;
  return (
    res.hasHeader("set-cookie") || given.some(isSetCookie) || req.headers.cookie?.includes("idem_visitor=") === false
  );
}

/**
 * Wraps writeHead() to add Idem's cookie. Session middleware installs its own wrapper later, which therefore runs
 * first. So Idem's wrapper sees the session's cookies.
 * @param {any} message
 */
function watchResponse({ request, response }) {
  // Read this now, because a request loses its socket when its body is abandoned.
  const hasTls = Boolean(request.socket?.encrypted);
  const own = Object.hasOwn(response, "writeHead") ? response.writeHead : undefined;
  /** @type {(status: number, ...rest: unknown[]) => unknown} */
  response.writeHead = (status, ...rest) => {
    const headersIndex = typeof rest[0] === "string" || rest[1] ? 1 : 0;
    const given = listEntries(rest[headersIndex]);
    if (mayChangeCookie(request, response, given)) {
      const cookie = makeCookie(request, hasTls, Number(status), listResponseFields(response, given));
      for (const line of cookie.split("\n").filter(Boolean))
        rest[headersIndex] = addCookie(response, rest[headersIndex], line);
    }
    return (own ?? Object.getPrototypeOf(response).writeHead).call(response, status, ...rest); // Express changes the prototype later.
  };
}

/** @type {(engine: { settings: import("../options/options").Settings }, settings: import("../options/options").Settings) => void} */
function expectVisitors(engine, settings) {
  if (!settings.contract?.needsVisitorCookie) return;
  if (engines.size === 0) arrivals.subscribe(watchResponse);
  engines.add(engine);
}

/** @param {{ settings: import("../options/options").Settings }} engine */
function forgetVisitors(engine) {
  if (!engines.delete(engine) || engines.size > 0) return;
  arrivals.unsubscribe(watchResponse);
  skipsWrites = false;
}

/**
 * From now on, adds Idem's visitor cookie only to responses to GET. A guarded response must not get the cookie, and
 * isRecorded normally prevents that. But guards for the Fetch API, as in Hono, cannot set isRecorded on Node's request.
 */
function skipWrites() {
  skipsWrites = true;
}

module.exports = { expectVisitors, forgetVisitors, skipWrites };
