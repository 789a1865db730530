// Plays the table of options that all packages share. tests/README.md describes its form.
"use strict";
const assert = require("node:assert/strict");
const { subscribe } = require("node:diagnostics_channel");
const { EventEmitter, once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { tmpdir } = require("node:os");
const { text } = require("node:stream/consumers");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { getRequestListener } = require("@hono/node-server");
const express = require("express");
const fastify = require("fastify");
const { Hono } = require("hono");
const Koa = require("koa");
const { createIdem } = require("..");
const { Rules } = require("../lib/options/rules");
const TABLE = require("../../tests/packages/options.json");
const { expectWarning } = require("./warnings");

const USUAL_STEP = { method: "POST", query: "", key: "order-1", caller: "alice", body: "{}", padding: 0, status: 201, sets: {} };

const warnings = [];
subscribe("idem:warning", ({ code }) => warnings.push(code));

const toCamelCase = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const spell = (options) => Object.fromEntries(Object.entries(options ?? {}).map(([name, value]) => [toCamelCase(name), value]));
const toResponse = ({ body, ...head }) => new Response(body, head);

/** Each returns the listener of an application that answers with the result of work(). */
const FORMS = {
  express: (idem, options, work) =>
    express().set("env", "test").use(idem.guard(options), async (_req, res) => {
      const { status, headers, body } = await work();
      res.status(status).set(headers).end(body);
    }),
  async fastify(idem, options, work) {
    const app = await fastify({ bodyLimit: 2 ** 24 }).register(idem.fastify, options);
    app.all("/charges", async (_request, reply) => {
      const { status, headers, body } = await work();
      return reply.code(status).headers(headers).send(body);
    });
    return (await app.ready()).routing;
  },
  koa: (idem, options, work) =>
    new Koa().use(idem.koa(options)).use(async (ctx) => {
      const { headers, ...rest } = await work();
      Object.assign(ctx, rest).set(headers);
    }).callback(),
  hono: (idem, options, work) => getRequestListener(new Hono().use(idem.hono(options), () => work().then(toResponse)).fetch),
  fetch: (idem, options, work) => getRequestListener(idem.fetch(() => work().then(toResponse), options)),
};

function nameAbsentStore(t) {
  const directory = fs.mkdtempSync(`${tmpdir()}/idem-`);
  t.after(() => fs.rmdirSync(directory));
  return `unix:${directory}/absent`;
}

function describe({ statusCode, headers }, body, shows) {
  const words = [statusCode];
  if (headers["idempotent-replayed"]) words.push("replayed");
  else if (headers["content-type"]?.startsWith("application/problem+json")) words.push(JSON.parse(body).code);
  if (shows === "cookies") words.push(headers["set-cookie"]?.map((line) => line.split("=")[0]).sort().join(" ") ?? "-");
  else if (shows) words.push(headers[shows.toLowerCase()] ?? "-");
  return words.join(" ");
}

class Play {
  bodies = [];
  gate = new EventEmitter();

  async start(t, form, { option, base, callers = "user", store }, place) {
    const scope = { user: () => ({ verified: this.step.caller }), scope: () => this.step.caller }[callers];
    this.idem = createIdem({ store: store === "down" ? nameAbsentStore(t) : "memory:", scope, ...(place === "store" && spell(option)) });
    const listener = await FORMS[form](this.idem, spell({ ...base, ...(place === "route" && option) }), () => this.work());
    this.server = http.createServer(listener).listen(0, "127.0.0.1");
    await once(this.server, "listening");
    warnings.length = 0;
  }

  async end() {
    this.gate.emit("open");
    await this.held;
    this.server?.close();
    await this.idem?.close();
  }

  async work() {
    const { status, sets, size, holds } = this.step;
    const body = `run ${this.bodies.length}`.padEnd(size);
    this.bodies.push(body);
    if (holds) {
      this.gate.emit("reached");
      await once(this.gate, "open");
    }
    return { status, headers: { ...sets }, body };
  }

  async send({ method, query, key, headers, body, padding }) {
    const usual = { Host: "shop.example", "Content-Type": "application/json", "Content-Length": body.length + padding };
    if (key) usual["Idempotency-Key"] = key;
    const { address: host, port } = this.server.address();
    const request = http.request({ host, port, method, path: `/charges${query}`, headers: { ...usual, ...headers }, agent: false });
    const [response] = await once(request.end(body + " ".repeat(padding)), "response");
    return [response, await text(response)];
  }

  async take(step) {
    this.step = { ...USUAL_STEP, ...step };
    if (step.holds) {
      this.held = this.send(this.step);
      await once(this.gate, "reached");
      return "held";
    }
    if (step.lists) {
      const member = (await this.idem.list().next()).value[step.lists] ?? "-";
      return typeof member === "number" ? `${Math.ceil(member / 60_000)}m` : member;
    }
    if (step.logs) {
      await this.idem.close();
      return warnings.includes(step.logs) ? "logged" : "-";
    }
    const runs = this.bodies.length;
    const [response, body] = await this.send(this.step);
    if (this.bodies.length > runs) assert.deepEqual(this.bodies.slice(runs), [body]);
    else if (response.headers["idempotent-replayed"]) assert.ok(this.bodies.includes(body));
    return describe(response, body, step.shows);
  }
}

async function playCase(t, form, each, place) {
  if (each.warns) expectWarning(each.warns);
  const play = new Play();
  t.after(() => play.end());
  await play.start(t, form, each, place);
  for (const step of each.steps) {
    const expected = place === "default" ? step.gets : (step.with ?? step.gets);
    if (step.repeats) while ((await play.take(step)) !== expected) await sleep(50, undefined, { signal: t.signal });
    else assert.deepEqual([await play.take(step), step], [expected, step]);
  }
}

/** Each store starts a thread, so an option is tried only with Node's responses and with those of the web. */
function chooseForms({ option }, place) {
  if (!option) return Object.keys(FORMS);
  return place === "route" ? ["express", "fetch"] : ["express"];
}

for (const each of TABLE.cases) {
  const places = ["route", "store"].filter((place) => each.option && (each.only ?? place) === place);
  for (const place of ["default", ...places]) {
    for (const form of chooseForms(each, place)) {
      test(`${each.name}: ${place}, ${form}`, { timeout: 30_000 }, (t) => playCase(t, form, each, place));
    }
  }
}

async function readSettings(t, options) {
  const check = t.mock.method(Rules.prototype, "check");
  await createIdem({ store: "memory:", ...options }).close();
  check.mock.restore();
  return check.mock.calls.at(-1).result.values;
}

test("the defaults that are too large to try", async (t) => {
  const values = await readSettings(t);
  for (const [name, value] of Object.entries(TABLE.defaults)) assert.equal(Number(values[name]), value, name);
});

test("no option lacks a test", () => {
  const read = (name) => fs.readFileSync(`${__dirname}/${name}`, "utf8");
  const declared = read("../index.d.ts").match(/^export interface (Options|Job)<.*?^}/gms).join().match(/(?<=^ {2})\w+(?=\??:)/gm);
  // inherit.test.js names every option, but tries none.
  const files = fs.readdirSync(__dirname).filter((name) => name.endsWith(".test.js") && name !== "inherit.test.js");
  const tried = [...files.map(read).join().match(/\w+(?=:)/g), ...TABLE.cases.flatMap(({ option }) => Object.keys(spell(option)))];
  assert.deepEqual(declared.filter((name) => !tried.includes(name)), []);
});
