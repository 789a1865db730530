// Tells the application's own errors from those of other APIs, whose status says nothing about this request.
"use strict";

/** @typedef {import("./execution").Execution} Execution */

/** @type {WeakMap<object, Execution>} By their requests. */
const executions = new WeakMap();
/** @type {WeakMap<object, Set<string>>} The methods for which an Express route has noteError(). */
const watched = new WeakMap();

/**
 * Returns the status that an error may have from another API. An error with `expose`, as from http-errors, and those of
 * Boom, Fastify and NestJS were made for this request's client.
 * @param {any} error
 * @returns {unknown}
 */
function findForeignStatus(error) {
  if (!error || typeof error.expose === "boolean" || error.isBoom || typeof error.getStatus === "function")
    return undefined;
  if (typeof error.code === "string" && error.code.startsWith("FST_")) return undefined;
  return (
    error.statusCode ??
    error.status ??
    error.response?.status ??
    error.response?.statusCode ??
    error.$metadata?.httpStatusCode
  );
}

/** @type {(request: object, execution: Execution) => void} */
function expectErrors(request, execution) {
  executions.set(request, execution);
}

/** @type {(request: object, error: unknown) => void} */
function noteError(request, error) {
  const execution = executions.get(request);
  if (execution) execution.foreignStatus = Number(findForeignStatus(error));
}

/** @type {(error: unknown, req: object, res: unknown, next: (error: unknown) => void) => void} */
function idemErrorLayer(error, req, _res, next) {
  noteError(req, error);
  next(error);
}

/** @type {(route: any, method: string) => void} */
function watchRoute(route, method) {
  if (typeof route?.[method] !== "function" || watched.get(route)?.has(method)) return;
  watched.set(route, (watched.get(route) ?? new Set()).add(method));
  route[method](idemErrorLayer);
}

/**
 * Express shows middleware no error of a later handler, so each route that the request reaches gets an error layer.
 * @type {(req: any, execution: Execution) => void}
 */
function expectExpressErrors(req, execution) {
  const method = req.method.toLowerCase();
  let { route } = req;
  expectErrors(req, execution);
  watchRoute(route, method);
  Object.defineProperty(req, "route", {
    configurable: true,
    enumerable: true,
    get: () => route,
    set(next) {
      route = next;
      watchRoute(route, method);
    },
  });
}

module.exports = { expectErrors, expectExpressErrors, noteError };
