// One Idem object's use of a store: when it opens the store, what it needs of it, and when it lets it go.
"use strict";
const { AsyncResource } = require("node:async_hooks");
const cluster = require("node:cluster");
const { clearTimeout, setTimeout } = require("node:timers");
const { isPostgres } = require("./binding");
const { expectBodies, startTapping } = require("./body");
const { Channel } = require("./channel");
const { Counters } = require("./counters");
const { addUser, removeUser } = require("./lifetime");
const { IdemError, warn } = require("./report");
const { expectVisitors, forgetVisitors } = require("./visitor");

/** @typedef {import("./options").Settings} Settings */

/** @type {Map<string, Channel>} The stores of createIdem() by their URIs, so that a hot reload opens none again. */
const shared = new Map();

/** @type {(uri: string | Error, settings: Settings) => Channel} A store must not keep its first request's context. */
const openChannel = AsyncResource.bind((uri, settings) => new Channel(uri, settings));

/** @param {string} uri */
function findKind(uri) {
  return isPostgres(uri) ? "postgres" : (/^(memory|lmdb):/.exec(uri)?.[1] ?? (uri && "redis"));
}

function mayHaveReplicas() {
  const { KUBERNETES_SERVICE_HOST, NODE_ENV } = process.env;
  return Boolean(KUBERNETES_SERVICE_HOST || NODE_ENV === "production" || Reflect.get(cluster, "isWorker"));
}

class Engine {
  counters = new Counters();
  hasTransactions = false;
  /** @type {Map<string, string>} The source of the work, by the ids of recent jobs. */
  recentWork = new Map();
  /** @type {Channel | undefined} */
  #channel;
  #needsSharedStore;
  #active = 0;
  /** @type {Promise<void> | undefined} */
  #closing;
  #isOverdue = false;
  #whenIdle = () => {};
  #uri;
  #hasKeyFile;

  /**
   * @param {string} uri It is empty if none was given.
   * @param {import("./binding").Binding} binding It checks options and summarizes bodies, which needs no store.
   * @param {Settings} settings
   * @param {boolean} isLazy For createIdem(): the store is opened whenever it is needed, and is shared.
   */
  constructor(uri, binding, settings, isLazy) {
    const query = new URLSearchParams(uri.slice(uri.lastIndexOf("?")));
    this.binding = binding;
    this.settings = settings;
    this.kind = findKind(uri);
    this.schema = query.get("schema") ?? "idem";
    this.#uri = uri;
    this.#hasKeyFile = query.has("key_file");
    this.isLazy = isLazy;
    this.#needsSharedStore = settings.refusesLocalStore;
    addUser();
    startTapping(binding);
    expectBodies(settings);
    expectVisitors(this, settings);
  }

  // ---- what the store must offer ----

  /** @param {boolean} needsSharedStore */
  #findFault(needsSharedStore) {
    if (!this.#uri) {
      return new TypeError(
        "idem: the option store is empty, as it is when IDEM_STORE_URI is not set. " +
          'Set it to a URI such as "redis://localhost", or to "memory:" in development.',
      );
    }
    if (needsSharedStore && this.kind === "memory" && mayHaveReplicas()) {
      return new TypeError(
        "idem: in production, in a cluster or under Kubernetes, each process would have its own memory: store and " +
          'execute each key again. Use LMDB, Redis or PostgreSQL, or set the option localStore to "allow".',
      );
    }
    return undefined;
  }

  /** Throws if a transaction cannot write this store's records. */
  requireTransactions() {
    if (this.#uri && (this.kind !== "postgres" || this.#hasKeyFile || this.#channel?.isEncrypted))
      throw new TypeError("idem: the option transaction needs a PostgreSQL store without key_file");
  }

  /**
   * Throws if the store does not fit a route. Before its first use, ready() and requests fail instead, since a build
   * loads the routes without the real store.
   * @param {Settings} settings
   */
  addRoute(settings) {
    if (this.#channel?.hasEnded === false) {
      const fault = this.#findFault(settings.refusesLocalStore);
      if (fault) throw fault;
      if (settings.options.transaction) this.requireTransactions();
    }
    this.hasTransactions ||= Boolean(settings.options.transaction);
    this.#needsSharedStore ||= settings.refusesLocalStore;
    if (this.#closing) return;
    expectBodies(settings);
    expectVisitors(this, settings);
  }

  // ---- opening ----

  get isClosed() {
    return this.#closing !== undefined || (!this.isLazy && Boolean(this.#channel?.hasEnded));
  }

  refuseIfClosed() {
    if (this.isClosed) throw new IdemError("store-unavailable", "the store is closed, so nothing was executed", 503);
  }

  /** Returns a channel that is open, or is being opened. */
  connect() {
    this.refuseIfClosed();
    if (this.#channel && !this.#channel.hasEnded) return this.#channel;
    const fault = this.#findFault(this.#needsSharedStore);
    const mayShare = this.isLazy && !fault;
    let channel = mayShare ? shared.get(this.#uri) : undefined;
    if (!channel || channel.hasEnded) channel = openChannel(fault ?? this.#uri, this.settings);
    if (mayShare) shared.set(this.#uri, channel);
    channel.settings = this.settings;
    channel.users++;
    return (this.#channel = channel);
  }

  // ---- exchanges ----

  /**
   * Begins an exchange, for which close() waits.
   * @param {import("./channel").Receiver} exchange
   */
  add(exchange) {
    const channel = this.connect();
    this.#active++;
    return { channel, number: channel.add(exchange, this) };
  }

  noteEnd() {
    if (--this.#active === 0) this.#whenIdle();
  }

  flush() {
    this.#channel?.flush();
  }

  // ---- closing ----

  /** @param {number} graceMs */
  async #close(graceMs) {
    if (this.#active > 0) await new Promise((resolve) => (this.#whenIdle = () => resolve(undefined)));
    const channel = this.#channel;
    if (!channel || --channel.users > 0) return;
    if (shared.get(this.#uri) === channel) shared.delete(this.#uri);
    if (this.#isOverdue) channel.abandon();
    await channel.close(graceMs);
  }

  /** @param {number} graceMs How long the driver may go on with records that the store has failed to take. */
  close(graceMs) {
    forgetVisitors(this);
    return (this.#closing ??= this.#close(graceMs).finally(removeUser));
  }

  /** @param {number} timeoutMs After it, the keys of running handlers are left in doubt. */
  closeWithin(timeoutMs) {
    const timer = setTimeout(() => {
      const message =
        `close() has reached its timeout with ${this.counters.requestsInFlight} requests or jobs unfinished. ` +
        'Find the keys that are left in doubt with "npx idem-middleware list --state in_doubt". ' +
        "Give close() more time than your slowest handler needs.";
      warn(this.settings, "closed-early", message);
      this.#isOverdue = true;
      if (this.#channel && this.#channel.users > 1) this.#channel.giveUp(this);
      else this.#channel?.abandon();
    }, timeoutMs);
    return this.close(timeoutMs + this.settings.lease).finally(() => clearTimeout(timer));
  }
}

module.exports = { Engine };
