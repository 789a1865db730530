// Commits a job's work together with its record.
"use strict";
const { addUser, removeUser } = require("../base/lifetime");
const { toObject } = require("../base/wire");
const { encodeResult } = require("./result");
const { joinState } = require("./transaction");

/** @typedef {import("./once").Work} Work */
/** @typedef {import("../options/options").Settings} Settings */

const NO_SCHEMA = "3F000"; // an SQLSTATE

/**
 * Returns false for the store "memory:", which is for tests. With that store, the C engine records the result after the
 * commit.
 * @param {Settings} settings
 */
const recordsInDatabase = ({ storeKind }) => storeKind !== "memory";

function loadHelper() {
  // @ts-expect-error: only the packed package has this copy of idem-transaction.
  const [database, nested] = [require("../../transaction/database"), require("../../transaction/nested")];
  // @ts-expect-error: as above.
  return { ...database, ...nested, ...require("../../transaction/record") };
}

/**
 * Makes work that runs in a transaction of the job's database. It encodes its result before the commit, so that a
 * result that cannot be recorded rolls the work back.
 * @param {import("./once").Job} job
 * @param {Settings} settings
 * @param {import("../engine/exchange").Exchange} exchange
 * @param {import("../base/wire").Reply} verdict
 * @param {Work} work
 * @returns {(run: import("../..").Run) => Promise<import("./once").Done>}
 */
function addTransaction({ transaction: db, codec }, settings, exchange, verdict, work) {
  const claim = verdict.body.toString();
  const { schema } = toObject(verdict.fields);
  const isTooLate = () => exchange.stage === "settling";
  return async (run) => {
    const { hasEnded, inTransaction, record } = loadHelper();
    /** @type {import("./once").Done} */
    let done = { result: undefined, isBytes: false, body: undefined };
    /** @type {(tx: unknown, result: unknown, isLost: () => Promise<boolean>) => Promise<void>} */
    const conclude = async (tx, result, isLost) => {
      if (hasEnded(tx) || (await isLost()))
        throw new Error("idem: the job has returned, but its work is rolled back: throw, or roll back to a savepoint");
      const { isBytes, body } = encodeResult(result, settings, codec);
      done = { result, isBytes, body };
      if (!recordsInDatabase(settings)) return;
      const response = { ...settings.rules.describeRecord(isBytes), body };
      await record(tx, claim, response, { schema }).catch((/** @type {any} */ error) => {
        if (error?.code === NO_SCHEMA)
          error.message += ": Idem's store must be in the database of the job's transaction";
        throw error;
      });
    };
    // The work can outlast close(). So delay the cleanup that runs when the last Idem object is closed (see
    // lifetime.js).
    addUser();
    joinState();
    const workIn = async (/** @type {unknown} */ tx) => work(run, tx);
    await inTransaction(db, true, workIn, conclude, isTooLate).finally(removeUser);
    return done;
  };
}

module.exports = { addTransaction, recordsInDatabase };
