// Turns JavaScript's values into scopes and keys, and refuses those that were built from a missing value.
"use strict";
const { isUint8Array } = require("node:util").types;

/** @typedef {{ name: import("./wire").Bytes, trust: number }} Scope Its trust is 0, or one of TRUST. */

const TRUST = new Map([
  ["verified", 1],
  ["unverified", 2],
]);
/** @type {Scope} */
const NO_SCOPE = { name: "", trust: 0 };
const CREDENTIAL_NAME = /token|secret|session|key|password|jwt|^(sid|jti)$/i;
const NAME = /^[^\t\n]{1,255}$/;

// What a template makes of a missing value. "null" must be a whole part, because names such as "dev-null" are common.
const MISSING_CREDENTIAL = /^([Bb]earer|[Tt]oken) (undefined|null)$/;
const MISSING_PART = /(?<![a-zA-Z\d])undefined(?![a-zA-Z\d])|(?<![^:/|\n])null(?![^:/|\n])/;
// Where the word may be meant: in a name such as "undefined-labs", and in an e-mail address up to its last dot.
const MEANT = /^undefined-[a-z]|(?<![\w.+-])[\w.+-]+@([\p{L}\d-]+\.)+/gu;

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
    throw new TypeError(
      `idem: ${name} contains "${word}", so a part seems to be missing. If the word is meant, pass a scope as a Buffer, or a key's hash`,
    );
  }
  return value;
}

/**
 * @param {string} name
 * @param {unknown} value
 */
function toPart(name, value) {
  if (isUint8Array(value)) return value;
  return typeof value === "string" && MISSING_CREDENTIAL.test(value) ? "" : toName(name, value);
}

/**
 * Puts a line feed between the parts of a list, and escapes those inside them. Stored ids depend on that.
 * @type {(name: string, value: unknown) => import("./wire").Bytes}
 */
function joinParts(name, value) {
  if (!Array.isArray(value)) return toPart(name, value);
  const parts = Array.from(value, (part) => Buffer.from(toPart(`a part of ${name}`, part)).toString("latin1"));
  if (parts.includes("")) return "";
  return Buffer.from(parts.map((part) => part.replace(/[\\\n]/g, "\\$&")).join("\n"), "latin1");
}

/** @type {(name: string, value: any) => Scope} */
function toScope(name, value) {
  const keys = Object.prototype.toString.call(value) === "[object Object]" ? Object.keys(value) : undefined;
  const trust = keys?.length === 1 ? TRUST.get(keys[0]) : undefined;
  return { name: joinParts(name, keys && trust ? value[keys[0]] : value), trust: trust ?? 0 };
}

/** @param {unknown[]} values */
function joinNames(values) {
  return values
    .filter((value) => ["string", "number", "bigint"].includes(typeof value) && NAME.test(String(value)))
    .join("\n");
}

/**
 * Returns what logins usually leave in a request, one name in each line: the user's ids, a tab, and other names such as the account's.
 * @param {any} request
 */
function findUser(request) {
  const { session, auth } = request;
  const user = request.user ?? auth?.payload ?? auth ?? session?.user;
  const ids = [
    user,
    user?.id,
    user?.sub,
    user?.uid,
    user?.userId,
    user?._id?.toString?.(),
    session?.userId,
    session?.user_id,
  ];
  const keys = typeof user === "object" && user !== null ? Object.keys(user) : [];
  return `${joinNames(ids)}\t${joinNames(keys.filter((key) => !CREDENTIAL_NAME.test(key)).map((key) => user[key]))}`;
}

module.exports = { NO_SCOPE, findUser, toName, toScope };
