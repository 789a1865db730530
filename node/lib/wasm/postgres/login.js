// Logs in through pg, by libpq's rules. The errors here copy libpq's wording, because the store recognizes some of
// libpq's messages.
"use strict";
const { clearTimeout, setTimeout } = require("node:timers");
const { describeFault } = require("../tls");
const { loadPg, tapMessages } = require("./pg");
const { loadSecurity } = require("./security");
const { findPassword } = require("./settings");

const CANCEL_MS = 5000;
const KEEPALIVE_S = 15;

class Login {
  /**
   * @type {any} pg's Client for the latest connection attempt. It only logs in, so its queue of queries is never used.
   */
  client;
  usedPassword = false;
  #settings;
  #reachMs;
  #onMessage;
  #isClosed = false;
  #progress = { isReached: false, awaitsProof: false, isBound: false, isAccepted: false, isReady: false };

  /**
   * @param {import("./settings").Settings} settings
   * @param {number} reachMs The timeout for the TCP connection, or 0 for none.
   * @param {(message: any, body: Buffer) => void} onMessage Gets the messages that follow the login.
   */
  constructor(settings, reachMs, onMessage) {
    this.#reachMs = reachMs;
    this.#settings = settings;
    this.#onMessage = onMessage;
  }

  get #host() {
    return this.#settings.hostaddr || this.#settings.host;
  }

  /** Resolves to pg's Connection. With sslmode "allow" or "prefer", a refused login is retried with TLS toggled. */
  async run() {
    const mode = this.#host.startsWith("/") ? "disable" : this.#settings.sslmode;
    const wantsTls = mode !== "disable" && mode !== "allow";
    try {
      return await this.#attempt(wantsTls);
    } catch (/** @type {any} */ first) {
      const { isReached, isAccepted } = this.#progress;
      if (this.#isClosed || !isReached || isAccepted || (mode !== "allow" && mode !== "prefer")) throw first;
      return this.#attempt(!wantsTls).catch((second) => {
        const addsNothing = first.message === second.message || first.message.includes("does not support SSL");
        if (addsNothing) throw second;
        throw Object.assign(new Error(`${first.message}; then: ${second.message}`), { code: first.code });
      });
    }
  }

  /** @param {boolean} wantsTls */
  async #attempt(wantsTls) {
    const settings = this.#settings;
    this.client = new (loadPg().Client)({
      host: this.#host,
      port: settings.port,
      user: settings.user,
      database: settings.dbname,
      password: () => this.#givePassword(),
      options: settings.options,
      application_name: settings.application_name || settings.fallback_application_name,
      ssl: wantsTls && loadSecurity(settings),
      enableChannelBinding: wantsTls && settings.channel_binding !== "disable",
      keepAlive: settings.keepalives !== "0",
      keepAliveInitialDelayMillis: 1000 * (Number(settings.keepalives_idle) || KEEPALIVE_S),
    });
    const wire = this.client.connection;
    this.#progress = { isReached: false, awaitsProof: false, isBound: false, isAccepted: false, isReady: false };
    wire.once("connect", () => (this.#progress.isReached = true));
    const timer = this.#reachMs ? setTimeout(() => this.#giveUpAddress(), this.#reachMs) : undefined;
    tapMessages(wire, (message, body) =>
      this.#progress.isReady ? this.#onMessage(message, body) : this.#check(message),
    );
    try {
      await new Promise((resolve, reject) => this.client.on("error", reject).connect().then(resolve, reject));
    } catch (error) {
      wire.stream.destroy();
      const { code, words } = describeFault(error, wire.stream);
      throw Object.assign(new Error(words), { code });
    } finally {
      clearTimeout(timer);
    }
    for (const event of wire.eventNames()) if (event !== "message") wire.removeAllListeners(event);
    return wire.on("error", () => {});
  }

  #giveUpAddress() {
    if (!this.#progress.isReached)
      this.client.connection.stream.destroy(Object.assign(new Error("timeout expired"), { code: "ETIMEDOUT" }));
  }

  #givePassword() {
    this.usedPassword = true;
    const password = findPassword(this.#settings);
    if (!password) throw new Error("no password supplied");
    return password;
  }

  /**
   * Checks each message of the login. pg itself cannot require channel binding, and would accept a server that skips
   * its SCRAM proof.
   * @param {any} message
   */
  #check({ name, mechanisms }) {
    const progress = this.#progress;
    if (name === "error" || name === "notice") return;
    if (progress.awaitsProof && name !== "authenticationSASLContinue" && name !== "authenticationSASLFinal")
      throw new Error("the server has not proved that it knows the password");
    if (name === "authenticationSASL") {
      progress.awaitsProof = true;
      progress.isBound = Boolean(this.client.enableChannelBinding) && mechanisms.includes("SCRAM-SHA-256-PLUS");
    }
    if (this.#settings.channel_binding === "require" && !progress.isBound)
      throw new Error('channel_binding=require needs TLS, a SCRAM login, and the package "pg" 8.14 or later');
    if (name === "authenticationCleartextPassword" || name === "authenticationMD5Password")
      if (progress.isBound) throw new Error("the server has asked for the password twice");
    if (name === "authenticationSASLFinal") progress.awaitsProof = false;
    if (name === "authenticationOk") progress.isAccepted = true;
    if (name === "readyForQuery") progress.isReady = true;
  }

  /**
   * Asks the server to cancel the running statement. If that fails, the statement ends when the server notices that the
   * connection is gone.
   */
  cancelStatement() {
    const { port, processID, secretKey } = this.client;
    const wire = new (loadPg().Connection)();
    tapMessages(wire, () => {});
    wire.on("error", () => {}).once("connect", () => wire.cancel(processID, secretKey));
    wire.stream.setTimeout(CANCEL_MS, () => wire.stream.destroy());
    if (this.#host.startsWith("/")) wire.connect(`${this.#host}/.s.PGSQL.${port}`);
    else wire.connect(port, this.#host);
  }

  close() {
    this.#isClosed = true;
    this.client?.connection.stream.destroy();
  }
}

module.exports = { Login };
