// Idem as middleware. index.d.ts describes what is public.
"use strict";
const cluster = require("node:cluster");
const { getKey, getStats, listKeys, resolveKey } = require("./lib/admin");
const { choose, isPostgres } = require("./lib/binding");
const { expectBodies, keepBody } = require("./lib/body");
const { Engine } = require("./lib/engine");
const { makeGuard, makeRoute } = require("./lib/express");
const { makePlugin } = require("./lib/fastify");
const { makeFetch } = require("./lib/fetch");
const { makeHono } = require("./lib/hono");
const { makeKoa } = require("./lib/koa");
const { Idempotent, makeModule } = require("./lib/nest");
const { once } = require("./lib/once");
const { configureJob, configureRoute, inherit } = require("./lib/options");
const { IdemError, warn } = require("./lib/report");

/** @typedef {import("./lib/options").Options} Options */
/** @typedef {import("./lib/options").Settings} Settings */

/** @type {(error: Error) => never} */
function failToOpen(error) {
  throw new Error(`idem: cannot open the store: ${error.message}`);
}

/** @param {Settings} settings Of something that uses a memory store. */
function checkMemoryStore(settings) {
  const { KUBERNETES_SERVICE_HOST, NODE_ENV } = process.env;
  if (
    settings.refusesLocalStore &&
    (KUBERNETES_SERVICE_HOST || NODE_ENV === "production" || Reflect.get(cluster, "isWorker"))
  ) {
    throw new TypeError(
      "idem: in production, in a cluster or under Kubernetes, each process would have its own memory: store and " +
        'execute each key again. Use LMDB, Redis or PostgreSQL, or set the option localStore to "allow".',
    );
  }
}

/** @type {(name: string, uri: unknown) => void} */
function requireUri(name, uri) {
  if (typeof uri !== "string" || !/^[^\0]+$/.test(uri))
    throw new TypeError(`idem: ${name}() needs the URI of a store, such as "redis://localhost" or "lmdb:keys"`);
}

/** @type {(self: unknown, name: string) => void} */
function requireCall(self, name) {
  if (!(self instanceof Idem))
    throw new TypeError(`idem: ${name} makes the middleware, so call it: app.use(idem.${name}())`);
}

/** @type {unknown} */
let IdemModule;

class Idem {
  static {
    IdemModule = makeModule(this, (idem) => ({ engine: idem.#engine, configure: idem.#configureRoute }));
  }

  keepBody = keepBody;
  #engine;

  /** @param {Engine} engine */
  constructor(engine) {
    if (!(engine instanceof Engine)) throw new TypeError("idem: use await Idem.open(uri, { scope })");
    this.#engine = engine;
    this.fastify = makePlugin(engine, this.#configureRoute);
    expectBodies(engine.settings, engine.binding);
  }

  /**
   * @param {string} uri
   * @param {Options} options
   */
  static async open(uri, options) {
    if (parseInt(process.versions.node) < 18)
      throw new Error(`idem: Node ${process.versions.node} is too old: use Node 20 or later`);
    requireUri("open", uri);
    if (typeof options?.scope !== "function") {
      throw new TypeError(
        "idem: the option scope is required, so that nobody gets another caller's response: for example, scope: (req) => req.user.id",
      );
    }
    const given = inherit({}, options);
    const binding = await Promise.resolve(uri).then(choose).catch(failToOpen);
    const settings = configureRoute(binding, given);
    if (uri.startsWith("memory:")) checkMemoryStore(settings);
    const engine = new Engine(binding, settings);
    await engine.open(uri).catch(failToOpen);
    if (binding.whyWasm) {
      warn(
        settings,
        "wasm",
        `Idem runs as WebAssembly, which is for development and tests, because ${binding.whyWasm}.`,
      );
    }
    if (engine.kind === "memory") {
      warn(
        settings,
        "memory-store",
        "A memory: store belongs to one process. Another process or worker thread, or a restart, executes a retry again. " +
          "In production, use LMDB, Redis or PostgreSQL.",
      );
    }
    return new Idem(engine);
  }

  /**
   * @param {string} uri
   * @param {import(".").InitOptions} [options]
   */
  static async init(uri, { role = "", print = false, upgrade = false, ...others } = {}) {
    requireUri("init", uri);
    if (Object.keys(others).length > 0) throw new TypeError("idem: the options of init() are role, print and upgrade");
    if (isPostgres(uri)) {
      const binding = await Promise.resolve(uri).then(choose).catch(failToOpen);
      return binding.init?.(uri, String(role), Boolean(print), Boolean(upgrade)).catch((text) => {
        throw new IdemError("init-failed", text.trimEnd());
      });
    }
    if (role || print || upgrade) throw new TypeError("idem: role, print and upgrade are for a postgres:// store");
    const idem = await Idem.open(uri, { scope: () => undefined, silence: ["memory-store"] });
    const { store } = await idem.stats().finally(() => idem.close());
    if (!store.up) throw new IdemError("init-failed", "the store does not answer");
    return "the store answers, and needs no schema\n";
  }

  /** @type {(options?: Options, outer?: Settings) => Settings} */
  #configureRoute = (options, outer = this.#engine.settings) => {
    const settings = configureRoute(this.#engine.binding, inherit(outer.options, options));
    if (settings.options.transaction) this.#engine.requireTransactions();
    if (this.#engine.kind === "memory") checkMemoryStore(settings);
    expectBodies(settings, this.#engine.binding);
    return settings;
  };

  /** @param {Options} [options] */
  guard(options) {
    requireCall(this, "guard");
    return makeGuard(this.#engine, this.#configureRoute(options));
  }

  /**
   * @param {Parameters<typeof makeRoute>[2]} handler
   * @param {Options} [options]
   */
  route(handler, options) {
    return makeRoute(this.#engine, this.#configureRoute(options), handler);
  }

  /**
   * @param {Function} handler
   * @param {Options} [options]
   */
  fetch(handler, options) {
    return makeFetch(this.#engine, this.#configureRoute(options), handler);
  }

  /** @param {Options} [options] */
  hono(options) {
    requireCall(this, "hono");
    return makeHono(this.#engine, this.#configureRoute(options));
  }

  /** @param {Options} [options] */
  koa(options) {
    requireCall(this, "koa");
    return makeKoa(this.#engine, this.#configureRoute(options));
  }

  /**
   * @param {Parameters<typeof once>[1]} job
   * @param {Parameters<typeof once>[2]} work
   */
  once(job, work) {
    return once(this.#engine, job, work);
  }

  /** @param {import(".").Filter} [filter] */
  list(filter) {
    return listKeys(this.#engine, filter);
  }

  /** @param {unknown} name */
  get(name) {
    return getKey(this.#engine, name);
  }

  /** @type {(key: import(".").Key, answer: unknown, options?: object) => Promise<void>} */
  resolve(key, answer, options) {
    return resolveKey(this.#engine, key, answer, options);
  }

  stats() {
    return getStats(this.#engine);
  }

  /** @param {Pick<Options, "timeout">} [options] */
  close(options) {
    const engine = this.#engine;
    if (options?.timeout === undefined) return engine.close(engine.settings.lease);
    return engine.closeWithin(configureJob(engine.binding, { timeout: options.timeout }).timeout);
  }
}

module.exports = { Idem, IdemError, IdemModule, Idempotent };
