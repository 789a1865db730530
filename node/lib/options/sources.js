// Describes the options' functions for the warning settings-changed, which compares them with an earlier process's.
// Stored pins depend on how these digests are made.
"use strict";
const { createHash } = require("node:crypto");
const { isProxy } = require("node:util").types;

// A comment, a property, a string, or a piece of a template's text.
const SOURCE_TOKEN = /\/\/.*|\/\*[^]*?\*\/|\.[\w$]+|"[^"]*"|'[^']*'|[`}][^`{}()\n]*?(\$\{|`)/g;
// Matches the source of a function that has a condition or edits a string. Such a function's result for one caller says
// little about other callers.
const VARIES =
  /\?(?!\.)|\|\||\b(if|switch|toLowerCase|toUpperCase|trim|slice|substring|split|replace|replaceAll|normalize)\b/;
const FIELDS_MAX = 256;

/** @param {string} text */
const digest = (text) => createHash("sha256").update(text).digest("hex").slice(0, 8);

/**
 * Returns a digest of the properties and strings in a function, which formatters and minifiers keep.
 * @param {unknown} option
 */
function digestSource(option) {
  if (typeof option !== "function") return "-";
  const tokens = String(option).match(SOURCE_TOKEN) ?? [];
  const words = tokens.filter((token) => token[0] !== "/").map((token) => token.replace(/["'.]/g, "").toLowerCase());
  return digest(words.filter((word) => !/^(get|headers?)$/.test(word)).join(" "));
}

/**
 * Yields the paths and texts of the strings and numbers within a value. It calls no getter, and enters no proxy such as
 * the params of Next.js.
 * @type {(value: unknown, path: string, depth: number) => Generator<[path: string, text: string]>}
 */
function* listValues(value, path, depth) {
  if (["string", "number", "bigint"].includes(typeof value)) yield [path, String(value)];
  if (typeof value !== "object" || value === null || isProxy(value) || ArrayBuffer.isView(value) || depth === 0) return;
  for (const name of Object.keys(value).slice(0, FIELDS_MAX))
    yield* listValues(Object.getOwnPropertyDescriptor(value, name)?.value, `${path}.${name}`, depth - 1);
}

/**
 * Returns a digest of a scope's origin, which says what the scope was built from. For example, the scope "shop:42" may
 * have the origin "shop:" + user.id. Returns "" if the origin cannot be determined reliably. The digest depends neither
 * on the caller nor on how scope() is written.
 * @type {(option: unknown, scope: import("../base/wire").Bytes, view: import("../http/identity").View, headers: object)
 *   => string}
 */
function digestOrigin(option, scope, { args, login = args[0] }, headers) {
  if (VARIES.test(String(option))) return "";
  const logins = ["user", "auth", "session"].map((name) => Object.getOwnPropertyDescriptor(login, name)?.value);
  const ofLogin = [...listValues([...logins, args[1]], "login", 3)];
  const ofHeaders = [...listValues(headers, "headers", 1)];
  let isAmbiguous = false; // A part of the scope matches several values, as for user 1 of tenant 1.
  /** @param {string} part */
  const findPath = (part) => {
    const values = ofLogin.some(([, text]) => text === part) ? ofLogin : ofHeaders;
    const found = values.filter(([, text]) => text === part);
    if (found.length > 1) isAmbiguous = true;
    return found[0]?.[0];
  };
  const lines = Buffer.from(scope).toString().split("\n");
  const shapes = lines.map((line) => findPath(line) || line.replace(/[^:/|]+/g, (part) => findPath(part) || part));
  return isAmbiguous ? "" : digest(shapes.join("\n"));
}

module.exports = { digestOrigin, digestSource };
