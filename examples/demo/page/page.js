// Pays from a fresh account, and shows each attempt and the API's balance.
// This is an experiment, and no form to copy: examples/form/ has one.
import { newKey, send } from "./idem-client.js";

/** @param {string} id */
const find = (id) => document.getElementById(id);

/**
 * Calls the API directly, and shows and returns the account.
 * @param {HTMLElement} panel
 * @param {string} query names the account
 */
async function showAccount(panel, query) {
  const response = await fetch(`/unguarded/account${query}`);
  if (!response.ok) throw new Error(`the API answered ${response.status}`);
  const account = await response.json();
  panel.querySelector(".balance").textContent = account.balance;
  return account;
}

/**
 * @param {HTMLElement} panel
 * @param {"" | "good" | "bad"} mood
 * @param {string} text
 */
function showVerdict(panel, mood, text) {
  panel.className = mood;
  panel.querySelector(".verdict").textContent = text;
}

/** @param {Response} response */
async function describe(response) {
  const { id, code, error } = await response.json();
  if (!response.ok) return [`Error ${response.status}.`, code ?? error];
  const isReplay = response.headers.has("Idempotent-Replayed");
  const event = isReplay ? "Idem replayed the response." : "Charged 1000.";
  return [event, `${response.status} ${id}`];
}

/**
 * Returns a fetch() that lists each attempt, and may lose the first response.
 * @param {HTMLElement} panel
 * @param {string} query names the account
 * @returns {typeof fetch}
 */
function watchAttempts(panel, query) {
  const list = panel.querySelector("ol");
  return async (url, init) => {
    const isLost = find("lose").checked && list.children.length === 0;
    const item = list.appendChild(document.createElement("li"));
    item.textContent = "No response.";
    const response = await fetch(url, init);
    const [event, detail] = await describe(response.clone());
    item.textContent = isLost ? `${event} Response lost.` : event;
    item.appendChild(document.createElement("code")).textContent = detail;
    await showAccount(panel, query);
    if (isLost) throw new Error("the response was lost");
    return response;
  };
}

/**
 * @param {HTMLElement} panel
 * @param {string} url
 */
async function pay(panel, url) {
  panel.querySelector("ol").replaceChildren();
  showVerdict(panel, "", "Paying…");
  // Each payment has its own account, because others may pay at the same time.
  const query = `?account=${newKey()}`;
  await showAccount(panel, query);
  const { state } = await send(url + query, {
    key: newKey(),
    body: JSON.stringify({ amount: 1000 }),
    headers: { Authorization: "alice", "Content-Type": "application/json" },
    fetch: watchAttempts(panel, query),
  });
  const { charges } = await showAccount(panel, query);
  const times = { 1: "once", 2: "twice" }[charges] ?? `${charges} times`;
  if (state !== "done") showVerdict(panel, "", `The payment is ${state}.`);
  else
    showVerdict(
      panel,
      charges === 1 ? "good" : "bad",
      `You were charged ${times}.`,
    );
}

find("pay").addEventListener("click", async () => {
  const withIdem = find("idem").checked;
  const panel = find(withIdem ? "with" : "without");
  find("controls").disabled = true;
  panel.scrollIntoView({ block: "nearest" });
  try {
    await pay(panel, withIdem ? "/charges" : "/unguarded/charges");
  } catch (error) {
    console.error(error);
    showVerdict(panel, "bad", 'No answer. Is "make demo" still running?');
  }
  find("controls").disabled = false;
});
