// Opens each database library of the manual. Without a size, the pool is the library's default. waitMs limits a wait for it.
//
// The result has `db` for Idem, query(db or tx, sql) for rows, and transact(work) for the library's own transaction.
"use strict";
const { Pool } = require("pg");

const openPool = (connectionString, max, waitMs) => new Pool({ connectionString, max, connectionTimeoutMillis: waitMs });

exports.pg = (url, max, waitMs) => {
  const db = openPool(url, max, waitMs);
  async function transact(work) {
    const client = await db.connect();
    try {
      await client.query("BEGIN");
      const result = await work(client);
      await client.query("COMMIT");
      return result;
    } catch (error) {
      await client.query("ROLLBACK");
      throw error;
    } finally {
      client.release();
    }
  }
  return { db, query: async (on, sql) => (await on.query(sql)).rows, transact, close: () => db.end() };
};

exports.knex = (url, max, waitMs) => {
  const db = require("knex")({ client: "pg", connection: url, pool: max && { min: 0, max }, acquireConnectionTimeout: waitMs });
  return { db, query: async (on, sql) => (await on.raw(sql)).rows, transact: (work) => db.transaction(work), close: () => db.destroy() };
};

exports.sequelize = (url, max, waitMs) => {
  const db = new (require("sequelize").Sequelize)(url, { logging: false, pool: { max, acquire: waitMs } });
  const query = async (on, sql) => (await db.query(sql, { transaction: on === db ? null : on }))[0];
  return { db, query, transact: (work) => db.transaction(work), close: () => db.close() };
};

function withDrizzle(driver, client) {
  const db = require(`drizzle-orm/${driver}`).drizzle({ client });
  const query = (on, sql) => on.execute(sql).then((result) => result.rows ?? [...result]);
  return { db, query, transact: (work) => db.transaction(work), close: () => client.end() };
}

exports.drizzle = (url, max, waitMs) => withDrizzle("node-postgres", openPool(url, max, waitMs));
exports.postgresjs = (url, max) => withDrizzle("postgres-js", require("postgres").default(url, max ? { max } : {}));

exports.kysely = (url, max, waitMs) => {
  const { Kysely, PostgresDialect, sql } = require("kysely");
  const db = new Kysely({ dialect: new PostgresDialect({ pool: openPool(url, max, waitMs) }) });
  const query = async (on, text) => (await sql.raw(text).execute(on)).rows;
  return { db, query, transact: (work) => db.transaction().execute(work), close: () => db.destroy() };
};

exports.typeorm = async (url, poolSize, waitMs) => {
  const db = await new (require("typeorm").DataSource)({ type: "postgres", url, poolSize, connectTimeoutMS: waitMs }).initialize();
  return { db, query: (on, sql) => on.query(sql), transact: (work) => db.transaction(work), close: () => db.destroy() };
};

exports.prisma = (connectionString, max, waitMs) => {
  const adapter = new (require("@prisma/adapter-pg").PrismaPg)({ connectionString, max, connectionTimeoutMillis: waitMs });
  const transactionOptions = { maxWait: 600_000, timeout: 600_000 }; // A busy machine exceeds the defaults.
  const db = new (require("@prisma/client").PrismaClient)({ adapter, transactionOptions });
  return { db, query: (on, sql) => on.$queryRawUnsafe(sql), transact: (work) => db.$transaction(work), close: () => db.$disconnect() };
};

exports.prisma8 = (url, max, waitMs = 600_000) => {
  const { defineContract, postgres15, postgresDriver } = require("@prisma/orm-postgres/contract-builder");
  const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, ({ field, model, type }) => ({
    models: { Seat: model("Seat", { fields: { id: field.column(type.Int()).id() } }).sql({ table: "seats" }) },
  }));
  const db = require("@prisma/orm-postgres/runtime").default({ contract, url, poolOptions: { max, connectionTimeoutMillis: waitMs } });
  // Prisma needs the names and types of a query's columns, so each row comes as one column of JSON.
  async function query(on, sql) {
    if (!sql.startsWith("SELECT")) return on.execute(db.raw.sql([sql]).affectedCount().build());
    const plan = db.raw.sql([`SELECT to_json(found)::text AS json FROM (${sql}) found`]).returnsRow({ json: "pg/text@1" }).build();
    return (await on.query(plan)).map(({ json }) => JSON.parse(json));
  }
  return { db, query, transact: (work) => db.transaction(work), close: () => db.close() };
};
