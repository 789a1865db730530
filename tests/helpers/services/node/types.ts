// Compiled only, with the examples of helpers/node/README.md appended: the handler gets the transaction type of its database.
import type { PrismaClient } from "@prisma/client";
import type { NodePgDatabase } from "drizzle-orm/node-postgres";
import type { PgTable } from "drizzle-orm/pg-core";
import type { PostgresJsDatabase } from "drizzle-orm/postgres-js";
import type { Express, Request, Response } from "express";
import { exactlyOnce, finish } from "idem-transaction";
import type { Knex } from "knex";
import type { Kysely } from "kysely";
import type { Pool } from "pg";
import type { Model, ModelStatic, Sequelize } from "sequelize";
import type { DataSource } from "typeorm";

declare const app: Express, pool: Pool, knex: Knex, sequelize: Sequelize, Charge: ModelStatic<Model>;

app.post("/", exactlyOnce(pool, async (req: Request, res: Response, client) => res.json(await client.query("", [req.body]))));
app.post("/", exactlyOnce(knex, async (req: Request, res: Response, trx) => res.json(trx.isCompleted())));
app.post("/", exactlyOnce(sequelize, (req: Request, res: Response, transaction) => transaction.afterCommit(() => {})));
app.post("/", async (req) => finish(await pool.connect(), req, { status: 201, headers: { "Set-Cookie": ["a=1"] }, body: "" }));
// @ts-expect-error: a request of Express has no such member
app.post("/", exactlyOnce(pool, (req) => req.missing));
// @ts-expect-error: a client of pg has no such method
exactlyOnce(pool, (req, res, client) => client.afterCommit());

declare const db: NodePgDatabase, overPostgresJs: PostgresJsDatabase, charges: PgTable;
declare const kysely: Kysely<{ charges: { amount: number } }>, dataSource: DataSource, prisma: PrismaClient;
// It refuses a value of the type "any".
declare function typed<T>(value: T, ...missing: 0 extends 1 & T ? [never] : []): T;

exactlyOnce(db, (req, res, tx) => typed(tx).rollback());
exactlyOnce(overPostgresJs, (req, res, tx) => typed(tx).rollback());
exactlyOnce(kysely, (req, res, tx) => typed(tx).selectFrom("charges").select("amount"));
exactlyOnce(dataSource, (req, res, tx) => typed(tx).queryRunner);
exactlyOnce(prisma, (req, res, tx) => typed(tx).charge.count());
exactlyOnce(prisma.$extends({}), (req, res, tx) => typed(tx).charge.count());
