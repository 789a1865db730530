// Compiled only, with the examples of docs/helpers.md appended: the handler gets the transaction type of its database.
import type { Express, Request, Response } from "express";
import { exactlyOnce, finish } from "idem-transaction";
import type { Knex } from "knex";
import type { Pool } from "pg";
import type { Model, ModelStatic, Sequelize } from "sequelize";

declare const app: Express, pool: Pool, knex: Knex, sequelize: Sequelize, Charge: ModelStatic<Model>;

app.post("/", exactlyOnce(pool, async (req: Request, res: Response, client) => res.json(await client.query("", [req.body]))));
app.post("/", exactlyOnce(knex, async (req: Request, res: Response, trx) => res.json(trx.isCompleted())));
app.post("/", exactlyOnce(sequelize, (req: Request, res: Response, transaction) => transaction.afterCommit(() => {})));
app.post("/", async (req) => finish(await pool.connect(), req, { status: 201, headers: { "Set-Cookie": ["a=1"] }, body: "" }));
// @ts-expect-error: a request of Express has no such member
app.post("/", exactlyOnce(pool, (req) => req.missing));
// @ts-expect-error: a client of pg has no such method
exactlyOnce(pool, (req, res, client) => client.afterCommit());
