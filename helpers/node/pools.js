// Describes the pool of each library, for admission.js.
"use strict";

/**
 * @typedef {object} Pool
 * @property {any} owner The same object for all database clients that share the pool.
 * @property {number} [size] Undefined if the library hides it.
 * @property {number} [waitMaxMs] How long the pool lets a caller wait for a connection. 0: without a limit.
 * @property {() => Promise<unknown>} probe Runs a query on a free connection.
 * @property {() => number | undefined} [countWaiting] How many queries wait for a connection, including that of
 *   probe().
 * @property {boolean} [endsWaits] True if the library has a default timeout for getting a connection. admission.js then
 *   waits for that timeout instead of aborting stuck work that can no longer commit. An abort is unsafe, because a
 *   savepoint could still use the connection after the rollback.
 */

const PROBE = "SELECT 1 AS idem_has_connection";

/** @type {(size: unknown) => number | undefined} */
const toSize = (size) => (Number(size) >= 1 ? Number(size) : undefined);

/** @type {(pool: any) => Pool} Takes a pool of pg or of postgres.js. */
const ofDriver = (pool) => ({
  owner: pool,
  size: toSize(pool.options?.max),
  waitMaxMs: pool.options?.connectionTimeoutMillis,
  probe: async () => (pool.unsafe ? pool.unsafe(PROBE) : pool.query(PROBE)),
  countWaiting: () => pool.waitingCount,
});

/** @type {(db: any) => Pool} */
const ofSequelize = (db) => ({
  owner: db,
  size: toSize(db.connectionManager?.pool?.maxSize),
  waitMaxMs: db.config?.pool?.acquire,
  probe: async () => db.query(PROBE, { transaction: null, logging: false }),
  endsWaits: true,
});

/** @type {(db: any) => Pool} */
const ofKnex = (db) => ({
  owner: db.client.pool ?? db,
  size: toSize(db.client.pool?.max),
  waitMaxMs: db.client.pool?.acquireTimeoutMillis,
  probe: async () => db.raw(PROBE),
  endsWaits: true,
});

/** @type {(db: any) => Pool} */
const ofTypeorm = (db) =>
  db.driver.master ? ofDriver(db.driver.master) : { owner: db, probe: async () => db.query(PROBE) };

/** @type {(db: any) => Pool} */
const ofKysely = (db) => ({
  owner: db.getExecutor().adapter,
  probe: async () => db.connection().execute(async () => {}),
});

/**
 * Identifies the pool by the original Prisma client. An application can call $extends() for each request, and all the
 * resulting clients share one pool.
 * @type {(db: any) => Pool}
 */
function ofPrisma(db) {
  if (db.$parent && db.$parent !== db) return ofPrisma(db.$parent);
  return { owner: db, probe: async () => db.$executeRawUnsafe(PROBE) };
}

module.exports = { PROBE, ofDriver, ofKnex, ofKysely, ofPrisma, ofSequelize, ofTypeorm };
