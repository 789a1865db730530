// A socket that is polled, as C expects. It never connects again, and never repeats a write.
"use strict";
const net = require("node:net");
const tls = require("node:tls");
const { ByteQueue } = require("./queue");

class Socket {
  /** It is connecting, or shaking hands for TLS. */
  isBusy = true;
  isEnded = false;
  /** @type {NodeJS.ErrnoException | undefined} */
  error;
  received = new ByteQueue();
  /** @type {any} */
  #socket;
  #onChange;
  #isFull = false;

  /**
   * @param {net.NetConnectOpts} target
   * @param {() => void} onChange
   */
  constructor(target, onChange) {
    this.#onChange = onChange;
    this.#listen(net.connect({ ...target, noDelay: true }), "connect");
  }

  /** @type {(socket: net.Socket, readyEvent: string) => void} */
  #listen(socket, readyEvent) {
    this.#socket = socket;
    this.isBusy = true;
    socket.on("error", this.#end).on("end", () => this.#end());
    socket.once(readyEvent, () => {
      this.isBusy = false;
      this.#onChange();
    });
    socket.on("data", (chunk) => {
      this.received.add(chunk);
      this.#onChange();
    });
  }

  /** @param {Error} [error] */
  #end = (error) => {
    this.error ??= error;
    this.isEnded = true;
    this.#onChange();
  };

  /** @param {tls.ConnectionOptions} options */
  secure(options) {
    // Anybody on the way could have sent those bytes, and they would pass for the server's.
    if (this.received.length > 0) this.close(new Error("the server sent unencrypted data before TLS"));
    if (this.isEnded) return;
    const secured = tls.connect({ ...options, socket: this.#socket.removeAllListeners("data") });
    this.#listen(secured, "secureConnect");
  }

  get isReadable() {
    return this.received.length > 0 || this.isEnded;
  }

  /** Node holds at most one write, so that little can reach the server late. */
  get isWritable() {
    this.#isFull = this.#socket.writableLength > 0;
    return this.isEnded || (!this.isBusy && !this.#isFull);
  }

  get connectError() {
    return this.isBusy ? this.error : undefined;
  }

  /** Whether it has ended because of the server's certificate. */
  get isUntrusted() {
    return this.isBusy && Boolean(this.#socket.authorizationError);
  }

  /** @type {string} */
  get peer() {
    return this.#socket.remoteAddress ?? "";
  }

  /** @param {Buffer} bytes */
  write(bytes) {
    this.#socket.write(bytes, this.#afterWrite);
  }

  #afterWrite = () => {
    if (this.#isFull) this.#onChange();
  };

  /** @param {Error} [error] */
  close(error) {
    this.#socket.destroy();
    this.#end(error);
  }
}

module.exports = { Socket };
