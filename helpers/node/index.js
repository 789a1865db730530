// Records an HTTP response for Idem in the PostgreSQL transaction of the work. index.d.ts describes the functions.
"use strict";
const { inTransaction, isTransaction, queryRow } = require("./database");
const { hold } = require("./response");

function statement({ schema = "idem" } = {}) {
  if (!/^\w+$/.test(schema)) {
    throw new TypeError(`idem: ${JSON.stringify(schema)} is no schema name: use letters, digits and underscores`);
  }
  return `SELECT "${schema}".finish($1::text, $2::integer, $3::jsonb, $4::bytea) AS recorded`;
}

async function record(tx, sql, req, { status, headers = {}, body = "" }) {
  const claim = req.headers["idempotency-claim"] ?? null;
  const fields = JSON.stringify(Symbol.iterator in headers ? [...headers] : headers);
  const { recorded } = await queryRow(tx, sql, [claim, status, fields, Buffer.from(body)]);
  // Drivers hide the database's own warning.
  if (!recorded) process.emitWarning("idem: the request has no claim, so a retry would repeat its work");
  return recorded;
}

async function finish(tx, req, response, options) {
  if (!(await isTransaction(tx))) {
    throw new Error("idem: finish() would run in autocommit mode: pass the transaction of the work, or its client after BEGIN");
  }
  return record(tx, statement(options), req, response);
}

const ROLL_BACK = new Error("idem: the response is a 5xx");

function exactlyOnce(db, handler, options) {
  const sql = statement(options);
  return async (req, res, next) => {
    const held = hold(res);
    try {
      await inTransaction(db, async (tx) => {
        await handler(req, res, tx);
        const response = await held.response();
        if (response.status >= 500) throw ROLL_BACK;
        await record(tx, sql, req, response);
      }).catch((error) => {
        if (error !== ROLL_BACK) throw error;
      });
      held.send();
    } catch (error) {
      held.discard();
      next(error || new Error("idem: the handler was rejected without a reason"));
    }
  };
}

module.exports = { exactlyOnce, finish };
