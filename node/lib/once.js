// Runs a job once for its key. Its result is recorded as an HTTP response, so the idem command can show and resolve it.
"use strict";
const { isUint8Array } = require("node:util").types;
const { Exchange, NO_RESPONSE } = require("./exchange");
const { configure, toName, toScope } = require("./options");
const { IdemError, warn } = require("./report");
const { REPLY } = require("./wire");

/** @typedef {import("./options").Settings} Settings */

const OPTIONS = ["ttl", "lease", "wait", "timeout", "inDoubt", "ask", "storeError", "maxResponse"];
const BYTES = "Content-Type\0application/octet-stream\0";
const JSON_TEXT = "Content-Type\0application/json\0";

/**
 * JSON.stringify() would write these as {}, and so make different inputs equal.
 * @type {(name: string, value: unknown) => unknown}
 */
function refuseOpaque(_name, value) {
  const [, type] = (typeof value === "object" && /^\[object (Map|Set|Promise|ArrayBuffer|Blob)\]$/.exec(Object.prototype.toString.call(value))) || [];
  if (type) throw new TypeError(`idem: JSON cannot hold a ${type}: use arrays, objects or a Buffer`);
  return value;
}

/** @param {unknown} value */
const serialize = (value) => (isUint8Array(value) ? value : (JSON.stringify(value, refuseOpaque) ?? ""));

/**
 * The work is done, so a result that cannot be kept must still be recorded as done.
 * @param {unknown} result
 * @param {Settings} settings
 * @returns {import("./exchange").Recording}
 */
function toRecording(result, { maxResponse }) {
  const recording = { ...NO_RESPONSE, status: 200, whole: true, fields: isUint8Array(result) ? BYTES : JSON_TEXT };
  try {
    const body = serialize(result);
    if (Buffer.byteLength(body) > maxResponse) throw new RangeError("it exceeds maxResponse");
    return { ...recording, body };
  } catch (error) {
    warn("result-not-kept", "The result of a job cannot be kept, so its duplicates get response-not-kept. Return less, as JSON or a Buffer.", { error });
    return recording;
  }
}

/** @param {import("./wire").Reply} reply */
function readResult({ type, code, status, fields, body }) {
  if (type === REPLY.FAIL) throw new IdemError("outcome-unknown", "the job has exceeded its timeout, or Idem has run out of memory", 502);
  if (code) throw new IdemError(code, JSON.parse(body.toString()).detail, status);
  if (status >= 300) throw new IdemError("job-failed", `the job's key was resolved with the status ${status}`, status);
  if (fields.includes(BYTES)) return Buffer.from(body);
  return body.length > 0 ? JSON.parse(body.toString()) : undefined;
}

/**
 * Of the store's options, jobs inherit none that could run them twice.
 * @param {Settings} outer
 */
function configureJobs(outer) {
  return configure(outer, { key: String, required: true, inDoubt: "reject", storeError: "fail", timeout: "1d", late: 0 });
}

/**
 * @template T
 * @param {import("./engine").Engine} engine
 * @param {Settings} outer From configureJobs().
 * @param {import("..").Job<T>} job
 * @param {(run: import("..").Run) => T | Promise<T>} work
 * @returns {Promise<T>}
 */
async function once(engine, outer, job, work) {
  if (typeof job !== "object" || job === null || typeof work !== "function") throw new TypeError("idem: call once({ scope, key, input }, work)");
  const { scope, key, input, label = "", ...options } = job;
  const settings = configure({ ...outer, fingerprintBody: isUint8Array(input) ? "raw" : "json" }, /** @type {any} */ (options), OPTIONS);
  const identity = {
    keyLines: 1, key: toName("key", key), scope: toScope("scope", scope), formerScope: "", operation: "once", label: String(label), body: [serialize(input)], headers: {},
  };
  if (identity.key === "") throw new IdemError("key-missing", "once() needs a key, such as the id of the message", 400);
  if (identity.scope.length === 0) throw new IdemError("scope-missing", "once() needs a scope, such as the name of the queue", 400);

  const exchange = new Exchange(engine, settings, identity, job);
  const verdict = await exchange.claim(async (attempt) => {
    const answer = await job.ask?.(attempt);
    if (!answer || answer === "not-executed") return answer || undefined;
    if (!Object.hasOwn(answer, "result")) throw new TypeError('idem: a job\'s ask() returns { result }, "not-executed" or undefined');
    return toRecording(answer.result, settings);
  });
  if (verdict.type !== REPLY.EXECUTE && verdict.type !== REPLY.PASS) return readResult(verdict);

  /** @type {import("./exchange").Recording | undefined} */
  let release;
  const run = { id: verdict.id, attempt: verdict.attempt, notExecuted: () => void (release = { ...NO_RESPONSE, status: 503, whole: true, outcome: "not-executed" }) };
  if (verdict.type === REPLY.PASS) return work(run);
  let result;
  try {
    result = await work(run);
  } catch (error) {
    exchange.settle(release ?? NO_RESPONSE);
    await exchange.end();
    throw error;
  }
  exchange.settle(release ?? toRecording(result, settings));
  const reply = await exchange.end();
  return reply.type === REPLY.RELEASE ? result : readResult(reply);
}

module.exports = { configureJobs, once };
