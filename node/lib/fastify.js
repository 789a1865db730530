// The plugin for Fastify. It guards a route in its last preHandler, after the application's login and validation.
"use strict";
const { IncomingMessage } = require("node:http");
const { tap } = require("./body");
const { IdemError } = require("./report");
const { guardRequest } = require("./request");
const { setHeaders } = require("./response");

/** @typedef {import("./options").Settings} Settings */
/** @typedef {(request: any, reply: any, done: (error?: unknown) => void) => void} Hook */

const SEEN = Symbol("idem.seen");

/**
 * @param {import("./engine").Engine} engine
 * @param {Settings} settings
 * @returns {Hook}
 */
function makeHook(engine, settings) {
  return function idemGuard(request, reply, done) {
    guardRequest(engine, settings, request.raw, reply.raw, {
      request,
      getHeaders: () => new Map(Object.entries(reply.getHeaders()).map(([name, value]) => [name, [name, structuredClone(value)]])),
      run(execution) {
        execution?.capture();
        done();
      },
      fail: done,
      takeOver() {
        if (!reply.raw.headersSent) setHeaders(reply.raw, reply.getHeaders());
        reply.hijack();
        done();
      },
    });
  };
}

/**
 * @param {import("./engine").Engine} engine
 * @param {(options?: import("..").Options, outer?: Settings) => Settings} configure
 */
function makePlugin(engine, configure) {
  /** @type {(app: any, options: import("..").Options) => Promise<void>} */
  async function plugin(app, options) {
    if (!app?.addHook) throw new TypeError("idem: register the plugin as await app.register(idem.fastify, options)");
    const settings = configure(options);
    app.addHook("onRoute", (/** @type {any} */ route) => {
      const own = route.config?.idempotency;
      if (own === false) return;
      // Fastify passes a route twice if it has a second path, and an inner registration replaces an outer one.
      const hooks = [route.preHandler ?? []].flat().filter((hook) => !hook[SEEN]);
      route.preHandler = [...hooks, Object.assign(makeHook(engine, configure(own === true ? {} : own, settings)), { [SEEN]: true })];
      route.config = { ...route.config, [SEEN]: true };
    });
    // Unlike onRoute, this hook also reaches the routes that were added earlier.
    app.addHook("onRequest", /** @type {Hook} */ (request, _reply, done) => {
      const { config } = request.routeOptions;
      if (request.is404 || config.idempotency === false || !(config.idempotency?.methods ?? settings.methods).includes(request.method)) return done();
      if (!config[SEEN]) return done(new IdemError("not-guarded", "this route was added before the plugin: await app.register(idem.fastify) first", 500));
      if (!(request.raw instanceof IncomingMessage)) tap(request.raw); // Node announces neither HTTP/2 requests nor injected ones.
      done();
    });
  }
  return Object.assign(plugin, { [Symbol.for("skip-override")]: true, [Symbol.for("fastify.display-name")]: "idem-middleware" });
}

module.exports = { makePlugin };
