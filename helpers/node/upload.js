// Waits for a request's body before its transaction begins, so that a slow upload holds no connection of the pool.
"use strict";

// If a body is larger than this, its handler starts before the upload ends, and reads the rest at its own pace.
const BUFFERED_MAX = 16 * 1024 * 1024;
// The approximate memory overhead of each chunk, in bytes.
const CHUNK_COST = 128;

/**
 * Lets awaitUpload() skip a request without a body. In Bun, such a request does not end until it is read, so the wait
 * would hang.
 * @param {import("node:http").IncomingMessage} req
 */
const hasBody = ({ headers }) => Number(headers["content-length"]) > 0 || "transfer-encoding" in headers;

/**
 * Waits until the body has arrived, or BUFFERED_MAX is reached. The body stays in the request's stream, for the handler
 * to read. Waits only in HTTP/1, and only if no other code has begun to read the body.
 * @param {import("node:http").IncomingMessage} req
 */
async function awaitUpload(req) {
  const isArriving = req.complete === false && req.httpVersionMajor === 1 && req.socket?.readable && !req.destroyed;
  if (!isArriving || !hasBody(req) || req.readableFlowing !== null) return;
  const { push } = req;
  let room = BUFFERED_MAX;
  await new Promise((resolve) => {
    req.push = (chunk, encoding) => {
      room -= (chunk?.length ?? 0) + CHUNK_COST;
      if (chunk === null || room <= 0) resolve(undefined);
      return push.call(req, chunk, encoding) || room > 0;
    };
    req.once("close", resolve);
    req.socket.resume(); // Node may have paused the socket because the request's buffer was full.
  });
  req.push = push;
  if (req.destroyed) throw new Error("idem: the connection was closed before the request's end");
}

module.exports = { awaitUpload };
