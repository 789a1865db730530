// The option opentelemetry, which takes the application's own copy of @opentelemetry/api.
"use strict";

// The context key that getRPCMetadata() of @opentelemetry/core reads. It is copied here, so that applications need not
// install that package.
const REQUEST_KEY = "OpenTelemetry SDK Context Key RPC_METADATA";

/** @type {(api: any) => import("../engine/hook").Listener} Returns a hook that puts each result on its span. */
function makeAnnotator({ context, createContextKey, trace }) {
  if (!context?.active || !trace?.getSpan || !createContextKey) {
    throw new TypeError(
      'idem: the option opentelemetry takes a module: import * as opentelemetry from "@opentelemetry/api"',
    );
  }
  const requestKey = createContextKey(REQUEST_KEY);
  return ({ result, code, id, attempt }) => {
    const active = context.active();
    // Prefer the request's span, because the active span may be a middleware's. Skip a span that has ended, because a
    // job can outlast its request.
    const span = [active.getValue(requestKey)?.span, trace.getSpan(active)].find((each) => each?.isRecording());
    span?.setAttributes({
      "idempotency.result": result,
      "idempotency.code": code,
      "idempotency.id": id,
      "idempotency.attempt": attempt,
    });
  };
}

module.exports = { makeAnnotator };
