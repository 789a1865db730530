// The work for one message: a payout and a receipt.
import { createIdem } from "idem-middleware";

export const idem = createIdem({
  store: process.env.IDEM_STORE_URI,
  ttl: "30d", // It must outlast a message's stay among the dead letters.
});

/** @typedef {{ id: string, cents: number }} Sale */

/** @param {Sale} sale */
export async function settle(sale) {
  // A second payout is worse than a late one. After a failure, you decide.
  const payout = { scope: ["jobs", "payout"], key: sale.id, input: sale.cents };
  await idem.once({ ...payout, retryOn }, () => post("/payouts", sale));

  // A second receipt is better than none. After a failure, it runs again.
  const receipt = { scope: ["jobs", "receipt"], key: sale.id };
  await idem.once({ ...receipt, repeatable: true }, () =>
    post("/receipts", sale),
  );
}

class Busy extends Error {}

const CONNECT_ERRORS = [
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "UND_ERR_CONNECT_TIMEOUT",
];

/**
 * post() sends a single request, so a failure to connect proves that nothing
 * was done. This API also does nothing before a 429.
 * @param {any} error
 */
function retryOn(error) {
  return error instanceof Busy || CONNECT_ERRORS.includes(error.cause?.code);
}

/**
 * @param {string} path
 * @param {Sale} sale
 */
async function post(path, sale) {
  const response = await fetch(process.env.API_URL + path, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(sale),
    redirect: "error",
    signal: AbortSignal.timeout(120_000),
  });
  await response.body?.cancel();
  if (response.status === 429) throw new Busy(`${path} is busy`);
  if (!response.ok) throw new Error(`${path} has answered ${response.status}`);
}
