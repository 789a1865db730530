// For each library: its database object, how it inserts a row, and how it runs a transaction without Idem.
import driver from "pg";

const INSERT = "INSERT INTO seats DEFAULT VALUES";
const makePool = (connectionString) => new driver.Pool({ connectionString });

export function pg(uri) {
  const db = makePool(uri);
  async function transact(work) {
    const client = await db.connect();
    try {
      await client.query("BEGIN");
      const result = await work(client);
      await client.query("COMMIT");
      return result;
    } finally {
      client.release(true); // Closing it rolls back.
    }
  }
  return { db, insert: (tx) => tx.query(INSERT), transact };
}

export async function knex(uri) {
  const db = (await import("knex")).default({ client: "pg", connection: uri });
  return { db, insert: (tx) => tx.raw(INSERT), transact: (work) => db.transaction(work) };
}

export async function kysely(uri) {
  const { Kysely, PostgresDialect, sql } = await import("kysely");
  const db = new Kysely({ dialect: new PostgresDialect({ pool: makePool(uri) }) });
  return { db, insert: (tx) => sql.raw(INSERT).execute(tx), transact: (work) => db.transaction().execute(work) };
}

export async function drizzle(uri) {
  const { sql } = await import("drizzle-orm");
  const db = (await import("drizzle-orm/node-postgres")).drizzle(makePool(uri));
  return { db, insert: (tx) => tx.execute(sql.raw(INSERT)), transact: (work) => db.transaction(work) };
}

export async function prisma(uri) {
  const { PrismaPg } = await import("@prisma/adapter-pg");
  const { PrismaClient } = (await import("@prisma/client")).default;
  const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
  const db = new PrismaClient({ adapter: new PrismaPg({ connectionString: uri }), transactionOptions });
  return { db, insert: (tx) => tx.seat.create({ data: {} }), transact: (work) => db.$transaction(work) };
}
