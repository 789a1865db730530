// The option retryUnsent: proves that none of a job's HTTP requests has reached a server.
//
// A connection error from the job does not prove that. The first request may have been answered, and the error may come
// from a redirect, an HTTP client's own retry or a later call. So this file watches the requests. It counts those of
// the whole process, because a pool or a queue can send one job's request in another job's async context.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const { subscribe, unsubscribe } = require("node:diagnostics_channel");
const { setTimeout: sleep } = require("node:timers/promises");

// fetch() uses undici, and other clients use node:http. Both "created" and "start" are needed: "start" fires only once
// the whole body is written, but also for a request that was created before the job.
const CHANNELS = [
  "undici:request:create",
  "http.client.request.created",
  "http.client.request.start",
  "http.client.request.error",
  "http.client.response.finish",
];
const CAUSES_MAX = 8;
// A job that has failed to connect releases its key only if all requests that the process made during the job have also
// failed to connect. Wait up to about a second for the requests that are still pending.
const PAUSE_MS = 5;
const PAUSES_MAX = 200;

/**
 * Tracks the requests that the process has made while one job ran. Requests are numbered, and the range includes
 * "first" but not "end".
 * @typedef {{ first: number, end: number, unrefused: number, codes: Set<unknown> }} Watch
 */

/** @type {AsyncLocalStorage<Watch>} */
const current = new AsyncLocalStorage();
/** @type {Set<Watch>} */
const watches = new Set();
/** @type {WeakMap<object, { number: number, owner: Watch | undefined, isRefused: boolean }>} */
const requests = new WeakMap();
let count = 0;

/**
 * Finds the job by its request, not by the async context. undici shares connections, so this function can run in
 * another job's context.
 * @type {(message: any) => void}
 */
function noteError({ request, error }) {
  const known = requests.get(request);
  if (!known || known.isRefused || !isFromConnecting(error)) return;
  known.isRefused = true;
  known.owner?.codes.add(error.code);
  for (const watch of watches) if (watch.first <= known.number && known.number < watch.end) watch.unrefused--;
}

/** @type {(message: any) => void} */
function noteRequest(message) {
  if (!requests.has(message.request)) {
    requests.set(message.request, { number: count++, owner: current.getStore(), isRefused: false });
    for (const watch of watches) if (watch.end === Infinity) watch.unrefused++;
  }
  noteError(message);
}

/** @param {(name: string, listener: (message: unknown) => void) => unknown} change */
function changeSubscriptions(change) {
  for (const name of CHANNELS) change(name, noteRequest);
  change("undici:request:error", noteError);
}

/** @type {(error: any) => boolean} Node tries each address of a name, and then gathers their errors. */
function isFromConnecting(error) {
  if (Array.isArray(error?.errors)) return error.errors.length > 0 && error.errors.every(isFromConnecting);
  return ["connect", "getaddrinfo"].includes(error?.syscall) || error?.code === "UND_ERR_CONNECT_TIMEOUT";
}

/** @type {(thrown: any, watch: Watch) => boolean} */
function comesFromRefusal(thrown, { codes }) {
  // HTTP libraries copy the connection error's code, or keep that error in "cause" or "detail". The library "got" can
  // instead report that its write to the socket has failed.
  for (let depth = 0; codes.size > 0 && thrown && depth < CAUSES_MAX; depth++, thrown = thrown.cause ?? thrown.detail)
    if (codes.has(thrown.code) || thrown.code === "ERR_SOCKET_CLOSED_BEFORE_CONNECTION") return true;
  return false;
}

/** @type {(watch: Watch) => Promise<boolean>} */
async function areAllRefused(watch) {
  watch.end = count;
  for (let pauses = 0; watch.unrefused > 0 && pauses < PAUSES_MAX; pauses++) await sleep(PAUSE_MS);
  return watch.unrefused === 0;
}

/** @type {(work: import("./once").Work) => import("./once").Work} */
function releaseIfUnsent(work) {
  return async (run) => {
    const watch = { first: count, end: Infinity, unrefused: 0, codes: new Set() };
    if (watches.size === 0) changeSubscriptions(subscribe);
    watches.add(watch);
    try {
      return await current.run(watch, work, run);
    } catch (error) {
      if (comesFromRefusal(error, watch) && (await areAllRefused(watch))) run.notExecuted();
      throw error;
    } finally {
      watches.delete(watch);
      if (watches.size === 0) {
        changeSubscriptions(unsubscribe);
        current.disable();
      }
    }
  };
}

module.exports = { releaseIfUnsent };
