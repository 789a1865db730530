// The guard for Koa and NestJS. It returns a promise, because their outer layers (middleware or interceptors) continue
// after the handler.
//
// The response is recorded after those layers have changed it. The layers also run after a replay or a refusal, but
// Idem's answer then replaces what they send. Otherwise a layer that wraps the body would wrap a replayed body twice.
"use strict";
const { findCoding } = require("../base/gzip");
const { listNeededPolicies } = require("../base/nonce");
const { warn } = require("../base/report");
const { ABOUT_BODY, applyReply, getHeaders, listFields } = require("../base/response");
const { Capture } = require("../http/capture");
const { decodeBody } = require("../http/coding");
const { expectErrors } = require("../http/errors");
const { guardRequest } = require("../http/request");
const { dropCookies, isStale } = require("../http/stale");

/** @typedef {import("../base/wire").Reply} Reply */
/** @typedef {import("../base/response").Response} Response */
/** @typedef {import("../base/response").Headers} Headers */

/**
 * @typedef {object} Admission
 * @property {boolean} runs Whether to call the handler. If not, the other properties describe Idem's answer for the
 *   middleware or interceptors around the guard.
 * @property {number} [status] Undefined: there is nothing to send any more.
 * @property {Reply["code"]} [code] The code of a refusal.
 * @property {string[]} [staleCookies] Is set if the request's session may be outdated. The caller adds the names of the
 *   cookies that outer layers must not set.
 * @property {unknown} [value] The answer's body, which is used in place of the handler's result.
 */

const REPLAYED = "Idempotent-Replayed";

/** @type {(reply: Reply) => Promise<unknown>} */
async function parseBody({ fields, body }) {
  const coding = findCoding(fields);
  try {
    return JSON.parse(String(coding ? await decodeBody(coding, body) : body));
  } catch {
    return Buffer.from(body);
  }
}

/**
 * Sets the reply's status and headers on the response. A header that outer layers have just set wins over the recorded
 * value, unless it describes the body, or is a policy whose nonce the body repeats.
 * @type {(res: Response, reply: Reply, earlier: Headers) => void}
 */
function mergeHead(res, reply, earlier) {
  for (const name of res.getHeaderNames()) if (ABOUT_BODY.test(name) && !earlier.has(name)) res.removeHeader(name);
  /** @type {(fields: string[], i: number) => string} */
  const nameAt = (fields, i) => {
    const [name, value] = fields.slice(i - (i % 2));
    return /^set-cookie$/i.test(name) ? `cookie ${value.split("=")[0]}` : name.toLowerCase();
  };
  /** @type {(fields: string[], i: number) => string} */
  const lineAt = (fields, i) => `${nameAt(fields, i)}: ${fields[i | 1]}`;
  const old = listFields(earlier).map((_, i, all) => lineAt(all, i));
  const policies = listNeededPolicies(reply).map(([name]) => name);
  const fresh = listFields(getHeaders(res))
    .flatMap((_, i, all) => (old.includes(lineAt(all, i)) ? [] : nameAt(all, i)))
    .filter((name) => !ABOUT_BODY.test(name) && !policies.includes(name));
  if (!("stream" in res)) res.statusMessage = "";
  applyReply(res, { ...reply, fields: reply.fields.filter((_, i, all) => !fresh.includes(nameAt(all, i))) });
}

/**
 * Warns if outer middleware has turned a replay into a 400 or 422, as when a serializer fails on the replayed value.
 * That error is still sent, because the middleware may be denying the replay on purpose.
 * @type {(settings: import("../options/options").Settings, reply: Reply, status: number) => void}
 */
function warnOfInvalidReplay(settings, { id }, status) {
  if (status !== 400 && status !== 422) return;
  const message =
    `Middleware around the guard has answered a replay with ${status}, although the first request has succeeded. ` +
    "If that middleware, such as a serializer, needs the original object that your handler returned, " +
    "put the middleware after the guard. To deny a replay, answer 403.";
  warn(settings, "wrong-form", message, { id });
}

/**
 * Sends the reply when the framework ends its own response, unless an outer layer denies a replay with a 4xx.
 * @type {(settings: import("../options/options").Settings, res: Response, reply: Reply, earlier: Headers, staleCookies?: string[]) => void}
 */
function answerLast(settings, res, reply, earlier, staleCookies) {
  if (reply.fields[0] === REPLAYED) res.setHeader(REPLAYED, "true");
  /** @type {Capture} */
  const capture = new Capture(res, {
    takeHead({ status }) {
      capture.isOpen = reply.status < 400 && status >= 400 && status < 500;
      if (!capture.isOpen) return;
      res.removeHeader(REPLAYED);
      warnOfInvalidReplay(settings, reply, status);
    },
    takeChunk: (chunk) => !capture.isOpen || capture.callReal("write", chunk),
    takeEnd(chunk) {
      if (capture.isOpen) return void capture.callReal("end", chunk);
      capture.isOpen = true;
      if (staleCookies) dropCookies(res, staleCookies);
      mergeHead(res, reply, earlier);
      capture.callReal("end", reply.body);
    },
  });
}

/**
 * @param {import("../engine/engine").Engine} engine
 * @param {import("../options/options").Settings} settings
 * @param {import("../http/request").Request} req
 * @param {import("../base/response").Response} res
 * @param {import("../http/identity").View & Pick<import("../http/request").Hooks, "getHeaders">} view
 * @returns {Promise<Admission>}
 */
function admit(engine, settings, req, res, view) {
  return new Promise((resolve, reject) =>
    guardRequest(engine, settings, req, res, {
      ...view,
      run(execution) {
        execution?.capture();
        if (execution) expectErrors(req, execution);
        resolve({ runs: true });
      },
      fail: reject,
      // Resolve one microtask later, so that answer() wins if it is called next.
      takeOver: () => void Promise.resolve({ runs: false }).then(resolve),
      answer(reply) {
        const staleCookies = isStale(settings, reply, req.headers) ? [] : undefined;
        answerLast(settings, res, reply, view.getHeaders?.() ?? getHeaders(res), staleCookies);
        const admission = { runs: false, status: reply.status, code: reply.code, staleCookies };
        resolve(parseBody(reply).then((value) => ({ ...admission, value })));
      },
    }),
  );
}

module.exports = { admit };
