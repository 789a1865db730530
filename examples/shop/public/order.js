// The form for a new order. It stays locked until the answer is sure, and after
// a confirmation until the buyer chooses to order again.
import { showOrders } from "./account.js";
import { findProblem, makeHeaders } from "./api.js";
import { savedRequest } from "./idem-client.js";

const account = await showOrders();
if (!account) throw new Error("the buyer is unknown, so the form stays locked");

const find = (id) => document.getElementById(id);
const form = find("order");
const order = savedRequest({
  user: account.user,
  name: "order",
  url: "/orders",
  headers: makeHeaders,
  // Keep this below the route's ttl, after which a retry would order again.
  retryFor: 29 * 24 * 60 * 60 * 1000,
});

/** @param {import("idem-middleware/client.mjs").SavedRequestView} view */
function explain(view) {
  const { state, confirmedAt, expired, response, error } = view;
  if (state === "sending") return "Sending...";
  if (state === "done") return "Thank you for your order.";
  if (confirmedAt)
    return `Last order confirmed: ${new Date(confirmedAt).toLocaleString()}`;
  if (expired) return "It is too late to try again.";
  return response || error ? findProblem(view) || "No answer yet." : "";
}

let keepsFields = false;
let latest;
order.subscribe((view) => {
  latest = view;
  if (view.reset && !keepsFields) form.reset();
  find("fields").disabled = view.locked || Boolean(view.confirmedAt);
  find("again").hidden = !view.confirmedAt;
  find("pending").hidden = view.state !== "pending";
  find("retry").hidden = find("may-retry").hidden = view.expired;
  find("running").hidden = view.ended;
  find("discard").hidden = find("edit").hidden = true;
  find("note").textContent = explain(view);
  if (view.response || view.error) showOrders();
  // Fill the fields last, because data from before a deployment may not fit.
  if (view.data) form.elements.bags.value = view.data.bags ?? "";
});

form.addEventListener("submit", (event) => {
  event.preventDefault();
  order.send({ bags: form.elements.bags.valueAsNumber });
});
find("again").addEventListener("click", (event) => {
  if (event.detail > 1) return; // A repeated click was aimed at another button.
  find("fields").disabled = false;
  find("again").hidden = true;
});
find("retry").addEventListener("click", order.retry);
find("look").addEventListener("click", async () => {
  // An order that still runs is not listed yet, so an edit would order twice.
  const view = latest;
  const isListSure = (await showOrders()) && view.ended && view === latest;
  find("discard").hidden = find("edit").hidden = !isListSure;
  find("orders").scrollIntoView({ block: "nearest" });
});
find("discard").addEventListener("click", order.discard);
find("edit").addEventListener("click", () => {
  keepsFields = true;
  order.discard();
  keepsFields = false;
});

// The Back button can restore this page with an old list.
addEventListener("pageshow", (event) => {
  if (event.persisted) showOrders();
});
