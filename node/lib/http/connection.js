// Notifies a request that its connection is about to close, and lets the request delay the close.
//
// Handlers and pipes stop when their connection closes, which would leave the key in doubt or record half a response.
// Express also closes the connection if a handler throws after answering, while that answer may still be waiting for
// the store.
"use strict";
const { Socket } = require("node:net");
const { isInUse, undoAtLastClose, unwrapMethod, wrapMethod } = require("../base/lifetime");

/** @typedef {{ delaysClose(byClient: boolean): boolean }} Watcher */

const NETWORK_ERRORS = ["ECONNRESET", "ECONNABORTED", "EPIPE", "ETIMEDOUT", "EHOSTUNREACH", "ENETUNREACH"];
/** @type {WeakMap<Socket, Connection>} */
const connections = new WeakMap();

class Connection {
  /** @type {Watcher[]} Several, if requests are pipelined. */
  watchers = [];
  /** @type {(() => void) | undefined} */
  delayed;
  onEnd = () => this.#hideEnd();

  /** @param {Socket} socket */
  constructor(socket) {
    this.socket = socket;
    wrapMethod(socket, "destroy", (link) => (/** @type {[NodeJS.ErrnoException?]} */ ...args) => {
      const byClient = args[0] ? NETWORK_ERRORS.includes(args[0].code ?? "") : socket.readableEnded && !this.delayed;
      if (this.watchers.filter((watcher) => watcher.delaysClose(byClient)).length === 0)
        return link.inner.apply(socket, args);
      this.delayed ??= () => link.inner.apply(socket, args);
      if (byClient) this.#hideEnd();
      return socket;
    });
    if (socket.readableEnded) this.#hideEnd();
    else socket.once("end", this.onEnd);
    undoAtLastClose(socket, restoreSocket);
  }

  /**
   * Makes an ended socket look open while a guarded request still uses it. Otherwise Express's parsers would skip the
   * body, sendFile() would never answer, and compression would stall.
   */
  #hideEnd() {
    const open = { configurable: true, get: () => this.watchers.length > 0, set() {} };
    Object.defineProperty(this.socket, "readable", open);
    if (!this.socket.writable) Object.defineProperty(this.socket, "writable", open).write = () => true;
  }

  /**
   * Sends these last bytes to the client, and ends the socket without letting handlers notice.
   * @param {Buffer} bytes
   */
  hangUp(bytes) {
    this.socket.end(bytes);
    this.#hideEnd();
  }

  /** @param {Watcher} watcher */
  remove(watcher) {
    if (this.watchers.at(-1) === watcher) this.watchers.pop();
    else this.watchers = this.watchers.filter((other) => other !== watcher);
    if (this.watchers.length > 0) return;
    if (this.delayed) this.delayed();
    else if (this.socket.writableEnded) this.socket.destroySoon();
    if (!isInUse()) restoreSocket(this.socket);
  }
}

/**
 * Undoes the changes to the socket. If the socket still has watchers, remove() calls this again after the last watcher.
 * @param {Socket} socket
 */
function restoreSocket(socket) {
  const connection = connections.get(socket);
  if (!connection || connection.watchers.length > 0) return;
  connections.delete(socket);
  unwrapMethod(socket, "destroy");
  socket.off("end", connection.onEnd);
}

/**
 * Registers a watcher, which is called when the request's connection closes. Returns the Connection, on which the
 * caller must later call remove(). For HTTP/2 it returns undefined, and the watcher cannot delay the close.
 * @param {import("node:http").IncomingMessage} req
 * @param {import("node:http").ServerResponse} res
 * @param {Watcher} watcher
 */
function watch(req, res, watcher) {
  const { socket } = req;
  let connection = connections.get(socket);
  if (!connection && req.httpVersionMajor === 1 && socket instanceof Socket)
    connections.set(socket, (connection = new Connection(socket)));
  if (connection) connection.watchers.push(watcher);
  else res.once("close", () => watcher.delaysClose(false));
  if (socket?.destroyed) watcher.delaysClose(false);
  return connection;
}

module.exports = { watch };
