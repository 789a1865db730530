// The database and Idem. They share one PostgreSQL, so that an order and its
// record commit together.
import { createIdem } from "idem-middleware";
import pg from "pg";

const store = process.env.IDEM_STORE_URI ?? "";
if (!/^postgres(ql)?:/.test(store)) {
  console.error("Set IDEM_STORE_URI, as in postgres://USER@localhost/shop");
  process.exit(2);
}

// This limit and createOrder()'s end an order long before its buyer may edit it.
export const pool = new pg.Pool({
  connectionString: store,
  connectionTimeoutMillis: 60_000,
});
pool.on("error", (error) => console.error(`database: ${error.message}`));

export const idem = createIdem({
  store,
  scope: (req) => ({ verified: req.user?.id }),
  ttl: "30d", // It must outlast RETRY_FOR_MS in public/order.js.
  doubtCaller: true,
});
