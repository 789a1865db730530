// Converts between Node's responses, those that handlers return, and the engine's.
"use strict";
const { OutgoingMessage, STATUS_CODES } = require("node:http");
const { isDeepStrictEqual } = require("node:util");
const { isUint8Array } = require("node:util").types;
const { POLICIES, repeatsNonce } = require("./nonce");
const { warnByRow } = require("./report");
const { OUTCOMES } = require("./wire");

/** @typedef {import("node:http").ServerResponse} Response */
/** @typedef {Map<string, [name: string, value: import("node:http").OutgoingHttpHeader]>} Headers By their names in lower case. */
/** @typedef {{ status: number, reason: string, headers: Headers }} Head */

const ABOUT_BODY = /^(content-(?!security).*|etag|last-modified|location|transfer-encoding)$/;
const COMMITTED_MAX = 255 * 1024 * 1024; // as in the SQL function finish()
// The content codings that fetch() decodes. It asks servers for no others.
const DECODED_BY_FETCH = ["gzip", "x-gzip", "deflate", "br"];
if (process.versions.undici) DECODED_BY_FETCH.push("zstd"); // Deno has another fetch(), which does not decode it.

/** @param {import("node:http").OutgoingHttpHeader | undefined} value */
const toList = (value) => (Array.isArray(value) ? value : value === undefined ? [] : [String(value)]);

/** Returns the symbol under which Node privately stores a message's headers, if their format still matches Headers. */
function findTableSymbol() {
  const sample = /** @type {any} */ (new OutgoingMessage());
  sample.setHeader("Name", "value");
  return Object.getOwnPropertySymbols(sample).find((each) => isDeepStrictEqual(sample[each]?.name, ["Name", "value"]));
}

const TABLE = findTableSymbol();
const { getHeader } = OutgoingMessage.prototype;

/**
 * @type {(res: any) => any} Returns Node's private table of the response's headers, which is far cheaper to read than
 *   calling Node's methods. Returns undefined for other kinds of responses.
 */
const findTable = (res) => (TABLE && res.getHeader === getHeader ? res[TABLE] : undefined);

/** @type {(value?: import("node:http").OutgoingHttpHeader) => import("node:http").OutgoingHttpHeader} */
const copyValue = (value) => (Array.isArray(value) ? value.slice() : (value ?? ""));

/** @param {import("node:http").OutgoingMessage & { getRawHeaderNames?(): string[] }} res */
function getHeaders(res) {
  /** @type {Headers} */
  const headers = new Map();
  const table = findTable(res);
  if (table !== undefined) {
    for (const lower in table) headers.set(lower, [table[lower][0], copyValue(table[lower][1])]);
    return headers;
  }
  for (const name of res.getRawHeaderNames?.() ?? res.getHeaderNames())
    headers.set(name.toLowerCase(), [name, copyValue(res.getHeader(name))]);
  return headers;
}

/** @type {(table: any, headers: Headers) => boolean} */
function holdsExactly(table, headers) {
  let count = 0;
  for (const lower in table) {
    if (table[lower][1] !== headers.get(lower)?.[1]) return false;
    count++;
  }
  return count === headers.size;
}

/**
 * Leaves the response with exactly these headers.
 * @param {Response} res
 * @param {Headers} headers
 */
function resetHeaders(res, headers) {
  const table = findTable(res);
  if (table && holdsExactly(table, headers)) return;
  for (const name of res.getHeaderNames()) if (!headers.has(name)) res.removeHeader(name);
  for (const [lower, [name, value]] of headers) if (res.getHeader(lower) !== value) res.setHeader(name, value);
}

/**
 * Sets headers from an object, pairs, or names and values in turn. A repeated name keeps all its values.
 * @param {import("node:http").OutgoingMessage} res
 * @param {any} headers
 */
function setHeaders(res, headers) {
  let list = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  if (Array.isArray(list[0])) list = list.flat();
  /** @type {Map<string, any[]>} Each header's name, and then its values. Node checks all values in each setHeader(). */
  const groups = new Map();
  for (let i = 0; i + 1 < list.length; i += 2) {
    const lower = String(list[i]).toLowerCase();
    const group = groups.get(lower);
    if (group) group.push(list[i + 1]);
    else groups.set(lower, [list[i], list[i + 1]]);
  }
  for (const [name, ...values] of groups.values())
    res.setHeader(name, values.length === 1 ? values[0] : toList(values[0]).concat(values.slice(1).flat()));
}

/**
 * Sets headers as setHeaders() does, but keeps the cookies of earlier middleware.
 * @param {import("node:http").OutgoingMessage} res
 * @param {unknown} headers
 */
function mergeHeaders(res, headers) {
  const cookies = res.getHeader("set-cookie");
  setHeaders(res, headers);
  if (cookies !== undefined)
    res.setHeader("Set-Cookie", [...new Set([...toList(cookies), ...toList(res.getHeader("set-cookie"))])]);
}

/** @type {(fields: string[], header: [string, import("node:http").OutgoingHttpHeader]) => void} */
function addLines(fields, { 0: name, 1: value }) {
  if (Array.isArray(value)) for (const line of value) fields.push(name, String(line));
  else fields.push(name, String(value));
}

/** @param {Headers} headers */
function listFields(headers) {
  /** @type {string[]} */
  const fields = [];
  headers.forEach((header) => addLines(fields, header));
  return fields;
}

/** @param {any} status */
function checkStatus(status) {
  if (!(status >= 200 && status <= 999)) throw new RangeError("idem: a response's status must be from 200 to 999");
  return Math.trunc(status);
}

/** @param {number} status */
const hasBody = (status) => status !== 204 && status !== 304;

/**
 * Avoids instanceof, because frameworks replace or extend the class Response.
 * @param {any} value
 * @returns {value is globalThis.Response}
 */
const isWebResponse = (value) => typeof value?.arrayBuffer === "function" && typeof value.status === "number";

/**
 * Returns whether fetch() has decompressed the body. The headers then still describe the compressed body.
 * @type {(response: globalThis.Response) => boolean}
 */
function isDecoded(response) {
  const coding = response.headers.get("content-encoding");
  return coding !== null && /^(basic|cors)$/.test(response.type) && DECODED_BY_FETCH.includes(coding.toLowerCase());
}

/**
 * Lists a Response's headers, except those that would be wrong when its body is sent again.
 * @param {globalThis.Response} response
 */
function listWebHeaders(response) {
  const stale = ["transfer-encoding", ...(isDecoded(response) ? ["content-encoding", "content-length"] : [])];
  return [...response.headers].filter(([name]) => !stale.includes(name));
}

/** @type {(headers: Headers) => boolean} */
const isEventStream = (headers) => /^text\/event-stream\s*(;|$)/i.test(String(headers.get("content-type")?.[1]));

/**
 * Takes a response that route()'s handler or ask() has returned. Sets its headers on res, and returns its status and
 * body.
 * @param {import("node:http").OutgoingMessage} res
 * @param {import("../..").Response} returned
 * @param {any} [request] Supplies Express's setting "json replacer", which may hide members of a JSON body.
 * @returns {{ status: number, body: import("./wire").Bytes | NodeJS.ReadableStream }}
 */
function applyReturned(res, returned, request) {
  if (isWebResponse(returned))
    returned = { status: returned.status, headers: listWebHeaders(returned), body: returned.body ?? undefined };
  const names = Object.keys(returned ?? {});
  if (names.length === 0 || names.some((name) => name !== "status" && name !== "headers" && name !== "body")) {
    throw new TypeError("idem: return a Response, or { status, headers, body }");
  }
  const status = checkStatus(returned.status ?? 200);
  /** @type {any} */
  let body = hasBody(status) ? returned.body : undefined;
  let type = typeof body === "string" ? "text/plain; charset=utf-8" : "application/octet-stream";
  if (body !== undefined && typeof body !== "string" && !isUint8Array(body) && !body?.[Symbol.asyncIterator]) {
    body = JSON.stringify(body, request?.app?.settings?.["json replacer"]);
    type = "application/json; charset=utf-8";
  }
  if (body !== undefined) res.setHeader("Content-Type", type);
  if (returned.headers) mergeHeaders(res, returned.headers);
  return { status, body: body ?? "" };
}

/**
 * Does what applyReturned() does, for a response that resolves a doubt.
 * @type {(res: import("node:http").OutgoingMessage, returned: import("../..").Response, request?: unknown) => Promise<{ status: number, body: import("./wire").Bytes }>}
 */
async function applyWhole(res, returned, request) {
  const { status, body } = applyReturned(res, returned, request);
  if (typeof body === "string" || isUint8Array(body)) return { status, body };
  if (!isWebResponse(returned))
    throw new TypeError("idem: a response from ask() or for resolve() must have its whole body, not a stream");
  return { status, body: Buffer.from(await returned.arrayBuffer()) };
}

/**
 * Gives the response the status and the headers of a reply.
 * @param {Response} res
 * @param {import("./wire").Reply} reply
 */
function applyReply(res, { status, reason, fields, body }) {
  res.statusCode = status;
  // HTTP/2 has no reason phrase.
  if (reason && !("stream" in res) && /^\d+ [\t -~\x80-\xff]+$/.test(reason)) res.statusMessage = reason.slice(4);
  mergeHeaders(res, fields);
  if (hasBody(status)) res.setHeader("Content-Length", body.length);
}

/**
 * Returns the size of the largest body that is given to the engine. The final response of a transaction replaces the
 * committed record, to which maxResponse does not apply.
 * @param {import("../options/options").Settings} settings
 */
const findKeptMax = ({ options, maxResponse }) => (options.transaction ? COMMITTED_MAX : maxResponse);

/**
 * Returns a reply as the last response of an HTTP/1 connection.
 * @param {import("./wire").Reply} reply
 * @param {Headers} earlier
 */
function formatReply(reply, earlier) {
  const message = /** @type {Response} */ (new OutgoingMessage());
  resetHeaders(message, earlier);
  applyReply(message.setHeader("Connection", "close"), reply);
  const lines = listFields(getHeaders(message))
    .map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`))
    .join("");
  return Buffer.concat([
    Buffer.from(`HTTP/1.1 ${reply.status} ${STATUS_CODES[reply.status]}\r\n${lines}\r\n`, "latin1"),
    reply.body,
  ]);
}

/**
 * Returns what the option outcome says about a complete response, or "" if its status decides.
 * @param {import("../options/options").Settings} settings
 * @param {Pick<Head, "status" | "headers">} head
 * @param {import("./wire").Bytes | undefined} body
 */
function chooseOutcome(settings, { status, headers }, body) {
  if (!settings.options.outcome) return "";
  try {
    const named = Object.fromEntries([...headers].map(([lower, [, value]]) => [lower, value]));
    const outcome =
      settings.options.outcome({ status, headers: named, body: body === undefined ? body : Buffer.from(body) }) ||
      undefined;
    if (!OUTCOMES.includes(outcome))
      throw new TypeError(`it must return nothing, or one of ${OUTCOMES.slice(1).join(", ")}`);
    return outcome ?? "";
  } catch (error) {
    warnByRow(settings, "OUTCOME_THREW", { error });
    return "unknown";
  }
}

/**
 * Describes a handler's response for the C engine, which decides the outcome.
 * @param {import("../options/options").Settings} settings
 * @param {Head} head
 * @param {Headers} earlier
 * @param {Pick<import("../engine/exchange").ResponseRecording, "body" | "size" | "hasEnded" | "isForeign">} end
 * @returns {import("../engine/exchange").ResponseRecording}
 */
function describeResponse(settings, head, earlier, { body, size, hasEnded, isForeign }) {
  const { status, reason, headers } = head;
  // The option "outcome" must be called only for a complete response.
  const asksOption =
    hasEnded && settings.options.outcome && !(hasBody(status) && size < Number(headers.get("content-length")?.[1]));
  const outcome = asksOption ? chooseOutcome(settings, head, body) : "";
  /** @type {import("../engine/exchange").ResponseRecording} */
  const recording = { status, reason, fields: [], earlier: [], body, size, hasEnded, isForeign, outcome };
  // Unlike for...of, forEach() allocates no iterator.
  headers.forEach((header, lower) => {
    let before = earlier.get(lower);
    if (before && POLICIES.includes(lower) && repeatsNonce(String(header[1]), body, headers.has("content-encoding")))
      before = undefined; // The policy then counts as the handler's, and so is recorded.
    // Skip a header that the handler has not changed, because the C engine would drop it anyway. Sending a dozen such
    // headers in "fields" and "earlier" costs 20% more CPU.
    if (before?.[1] === header[1] && lower !== "content-type" && lower !== "content-length") return;
    addLines(recording.fields, header);
    if (before) addLines(recording.earlier, before);
  });
  return recording;
}

module.exports = {
  ABOUT_BODY,
  applyReply,
  applyReturned,
  applyWhole,
  checkStatus,
  chooseOutcome,
  describeResponse,
  findKeptMax,
  formatReply,
  getHeaders,
  hasBody,
  isEventStream,
  isWebResponse,
  mergeHeaders,
  listFields,
  listWebHeaders,
  resetHeaders,
  setHeaders,
};
