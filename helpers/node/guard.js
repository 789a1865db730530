// Keeps a handler from committing its work without the response.
//
// COMMIT runs the query of each open cursor WITH HOLD. The guard is such a cursor whose query fails, so PostgreSQL rolls back instead.
// It never outlives its transaction, which makes it safe behind PgBouncer.
"use strict";
const { FIND_WRITES, followRollbacks } = require("./rollbacks");

const EARLY = "idem: the handler must not commit: the helper commits the work together with its response";
const DECLARE = `DECLARE idem_guard CURSOR WITH HOLD FOR SELECT current_setting('${EARLY}')`;
const DECLARE_IF_GONE = `DO $$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_cursors WHERE name = 'idem_guard') THEN EXECUTE $guard$${DECLARE}$guard$; END IF; END $$`;

// Matches the statements that take no snapshot, and so may run before DECLARE. DECLARE takes the transaction's
// snapshot, which fixes the isolation level and must come after LOCK TABLE.
const PREAMBLE = /^(?:\s|--[^\n]*\n|\/\*[^*]*\*\/)*(?:SET|SHOW|LOCK|BEGIN|SAVEPOINT|RELEASE|ROLLBACK)\b(?!.*;\s*(?:COMMIT|END)\b)/is;
const ROLLBACK_TO = /\bROLLBACK\s+(?:\w+\s+)?TO\b/i;
const COMMIT = /^\s*(?:COMMIT|END)\b/i;
const ROLLBACK = /^\s*(?:ROLLBACK|ABORT)(?:\s+(?:WORK|TRANSACTION))?\s*;?\s*$/i;
const ignore = () => {};

// Runs work(isLost), and returns the SQL with which the caller commits. isLost() is true if a rollback has undone
// changes to rows, and the work has written nothing since.
// Before the first query that takes a snapshot, a cursor is declared that makes the work's own COMMIT fail.
// The work may roll back and continue in a new transaction. isReturned() tells whether Sequelize or Knex is returning
// the client to its pool after a rollback. If so, later queries pass unchecked.
async function guarded(client, isReturned, work) {
  const query = client.query;
  const wasOwnProperty = Object.hasOwn(client, "query");
  let declared = false;
  let mayBeGone = false; // The cursor may be gone: rolling back to a savepoint drops the cursors declared after it.
  let refused = false;
  let rolledBack = false;
  let nested = false; // The work has sent a BEGIN of its own after its first query.
  let attached = true;
  const seen = followRollbacks(client);

  // Notes that the guard's cursor has made a COMMIT fail. Later queries are refused, because they would autocommit.
  const notice = (error) => (refused ||= Boolean(error.message?.includes(EARLY)));
  // Ignores errors, because the work's next query then fails too.
  const enqueue = (sql) => query.call(client, sql).catch(ignore);
  // Begins a new transaction, so that the work does not autocommit. If BEGIN fails, closes the client. The next queued
  // statement may already be sent, but the client closes before the server answers it, so no later one is sent.
  const beginAgain = () => query.call(client, "BEGIN").catch(() => client.end(ignore));

  function detach() {
    if (!attached) return;
    attached = false;
    seen.stop();
    if (client.query === watching) {
      if (wasOwnProperty) client.query = query;
      else delete client.query;
    }
    client.connection?.off("errorMessage", notice);
  }

  client.connection?.on("errorMessage", notice);
  const watching = (...args) => {
    // After detach(), just pass the query on. This wrapper can still be called, because a later guarded() may have
    // saved it as client.query.
    if (!attached) return query.apply(client, args);
    const sql = args[0]?.text ?? args[0];
    if ((rolledBack || refused) && isReturned()) { // This is the query of another request.
      detach();
      return query.apply(client, args);
    }
    if (ROLLBACK.test(sql)) {
      // After a nested BEGIN, the work expects ROLLBACK to undo only a part, but it undoes everything. So refuse all
      // later queries.
      refused ||= nested;
      declared = false;
      rolledBack = true;
      return query.apply(client, args);
    }
    if (refused) throw new Error(EARLY);
    if (rolledBack || seen.idle) beginAgain();
    mayBeGone ||= seen.idle;
    rolledBack = seen.idle = false;
    nested ||= declared && /^\s*(?:BEGIN|START)\b/i.test(sql);
    if ((!declared || mayBeGone) && !PREAMBLE.test(sql)) {
      enqueue(declared ? DECLARE_IF_GONE : DECLARE);
      declared = true;
      mayBeGone = false;
    }
    mayBeGone ||= ROLLBACK_TO.test(sql);
    // Refuse later queries now, because they may be queued before this COMMIT's error arrives.
    refused = COMMIT.test(sql);
    return query.apply(client, args);
  };
  client.query = watching;

  async function isLost() {
    if (!seen.lost && !rolledBack) return false;
    // This query also waits for a ROLLBACK that the work did not await.
    const { rowCount } = await client.query(FIND_WRITES);
    return seen.lost && rowCount === 0;
  }

  await work(isLost).finally(detach);
  if (refused) throw new Error(EARLY);
  // If a query that the work did not await has failed, COMMIT alone would silently roll back. SELECT 1 fails instead.
  if (!declared) return "SELECT 1; COMMIT";
  return `${mayBeGone ? `${DECLARE_IF_GONE}; ` : ""}CLOSE idem_guard; COMMIT`;
}

module.exports = { EARLY, guarded };
