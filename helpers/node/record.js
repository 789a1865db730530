// Calls the SQL functions of Idem's schema, in a transaction that is known to be open.
"use strict";
const { schemaOf, valuesOf } = require("./arguments");
const { query } = require("./database");
const { gates } = require("./shared");

/** @typedef {import(".").Options} Options */

/** @type {(tx: object, claim: string, response: import(".").RecordedResponse, options?: Options) => Promise<boolean>} */
async function record(tx, claim, response, options) {
  // The WHERE clause skips the call if the claim is empty, because finish() would only add its own warning.
  const sql = `SELECT "${schemaOf(options)}".finish($1::text, $2::integer, $3::jsonb, $4::bytea) WHERE $5::text <> ''`;
  await query(tx, sql, [claim, ...valuesOf(response), claim]);
  gates.get(tx)?.noteRecord?.(); // noteRecord() may be missing if an older copy of this package made the Gate object.
  if (!claim) {
    process.emitWarning(
      "idem: the request has no claim from Idem, so a retry would repeat its work: " +
        "check that the request has a key, and that Idem sends the header Idempotency-Claim (a dry run does not)",
    );
  }
  return Boolean(claim);
}

/**
 * Rejects if the claim is forged, so that a forged Idempotency-Rollback header cannot roll work back.
 * @type {(tx: object, claim: string, options?: Options) => Promise<void>}
 */
async function confirm(tx, claim, options) {
  if (claim) await query(tx, `SELECT "${schemaOf(options)}".confirm($1::text)`, [claim]);
}

module.exports = { confirm, record };
