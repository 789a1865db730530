// ---- the page ----

const EVERY = 1000;     // ms between two requests for the status
const PATIENCE = 5000;  // ms for an answer
// The possible widths of a plot, in samples. A plot uses the smallest width that fits all samples. At the largest
// width, the oldest samples are dropped.
const WIDTHS = [30, 60, 120];
const FILLING = 0.9;    // a store that is fuller than that is red
const RECENT = 3600e3;  // ms for which a loss of keys is red; then it is amber for a day

const KINDS = {memory: "memory", lmdb: "LMDB", redis: "Redis", postgres: "PostgreSQL"};

const past = [];
const width = () => WIDTHS.find(each => past.length <= each) || WIDTHS[WIDTHS.length - 1];
let before = null;

function show(status) {
  status.routes = joinRoutes(status.routes);
  past.push(point(status));
  if (past.length > width()) past.shift();
  before = status;
  showVerdict(status);
  at("instance").textContent = `${status.version} on ${status.instance}`;
  at("when").textContent = new Date(status.time).toLocaleTimeString();
  at("stores").replaceChildren(...status.stores.map(store => card(store, status)));
  plotAll();
  showRoutes(status);
  showDoubts(status);
  showRunning(status);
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
    say("bad", "Cannot load the status", [`${error.message}. The data below is out of date.`]);
  }
  setTimeout(tell, EVERY);
}
