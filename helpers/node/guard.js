// Keeps a handler from committing its work without the response.
//
// COMMIT runs the query of each open cursor WITH HOLD. The guard is such a cursor whose query fails, so PostgreSQL rolls back instead.
// It never outlives its transaction, which makes it safe behind PgBouncer.
"use strict";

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

// Runs work(), and guards a client of pg from its first query that takes a snapshot. Returns the SQL that commits.
// If the client is ours, the work may roll back and go on in a new transaction. Sequelize and Knex return theirs to the pool then.
async function guarded(client, { ours }, work) {
  const query = client.query;
  const wasOwnProperty = Object.hasOwn(client, "query");
  let declared = false;
  let mayBeGone = false; // A savepoint's rollback takes the cursors that were declared in it.
  let refused = false;
  let attached = true;

  // After the failed COMMIT, the connection is in autocommit mode.
  const notice = (error) => (refused ||= Boolean(error.message?.includes(EARLY)));
  // If it fails, so does the query behind it.
  const enqueue = (sql) => query.call(client, sql).catch(ignore);

  function detach() {
    if (!attached) return;
    attached = false;
    if (wasOwnProperty) client.query = query;
    else delete client.query;
    client.connection?.off("errorMessage", notice);
  }

  client.connection?.on("errorMessage", notice);
  client.query = (...args) => {
    const sql = args[0]?.text ?? args[0];
    if (ROLLBACK.test(sql)) {
      const result = query.apply(client, args);
      declared = false;
      if (ours) enqueue("BEGIN");
      else detach();
      return result;
    }
    if (refused) throw new Error(EARLY);
    if ((!declared || mayBeGone) && !PREAMBLE.test(sql)) {
      enqueue(declared ? DECLARE_IF_GONE : DECLARE);
      declared = true;
      mayBeGone = false;
    }
    mayBeGone ||= ROLLBACK_TO.test(sql);
    refused = COMMIT.test(sql); // At once, because more queries may be queued before its error arrives.
    if (!ours && sql === "COMMIT;") detach(); // The library's own.
    return query.apply(client, args);
  };

  await work().finally(detach);
  if (refused) throw new Error(EARLY);
  // After a failed query that nobody awaited, COMMIT alone would roll back and report no error.
  if (!declared) return "SELECT 1; COMMIT";
  return `${mayBeGone ? `${DECLARE_IF_GONE}; ` : ""}CLOSE idem_guard; COMMIT`;
}

module.exports = { guarded };
