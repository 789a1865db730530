// Finds the SQL statements that end a transaction. Function and procedure calls need no check, because PostgreSQL does
// not let them end a transaction block.
"use strict";

const TOKEN = new RegExp(
  [
    /--[^\n\r]*|\/\*/, // a comment, or its start
    /E'[^'\\]*(?:(?:\\[^]|'')[^'\\]*)*'|'[^']*'|"[^"]*"/,
    /(\$(?!\d)[\w\x80-\uffff]*\$)[^]*?\1/, // a string in dollar quotes
    /[\w\x80-\uffff][\w$\x80-\uffff]*|;/,
  ]
    .map((part) => part.source)
    .join("|"),
  "gi",
);
const MAY_END = /\b(?:COMMIT|END|ROLLBACK|ABORT|PREPARE)\b/i;
const COMMITS = /^(?:COMMIT|END|PREPARE TRANSACTION)\b/i;
const ROLLS_BACK = /^(?:ROLLBACK|ABORT)\b(?!(?: \w+)? TO\b)/i;

/**
 * Returns the position after a block comment, which may contain others.
 * @param {string} sql
 * @param {number} start
 */
function endOfComment(sql, start) {
  let depth = 0;
  for (const mark of sql.slice(start).matchAll(/\/\*|\*\//g)) {
    depth += mark[0] === "/*" ? 1 : -1;
    if (depth === 0) return start + mark.index + 2;
  }
  return sql.length;
}

/**
 * Returns the first three words of each statement.
 * @param {string} sql
 */
function beginningsOf(sql) {
  /** @type {string[]} */
  let words = [];
  const statements = [words];
  TOKEN.lastIndex = 0;
  for (let match; (match = TOKEN.exec(sql));) {
    const [token] = match;
    if (token === "/*") TOKEN.lastIndex = endOfComment(sql, match.index);
    else if (token === ";") statements.push((words = []));
    else if (words.length < 3 && !token.startsWith("--")) words.push(token);
  }
  return statements.map((statement) => statement.join(" ")).filter(Boolean);
}

/**
 * Returns how the SQL ends its transaction, if at all. A rollback followed by another statement counts as "commit",
 * because that statement autocommits.
 * @param {string} sql
 * @returns {"commit" | "rollback" | undefined}
 */
function endingOf(sql) {
  if (!MAY_END.test(sql)) return undefined;
  const statements = beginningsOf(sql);
  if (statements.some((statement) => COMMITS.test(statement))) return "commit";
  const rollback = statements.findIndex((statement) => ROLLS_BACK.test(statement));
  if (rollback < 0) return undefined;
  return rollback === statements.length - 1 ? "rollback" : "commit";
}

module.exports = { endingOf };
