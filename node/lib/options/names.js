// Turns JavaScript values into scopes and keys. The C engine joins their parts, and refuses a scope or key that was
// built from a missing value, such as "user:undefined".
"use strict";
const { isUint8Array } = require("node:util").types;

/** @typedef {import("./rules").Rules} Rules */
/**
 * @typedef {{ name: import("../base/wire").Name | undefined, trust: number }} Scope "trust" is a value of TRUST, or 0
 *   if the application has not said whether the scope is verified.
 */

const TRUST = new Map([
  ["verified", 1],
  ["unverified", 2],
]);
/** @type {Scope} */
const NO_SCOPE = { name: undefined, trust: 0 };
const CREDENTIAL_NAME = /token|secret|session|key|password|jwt|^(sid|jti)$/i;
const NAME = /^[^\t\n]{1,255}$/;
// The C engine checks every scope and key when it gets the request. A scope or key that matches this pattern is checked
// earlier, so that later callbacks such as label() are not called in vain.
const SUSPECT = /undefined|null|\[object /;

/** @type {(part: import("../base/wire").Bytes) => boolean} */
const isSuspect = (part) => part.length === 0 || (typeof part === "string" && SUSPECT.test(part));

/** @type {(what: string, value: unknown) => string} */
function toText(what, value) {
  if (value === undefined || value === null) return "";
  if (Number.isSafeInteger(value) || typeof value === "bigint") return String(value);
  if (typeof value === "string" && !/\p{Surrogate}/u.test(value)) return value;
  throw new TypeError(`idem: ${what} must be a well-formed string or a safe integer, not an object`);
}

/** @type {(what: string, value: unknown) => import("../base/wire").Bytes} */
const toPart = (what, value) => (isUint8Array(value) ? value : toText(what, value));

/**
 * @type {(rules: Rules, what: string, value: unknown) => string} Returns the text of a key or of a job's option "step",
 *   or "" for none.
 */
function toName(rules, what, value) {
  const text = toText(what, value);
  return SUSPECT.test(text) ? rules.joinName(what, text, false).toString() : text;
}

/** @type {(rules: Rules, what: string, given: any) => Scope & { name: import("../base/wire").Name }} */
function toScope(rules, what, given) {
  const keys = Object.prototype.toString.call(given) === "[object Object]" ? Object.keys(given) : undefined;
  const trust = keys?.length === 1 ? TRUST.get(keys[0]) : undefined;
  const value = keys && trust ? given[keys[0]] : given;
  const name = Array.isArray(value)
    ? Array.from(value, (part) => toPart(`a part of ${what}`, part))
    : toPart(what, value);
  const mayNameNobody = Array.isArray(name) ? name.some(isSuspect) : name.length > 0 && isSuspect(name);
  return { name: mayNameNobody && rules.joinName(what, name, true).length === 0 ? "" : name, trust: trust ?? 0 };
}

/** @param {unknown[]} values */
function joinNames(values) {
  return values
    .filter((value) => ["string", "number", "bigint"].includes(typeof value) && NAME.test(String(value)))
    .join("\n");
}

/**
 * Returns what login middleware has stored about the user, as two lists separated by a tab. The first list has the
 * user's ids. The second has the user's fields, such as the account, except those that are named like credentials. Each
 * has one value per line.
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
