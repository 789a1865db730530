// The sockets of a Redis store, for wasm/stream.c.
"use strict";
const { isIP } = require("node:net");
const { Socket } = require("./socket");
const { explainError, makeContext, makeOptions, readDefaultAuthorities, readPem } = require("./tls");

const STREAM = { WANTS_READ: -1, WANTS_WRITE: -2, BROKEN: -3, ENDED: -4 };
const VERIFY = { FULL: 0, NONE: 2 };
const KEEPALIVE = { keepAlive: true, keepAliveInitialDelay: 15_000 };

/** @param {Socket} socket */
function explain({ error, isUntrusted }) {
  const failure = explainError(error);
  if (!isUntrusted) return failure;
  const cause = `its certificate is not to be trusted: ${failure}`;
  if (failure.includes("hostname mismatch")) return `${cause}: set server_name=NAME to the name in it`;
  if (/SELF_SIGNED|UNABLE_TO/.test(error?.code ?? ""))
    return `${cause}: set ca=FILE to its authority, or accept any certificate with verify=none`;
  return cause;
}

/** @type {(certificate: import("node:crypto").X509Certificate, name: string, uriNames: string[]) => boolean} */
function isMadeFor(certificate, name, uriNames) {
  if (!isIP(name)) return Boolean(certificate.checkHost(name));
  return Boolean(certificate.checkIP(name)) || uriNames.some((each) => certificate.checkHost(each));
}

/** @type {(heap: import("./heap").Heap, requestTurn: () => void) => import("./heap").Imports} */
function importStream(heap, requestTurn) {
  /** @type {(fd: number) => Socket} */
  const socketOf = heap.get;
  /** @type {(option: string, path: number) => Buffer | undefined} */
  const readOption = (option, path) => (path ? readPem(option, heap.readText(path)) : undefined);

  /** @type {(socket: Socket, why: number, capacity: number) => number} */
  function reportEnd(socket, why, capacity) {
    if (!socket.error) return STREAM.ENDED;
    heap.writeText(why, capacity, explain(socket));
    return STREAM.BROKEN;
  }

  return {
    tls_load(ca, cert, key, verify, why, capacity) {
      try {
        const context = makeContext({
          ca: ca || verify === VERIFY.NONE ? readOption("ca", ca) : readDefaultAuthorities(),
          cert: readOption("cert", cert),
          key: readOption("key", key),
        });
        return heap.addHandle({ context, verify, uriNames: [] });
      } catch (/** @type {any} */ error) {
        heap.writeText(why, capacity, error.message);
        return 0;
      }
    },
    tls_accept_name: (settings, name) => heap.get(settings).uriNames.push(heap.readText(name)),

    stream_connect(address, port) {
      const host = heap.readText(address);
      const target = port ? { host, port: Number(heap.readText(port)), ...KEEPALIVE } : { path: host };
      return heap.addHandle(new Socket(target, requestTurn));
    },
    stream_secure(fd, settings, expectedName, sentName) {
      const { context, verify, uriNames } = heap.get(settings);
      const name = heap.readText(expectedName);
      const options = makeOptions({
        context,
        verifies: verify !== VERIFY.NONE,
        hasName: (certificate) => verify !== VERIFY.FULL || isMadeFor(certificate, name, uriNames),
        sentName: heap.readText(sentName),
      });
      socketOf(fd).secure(options);
    },
    stream_handshake(fd, why, capacity) {
      const socket = socketOf(fd);
      if (socket.isEnded) return reportEnd(socket, why, capacity);
      return socket.isBusy ? STREAM.WANTS_WRITE : 0;
    },
    stream_read(fd, out, length, why, capacity) {
      const socket = socketOf(fd);
      const { received } = socket;
      if (received.length > 0) return received.take(Math.min(length, received.length)).copy(heap.bytes, out);
      return socket.isEnded ? reportEnd(socket, why, capacity) : STREAM.WANTS_READ;
    },
    stream_write(fd, address, length) {
      const socket = socketOf(fd);
      if (socket.isEnded) return STREAM.ENDED;
      if (!socket.isWritable) return STREAM.WANTS_WRITE;
      socket.write(Buffer.from(heap.view(address, length)));
      return length;
    },
    stream_close: (fd) => heap.removeHandle(fd).close(),
  };
}

module.exports = { importStream };
