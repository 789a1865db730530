// ---- the admin page: reading and searching the keys in doubt ----

const LOADED_MAX = 10000;  // the page stops loading keys in doubt at this number
const CHECK_EVERY = 5000;  // ms between two checks for new keys, at least
const SHORT_ID_MIN = 8;    // the characters that the table shows of a shortened id
const SHORT_ID_MAX = 11;
const HEX_ID = /^(?!\d+$)([0-9a-f]{16,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$/i;  // also a UUID, but no decimal number

// The list is a snapshot that only the operator refreshes. Otherwise a new key could appear while the operator checks
// the backend, and be released unchecked with the others.

async function listDoubts() {
  const keys = new Map();
  let page = {}, warning = "";
  do {
    page = await callApi("GET", "keys?state=in_doubt" + (page.next ? "&cursor=" + encodeURIComponent(page.next) : ""));
    warning = page.warning ?? warning;
    for (const key of page.keys) keys.set(key.id, key);
  } while (page.next && keys.size < LOADED_MAX);
  if (page.next) warning = `Only the first ${countKeys(keys.size)} are listed. "idem resolve" handles any number.`;
  const newestFirst = (a, b) => b.in_doubt_since.localeCompare(a.in_doubt_since) || a.id.localeCompare(b.id);
  return {store: page.store, warning, keys: [...keys.values()].sort(newestFirst)};
}

async function refresh() {
  admin.loading = at("refresh").disabled = true;
  showGroups();
  try {
    Object.assign(admin, await listDoubts(), {found: null, isUnread: false});
    at("resolve-store").textContent = (before.stores.length > 1 ? `of store ${admin.store}, ` : "") + `as of ${date(Date.now())} UTC`;
    report("news", "");
    dropChangedKeys();
  } catch (error) {
    admin.isUnread = true;
    admin.warning = 'Cannot list the keys. Press "Refresh" to try again: ' + error.message;
  }
  admin.loading = at("refresh").disabled = false;
  admin.checkAt = Date.now() + CHECK_EVERY;
  showGroups();
}

async function checkForNews() {
  const shown = admin.keys, tags = new Set(shown.map(key => key.etag)), began = Date.now();
  admin.checkAt = Infinity;
  try {
    const {keys} = await listDoubts(), added = keys.filter(key => !tags.has(key.etag)).length, gone = shown.length + added - keys.length;
    if (admin.keys === shown) report("news", added + gone ? `Since this list was read: ${number(added)} new, ${number(gone)} gone. Press "Refresh" to see that.` : "", "doubt");
  } catch (error) {
    report("news", "Cannot check for new keys: " + error.message, "doubt");
  }
  admin.checkAt = Date.now() + Math.max(CHECK_EVERY, 20 * (Date.now() - began));
}

// Loads the list, and later checks for new keys. It checks only if the store's count of doubts is exact, because
// otherwise each check could read the whole store.
function followDoubts(status) {
  at("all").hidden = at("resolve").hidden = false;
  const store = status.stores.find(each => each.store === admin.store), wasDown = admin.isDown;
  admin.isDown = store?.up === false;
  if (admin.isDown !== wasDown) showGroups();
  if (admin.loading || at("decision").open) return;
  if (admin.checkAt === null) refresh();
  else if (Date.now() >= admin.checkAt && store?.doubts.exact) checkForNews();
}

// ---- searching ----

// Whole words only: "order-1" must not select "order-10" for a release.
function matches(key, text) {
  return (text.length >= SHORT_ID_MIN && key.id.endsWith(text))
    || ` ${key.label ?? ""} `.replaceAll('"', " ").includes(` ${text} `)
    || [key.client_key, key.request_id, key.trace_id, key.caller].includes(text)
    || [key.backend, key.gateway].some(name => name === text || name?.replace(/[:/]\d+$/, "") === text);
}

// Matches an id as the table shortens it: the end of Idem's id, or the start of a request id, a trace id or a scope.
// Only the start of a hexadecimal id needs no ellipsis, because "order-1001" must not select "order-10012".
function matchesShortened(key, text) {
  const [, leading, part, trailing] = /^(…|\.{3})?(.*?)(…|\.{3})?$/s.exec(text);
  if (part.length < SHORT_ID_MIN) return false;
  if (leading) return key.id.endsWith(part);
  return [key.request_id, key.trace_id, key.id]
    .some(id => id?.startsWith(part) && (trailing || (part.length <= SHORT_ID_MAX && HEX_ID.test(id))));
}

function search(keys, text) {
  const found = keys.filter(key => !text || matches(key, text));
  return found.length ? found : keys.filter(key => matchesShortened(key, text));
}

const searchText = () => at("search").elements.key.value.trim();

function matchingKeys() {
  return admin.found ?? search(admin.keys, searchText());
}

at("search").addEventListener("input", () => {
  admin.found = null;
  report("result", "");
  showGroups();
});

at("refresh").addEventListener("click", refresh);

// Looks up a key, or returns null. A text of 64 hexadecimal digits is tried first as an id, and then as a client's key.
async function lookUp(key, scope, namespace, unverified) {
  const unlessMissing = error => (error.code === "no-such-key" ? null : Promise.reject(error));
  return (/^[0-9a-f]{64}$/.test(key) && await callApi("GET", `keys/${key}?body=false`).catch(unlessMissing))
    || callApi("POST", "keys/lookup?body=false", {key, scope, ...(namespace && {namespace}), ...(unverified && {unverified})}).catch(unlessMissing);
}

// Asks the store, because the list may be old. Returns the keys, and a note for the operator.
async function findInStore(text, scope, namespace, unverified) {
  const key = await lookUp(text, scope, namespace, unverified);
  if (key) return {found: [key], note: ""};
  if (scope) return {found: [], note: "The store has no such key in this scope. It may have expired, or belong to another scope or namespace."};
  const {keys, warning} = await listDoubts(), found = search(keys, text), tags = new Set(admin.keys.map(each => each.etag));
  const added = found.filter(each => !tags.has(each.etag)).length;
  if (found.length === 0) return {found, note: warning || "No key in doubt matches. To look up any other key, give its scope."};
  return {found, note: added ? `In doubt only since the list was read: ${countKeys(added)}.` : ""};
}

onSubmit("search", async ({key, scope, namespace, unverified}) => {
  const readFields = () => [key.value.trim(), scope.value, namespace.value, unverified.checked], asked = readFields();
  try {
    const {found, note} = await findInStore(...asked);
    if (readFields().some((value, index) => value !== asked[index])) return;
    admin.found = found;
    showGroups();
    report("result", note, "doubt");
  } catch (error) {
    report("result", "Cannot look the key up: " + error.message, "bad");
  }
});
