// What an operating system gives to C: the process's identity, files, addresses, and the state of descriptors.
"use strict";
const dns = require("node:dns");
const { closeSync, constants, fstatSync, openSync, readSync } = require("node:fs");
const { hostname } = require("node:os");
const { isAbsolute, resolve } = require("node:path");

/** @type {Record<string, number>} As WASI numbers them. */
const ERRNO = {
  EACCES: 2,
  EADDRNOTAVAIL: 4,
  EAFNOSUPPORT: 5,
  EAGAIN: 6,
  ECONNREFUSED: 14,
  ECONNRESET: 15,
  EHOSTUNREACH: 23,
  EIO: 29,
  EISDIR: 31,
  EMFILE: 33,
  ENETUNREACH: 40,
  ENOENT: 44,
  ENOSYS: 52,
  ENOTDIR: 54,
  EPERM: 63,
  ETIMEDOUT: 73,
};

/** @param {any} error */
const toErrno = (error) => ERRNO[error.code] ?? ERRNO.EIO;

/** @param {() => number} call */
function orNegatedErrno(call) {
  try {
    return call();
  } catch (error) {
    return -toErrno(error);
  }
}

/** @type {(heap: import("./heap").Heap, requestTurn: () => void) => import("./heap").Imports} */
function importSystem(heap, requestTurn) {
  return {
    time_of_day_ms: () => Date.now(),
    host_process: () => process.pid,
    host_user: () => process.geteuid?.(),
    host_name: (out, capacity) =>
      orNegatedErrno(() => {
        heap.writeText(out, capacity, hostname());
        return 0;
      }),

    file_open: (path) =>
      orNegatedErrno(() =>
        heap.addHandle({ file: openSync(heap.readText(path), constants.O_RDONLY | constants.O_NONBLOCK) }),
      ),
    file_mode: (fd) => orNegatedErrno(() => fstatSync(heap.get(fd).file).mode),
    file_read: (fd, out, length) => orNegatedErrno(() => readSync(heap.get(fd).file, heap.view(out, length))),
    file_resolve(address, out, capacity) {
      const path = heap.readText(address);
      heap.writeText(out, capacity, resolve(path));
      return !isAbsolute(path);
    },

    lookup_start(host, onlyConfigured) {
      const lookup = { isReadable: false, found: [] };
      dns.lookup(heap.readText(host), { all: true, hints: onlyConfigured ? dns.ADDRCONFIG : 0 }, (error, found) => {
        Object.assign(lookup, { isReadable: true, found: error ? [] : found });
        requestTurn();
      });
      return heap.addHandle(lookup);
    },
    lookup_take(fd, out, capacity) {
      const last = heap.get(fd).found.pop();
      if (last) heap.writeText(out, capacity, last.address);
      return last !== undefined;
    },

    socket_peer: (fd, out, capacity) => heap.writeText(out, capacity, heap.get(fd).peer),
    socket_error: (fd) => heap.get(fd).connectError && toErrno(heap.get(fd).connectError),
    socket_duplicate: (fd) => heap.addHandle(heap.get(fd)),
    is_readable: (fd) => heap.get(fd).isReadable,
    is_writable: (fd) => heap.get(fd).isWritable,
    descriptor_close(fd) {
      const { file } = heap.removeHandle(fd);
      if (file !== undefined) closeSync(file);
    },
  };
}

module.exports = { ERRNO, importSystem };
