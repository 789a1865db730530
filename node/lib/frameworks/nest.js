// The module and the decorator for NestJS. An interceptor claims the key, so Nest's guards have run by then.
//
// Nest's own decorators only write metadata, so this file does the same.
"use strict";
const { advise } = require("../base/advice");
const { IdemError, makeStandIn, warn } = require("../base/report");
const { makeAppRequire } = require("../compat/versions");
const { Engine } = require("../engine/engine");
const { noteArrival } = require("../http/body");
const { noteError, noteReturn } = require("../http/errors");
const { noteId } = require("../http/ids");
const { getState } = require("../http/state");
const { addLayer, readTimeout, toLayer } = require("../options/options");
const { admit } = require("./admit");
const { getReplyHeaders } = require("./fastify");

/** @typedef {import("../options/options").Options} Options */
/** @typedef {import("../options/options").Settings} Settings */

/** @type {any} Nest loads reflect-metadata, which adds functions to it. */
const metadata = Reflect;
const INTERCEPTORS = "__interceptors__";
const OPTIONS = "idem:options";
const GUARDS = "the store of IdemModule.forRoot()";

/**
 * @type {{ type: Function, name?: string | symbol }[]} The uses of the decorator that must still be checked when an
 *   application starts.
 */
const unchecked = [];
/** @type {(new (message: string, status: number) => Error) | undefined} */
let HttpException;

function findHttpException() {
  for (const load of [makeAppRequire(), require]) {
    try {
      return load("@nestjs/common").HttpException;
    } catch {
      // In a bundle, @nestjs/common cannot be loaded. Clients still get the right answers, but Nest logs Idem's errors.
    }
  }
  return undefined;
}

/**
 * Converts the error to an HttpException, because Nest and its usual filters treat any other class as a crash.
 * @param {IdemError} error
 */
function toHttpError(error) {
  return HttpException ? makeStandIn(new HttpException(error.message, error.status), error) : error;
}

/** @type {(type: Function, name: string | symbol) => boolean} */
function isRoute({ prototype }, name) {
  const method = Object.getOwnPropertyDescriptor(prototype, name)?.value;
  return typeof method === "function" && metadata.hasMetadata("path", method);
}

/**
 * Returns true if the class has routes. Also accepts a class without methods, which may be a controller's base class.
 * @param {Function} type
 */
function mayBeController(type) {
  // The names include "constructor", so isRoute() also finds the path of a controller class.
  const names = Object.getOwnPropertyNames(type.prototype);
  const isBase = names.length === 1 && !metadata.hasOwnMetadata("__injectable__", type);
  return isBase || names.some((name) => isRoute(type, name));
}

/**
 * Warns of each Idempotent() decorator that is not on a route or a controller, because Nest calls interceptors only for
 * routes.
 * @param {Settings} settings
 */
function warnOfMisplaced(settings) {
  for (const { type, name } of unchecked.splice(0)) {
    if (name ? isRoute(type, name) : mayBeController(type)) continue;
    const message =
      `@Idempotent() does not guard ${name ? `${type.name}.${String(name)}()` : type.name}, because it is only for ` +
      "the routes of HTTP controllers. Inject Idem, and call idem.once({ scope, key }, work).";
    warn(settings, "wrong-form", message);
  }
}

/** @param {any} context Tells whether the handler has @Res() or @Next(), so that Nest sends nothing. */
function answersItself(context) {
  const place = [context.getClass(), context.getHandler().name];
  const parameters = Object.keys(metadata.getMetadata("__routeArguments__", ...place) ?? {});
  return parameters.some((name) => /^[12]:/.test(name)) && !metadata.getMetadata("__responsePassthrough__", ...place);
}

/** @type {(source: any, req: object, res: any) => unknown} Returns an Observable like the source, which notes how it ends. */
function watchResult(source, req, res) {
  return new source.constructor((/** @type {any} */ subscriber) =>
    source.subscribe({
      next(/** @type {unknown} */ value) {
        noteReturn(req, res.statusCode);
        subscriber.next(value);
      },
      complete: () => subscriber.complete(),
      error(/** @type {unknown} */ error) {
        noteError(req, error);
        getState(req).failure = { error };
        subscriber.error(error);
      },
    }),
  );
}

/** @type {(engine: import("../engine/engine").Engine, settings: Settings, context: any, next: any) => Promise<unknown>} */
async function intercept(engine, settings, context, next) {
  const [request, response] = context.getArgs();
  const isFastify = typeof response.hijack === "function";
  const [req, res] = isFastify ? [request.raw, response.raw] : [request, response];
  const getHeaders = isFastify ? () => getReplyHeaders(response) : undefined;
  const state = getState(req);
  if (state.failure) {
    const message =
      "An outer interceptor has retried a request, which Idem does not execute twice. " +
      "To retry within one execution, put @UseInterceptors() above @Idempotent() on the handler.";
    warn(settings, "wrong-form", message);
    throw state.failure.error;
  }
  const admission = admit(engine, settings, req, res, { args: [request], getHeaders });
  const { runs, status, code, value } = await admission.catch((error) => {
    throw error instanceof IdemError && error.status !== 500 ? toHttpError(error) : error;
  });
  if (runs) return watchResult(next.handle(), req, res);
  if (!status || status >= 400) {
    const error = status
      ? new IdemError(code || "replayed", `Idem answers the request with ${code || "a recorded error"}`, status)
      : new IdemError("withdrawn", "the request has ended before its handler was called", 400);
    state.failure = { error: toHttpError(error) };
    throw state.failure.error;
  }
  res.statusCode = status;
  if (answersItself(context)) response.send();
  return [value]; // RxJS accepts an array in place of an Observable.
}

/**
 * "own" holds the options of a decorated handler. It is undefined if the decorator is on the controller.
 * @type {(controller: Function, own: Options | undefined) => Function}
 */
function makeInterceptor(controller, own) {
  class IdemInterceptor {
    #guard;

    /** @param {Guards} [guards] In a controller's unit test, this is missing or is a mock. */
    constructor(guards) {
      if (!(guards?.engine instanceof Engine)) return;
      const { engine, configure } = guards;
      const outer = addLayer(engine.settings, toLayer(metadata.getMetadata(OPTIONS, controller) || undefined));
      this.#guard = { engine, settings: configure(own, outer) };
    }

    #requireGuard() {
      if (this.#guard) return this.#guard;
      throw new TypeError(`idem: @Idempotent() in ${controller.name} needs ${GUARDS}: import that module`);
    }

    /** Nest calls this when an application starts, but not when a test only compiles a module. */
    onModuleInit() {
      this.#requireGuard();
    }

    /** @type {(context: any, next: any) => unknown} */
    intercept(context, next) {
      if (context.getType() !== "http")
        throw new IdemError("wrong-form", "@Idempotent() guards only HTTP controllers. Use idem.once() here.");
      if (!own && metadata.hasMetadata(OPTIONS, context.getHandler())) return next.handle();
      const { method } = context.getArgs()[0];
      const { engine, settings } = this.#requireGuard();
      if (settings.methods.includes(method)) return intercept(engine, settings, context, next);
      noteId(context.getArgs()[0]);
      if (own) {
        const name = `${controller.name}.${context.getHandler().name}()`;
        warn(settings, "not-guarded", `${name} is not guarded: add ${method} to the option methods.`);
      }
      return next.handle();
    }
  }
  metadata.defineMetadata("self:paramtypes", [{ index: 0, param: GUARDS }], IdemInterceptor);
  metadata.defineMetadata("optional:paramtypes", [0], IdemInterceptor);
  return IdemInterceptor;
}

/** @param {Options | false} options */
function Idempotent(options = {}) {
  if (arguments.length > 1 || typeof options === "function")
    throw new TypeError("idem: call the decorator: @Idempotent()");
  if (!metadata.defineMetadata) throw new TypeError('idem: @Idempotent() is for NestJS: import "@nestjs/common" first');
  return (/** @type {any} */ target, /** @type {string | undefined} */ name, /** @type {any} */ descriptor) => {
    const owner = descriptor?.value ?? target;
    metadata.defineMetadata(OPTIONS, options, owner);
    if (options) unchecked.push({ type: typeof target === "function" ? target : target.constructor, name });
    // A subclass's decorator replaces the inherited one.
    const others = (metadata.getMetadata(INTERCEPTORS, owner) ?? []).filter(
      (/** @type {any} */ each) => each.name !== "IdemInterceptor",
    );
    const own =
      options && (descriptor ? makeInterceptor(target.constructor, options) : makeInterceptor(target, undefined));
    metadata.defineMetadata(INTERCEPTORS, own ? [...others, own] : others, owner);
  };
}

/**
 * @typedef {object} Guards
 * @property {import("../engine/engine").Engine} engine
 * @property {(options?: Options, outer?: import("../options/options").Outer) => Settings} configure
 */

/**
 * @param {Function} Idem
 * @param {(options: any) => unknown} createIdem
 * @param {(idem: any) => Guards} getGuards
 */
function makeModule(Idem, createIdem, getGuards) {
  return class IdemModule {
    /** @param {import("../..").ModuleOptions} options */
    static forRoot(options) {
      return this.forRootAsync({ useFactory: () => options });
    }

    /** @param {{ imports?: unknown[], inject?: unknown[], useFactory: Function }} source */
    static forRootAsync({ imports, inject, useFactory }) {
      /** @type {Options["timeout"]} */
      let timeout;
      const open = async (/** @type {unknown[]} */ ...injected) => {
        const { closeTimeout, ...options } = (await useFactory(...injected)) ?? {};
        timeout = closeTimeout;
        if ("store" in options) return createIdem(options);
        throw new TypeError("idem: IdemModule needs the options { store, scope }, with the URI of a store");
      };
      const wrap = (/** @type {any} */ idem) => {
        const { engine, configure } = getGuards(idem);
        readTimeout(engine.settings, timeout); // Check closeTimeout now, so that an invalid value fails at startup.
        return {
          engine,
          configure,
          async onModuleInit() {
            HttpException ??= findHttpException();
            advise(engine.settings, "look for misplaced decorators", () => warnOfMisplaced(engine.settings));
            await engine.connect().opened;
            await idem.ready().catch((/** @type {Error} */ error) => warn(engine.settings, "store", error.message));
          },
          onApplicationShutdown: () => idem.close({ timeout }),
        };
      };
      const providers = [
        { provide: Idem, inject, useFactory: open },
        { provide: GUARDS, inject: [Idem], useFactory: wrap },
      ];
      return { module: IdemModule, global: true, imports: imports ?? [], providers, exports: [Idem, GUARDS] };
    }

    /**
     * Notes each request's arrival in a Fastify hook, because Node's diagnostics channel reports neither HTTP/2
     * requests nor those from Fastify's inject().
     * @param {any} consumer
     */
    configure(consumer) {
      const announce = async (/** @type {any} */ { raw }) => noteArrival({ request: raw });
      consumer.getHttpAdapter().getInstance().addHook?.("onRequest", announce);
    }
  };
}

module.exports = { Idempotent, makeModule };
