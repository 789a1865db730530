// Handles the features of Next.js that bypass the handler's Request and Response: redirect(), cookies() and after().
"use strict";
const { AsyncResource } = require("node:async_hooks");
const { warn } = require("../base/report");
const { checkVersion } = require("./versions");

const NAVIGATION = /^NEXT_(?:REDIRECT;\w+;(.*)|HTTP_ERROR_FALLBACK);(\d{3});?$/;
const HAS_PATCHED_FETCH = Symbol.for("next-patch");
const HOLD = Symbol("idem.hold");
const CHANGED = Symbol.for("next.mutated.cookies");
/** @type {Map<string, import("node:async_hooks").AsyncLocalStorage<any> | undefined>} */
const storages = new Map();

/** @param {Request} request */
const isFromNext = (request) => "nextUrl" in request;
const isInNext = () => HAS_PATCHED_FETCH in globalThis;

/** @type {(error: any) => boolean} Recognizes the errors of redirect(), notFound(), unauthorized() and forbidden(). */
const isNavigation = (error) => typeof error?.digest === "string" && NAVIGATION.test(error.digest);

/**
 * Returns the response that Next.js sends for an error of redirect(), notFound() and similar functions.
 * @param {any} error
 */
function readDigest(error) {
  const [, location, status] = NAVIGATION.exec(error?.digest) ?? [];
  return status ? new Response(null, { status: Number(status), headers: location ? { location } : {} }) : undefined;
}

/**
 * Returns Next.js's state for the current request, from the AsyncLocalStorage that the given module exports. Next.js's
 * bundles share their state through such modules.
 * @type {(file: string, name: string) => any}
 */
function findState(file, name) {
  if (!storages.has(name)) {
    const path = Object.keys(require.cache).find((each) => each.endsWith(file));
    if (path) storages.set(name, require.cache[path]?.exports[name]);
  }
  return storages.get(name)?.getStore();
}

/**
 * Delays a request's calls of Next.js's after() until the guarded work has ended. If the client has left, calling
 * after() at once would make cookies() read-only. Next.js 15 would also never run the task passed to after().
 */
class Hold {
  #running = 0;
  /** @type {(() => void)[]} */
  #calls = [];
  #context;

  /**
   * @param {any} context The request's AfterContext.
   * @param {boolean} hasLeft
   */
  constructor(context, hasLeft) {
    const after = context.after.bind(context);
    // In some of Next.js's servers, onClose() throws if the request is already closed.
    const closed = Promise.allSettled([hasLeft || new Promise((resolve) => context.onClose(resolve))]);
    this.#context = Object.assign(context, {
      onClose: (/** @type {() => void} */ listener) => void closed.then(listener),
      after: (/** @type {unknown} */ task, /** @type {unknown[]} */ ...more) => {
        if (this.#running === 0 || !(typeof task === "function" || task instanceof Promise))
          return after(task, ...more);
        if (task instanceof Promise) task.catch(() => {}); // Next.js reports the rejection later.
        this.#calls.push(AsyncResource.bind(() => after(task, ...more)));
      },
    });
  }

  /**
   * Delays after() until the work ends. A server that shuts down waits for the work, even if the client has left.
   * @param {Promise<unknown>} work
   */
  add(work) {
    const release = () => {
      if (--this.#running === 0) for (const call of this.#calls.splice(0)) call();
    };
    this.#running++;
    try {
      this.#context.waitUntil(work.then(release, release));
    } catch {
      // waitUntil() throws if the server has stopped waiting for background work. Ignore the error, because the work
      // has begun, and its caller needs the result.
    }
  }
}

/** @type {(settings: import("../options/options").Settings, work: Promise<unknown>, hasLeft?: boolean) => void} */
function holdRequest(settings, work, hasLeft = false) {
  checkVersion(settings, "next");
  const context = findState("work-async-storage.external.js", "workAsyncStorage")?.afterContext;
  if (context?.waitUntil && context.after && context.onClose) (context[HOLD] ??= new Hold(context, hasLeft)).add(work);
}

/**
 * Starts watching Next.js's cookies(). The returned function lists the cookies set since then, as Set-Cookie values.
 * @type {(settings: import("../options/options").Settings, request: Request) => () => string[]}
 */
function watchCookies(settings, request) {
  if (!isFromNext(request)) return () => [];
  // Next.js has no public way to list the cookies that were set.
  const cookies = findState("work-unit-async-storage.external.js", "workUnitAsyncStorage")?.mutableCookies;
  if (!Array.isArray(cookies?.[CHANGED])) {
    const message =
      "Idem cannot see cookies that are set with Next's cookies() here, so replays lack them. " +
      "Set them on the response instead, and then silence this warning.";
    warn(settings, "cookies-unseen", message);
    return () => [];
  }
  /** @type {() => string[]} */
  const list = () =>
    cookies[CHANGED].map((/** @type {unknown} */ cookie) => String(new cookies.constructor(new Headers()).set(cookie)));
  const earlier = list();
  return () => list().filter((cookie) => !earlier.includes(cookie));
}

module.exports = { holdRequest, isFromNext, isInNext, isNavigation, readDigest, watchCookies };
