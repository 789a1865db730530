// Lists the orders, each with a button to pay. A payment is saved in its
// order's row, so the page keeps nothing, and each press has a new key.
import { fetchAccount, findProblem, makeHeaders } from "./api.js";
import { newKey, send } from "./idem-client.js";

const table = document.getElementById("orders");
let latest;

/** Shows the orders. Returns the account, or null if it cannot be loaded. */
export async function showOrders() {
  const loading = fetchAccount().catch(() => null);
  latest = loading;
  const account = await loading;
  // An old list would suggest that a pending order has failed.
  if (loading !== latest) return latest;
  table.replaceChildren();
  account?.orders.forEach(addRow);
  const note = document.getElementById("orders-note");
  if (account) note.textContent = table.rows.length ? "" : "You have none yet.";
  else note.textContent = "Your orders cannot be loaded. Please reload.";
  return account;
}

/** @param {{ id: number, bags: number, cents: number, paid: boolean, paying: boolean }} order */
function addRow({ id, bags, cents, paid, paying }) {
  const button = document.createElement("button");
  button.textContent = paying ? "Try again" : "Pay";
  button.addEventListener("click", (event) => {
    if (event.detail <= 1) pay(id); // The rows can move within a double click.
  });
  const row = table.insertRow();
  row.insertCell().append(`No. ${id}`);
  row.insertCell().append(bags === 1 ? "1 bag" : `${bags} bags`);
  row.insertCell().append(`$${(cents / 100).toFixed(2)}`);
  row.insertCell().append(paid ? "Paid" : button);
}

/** @param {number} order */
async function pay(order) {
  const fields = document.getElementById("payment");
  const note = document.getElementById("payment-note");
  const again = document.getElementById("pay-again");
  fields.disabled = again.hidden = true;
  note.textContent = "Paying...";
  // A provider's form gives a new token at each press.
  const card = `${document.getElementById("card").value}-${newKey()}`;
  const body = JSON.stringify({ order, card });
  const request = { key: newKey(), body, headers: makeHeaders() };
  const { state, response } = await send("/payments", request);
  const value = await response?.json().catch(() => null);
  const problem = findProblem({ state, response, value });
  await showOrders();
  if (state === "done") note.textContent = `Order ${order} is paid.`;
  else if (state === "rejected") note.textContent = problem;
  else if (problem) note.textContent = `It is safe to try again. ${problem}`;
  else note.textContent = "No answer yet. It is safe to try again.";
  // Offline, the list is empty, so the order's own button is missing.
  again.hidden = state !== "pending";
  again.onclick = () => pay(order);
  fields.disabled = false;
}
