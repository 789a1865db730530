// Keeps a duplicate from saving a session that it loaded before the first request had ended. That would undo the first
// request's changes, and so fill an ordered cart again. Each function leaves the sessions of other libraries alone, and
// also a session that this request has begun, because its client may never get the first response.
"use strict";

/**
 * Returns whether the session of a request that gets this reply instead of its handler may be outdated. A form's second
 * click carries the old cookies even if it has not waited, but a key in a header marks a retry, which may be much later.
 * @param {import("../options/options").Settings} settings
 * @param {import("../base/wire").Reply} reply
 * @param {import("node:http").IncomingHttpHeaders} headers
 */
const isStale = ({ contract, keyHeader }, reply, headers) =>
  reply.hasWaited || (Boolean(contract?.isForForms) && headers[keyHeader] === undefined);

/** @param {string} cookie */
const nameOf = (cookie) => cookie.split("=", 1)[0].trim();

/** @type {(session: object, name: string, value: unknown) => void} */
const shadow = (session, name, value) =>
  void Object.defineProperty(session, name, { configurable: true, writable: true, value });

/** @param {any} req Express's request. Only a session of express-session is changed. */
function skipSave(req) {
  if (req.sessionStore && typeof req.session?.save === "function")
    shadow(req.session, "save", (/** @type {(() => void) | undefined} */ done) => done?.());
}

/** @param {any} req Express's request, with express-session or cookie-session. */
function skipExpressSession(req) {
  if (req.sessionID && req.headers.cookie?.includes(encodeURIComponent(req.sessionID))) skipSave(req);
  else if (req.sessionOptions && req.session?.isChanged && !req.session.isNew) shadow(req.session, "isChanged", false);
}

/**
 * hono-sessions saves a session only if it differs from that of the last setCache().
 * @param {any} c Hono's context.
 * @param {import("../base/response").Headers} earlier The headers that earlier middleware has set.
 */
function skipHonoSession(c, earlier) {
  const session = c.get("session");
  if (typeof session?.setCache !== "function") return;
  // The library does not say whether a session is new, but it sets a new session's cookie before next().
  const brought = (c.req.header("Cookie") ?? "").split(";").map(nameOf);
  const cookies = [earlier.get("set-cookie")?.[1] ?? []].flat().map(String);
  if (cookies.every((cookie) => brought.includes(nameOf(cookie)))) session.setCache(session.getCache());
}

/**
 * koa-session cannot be told to skip a save. So this lets it save what its store has now, and returns the names of its
 * cookies, which the response must not set.
 * @param {any} ctx Koa's context.
 * @returns {Promise<string[]>}
 */
async function reloadKoaSession(ctx) {
  const options = ctx.sessionOptions;
  if (!options?.key || !ctx.session || ctx.session.isNew) return [];
  const store = options.ContextStore ? new options.ContextStore(ctx) : options.store;
  const { maxAge, rolling } = options;
  if (store) ctx.session = (await store.get(ctx.session.externalKey, maxAge, { ctx, rolling })) || null;
  return [options.key, `${options.key}.sig`];
}

/** @type {(res: import("../base/response").Response, names: string[]) => void} */
function dropCookies(res, names) {
  const cookies = [res.getHeader("set-cookie") ?? []].flat().map(String);
  const rest = cookies.filter((cookie) => !names.includes(nameOf(cookie)));
  if (rest.length < cookies.length) res.setHeader("Set-Cookie", rest);
}

module.exports = { dropCookies, isStale, reloadKoaSession, skipExpressSession, skipHonoSession, skipSave };
