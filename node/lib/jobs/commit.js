// Commits a job's work together with its record.
"use strict";
const { addUser, removeUser } = require("../base/lifetime");
const { toObject } = require("../base/wire");
const { toResponse } = require("./result");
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
 * Makes work that runs in a transaction of the job's database.
 * @param {import("./once").Job} job
 * @param {Settings} settings
 * @param {import("../engine/exchange").Exchange} exchange
 * @param {import("../base/wire").Reply} verdict
 * @param {Work} work
 * @returns {Work}
 */
function addTransaction({ transaction: db, codec }, settings, exchange, verdict, work) {
  const claim = verdict.body.toString();
  const { schema } = toObject(verdict.fields);
  const isTooLate = () => exchange.stage === "settling";
  return async (run) => {
    const { hasEnded, inTransaction, record } = loadHelper();
    let result;
    /** @type {(tx: unknown, value: unknown, isLost: () => Promise<boolean>) => Promise<void>} */
    const conclude = async (tx, value, isLost) => {
      if (hasEnded(tx) || (await isLost()))
        throw new Error("idem: the job has returned, but its work is rolled back: throw, or roll back to a savepoint");
      result = value;
      const response = toResponse(result, settings, codec);
      if (!recordsInDatabase(settings)) return;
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
    return result;
  };
}

module.exports = { addTransaction, recordsInDatabase };
