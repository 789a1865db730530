// For the contracts checkout and double-submit, gives the second click of a double click the same session as the first.
//
// Session middleware before the guard wraps the response's methods: it sets its cookie in writeHead(), and saves its
// session in end(). Both must happen before a duplicate is answered. So the class Layer wraps those methods first, as
// soon as the request arrives, and therefore runs after all such wrappers. A form's response is captured in that Layer.
"use strict";
const { channel } = require("node:diagnostics_channel");
const { warn } = require("../base/report");
const { skipSave } = require("./stale");

/** @typedef {import("../base/response").Response & { [LAYER]?: Layer }} Response */

const LAYER = Symbol("idem.layer");
const arrivals = channel("http.server.request.start");

/** @type {(res: Response) => string[]} */
const listCookies = (res) => [res.getHeader("set-cookie") ?? []].flat().map(String);

/** @param {string} cookie */
const nameOf = (cookie) => cookie.split("=", 1)[0];

class Layer {
  /** @type {Record<string, Function>} A Capture replaces these methods, instead of those of the response. */
  methods = {};
  isCaptured = false;
  arrivedMs = Date.now();
  /** @type {string[] | undefined} The cookies to set on whichever response is finally sent. */
  cookies;

  /** @param {any} res */
  constructor(res) {
    for (const name of ["writeHead", "flushHeaders", "write", "end"]) {
      const own = Object.hasOwn(res, name) ? res[name] : undefined;
      /** @param {unknown[]} args */
      const leave = (...args) => {
        if (name === "writeHead") this.#restoreCookies(res);
        // Look the method up at each call, because Express changes the response's prototype later.
        return (own ?? Object.getPrototypeOf(res)[name]).apply(res, args);
      };
      /** @param {unknown[]} args */
      const enter = (...args) => {
        const result = this.methods[name](...args);
        if (name === "writeHead" && this.isCaptured) this.cookies ??= listCookies(res);
        return result;
      };
      this.methods[name] = leave;
      res[name] = enter;
    }
  }

  /** @param {Response} res */
  #restoreCookies(res) {
    if (!this.cookies?.length) return;
    const names = this.cookies.map(nameOf);
    const others = listCookies(res).filter((cookie) => !names.includes(nameOf(cookie)));
    res.setHeader("Set-Cookie", [...others, ...this.cookies]);
  }
}

/** @param {any} message */
function addLayer({ request, response }) {
  if (request.method !== "GET" && request.method !== "HEAD") response[LAYER] = new Layer(response);
}

/** From now on, wraps the methods of each response with the class Layer, unless the request is a GET or HEAD. */
function expectForms() {
  arrivals.subscribe(addLayer);
}

function forgetForms() {
  arrivals.unsubscribe(addLayer);
}

/**
 * @type {(res: Response | undefined) => number} Returns the Unix time at which the request reached Node's server,
 *   before middleware could load its cart. Where that is unknown, as with HTTP/2, it returns the present time.
 */
const findArrival = (res) => res?.[LAYER]?.arrivedMs ?? Date.now();

/** @type {(res: Response) => any} Returns the object whose methods a Capture must replace. */
const findMethods = (res) => (res[LAYER]?.isCaptured ? res[LAYER].methods : res);

/**
 * Prepares to record a form's response with the cookies of earlier middleware.
 * @param {import("../options/options").Settings} settings
 * @param {Response} res
 * @param {import("../base/response").Headers} earlier The headers from before the handler. Set-Cookie is removed from
 *   them, so that those cookies count as the handler's.
 */
function captureSession(settings, res, earlier) {
  earlier.delete("set-cookie");
  if (res[LAYER]) {
    res[LAYER].isCaptured = true;
  } else if (Object.hasOwn(res, "writeHead") && "session" in res.req) {
    const message =
      "Idem cannot see the cookies of earlier middleware here, so a second click lacks them. " +
      "If your login works without the session, put the guard before the session's middleware. " +
      "Otherwise silence this warning.";
    warn(settings, "cookies-unseen", message);
  }
}

/**
 * Prepares the answer to a duplicate. The duplicate loaded its session before the first request ended, so it must not
 * overwrite the first request's session or cookies.
 * @type {(req: any, res: Response, reply: import("../base/wire").Reply) => void}
 */
function keepFirstSession(req, res, { fields }) {
  if (res[LAYER]) res[LAYER].cookies = fields.filter((_, i) => i % 2 === 1 && /^set-cookie$/i.test(fields[i - 1]));
  skipSave(req);
}

module.exports = { captureSession, expectForms, findArrival, findMethods, forgetForms, keepFirstSession };
