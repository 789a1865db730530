// Checks options, adds their defaults, and encodes them for the engine. index.d.ts describes each.
"use strict";
const { isUint8Array } = require("node:util").types;
const { TRUSTS, Writer } = require("./wire");

const DAY = 86_400_000;
/** @type {Record<string, number>} */
const TIME_UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: DAY, w: 7 * DAY, M: 30 * DAY, y: 365 * DAY };
const HIDDEN_MAX = 32;
const CREDENTIALS = ["authorization", "x-api-key", "api-key", "apikey"];
// What a template makes of a missing value. "null" must be a whole part, because names such as "dev-null" are common.
const MISSING_CREDENTIAL = /^([Bb]earer|[Tt]oken) (undefined|null)$/;
const MISSING_PART = /(?<![a-zA-Z\d])undefined(?![a-zA-Z\d])|(?<![^:/|\n])null(?![^:/|\n])/;
// Where the word may be meant: in a name such as "undefined-labs", and in an e-mail address up to its last dot.
const MEANT = /^undefined-[a-z]|(?<![\w.+-])[\w.+-]+@([\p{L}\d-]+\.)+/gu;
// In the order of the engine's enums.
const BODY_MODES = ["raw", "json", "off"];
const DOUBT_MODES = ["reject", "retry", "ask"];

/**
 * A bare number is no time: it would mean seconds to the gateway, and milliseconds to JavaScript.
 * @param {unknown} text
 */
function parseTime(text) {
  if (text === 0 || text === "0") return 0;
  if (typeof text !== "string" || !/^(\d+(ms|[smhdwMy]))+$/.test(text)) return NaN;
  return [...text.matchAll(/(\d+)(\D+)/g)].reduce((sum, [, count, unit]) => sum + Number(count) * TIME_UNITS[unit], 0);
}

/** @param {unknown} text */
function parseSize(text) {
  const [, count, unit] = /^(\d+)([km]?)b?$/.exec(String(text).toLowerCase()) ?? [];
  return Number(count) * 1024 ** ["", "k", "m"].indexOf(unit);
}

/** @param {unknown} name */
const isHeaderName = (name) => typeof name === "string" && /^[\w!#$%&'*+.^`|~-]+$/.test(name);
/** @param {unknown} name */
const isMethod = (name) => typeof name === "string" && /^(?!(HEAD|OPTIONS|TRACE|CONNECT)$)[A-Z-]+$/.test(name);

/** @typedef {{ usual?: unknown, expected: string, accepts(value: any): boolean, parse?(value: any): unknown }} Rule */

/** @type {(usual: string, min: string, max: string) => Rule} */
const time = (usual, min, max) => ({
  usual, parse: parseTime, expected: `a time with its unit, from "${min}" to "${max}"`, accepts: (ms) => ms >= parseTime(min) && ms <= parseTime(max),
});
/** @type {(usual: string) => Rule} */
const size = (usual) => ({ usual, parse: parseSize, expected: 'a size from 0 to "512m"', accepts: (bytes) => bytes <= parseSize("512m") });
/** @type {(...values: unknown[]) => Rule} */
const oneOf = (...values) => ({
  usual: values[0], expected: values.map((value) => JSON.stringify(value)).join(" or "), accepts: (value) => values.includes(value),
});
/** @type {Rule} */
const callback = { expected: "a function", accepts: (value) => typeof value === "function" };

/** @satisfies {Record<keyof import("..").Options, Rule>} */
const RULES = {
  scope: callback,
  formerScope: callback,
  trust: oneOf("auto", ...TRUSTS),
  methods: {
    usual: ["POST", "PATCH"],
    expected: "a list of methods in upper case, without HEAD, OPTIONS, TRACE and CONNECT",
    accepts: (list) => Array.isArray(list) && list.length > 0 && list.every(isMethod),
  },
  required: oneOf(true, false),
  key: {
    usual: "Idempotency-Key",
    parse: (value) => (typeof value === "string" ? value.toLowerCase() : value),
    expected: "a header's name or a function",
    accepts: (value) => isHeaderName(value) || typeof value === "function",
  },
  fingerprint: callback,
  fingerprintBody: oneOf(...BODY_MODES),
  label: callback,
  ttl: time("24h", "1s", "10y"),
  lease: time("60s", "100ms", "1d"),
  wait: time("20s", "0", "1h"),
  timeout: time("60s", "100ms", "1d"),
  late: time("10m", "0", "1d"),
  linger: time("5m", "0", "1d"),
  retryAfter: time("1s", "1s", "1d"),
  conflictStatus: oneOf(409, 429),
  outcome: callback,
  inDoubt: oneOf("reject", "retry"),
  ask: callback,
  transaction: oneOf(false, true),
  storeError: oneOf("fail", "pass"),
  maxBody: size("16m"),
  maxResponse: size("1m"),
  stream: oneOf("auto", "on"),
  hideHeaders: {
    usual: [],
    expected: `a list of up to ${HIDDEN_MAX} names of headers`,
    accepts: (list) => Array.isArray(list) && list.length <= HIDDEN_MAX && list.every(isHeaderName),
  },
  docsUrl: { expected: "an HTTP or HTTPS URL without a fragment", accepts: (url) => typeof url === "string" && /^https?:\/\/[!$-;=?-~]{1,2040}$/.test(url) },
};

/**
 * Options with their defaults. Times are in milliseconds, and sizes in bytes.
 * @typedef {"ttl" | "lease" | "wait" | "timeout" | "late" | "linger" | "retryAfter" | "maxBody" | "maxResponse"} Amount
 * @typedef {"formerScope" | "fingerprint" | "label" | "outcome" | "ask" | "docsUrl"} Optional
 * @typedef {import("..").Options} Options
 * @typedef {Required<Omit<Options, Amount | Optional>> & Pick<Options, Optional> & Record<Amount, number> & { encoded: Buffer }} Settings
 */

const DEFAULTS = /** @type {Settings} */ (Object.fromEntries(
  Object.entries(/** @type {Record<string, Rule>} */ (RULES)).map(([name, { usual, parse }]) => [name, parse ? parse(usual) : usual]),
));

/**
 * src/request.c reads this.
 * @param {Settings} settings
 */
function encode(settings) {
  const out = new Writer(128);
  for (const ms of [settings.ttl, settings.lease, settings.wait, settings.timeout, settings.late, settings.retryAfter]) out.time(ms);
  out.number(settings.required).number(typeof settings.key === "function");
  out.number(DOUBT_MODES.indexOf(settings.transaction ? "retry" : settings.ask ? "ask" : settings.inDoubt));
  out.number(settings.storeError === "pass").number(settings.conflictStatus).number(BODY_MODES.indexOf(settings.fingerprintBody));
  out.number(settings.transaction).bytes(settings.docsUrl ?? "");
  for (const name of settings.hideHeaders) out.bytes(name);
  return out.buffer.subarray(0, out.length);
}

/**
 * Returns the outer settings, changed by the options.
 * @param {Settings} outer
 * @param {Options} options
 * @param {string[]} names The options that are allowed.
 * @returns {Settings}
 */
function configure(outer, options = {}, names = Object.keys(RULES)) {
  if (typeof options !== "object" || options === null) throw new TypeError("idem: the options must be an object");
  const settings = { ...outer };
  const { inDoubt, ask, transaction } = options;
  if ((ask && (inDoubt || transaction)) || (transaction && inDoubt === "reject")) {
    throw new TypeError("idem: inDoubt, ask and transaction each decide about keys in doubt: set only one of them");
  }
  if (inDoubt || ask || transaction) Object.assign(settings, { inDoubt: "reject", ask: undefined, transaction: false });
  for (const [name, given] of Object.entries(options)) {
    if (!names.includes(name)) throw new TypeError(`idem: there is no option "${name}" here; the options are ${names.join(", ")}`);
    if (given === undefined) continue;
    const { parse, accepts, expected } = /** @type {Record<string, Rule>} */ (RULES)[name];
    const value = parse ? parse(given) : given;
    if (!accepts(value)) throw new TypeError(`idem: the option ${name} must be ${expected}`);
    Object.assign(settings, { [name]: value });
  }
  settings.encoded = encode(settings);
  return settings;
}

/**
 * Returns the text of a scope or a key, or "" for none. It refuses values that would give different callers the same text.
 * @param {string} name
 * @param {unknown} value
 */
function toName(name, value) {
  if (value === undefined || value === null) return "";
  if (Number.isSafeInteger(value) || typeof value === "bigint") return String(value);
  if (typeof value !== "string" || /\p{Surrogate}|\[object \w+\]/u.test(value)) {
    throw new TypeError(`idem: ${name} must be a well-formed string or a safe integer, and no object`);
  }
  if (value === "undefined" || value === "null") return "";
  const word = MISSING_PART.test(value) && MISSING_PART.exec(value.replace(MEANT, "x"))?.[0];
  if (word) {
    throw new TypeError(`idem: ${name} contains "${word}", so a part seems to be missing. If the word is meant, pass a scope as a Buffer, or a key's hash`);
  }
  return value;
}

/**
 * @param {string} name
 * @param {unknown} value
 */
function toScope(name, value) {
  if (isUint8Array(value)) return value;
  return typeof value === "string" && MISSING_CREDENTIAL.test(value) ? "" : toName(name, value);
}

/**
 * A scope is taken for the result of a login, unless it is the client's credential, as at a gateway. Other headers do not
 * count, because they can equal a user's id by chance. A gateway sees a credential's bytes, which Node has read as Latin-1.
 * @param {Settings} settings
 * @param {import("./wire").Bytes} scope
 * @param {import("node:http").IncomingHttpHeaders} headers
 * @returns {{ trust: (typeof TRUSTS)[number], encoding?: "latin1" }}
 */
function describeScope({ trust }, scope, headers) {
  if (trust === "verified" || trust === "any") return { trust };
  const text = typeof scope === "string" ? scope : Buffer.from(scope).toString("latin1");
  if (CREDENTIALS.some((name) => headers[name] === text)) return { trust: "unverified", encoding: "latin1" };
  return { trust: trust === "auto" ? "verified" : trust };
}

module.exports = { DEFAULTS, configure, describeScope, toName, toScope };
