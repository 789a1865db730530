// Tells the application's own errors from those of other APIs, whose status says nothing about this request.
"use strict";
const { getState } = require("./state");

/** @typedef {import("./execution").Execution} Execution */
/** @typedef {(error: unknown, req: object, res: unknown, next: (error: unknown) => void) => unknown} ErrorHandler */

/** @type {WeakMap<object, number>} The length of each stack of Express when it was last searched. */
const searched = new WeakMap();
/** @type {WeakSet<ErrorHandler>} */
const wrappers = new WeakSet();
let hasMountedApps = false;

/** @type {(error: any) => unknown} */
const findStatus = (error) => error.statusCode ?? error.status ?? error.response?.status;

/** @type {(object: object | undefined, ...names: string[]) => boolean} */
const hasOnly = (object, ...names) => Object.keys(object ?? {}).join() === names.join();

/**
 * Recognizes the errors of login middleware that does not mark them. Their names are not enough, because the clients
 * of other APIs use the same ones.
 * @param {any} error
 */
function isFromLogin(error) {
  // express-oauth2-jwt-bearer. A received response has more headers, or has their names in lower case.
  if (hasOnly(error.headers, "WWW-Authenticate")) return true;
  // express-jwt and express-jwt-permissions
  if (error.name === "UnauthorizedError" && error.code && error.inner) return findStatus(error.inner) === undefined;
  // Passport. The message of an ordinary Error is not enumerable.
  if (error.name === "AuthenticationError") return hasOnly(error, "name", "message", "status");
  return error.code === "FAST_JWT_MISSING_SIGNATURE"; // The other codes of @fastify/jwt begin with FST_.
}

/**
 * Tells whether an error has a status that may be another API's. An error with `expose`, as from http-errors, or with
 * `isOperational`, and those of Boom, Fastify, h3, Hono and NestJS were made for this request's client.
 * @param {any} error
 */
function isForeign(error) {
  if (!error || typeof (error.getStatus ?? error.getResponse) === "function") return false;
  // http-errors and Boom also add their marks to the errors of axios, got, stripe and AWS.
  if (error.response?.headers || error.raw?.headers || error.$metadata?.httpStatusCode) return true;
  if (typeof error.expose === "boolean" || error.isOperational || error.isBoom) return false;
  if (error.constructor?.__h3_error__ || (error.name === "HTTPError" && "unhandled" in error))
    return Boolean(error.unhandled);
  if (typeof error.code === "string" && error.code.startsWith("FST_")) return false;
  return findStatus(error) !== undefined && !isFromLogin(error);
}

/** @type {(request: object, execution: Execution) => void} */
function expectErrors(request, execution) {
  getState(request).execution = execution;
}

/** @type {(request: object, error: unknown) => void} */
function noteError(request, error) {
  const { execution } = getState(request);
  if (execution) execution.hasForeignError ||= isForeign(error);
}

/** @type {(request: object, status: number) => void} The handler has returned, and outer layers go on. */
function noteReturn(request, status) {
  const { execution } = getState(request);
  if (execution) execution.hasSucceeded = status < 400;
}

/** @type {(handler: ErrorHandler) => ErrorHandler} */
function wrap(handler) {
  /** @type {ErrorHandler} */
  const wrapper = (error, req, res, next) => {
    noteError(req, error);
    return handler(error, req, res, next);
  };
  wrappers.add(wrapper);
  return wrapper;
}

const passOn = wrap((error, _req, _res, next) => next(error));

/** @param {any} stack The layers of a router or a route. Express knows an error handler by its four parameters. */
function wrapErrorHandlers(stack) {
  if (!Array.isArray(stack) || searched.get(stack) === stack.length) return;
  searched.set(stack, stack.length);
  for (const layer of stack) {
    if (layer.handle?.length === 4 && !wrappers.has(layer.handle)) layer.handle = wrap(layer.handle);
    hasMountedApps ||= layer.name === "mounted_app" || layer.name === "app";
    wrapErrorHandlers(layer.route?.stack ?? layer.handle?.stack);
  }
}

/** @param {any} req */
function watchApplication(req) {
  wrapErrorHandlers(req.route?.stack);
  for (let { app } = req; app; app = app.parent) {
    const stack = (app._router ?? app.router)?.stack;
    if (Array.isArray(stack) && searched.get(stack) !== stack.length) app.use(passOn); // for Express's own handler
    wrapErrorHandlers(stack);
  }
}

/** @type {(name: string) => PropertyDescriptor & ThisType<any>} */
const describeWatched = (name) => ({
  configurable: true,
  enumerable: true,
  get() {
    return getState(this).watched[name];
  },
  set(value) {
    getState(this).watched[name] = value;
    watchApplication(this);
  },
});
// V8 would keep a request alive for long if it had accessors of its own.
const WATCHED = { route: describeWatched("route"), next: describeWatched("next") };

/**
 * Express shows middleware no error of a later handler, so the application's error handlers report them.
 * The request may yet reach a mounted application, which shows when it sets req.next.
 * @type {(req: any, execution: Execution) => void}
 */
function expectExpressErrors(req, execution) {
  expectErrors(req, execution);
  watchApplication(req);
  if (req.route && !hasMountedApps) return;
  getState(req).watched = { route: req.route, next: req.next };
  Object.defineProperties(req, WATCHED);
}

module.exports = { expectErrors, expectExpressErrors, isForeign, noteError, noteReturn };
