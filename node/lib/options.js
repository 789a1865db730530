// Gives options to the driver by name, which checks them and adds their defaults. index.d.ts describes each.
"use strict";
const { createHash } = require("node:crypto");
const { Reader, Writer } = require("./wire");

/** @typedef {import("..").Options} Options */

/**
 * A route's options as they were given, and those of the driver's settings that JavaScript needs.
 * @typedef {Resolved & { options: Options }} Settings
 *
 * @typedef {object} Resolved
 * @property {number} route Requests with the same number share their warnings.
 * @property {Buffer} encoded
 * @property {string[]} methods
 * @property {string[]} optionalMethods Those of them whose requests need no key.
 * @property {boolean} required
 * @property {string} keyHeader In lower case.
 * @property {boolean} streams
 * @property {boolean} needsUser
 * @property {boolean} watchesErrors
 * @property {boolean} refusesLocalStore
 * @property {boolean} keepsResults Of a job, also after notExecuted().
 * @property {boolean} returnsRecord To the first caller of a job, too.
 * @property {number} lease In milliseconds, like the timeout.
 * @property {number} timeout
 * @property {number} maxBody In bytes, like maxResponse.
 * @property {number} maxResponse
 */

/** @typedef {{ expected: string, accepts(value: any): boolean }} Type */

/** @type {Type} */
const CALLBACK = { expected: "a function", accepts: (value) => typeof value === "function" };
/** @type {Type} */
const FLAG = { expected: "true or false", accepts: (value) => typeof value === "boolean" };
/** @type {Type} The driver says what it expects. */
const TEXT = { expected: "", accepts: () => true };
/** @type {Type} */
const LIST = {
  expected: "an array of single words",
  accepts: (value) => Array.isArray(value) && value.every((word) => typeof word === "string" && /^\S+$/.test(word)),
};

/** @satisfies {Record<keyof Options, Type>} */
const TYPES = {
  defaults: TEXT,
  silence: LIST,
  scope: CALLBACK,
  formerScope: CALLBACK,
  trust: TEXT,
  sentScope: TEXT,
  newCredential: TEXT,
  randomKeys: TEXT,
  otherHost: TEXT,
  methods: LIST,
  required: FLAG,
  key: {
    expected: "a header's name or a function",
    accepts: (value) => typeof value === "string" || CALLBACK.accepts(value),
  },
  fingerprint: CALLBACK,
  fingerprintBody: TEXT,
  label: CALLBACK,
  requestIds: TEXT,
  doubtCaller: FLAG,
  ttl: TEXT,
  lease: TEXT,
  wait: TEXT,
  timeout: TEXT,
  late: TEXT,
  linger: TEXT,
  retryAfter: TEXT,
  conflictStatus: TEXT,
  outcome: CALLBACK,
  redirects: TEXT,
  loginPage: {
    expected: "a path or a URL, or an array of those",
    accepts: (value) => LIST.accepts([value].flat()),
  },
  foreignErrors: TEXT,
  inDoubt: TEXT,
  askProof: TEXT,
  ask: CALLBACK,
  transaction: FLAG,
  storeError: TEXT,
  storeChecks: FLAG,
  localStore: TEXT,
  maxBody: TEXT,
  maxResponse: TEXT,
  stream: TEXT,
  hideHeaders: LIST,
  replayCoding: TEXT,
  docsUrl: TEXT,
  notExecuted: TEXT,
  firstResult: TEXT,
};

/** The driver's name for each option. */
const NAMES = new Map(Object.keys(TYPES).map((name) => [name, name.replace(/[A-Z]/g, "_$&").toLowerCase()]));
NAMES.set("key", "key_header");

// A comment, a property, a string, or a piece of a template's text.
const SOURCE_TOKEN = /\/\/.*|\/\*[^]*?\*\/|\.[\w$]+|"[^"]*"|'[^']*'|[`}][^`{}()\n]*?(\$\{|`)/g;

// An arrow function that returns a fixed string, or a list of those.
const CONSTANT_FUNCTION = /^[\w\s(),]*=>([\s[\],]|"[^"\\]*"|'[^'\\]*'|`[^`$\\]*`)+$/;

const JOB_CACHE_MAX = 256;
/** @type {Map<string, Resolved>} Each job has options of its own, which are mostly the same. */
const jobCache = new Map();
let routes = 0;

/**
 * Returns the outer options, changed by the inner ones.
 * @param {Options} outer
 * @param {Options} options
 * @param {string[]} allowed
 * @returns {Options}
 */
function inherit(outer, options = {}, allowed = Object.keys(TYPES)) {
  if (typeof options !== "object" || options === null) throw new TypeError("idem: the options must be an object");
  const { inDoubt, ask, transaction } = options;
  if ((ask && (inDoubt || transaction)) || (transaction && inDoubt === "reject")) {
    throw new TypeError("idem: inDoubt, ask and transaction each decide about keys in doubt: set only one of them");
  }
  const merged = { ...outer };
  if (inDoubt || ask || transaction) merged.inDoubt = merged.ask = merged.transaction = undefined;
  for (const [name, value] of Object.entries(options)) {
    if (!allowed.includes(name)) {
      throw new TypeError(`idem: there is no option "${name}" here; the options are ${allowed.join(", ")}`);
    }
    if (value === undefined) continue;
    const { accepts, expected } = TYPES[/** @type {keyof Options} */ (name)];
    if (!accepts(value)) throw new TypeError(`idem: the option ${name} must be ${expected}`);
    Object.assign(merged, { [name]: value });
  }
  if (outer.silence && options.silence) merged.silence = [...outer.silence, ...options.silence];
  return merged;
}

/**
 * Returns a digest of the properties and strings in a function, which formatters and minifiers keep.
 * @param {unknown} option
 */
function digestSource(option) {
  if (typeof option !== "function") return "-";
  const tokens = String(option).match(SOURCE_TOKEN) ?? [];
  const words = tokens.filter((token) => token[0] !== "/").map((token) => token.replace(/["'.]/g, "").toLowerCase());
  const text = words.filter((word) => !/^(get|headers?)$/.test(word)).join(" ");
  return createHash("sha256").update(text).digest("hex").slice(0, 8);
}

/**
 * Lists the names and values of the options, as the driver spells them.
 * @param {Options} options
 */
function spell(options) {
  const fields = [];
  if (options.scope)
    fields.push("sources", [options.scope, options.key, options.fingerprint].map(digestSource).join(" "));
  if (options.formerScope) fields.push("former_scope", "on");
  if (options.ask) fields.push("ask", "on");
  if (typeof options.key === "function") fields.push("computed_key", "on");
  for (const [name, value] of Object.entries(options)) {
    const type = TYPES[/** @type {keyof Options} */ (name)];
    if (value === undefined || (type !== TEXT && typeof value === "function")) continue;
    fields.push(String(NAMES.get(name)));
    if (type === FLAG) fields.push(value ? "on" : "off");
    else if (type !== TEXT && Array.isArray(value)) fields.push(value.join(" "));
    else fields.push(typeof value === "string" || typeof value === "number" ? String(value) : "");
  }
  // A constant is no credential, however long it is.
  if ([options.scope, options.formerScope ?? options.scope].every((scope) => CONSTANT_FUNCTION.test(String(scope)))) {
    fields.push("new_credential", "execute");
  }
  return fields;
}

/**
 * @param {import("./binding").Binding} binding
 * @param {boolean} isJob
 * @param {import("./wire").Fields} fields
 * @returns {Resolved}
 */
function resolve(binding, isJob, fields) {
  const out = new Writer(128).number(isJob).fields(fields);
  const encoded = out.buffer.subarray(0, out.length);
  const result = new Reader(binding.check(encoded));
  const fault = result.text();
  if (fault) {
    const wrong = result.text();
    throw new TypeError(`idem: the option ${Object.keys(TYPES).find((name) => NAMES.get(name) === wrong)} ${fault}`);
  }
  /** @type {Record<string, string>} */
  const values = {};
  while (result.hasMore) values[result.text()] = result.text();
  const methods = values.methods.split(" ");
  return {
    route: routes++ >>> 0,
    encoded,
    methods: methods.filter((word) => word !== "optional"),
    optionalMethods: methods.includes("optional") ? methods.slice(methods.indexOf("optional") + 1) : [],
    required: values.required === "on",
    keyHeader: values.key_header.toLowerCase(),
    streams: values.stream === "on",
    needsUser: values.sent_scope === "unverified",
    watchesErrors: values.foreign_errors === "record",
    refusesLocalStore: values.local_store === "refuse",
    keepsResults: values.not_executed === "if-thrown",
    returnsRecord: values.first_result === "recorded",
    lease: Number(values.lease),
    timeout: Number(values.timeout),
    maxBody: Number(values.max_body),
    maxResponse: Number(values.max_response),
  };
}

/** @type {(binding: import("./binding").Binding, options: Options) => Settings} */
function configureRoute(binding, options) {
  return { ...resolve(binding, false, spell(options)), options };
}

/** @type {(binding: import("./binding").Binding, options: Options) => Settings} */
function configureJob(binding, options) {
  const fields = spell(options);
  const key = JSON.stringify(fields);
  const resolved = jobCache.get(key) ?? resolve(binding, true, fields);
  if (jobCache.size === JOB_CACHE_MAX) jobCache.clear();
  jobCache.set(key, resolved);
  return { ...resolved, options };
}

module.exports = { configureJob, configureRoute, inherit };
