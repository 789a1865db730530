// Code that only advises stops no request or job.
"use strict";
const assert = require("node:assert/strict");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { test } = require("node:test");
const express = require("express");
const { createIdem } = require("..");
const { expectWarning } = require("./warnings");

const errors = [];
subscribe("idem:warning", ({ code, error }) => code === "wrong-form" && errors.push(error.message));

function fail() {
  throw new Error("unreadable");
}

function create(t) {
  errors.length = 0;
  const idem = createIdem({ store: "memory:", ttl: "1d", scope: () => "alice" });
  t.after(() => idem.close());
  return idem;
}

test("a request is guarded although its uploads cannot be read", async (t) => {
  expectWarning("Idem could not");
  const app = express().post("/", create(t).guard(), (req, res) => res.sendStatus(201));
  Object.defineProperty(app.request, "files", { get: fail });
  const server = app.listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  for (const isReplay of [false, true]) {
    const response = await fetch(`http://127.0.0.1:${server.address().port}`, { method: "POST", headers: { "Idempotency-Key": "1" } });
    assert.deepEqual([response.status, response.headers.has("Idempotent-Replayed")], [201, isReplay]);
  }
  assert.deepEqual(errors, ["unreadable", "unreadable"]);
});

test("a job runs once although its function has no text", async (t) => {
  expectWarning("Idem could not");
  const idem = create(t);
  const work = Object.assign(() => Math.random(), { toString: fail });
  const job = { scope: "orders", key: "1" };
  assert.equal(await idem.once(job, work), await idem.once(job, work));
  assert.deepEqual(errors, ["unreadable", "unreadable"]);
});

test("Hono gets its guard although its version cannot be read", (t) => {
  expectWarning("Idem could not");
  const idem = create(t);
  const filename = Object.getOwnPropertyDescriptor(require.main, "filename");
  Object.defineProperty(require.main, "filename", { get: fail });
  try {
    assert.equal(typeof idem.hono(), "function");
  } finally {
    Object.defineProperty(require.main, "filename", filename);
  }
  assert.deepEqual(errors, ["unreadable"]);
});

test("an old Next.js is named before the first request", (t) => {
  const directory = fs.mkdtempSync(`${tmpdir()}/idem-`);
  t.after(() => {
    fs.rmSync(directory, { recursive: true });
    require.main.filename = __filename;
    delete process.env.NEXT_RUNTIME;
  });
  fs.mkdirSync(`${directory}/node_modules/next`, { recursive: true });
  fs.writeFileSync(`${directory}/node_modules/next/package.json`, '{"version": "9.5.5"}');
  require.main.filename = `${directory}/server.js`;
  process.env.NEXT_RUNTIME = "nodejs";
  const [idem, codes] = [create(t), []];
  subscribe("idem:warning", ({ code }) => codes.push(code));
  idem.fetch(fail);
  assert.deepEqual(codes, ["old-framework"]);
});
