// ---- the admin page: a table of keys for each cause ----

const ROWS = 50;  // the number of rows that a group shows at first

// The first half of an id depends on the scope alone.
const scopeOf = key => key.id.slice(0, 32);
const searchIdOf = key => key.request_id ?? key.trace_id;
const callerOf = key => key.caller ?? key.id.slice(0, 8) + "…";

// Returns the labels that several callers have, also among the keys that a search hides.
function findSharedLabels() {
  const scopes = new Map(), shared = new Set();
  for (const key of [...admin.keys, ...admin.found ?? []].filter(key => key.label)) {
    if (scopes.has(key.label) && scopes.get(key.label) !== scopeOf(key)) shared.add(key.label);
    scopes.set(key.label, scopeOf(key));
  }
  return shared;
}

// Returns the request or trace ids that several keys share. A log line with such an id could be mistaken for evidence
// about all of those keys.
function findRepeatedIds() {
  const seen = new Set(), repeated = new Set();
  for (const id of admin.keys.map(searchIdOf).filter(Boolean)) (seen.has(id) ? repeated : seen).add(id);
  return repeated;
}

// Shows a value with a "Copy" button, which copies also the characters that are shown as "?". It uses execCommand(),
// because navigator.clipboard needs TLS.
function copyable(value, name) {
  const made = element("div", undefined, "copyable"), text = element("code");
  text.append(element("bdi", printable(value)));
  text.title = printable(value);
  text.addEventListener("copy", event => {
    event.clipboardData.setData("text/plain", value);
    event.preventDefault();
  });
  const copy = button("Copy", () => {
    for (const other of at("groups").querySelectorAll(".copy")) other.textContent = "Copy";
    getSelection().selectAllChildren(text);
    copy.textContent = document.execCommand("copy") ? "Copied" : "Press Ctrl-C";
  }, "copy");
  copy.title = name ? `Copy the ${name} id` : "Copy the key";
  if (name) made.append(element("small", name));
  made.append(text, copy);
  return made;
}

function labelCell(key, isShared) {
  const made = element("div");
  const beginsWithKey = key.client_key && key.label.startsWith(key.client_key + " ");
  made.append(element("div", printable(beginsWithKey ? "…" + key.label.slice(key.client_key.length) : key.label ?? "–")));
  if (key.caller || isShared) made.append(element("div", "caller " + printable(callerOf(key)), "none"));
  if (isShared) made.append(element("span", "another caller has this label", "badge doubt"));
  if (key.attempt > 1 && key.cause) made.append(element("span", `check all ${number(key.attempt)} attempts`, "badge doubt"));
  return made;
}

function idsCell(key, repeatedIds) {
  const made = element("div");
  if (repeatedIds.has(searchIdOf(key))) made.append(element("span", "another key has this id", "badge doubt"));
  if (key.request_id) made.append(copyable(key.request_id, "request"));
  if (key.trace_id) made.append(copyable(key.trace_id, "trace"));
  made.append(copyable(key.id, "Idem"));
  return made;
}

function times(key) {
  return [key.sent_at && "sent " + date(key.sent_at), key.in_doubt_since && "doubt " + date(key.in_doubt_since),
    "expires in " + duration(key.expires_in_ms)].filter(Boolean).join("\n");
}

function actions(key) {
  if (key.state !== "in_doubt") return words(key.state) + (key.response ? `, status ${key.response.status}` : "");
  if (key.isOutdated) return element("span", 'changed: press "Refresh"', "badge bad");
  const made = element("span", undefined, "actions");
  made.append(button("It ran", () => decide([key], true), "record"), button("It did not run", () => decide([key], false), "release"));
  return made;
}

function tableToResolve(keys, sharedLabels) {
  const made = element("div", undefined, "table"), repeatedIds = findRepeatedIds();
  made.append(makeTable([
    {name: "", className: "text", of: key => checkbox([key], "Select " + printable(key.label ?? key.id))},
    {name: "client's key", className: "text name wide", of: key => (key.client_key ? copyable(key.client_key) : "–")},
    {name: "label", className: "text name wide", of: key => labelCell(key, sharedLabels.has(key.label))},
    {name: "ids", className: "text name", of: key => idsCell(key, repeatedIds)},
    {name: "backend, gateway", className: "text name lines", of: key => `${key.backend ?? "–"}\n${key.gateway ?? "–"}`},
    {name: "times (UTC)", className: "name time", of: times},
    {name: "outcome", className: "name", of: actions},
  ], keys));
  return made;
}

function group(cause, keys, sharedLabels) {
  const made = element("article", undefined, "group"), title = element("h3"), label = element("label");
  const shown = admin.expanded.has(cause) ? keys : keys.slice(0, ROWS);
  made.dataset.cause = cause;
  label.append(checkbox(keys, "Select all keys with the cause " + cause), ` ${cause} `, element("small", countKeys(keys.length)));
  title.append(label);
  made.append(title);
  if (keys[0].cause) made.append(element("p", `${keys[0].meaning} ${keys[0].risk}`));
  made.append(tableToResolve(shown, sharedLabels));
  if (shown.length < keys.length) made.append(button(`Show all ${number(keys.length)}`, () => { admin.expanded.add(cause); showGroups(); }, "more"));
  if (keys[0].cause) made.append(element("p", "To prevent it: " + keys[0].cure, "none"));
  return made;
}

// Says why no key is shown.
function explainEmptyList() {
  if (admin.loading) return "Loading…";
  if (admin.isUnread || admin.isDown) return "The store cannot be read, so keys in doubt may be missing here.";
  return searchText() && !admin.found ? 'No key in this list matches. Press "Find" to search the store.' : "None found.";
}

function showGroups() {
  const groups = new Map(), sharedLabels = findSharedLabels();
  for (const key of matchingKeys()) {
    const cause = key.cause ?? "not in doubt";
    if (!groups.has(cause)) groups.set(cause, []);
    groups.get(cause).push(key);
  }
  at("groups").replaceChildren(...[...groups].sort((a, b) => b[1].length - a[1].length).map(each => group(...each, sharedLabels)));
  if (groups.size === 0) at("groups").append(element("p", explainEmptyList(), "none"));
  at("guide").hidden = admin.keys.length === 0;
  at("no-clues").hidden = admin.keys.some(key => key.client_key || key.request_id || key.trace_id);
  report("list-warning", admin.warning, "doubt");
  showSelection();
}
