// Calls the SQL functions of Idem's schema, in a transaction that is known to be open.
"use strict";
const { schemaOf, valuesOf } = require("./arguments");
const { query } = require("./database");
const { gates } = require("./shared");

/** @typedef {import(".").Options} Options */

/** @type {(tx: object, claim: string, response: import(".").RecordedResponse, options?: Options) => Promise<boolean>} */
async function record(tx, claim, response, options) {
  // In version 2 of the schema, finish() has no result and refuses an empty claim.
  const sql = `SELECT "${schemaOf(options)}".finish($1::text, $2::integer, $3::jsonb, $4::bytea) WHERE $5::text <> ''`;
  await query(tx, sql, [claim, ...valuesOf(response), claim]);
  gates.get(tx)?.noteRecord?.(); // The gate may be that of an older copy of this package.
  if (!claim) {
    process.emitWarning(
      "idem: the request has no claim from Idem, so a retry would repeat its work: " +
        "check that the request has a key, and that Idem sends the header Idempotency-Claim (a dry run does not)",
    );
  }
  return Boolean(claim);
}

/**
 * Rejects if the claim is forged, because the rules that came with a forged claim must not roll work back.
 * @type {(tx: object, claim: string, options?: Options) => Promise<void>}
 */
async function confirm(tx, claim, options) {
  if (claim) await query(tx, `SELECT "${schemaOf(options)}".confirm($1::text)`, [claim]);
}

module.exports = { confirm, record };
