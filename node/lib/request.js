// Takes an HTTP request to its verdict, for every framework.
"use strict";
const { OutgoingMessage } = require("node:http");
const { isUint8Array } = require("node:util").types;
const { readBody } = require("./body");
const { decode } = require("./coding");
const { watch } = require("./connection");
const { Exchange, noteKeyless } = require("./exchange");
const { Execution } = require("./execution");
const { NO_SCOPE, findUser, toName, toScope } = require("./names");
const { IdemError, toError, warn } = require("./report");
const { applyReply, applyReturned, chooseOutcome, getHeaders, listFields } = require("./response");
const { REPLY } = require("./wire");

/** @typedef {import("./options").Settings} Settings */
/** @typedef {import("node:http").IncomingMessage & { originalUrl?: string }} Request */

/**
 * What differs between frameworks.
 * @typedef {object} Framework
 * @property {any} request What the user's functions get.
 * @property {(execution?: Execution) => void} run Calls the handler. Without an execution, it is unguarded.
 * @property {(error: unknown) => void} fail Gives an error to the application. The handler is not called.
 * @property {() => import("./response").Headers} [getHeaders] Returns the headers so far, if the response does not have them.
 * @property {() => void} [takeOver] Is called before Idem ends the request without the handler.
 */

/** @type {WeakSet<Request>} */
const guarded = new WeakSet();

/** @type {(req: Request) => string} */
const formatLine = (req) => `${req.method} ${req.originalUrl ?? req.url}`;

/**
 * Lists the headers as earlier middleware has left them.
 * @param {Settings} settings
 * @param {Request} req
 * @param {string} [key] As it was before the options' functions ran.
 */
function listRequestFields({ keyHeader }, { headers, rawHeaders }, key) {
  const fields = [];
  for (const name in headers) {
    // Middleware can keep anything there, but Node's own headers are texts under names in lower case.
    const value = name === keyHeader ? key : headers[name];
    if (typeof value !== "string" || name !== name.toLowerCase()) continue;
    fields.push(name, value);
    // Node joins the lines of a header with commas, but the driver must see that a key came twice.
    if (name !== keyHeader || !value.includes(",")) continue;
    if (rawHeaders?.filter((text, i) => i % 2 === 0 && text.toLowerCase() === name).length > 1)
      fields.push(name, value);
  }
  if (key !== undefined && !(keyHeader in headers)) fields.push(keyHeader, key);
  return fields;
}

/**
 * @param {Settings} settings
 * @param {Request} req
 * @param {unknown} request
 * @returns {string | undefined}
 */
function findKey({ options, keyHeader }, req, request) {
  if (typeof options.key !== "function") return req.headers[keyHeader]?.toString();
  return toName("the result of key()", options.key(request)) || undefined;
}

/**
 * Without a key or a scope, the driver refuses the request, so the rest is not computed.
 * @param {Settings} settings
 * @param {Request} req
 * @param {unknown} request
 * @param {string | undefined} key
 * @returns {Promise<import("./exchange").Identity | undefined>} Undefined: the client has left.
 */
async function identify(settings, req, request, key) {
  const { options } = settings;
  /** @type {import("./exchange").Identity} */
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
  };
  if (key === undefined) return identity;
  identity.scope = toScope("the result of scope()", await options.scope?.(request));
  if (identity.scope.name.length === 0) return identity;
  if (settings.needsUser) identity.user = findUser(request);
  if (options.formerScope) {
    identity.formerScope = toScope("the result of formerScope()", await options.formerScope(request));
  }
  if (options.label) identity.label = String(options.label(request) ?? "");
  const line = formatLine(req);
  identity.line = /[\x80-\xff]/.test(line) ? Buffer.from(line, "latin1") : line;
  if (options.fingerprint) {
    identity.operation = options.fingerprint(request);
    if (typeof identity.operation !== "string")
      throw new TypeError("idem: the option fingerprint must return a string");
  }
  const body = await readBody(req, settings.maxBody);
  return body && Object.assign(identity, { body });
}

/**
 * @param {Settings} settings
 * @param {unknown} request
 * @param {import("..").Attempt} attempt
 */
async function ask(settings, request, attempt) {
  const answer = await settings.options.ask?.(request, attempt);
  if (!answer) return undefined;
  if (answer === "not-executed") return answer;
  if (typeof answer !== "object")
    throw new TypeError('idem: ask() returns { status, headers, body }, "not-executed" or undefined');
  const message = new OutgoingMessage();
  const { status, body } = applyReturned(message, answer);
  if (typeof body !== "string" && !isUint8Array(body)) throw new TypeError("idem: ask() cannot return a stream");
  const headers = getHeaders(message);
  const kept = Buffer.byteLength(body) <= settings.maxResponse ? body : undefined;
  const outcome = chooseOutcome(settings, { status, headers }, kept);
  return { status, reason: "", fields: listFields(headers, new Map()), body: kept, whole: true, outcome };
}

/**
 * Gives the handler the headers that a gateway would send, and none of a client's.
 * @param {import("node:http").IncomingHttpHeaders} headers
 * @param {import("./wire").Reply} [verdict]
 */
function tellHandler(headers, verdict) {
  if (verdict) headers["idempotency-attempt"] = String(verdict.attempt);
  else delete headers["idempotency-attempt"];
  if (verdict?.body.length) headers["idempotency-claim"] = verdict.body.toString();
  else delete headers["idempotency-claim"];
}

/**
 * @param {Settings} settings
 * @param {import("./response").Response} res
 * @param {import("./wire").Reply} reply
 * @param {Framework} framework
 */
function answer(settings, res, reply, framework) {
  try {
    framework.takeOver?.();
    if (res.headersSent) return; // Other middleware has answered, for example at its timeout.
    applyReply(res, reply.type === REPLY.REPLACE ? reply : { ...reply, status: 503 });
    res.end(reply.body);
  } catch (error) {
    warn(settings, "not-sent", "A response could not be sent, so its connection was closed.", { id: reply.id, error });
    res.destroy();
  }
}

/**
 * @param {Exchange} exchange
 * @param {Settings} settings
 * @param {Request} req
 * @param {import("./response").Response} res
 * @param {Framework} framework
 */
async function follow(exchange, settings, req, res, framework) {
  const { request, run } = framework;
  /** @type {Execution | undefined} */
  let execution;
  /** @type {import("./connection").Watcher} */
  const watcher = {
    delaysClose(byClient) {
      if (execution) return execution.delaysClose(byClient);
      if (byClient) exchange.leave();
      else exchange.withdraw();
      return byClient;
    },
  };
  const connection = watch(req, res, watcher);
  const verdict = await exchange.claim(
    (attempt) => ask(settings, request, attempt),
    () => !res.headersSent,
  );
  if (verdict.type === REPLY.EXECUTE) {
    execution = new Execution(exchange, settings, res, framework.getHeaders?.() ?? getHeaders(res), connection);
    tellHandler(req.headers, verdict);
    run(execution);
    execution.answer(await exchange.end());
    execution = undefined;
  } else if (verdict.type === REPLY.PASS && exchange.stage !== "withdrawn") {
    tellHandler(req.headers);
    run();
  } else {
    answer(settings, res, verdict.coding ? await decode(settings, verdict) : verdict, framework);
  }
  connection?.remove(watcher);
}

/**
 * @param {import("./engine").Engine} engine
 * @param {Settings} settings
 * @param {Request} req
 * @param {import("./response").Response} res
 * @param {Framework} framework
 */
async function guardRequest(engine, settings, req, res, framework) {
  if (!settings.methods.includes(req.method ?? "")) return framework.run();
  const isOptional = settings.optionalMethods.includes(req.method ?? "");
  let exchange;
  try {
    if (guarded.has(req))
      throw new IdemError(
        "guarded-twice",
        "a request has reached a second guard, which would wait for the first: use one for each route",
        500,
      );
    const key = findKey(settings, req, framework.request);
    if (key !== undefined || (settings.required && !isOptional)) {
      if (res.headersSent && !res.writableEnded)
        throw new IdemError("headers-sent", "the response has begun: put the guard before what begins it", 500);
      guarded.add(req);
      const identity = await identify(settings, req, framework.request, key);
      if (!identity) return framework.takeOver?.();
      identity.fields = listRequestFields(settings, req, key);
      exchange = new Exchange(engine, settings, identity, framework.request);
    }
  } catch (error) {
    return framework.fail(toError(error));
  }
  if (exchange) return follow(exchange, settings, req, res, framework);
  tellHandler(req.headers);
  if (!isOptional) {
    const line = settings.options.label ? "" : formatLine(req); // With that option, paths may hold secrets.
    res.once?.("finish", () => noteKeyless(engine, settings, res.statusCode, line, listRequestFields(settings, req)));
  }
  return framework.run();
}

module.exports = { guardRequest };
