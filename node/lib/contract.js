// What JavaScript does for the option contract. The driver reads the contract itself, and applies its rules.
"use strict";
const { promisify } = require("node:util");
const zlib = require("node:zlib");
const { choose } = require("./binding");
const { FUNCTION, Reader, Writer } = require("./wire");

/** @typedef {import("..").Options & { contract?: string, [PLAIN]?: import("..").Options }} Options */
/** @typedef {import("./exchange").Identity} Identity */

/**
 * @typedef {object} Contract
 * @property {boolean} isForForms
 * @property {boolean} needsScope
 * @property {boolean} needsVisitorCookie
 */

/** Holds the options as they would be if no contract had replaced any. */
const PLAIN = Symbol("idem.plain");
const UNPACKED_MAX = 1024 * 1024; // as IDEM_ROUTE_JSON_MAX
const unzip = promisify(zlib.unzip);

/** The options that decide the same as a directive, besides the one with its name. */
const RIVALS = new Map([
  ["answer", ["answers"]],
  ["in_doubt", ["ask"]],
  ["retryable", ["outcome"]],
]);
/** These expect a user, and an event has none. */
const ABOUT_USERS = ["scope", "formerScope", "label", "trust"];
const ABOUT_SENDER = ["eventId", "ignore"];

/** @type {(contract: unknown) => string[]} The route's own check reports a wrong name. */
function listReplacedOptions(contract) {
  const out = new Writer(64)
    .number(FUNCTION.CHECK)
    .number(0)
    .fields(["contract", String(contract)]);
  const result = new Reader(choose("memory:").compute(out.written));
  if (result.text()) return [];
  /** @type {Record<string, string>} */
  const values = {};
  while (result.hasMore) values[result.text()] = result.text();
  const directives = values.contract_sets?.split(" ") ?? [];
  return [
    ...directives.map((name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())),
    ...directives.flatMap((name) => RIVALS.get(name) ?? []),
    ...(values.for_events === "on" ? ABOUT_USERS : []),
    ...(values.double_submit === "on" ? [] : ["window", "edits"]),
    ...ABOUT_SENDER,
  ];
}

/**
 * As in a gateway, a contract overrides outer options, and the options beside it or further in override the contract.
 * @param {Options} outer
 * @param {Options | undefined} own
 * @param {(outer: Options) => Options} addOwn
 * @returns {Options}
 */
function inheritWithContract(outer, own, addOwn) {
  if (own?.contract === undefined && !outer[PLAIN]) return addOwn(outer);
  const plain = outer[PLAIN] ?? outer;
  if (own?.contract !== undefined) {
    const replaced = listReplacedOptions(own.contract);
    outer = Object.fromEntries(Object.entries(plain).filter(([name]) => !replaced.includes(name)));
  }
  return { ...addOwn(outer), [PLAIN]: addOwn(plain) };
}

/** @type {(values: Record<string, string>) => Contract | undefined} It takes the driver's settings of a route. */
function prepareContract(values) {
  if (!values.contract_sets) return undefined;
  const isForForms = values.double_submit === "on";
  const needsVisitorCookie = isForForms && values.visitor_cookie === "on";
  return { isForForms, needsVisitorCookie, needsScope: !isForForms && values.for_events !== "on" };
}

/**
 * Returns undefined if the body is not compressed, is damaged or is too long. Its own bytes count then.
 * @type {(coding: string | undefined, body: Identity["body"]) => Promise<Buffer | undefined>}
 */
async function unpack(coding, body) {
  if (!coding || /^identity$/i.test(coding) || !Array.isArray(body)) return undefined;
  const packed = Buffer.concat(body.map((chunk) => (typeof chunk === "string" ? Buffer.from(chunk) : chunk)));
  if (packed.length > UNPACKED_MAX) return undefined;
  return unzip(packed, { maxOutputLength: UNPACKED_MAX }).catch(() => undefined);
}

/**
 * Puts before the body what the driver needs for a contract, as src/host/channel.h describes.
 * @type {(settings: import("./options").Settings, req: import("./identity").Request, identity: Identity) => Promise<Identity>}
 */
async function completeIdentity({ options }, req, identity) {
  const { body } = identity;
  const out = new Writer(16).number(!options.scope).bytes(await unpack(req.headers["content-encoding"], body));
  out.bytes(Reflect.get(body, "start")).bytes(Reflect.get(req, "socket")?.remoteAddress);
  const before = out.buffer.subarray(0, out.length);
  identity.body = Array.isArray(body) ? [before, ...body] : { summary: Buffer.concat([before, body.summary]) };
  return identity;
}

module.exports = { completeIdentity, inheritWithContract, prepareContract };
