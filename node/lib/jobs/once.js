// Runs a job once for its key.
"use strict";
const { clearTimeout, setTimeout } = require("node:timers");
const { isAsyncFunction, isUint8Array } = require("node:util").types;
const { advise } = require("../base/advice");
const { IdemError, refuse, warn, warnByRow } = require("../base/report");
const { ANSWER, REPLY } = require("../base/wire");
const { holdRequest, isInNext, isNavigation } = require("../compat/next");
const { Exchange, NO_RESPONSE } = require("../engine/exchange");
const { NO_SCOPE, toName, toScope } = require("../options/names");
const { configureJob, toLayer } = require("../options/options");
const { addTransaction, recordsInDatabase } = require("./commit");
const { decodeResult, isForm, listErrorNames, listForm, readResult, serialize, toRecording } = require("./result");
const { isInTransaction } = require("./transaction");
const { releaseIfUnsent } = require("./unsent");

/** @typedef {import("../options/options").Settings} Settings */
/** @typedef {import("../base/wire").Reply} Reply */
/** @typedef {import("../..").Job<any> & { transaction?: unknown, codec?: import("./result").Codec }} Job */
/** @typedef {(run: import("../..").Run, tx?: any) => unknown} Work */
/** @typedef {{ result: unknown, isBytes: boolean, body: import("../base/wire").Bytes | undefined }} Done */

const OF_ROUTES_TOO = [
  "ttl",
  "lease",
  "wait",
  "maxBody",
  "maxResponse",
  "silence",
  "timeout",
  "inDoubt",
  "repeatable",
  "ask",
  "storeError",
  "transaction",
  "contract",
];
const OPTIONS = [...OF_ROUTES_TOO, "step", "retryOn", "retryUnsent", "codec"];

// The error's stack names the job. Its scope is left out, because that can hold a caller's credential.
const NO_TTL =
  "idem: the job has no ttl. Set ttl on the job or in createIdem(), to longer than its queue or sender can redeliver, " +
  'such as "30d". If the same key must run again later, as in a weekly digest, choose less than that interval, ' +
  "or put the period into the key.";

const RECENT_MAX = 4096;
// Some jobs keep their claim after their timeout: see waitForEnd(). They are given up after at most ten more minutes,
// as a route's handler is by default. The extra time is also limited to LATE_MAX_TIMEOUTS times the job's timeout.
const LATE_MAX_MS = 10 * 60 * 1000;
const LATE_MAX_TIMEOUTS = 100;

let hasNamedIdleRetry = false;

/** @type {(engine: import("../engine/engine").Engine, job: Job) => Settings} */
function configure(engine, job) {
  const { scope, key, step, label, input, retryOn, retryUnsent = false, transaction, codec, contract, ...own } = job;
  if (codec !== undefined && (typeof codec?.encode !== "function" || typeof codec.decode !== "function"))
    throw new TypeError("idem: the option codec needs the functions encode and decode");
  if (isAsyncFunction(codec?.encode)) throw new TypeError("idem: a codec's function encode must not be async");
  if (retryOn !== undefined && typeof retryOn !== "function")
    throw new TypeError("idem: the option retryOn must be a function of the error");
  if (typeof retryUnsent !== "boolean") throw new TypeError("idem: the option retryUnsent must be true or false");
  if (transaction !== undefined && Object(transaction) !== transaction)
    throw new TypeError("idem: a job's option transaction must be its database, such as a Pool of pg");
  const options = /** @type {any} */ ({ ...own, contract: contract ?? undefined });
  if (transaction && recordsInDatabase(engine.settings)) options.transaction = true;
  const settings = configureJob(engine.settings, toLayer(options, OPTIONS), isUint8Array(input));
  refuse(settings.faults.transaction);
  if ((job.ttl ?? engine.settings.options.ttl) === undefined) throw new TypeError(NO_TTL);
  return settings;
}

/**
 * Warns once if retryOn or retryUnsent has no effect. Jobs are not declared at startup, so the first such job warns.
 * @type {(job: Job, settings: Settings) => void}
 */
function nameIdleRetry({ transaction, repeatable, retryOn, retryUnsent }, settings) {
  if (!transaction || repeatable || !(retryOn || retryUnsent) || hasNamedIdleRetry) return;
  hasNamedIdleRetry = true;
  const message =
    `The option "${retryOn ? "retryOn" : "retryUnsent"}" has no effect, because a job with a transaction ` +
    "runs again after every error. Remove it.";
  warn(settings, "option-ignored", message);
}

/** @type {(job: Job, settings: Settings) => import("../engine/exchange").Identity} */
function identify({ scope, key, step, input, label }, settings) {
  const { rules } = settings;
  const identity = {
    line: "",
    key: toName(rules, "key", key),
    scope: toScope(rules, "scope", scope),
    formerScope: NO_SCOPE,
    user: "",
    operation: step === undefined ? undefined : toName(rules, "step", step),
    label: label?.toString(),
    body: [serialize(input)],
    fields: [],
  };
  if (identity.key === "") throw new IdemError("key-missing", "once() needs a key, such as the id of the message");
  if (identity.operation === "") throw new TypeError('idem: the option step must be a name, such as "charge"');
  if (identity.scope.name.length === 0)
    throw new IdemError("scope-missing", "once() needs a scope, such as the name of the queue");
  if (Buffer.byteLength(identity.body[0]) > settings.maxBody)
    throw new RangeError(`idem: ${settings.standIns.tooLarge.body}`);
  return identity;
}

/** @type {(job: Job, settings: Settings, attempt: import("../..").Attempt) => ReturnType<import("../engine/exchange").Ask>} */
async function ask(job, settings, attempt) {
  const answer = await job.ask?.(attempt);
  if (!answer) return undefined;
  if (answer === "not-executed") return answer;
  if (typeof answer !== "object" || !Object.hasOwn(answer, "result"))
    throw new TypeError('idem: a job\'s ask() must return { result }, "not-executed" or undefined');
  return toRecording(answer.result, settings, job.codec);
}

/** @type {(engine: import("../engine/engine").Engine, settings: Settings, verdict: Reply, work: Work) => void} Warns if a key was just used for another function. */
function compareWork({ recentWork }, settings, { type, id }, work) {
  if (!id || type === REPLY.FAIL) return;
  const source = `${work.name} ${work}`;
  if (type === REPLY.REPLACE && (recentWork.get(id) ?? source) !== source) {
    const message =
      "once() skipped a function, because its key was already used for a different function. " +
      'If they are two steps of a job, name the later one: once({ ...job, step: "ship" }, ship).';
    return warn(settings, "step-missing", message, { id });
  }
  if (recentWork.set(id, source).size > RECENT_MAX) recentWork.delete(String(recentWork.keys().next().value));
}

/** @type {(job: Job, settings: Settings, error: unknown) => Promise<boolean>} */
async function askRetryOn({ retryOn }, settings, error) {
  // Next.js's redirect() means success, but a retryOn that accepts most errors would let the job run again.
  if (isNavigation(error)) return false;
  try {
    return (await retryOn?.(error)) === true;
  } catch (failure) {
    warnByRow(settings, "RETRY_ON_FAILED", { error: failure });
    return false;
  }
}

/** @type {(job: Job, settings: Settings, error: any, run: { isDenied: boolean, hasTransaction: boolean }) => Promise<import("../engine/exchange").JobRecording>} */
async function describeError(job, settings, error, { isDenied, hasTransaction }) {
  if (hasTransaction && !isDenied && isNavigation(error)) {
    const message = "redirect() or notFound() has rolled back a job's transaction. Call it after once() has returned.";
    warn(settings, "wrong-form", message);
  }
  const isUndone = hasTransaction && job.repeatable !== true;
  const isHarmless = !isDenied && (isUndone || (await askRetryOn(job, settings, error)));
  // For Next.js's redirect() and similar errors, record error.digest. A digest is not valid JSON, so readResult() can
  // distinguish it from any result.
  const body = isNavigation(error) ? error.digest : undefined;
  return { isBytes: false, body, isDenied, isHarmless, errorNames: listErrorNames(error) };
}

/**
 * Calls the work, and gives settle() what became of it. No further promise may come between the two: the next job of
 * a burst would start before this result is sent, and its crash would leave both in doubt.
 * @param {Job} job
 * @param {Settings} settings
 * @param {Reply} verdict
 * @param {Work} work With a transaction, it has encoded its result, and resolves to a Done.
 * @param {(recording: import("../engine/exchange").Recording) => void} settle
 * @returns {Promise<Done>}
 */
async function execute(job, settings, { id, attempt }, work, settle) {
  const hasTransaction = Boolean(job.transaction); // The program can change the job's object while the work runs.
  let isDenied = false;
  /** @type {import("../engine/exchange").Recording} */
  let recording = NO_RESPONSE;
  try {
    const result = await work({ id, attempt, notExecuted: () => void (isDenied = true) });
    const done = hasTransaction
      ? /** @type {Done} */ (result)
      : { result, ...toRecording(result, settings, job.codec) };
    recording = { isBytes: done.isBytes, body: done.body, isDenied };
    return done;
  } catch (error) {
    recording = await describeError(job, settings, error, { isDenied, hasTransaction });
    throw error;
  } finally {
    settle(recording);
  }
}

/** @type {(job: Job, done: Done, reply: Reply) => unknown} */
function chooseResult({ codec }, { result, isBytes, body }, { outcome }) {
  const isAsRecorded = body !== undefined && outcome !== "not-executed";
  return isAsRecorded ? decodeResult(isBytes, body, codec) : result;
}

/** @type {(job: Job) => boolean} */
const mayRunAfterDoubt = ({ repeatable, transaction, inDoubt, ask }) =>
  Boolean(repeatable || transaction || inDoubt === "retry" || ask);

/**
 * Resolves to the execution's last reply. At the timeout, the key is normally left in doubt. But some jobs may run
 * again after a doubt, and would then run twice at once. For those jobs the promise rejects instead, the work keeps its
 * claim, and its late result is still recorded.
 * @type {(engine: import("../engine/engine").Engine, job: Job, settings: Settings, verdict: Reply,
 *   exchange: Exchange) => Promise<Reply>}
 */
function waitForEnd(engine, job, { timeout }, { id }, exchange) {
  return new Promise((resolve, reject) => {
    const giveUp = () => exchange.settle(NO_RESPONSE);
    const dismissCaller = () => {
      if (exchange.stage !== "executing") return;
      if (engine.isClosing && !engine.hasDeadline) return giveUp();
      engine.lateJobs.add(giveUp);
      timer = setTimeout(giveUp, Math.min(LATE_MAX_MS, LATE_MAX_TIMEOUTS * timeout));
      const message = `The job has exceeded its timeout, and is still running. Deliver the job again after a pause. The key's id is ${id}.`;
      reject(Object.assign(new IdemError("in-progress", message), { id }));
    };
    // Use our own timer, because the engine's timeout would also run while other jobs keep this job from starting.
    let timer = setTimeout(mayRunAfterDoubt(job) ? dismissCaller : giveUp, timeout);
    exchange
      .end()
      .then(resolve, reject)
      .finally(() => {
        clearTimeout(timer);
        engine.lateJobs.delete(giveUp);
      });
  });
}

/** @type {(engine: import("../engine/engine").Engine, job: Job, work: Work) => Promise<any>} */
async function runJob(engine, job, work) {
  if (typeof job !== "object" || job === null || typeof work !== "function")
    throw new TypeError("idem: call once({ scope, key, input }, work)");
  const settings = configure(engine, job);
  nameIdleRetry(job, settings);
  /** @type {Exchange} */
  let exchange;
  try {
    const identity = identify(isForm(job.input) ? { ...job, input: await listForm(job.input) } : job, settings);
    if (engine.isClosing) throw new IdemError("store-unavailable", "the store is closed, so the job was not executed");
    exchange = new Exchange(engine, settings, identity, job);
  } catch (error) {
    engine.hook?.reportEarlyEnd(settings, job, error);
    throw error;
  }

  const verdict = await exchange.claim((attempt) => ask(job, settings, attempt));
  advise(settings, "compare the functions of jobs", () => compareWork(engine, settings, verdict, work));
  if (verdict.type !== REPLY.EXECUTE && verdict.type !== REPLY.PASS) return readResult(verdict, settings, job.codec);
  const hasTransaction = Boolean(job.transaction);
  if (hasTransaction) work = addTransaction(job, settings, exchange, verdict, work);
  else if (isInTransaction()) warnByRow(settings, "JOB_IN_TRANSACTION");
  if (job.retryUnsent) work = releaseIfUnsent(work);
  if (verdict.type === REPLY.PASS)
    return chooseResult(job, await execute(job, settings, verdict, work, () => {}), verdict);

  const ending = waitForEnd(engine, job, settings, verdict, exchange);
  let endedInTime = false;
  const working = execute(job, settings, verdict, work, (recording) => {
    endedInTime = exchange.stage === "executing";
    exchange.settle(recording);
    engine.flush(); // Send the result now, because the next job may block for long, or crash.
  });
  working.catch(() => {}); // The error is thrown below, once the key is settled.
  const reply = await ending.finally(() => {
    const message = "A job has thrown after its timeout, so its caller did not get the error.";
    if (!endedInTime) working.catch((error) => warn(settings, "not-sent", message, { id: verdict.id, error }));
  });
  // REPLY.FAIL from the C engine does not include an error that the work has thrown. So rethrow that error here.
  if (endedInTime && reply.type === REPLY.FAIL && !hasTransaction) await working;
  return reply.answer === ANSWER.OWN ? chooseResult(job, await working, reply) : readResult(reply, settings, job.codec);
}

/** @type {typeof runJob} */
function once(engine, job, work) {
  const result = runJob(engine, job, work);
  if (isInNext()) holdRequest(engine.settings, result);
  return result;
}

module.exports = { once };
