// The middleware for Hono.
"use strict";
const { finished } = require("node:stream");
const { formatReply, isWebResponse } = require("../base/response");
const { checkVersion } = require("../compat/versions");
const { isForeign } = require("../http/errors");
const { noteId, shareId } = require("../http/ids");
const { Outer } = require("../http/outer");
const { toHeaderMap } = require("../http/relay");
const { skipHonoSession } = require("../http/stale");
const { getState } = require("../http/state");
const { guardFetch } = require("./fetch");
const { findFramework, refuseCall } = require("./wiring");

/**
 * After a handler has timed out, writes Idem's error directly to Node's socket. Returning the error as a Response would
 * make Hono discard the response that the handler produces later. Returns false if the socket cannot be written to, and
 * the client then keeps waiting.
 * @type {(c: any, reply: import("../base/wire").Reply, earlier: import("../base/response").Headers) => boolean}
 */
function dismiss({ env }, reply, earlier) {
  const socket = env?.incoming?.httpVersionMajor === 1 && !env.outgoing.headersSent && env.outgoing.socket;
  return Boolean(socket?.writable && socket.end(formatReply(reply, earlier)));
}

/**
 * Returns Node's response if it answers this context's request. Only Hono's server for Node has one. A sub-request can
 * share the bindings of its caller, whose response is another one.
 * @type {(c: any) => import("../base/response").Response | undefined}
 */
function findOutgoing({ env, req }) {
  if (env?.incoming?.method !== req.method) return undefined;
  const own = new URL(req.url);
  const sent = URL.parse(env.incoming.url.startsWith("/") ? own.origin + env.incoming.url : env.incoming.url);
  return sent?.pathname === own.pathname && sent.search === own.search ? env.outgoing : undefined;
}

/** @type {(c: { error?: Error }) => boolean} */
function hasForeignError({ error }) {
  // If the handler throws something other than an Error, Hono 5 makes it the cause of an Error without a message.
  const thrown = error?.constructor === Error && !error.message ? (error.cause ?? error) : error;
  return isWebResponse(thrown) ? thrown.url !== "" : isForeign(error) || isForeign(thrown);
}

/** @type {(engine: import("../engine/engine").Engine, settings: import("../options/options").Settings) => (...args: any[]) => Promise<void>} */
function makeHono(engine, settings) {
  checkVersion(settings, "hono");
  return async function idemGuard(...args) {
    if (findFramework(args) !== "hono") return refuseCall(settings, "idem.hono()", args);
    const [c, next] = args;
    noteId(c.req.raw);
    shareId(c.req.raw, c); // Later middleware can replace the Request.
    if (!settings.methods.includes(c.req.method)) return next();
    const earlier = toHeaderMap(c.newResponse(null).headers);
    const outgoing = findOutgoing(c);
    /** @type {import("../http/upload").Upload | undefined} */
    let upload;
    /** @param {import("../http/upload").Upload} taken */
    const takeUpload = (taken) => {
      upload = taken;
      c.req.raw = taken.request;
    };
    // A handler that streams its response goes on after its client has left.
    const discardUpload = () => getState(c).exchange?.stage === "executing" || upload?.discard();
    /** @type {unknown} */
    let handlerError;
    const response = await guardFetch(engine, settings, c.req.raw, {
      args: [c],
      login: { auth: c.var.jwtPayload, ...c.var },
      earlier,
      outgoing,
      findBody: () => c.req.bodyCache.arrayBuffer ?? c.req.bodyCache.blob ?? c.req.bodyCache.text,
      // Bun and Deno know a client's address only by its original Request.
      takeUpload: outgoing && takeUpload,
      outer: outgoing && new Outer(outgoing, settings, earlier, () => c.error !== handlerError),
      skipSession: () => skipHonoSession(c, earlier),
      dismiss: (reply) => dismiss(c, reply, earlier),
      async run(request) {
        c.req.raw = request;
        await next();
        handlerError = c.error;
        return {
          response: c.finalized ? c.res : undefined,
          isForeign: hasForeignError(c),
          isSent: c.env?.outgoing?.headersSent,
        };
      },
    }).finally(() => upload && outgoing && finished(outgoing, discardUpload));
    // If the handler has produced no response, let Hono report that error.
    if (!response || c.env?.outgoing?.headersSent) return;
    c.res = undefined; // Otherwise Hono would add the headers of the replaced response.
    c.res = response;
  };
}

module.exports = { makeHono };
