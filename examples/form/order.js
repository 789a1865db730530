// With a bundler, import from "idem-middleware/client.mjs".
import { savedRequest } from "./idem-client.js";

const find = (id) => document.getElementById(id);
const form = find("order");
const token = () => document.cookie.match(/(?:^|; )csrftoken=([^;]*)/)?.[1];
const order = savedRequest({
  user: form.dataset.user,
  name: "order",
  url: "/orders",
  headers: () => ({ "X-CSRFToken": token() ?? "" }),
});

function explain({ state, confirmedAt, expired, response, value, error }) {
  if (state === "sending") return "Sending...";
  if (confirmedAt)
    return `Last order confirmed: ${new Date(confirmedAt).toLocaleString()}`;
  if (expired) return "It is too late to try again.";
  if (!response) return error ? `No answer has come (${error}).` : "";
  const { status, type } = response;
  if (status === 401 || status === 403 || type === "opaqueredirect")
    return "Access was denied. You may need to sign in again.";
  if (state === "pending") return `The answer is unclear (${status}).`;
  const text = value?.message ?? value?.detail;
  return typeof text === "string" ? text : `The order was refused (${status}).`;
}

order.subscribe((view) => {
  if (view.reset) form.reset();
  if (view.data) form.elements.bags.value = view.data.bags;
  find("fields").disabled = view.locked;
  find("pending").hidden = view.state !== "pending";
  find("note").textContent = explain(view);
});
form.addEventListener("submit", (event) => {
  event.preventDefault();
  order.send({ bags: form.elements.bags.valueAsNumber });
});
find("retry").addEventListener("click", order.retry);
find("discard").addEventListener("click", order.discard);
