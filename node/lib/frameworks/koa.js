// The middleware for Koa.
"use strict";
const { noteError, noteReturn } = require("../http/errors");
const { noteId } = require("../http/ids");
const { reloadKoaSession } = require("../http/stale");
const { admit } = require("./admit");
const { findFramework, refuseCall } = require("./wiring");

/** @type {(engine: import("../engine/engine").Engine, settings: import("../options/options").Settings) => (...args: any[]) => Promise<void>} */
function makeKoa(engine, settings) {
  return async function idemGuard(...args) {
    if (findFramework(args) !== "koa") return refuseCall(settings, "idem.koa()", args);
    const [ctx, next] = args;
    noteId(ctx.req);
    if (!settings.methods.includes(ctx.method)) return next();
    const login = {
      ...ctx.state,
      get session() {
        return ctx.session;
      },
    }; // "session" is a getter, because reading ctx.session can create a session.
    const { runs, status, value, staleCookies } = await admit(engine, settings, ctx.req, ctx.res, {
      args: [ctx],
      login,
      target: ctx.originalUrl,
    });
    if (staleCookies) staleCookies.push(...(await reloadKoaSession(ctx)));
    if (!runs) return void Object.assign(ctx, status ? { respond: true, body: value, status } : { respond: false });
    // After an HTTP/2 cancel, Koa would drop the response before it is recorded.
    if (ctx.req.httpVersionMajor === 2)
      Object.defineProperty(ctx.response, "writable", { configurable: true, get: () => !ctx.res.writableEnded });
    try {
      await next();
      noteReturn(ctx.req, ctx.status);
    } catch (error) {
      noteError(ctx.req, error);
      throw error;
    }
  };
}

module.exports = { makeKoa };
