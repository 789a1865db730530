// ---- tables ----

// Somebody is about to copy from there.
function isSelected(node) {
  const selection = getSelection();
  return !selection.isCollapsed && node.contains(selection.anchorNode);
}

function table(id, columns, rows, none) {
  if (!isSelected(at(id))) at(id).replaceChildren(rows.length ? makeTable(columns, rows) : element("p", none, "none"));
}

// columns: {name, of(row) as text or an element, className}
function makeTable(columns, rows) {
  const made = element("table"), head = element("tr"), body = element("tbody");
  for (const column of columns) head.append(element("th", column.name, column.className));
  for (const row of rows) {
    const line = element("tr");
    for (const column of columns) {
      const worry = column.worry && column.worry(row) ? " bad" : "";
      const cell = element("td", undefined, (column.className || "") + worry);
      cell.append(column.of(row) ?? "");
      cell.dataset.name = column.name;
      line.append(cell);
    }
    body.append(line);
  }
  const top = element("thead");
  top.append(head);
  made.append(top, body);
  return made;
}

function columnsOfResults(status) {
  const all = totals(status);
  return Object.keys(all).filter(result => all[result] > 0 || result === "executed" || result === "replayed").map(result => ({
    name: words(result), of: row => number(row.results[result]),
    worry: row => WORRYING.includes(result) && row.results[result] > 0,
  }));
}

function tableOfServers(status) {
  const rows = status.servers.flatMap(server => [
    {server, results: server.requests, about: ""},
    {server, results: server.observed, about: " (observed)"},
  ]).filter(row => row.about === "" || sum(Object.values(row.results)) > 0);
  table("servers", [
    {name: "server", className: "text name", of: row => row.server.server + row.about},
    {name: "store", className: "text", of: row => row.server.store},
    {name: "in flight", of: row => number(row.server.in_flight)},
    ...columnsOfResults(status),
  ], rows, "No location is guarded.");
}

function tableOfRoutes(status) {
  const differ = member => new Set(status.routes.map(route => route[member])).size > 1;
  table("routes", [
    {name: "route", className: "text name", of: row => row.route + (row.mode === "observe" ? " (observed)" : "")},
    ...["server", "store", "level"].filter(differ).map(name => ({name, className: "text", of: row => row[name]})),
    ...columnsOfResults(status),
  ], status.routes.map(route => ({...route, results: route.requests})), "No location is guarded.");
}

const date = ms => new Date(ms).toISOString().slice(0, 19).replace("T", " ");

// The store whose keys can be resolved here has a section of its own.
function tableOfCauses(status) {
  const rows = status.stores.filter(store => store.store !== admin.store)
    .flatMap(store => store.doubts.causes.map(cause => ({store: store.store, ...cause})));
  at("doubts").hidden = rows.length === 0;
  table("causes", [
    {name: "store", className: "text", of: row => row.store},
    {name: "keys", of: row => number(row.count), worry: () => true},
    {name: "cause", className: "text name", of: row => row.cause},
    {name: "what happened", className: "text name", of: row => row.meaning},
    {name: "to prevent it", className: "text name", of: row => row.cure},
  ], rows.sort((a, b) => b.count - a.count || a.cause.localeCompare(b.cause)), "");
}

function tableOfKeys(status) {
  const rows = status.stores.flatMap(store => (store.keys ? store.keys.list : []).map(key => ({store: store.store, key})))
    .filter(row => row.store !== admin.store || row.key.state !== "in_doubt");
  rows.sort((a, b) => (a.key.state === b.key.state ? b.key.changed - a.key.changed : a.key.state < b.key.state ? -1 : 1));
  table("keys", [
    {name: "store", className: "text", of: row => row.store},
    {name: "state", className: "text", of: row => words(row.key.state), worry: row => row.key.state === "in_doubt"},
    {name: "scope", className: "text id", of: row => row.key.scope + "…"},
    {name: "key", className: "text id", of: row => row.key.key + "…"},
    {name: "label", className: "text name", of: row => row.key.label},
    {name: "cause", className: "text name lines", of: ({key}) => [key.cause, key.backend, key.gateway].filter(Boolean).join("\n")},
    {name: "attempt", of: row => number(row.key.attempt)},
    {name: "last update", className: "name", of: row => duration(row.key.changed) + " ago"},
    {name: "date (UTC)", className: "name", of: row => date(new Date(status.time) - row.key.changed)},
    {name: "lease left", of: row => (row.key.lease_left ? duration(row.key.lease_left) : "–")},
  ], rows, status.stores.some(store => !store.doubts.exact)
    ? 'None found so far. "idem list --state in_doubt" searches the whole store.' : admin.store !== null ? "None, apart from the keys in doubt above." : "None.");
}

const KEY_TROUBLES = {key_missing: "tokens name a signing key that is not loaded", file_unusable: "a file of signing keys is unusable"};

function tableOfLoadedKeys(status) {
  const rows = [
    ...status.token_keys.flatMap(file => file.keys.map(key => ({
      source: file.file + (file.written ? `, ${duration(Math.max(0, status.time - file.written))} old` : ""),
      name: key.kid ?? "(no kid)", type: key.type ?? "–", use: key.skipped ? "skipped: it " + key.skipped : "verifies tokens",
    }))),
    ...status.stores.flatMap(store => store.encryption_keys.map(key => ({
      source: "store " + store.store, name: key.name, type: "AES-256-GCM", use: key.encrypts ? "encrypts and decrypts" : "decrypts",
    }))),
  ];
  at("secrets").hidden = rows.length === 0;
  at("key-notes").replaceChildren(...status.token_keys.flatMap(file =>
    file.troubles.map(trouble => element("p", `${file.file}: ${trouble.problem}; ${trouble.cure}.`, "note bad"))));
  table("loaded", ["source", "name", "type", "use"].map(name => ({name, className: "text name", of: row => row[name]})), rows, "");
}

// The worst is first.
const HARMS = {leak: "leak", repeat: "second execution", refusal: "refusal", note: "note"};

function placeOfWarning({store, server, location}) {
  if (store) return "store " + store;
  if (!server) return "gateway";
  return server === "_" ? location : `${server} ${location}`;
}

function tableOfWarnings(status) {
  const rows = Object.keys(HARMS).flatMap(harm => status.warnings.filter(warning => warning.harm === harm));
  at("warnings").hidden = rows.length === 0;
  at("warnings").classList.toggle("bad", rows.some(row => row.harm !== "note"));
  table("scopes", [
    {name: "code", className: "text", of: row => row.code},
    {name: "harm", className: "text", of: row => HARMS[row.harm], worry: row => row.harm !== "note"},
    {name: "where", className: "text", of: placeOfWarning},
    {name: "problem", className: "text name", of: row => row.lead + row.problem},
    {name: "what to do", className: "text name", of: row => row.cure},
  ], rows, "");
}
