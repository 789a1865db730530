// Lists, shows and resolves keys, through the gateway's admin API in src/admin/.
"use strict";
const { OutgoingMessage } = require("node:http");
const { IdemError, warn, warnByRow } = require("../base/report");
const { applyWhole, getHeaders } = require("../base/response");
const { COMMAND, REPLY } = require("../base/wire");
const { toResponse } = require("../jobs/result");
const { toName, toScope } = require("../options/names");

/** @typedef {import("../engine/engine").Engine} Engine */
/** @typedef {import("../..").Key} Key */

const ID = /^[0-9a-f]{64}$/;

/** @type {(engine: Engine, command: number, write?: (out: import("../base/wire").Writer) => void) => Promise<any>} */
async function call(engine, command, write) {
  if (engine.isClosing) throw new IdemError("store-unavailable", "the store is closed");
  /** @type {import("../base/wire").Reply} */
  const { type, status, body } = await new Promise((receive) => {
    const { unopened, lostBefore } = engine.settings.standIns;
    const { channel, number } = engine.add({
      receive,
      withdraw() {},
      findStandIn: (wasOpen) => (wasOpen ? lostBefore : unopened),
    });
    channel.send(command, number, write);
  });
  if (type === REPLY.FAIL)
    throw new IdemError(
      "unconfirmed",
      "Idem was closed or has run out of memory, so any change may or may not have been made. Read the key to find out.",
    );
  const answer = body.length > 0 ? JSON.parse(body.toString()) : undefined;
  if (status >= 400)
    throw new IdemError(answer.code, answer.detail.replace(/See the error log.*/, "See Idem's warnings."));
  return answer;
}

/** @type {(engine: Engine, method: string, path: string, parts?: { query?: object, etag?: string, body?: object }) => Promise<any>} */
function request(engine, method, path, { query = {}, etag = "", body } = {}) {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  const texts = [method, path, new URLSearchParams(given), etag].map((text) => `${text}\0`);
  const json = JSON.stringify(body) ?? "";
  return call(engine, COMMAND.ADMIN, (out) => {
    for (const text of texts) out.bytes(text);
    out.raw(json);
  });
}

/** @type {(rules: import("../options/rules").Rules, scope: unknown) => string} */
function spellScope(rules, scope) {
  const text = rules.joinName("scope", toScope(rules, "scope", scope).name, true).toString();
  if (text === "")
    throw new TypeError('idem: the scope is empty, has an empty part, or has a placeholder such as "undefined"');
  return text;
}

/** @type {(engine: Engine, filter?: import("../..").Filter) => AsyncGenerator<Key>} */
async function* listKeys(engine, filter = {}) {
  /** @type {Record<string, unknown>} */
  const query = { ...filter };
  if ("scope" in filter) query.scope = spellScope(engine.settings.rules, filter.scope);
  do {
    const { keys, next, warning } = await request(engine, "GET", "keys", { query });
    if (warning) warn(engine.settings, "store", `About this listing: ${warning}`);
    yield* keys;
    query.cursor = next;
  } while (query.cursor);
}

/** @type {(engine: Engine, name: any) => Promise<Key | undefined>} */
async function getKey(engine, name) {
  const { rules } = engine.settings;
  try {
    if (typeof name === "string" && ID.test(name)) return await request(engine, "GET", `keys/${name}`);
    const key = toName(rules, "key", name?.key);
    if (key === "") throw new TypeError("idem: get() needs a key's id of 64 hexadecimal digits, or { scope, key }");
    const parts = name.step === undefined ? { key } : { parts: [key, toName(rules, "step", name.step)] };
    return await request(engine, "POST", "keys/lookup", { body: { scope: spellScope(rules, name.scope), ...parts } });
  } catch (error) {
    if (error instanceof IdemError && error.code === "no-such-key") return undefined;
    throw error;
  }
}

/** @type {(engine: Engine, answer: any) => Promise<object>} */
async function spellResponse(engine, answer) {
  if (typeof answer !== "object" || answer === null)
    throw new TypeError('idem: resolve a key with "not-executed", a response, or a job\'s { result }');
  const message = new OutgoingMessage();
  const { status, body } = await applyWhole(
    message,
    "result" in answer ? toResponse(answer.result, engine.settings) : answer,
  );
  const headers = [...getHeaders(message).values()].flatMap(([name, values]) =>
    [values].flat().map((value) => [name, String(value)]),
  );
  return { status, headers, body_base64: Buffer.from(body).toString("base64") };
}

/** @type {(engine: Engine, key: Pick<Key, "id" | "etag">, answer: unknown, options?: object) => Promise<void>} */
async function resolveKey(engine, key, answer, query) {
  if (!ID.test(key?.id) || typeof key.etag !== "string")
    throw new TypeError(
      "idem: resolve() needs the key's object from get() or list(), with its id and etag. " +
        "Get that object before you check whether the work was done",
    );
  const { id, etag } = key;
  const body = answer === "not-executed" ? undefined : await spellResponse(engine, answer);
  await request(engine, body ? "PUT" : "DELETE", `keys/${id}`, { query, etag, body });
  warnByRow(engine.settings, "RESOLVED", { subject: id, detail: body ? "recorded a response for" : "released", id });
}

/** @type {(engine: Engine) => Promise<import("../..").Stats>} */
async function getStats(engine) {
  const store = { kind: engine.settings.storeKind, up: !engine.isClosing };
  /** @param {Error} error */
  const noteFailure = ({ message }) => Object.assign(store, { up: false, error: message });
  let more;
  if (store.up) await engine.connect().opened.catch(noteFailure);
  store.up &&= !engine.isClosing;
  if (store.up) {
    const probe = getKey(engine, "0".repeat(64)).catch(noteFailure);
    [more] = await Promise.all([call(engine, COMMAND.STATS), probe]);
  }
  return { ...structuredClone(engine.counters), ...more, store: { ...store, ...more?.store } };
}

/** @type {(engine: Engine) => import("../..").Sample[]} */
function describeOutage({ settings }) {
  return [{ name: "idempotency_store_up", labels: { store: settings.storeKind }, value: 0 }];
}

/** @type {(engine: Engine) => Promise<import("../..").Sample[]>} */
async function getMetrics(engine) {
  try {
    return await call(engine, COMMAND.METRICS);
  } catch (error) {
    if (!(error instanceof IdemError)) throw error;
    return describeOutage(engine);
  }
}

module.exports = { describeOutage, getKey, getMetrics, getStats, listKeys, request, resolveKey };
