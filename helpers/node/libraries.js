// Drizzle, Kysely, TypeORM and Prisma. They are recognized by their members, so that none is a dependency.
"use strict";
const { ENDED } = require("./gate");
const { ofDriver, ofKysely, ofPrisma, ofTypeorm } = require("./pools");
const { prisma8 } = require("./prisma8");

/** @typedef {import("./gate").Gate} Gate */
/**
 * @typedef {object} Library
 * @property {(object: any) => unknown} owns Is the object an instance or a transaction of this library?
 * @property {(object: any) => unknown} isTransaction Is it a transaction? The server is then asked whether it is open.
 * @property {(object: any) => unknown} isPooled Does each of its transactions get a connection of its own?
 * @property {(db: any) => import("./pools").Pool} poolOf
 * @property {(db: any) => [object, ...string[]]} starters An object, and its methods that begin a transaction.
 * @property {(tx: any, sql: string, values: unknown[]) => Promise<unknown>} query
 *   Runs SQL. Where possible, it keeps the values out of the library's log and error messages, because the claim is a
 *   secret.
 * @property {(db: any, gate: Gate, work: (tx: any) => Promise<void>) => Promise<void>} transact
 *   Runs work(tx) in a transaction whose statements go through gate.pass(). It must call gate.prepareCommit(), unless
 *   its COMMIT goes through gate.pass() too.
 */

const ignore = () => {};

/**
 * Returns a client of pg or postgres.js for one transaction of Drizzle.
 * @param {any} client
 * @param {Gate} gate
 * @returns {Record<string, (...args: any[]) => unknown>}
 */
function behindGate(client, gate) {
  return client.unsafe
    ? {
        savepoint: (work) => client.savepoint((/** @type {unknown} */ inner) => work(behindGate(inner, gate))),
        unsafe: (sql, ...rest) => ({
          then: (/** @type {any[]} */ ...then) => gate.pass(sql, () => client.unsafe(sql, ...rest)).then(...then),
          values: () => gate.pass(sql, () => client.unsafe(sql, ...rest).values()),
        }),
      }
    : {
        query: (query, ...rest) => gate.pass(query.text ?? query, () => client.query(query, ...rest)),
        release: (...args) => client.release(...args),
      };
}

/** @type {Library} */
const drizzle = {
  owns: (object) => object.session?.client && object.dialect?.sqlToQuery,
  isTransaction: (object) => object.rollback,
  isPooled: ({ rollback, session: { client } }) => !rollback && ("idleCount" in client || client.begin),
  poolOf: (db) => ofDriver(db.session.client),
  starters: (db) => [db, "transaction"],
  query: async ({ session: { client } }, sql, values) => client[client.unsafe ? "unsafe" : "query"](sql, values),
  async transact(db, gate, work) {
    /** @type {any} */
    let client;
    try {
      await db.transaction(async (/** @type {any} */ tx) => {
        client = tx.session.client;
        client.on?.("error", ignore); // Without an error listener, a lost connection would end the process.
        tx.session.client = behindGate(client, gate);
        await work(tx);
        await gate.prepareCommit();
      });
    } finally {
      client?.off?.("error", ignore);
    }
  },
};

/** @type {Library} */
const kysely = {
  owns: (object) => object.getExecutor && object.selectFrom,
  isTransaction: (object) => object.isTransaction,
  isPooled: (object) => !object.isTransaction,
  poolOf: ofKysely,
  starters: (db) => [db, "transaction", "startTransaction"],
  query: (tx, sql, parameters) =>
    tx.getExecutor().provideConnection((/** @type {any} */ connection) => {
      // Kysely wraps executeQuery on each connection to log queries. Bypass that log by calling the prototype's method.
      const execute = Object.getPrototypeOf(connection).executeQuery ?? connection.executeQuery;
      const query = { kind: "RawNode", sqlFragments: [sql], parameters: [] };
      return execute.call(connection, { sql, parameters, query, queryId: { queryId: "idem" } });
    }),
  // Hold one connection while its executeQuery is patched, so that no other request's queries go through gate.pass().
  transact: (db, gate, work) =>
    db.connection().execute(async (/** @type {any} */ reserved) => {
      const connection = await reserved.getExecutor().provideConnection(async (/** @type {unknown} */ it) => it);
      const { executeQuery } = connection;
      connection.executeQuery = (/** @type {any[]} */ ...args) =>
        gate.pass(args[0].sql, () => executeQuery.apply(connection, args));
      let isRolledBack = false;
      // Refuse queries after a rollback. The work may still be running then, and its queries would autocommit.
      const refusingLateQueries = reserved.withPlugin({
        transformQuery(/** @type {any} */ { node }) {
          if (isRolledBack) throw new Error(ENDED);
          return node;
        },
        transformResult: async (/** @type {any} */ { result }) => result,
      });
      try {
        await refusingLateQueries
          .transaction()
          .execute((/** @type {unknown} */ tx) => work(tx).then(() => gate.prepareCommit()));
      } catch (error) {
        isRolledBack = true;
        throw error;
      } finally {
        connection.executeQuery = executeQuery;
      }
    }),
};

/** @param {any} object An EntityManager or a QueryRunner. */
const runnerOf = (object) => object.queryRunner ?? object;

/** @type {Library} */
const typeorm = {
  owns: (object) => (object.manager ?? object)["@instanceof"] === Symbol.for("EntityManager"),
  // Any unreleased QueryRunner may be in a transaction, because raw SQL can begin one.
  isTransaction: (object) => runnerOf(object).isReleased === false,
  isPooled: (object) => object.createQueryRunner,
  poolOf: ofTypeorm,
  starters: (db) => [db.manager, "transaction"],
  async query(tx, sql, values) {
    const client = await runnerOf(tx).connect();
    if (runnerOf(tx).isReleased) throw new Error("idem: the transaction has lost its connection");
    return client.query(sql, values);
  },
  async transact(db, gate, work) {
    const runner = db.createQueryRunner();
    const query = runner.query.bind(runner);
    let committed = false;
    // Send queries through gate.pass() until the COMMIT, but not after it. TypeORM's event subscribers may run queries
    // just before and just after the COMMIT.
    runner.query = async (/** @type {string} */ sql, /** @type {unknown[]} */ ...rest) => {
      if (committed) return query(sql, ...rest);
      const result = await gate.pass(sql, () => query(sql, ...rest));
      committed ||= sql === "COMMIT";
      return result;
    };
    try {
      // If the work leaves a savepoint open, TypeORM ends only that savepoint, and sends no COMMIT.
      await runner.manager.transaction(work);
      if (!committed) throw new Error("idem: a nested transaction is still open: end it before the handler ends");
    } finally {
      await gate.close();
      if (runner.isTransactionActive) await query("ROLLBACK").catch(ignore);
      await runner.release();
    }
  },
};

/**
 * Copies a Buffer out of Node's shared pool. Prisma 6's WebAssembly client would send that whole pool.
 * @param {unknown} value
 */
const unshare = (value) => (Buffer.isBuffer(value) ? Buffer.from(new Uint8Array(value).buffer) : value);

/** @type {Library} */
const prisma = {
  owns: (object) => object.$executeRawUnsafe,
  isTransaction: (object) => !object.$connect,
  isPooled: (object) => object.$connect,
  poolOf: ofPrisma,
  starters: (db) => [db, "$transaction"],
  query: (tx, sql, values) => tx.$executeRawUnsafe(sql, ...values.map(unshare)),
  transact(db, gate, work) {
    /** @param {{ model?: string, args: any, query: (args: unknown) => Promise<unknown> }} operation */
    function $allOperations({ model, args, query }) {
      const [raw] = model ? [""] : [args].flat();
      return gate.pass(raw?.sql ?? raw, () => query(args));
    }
    return db
      .$extends({ name: "idem", query: { $allOperations } })
      .$transaction((/** @type {unknown} */ tx) => work(tx).then(() => gate.prepareCommit()));
  },
};

// Test for Prisma first. Its client has a member for each of the user's models, and the other libraries' owns() read
// members that a model could be named after, such as "session".
const LIBRARIES = [prisma, prisma8, drizzle, kysely, typeorm];

/** @param {unknown} object */
const libraryOf = (object) => (object ? LIBRARIES.find((library) => library.owns(object)) : undefined);

module.exports = { libraryOf };
