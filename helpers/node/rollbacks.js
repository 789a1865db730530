// Follows the server's messages to a client of pg, to learn whether a rollback has undone the handler's work.
"use strict";

const CHANGED_ROWS = /^(?:INSERT|UPDATE|DELETE|MERGE) .*[1-9]/;
// Returns a row if the transaction has writes that were not rolled back. Each write locks its table, and a rollback to
// a savepoint releases those locks. Sequences are left out, because they stay locked.
const FIND_WRITES = `SELECT 1 FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation'
  AND mode NOT IN ('AccessShareLock', 'RowShareLock') AND relation NOT IN (SELECT seqrelid FROM pg_sequence)`;

// Returns an object that is kept up to date. Its "idle" means that no transaction is open, and its "lost" means that a
// rollback has undone changes to rows.
function followRollbacks(client) {
  let wrote = false;
  // True if a ROLLBACK has followed a write. The server also reports ROLLBACK TO SAVEPOINT as "ROLLBACK".
  let undone = false;
  function onCommand({ text }) {
    wrote ||= CHANGED_ROWS.test(text);
    if (text !== "ROLLBACK") return;
    undone ||= wrote;
    wrote = false;
  }
  function onReady({ status }) {
    seen.idle = status === "I";
    if (!seen.idle) return;
    // A write after the rollback, as in "ROLLBACK; INSERT", is committed, so the work does not count as lost.
    seen.lost = !wrote && (seen.lost || undone);
    wrote = undone = false;
  }
  client.connection?.on("commandComplete", onCommand).prependListener("readyForQuery", onReady);
  const seen = { idle: false, lost: false, stop: () => client.connection?.off("commandComplete", onCommand).off("readyForQuery", onReady) };
  return seen;
}

module.exports = { FIND_WRITES, followRollbacks };
