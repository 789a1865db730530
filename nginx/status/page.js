// ---- the page ----

const EVERY = 1000;     // ms between two questions
const PATIENCE = 5000;  // ms for an answer
const WIDTHS = [30, 60, 120];  // how many answers are plotted: the first of them that all fit in, or the last ones
const FILLING = 0.9;    // a store that is fuller than that is red
const RECENT = 3600e3;  // ms for which a loss of keys is red; then it is amber for a day

// What is plotted in which colour; results beyond these share the last one.
const COLOURS = {executed: 0, replayed: 1, in_progress: 2, in_doubt: 3, mismatch: 4, released: 5, store_error: 6};
const KINDS = {memory: "memory", lmdb: "LMDB", redis: "Redis", postgres: "PostgreSQL"};
const WORRYING = ["in_doubt", "store_error"];

const past = [];
const width = () => WIDTHS.find(each => past.length <= each) || WIDTHS[WIDTHS.length - 1];
let before = null;

function say(text, bad, doubt) {
  const state = at("state");
  if (state.textContent !== text) state.textContent = text;
  state.className = bad ? "bad" : doubt ? "doubt" : "good";
  document.title = (bad ? "✗ " : "") + "Idempotency";
}

function show(status) {
  past.push(point(status));
  if (past.length > width()) past.shift();
  before = status;
  const bad = [...status.stores.flatMap(store => troubles(store).map(trouble => `store ${store.store} ${trouble}`)),
               ...new Set(status.token_keys.flatMap(file => file.troubles.map(trouble => KEY_TROUBLES[trouble.cause])))];
  const doubts = sum(status.stores.map(store => store.doubts.count));
  const noted = worse => status.stores.flatMap(store =>
    shorts(notes(store, status.time).filter(note => Boolean(note.bad) === worse)).map(short => `store ${store.store} ${short}`));
  const lost = noted(true), warned = noted(false);
  const well = (warned.length ? `Warning: ${warned.join(", ")}.` : status.stores.length === 1 ? "The store works." : "All stores work.")
    + (doubts > 0 ? ` The outcome of ${number(doubts)} ${doubts === 1 ? "request" : "requests"} is unknown.` : "");
  say(bad.length ? [...lost, ...bad].join(", ") + ': run "idem doctor" for details' : lost.join(", ") || (status.stores.length ? well : "No store is configured."),
      bad.length + lost.length > 0, doubts + warned.length > 0);
  at("instance").textContent = `${status.instance}, Idem ${status.version}`;
  at("level").textContent = status.level === "off" ? "(no level)" : `(level ${status.level})`;
  at("when").textContent = new Date(status.time).toLocaleTimeString();
  at("stores").replaceChildren(...status.stores.map(store => card(store, status.time)));
  plotAll();
  tableOfServers(status);
  tableOfRoutes(status);
  tableOfCauses(status);
  tableOfKeys(status);
  tableOfLoadedKeys(status);
  tableOfWarnings(status);
  if (admin.token !== null) followDoubts(status);
}

// Returns null if the admin token is needed.
async function ask() {
  const response = await fetch(location.pathname, {
    headers: {Accept: "application/json", ...(admin.token !== null && {Authorization: "Bearer " + admin.token})},
    cache: "no-store", signal: AbortSignal.timeout(PATIENCE),
  });
  if (response.status === 401 && response.headers.get("WWW-Authenticate")?.startsWith("Bearer")) return null;
  if (!response.ok) throw new Error("HTTP " + response.status);
  return response.json();
}

async function tell() {
  try {
    const status = await ask();
    if (status === null) return askForToken();
    show(status);
    at("all").className = "";
  } catch (error) {
    at("all").className = "old";
    say(`Cannot load the status: ${error.message}. The data below is out of date.`, true);
  }
  setTimeout(tell, EVERY);
}
