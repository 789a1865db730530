// ---- the admin page: a table of keys for each cause ----

const ROWS = 10;  // that a group shows at first

// navigator.clipboard needs TLS.
function idWithCopy(id) {
  const made = element("span", undefined, "actions"), text = element("code");
  text.append(element("bdi", id));
  made.append(text, button("Copy", event => {
    getSelection().selectAllChildren(text);
    event.target.textContent = document.execCommand("copy") ? "Copied" : "Press Ctrl-C";
  }, "copy"));
  return made;
}

function actions(key) {
  if (key.state !== "in_doubt") return words(key.state) + (key.response ? `, status ${key.response.status}` : "");
  const made = element("span", undefined, "actions");
  made.append(button("Record…", () => decide([key], true), "record"), button("Release…", () => decide([key], false), "release"));
  return made;
}

function tableToResolve(keys) {
  const made = element("div", undefined, "table");
  made.append(makeTable([
    {name: "label", className: "text name", of: key => key.label ?? "–"},
    {name: "id", className: "text name", of: key => idWithCopy(key.id)},
    {name: "backend, gateway", className: "text name lines", of: key => `${key.backend ?? "–"}\n${key.gateway ?? "–"}`},
    {name: "in doubt since (UTC)", className: "name", of: key => (key.in_doubt_since ? date(key.in_doubt_since) : "–")},
    {name: "expires in", className: "name", of: key => duration(key.expires_in_ms)},
    {name: "outcome", className: "name", of: actions},
  ], keys));
  return made;
}

function group(cause, keys) {
  const made = element("article", undefined, "group"), head = element("div", undefined, "head"), title = element("h3", cause + " ");
  const shown = admin.expanded.has(cause) ? keys : keys.slice(0, ROWS);
  made.dataset.cause = cause;
  title.append(element("small", countKeys(keys.length)));
  head.append(title);
  made.append(head);
  if (keys.length > 1) head.append(button(`Release these ${number(keys.length)}…`, () => decide(keys, false), "release-all"));
  if (keys[0].cure) made.append(element("p", `${keys[0].meaning} To prevent it: ${keys[0].cure}`, "none"));
  made.append(tableToResolve(shown));
  if (shown.length < keys.length) made.append(button(`Show all ${number(keys.length)}`, () => { admin.expanded.add(cause); showGroups(); }, "more"));
  return made;
}

function showGroups() {
  const text = at("search").elements.key.value.trim(), groups = new Map();
  // Whole words only: "order-1" must not select "order-10" for a release.
  const matches = key => !text || (text.length >= 8 && key.id.endsWith(text)) || ` ${key.label ?? ""} `.replaceAll('"', " ").includes(` ${text} `)
    || [key.backend, key.gateway].some(name => name === text || name?.replace(/[:/]\d+$/, "") === text);
  for (const key of admin.found ?? admin.keys.filter(matches)) {
    const cause = key.cause ?? "not in doubt";
    if (!groups.has(cause)) groups.set(cause, []);
    groups.get(cause).push(key);
  }
  const none = admin.loading ? "Loading…" : text && !admin.found ? 'No key in doubt has this word in its label. To look up any key, give its scope and press "Find".' : "None found.";
  at("groups").replaceChildren(...[...groups].sort((a, b) => b[1].length - a[1].length).map(each => group(...each)));
  if (groups.size === 0) at("groups").append(element("p", none, "none"));
  report("list-warning", admin.warning, "doubt");
}
