// Talks to the shop's server.

/** Returns the buyer's id and orders. */
export async function fetchAccount() {
  const signal = AbortSignal.timeout(10_000);
  const response = await fetch("/orders", { signal });
  if (!response.ok) throw new Error(`the shop answered ${response.status}`);
  return response.json();
}

/** Call this at each press, because a login changes the CSRF token. */
export function makeHeaders() {
  const token = document.cookie.match(/(?:^|; )csrftoken=([^;]*)/)?.[1] ?? "";
  return { "Content-Type": "application/json", "X-CSRFToken": token };
}

/** Returns the server's message. FastAPI's validation sends a list of them. */
function findMessage(value) {
  // Idem's own errors are written for developers.
  if (String(value?.type).startsWith("urn:idem:problem:")) return "";
  const text = value?.message ?? value?.detail?.[0]?.msg ?? value?.detail;
  return typeof text === "string" && !text.startsWith("idem: ") ? text : "";
}

/**
 * Returns the problem to show for an answer, or "" if it names none.
 * @param {{ state: string, response?: Response, value?: any }} answer
 */
export function findProblem({ state, response, value }) {
  if (response?.status === 401) return "Please sign in again.";
  if (state === "done" || !response) return "";
  const why = findMessage(value);
  if (state === "rejected") return why || `Refused (${response.status}).`;
  return why && `The answer is unclear (${response.status}). ${why}`;
}
