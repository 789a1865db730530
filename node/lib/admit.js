// A guard that returns a promise, for frameworks whose outer layers go on after the handler: Koa and NestJS.
//
// A record has the response as those layers have left it. So they also finish after a replay or a refusal, but what
// they then send is replaced by that answer. Otherwise an envelope would be put around a body twice.
"use strict";
const { Capture } = require("./capture");
const { expectErrors } = require("./errors");
const { guardRequest } = require("./request");
const { applyReply, getHeaders } = require("./response");

/** @typedef {import("./wire").Reply} Reply */

/**
 * @typedef {object} Admission
 * @property {boolean} runs Whether to call the handler. The others are for outer layers, if not.
 * @property {number} [status] Undefined: there is nothing to send any more.
 * @property {unknown} [value] Stands for the handler's result.
 */

const ABOUT_BODY = /^(content-(?!security).*|etag|last-modified|location|transfer-encoding)$/;

/** @param {Reply} reply */
function parseBody({ body }) {
  try {
    return JSON.parse(body.toString());
  } catch {
    return Buffer.from(body);
  }
}

/**
 * Sends the reply when the framework ends its own response, with those of its headers that are not about its body.
 * @type {(res: import("./response").Response, reply: Reply, earlier: import("./response").Headers) => void}
 */
function answerLast(res, reply, earlier) {
  const capture = new Capture(res, {
    takeHead() {},
    takeChunk: () => true,
    takeEnd() {
      capture.isOpen = true;
      for (const name of res.getHeaderNames()) if (ABOUT_BODY.test(name) && !earlier.has(name)) res.removeHeader(name);
      if (!("stream" in res)) res.statusMessage = "";
      applyReply(res, reply);
      capture.callReal("end", reply.body);
    },
  });
}

/**
 * @param {import("./engine").Engine} engine
 * @param {import("./options").Settings} settings
 * @param {import("./request").Request} req
 * @param {import("./response").Response} res
 * @param {import("./identity").View & Pick<import("./request").Hooks, "getHeaders">} view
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
      takeOver: () => void Promise.resolve({ runs: false }).then(resolve), // unless answer() follows
      answer(reply) {
        answerLast(res, reply, view.getHeaders?.() ?? getHeaders(res));
        resolve({ runs: false, status: reply.status, value: parseBody(reply) });
      },
    }),
  );
}

module.exports = { admit };
