// Creates and lists orders. This half needs Idem: there is no row yet, so only
// the page's key tells a retry from a second order.
import express from "express";
import { idem, pool } from "./services.mjs";

const CENTS_PER_BAG = 1200;
const MOST_BAGS = 20;

class Refusal extends Error {}

export const orders = express.Router();

orders.get("/orders", async (req, res) => {
  const { rows } = await pool.query(
    `SELECT id, bags, cents, paid, payment IS NOT NULL AND NOT paid AS paying
     FROM shop_orders WHERE user_id = $1 ORDER BY id DESC`,
    [req.user.id],
  );
  res.set("Cache-Control", "private, no-cache");
  res.json({ user: req.user.id, orders: rows });
});

orders.post("/orders", idem.guard({ repeatable: true }), async (req, res) => {
  const job = { scope: ["jobs", "order"], key: idem.requestId(req) };
  try {
    const order = await idem.once(
      { ...job, input: req.body, transaction: pool },
      (_run, tx) => createOrder(tx, req.user.id, req.body?.bags),
    );
    res.status(201).json(order);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    // The refusal is final, so let Idem record it even after a crash.
    res.set("Idempotency-Outcome", "executed");
    res.status(422).json({ message: error.message });
  }
});

/**
 * Checks within the job, so that no retry refuses an order that exists.
 * @param {import("pg").ClientBase} tx
 * @param {string} user
 * @param {number} bags
 */
async function createOrder(tx, user, bags) {
  if (!Number.isInteger(bags) || bags < 1 || bags > MOST_BAGS)
    throw new Refusal(`Order 1 to ${MOST_BAGS} bags.`);
  // PgBouncer would refuse this limit as an option of the pool.
  await tx.query("SET LOCAL statement_timeout = '1min'");
  const { rows } = await tx.query(
    `INSERT INTO shop_orders (user_id, bags, cents) VALUES ($1, $2, $3)
     RETURNING id, bags, cents`,
    [user, bags, bags * CENTS_PER_BAG],
  );
  return rows[0];
}
