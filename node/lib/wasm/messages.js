// The messages to and from the engine, besides the driver's. wasm/engine.h describes them.
"use strict";

const IN = {
  COMPUTE: 32,
  OPEN: 33,
  INIT: 34,
  STOP: 35,
  READY: 40,
  FULL: 41,
  RECEIVED: 42,
  ENDED: 43,
  FOUND: 44,
  LOGIN: 48,
  NO_LOGIN: 49,
  ANSWER: 50,
  NOTICE: 51,
  NOTIFICATION: 52,
  LOST: 53,
};

const OUT = {
  DONE: 32,
  FAILED: 33,
  REPORT: 34,
  CONNECT: 40,
  TRUST: 41,
  SECURE: 42,
  SEND: 43,
  SHUT: 44,
  LOOKUP: 45,
  LOGIN: 48,
  SCRIPT: 49,
  STATEMENT: 50,
  CANCEL: 51,
  LOGOUT: 52,
};

/** @typedef {(out: import("../wire").Writer) => unknown} WriteRest */
/** @typedef {(type: number, number: number, writeRest?: WriteRest) => void} Tell Gives the engine a message in its next step. */

module.exports = { IN, OUT };
