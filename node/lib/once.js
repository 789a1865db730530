// Runs a job once for its key.
"use strict";
const { clearTimeout, setTimeout } = require("node:timers");
const { isAsyncFunction, isUint8Array } = require("node:util").types;
const { Exchange, NO_RESPONSE } = require("./exchange");
const { addUser, removeUser } = require("./lifetime");
const { NO_SCOPE, toName, toScope } = require("./names");
const { holdRequest, isInNext, isNavigation } = require("./next");
const { configureJob, inherit } = require("./options");
const { IdemError, warn } = require("./report");
const {
  decodeResult,
  isForm,
  listForm,
  nameError,
  readResult,
  serialize,
  toRecording,
  toResponse,
} = require("./result");
const { joinState } = require("./transaction");
const { releaseIfUnsent } = require("./unsent");
const { JOB, REPLY } = require("./wire");

/** @typedef {import("./options").Settings} Settings */
/** @typedef {import("./wire").Reply} Reply */
/** @typedef {import("..").Job<any> & { transaction?: unknown, codec?: import("./result").Codec }} Job */
/** @typedef {(run: import("..").Run, tx?: any) => unknown} Work */

const SHARED = ["ttl", "lease", "wait", "maxBody", "maxResponse", "silence", "notExecuted", "firstResult"];
// Of the store's options, jobs inherit none that could run them twice.
const INHERITED = [...SHARED, "defaults", "trust", "conflictStatus", "requestIds", "doubtCaller"];
const ONLY_FOR_JOBS = ["step", "retryOn", "retryUnsent", "codec"];
const OPTIONS = [...SHARED, "timeout", "inDoubt", "ask", "storeError", "transaction", ...ONLY_FOR_JOBS];
const RELEASE = { kind: JOB.NOT_EXECUTED, body: undefined };

const NO_SCHEMA = "3F000"; // an SQLSTATE
const RECENT_MAX = 4096;

let hasNamedIdleRetry = false;

/** @type {(own: string | undefined, inherited: string | undefined) => void} */
function checkContract(own, inherited) {
  const named = own ?? inherited ?? "off";
  if (named === "off") return;
  const cure = own
    ? "Guard the route with that contract instead of calling once()."
    : 'It comes from the options that all guards share, so give the job contract: "off".';
  throw new TypeError(`idem: a job cannot have the contract "${named}". ${cure}`);
}

/** @type {(engine: import("./engine").Engine, job: Job) => Settings} */
function configure(engine, job) {
  const { scope, key, step, label, input, retryOn, retryUnsent = false, transaction, codec, contract, ...own } = job;
  checkContract(contract, engine.settings.options.contract);
  if (codec !== undefined && (typeof codec?.encode !== "function" || typeof codec.decode !== "function"))
    throw new TypeError("idem: the option codec needs the functions encode and decode");
  if (isAsyncFunction(codec?.encode)) throw new TypeError("idem: a codec's function encode must not be async");
  if (retryOn !== undefined && typeof retryOn !== "function")
    throw new TypeError("idem: the option retryOn must be a function of the error");
  if (typeof retryUnsent !== "boolean") throw new TypeError("idem: the option retryUnsent must be true or false");
  if (transaction !== undefined) {
    if (Object(transaction) !== transaction)
      throw new TypeError("idem: a job's option transaction is its database, such as a Pool of pg");
    engine.requireTransactions();
  }
  const inherited = Object.fromEntries(INHERITED.map((name) => [name, Reflect.get(engine.settings.options, name)]));
  inherited.fingerprintBody = isUint8Array(input) ? "raw" : "json";
  const options = /** @type {any} */ ({ ...own, transaction: transaction && true });
  return configureJob(engine.binding, inherit(inherited, options, OPTIONS));
}

/** @type {(job: Job, settings: Settings) => void} Jobs have no start, so the first such job warns. */
function nameIdleRetry({ transaction, retryOn, retryUnsent }, settings) {
  if (!transaction || !(retryOn || retryUnsent) || hasNamedIdleRetry) return;
  hasNamedIdleRetry = true;
  const message =
    `The option "${retryOn ? "retryOn" : "retryUnsent"}" has no effect, because a job with a transaction ` +
    "runs again after every error. Remove it.";
  warn(settings, "option-ignored", message);
}

/** @type {(job: Job, settings: Settings) => import("./exchange").Identity} */
function identify({ scope, key, step, input, label }, settings) {
  const identity = {
    line: "",
    key: toName("key", key),
    scope: toScope("scope", scope),
    formerScope: NO_SCOPE,
    user: "",
    operation: step === undefined ? undefined : toName("step", step),
    label: label?.toString(),
    body: [serialize(input)],
    fields: [],
  };
  if (identity.key === "") throw new IdemError("key-missing", "once() needs a key, such as the id of the message");
  if (identity.operation === "") throw new TypeError('idem: the option step must be a name, such as "charge"');
  if (identity.scope.name.length === 0)
    throw new IdemError("scope-missing", "once() needs a scope, such as the name of the queue");
  if (Buffer.byteLength(identity.body[0]) > settings.maxBody)
    throw new RangeError("idem: a job's input exceeds maxBody: pass its hash instead");
  return identity;
}

/** @type {(job: Job, settings: Settings, attempt: import("..").Attempt) => ReturnType<import("./exchange").Ask>} */
async function ask(job, settings, attempt) {
  const answer = await job.ask?.(attempt);
  if (!answer) return undefined;
  if (answer === "not-executed") return answer;
  if (typeof answer !== "object" || !Object.hasOwn(answer, "result"))
    throw new TypeError('idem: a job\'s ask() returns { result }, "not-executed" or undefined');
  return toRecording(answer.result, settings, job.codec);
}

/** @type {(engine: import("./engine").Engine, settings: Settings, verdict: Reply, work: Work) => void} Warns if a key was just used for another function. */
function compareWork({ recentWork }, settings, { type, id }, work) {
  if (!id) return;
  const source = `${work.name} ${work}`;
  if (type === REPLY.REPLACE && (recentWork.get(id) ?? source) !== source) {
    const message =
      "once() skipped a function, because its key was used for a different one. " +
      'If they are two steps of a job, name the later one: once({ ...job, step: "ship" }, ship).';
    return warn(settings, "step-missing", message, { id });
  }
  if (recentWork.set(id, source).size > RECENT_MAX) recentWork.delete(String(recentWork.keys().next().value));
}

function loadHelper() {
  // @ts-expect-error: only the packed package has this copy of idem-transaction.
  return { ...require("../transaction"), ...require("../transaction/database"), ...require("../transaction/nested") };
}

/**
 * Makes work that commits together with its record.
 * @type {(job: Job, schema: string, settings: Settings, claim: string, work: Work) => Work}
 */
function addTransaction({ transaction: db, codec }, schema, settings, claim, work) {
  return async (run) => {
    const { finish, hasEnded, inTransaction } = loadHelper();
    let result;
    /** @type {(tx: unknown, value: unknown, isLost: () => Promise<boolean>) => Promise<void>} */
    const record = async (tx, value, isLost) => {
      if (hasEnded(tx) || (await isLost()))
        throw new Error("idem: the job has returned, but its work is rolled back: throw, or roll back to a savepoint");
      result = value;
      const response = toResponse(result, settings, codec);
      await finish(tx, { headers: { "idempotency-claim": claim } }, response, { schema }).catch(
        (/** @type {any} */ error) => {
          if (error?.code === NO_SCHEMA)
            error.message += ": Idem's store must be in the database of the job's transaction";
          throw error;
        },
      );
    };
    addUser(); // The work can outlast the timeout of close().
    joinState();
    await inTransaction(db, true, async (/** @type {unknown} */ tx) => work(run, tx), record).finally(removeUser);
    return result;
  };
}

/** @type {(job: Job, settings: Settings, error: unknown) => Promise<boolean>} */
async function isHarmless({ transaction, retryOn }, settings, error) {
  try {
    return transaction !== undefined || (await retryOn?.(error)) === true;
  } catch (failure) {
    warn(settings, "retry-on-failed", "retryOn() failed, so the key is in doubt.", { error: failure });
    return false;
  }
}

/** @type {(job: Job) => Job} A redirect is a success, which a retryOn that accepts most errors would repeat. */
function hideNavigation(job) {
  const { retryOn } = job;
  return retryOn ? { ...job, retryOn: (error) => !isNavigation(error) && retryOn(error) } : job;
}

/** @type {(job: Job, settings: Settings, error: any) => Promise<import("./exchange").Recording>} */
async function judgeError(job, settings, error) {
  if (job.transaction && isNavigation(error)) {
    const message = "redirect() or notFound() has rolled back a job's transaction. Call it after once() has returned.";
    warn(settings, "wrong-form", message);
  }
  if (await isHarmless(job, settings, error)) return RELEASE;
  // A digest is no valid JSON, so readResult() can tell it from every result.
  if (isNavigation(error)) return { kind: JOB.JSON, body: error.digest };
  return { kind: JOB.THREW, body: nameError(error) };
}

/**
 * Calls the work, and gives settle() what became of it.
 * @param {Job} job
 * @param {Settings} settings
 * @param {Reply} verdict
 * @param {Work} work
 * @param {(recording: import("./exchange").Recording) => void} settle
 */
async function execute(job, settings, { id, attempt }, work, settle) {
  let isDenied = false;
  /** @type {import("./exchange").Recording} */
  let recording = NO_RESPONSE;
  let result;
  try {
    result = await work({ id, attempt, notExecuted: () => void (isDenied = true) });
    if (isDenied) {
      const isKept = settings.keepsResults || job.transaction;
      const effect = isKept ? "Its result is recorded. To release its key, throw." : "Its next delivery runs it again.";
      warn(settings, "result-after-release", `A job called notExecuted() and then succeeded. ${effect}`, { id });
      if (!isKept) {
        recording = RELEASE;
        return result;
      }
    }
    recording = toRecording(result, settings, job.codec);
  } catch (error) {
    recording = isDenied ? RELEASE : await judgeError(job, settings, error);
    throw error;
  } finally {
    settle(recording);
  }
  const { kind, body } = recording;
  return settings.returnsRecord && body !== undefined ? decodeResult(kind, body, job.codec) : result;
}

/** @type {(engine: import("./engine").Engine, job: Job, work: Work) => Promise<any>} */
async function runJob(engine, job, work) {
  if (typeof job !== "object" || job === null || typeof work !== "function")
    throw new TypeError("idem: call once({ scope, key, input }, work)");
  const settings = configure(engine, job);
  nameIdleRetry(job, settings);
  const identity = identify(isForm(job.input) ? { ...job, input: await listForm(job.input) } : job, settings);
  const label = identity.label ?? [identity.key, identity.operation].join(" ").trimEnd();
  if (engine.isClosed) throw new IdemError("store-unavailable", "the store is closed, so the job was not executed");

  const exchange = new Exchange(engine, settings, identity, job);
  const verdict = await exchange.claim((attempt) => ask(job, settings, attempt));
  if (verdict.type === REPLY.FAIL)
    throw new IdemError("store-unavailable", "Idem was closed or has run out of memory, so the job was not executed");
  compareWork(engine, settings, verdict, work);
  if (verdict.type !== REPLY.EXECUTE && verdict.type !== REPLY.PASS) return readResult(verdict, label, job.codec);
  if (job.transaction) work = addTransaction(job, engine.schema, settings, verdict.body.toString(), work);
  if (job.retryUnsent) work = releaseIfUnsent(work);
  // Programs that use Idem.open() may rely on retryOn to release the key of a redirect.
  if (engine.isLazy) job = hideNavigation(job);
  if (verdict.type === REPLY.PASS) return execute(job, settings, verdict, work, () => {});

  // The engine's own timeout would also count the time for which other jobs keep this one from starting.
  const timer = setTimeout(() => exchange.settle(NO_RESPONSE), settings.timeout);
  let endedInTime = false;
  const working = execute(job, settings, verdict, work, (recording) => {
    endedInTime = exchange.stage === "executing";
    exchange.settle(recording);
    engine.flush(); // The next job may block for long, or crash.
  });
  working.catch(() => {}); // It is thrown below, once the key is settled.
  const reply = await exchange.end();
  clearTimeout(timer);
  // A commit can succeed although its answer is lost.
  if (job.transaction && reply.type === REPLY.REPLACE && !reply.code) return readResult(reply, label, job.codec);
  if (job.transaction && reply.type === REPLY.FAIL)
    throw new IdemError("in-progress", "the job has exceeded its timeout, or Idem was closed. Deliver it again.");
  if (endedInTime) await working;
  return reply.type === REPLY.RELEASE ? working : readResult(reply, label, job.codec);
}

/** @type {typeof runJob} */
function once(engine, job, work) {
  const result = runJob(engine, job, work);
  if (isInNext()) holdRequest(engine.settings, result);
  return result;
}

module.exports = { once };
