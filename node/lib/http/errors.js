// Distinguishes the application's own errors from those of other APIs, whose status says nothing about this request.
"use strict";
const { isInUse, undoAtLastClose, unwrapMethod, wrapMethod } = require("../base/lifetime");
const { getState } = require("./state");

/** @typedef {import("./execution").Execution} Execution */
/** @typedef {(error: unknown, req: object, res: unknown, next: (error: unknown) => void) => unknown} ErrorHandler */

/**
 * Maps an Express router's stack to the length that it had at the last search for error handlers.
 * @type {WeakMap<object, number>}
 */
const searched = new WeakMap();
/** @type {WeakSet<object>} */
const addedLayers = new WeakSet();
let hasMountedApps = false;

/** @type {(error: any) => unknown} */
const findStatus = (error) => error.statusCode ?? error.status ?? error.response?.status;

/** @type {(object: object | undefined, ...names: string[]) => boolean} */
const hasOnly = (object, ...names) => Object.keys(object ?? {}).join() === names.join();

/**
 * Recognizes errors from login middleware that lack a flag such as `expose`. Checking error.name is not enough, because
 * client libraries for other APIs use the same names.
 * @param {any} error
 */
function isFromLogin(error) {
  // Errors from express-oauth2-jwt-bearer have only the header WWW-Authenticate. An error that wraps another API's
  // response would have more headers, or lower-case header names.
  if (hasOnly(error.headers, "WWW-Authenticate")) return true;
  // express-jwt and express-jwt-permissions
  if (error.name === "UnauthorizedError" && error.code && error.inner) return findStatus(error.inner) === undefined;
  // Passport's error has exactly these enumerable properties. In an ordinary Error, "message" is not enumerable.
  if (error.name === "AuthenticationError") return hasOnly(error, "name", "message", "status");
  // isForeign() recognizes the other errors of @fastify/jwt by the prefix FST_, which only this code lacks.
  return error.code === "FAST_JWT_MISSING_SIGNATURE";
}

/**
 * Returns whether an error's status may come from another API. These errors count as the application's own: those with
 * `expose` (as from http-errors) or `isOperational`, and those of Boom, Fastify, h3, Hono and NestJS.
 * @param {any} error
 */
function isForeign(error) {
  if (!error || typeof (error.getStatus ?? error.getResponse) === "function") return false;
  // Check for errors of axios, got, stripe and AWS first, because http-errors and Boom can add `expose` or `isBoom` to
  // those errors too.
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

/**
 * Notes the status with which the handler has returned, before outer layers can change it.
 * @type {(request: object, status: number) => void}
 */
function noteReturn(request, status) {
  const { execution } = getState(request);
  if (execution) execution.hasSucceeded = status < 400;
}

/** @type {(link: import("../base/lifetime").Link) => ErrorHandler} */
const makeWrapper = (link) => (error, req, res, next) => {
  noteError(req, error);
  return link.inner.call(undefined, error, req, res, next);
};

/** @type {ErrorHandler} */
const passOn = (error, _req, _res, next) => next(error);

/** @type {(layer: any) => boolean} Express knows an error handler by its four parameters. */
const handlesErrors = (layer) => layer.handle?.length === 4;

/** @param {{ stack: any[] }} router An Express router or route. */
function restoreStack(router) {
  searched.delete(router.stack);
  for (const layer of router.stack) unwrapMethod(layer, "handle");
  // Make a new array. A running request has an index into the old array, and would skip a layer if that array shrank.
  const kept = router.stack.filter((layer) => !addedLayers.has(layer));
  if (kept.length < router.stack.length) router.stack = kept;
}

/** @type {(router: any) => boolean} */
const needsSearch = (router) => Array.isArray(router?.stack) && searched.get(router.stack) !== router.stack.length;

/** @param {any} router An Express router or route. */
function wrapErrorHandlers(router) {
  if (!needsSearch(router)) return;
  const { stack } = router;
  if (!searched.has(stack)) undoAtLastClose(router, restoreStack);
  searched.set(stack, stack.length);
  for (const layer of stack) {
    if (handlesErrors(layer)) wrapMethod(layer, "handle", makeWrapper);
    hasMountedApps ||= layer.name === "mounted_app" || layer.name === "app";
    wrapErrorHandlers(layer.route ?? layer.handle);
  }
}

/** @type {(app: any, stack: any[]) => void} The added handler sees the errors that go to Express's own handler. */
function addLastHandler(app, stack) {
  // Do not add another handler if ours is followed only by error handlers. Otherwise two copies of this package would
  // keep adding their handlers in turn.
  if (addedLayers.has(stack.findLast((layer) => addedLayers.has(layer) || !handlesErrors(layer)))) return;
  const { length } = stack;
  app.use(passOn);
  for (const layer of stack.slice(length)) addedLayers.add(layer);
}

/** @param {any} req */
function watchApplication(req) {
  if (!isInUse()) return; // The request has outlasted close().
  wrapErrorHandlers(req.route);
  for (let { app } = req; app; app = app.parent) {
    const router = app._router ?? app.router;
    if (needsSearch(router)) addLastHandler(app, router.stack);
    wrapErrorHandlers(router);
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
// All requests share these accessors, because V8 is slow to free a request that has its own accessor functions.
const WATCHED = { route: describeWatched("route"), next: describeWatched("next") };

/**
 * Wraps the application's error handlers to see their errors, because an Express middleware cannot see the errors of
 * later handlers. Also watches req.next, which Express sets when the request enters a mounted application.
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
