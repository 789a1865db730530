// Holds a ServerResponse back until its transaction has ended.
"use strict";
const { bytesOf } = require("./arguments");

// Sets the headers given to writeHead(): an object, a list of pairs, or a flat list of names and values. They replace
// earlier headers with the same names.
function setHeaders(res, headers) {
  let list = Array.isArray(headers) ? headers : Object.entries(headers);
  if (Array.isArray(list[0])) list = list.flat();
  for (let i = 0; i < list.length; i += 2) res.removeHeader(list[i]);
  for (let i = 0; i < list.length; i += 2) {
    res.setHeader(list[i], res.hasHeader(list[i]) ? [res.getHeader(list[i]), list[i + 1]].flat() : list[i + 1]);
  }
}

function hold(res) {
  const { end, write, writeHead, flushHeaders } = res;
  const restore = () => Object.assign(res, { end, write, writeHead, flushHeaders });
  const earlierHeaders = structuredClone(res.getHeaders());
  const chunks = [];
  // Each copy of a large body makes V8 collect all its garbage sooner.
  const joinChunks = () => (chunks.length === 1 ? chunks[0] : Buffer.concat(chunks));
  let ended, whenSent, failure, settle;
  const settled = new Promise((resolve) => (settle = resolve));

  // Notes the failure instead of throwing, because an exception in a stream's callback would end the process.
  function fail(reason) {
    failure ??= reason;
    settle();
    return res;
  }
  const refuseStream = () => fail("a streamed response cannot be recorded: use res.send(), res.json() or res.end()");

  // Saves the chunk from the arguments of res.write() or res.end(), and returns their callback, if any.
  function take(args) {
    const [chunk, encoding] = args.filter((argument) => typeof argument !== "function");
    if (ended) fail("the handler has answered twice");
    try {
      if (chunk !== undefined && chunk !== null) chunks.push(bytesOf(chunk, encoding));
    } catch (error) {
      fail(error);
    }
    return args.find((argument) => typeof argument === "function");
  }

  res.flushHeaders = refuseStream;
  res.writeHead = (status, reason, headers) => {
    if (ended) return fail("the handler has answered twice");
    res.statusCode = status;
    if (typeof reason === "string") res.statusMessage = reason;
    setHeaders(res, (typeof reason === "string" ? headers : (headers ?? reason)) ?? {});
    return res;
  };
  res.write = (...args) => {
    const callback = take(args);
    if (callback) process.nextTick(callback);
    return true;
  };
  res.end = (...args) => {
    if (ended && args.length === 0) return res; // as in res.json(...).end()
    whenSent = take(args);
    ended = true;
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
    hasFailed: () => failure !== undefined,
    // Resolves when the handler has ended the response.
    async response() {
      await settled;
      if (failure) throw typeof failure === "string" ? new Error(`idem: ${failure}`) : failure;
      const headers = Object.entries(res.getHeaders())
        // Omit a Content-Encoding that earlier middleware has set. The recorded body is not encoded: that middleware
        // only encodes what send() writes later.
        .filter(([name, value]) => name !== "content-encoding" || value !== earlierHeaders[name])
        .map(([name, value]) => [name, [value].flat().map(String)]); // As Node sends them.
      return { status: Number(res.statusCode), headers, body: joinChunks() };
    },
    send() {
      restore().end(joinChunks(), whenSent);
    },
    // The error's response must not carry the status or the cookies of work that was rolled back.
    discard() {
      restore().off("pipe", unpipe);
      if (res.headersSent) return;
      res.statusCode = 500;
      res.statusMessage = undefined;
      for (const name of res.getHeaderNames()) res.removeHeader(name);
      for (const [name, value] of Object.entries(earlierHeaders)) res.setHeader(name, value);
    },
  };
}

module.exports = { hold };
