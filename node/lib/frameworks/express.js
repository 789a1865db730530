// The middleware and the route wrapper, for Express and others with its (req, res, next).
"use strict";
const { Readable, Writable, pipeline } = require("node:stream");
const { isUint8Array } = require("node:util").types;
const { toError, warn } = require("../base/report");
const { applyReturned, getHeaders } = require("../base/response");
const { expectExpressErrors, noteError } = require("../http/errors");
const { guardRequest } = require("../http/request");
const { findFramework, passError, refuseCall } = require("./wiring");

/** @typedef {(req: import("../http/request").Request, res: import("../base/response").Response, next: (error?: unknown) => void) => void} Middleware */

/**
 * @param {import("../engine/engine").Engine} engine
 * @param {import("../options/options").Settings} settings
 * @returns {Middleware}
 */
function makeGuard(engine, settings, run = runNext) {
  return function idemGuard(req, res, next) {
    // A test's mock response matches no known framework, so assume Express if next is a function.
    const fits = (findFramework([req, res]) ?? (typeof next === "function" && "express")) === "express";
    if (!fits || (run === runNext && typeof next !== "function"))
      return refuseCall(settings, run === runNext ? "idem.guard()" : "idem.route()", [req, res, next]);
    const { method, route } = /** @type {any} */ (req);
    if (
      !settings.methods.includes(method) &&
      /^(POST|PATCH|PUT|DELETE)$/.test(method) &&
      route?.methods &&
      !["_all", ...settings.methods].some((name) => route.methods[name.toLowerCase()])
    ) {
      warn(settings, "not-guarded", `${method} ${route.path} is not guarded: add its method to the option methods.`);
    }
    guardRequest(engine, settings, req, res, {
      args: [req],
      run(execution) {
        if (execution) expectExpressErrors(req, execution);
        run(execution, req, res, next);
      },
      fail: (error) => passError(error, res, next),
    });
  };
}

/** @type {(execution: import("../http/execution").Execution | undefined, ...args: Parameters<Middleware>) => void} */
function runNext(execution, _req, _res, next) {
  execution?.capture();
  next();
}

/**
 * Converts the body to a Node stream, because pipeline() can stop other kinds of sources only at their next chunk.
 * @param {any} body
 * @returns {NodeJS.ReadableStream}
 */
function toNodeStream(body) {
  if (typeof body.pipe === "function") return body;
  return body instanceof ReadableStream
    ? Readable.fromWeb(/** @type {any} */ (body))
    : Readable.from(body, { objectMode: false });
}

/**
 * @param {import("../options/options").Settings} settings
 * @param {import("../base/response").Response} res
 * @param {NodeJS.ReadableStream} body
 * @param {import("../http/execution").Execution | undefined} execution
 */
function sendStream(settings, res, body, execution) {
  // Destroy the source stream here if the response is already closed. pipeline() would throw for a closed destination,
  // and leave the source open.
  if (res.destroyed) {
    execution?.giveUp();
    pipeline(body, new Writable({ write() {} }), () => {}).destroy();
    return;
  }
  execution?.capture();
  // Track whether the client has left. The error from pipeline() does not show that, because a destroyed source stream
  // causes the same error.
  let hasLeft = false;
  res.once("close", () => (hasLeft = !("readableAborted" in body && body.readableAborted)));
  pipeline(body, res, (error) => {
    if (error && !(hasLeft && error.code === "ERR_STREAM_PREMATURE_CLOSE"))
      warn(settings, "not-sent", "The stream of a response has failed.", { error });
  });
}

/**
 * @param {import("../options/options").Settings} settings
 * @param {import("../base/response").Response} res
 * @param {import("../..").Response} returned
 * @param {import("../http/execution").Execution | undefined} execution
 */
function sendReturned(settings, res, returned, execution) {
  if (res.headersSent) {
    warn(
      settings,
      "sent-past",
      "A response was sent while the handler of route() ran, so its key is in doubt. Return the response, or use guard().",
    );
    return execution?.giveUp();
  }
  const { status, body } = applyReturned(res, returned, res.req);
  res.statusCode = status;
  if (typeof body !== "string" && !isUint8Array(body)) {
    sendStream(settings, res, toNodeStream(body), execution);
  } else if (execution && !settings.contract?.isForForms) {
    execution.takeHead({ status, reason: "", headers: getHeaders(res) });
    execution.takeEnd(body);
  } else {
    execution?.capture(); // For a form, also record what earlier middleware adds while the response is sent.
    res.end(body);
  }
}

/**
 * The handler returns its response, so only streams and error pages need to be captured.
 * @param {import("../engine/engine").Engine} engine
 * @param {import("../options/options").Settings} settings
 * @param {import("../..").Handler} handler
 * @returns {Middleware}
 */
function makeRoute(engine, settings, handler) {
  if (typeof handler !== "function" || handler.length > 1) {
    throw new TypeError(
      "idem: route() takes a function of req that returns the response; for a handler with res, use guard()",
    );
  }
  return makeGuard(engine, settings, async (execution, req, res, next) => {
    try {
      sendReturned(settings, res, await handler(req), execution);
    } catch (error) {
      noteError(req, error);
      if (res.headersSent) execution?.giveUp();
      else execution?.capture();
      passError(toError(error), res, next);
    }
  });
}

module.exports = { makeGuard, makeRoute };
