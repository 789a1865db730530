// Turns JavaScript's values into scopes and keys, and refuses those that were built from a missing value.
"use strict";
const { isUint8Array } = require("node:util").types;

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
function toScope(name, value) {
  if (isUint8Array(value)) return value;
  return typeof value === "string" && MISSING_CREDENTIAL.test(value) ? "" : toName(name, value);
}

module.exports = { toName, toScope };
