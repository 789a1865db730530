// Converts jobs' results and errors to and from the C engine's messages. src/host/job.c turns the messages into
// records.
"use strict";
const { createHash } = require("node:crypto");
const { isProxy, isUint8Array } = require("node:util").types;
const { IdemError, warn, warnByRow } = require("../base/report");
const { ANSWER, toObject } = require("../base/wire");
const { isNavigation } = require("../compat/next");
const { omitHidden } = require("./hidden");

/** @typedef {import("../options/options").Settings} Settings */
/** @typedef {import("../base/wire").Bytes} Bytes */
/** @typedef {import("../..").Codec<any, any>} Codec */

const PLAIN_DEPTH_MAX = 32;
// Object.getOwnPropertyDescriptor() makes an object for each field, and is then hardly faster than a replacer.
const findGetter = Reflect.get(Object.prototype, "__lookupGetter__");

/**
 * A replacer that throws for a Map, an Error and similar values. JSON.stringify() would write them as {}, and so make
 * different inputs equal.
 * @type {(name: string, value: unknown) => unknown}
 */
function refuseOpaque(_name, value) {
  if (typeof value === "bigint")
    throw new TypeError("idem: JSON cannot hold a BigInt in a job's input or result: use a string");
  if (typeof value !== "object" || value === null || Array.isArray(value) || Object.keys(value).length > 0)
    return value;
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type === "FormData" || type === "File")
    throw new TypeError(`idem: JSON cannot hold the type ${type}: pass the FormData itself as the input`);
  if (type !== "Object")
    throw new TypeError(`idem: JSON cannot hold the type ${type}: use arrays, objects or a Buffer`);
  return value;
}

/**
 * Tells whether a value holds only plain objects, arrays and JSON's scalars, which no replacer here would change or
 * refuse. A date is not plain, because an application can replace its toJSON(). The search gives up at PLAIN_DEPTH_MAX,
 * so that JSON.stringify() reports a cycle.
 * @type {(value: any, depth: number) => boolean}
 */
function isPlain(value, depth) {
  if (typeof value !== "object") return typeof value !== "bigint" && typeof value !== "function";
  if (value === null) return true;
  if (depth === PLAIN_DEPTH_MAX || isProxy(value)) return false;
  const isArray = Array.isArray(value);
  // The prototype comes first, because "in" would ask a proxy that the value inherits from.
  if (Object.getPrototypeOf(value) !== (isArray ? Array.prototype : Object.prototype)) return false;
  if ("toJSON" in value || Symbol.toStringTag in value) return false;
  if (isArray) {
    for (let i = 0; i < value.length; i++) if (!isPlainField(value, i, depth)) return false;
    return true;
  }
  if (Object.prototype.toString.call(value) !== "[object Object]") return false;
  for (const name in value) if (!isPlainField(value, name, depth)) return false;
  return true;
}

/**
 * Calls no getter, because JSON.stringify() calls each.
 * @type {(holder: any, name: string | number, depth: number) => boolean}
 */
const isPlainField = (holder, name, depth) =>
  findGetter.call(holder, name) === undefined && isPlain(holder[name], depth + 1);

/** @type {(value: unknown, replacer?: typeof refuseOpaque) => Bytes} */
function serialize(value, replacer = refuseOpaque) {
  if (isUint8Array(value)) return value;
  // V8 is several times faster without a replacer.
  return (isPlain(value, 0) ? JSON.stringify(value) : JSON.stringify(value, replacer)) ?? "";
}

/**
 * @param {any} value
 * @returns {value is FormData}
 */
const isForm = (value) => value?.[Symbol.toStringTag] === "FormData";

/**
 * Returns a form's fields as a value for JSON. Stored fingerprints depend on this format.
 * @param {FormData} form
 */
async function listForm(form) {
  const fields = [];
  for (const [name, value] of [...form]) {
    if (name.startsWith("$ACTION_")) continue; // React's own fields change with each build.
    if (typeof value === "string") {
      fields.push([name, value]);
    } else {
      const hash = createHash("sha256").update(Buffer.from(await value.arrayBuffer()));
      fields.push([name, value.name, hash.digest("hex")]);
    }
  }
  return fields;
}

/** @type {(value: unknown) => string | undefined} Returns undefined for plain data. */
function findClassName(value) {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  const name = Object.getPrototypeOf(value)?.constructor?.name;
  return name === "Object" ? undefined : name;
}

/**
 * Warns that a result's class is lost in the record. omitHidden() knows only one of the ways to hide a secret.
 * @type {(settings: Settings, name: string) => void}
 */
function warnOfClass(settings, name) {
  const message =
    `A job's result holds an instance of ${name || "a class"}, which becomes a plain object. ` +
    "Unless the job has a codec, that object lacks the fields that class-transformer hides, as with @Exclude(). " +
    "Other fields are stored as they are, and can reach clients. " +
    "Return plain data, or give the job a codec that stores plain data.";
  warn(settings, "result-class", message);
}

/** @type {(result: unknown, settings: Settings, codec?: Codec) => { isBytes: boolean, body: Bytes }} */
function encodeResult(original, settings, codec) {
  const { maxResponse } = settings;
  const result = codec ? codec.encode(original) : original;
  const copies = new Map(); // Each instance gets only one copy, so that JSON.stringify() still detects a cycle.
  const body = serialize(result, (name, value) => {
    refuseOpaque(name, value);
    const className = findClassName(value);
    if (className === undefined) return value;
    warnOfClass(settings, className);
    if (codec) return value; // Its decode() may need the hidden fields.
    if (!copies.has(value)) copies.set(value, omitHidden(Object(value)));
    return copies.get(value);
  });
  if (Buffer.byteLength(body) > maxResponse) throw new RangeError("idem: the job's result exceeds maxResponse");
  return { isBytes: isUint8Array(result), body };
}

/** @type {(isBytes: boolean, body: Bytes) => unknown} */
function parseResult(isBytes, body) {
  if (isBytes) return Buffer.from(body);
  return body.length > 0 ? JSON.parse(body.toString()) : undefined;
}

/** @type {(stored: unknown, codec?: Codec) => unknown} */
const restore = (stored, codec) => (codec ? codec.decode(stored) : stored);

/** @type {(isBytes: boolean, body: Bytes, codec?: Codec) => unknown} */
const decodeResult = (isBytes, body, codec) => restore(parseResult(isBytes, body), codec);

/**
 * Converts a job's result to the response that resolve() records.
 * @type {(result: unknown, settings: Settings, codec?: Codec) => import("../..").Response}
 */
function toResponse(result, settings, codec) {
  const { isBytes, body } = encodeResult(result, settings, codec);
  return { ...settings.rules.describeRecord(isBytes), body };
}

/**
 * Encodes a job's result. If that fails, warns and returns no body, because the job must still be recorded as done.
 * @type {(result: unknown, settings: Settings, codec?: Codec) => { isBytes: boolean, body: Bytes | undefined }}
 */
function toRecording(result, settings, codec) {
  try {
    return encodeResult(result, settings, codec);
  } catch (error) {
    warnByRow(settings, "RESULT_NOT_KEPT", { error });
    return { isBytes: isUint8Array(result), body: undefined };
  }
}

/**
 * Lists the code of an error, and its class. Its message is never stored, because that can hold secrets.
 * @param {any} error
 */
function listErrorNames(error) {
  const names = [error?.code, error?.cause?.code, error?.name !== "Error" && error?.name, error?.constructor?.name];
  return names.filter((name) => typeof name === "string" || typeof name === "number").map(String);
}

/**
 * Returns or throws what the reply holds for a job's caller. It handles every answer except ANSWER.OWN.
 * @type {(reply: import("../base/wire").Reply, settings: Settings, codec?: Codec) => unknown}
 */
function readResult({ answer, id, fields, body }, settings, codec) {
  /** @type {(code: any, text: string, thrown?: string) => IdemError} */
  const explain = (code, text, thrown) => Object.assign(new IdemError(code, text), { id: id || undefined, thrown });
  if (answer === ANSWER.ERROR) {
    const { code, thrown } = toObject(fields);
    throw explain(code, body.toString(), thrown);
  }
  let stored;
  try {
    stored = parseResult(answer === ANSWER.BYTES, body);
  } catch {
    const digest = body.toString();
    if (isNavigation({ digest })) throw Object.assign(new Error(digest.split(";")[0]), { digest });
    throw explain("response-not-kept", `${settings.unreadableResult} The key's id is ${id}.`);
  }
  return restore(stored, codec);
}

module.exports = {
  decodeResult,
  encodeResult,
  isForm,
  listErrorNames,
  listForm,
  readResult,
  serialize,
  toRecording,
  toResponse,
};
