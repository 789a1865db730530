// The options prometheus and opentelemetry. tests/node/app/monitoring.test.js has the manual's examples, with the real SDK.
"use strict";
const assert = require("node:assert/strict");
const { AsyncLocalStorage } = require("node:async_hooks");
const { subscribe } = require("node:diagnostics_channel");
const { beforeEach, test } = require("node:test");
const opentelemetry = require("@opentelemetry/api");
const prometheus = require("prom-client");
const { createIdem } = require("..");
const { findExporter } = require("../lib/operate/prometheus");
require("./warnings");

const warnings = [];
subscribe("idem:warning", ({ code, message }) => code === "memory-store" || warnings.push(message));
beforeEach(() => {
  prometheus.register.clear();
  warnings.length = 0;
});

function create(t, options) {
  const idem = createIdem({ store: "memory:", ttl: "1d", prometheus, ...options });
  t.after(() => idem.close({ timeout: "1s" }));
  return idem;
}

const runJob = (idem, key = 1) => idem.once({ scope: "jobs", key }, () => "done");

function expectOnce(page, ...lines) {
  for (const line of lines) assert.equal(page.split(`\nidempotency_${line}\n`).length, 2, `${line} is not once in ${page}`);
  const families = page.match(/^# TYPE \S+/gm);
  assert.deepEqual(families, [...new Set(families)]);
  return page;
}

test("a second Idem adds to the counters, and its end is no outage", async (t) => {
  const [first, second] = [create(t), create(t, { store: "memory:?size=8m" })];
  await Promise.all([runJob(first), runJob(second)]);
  expectOnce(await prometheus.register.metrics(), 'requests_total{result="executed"} 2', 'store_up{store="memory"} 1');
  await second.close();
  prometheus.register.resetMetrics();
  expectOnce(await prometheus.register.metrics(), 'requests_total{result="in_doubt"} 0', 'store_up{store="memory"} 1');
  assert.deepEqual(warnings, []);
});

test("a store that hides another one of its kind is named, without its URI", (t) => {
  for (const store of ["memory:", "unix:/none/s3cret", "unix:/none/s3cret"]) create(t, { store });
  assert.deepEqual(warnings, []);
  create(t, { store: "unix:/none/s3cret-too" });
  assert.match(warnings.join(), /^Two different redis stores(?!.*s3cret)/);
});

test("the application's own registry gets the metrics, in its format and with its labels", async (t) => {
  const register = new prometheus.Registry(prometheus.Registry.OPENMETRICS_CONTENT_TYPE);
  register.setDefaultLabels({ app: "shop" });
  for (const count of [1, 2]) {
    await runJob(create(t, { prometheus: { ...prometheus, register } }), count);
    expectOnce(await register.metrics(), `requests_total{result="executed",app="shop"} ${count}`, 'store_up{store="memory",app="shop"} 1');
  }
  assert.deepEqual(prometheus.register.getMetricsAsArray(), []);
});

test("a cluster sums its workers' results, but not their store", async (t) => {
  await runJob(create(t));
  const worker = await prometheus.register.getMetricsAsJSON();
  expectOnce(await prometheus.AggregatorRegistry.aggregate([worker, worker]).metrics(), 'requests_total{result="executed"} 2', 'store_up{store="memory"} 1');
});

test("an engine that does not answer counts as down", { timeout: 50_000 }, async (t) => {
  await create(t).ready();
  t.mock.method(require("../lib/engine/channel").Channel.prototype, "send", () => {});
  expectOnce(await prometheus.register.metrics(), 'store_up{store="memory"} 0');
  assert.match(warnings.join(), /metrics could not be read/);
});

test("a cluster's store is down if one worker cannot use it", async (t) => {
  const idem = create(t);
  await runJob(idem);
  const healthy = await prometheus.register.getMetricsAsJSON();
  await idem.close();
  const cluster = prometheus.AggregatorRegistry.aggregate([healthy, await prometheus.register.getMetricsAsJSON()]);
  expectOnce(await cluster.metrics(), 'store_up{store="memory"} 0');
});

test("a wrong value or place says what to write", (t) => {
  for (const value of [true, prometheus.register]) assert.throws(() => create(t, { prometheus: value }), /from "prom-client"/);
  for (const value of [true, opentelemetry.trace]) assert.throws(() => create(t, { opentelemetry: value }), /from "@opentelemetry\/api"/);
  const idem = create(t, { prometheus: false, opentelemetry: false, scope() {} });
  for (const options of [{ prometheus }, { opentelemetry }]) assert.throws(() => idem.guard(options), /to createIdem/);
  assert.deepEqual(prometheus.register.getMetricsAsArray(), []);
});

test("a cluster reports the worst of what its workers see", async (t) => {
  create(t);
  const metrics = await prometheus.register.getMetricsAsJSON();
  const workers = [2, 1, 4].map((value) => metrics.map((metric) => ({ ...metric, values: [{ labels: {}, value }] })));
  expectOnce(await prometheus.AggregatorRegistry.aggregate(workers).metrics(),
    ...["store_up", "store_eviction_guard", "doubts_exact", "doubt_expiry_seconds"].map((name) => `${name} 1`),
    ...["store_full", "store_bytes", "store_needed_bytes", "store_eviction_risk", "store_loss_timestamp_seconds", "keys", "doubts"].map((name) => `${name} 4`),
    "leases_lost_total 7", "store_operation_seconds_bucket 7");
});

test("the series that alerts watch start at 0, and a closed store is down", async (t) => {
  const idem = create(t);
  const zeros = ["in_doubt", "store_error", "bypass"].map((result) => `requests_total{result="${result}"} 0`);
  expectOnce(await prometheus.register.metrics(), ...zeros, 'store_up{store="memory"} 1');
  await idem.close();
  expectOnce(await prometheus.register.metrics(), 'store_up{store="memory"} 0');
});

test("only a POST or a PATCH without a key counts as keyless", async (t) => {
  const handle = create(t, { scope: () => "alice", required: false }).fetch(() => new Response());
  for (const [method, count, headers] of [["POST", 1], ["PATCH", 2], ["PUT", 2], ["DELETE", 2], ["POST", 2, { "Idempotency-Key": "1" }]]) {
    await handle(new Request("http://shop/", { method, headers }));
    expectOnce(await prometheus.register.metrics(), `keyless_requests_total ${count}`);
  }
});

test("only a failure of work that may run again counts as unfinished", async (t) => {
  const idem = create(t);
  for (const [key, options] of [{}, { repeatable: true }].entries()) {
    await idem.once({ scope: "good", key, ...options }, () => "done");
    await assert.rejects(idem.once({ scope: "bad", key, ...options }, () => assert.fail()));
    expectOnce(await prometheus.register.metrics(), `unfinished_requests_total ${key}`, `requests_total{result="in_doubt"} ${key + 1}`);
  }
  findExporter(prometheus).count({ result: "in_doubt", transaction: true }); // Only PostgreSQL gives this result.
  expectOnce(await prometheus.register.metrics(), "unfinished_requests_total 2");
});

test("a metric that the application has registered is left to it, and named once", async (t) => {
  for (const name of ["requests_total", "store_up"]) {
    prometheus.register.clear();
    new prometheus.Gauge({ name: `idempotency_${name}`, help: "Pasted." }).set(7);
    await runJob(create(t), name);
    for (let scrape = 0; scrape < 2; scrape++) expectOnce(await prometheus.register.metrics(), `${name} 7`);
    assert.deepEqual(warnings.splice(0).map((message) => message.includes(name)), [true]);
  }
});

// ---- traces ----

const contexts = new AsyncLocalStorage();
opentelemetry.context.setGlobalContextManager({ active: () => contexts.getStore() ?? opentelemetry.ROOT_CONTEXT });

function makeSpan(isRecording = true) {
  const attributes = {};
  return { attributes, isRecording: () => isRecording, setAttributes: (more) => Object.assign(attributes, more) };
}

function trace(active, ofRequest, work) {
  const key = opentelemetry.createContextKey("OpenTelemetry SDK Context Key RPC_METADATA");
  return contexts.run(opentelemetry.trace.setSpan(opentelemetry.ROOT_CONTEXT, active).setValue(key, ofRequest && { span: ofRequest }), work);
}

test("simultaneous jobs put their results on their own spans, although the application's hook fails", async (t) => {
  const idem = create(t, { opentelemetry, onResult: assert.fail });
  const spans = [makeSpan(), makeSpan()];
  await Promise.allSettled(spans.map((span, input) => trace(span, undefined, () => idem.once({ scope: "jobs", key: 1, input }, () => "done"))));
  const read = (name) => spans.map(({ attributes }) => attributes[`idempotency.${name}`]);
  const { id } = await idem.get({ scope: "jobs", key: 1 });
  assert.deepEqual([read("result"), read("code")[1], read("attempt")[0], read("id")], [["executed", "mismatch"], "key-reused", 1, [id, id]]);
});

test("the request's span gets the result, unless it has ended", async (t) => {
  const idem = create(t, { opentelemetry });
  await runJob(idem);
  for (const [isOpen, results] of [[true, [undefined, "replayed"]], [false, ["replayed", undefined]]]) {
    const spans = [makeSpan(), makeSpan(isOpen)];
    await trace(...spans, () => runJob(idem));
    assert.deepEqual(spans.map(({ attributes }) => attributes["idempotency.result"]), results);
  }
  assert.deepEqual(warnings, []);
});
