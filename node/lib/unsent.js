// The option retryUnsent: proves that none of a job's HTTP requests has reached a server.
//
// The thrown error cannot prove that. It is the same if the job's first request was answered, and only a redirect, a
// client's own retry or a later call was refused. So this file watches every request that the job makes.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const { subscribe, unsubscribe } = require("node:diagnostics_channel");

// fetch() uses undici, and other clients use node:http. Node 20 lacks "created", and "start" needs a whole body.
const CHANNELS = [
  "undici:request:create",
  "http.client.request.created",
  "http.client.request.start",
  "http.client.request.error",
  "http.client.response.finish",
];
const CAUSES_MAX = 8;

/** @type {AsyncLocalStorage<Set<object>>} The requests of the current job. */
const jobs = new AsyncLocalStorage();
/** @type {WeakMap<object, any>} By their requests. */
const errors = new WeakMap();
let running = 0;

/** @type {(message: any) => void} undici shares its connections, so this can run in another job's context. */
function noteError({ request, error }) {
  if (error) errors.set(request, error);
}

/** @type {(message: any) => void} */
function noteRequest(message) {
  jobs.getStore()?.add(message.request);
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

/** @type {(thrown: any, requests: Set<object>) => boolean} */
function isUnsent(thrown, requests) {
  const failures = Array.from(requests, (request) => errors.get(request));
  if (failures.length === 0 || !failures.every(isFromConnecting)) return false;
  // The job must also have failed for that reason. Clients copy the error's code, or keep it as a cause or a detail.
  // got can report its failed write instead.
  const codes = [...failures.map(({ code }) => code), "ERR_SOCKET_CLOSED_BEFORE_CONNECTION"];
  for (let depth = 0; thrown && depth < CAUSES_MAX; depth++, thrown = thrown.cause ?? thrown.detail)
    if (codes.includes(thrown.code)) return true;
  return false;
}

/** @type {(work: import("./once").Work) => import("./once").Work} */
function releaseIfUnsent(work) {
  return async (run) => {
    const requests = new Set();
    if (running++ === 0) changeSubscriptions(subscribe);
    try {
      return await jobs.run(requests, work, run);
    } catch (error) {
      if (isUnsent(error, requests)) run.notExecuted();
      throw error;
    } finally {
      if (--running === 0) {
        changeSubscriptions(unsubscribe);
        jobs.disable();
      }
    }
  };
}

module.exports = { releaseIfUnsent };
