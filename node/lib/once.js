// Runs a job once for its key. src/host/job.c makes its record.
"use strict";
const { clearTimeout, setTimeout } = require("node:timers");
const { isUint8Array } = require("node:util").types;
const { Exchange, NO_RESPONSE } = require("./exchange");
const { NO_SCOPE, toName, toScope } = require("./names");
const { configureJob, inherit } = require("./options");
const { IdemError, warn } = require("./report");
const { JOB, REPLY } = require("./wire");

/** @typedef {import("./options").Settings} Settings */

const OPTIONS = [
  "ttl",
  "lease",
  "wait",
  "timeout",
  "inDoubt",
  "ask",
  "storeError",
  "maxBody",
  "maxResponse",
  "silence",
];

/**
 * JSON.stringify() would write a Map, an Error and their like as {}, and so make different inputs equal.
 * @type {(name: string, value: unknown) => unknown}
 */
function refuseOpaque(_name, value) {
  if (typeof value !== "object" || value === null || Array.isArray(value) || Object.keys(value).length > 0)
    return value;
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type !== "Object")
    throw new TypeError(`idem: JSON cannot hold the type ${type}: use arrays, objects or a Buffer`);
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
function toRecording(result, settings) {
  const kind = isUint8Array(result) ? JOB.BYTES : JOB.JSON;
  try {
    const body = serialize(result);
    if (Buffer.byteLength(body) > settings.maxResponse) throw new RangeError("it exceeds maxResponse");
    return { kind, body };
  } catch (error) {
    warn(
      settings,
      "result-not-kept",
      "The result of a job cannot be kept, so its duplicates get response-not-kept. Return less, as JSON or a Buffer.",
      { error },
    );
    return { kind, body: undefined };
  }
}

/** @param {import("./wire").Reply} reply */
function readResult({ type, id, code, status, kind, body }) {
  /** @type {(name: string, text: string) => IdemError} */
  const explain = (name, text) => new IdemError(name, id ? `${text} The key's id is ${id}.` : text);
  if (type === REPLY.FAIL)
    throw explain("outcome-unknown", "The job has exceeded its timeout, or Idem has run out of memory.");
  if (code) throw explain(code, JSON.parse(body.toString()).detail);
  if (kind === JOB.FAILED) throw explain("job-failed", `The job's key was resolved with the status ${status}.`);
  if (kind === JOB.BYTES) return Buffer.from(body);
  try {
    return body.length > 0 ? JSON.parse(body.toString()) : undefined;
  } catch {
    throw explain(
      "response-not-kept",
      'The job is done, but its record is not JSON. Correct it with "idem resolve --done FILE --replace".',
    );
  }
}

/**
 * Of the store's options, jobs inherit none that could run them twice.
 * @param {import("..").Options} options
 * @param {unknown} input
 * @returns {import("..").Options}
 */
function chooseInherited({ defaults, silence, ttl, lease, wait, trust, maxBody, maxResponse, conflictStatus }, input) {
  const fingerprintBody = isUint8Array(input) ? "raw" : "json";
  return {
    defaults,
    silence,
    ttl,
    lease,
    wait,
    trust,
    maxBody,
    maxResponse,
    conflictStatus,
    fingerprintBody,
  };
}

/**
 * @template T
 * @param {import("./engine").Engine} engine
 * @param {import("..").Job<T>} job
 * @param {(run: import("..").Run) => T | Promise<T>} work
 * @returns {Promise<T>}
 */
async function once(engine, job, work) {
  if (typeof job !== "object" || job === null || typeof work !== "function")
    throw new TypeError("idem: call once({ scope, key, input }, work)");
  const { scope, key, input, label, ...options } = job;
  const inherited = chooseInherited(engine.settings.options, input);
  const settings = configureJob(engine.binding, inherit(inherited, /** @type {any} */ (options), OPTIONS));
  const identity = {
    line: "",
    key: toName("key", key),
    scope: toScope("scope", scope),
    formerScope: NO_SCOPE,
    user: "",
    operation: undefined,
    label: label?.toString(),
    body: [serialize(input)],
    fields: [],
  };
  if (identity.key === "") throw new IdemError("key-missing", "once() needs a key, such as the id of the message");
  if (identity.scope.name.length === 0)
    throw new IdemError("scope-missing", "once() needs a scope, such as the name of the queue");
  if (Buffer.byteLength(identity.body[0]) > settings.maxBody)
    throw new RangeError("idem: a job's input exceeds maxBody: pass its hash instead");
  if (engine.isClosed) throw new IdemError("store-unavailable", "the store is closed, so the job was not executed");

  const exchange = new Exchange(engine, settings, identity, job);
  const verdict = await exchange.claim(async (attempt) => {
    const answer = await job.ask?.(attempt);
    if (!answer) return undefined;
    if (answer === "not-executed") return answer;
    if (typeof answer !== "object" || !Object.hasOwn(answer, "result"))
      throw new TypeError('idem: a job\'s ask() returns { result }, "not-executed" or undefined');
    return toRecording(answer.result, settings);
  });
  if (verdict.type !== REPLY.EXECUTE && verdict.type !== REPLY.PASS) return readResult(verdict);

  /** @type {import("./exchange").Recording | undefined} */
  let release;
  const run = {
    id: verdict.id,
    attempt: verdict.attempt,
    notExecuted: () => void (release = { kind: JOB.NOT_EXECUTED, body: undefined }),
  };
  if (verdict.type === REPLY.PASS) return work(run);
  // The engine's own timeout would also count the time for which other jobs keep this one from starting.
  const timer = setTimeout(() => exchange.settle(NO_RESPONSE), settings.timeout);
  let endedInTime = false;
  const working = (async () => {
    let recording = NO_RESPONSE;
    try {
      const result = await work(run);
      if (!release) recording = toRecording(result, settings);
      return result;
    } finally {
      endedInTime = exchange.stage === "executing";
      exchange.settle(release ?? recording);
      engine.flush(); // The next job may block for long, or crash.
    }
  })();
  working.catch(() => {}); // It is thrown below, once the key is settled.
  const reply = await exchange.end();
  clearTimeout(timer);
  if (endedInTime) await working;
  return reply.type === REPLY.RELEASE ? working : readResult(reply);
}

module.exports = { once };
