// Keeps this package's transactions from taking the last connection of a pool.
//
// If transactions held all connections, work that also queries the pool would wait for ever, and block the whole
// application. A limit based on the pool's size cannot prevent that: Kysely and Prisma hide the size, and a LISTEN
// client never returns its connection.
//
// So before more transactions may work at once, a test query on the pool (the "probe") must finish while they hold
// their connections. If the probe stalls, the newest transaction is rolled back before its work begins, and queues
// again.
//
//   queued --> connecting --> connected --> working
//      ^--------------------------'
"use strict";
const { clearInterval, clearTimeout, setInterval, setTimeout } = require("node:timers");

// All copies of this package find a pool's Admission under this symbol. Raise the ".1" if run() changes.
const ADMISSION = Symbol.for("idem-transaction.admission.1");
const USUAL_SIZE = 10; // pg's default pool size; Kysely and Prisma build on pg
const STALL_MS = 250;
const PAUSE_MAX_MS = 60_000;
const IDLE_MS = 1000;
const CHECK_MS = 2500;
// A wait of this length for a connection is logged.
const LONG_WAIT_MS = 5000;
// #queue() can extend a transaction's wait beyond the pool's waitMaxMs by this time, or by waitMaxMs if that is longer.
const EXTRA_WAIT_MS = 30_000;
// A pool counts as deadlocked if it serves no query for this long, and at least as many queries are waiting as
// transactions are working.
const DEADLOCK_MS = 30_000;
const WARN_AGAIN_MS = 60_000;
const CURE =
  "Send a transaction's queries through the transaction, hold no connection while you wait for one, or enlarge the pool.";
const GIVEN_UP = `idem: the transaction was given up, because its pool had no free connection in time. ${CURE}`;
const QUEUE_AGAIN = new Error("idem: the transaction has taken the last connection of its pool");

/**
 * @typedef {object} Ticket One try at running a transaction.
 * @property {number} since When the transaction's caller began to wait.
 * @property {() => boolean} isTooLate Tells whether the transaction can no longer commit.
 * @property {(value?: unknown) => void} resume Lets the waiting transaction continue.
 * @property {(error: Error) => void} reject Fails the waiting or working transaction.
 */

class Admission {
  /** @type {Set<Ticket>} */
  #queued = new Set();
  /** @type {Set<Ticket>} */
  #connecting = new Set();
  /** @type {Set<Ticket>} */
  #connected = new Set();
  /** @type {Set<Ticket>} */
  #working = new Set();
  /** How many transactions may work at once. It is at least 1, so that a pool with one connection works. */
  #proven = 1;
  /** How many transactions may be connecting, connected or working. */
  #limit;
  #limitMax;
  /** The amount by which #limit is raised next. */
  #step = 1;
  /** @type {{ since: number, leastHeld: number } | undefined} The running test query on the pool. */
  #probe;
  /**
   * Describes the last test query on the pool that hung: the resulting #limit, the pause before #limit may rise, and
   * the time.
   */
  #lastStall = { limit: 0, pauseMs: 0, at: 0 };
  /**
   * How long the last transaction waited for its connection. This extends the timeout of the pool's test query, by at
   * most CHECK_MS.
   */
  #connectMs = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #stallTimer;
  /** @type {NodeJS.Timeout | undefined} */
  #checkTimer;
  #idleSince = 0;
  #workEndedAt = 0;
  #endedCount = 0;
  #warnedAt = -Infinity;
  #pool;

  /** @param {import("./pools").Pool} pool */
  constructor(pool) {
    this.#pool = pool;
    this.#limit = Math.max(1, (pool.size ?? USUAL_SIZE) - 1);
    this.#limitMax = pool.size ? this.#limit : Infinity;
  }

  /** The number of transactions that have a connection. */
  get #held() {
    return this.#connected.size + this.#working.size;
  }

  /**
   * Calls transact(admit), which begins a transaction and passes its work to admit().
   * @param {(admit: <T>(work: () => Promise<T>) => Promise<T>) => Promise<void>} transact May be called again, unless the work has begun.
   * @param {() => boolean} isTooLate
   */
  async run(transact, isTooLate) {
    const since = performance.now();
    for (let isFirst = true; ; isFirst = false) {
      /** @type {Ticket} */
      const ticket = { since, isTooLate, resume() {}, reject() {} };
      try {
        if (!isFirst) this.#queued = new Set([ticket, ...this.#queued]);
        await this.#queue(ticket);
        const askedAt = performance.now();
        return await new Promise((resolve, reject) => {
          ticket.reject = reject;
          transact((work) => this.#admit(ticket, askedAt, work)).then(resolve, reject);
        });
      } catch (error) {
        if (error !== QUEUE_AGAIN) throw error;
      } finally {
        this.#remove(ticket);
      }
    }
  }

  /**
   * Waits in the queue, and gives up after the pool's waitMaxMs. The wait is extended once if its likely cause is the
   * connection that this class keeps free for other queries.
   * @param {Ticket} ticket
   */
  async #queue(ticket) {
    const { waitMaxMs } = this.#pool;
    if (!waitMaxMs) return this.#wait(this.#queued, ticket);
    const endedBefore = this.#endedCount;
    const giveUp = () => ticket.reject(new Error(GIVEN_UP));
    let timer = setTimeout(() => {
      if (!isAmongFirst(this.#queued, ticket, this.#countHeldBack(endedBefore))) return giveUp();
      const deadline = ticket.since + waitMaxMs + Math.max(waitMaxMs, EXTRA_WAIT_MS);
      timer = setTimeout(giveUp, Math.max(0, deadline - performance.now()));
    }, waitMaxMs);
    return this.#wait(this.#queued, ticket).finally(() => clearTimeout(timer));
  }

  /**
   * Estimates how many queued transactions would have started if no connection were kept free. During the wait, that
   * connection would have finished the average number of transactions, and begun one more. A pool of size 1 keeps no
   * connection free.
   * @param {number} endedBefore
   */
  #countHeldBack(endedBefore) {
    if (this.#pool.size === 1) return 0;
    return 1 + Math.ceil((this.#endedCount - endedBefore) / this.#limit);
  }

  /** @type {<T>(ticket: Ticket, askedAt: number, work: () => Promise<T>) => Promise<T>} */
  async #admit(ticket, askedAt, work) {
    try {
      // Do not start the work if the caller has given up, or if #limit has fallen since the transaction left the queue.
      if (!this.#connecting.delete(ticket) || this.#held >= this.#limit) throw QUEUE_AGAIN;
      this.#connectMs = performance.now() - askedAt;
      await this.#wait(this.#connected, ticket);
      return await new Promise((resolve, reject) => {
        ticket.reject = reject;
        work().then(resolve, reject);
      });
    } finally {
      // Stop counting this transaction before its commit. An after-commit hook may begin another transaction, which
      // must not wait for this one.
      this.#remove(ticket);
    }
  }

  /** @type {(stage: Set<Ticket>, ticket: Ticket) => Promise<unknown>} */
  #wait(stage, ticket) {
    if (!this.#checkTimer) {
      // After an idle period, test again how many transactions the pool can serve at once. The application may have
      // taken a connection permanently.
      if (performance.now() - this.#idleSince > IDLE_MS) this.#proven = 1;
      this.#checkTimer = setInterval(() => this.#check(), CHECK_MS).unref();
    }
    return new Promise((resume, reject) => {
      stage.add(Object.assign(ticket, { resume, reject }));
      this.#advance();
    });
  }

  /** @param {Ticket} ticket */
  #remove(ticket) {
    const stages = [this.#queued, this.#connecting, this.#connected, this.#working];
    if (this.#working.has(ticket)) {
      this.#workEndedAt = performance.now();
      this.#endedCount++;
    }
    for (const stage of stages) stage.delete(ticket);
    if (this.#probe) this.#probe.leastHeld = Math.min(this.#probe.leastHeld, this.#held);
    this.#advance();
    if (stages.some((stage) => stage.size > 0)) return;
    clearInterval(this.#checkTimer);
    this.#checkTimer = undefined;
    this.#idleSince = performance.now();
  }

  /**
   * Lets waiting transactions connect or start their work, as far as the limits allow. If connected transactions must
   * still wait, sends a test query to see whether the pool has a free connection.
   */
  #advance() {
    const isPaused = performance.now() - this.#lastStall.at < this.#lastStall.pauseMs;
    if (this.#queued.size > 0 && this.#proven >= this.#limit && this.#limit < this.#limitMax && !isPaused) {
      this.#limit = Math.min(this.#limit + this.#step, this.#limitMax);
      this.#step *= 2;
    }
    move(this.#connected, this.#working, this.#proven - this.#working.size);
    move(this.#queued, this.#connecting, this.#limit - this.#held - this.#connecting.size);
    if (this.#connected.size === 0) return this.#stopStallTimer();
    this.#stallTimer ??= setTimeout(() => this.#freeConnection(), STALL_MS + Math.min(this.#connectMs, CHECK_MS));
    this.#sendProbe();
  }

  #stopStallTimer() {
    clearTimeout(this.#stallTimer);
    this.#stallTimer = undefined;
  }

  async #sendProbe() {
    if (this.#probe) return;
    const probe = (this.#probe = { since: performance.now(), leastHeld: this.#held });
    // Ignore errors: even a failed test query shows that queries on the pool do not hang.
    await Promise.allSettled([this.#pool.probe()]);
    this.#probe = undefined;
    this.#proven = Math.max(this.#proven, probe.leastHeld);
    if (this.#proven > this.#lastStall.limit) this.#lastStall = { limit: 0, pauseMs: 0, at: 0 };
    this.#stopStallTimer();
    this.#advance();
  }

  /**
   * Lowers #limit after a test query on the pool has hung. Frees a connection by requeuing the newest connected
   * transaction whose work has not begun. The test query may just have been slow, so #limit may rise again after a
   * short pause. Repeated hangs lengthen that pause.
   */
  #freeConnection() {
    const limit = this.#held - 1;
    const pauseMs = limit === this.#lastStall.limit ? Math.min(4 * this.#lastStall.pauseMs, PAUSE_MAX_MS) : STALL_MS;
    this.#lastStall = { limit, pauseMs, at: performance.now() };
    this.#limit = limit;
    this.#step = 1;
    this.#stopStallTimer();
    [...this.#connected].at(-1)?.reject(QUEUE_AGAIN);
  }

  /**
   * Rolls back the newest of several working transactions if the pool has served no query for DEADLOCK_MS, so that the
   * others can finish. This deadlock arises if other code takes the last connection while the transactions are working.
   * @param {number} now
   */
  #breakDeadlock(now) {
    const stuckSince = Math.max(this.#probe?.since ?? now, this.#workEndedAt);
    // Could every working transaction be waiting for a connection? Use ">" instead of ">=", because countWaiting()
    // includes our own test query.
    const mayAllWait = (this.#pool.countWaiting?.() ?? 0) > this.#working.size;
    if (!mayAllWait || this.#working.size < 2 || now - stuckSince < DEADLOCK_MS) return;
    [...this.#working].at(-1)?.reject(new Error(GIVEN_UP));
  }

  /** Warns of long waits for a connection, and rejects the waiting transactions that can no longer commit. */
  #check() {
    const now = performance.now();
    const isStuck = this.#probe !== undefined && now - this.#probe.since >= LONG_WAIT_MS;
    const waiting = [...this.#queued, ...this.#connecting];
    // If only our own test query waits for a connection, no query of the application is blocked.
    const blocksQuery = isStuck && this.#pool.countWaiting?.() !== 1;
    if (
      (blocksQuery || waiting.some(({ since }) => now - since >= LONG_WAIT_MS)) &&
      now - this.#warnedAt >= WARN_AGAIN_MS
    ) {
      this.#warnedAt = now;
      process.emitWarning(
        `idem: a transaction or a query has waited five seconds for a connection of your pool. ${CURE}`,
      );
    }
    if (isStuck) this.#proven = 1;
    if (isStuck && !this.#pool.endsWaits) waiting.push(...this.#working);
    for (const ticket of waiting.filter(({ isTooLate }) => isTooLate())) {
      this.#queued.delete(ticket);
      ticket.reject(new Error(GIVEN_UP));
    }
    if (isStuck) this.#breakDeadlock(now);
    if ([...this.#working].some(({ since }) => now - since >= CHECK_MS / 2)) this.#sendProbe();
    this.#advance();
  }
}

/** @type {(from: Set<Ticket>, to: Set<Ticket>, count: number) => void} Moves and resumes the oldest waiters. */
function move(from, to, count) {
  for (const ticket of from) {
    if (count-- <= 0) return;
    from.delete(ticket);
    to.add(ticket);
    ticket.resume();
  }
}

/** @type {(tickets: Set<Ticket>, wanted: Ticket, count: number) => boolean} */
function isAmongFirst(tickets, wanted, count) {
  for (const ticket of tickets) {
    if (count-- <= 0) break;
    if (ticket === wanted) return true;
  }
  return false;
}

/** @type {(pool: import("./pools").Pool) => Admission} */
function admissionOf(pool) {
  if (!pool.owner[ADMISSION])
    Object.defineProperty(pool.owner, ADMISSION, { value: new Admission(pool), configurable: true });
  return pool.owner[ADMISSION];
}

module.exports = { admissionOf };
