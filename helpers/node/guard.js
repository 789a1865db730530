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

// DECLARE takes the transaction's snapshot, which fixes the isolation level and must follow LOCK TABLE. These statements take none.
const PREAMBLE = /^(?:\s|--[^\n]*\n|\/\*[^*]*\*\/)*(?:SET|SHOW|LOCK|BEGIN|SAVEPOINT|RELEASE|ROLLBACK)\b(?!.*;\s*(?:COMMIT|END)\b)/is;
const ROLLBACK_TO = /\bROLLBACK\s+(?:\w+\s+)?TO\b/i;
const COMMIT = /^\s*(?:COMMIT|END)\b/i;
const ROLLBACK = /^\s*(?:ROLLBACK|ABORT)(?:\s+(?:WORK|TRANSACTION))?\s*;?\s*$/i;
const ignore = () => {};

// Runs work(isLost), and guards a client of pg from its first query that takes a snapshot. Returns the SQL that commits.
// The work may roll back and go on in a new transaction, unless isReturned() says that Sequelize or Knex returns the client to its pool.
// isLost() tells whether a rollback has undone changes to rows, and the work has written nothing since.
async function guarded(client, isReturned, work) {
  const query = client.query;
  const wasOwnProperty = Object.hasOwn(client, "query");
  let declared = false;
  let mayBeGone = false; // A savepoint's rollback takes the cursors that were declared in it.
  let refused = false;
  let rolledBack = false;
  let nested = false; // The work has sent a BEGIN of its own after its first query.
  let attached = true;
  const seen = followRollbacks(client);

  // After the failed COMMIT, the connection is in autocommit mode.
  const notice = (error) => (refused ||= Boolean(error.message?.includes(EARLY)));
  // If it fails, so does the query behind it.
  const enqueue = (sql) => query.call(client, sql).catch(ignore);
  // Without its BEGIN, the work would commit by itself. The client ends before the guard's own statement is answered.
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
    if (!attached) return query.apply(client, args); // A later guard may still hold this function.
    const sql = args[0]?.text ?? args[0];
    if ((rolledBack || refused) && isReturned()) { // This is the query of another request.
      detach();
      return query.apply(client, args);
    }
    if (ROLLBACK.test(sql)) {
      refused ||= nested; // It means to undo a part, and undoes all.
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
    refused = COMMIT.test(sql); // At once, because more queries may be queued before its error arrives.
    return query.apply(client, args);
  };
  client.query = watching;

  async function isLost() {
    if (!seen.lost && !rolledBack) return false;
    const { rowCount } = await client.query(FIND_WRITES); // It also waits for a ROLLBACK that nobody awaited.
    return seen.lost && rowCount === 0;
  }

  await work(isLost).finally(detach);
  if (refused) throw new Error(EARLY);
  // After a failed query that nobody awaited, COMMIT alone would roll back and report no error.
  if (!declared) return "SELECT 1; COMMIT";
  return `${mayBeGone ? `${DECLARE_IF_GONE}; ` : ""}CLOSE idem_guard; COMMIT`;
}

module.exports = { EARLY, guarded };
