// Identifies an HTTP request for the C engine, using the application's callbacks such as scope() and key().
"use strict";
const { OutgoingMessage } = require("node:http");
const { applyWhole, chooseOutcome, getHeaders, listFields } = require("../base/response");
const { noteKeyless } = require("../engine/exchange");
const { NO_SCOPE, findUser, toName, toScope } = require("../options/names");
const { addOrigin } = require("../options/options");
const { digestOrigin } = require("../options/sources");
const { unpackRequest } = require("./coding");

/** @typedef {import("../options/options").Settings} Settings */
/** @typedef {{ method?: string, url?: string, originalUrl?: string, headers: import("node:http").IncomingHttpHeaders, rawHeaders?: string[] }} Request */

/**
 * How a framework shows a request to its application.
 * @typedef {object} View
 * @property {[any, ...any[]]} args What the options' functions get.
 * @property {object} [login] The object on which login middleware stores the user, if that is not args[0].
 * @property {string} [target] The URL as the client sent it, in case the request's URL has been rewritten.
 */

/**
 * @type {(value: any) => boolean} Lets callers skip "await" for a plain value, which saves a promise and a microtask.
 */
const isThenable = (value) => typeof value?.then === "function";

/** @type {(settings: Settings, req: Request) => boolean} */
const isOptional = (settings, req) => settings.optionalMethods.includes(req.method ?? "");

/**
 * @type {(settings: Settings, req: Request) => boolean} Returns whether a request without a key passes unguarded,
 *   without asking the C engine.
 */
const passesKeyless = (settings, req) => settings.keylessMethods.includes(req.method ?? "");

/** @type {(req: Request, view: View) => string} */
const formatLine = (req, view) => `${req.method} ${view.target ?? req.originalUrl ?? req.url}`;

/**
 * Lists the request's headers, including changes by earlier middleware.
 * @param {Settings} settings
 * @param {Request} req
 * @param {string} [key] The result of findKey(). It is used as the value of the key's header, because a callback such
 *   as scope() may have changed that header after findKey() ran.
 */
function listRequestFields({ keyHeader, contract, isCheckout, options }, { headers, rawHeaders }, key) {
  // A checkout's fingerprint covers its headers, so a computed key must not appear among them.
  if (isCheckout && typeof options.key === "function") key = undefined;
  const fields = [];
  const isForEvents = contract !== undefined && !contract.isForForms;
  for (const name in headers) {
    // Skip other data that middleware has stored in req.headers. Node's own headers are strings with lower-case names.
    const value = name === keyHeader ? key : headers[name];
    if (typeof value !== "string" || name !== name.toLowerCase()) continue;
    fields.push(name, value);
    // Node joins repeated headers with commas. If the key's header came more than once, list it twice, so that the C
    // engine notices. An event's id can be in any header.
    if ((name !== keyHeader && !isForEvents) || !value.includes(",")) continue;
    if ((rawHeaders ?? []).filter((text, i) => i % 2 === 0 && text.toLowerCase() === name).length > 1)
      fields.push(name, value);
  }
  if (key !== undefined && !(keyHeader in headers)) fields.push(keyHeader, key);
  return fields;
}

/**
 * @param {Settings} settings
 * @param {Request} req
 * @param {View} view
 * @returns {string | undefined | Promise<string | undefined>}
 */
function findKey({ options, keyHeader, rules }, req, { args }) {
  if (typeof options.key !== "function") return req.headers[keyHeader]?.toString();
  const toKey = (/** @type {unknown} */ value) => toName(rules, "the result of key()", value) || undefined;
  const key = options.key(...args);
  return isThenable(key) ? Promise.resolve(key).then(toKey) : toKey(key);
}

/**
 * Gathers what the C engine needs to identify a request. On a route without a contract, it returns early if the key or
 * the scope is missing, because the engine then refuses the request.
 * @param {Settings} settings
 * @param {Request} req
 * @param {View} view
 * @param {string | undefined} key
 * @param {(req: any, settings: Settings) => ReturnType<typeof import("./body").readBody>} readBody
 * @returns {Promise<import("../engine/exchange").Identity | undefined>} Undefined: the client has left.
 */
async function identify(settings, req, view, key, readBody) {
  const { args } = view;
  const { options, contract, rules } = settings;
  /** @type {import("../engine/exchange").Identity} */
  const identity = {
    line: "",
    fields: [],
    scope: NO_SCOPE,
    formerScope: NO_SCOPE,
    user: "",
    body: [],
    key: typeof options.key === "function" ? key : undefined,
    operation: undefined,
    label: undefined,
    peer: undefined,
    arrivedMs: undefined,
    unpacked: undefined,
  };
  if (key === undefined && !contract) return identity;
  if (options.scope) {
    const scope = options.scope(...args);
    identity.scope = toScope(rules, "the result of scope()", isThenable(scope) ? await scope : scope);
  }
  const { name = "" } = identity.scope;
  // The method decides whether a request with a key such as "undefined" passes.
  if (name.length === 0 && !contract) return { ...identity, line: req.method ?? "" };
  if (name.length > 0 && settings.needsOrigin)
    addOrigin(settings, digestOrigin(options.scope, rules.joinName("scope", name, true), view, req.headers));
  if (contract?.isForForms || !identity.scope.trust || options.formerScope)
    identity.user = findUser(view.login ?? args[0]);
  if (options.formerScope) {
    identity.formerScope = toScope(rules, "the result of formerScope()", await options.formerScope(...args));
  }
  if (options.label) identity.label = String((await options.label(...args)) ?? "");
  const line = formatLine(req, view);
  identity.line = /[\x80-\xff]/.test(line) ? Buffer.from(line, "latin1") : line;
  if (options.fingerprint) {
    const operation = await options.fingerprint(...args);
    if (typeof operation !== "string") throw new TypeError("idem: the option fingerprint must return a string");
    // Pass bytes, because the engine refuses a string that contains a word such as "undefined".
    identity.operation = Buffer.from(operation);
  }
  let body = /** @type {any} */ (readBody(req, settings));
  if (isThenable(body)) body = await body;
  if (!body) return undefined;
  identity.body = body;
  if (contract) {
    identity.unpacked = unpackRequest(req.headers["content-encoding"], body);
    identity.peer = Reflect.get(req, "socket")?.remoteAddress;
  }
  return identity;
}

/**
 * @param {Settings} settings
 * @param {unknown} request
 * @param {import("../..").Attempt} attempt
 */
async function ask(settings, request, attempt) {
  const answer = await settings.options.ask?.(request, attempt);
  if (!answer) return undefined;
  if (answer === "not-executed") return answer;
  if (typeof answer !== "object")
    throw new TypeError('idem: ask() returns { status, headers, body }, "not-executed" or undefined');
  const message = new OutgoingMessage();
  const { status, body } = await applyWhole(message, answer, request);
  const headers = getHeaders(message);
  const size = Buffer.byteLength(body);
  const kept = size <= settings.maxResponse ? body : undefined;
  const outcome = chooseOutcome(settings, { status, headers }, kept);
  return { status, reason: "", fields: listFields(headers), earlier: [], body: kept, size, hasEnded: true, outcome };
}

/** @type {(engine: import("../engine/engine").Engine, settings: Settings, req: Request, view: View, status: number) => void} */
function reportKeyless(engine, settings, req, view, status) {
  // Count the request as a bypass. On a route with a contract, it was already counted when the C engine replied.
  if (!settings.contract) engine.counters.requests.bypass++;
  // With the option "label", omit the path, which may hold secrets.
  const line = settings.options.label ? "" : formatLine(req, view);
  if (!isOptional(settings, req)) noteKeyless(engine, settings, status, line, listRequestFields(settings, req));
}

module.exports = {
  ask,
  findKey,
  identify,
  listRequestFields,
  passesKeyless,
  reportKeyless,
};
