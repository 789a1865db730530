// What Next.js keeps outside of the handler's Request and Response.
"use strict";
const { warn } = require("./report");

const CHANGED = Symbol.for("next.mutated.cookies");
/** @type {Map<string, import("node:async_hooks").AsyncLocalStorage<any> | undefined>} */
const storages = new Map();

/** @param {Request} request */
const isFromNext = (request) => "nextUrl" in request;

/**
 * Returns the response that Next.js makes of an error of redirect(), notFound(), unauthorized() or forbidden().
 * @param {any} error
 */
function readDigest(error) {
  const [, location, status] = /^NEXT_(?:REDIRECT;\w+;(.*)|HTTP_ERROR_FALLBACK);(\d{3});?$/.exec(error?.digest) ?? [];
  return status ? new Response(null, { status: Number(status), headers: location ? { location } : {} }) : undefined;
}

/**
 * Returns what Next.js knows of the current request. Its bundles share that through such modules.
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
 * A server that stops waits only for connected clients, and for the work of after(). That function itself would make
 * cookies() read-only once the client has left.
 * @type {(request: Request, work: Promise<unknown>) => void}
 */
function delayShutdown(request, work) {
  if (isFromNext(request))
    findState("work-async-storage.external.js", "workAsyncStorage")?.afterContext?.waitUntil?.(
      Promise.allSettled([work]),
    );
}

/**
 * Returns a function that lists what has been set through cookies() since this call, as values of Set-Cookie.
 * @type {(settings: import("./options").Settings, request: Request) => () => string[]}
 */
function watchCookies(settings, request) {
  if (!isFromNext(request)) return () => [];
  // Next.js has no public way to list the cookies that were set.
  const cookies = findState("work-unit-async-storage.external.js", "workUnitAsyncStorage")?.mutableCookies;
  if (!Array.isArray(cookies?.[CHANGED])) {
    const message = "Idem cannot see Next's cookies() here, so replays lack those cookies. Set them on the response.";
    warn(settings, "cookies-unseen", message);
    return () => [];
  }
  /** @type {() => string[]} */
  const list = () =>
    cookies[CHANGED].map((/** @type {unknown} */ cookie) => String(new cookies.constructor(new Headers()).set(cookie)));
  const earlier = list();
  return () => list().filter((cookie) => !earlier.includes(cookie));
}

module.exports = { delayShutdown, isFromNext, readDigest, watchCookies };
