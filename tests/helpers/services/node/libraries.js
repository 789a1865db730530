// The variants of service.js for Drizzle, Kysely, TypeORM and Prisma. Each logs its queries.
"use strict";
const { exactlyOnce } = require("idem-transaction");
const { Pool } = require("pg");

/** @typedef {import("express").Express} Express */
/**
 * @typedef {object} Variant
 * @property {object} db
 * @property {(tx: any, sql: string) => Promise<unknown>} query
 * @property {(work: (tx: any) => Promise<unknown>) => Promise<unknown>} transact
 * @property {(work: (tx: any) => Promise<unknown>) => Promise<unknown>} [transactByHand]
 */

const newPool = () => new Pool().on("error", console.error);

/** @type {(app: Express, db: any) => Variant} */
function withDrizzle(app, db) {
  const { bigint, bigserial, pgTable } = require("drizzle-orm/pg-core");
  const charges = pgTable("charges", { id: bigserial({ mode: "number" }), amount: bigint({ mode: "number" }) });

  app.post("/charges", exactlyOnce(db, async (req, res, tx) => {
    const [charge] = await tx.insert(charges)
      .values({ amount: req.body.amount }).returning();
    res.status(201).json(charge);
  }, { guard: true }));

  const query = (tx, sql) => tx.execute(sql).catch((error) => Promise.reject(error.cause ?? error));
  return { db, query, transact: (work) => db.transaction(work) };
}

/** @type {Record<string, (app: Express) => Variant>} */
module.exports = {
  drizzle: (app) => withDrizzle(app, require("drizzle-orm/node-postgres").drizzle({ client: newPool(), logger: true })),
  postgresjs(app) {
    // Version 4 is an ES module.
    const { default: postgres = require("postgres") } = require("postgres");
    return withDrizzle(app, require("drizzle-orm/postgres-js").drizzle({ client: postgres({ prepare: false }), logger: true }));
  },
  kysely(app) {
    const { CompiledQuery, Kysely, PostgresDialect } = require("kysely");
    const pool = newPool().on("connect", (client) => client.on("error", console.error));
    const db = new Kysely({ dialect: new PostgresDialect({ pool }), log: ({ query }) => console.log(query.sql, query.parameters) });

    app.post("/charges", exactlyOnce(db, async (req, res, tx) => {
      res.status(201).json(await tx.insertInto("charges").values({ amount: req.body.amount }).returning("id").executeTakeFirst());
    }, { guard: true }));

    return {
      db,
      query: (tx, sql) => tx.executeQuery(CompiledQuery.raw(sql)),
      transact: (work) => db.transaction().execute(work),
      transactByHand: (work) => db.startTransaction().execute().then((tx) => work(tx).then(() => tx.commit().execute())),
    };
  },
  typeorm(app) {
    const { DataSource, EntitySchema } = require("typeorm");
    const columns = { id: { type: "bigint", primary: true, generated: true }, amount: { type: "bigint" } };
    const Charge = new EntitySchema({ name: "charges", columns });
    const db = new DataSource({ type: "postgres", entities: [Charge], logging: true, logger: "simple-console" });
    const ready = db.initialize().then(() => db.subscribers.push({
      beforeTransactionCommit: ({ manager, queryRunner: { data } }) => data.beforeCommit && manager.query(data.beforeCommit).catch(console.error),
      afterTransactionCommit: ({ manager }) => manager.query("SELECT 1"),
    }));
    app.use((req, res, next) => ready.then(() => next()));

    app.post("/charges", exactlyOnce(db, async (req, res, manager) => {
      res.status(201).json(await manager.save(Charge, { amount: req.body.amount }));
    }, { guard: true }));

    async function transactByHand(work) {
      const runner = db.createQueryRunner();
      await runner.startTransaction().then(() => work(runner)).then(() => runner.commitTransaction()).finally(() => runner.release());
    }
    return { db, query: (manager, sql) => manager.query(sql), transact: (work) => db.transaction(work), transactByHand };
  },
  prisma(app) {
    const { PrismaPg } = require("@prisma/adapter-pg");
    const { Prisma, PrismaClient } = require("@prisma/client");
    const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
    const db = new PrismaClient({ adapter: new PrismaPg({}), log: ["query", "error"], transactionOptions });
    const extended = db.$extends({ result: { charge: { number: { needs: { id: true }, compute: ({ id }) => Number(id) } } } });

    app.post("/charges", exactlyOnce(extended, async (req, res, tx) => {
      const { number } = await tx.charge.create({ data: { amount: req.body.amount } });
      res.status(201).json({ id: number });
    }, { guard: true }));

    // Both forms of a raw query are in use.
    const query = (tx, sql) => (sql.includes(";") ? tx.$executeRawUnsafe(sql) : tx.$executeRaw(Prisma.raw(sql)));
    return { db, query, transact: (work) => db.$transaction(work) };
  },
  prisma8(app) {
    const { autoincrement, defineContract, postgres15, postgresDriver } = require("@prisma/orm-postgres/contract-builder");
    const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, ({ field, model, type }) => {
      const fields = { id: field.column(type.Int8Number()).id().default(autoincrement()), amount: field.column(type.Int8Number()) };
      return { models: { Charge: model("Charge", { fields }).sql({ table: "charges" }) } };
    });
    const db = require("@prisma/orm-postgres/runtime").default({ contract, pg: newPool() });

    app.post("/charges", exactlyOnce(db, async (req, res, tx) => {
      res.status(201).json(await tx.orm.public.Charge.create({ amount: req.body.amount }));
    }, { guard: true }));

    function query(tx, sql) {
      console.log(sql);
      return tx.execute(db.raw.sql([sql]).affectedCount().build());
    }
    return { db, query, transact: (work) => db.transaction(work) };
  },
};
