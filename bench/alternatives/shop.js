// What an ordinary request does besides its guard. PGHOST names the database.
const { Pool } = require("pg");

// The pool keeps its connections while other setups have their rounds.
const pool = new Pool({ user: "owner", database: "postgres", idleTimeoutMillis: 0 });

async function login(req, res, next) {
  const { rows } = await pool.query("SELECT customer FROM sessions WHERE token = $1", [req.get("Authorization")]);
  if (rows.length === 0) return res.sendStatus(401);
  req.user = rows[0].customer;
  next();
}

async function order(customer, { amount, currency }) {
  const { rows: [{ discount }] } = await pool.query("SELECT discount FROM customers WHERE id = $1", [customer]);
  const { rows: [{ rate }] } = await pool.query("SELECT rate FROM currencies WHERE code = $1", [currency]);
  await pool.query("INSERT INTO orders (customer, total) VALUES ($1, $2)", [customer, amount * rate - discount]);
}

module.exports = { login, order };
