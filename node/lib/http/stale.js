// Keeps a duplicate from saving a session that it loaded before the first request had ended. That would undo the first
// request's changes, and so fill an ordered cart again. Each function leaves the sessions of other libraries alone.
"use strict";

/** @typedef {import("../base/wire").Reply} Reply */

/**
 * Returns whether the session of a request that gets this reply instead of its handler may be outdated. A form's second
 * click carries the old cookies even if it has not waited.
 * @type {(settings: import("../options/options").Settings, reply: Reply) => boolean}
 */
const isStale = (settings, reply) => reply.hasWaited || Boolean(settings.contract?.isForForms);

/** @param {any} req Express's request, with express-session or cookie-session. */
function skipExpressSession(req) {
  const shadow = (/** @type {string} */ name, /** @type {unknown} */ value) =>
    Object.defineProperty(req.session, name, { configurable: true, writable: true, value });
  if (req.sessionStore && typeof req.session?.save === "function")
    shadow("save", (/** @type {(() => void) | undefined} */ done) => done?.());
  else if (req.sessionOptions && req.session?.isChanged) shadow("isChanged", false);
}

/** @param {any} c Hono's context. hono-sessions saves a session only if it differs from the last setCache(). */
function skipHonoSession(c) {
  const session = c.get("session");
  if (typeof session?.setCache === "function") session.setCache(session.getCache());
}

/** @param {any} ctx Koa's context. koa-session cannot be told to skip a save, so let it save the current session. */
async function reloadKoaSession(ctx) {
  const options = ctx.sessionOptions;
  const store = options?.ContextStore ? new options.ContextStore(ctx) : options?.store;
  if (!store || !ctx.session?.externalKey) return;
  const current = await store.get(ctx.session.externalKey, options.maxAge, { ctx, rolling: options.rolling });
  if (current) ctx.session = current;
}

/** @param {string} cookie */
const nameOf = (cookie) => cookie.split("=", 1)[0].trim();

/**
 * Removes the cookies with which middleware has just rewritten the request's, or replaced the reply's. They may hold the
 * whole session.
 * @param {import("../base/response").Response} res
 * @param {Reply} reply
 * @param {import("../base/response").Headers} earlier The cookies from before the guard stay.
 */
function dropRewrittenCookies(res, { fields }, earlier) {
  const replayed = fields.filter((_, i) => i % 2 === 1 && /^set-cookie$/i.test(fields[i - 1]));
  const kept = [earlier.get("set-cookie")?.[1] ?? [], replayed].flat();
  const names = [...replayed, ...(res.req?.headers?.cookie?.split(";") ?? [])].map(nameOf);
  const cookies = [res.getHeader("set-cookie") ?? []].flat().map(String);
  const rest = cookies.filter((cookie) => kept.includes(cookie) || !names.includes(nameOf(cookie)));
  if (rest.length < cookies.length) res.setHeader("Set-Cookie", rest);
}

module.exports = { dropRewrittenCookies, isStale, reloadKoaSession, skipExpressSession, skipHonoSession };
