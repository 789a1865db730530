// The module and the decorator for NestJS. An interceptor claims the key, so Nest's guards have run by then.
//
// Nest's own decorators only write metadata, so this file does the same and needs none of its packages.
"use strict";
const { admit } = require("./admit");
const { noteArrival } = require("./body");
const { noteError, noteReturn } = require("./errors");
const { getReplyHeaders } = require("./fastify");
const { IdemError, warn } = require("./report");

/** @typedef {import("./options").Options} Options */
/** @typedef {import("./options").Settings} Settings */

/** @type {any} Nest loads reflect-metadata, which adds functions to it. */
const metadata = Reflect;
const INTERCEPTORS = "__interceptors__";
const OPTIONS = "idem:options";
// Nest shows this name if the module is missing.
const GUARDS = "the store of IdemModule.forRoot()";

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
        subscriber.error(error);
      },
    }),
  );
}

/** @type {(engine: import("./engine").Engine, settings: Settings, context: any, next: any) => Promise<unknown>} */
async function intercept(engine, settings, context, next) {
  const [request, response] = context.getArgs();
  const isFastify = typeof response.hijack === "function";
  const [req, res] = isFastify ? [request.raw, response.raw] : [request, response];
  const getHeaders = isFastify ? () => getReplyHeaders(response) : undefined;
  const { runs, status, code, value } = await admit(engine, settings, req, res, { args: [request], getHeaders });
  if (runs) return watchResult(next.handle(), req, res);
  if (!status) throw new IdemError("withdrawn", "the request has ended before its handler was called", 400);
  if (status >= 400) throw new IdemError(code || "replayed", `the request gets ${code || "a recorded error"}`, status);
  res.statusCode = status;
  if (answersItself(context)) response.send();
  return [value]; // RxJS takes an array for an Observable.
}

/** @type {(controller: Function, own: Options | undefined) => Function} A handler has its own options, and a controller none. */
function makeInterceptor(controller, own) {
  class IdemInterceptor {
    /** @param {Guards} guards */
    constructor({ engine, configure }) {
      this.engine = engine;
      this.settings = configure(own, configure(metadata.getMetadata(OPTIONS, controller) || undefined));
    }

    /** @type {(context: any, next: any) => unknown} */
    intercept(context, next) {
      if (context.getType() !== "http")
        throw new IdemError("wrong-form", "@Idempotent() guards only HTTP controllers. Use idem.once() here.");
      if (!own && metadata.hasMetadata(OPTIONS, context.getHandler())) return next.handle();
      const { method } = context.getArgs()[0];
      if (this.settings.methods.includes(method)) return intercept(this.engine, this.settings, context, next);
      if (own) {
        const name = `${controller.name}.${context.getHandler().name}()`;
        warn(this.settings, "not-guarded", `${name} is not guarded: add ${method} to the option methods.`);
      }
      return next.handle();
    }
  }
  metadata.defineMetadata("self:paramtypes", [{ index: 0, param: GUARDS }], IdemInterceptor);
  return IdemInterceptor;
}

/** @param {Options | false} options */
function Idempotent(options = {}) {
  if (arguments.length > 1 || typeof options === "function")
    throw new TypeError("idem: call the decorator: @Idempotent()");
  if (!metadata.defineMetadata) throw new TypeError('idem: @Idempotent() is for NestJS: import "@nestjs/common" first');
  return (/** @type {any} */ target, /** @type {unknown} */ _name, /** @type {any} */ descriptor) => {
    const owner = descriptor?.value ?? target;
    metadata.defineMetadata(OPTIONS, options, owner);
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
 * @property {import("./engine").Engine} engine
 * @property {(options?: Options, outer?: Settings) => Settings} configure
 */

/**
 * @param {{ open(uri: string, options: Options): Promise<unknown> }} Idem
 * @param {(idem: any) => Guards} getGuards
 */
function makeModule(Idem, getGuards) {
  return class IdemModule {
    /** @param {Options & { uri: string }} options */
    static forRoot(options) {
      return this.forRootAsync({ useFactory: () => options });
    }

    /** @param {{ imports?: unknown[], inject?: unknown[], useFactory: Function }} source */
    static forRootAsync({ imports, inject, useFactory }) {
      /** @type {unknown} */
      let timeout;
      const open = async (/** @type {unknown[]} */ ...injected) => {
        const { uri, closeTimeout, ...options } = (await useFactory(...injected)) ?? {};
        if (!uri) throw new TypeError("idem: IdemModule needs { uri, scope }, with the URI of a store");
        timeout = closeTimeout;
        return Idem.open(uri, options);
      };
      const wrap = (/** @type {any} */ idem) => {
        getGuards(idem).configure(/** @type {Options} */ ({ timeout })); // so that a wrong one stops the start
        return { ...getGuards(idem), onApplicationShutdown: () => idem.close({ timeout }) };
      };
      const providers = [
        { provide: Idem, inject, useFactory: open },
        { provide: GUARDS, inject: [Idem], useFactory: wrap },
      ];
      return { module: IdemModule, global: true, imports: imports ?? [], providers, exports: [Idem, GUARDS] };
    }

    /** @param {any} consumer Node announces neither HTTP/2 requests nor those of Fastify's inject(). */
    configure(consumer) {
      const announce = async (/** @type {any} */ { raw }) => noteArrival({ request: raw });
      consumer.getHttpAdapter().getInstance().addHook?.("onRequest", announce);
    }
  };
}

module.exports = { Idempotent, makeModule };
