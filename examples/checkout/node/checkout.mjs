// A checkout that a retry finishes. docs/guides/jobs.md explains it.
import { createIdem } from "idem-middleware";
import nodemailer from "nodemailer";
import pg from "pg";
import Stripe from "stripe";

const HOUR = 60 * 60 * 1000;
const { DATABASE_URL, IDEM_STORE_URI, SMTP_PORT, STRIPE_KEY } = process.env;

const stripe = new Stripe(STRIPE_KEY, { timeout: 20_000 });
const mailer = nodemailer.createTransport({
  host: "127.0.0.1",
  port: SMTP_PORT,
  socketTimeout: 20_000,
});
const pool = new pg.Pool({ connectionString: DATABASE_URL });
pool.on("error", console.error);

// The ttl must outlast all retries.
export const idem = createIdem({ store: IDEM_STORE_URI, ttl: "30d" });

class NotForSaleError extends Error {}

// Checks and prices the cart. An error rolls the transaction back.
function place(user, key, cart) {
  const job = { scope: ["jobs", "order", user], key, input: cart };
  return idem.once({ ...job, transaction: pool }, async (_run, tx) => {
    const { rows } = await tx.query(
      `INSERT INTO orders (user_id, email, item, cents, card)
       SELECT users.id, email, item, cents, $3 FROM users, products
       WHERE users.id = $1 AND item = $2
       RETURNING id, email, cents, card, created`,
      [user, cart.item, cart.card],
    );
    if (rows.length === 0) throw new NotForSaleError();
    return rows[0];
  });
}

// Stripe charges once for each key, but may forget a key after 24 hours.
async function callStripe(order) {
  if (Date.now() - Date.parse(order.created) > 23 * HOUR)
    throw new Error(`order ${order.id} is too old: look it up at Stripe`);
  try {
    const intent = await stripe.paymentIntents.create(
      {
        amount: order.cents,
        currency: "usd",
        payment_method: order.card,
        allowed_payment_method_types: ["card"],
        confirm: true,
        error_on_requires_action: true,
        metadata: { order: order.id },
      },
      { idempotencyKey: `order-${order.id}` },
    );
    return intent.status;
  } catch (error) {
    if (error.type === "StripeCardError" || error.param === "payment_method")
      return "declined"; // No retry would change this.
    throw error;
  }
}

function charge(order) {
  const job = { scope: ["jobs", "charge"], key: order.id };
  return idem.once({ ...job, repeatable: true }, async () => {
    const payment = await callStripe(order);
    const sql = "UPDATE orders SET payment = $1 WHERE id = $2";
    await pool.query(sql, [payment, order.id]);
    return payment;
  });
}

function mail(order) {
  const job = { scope: ["jobs", "mail"], key: order.id };
  return idem.once({ ...job, repeatable: true }, async () => {
    await mailer.sendMail({
      from: "orders@shop.example",
      to: order.email,
      subject: `Your order ${order.id}`,
      text: "Thank you.",
    });
  });
}

export async function checkout(user, key, cart) {
  let order;
  try {
    order = await place(user, key, cart);
  } catch (error) {
    if (error instanceof NotForSaleError) return null;
    throw error;
  }
  const payment = await charge(order);
  if (payment === "succeeded") await mail(order);
  return { order: order.id, payment };
}

// A queue's worker calls this, and delivers the message again if it throws.
export function handleMessage({ user, key, cart }) {
  const job = { scope: ["jobs", "checkout", user], key, input: cart };
  return idem.once({ ...job, repeatable: true }, () =>
    checkout(user, key, cart),
  );
}
