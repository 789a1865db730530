// Decides whether to roll back the work after a response below 500. The route's rules come in the header
// Idempotency-Rollback, which src/http/rollback.h describes.
"use strict";
const { createHash } = require("node:crypto");
const { unescape } = require("node:querystring");
const { isObject } = require("./arguments");

/** @typedef {import("node:http").IncomingMessage} Request */
/** @typedef {import("node:http").ServerResponse} Response */
/** @typedef {{ req: Request, res: Response, status: number, body: Buffer, json?: unknown, leadsToLogin?: boolean }} Answer */

const OUTCOME = "Idempotency-Outcome";
const ROLLED_BACK = ["not-executed", "refused"];
const LOCATION = /^(?:(?:https?:)?\/\/([^/:?#]*)[^/?#]*|(?=\/))([^?#]*)\??([^#]*)/i;

/** @type {(text: string, characters: string) => string} */
function strip(text, characters) {
  let [start, end] = [0, text.length];
  while (start < end && characters.includes(text[start])) start++;
  while (start < end && characters.includes(text[end - 1])) end--;
  return text.slice(start, end);
}

/** @type {(answer: Answer, page: string[]) => boolean} */
function leadsTo({ req, res }, [host, path, parameter]) {
  const location = LOCATION.exec(String(res.getHeader("Location") ?? ""));
  if (!location) return false;
  let target = location[1]?.toLowerCase() ?? "";
  if (target === req.headers.host?.split(":")[0].toLowerCase()) target = "";
  return (
    target === host.toLowerCase() && strip(location[2], "/") === path && `&${location[3]}`.includes(`&${parameter}`)
  );
}

/** @type {(body: Buffer) => unknown} */
function parse(body) {
  try {
    return JSON.parse(body.toString());
  } catch {
    return null;
  }
}

/**
 * Tests a member of a JSON object or array. For any other body, the result is false.
 * @type {(answer: Answer, names: string[], test: (value: unknown) => boolean) => boolean}
 */
function testMember(answer, names, test) {
  if (!("json" in answer)) answer.json = parse(answer.body);
  /** @type {any} */
  let value = answer.json;
  if (!isObject(value)) return false;
  for (const name of names)
    value = isObject(value) && Object.prototype.propertyIsEnumerable.call(value, name) ? value[name] : undefined;
  return test(value);
}

/** @type {Record<string, (answer: Answer, values: string[]) => boolean>} */
const CONDITIONS = {
  status: ({ status }, [first, last]) => status >= Number(first) && status <= Number(last),
  login: leadsTo,
  text: ({ body }, [text]) => strip(body.toString(), " \t\r\n") === text,
  equals: (answer, [text, ...names]) =>
    testMember(answer, names, (value) => value !== undefined && !isObject(value) && String(value) === text),
  present: (answer, names) => testMember(answer, names, (value) => value !== undefined && value !== null),
  absent: (answer, names) => testMember(answer, names, (value) => value === undefined),
  truthy: (answer, names) => testMember(answer, names, Boolean),
  string: (answer, names) => testMember(answer, names, (value) => typeof value === "string" && value !== ""),
};

/**
 * Returns the outcome of the first rule that matches. An unknown condition ends the search.
 * @type {(answer: Answer, claim: string) => string}
 */
function applyRules(answer, claim) {
  const [digest, ...rules] = String(answer.req.headers["idempotency-rollback"] ?? "").split(",");
  // Trust the header only if it begins with the claim's hash, which no client knows. An older gateway does not remove
  // this header if a client sends it.
  if (!claim || rules.length === 0 || digest !== createHash("sha256").update(claim).digest("hex")) return "";
  for (const rule of rules) {
    const [outcome, ...words] = rule.trim().split(" ");
    const conditions = words.map((word) => word.split(":").map((text) => unescape(text)));
    if (conditions.some(([name]) => !Object.hasOwn(CONDITIONS, name))) return "";
    if (conditions.every(([name, ...values]) => CONDITIONS[name](answer, values))) {
      answer.leadsToLogin = conditions.some(([name]) => CONDITIONS[name] === leadsTo);
      return outcome;
    }
  }
  return "";
}

/**
 * Returns whether the work must be rolled back. Asks, in this order, the handler's header Idempotency-Outcome,
 * idem-middleware's option "outcome", and the route's rules. The first clear answer counts. For a rollback, sets
 * Idempotency-Outcome unless the handler has set it.
 * @type {(req: Request, res: Response, response: { status: number, body: Buffer }, claim: string,
 *   hasWritten: () => Promise<boolean>) => Promise<boolean>}
 */
async function rollsBack(req, res, { status, body }, claim, hasWritten) {
  const stated = String(res.getHeader(OUTCOME) ?? "")
    .trim()
    .toLowerCase();
  const decides = (/** @type {string} */ word) =>
    word === "executed" || ROLLED_BACK.includes(word) || (word === "unknown" && status < 300);
  if (decides(stated)) return ROLLED_BACK.includes(stated);
  let outcome = Reflect.get(req.headers, Symbol.for("idem.judge"))?.(status, body);
  /** @type {Answer} */
  const answer = { req, res, status, body };
  if (!decides(outcome)) outcome = applyRules(answer, claim);
  if (answer.leadsToLogin && (await hasWritten())) {
    // Commit the work despite a redirect to the login page, because the handler has written data, as in a sign-up.
    res.setHeader(OUTCOME, "executed");
    return false;
  }
  if (!ROLLED_BACK.includes(outcome)) return false;
  if (!stated) res.setHeader(OUTCOME, outcome);
  return true;
}

module.exports = { rollsBack };
