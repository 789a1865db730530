// ---- the keys that are running or in doubt ----

// The oldest is first.
function listKeys(stores, state) {
  return stores.flatMap(store => (store.keys?.list ?? []).map(key => ({...key, store: store.store})))
    .filter(key => key.state === state).sort((a, b) => b.changed - a.changed);
}

function labelWithoutKey({label, client_key: key}) {
  return label && printable(key && `${label} `.startsWith(key + " ") ? label.slice(key.length + 1) : label);
}

// Returns the table's columns, except those that would be empty in every row. A row has client_key, the key that the
// client sent, only if its label contains that key.
function columnsOfKeys(keys, status) {
  return [
    status.stores.length > 1 && {name: "store", className: "text", of: key => key.store},
    keys.some(key => key.client_key) && {name: "key", className: "text name", of: key => element("code", printable(key.client_key ?? "–"))},
    keys.some(labelWithoutKey) && {name: "request", className: "text name", of: labelWithoutKey},
    {name: "id", className: "text name id", of: key => element("code", key.id)},
    keys.some(key => key.attempt > 1) && {name: "attempt", of: key => number(key.attempt)},
  ].filter(Boolean);
}

// Shows the keys in doubt. The store that the admin API manages is left out, because it has its own section.
function showDoubts(status) {
  const stores = status.stores.filter(store => store.store !== admin.store && store.doubts.count > 0), keys = listKeys(stores, "in_doubt");
  const causes = stores.flatMap(store => store.doubts.causes.map(cause => ({...cause, store: store.store})));
  at("doubts").hidden = stores.length === 0;
  at("by-command").hidden = stores.every(store => store.kind === "memory");
  at("by-admin-page").hidden = stores.every(store => store.kind !== "memory");
  at("more-doubts").hidden = stores.every(store => store.doubts.exact && listKeys([store], "in_doubt").length >= store.doubts.count);
  table("keys", [
    ...columnsOfKeys(keys, status),
    keys.some(key => key.request_id) && {name: "request id", className: "text name", of: key => element("code", printable(key.request_id ?? "–"))},
    {name: "cause", className: "text name lines", of: key => [key.cause, key.backend && "API " + key.backend, key.gateway && "gateway " + key.gateway].filter(Boolean).join("\n")},
    {name: "sent (UTC)", className: "name lines", of: key => (key.sent_at ? date(key.sent_at) : "before " + date(status.time - key.changed + 1000))},
  ].filter(Boolean), keys);
  table("causes", [
    {name: "cause", className: "text", of: row => row.cause},
    {name: "keys", of: row => number(row.count)},
    ...columnsThatDiffer(causes, ["store"]),
    {name: "what happened", className: "text name prose", of: row => row.meaning},
    {name: "to prevent it", className: "text name prose", of: row => row.cure},
  ], causes.sort((a, b) => b.count - a.count || a.cause.localeCompare(b.cause)));
}

function showRunning(status) {
  const keys = listKeys(status.stores, "running");
  at("running").parentElement.hidden = keys.length === 0;
  table("running", columnsOfKeys(keys, status), keys);
}
