// Holds a ServerResponse back until its transaction has ended.
"use strict";

function hold(res) {
  const { end, write, writeHead, flushHeaders } = res;
  const restore = () => Object.assign(res, { end, write, writeHead, flushHeaders });
  const earlierHeaders = structuredClone(res.getHeaders());
  let endArguments, failure, settle;
  const settled = new Promise((resolve) => (settle = resolve));

  // It does not throw: an exception in a stream's callback would end the process.
  function fail(reason) {
    failure ??= reason;
    settle();
    return res;
  }
  const refuseStream = () => fail("a streamed response cannot be recorded: use res.send(), res.json() or res.end()");

  res.write = res.writeHead = res.flushHeaders = refuseStream;
  res.end = (...args) => {
    if (endArguments) return fail("the handler has answered twice");
    endArguments = args;
    settle();
    return res;
  };
  const unpipe = (source) => {
    source.unpipe(res);
    source.destroy();
    refuseStream();
  };
  res.on("pipe", unpipe);
  res.once("close", () => fail("the connection was closed before the answer"));

  return {
    // Resolves when the handler has ended the response.
    async response() {
      await settled;
      if (failure) throw new Error(`idem: ${failure}`);
      const [chunk, encoding] = endArguments.filter((argument) => typeof argument !== "function");
      return { status: res.statusCode, headers: res.getHeaders(), body: Buffer.from(chunk ?? "", encoding) };
    },
    send() {
      restore().end(...endArguments);
    },
    // The error's response must not carry the status or the cookies of work that was rolled back.
    discard() {
      restore().off("pipe", unpipe);
      if (res.headersSent) return;
      res.statusCode = 500;
      for (const name of res.getHeaderNames()) res.removeHeader(name);
      for (const [name, value] of Object.entries(earlierHeaders)) res.setHeader(name, value);
    },
  };
}

module.exports = { hold };
