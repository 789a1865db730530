// Finds the parts of a response that Next.js keeps outside of the handler's Response.
"use strict";
const { warn } = require("./report");

const CHANGED = Symbol.for("next.mutated.cookies");
/** @type {import("node:async_hooks").AsyncLocalStorage<any> | undefined} */
let storage;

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

/** Next.js has no public way to list the cookies that were set. Its bundles share them through this module. */
function findCookies() {
  if (!storage) {
    const path = Object.keys(require.cache).find((name) => name.endsWith("work-unit-async-storage.external.js"));
    storage = path && require.cache[path]?.exports.workUnitAsyncStorage;
  }
  return storage?.getStore()?.mutableCookies;
}

/**
 * Returns a function that lists what has been set through cookies() since this call, as values of Set-Cookie.
 * @type {(settings: import("./options").Settings, request: Request) => () => string[]}
 */
function watchCookies(settings, request) {
  if (!isFromNext(request)) return () => [];
  const cookies = findCookies();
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

module.exports = { isFromNext, readDigest, watchCookies };
