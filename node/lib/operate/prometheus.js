// The option prometheus, which takes the application's own copy of prom-client.
"use strict";
// Not the globals, which a test's fake timers replace.
const { clearTimeout, setTimeout } = require("node:timers");
const { warn } = require("../base/report");
const { describeOutage, getMetrics } = require("./admin");

/** @typedef {import("../engine/engine").Engine} Engine */
/** @typedef {import("../..").Sample} Sample */

const REQUESTS = "idempotency_requests_total";
const UNFINISHED = "idempotency_unfinished_requests_total";
const KEYLESS = "idempotency_keyless_requests_total";
const COUNTERS = [
  { name: REQUESTS, help: "Requests and jobs, by result.", labelNames: ["result"], collect: addZeros },
  { name: UNFINISHED, help: "Failures of repeatable work." },
  { name: KEYLESS, help: "Writes that lack a key." },
];
// The samples of src/host/metrics.c, listed here because prom-client must know each name before a scrape. The second
// column tells an AggregatorRegistry how to merge the values of a cluster's workers. All workers see the same store, so
// samples of the store's state use the worst value, not the sum.
const SAMPLES = [
  ["idempotency_store_up", "min", "Whether the store answers."],
  ["idempotency_store_full", "max", "Whether the store refuses new keys for lack of room."],
  ["idempotency_store_bytes", "max", "The store's size and its limit."],
  ["idempotency_store_needed_bytes", "max", "The size that the store is predicted to need."],
  ["idempotency_store_eviction_risk", "max", "Whether Redis may evict records."],
  ["idempotency_store_eviction_guard", "min", "Whether the store has the option evicting=refuse."],
  ["idempotency_store_loss_timestamp_seconds", "max", "When the store may last have lost records, by cause."],
  ["idempotency_store_operation_seconds_bucket", "sum", "The store's operations, by duration."],
  ["idempotency_leases_lost_total", "sum", "Executions that have lost their lease."],
  ["idempotency_keys", "max", "Keys in doubt."],
  ["idempotency_doubts", "max", "Keys in doubt, by cause."],
  ["idempotency_doubts_exact", "min", "Whether all keys in doubt are counted."],
  ["idempotency_doubt_expiry_seconds", "min", "The time until the first key in doubt expires."],
];
const LABELS = ["store", "process", "state", "cause", "kind", "le"];
// The timeout for reading the store's metrics. The engine answers from its memory, but only once the store is open. The
// timeout is below the 5 s after which prom-client's AggregatorRegistry gives up.
const READ_MS = 3000;
const EXPORTER = Symbol.for("idem-middleware.exporter.1");

/**
 * Starts the counters of these results at 0. Otherwise a Prometheus alert would miss their first increase.
 * @this {any}
 */
function addZeros() {
  for (const result of ["in_doubt", "store_error", "bypass"]) this.inc({ result }, 0);
}

/**
 * @type {(engine: Engine) => Promise<Sample[]>} Reports the store as down instead of rejecting, because a rejection
 *   would fail the scrape of the application's own metrics too.
 */
async function readSafely(engine) {
  let timer;
  const overdue = new Promise((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`idem: no answer within ${READ_MS} ms`)), READ_MS);
  });
  try {
    return await Promise.race([getMetrics(engine), overdue]);
  } catch (error) {
    warn(engine.settings, "store", "The store's metrics could not be read, so it is reported as down.", { error });
    return describeOutage(engine);
  } finally {
    clearTimeout(timer);
  }
}

/** The metrics of all Idem objects that share a registry. */
class Exporter {
  /** @type {Map<string, any>} Our counters by name, except those that the application has registered itself. */
  #counters = new Map();
  /** @type {{ engine: Engine, uri: string }[]} The newest is last. */
  #stores = [];
  /** @type {Promise<Sample[][]> | undefined} All metrics of a scrape share one reading. */
  #reading;
  /** @type {string | undefined} A metric that the application has registered itself, until a warning has named it. */
  #taken;

  /** @param {any} client */
  constructor({ Counter, Gauge, register }) {
    /** @type {(Metric: any, definition: { name: string, [option: string]: unknown }) => any} */
    const add = (Metric, definition) => {
      if (!register.getSingleMetric(definition.name))
        return Object.assign(new Metric({ ...definition, registers: [register] }), { [EXPORTER]: this });
      this.#taken ??= definition.name;
      return undefined;
    };
    for (const counter of COUNTERS) this.#counters.set(counter.name, add(Counter, counter));
    for (const [name, aggregator, help] of SAMPLES) {
      const collect = async () => {
        const samples = await this.#read(name);
        gauge.reset();
        for (const { labels, value } of samples) gauge.set(labels, value);
      };
      const gauge = add(Gauge, { name, help, aggregator, labelNames: LABELS, collect });
    }
  }

  /** @param {Engine} engine */
  #warnOfTaken(engine) {
    if (!this.#taken) return;
    const message =
      "The option prometheus leaves out the metrics that the application has registered itself, " +
      `such as ${this.#taken}. Remove your own code for these metrics: its counters, its hook and its gauges.`;
    warn(engine.settings, "option-ignored", message);
    this.#taken = undefined;
  }

  #listOpen() {
    return this.#stores.filter(({ engine }) => !engine.isClosing);
  }

  /** @type {(engine: Engine, uri: string) => void} */
  addStore(engine, uri) {
    const { storeKind } = engine.settings;
    this.#stores = [...this.#listOpen(), { engine, uri }];
    const hidesOther = this.#stores.some((other) => other.engine.settings.storeKind === storeKind && other.uri !== uri);
    if (hidesOther && storeKind !== "memory") {
      const message =
        `Two different ${storeKind} stores share a registry, so the option prometheus reports only the newer store's ` +
        "health and keys in doubt. Give each a registry of its own: prometheus: { ...client, register }.";
      warn(engine.settings, "option-ignored", message);
    }
    this.#warnOfTaken(engine);
  }

  /**
   * Returns the newest open engine for each kind of store, because the metrics' labels distinguish only the kinds. If
   * no engine is open, returns closed engines, whose stores are reported as down.
   */
  #chooseEngines() {
    const open = this.#listOpen();
    const stores = open.length > 0 ? open : this.#stores;
    return [...new Map(stores.map(({ engine }) => [engine.settings.storeKind, engine])).values()];
  }

  /** @param {string} name */
  async #read(name) {
    this.#reading ??= Promise.all(this.#chooseEngines().map(readSafely)).finally(() => (this.#reading = undefined));
    return (await this.#reading).flat().filter((sample) => sample.name === name);
  }

  /** @type {(result: import("../..").Result) => void} */
  count = ({ result, repeatable, transaction, method }) => {
    this.#counters.get(REQUESTS)?.inc({ result });
    if (result === "in_doubt" && (repeatable || transaction)) this.#counters.get(UNFINISHED)?.inc();
    if (result === "bypass" && (method === "POST" || method === "PATCH")) this.#counters.get(KEYLESS)?.inc();
  };
}

/** @param {any} client */
function checkClient({ Counter, Gauge, register }) {
  if (!Counter || !Gauge || !register?.getSingleMetric) {
    throw new TypeError(
      'idem: the option prometheus takes a module: import prometheus from "prom-client". ' +
        "For a registry of your own, give it { ...prometheus, register }",
    );
  }
  // Before prom-client 13, a metric's get() cannot return a promise.
  if (!new Gauge({ name: "probe", help: "probe", registers: [] }).get().then)
    throw new TypeError("idem: the option prometheus needs prom-client 13 or later");
}

/**
 * Returns the exporter of the client's registry. The registry itself holds it, so register.clear() starts afresh.
 * @type {(client: any) => Exporter}
 */
function findExporter(client) {
  checkClient(client);
  const own = client.register.getMetricsAsArray().find((/** @type {any} */ metric) => metric[EXPORTER]);
  return own?.[EXPORTER] ?? new Exporter(client);
}

module.exports = { findExporter };
