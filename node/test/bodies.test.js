// Request bodies that arrive in unusual ways, or that no guard wants.
"use strict";
const assert = require("node:assert/strict");
const { createHash, randomBytes } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const { once } = require("node:events");
const { mkdtempSync, readdirSync, rmSync } = require("node:fs");
const http = require("node:http");
const http2 = require("node:http2");
const { tmpdir } = require("node:os");
const { text } = require("node:stream/consumers");
const { afterEach, test } = require("node:test");
const { setFlagsFromString } = require("node:v8");
const { runInNewContext } = require("node:vm");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const { Hono } = require("hono");
const { createIdem } = require("..");
require("./warnings");

const MB = 1 << 20;
// All open objects with one URI share their store, so each test closes its own.
const opened = [];
afterEach(() => Promise.all(opened.splice(0).map((idem) => idem.close({ timeout: "1s" }))));

async function open(options) {
  const idem = createIdem({ store: "memory:", scope: () => "alice", ...options });
  opened.push(idem);
  await idem.start();
  return idem;
}
const post = (body, key = "k") => ({ method: "POST", headers: { "Idempotency-Key": key }, body });
const describe = (response) => `${response.status}${response.headers.has("Idempotent-Replayed") ? " replayed" : ""}`;

async function listen(app) {
  const server = app.listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

function makeForm(size, fill = 1) {
  const form = new FormData();
  form.set("file", new Blob([Buffer.alloc(size, fill)]), "a.bin");
  return form;
}

test("the uploads of unguarded routes are not held", async () => {
  (await open()).guard({ key: (req) => req.body.id });
  const requests = [];
  const chunks = [];
  const url = await listen(express().post("/", (req, res) => {
    requests.push(req.on("data", (chunk) => chunks.push(new WeakRef(chunk))).on("end", () => res.end()));
  }));
  await fetch(url, { method: "POST", body: Buffer.alloc(8 * MB) });
  setFlagsFromString("--expose-gc");
  runInNewContext("gc()");
  assert.ok(chunks.length > 100 && requests.length === 1);
  assert.equal(chunks.filter((chunk) => chunk.deref()).length, 0);
});

for (const fingerprintBody of ["raw", "json", "off"]) {
  test(`a hashed body has the fingerprint of a held one: ${fingerprintBody}`, async () => {
    const idem = await open({ fingerprintBody });
    const held = idem.fetch(() => new Response("again"));
    const url = await listen(express().post("/", express.raw({ type: "*/*", limit: "9mb" }), idem.route(() => Response.json(1))));
    const makeJson = (size, fill = 1) => `"${String(fill).repeat(size - 2)}"`;
    for (const [key, [make, size]] of [[makeForm, 2 * MB], [makeJson, MB], [makeJson, MB + 1]].entries()) {
      const answers = [await fetch(url, post(make(size), key)), await held(new Request(url, post(make(size), key))), await fetch(url, post(make(size, 2), key))];
      assert.deepEqual(answers.map(describe), ["200", "200 replayed", fingerprintBody === "off" ? "200 replayed" : "422"]);
      assert.deepEqual([await answers[0].json(), await answers[1].json()], [1, 1]);
    }
  });
}

test("a later route's smaller limit does not apply to an earlier route", async () => {
  const idem = await open();
  const app = express().use(express.text());
  for (const maxBody of ["4k", "1k"]) app.post(`/${maxBody}`, idem.guard({ maxBody }), (_req, res) => res.end());
  const url = await listen(app.set("env", "test"));
  const send = async (path) => (await fetch(url + path, post("x".repeat(2000), path))).status;
  assert.deepEqual([await send("/4k"), await send("/1k")], [200, 413]);
});

test("Fastify's inject() takes a large form", async () => {
  const app = require("fastify")().addContentTypeParser("*", (_request, _payload, done) => done());
  await app.register((await open()).fastify);
  app.post("/", async (request) => Buffer.concat(await request.raw.toArray()).length);
  for (const size of [10, 20_000, 2 * MB]) {
    const send = () => app.inject({ url: "/", ...post(makeForm(size), size) });
    assert.deepEqual([(await send()).json() > size, (await send()).headers["idempotent-replayed"]], [true, "true"]);
  }
});

test("the first recipe works under serverless-http", async () => {
  const idem = await open();
  const handle = require("serverless-http")(express().use(express.json()).post("/", idem.guard(), (_req, res) => res.status(201).json(Math.random())));
  for (const [key, body] of ["[1]", ""].entries()) {
    const send = (more) => handle({ httpMethod: "POST", path: "/", headers: { "Idempotency-Key": `${key}`, "Content-Type": "application/json" }, body, ...more }, {});
    const [first, retry, other] = [await send(), await send({ body: btoa(body), isBase64Encoded: true }), await send({ body: "[2]" })];
    assert.deepEqual([first.statusCode, retry.body, retry.headers["idempotent-replayed"], other.statusCode], [201, first.body, "true", 422]);
  }
});

test("multer before the guard is reported, and after it leaves one file", async (t) => {
  const dest = mkdtempSync(`${tmpdir()}/idem-`);
  t.after(() => rmSync(dest, { recursive: true }));
  const idem = await open();
  let warnings = 0;
  subscribe("idem:warning", ({ code }) => (warnings += code === "upload-before-guard"));
  const upload = require("multer")({ dest }).single("file");
  const url = await listen(express().post("/after", idem.guard(), upload).post("/before", upload, idem.guard()).use((_req, res) => res.end()));
  for (const path of ["/after", "/after"]) await fetch(url + path, post(makeForm(2 * MB)));
  assert.deepEqual([warnings, readdirSync(dest).length], [0, 1]);
  await fetch(`${url}/before`, post(makeForm(10)));
  assert.equal(warnings, 1);
});

/** Posts a body without a Content-Length, and resolves to the status and the text of the response. */
async function upload(version, url, body) {
  const headers = { "idempotency-key": "k" };
  const session = version === 2 ? http2.connect(url) : undefined;
  const request = session?.request({ ":method": "POST", ...headers }) ?? http.request(url, { method: "POST", headers });
  request.on("error", () => {}).write(body);
  request.end();
  const [response] = await once(request, "response");
  const answer = [response.statusCode ?? response[":status"], await text(session ? request : response)];
  (session ?? request).destroy();
  return answer;
}

for (const version of [1, 2]) {
  for (const hasDisk of [true, false]) {
    test(`an upload waits for its handler in a file, or else in memory: HTTP/${version}, disk ${hasDisk}`, async (t) => {
      const guard = (await open({ maxBody: "9m" })).guard();
      const held = [];
      const handle = (req, res) => guard(req, res, async (error) => {
        if (error) return res.writeHead(error.status).end();
        held.push(req.readableLength);
        const hash = createHash("sha256");
        for await (const chunk of req) hash.update(chunk);
        return res.end(hash.digest("hex"));
      });
      // The delay fills the request's buffer, so that Node pauses the connection before the guard runs.
      const url = await listen((version === 2 ? http2 : http).createServer((req, res) => setTimeout(handle, 20, req, res)));
      const directory = tmpdir();
      t.after(() => (process.env.TMPDIR = directory));
      if (!hasDisk) process.env.TMPDIR = `${directory}/missing/directory`;
      const body = randomBytes(8 * MB);
      const expected = [200, createHash("sha256").update(body).digest("hex")];
      assert.deepEqual([await upload(version, url, body), await upload(version, url, body)], [expected, expected]);
      assert.deepEqual(held.map((size) => size < 2 * MB), [true]);
      assert.equal((await upload(version, url, Buffer.alloc(10 * MB)))[0], 413);
    });
  }
}

test("with optimizeEmptyRequests, a request without a body is answered", { timeout: 20_000 }, async (t) => {
  const idem = await open();
  const pay = (_req, res) => res.end();
  const listeners = {
    express: express().use(idem.guard(), pay),
    later: express().use((_req, _res, next) => setImmediate(next), idem.guard(), pay),
    hono: getRequestListener(new Hono().use(idem.hono(), (c) => c.text("")).fetch, { overrideGlobalObjects: false }),
  };
  for (const [key, listener] of Object.entries(listeners)) {
    const url = await listen(http.createServer({ optimizeEmptyRequests: true }, listener));
    const send = () => fetch(url, { ...post(undefined, key), method: "DELETE", signal: t.signal });
    assert.deepEqual([await send(), await send()].map(describe), ["200", "200 replayed"], key);
  }
});
