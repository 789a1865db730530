// ---- resolving keys: the part of page.html that only "idempotency_admin" shows; embed.sh inserts it ----

const LOADED_MAX = 10000;  // keys in doubt that the page holds
const ROWS = 10;           // that a group shows at first
const WRITERS = 4;         // writes at a time
const API_PATIENCE = 30e3; // ms
const CHECK_EVERY = 5000;  // ms between two checks for new keys, at least

// The token stays in memory, because other pages of this origin could read the browser's storage.
const admin = {token: null, store: null, keys: [], found: null, warning: "", checkAt: null, loading: false, expanded: new Set()};

const countKeys = count => `${number(count)} ${count === 1 ? "key" : "keys"}`;

// An error has the API's code, if the API has answered.
async function callApi(method, path, body, headers = {}) {
  const response = await fetch(path, {
    method, body: body && JSON.stringify(body), cache: "no-store", signal: AbortSignal.timeout(API_PATIENCE),
    headers: {Authorization: "Bearer " + admin.token, "Content-Type": "application/json", ...headers},
  });
  if (response.ok) return response.status === 204 ? null : response.json();
  const problem = await response.json().catch(() => ({}));
  throw Object.assign(new Error(problem.detail ?? `HTTP ${response.status}.`), {code: problem.code});
}

function report(id, text, kind) {
  Object.assign(at(id), {textContent: text, className: "note " + kind, hidden: !text});
}

function button(text, action, className) {
  return Object.assign(element("button", text, className), {type: "button", onclick: action});
}

function onSubmit(id, action) {
  at(id).addEventListener("submit", event => {
    event.preventDefault();
    action(at(id).elements);
  });
}

// ---- signing in ----

function askForToken() {
  say(admin.token === null ? "Sign in to see and resolve keys." : "The token was refused.", admin.token !== null, true);
  at("decision").close();
  at("all").hidden = true;
  at("login").hidden = false;
  at("login").elements.token.focus();
}

onSubmit("login", fields => {
  admin.token = fields.token.value.trim();
  fields.token.value = "";
  at("login").hidden = true;
  tell();
});

// ---- the list ----

// The list is a snapshot that only the operator renews.  A key that came while they checked the backend must not join a release.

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
    Object.assign(admin, await listDoubts(), {found: null});
    at("resolve-store").textContent = `of store ${admin.store}, as of ${date(Date.now())} UTC`;
    report("news", "");
  } catch (error) {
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

// Without exact counts, each check could read the whole store.
function followDoubts(status) {
  at("all").hidden = at("resolve").hidden = false;
  if (admin.loading || at("decision").open) return;
  if (admin.checkAt === null) refresh();
  else if (Date.now() >= admin.checkAt && status.stores.find(store => store.store === admin.store)?.doubts.exact) checkForNews();
}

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

// ---- searching ----

at("search").addEventListener("input", () => {
  admin.found = null;
  report("result", "");
  showGroups();
});

at("refresh").addEventListener("click", refresh);

// 64 hexadecimal digits are an id, or else a key that looks like one.
async function lookUp(key, scope, namespace, unverified) {
  const unlessMissing = error => (error.code === "no-such-key" ? null : Promise.reject(error));
  return (/^[0-9a-f]{64}$/.test(key) && await callApi("GET", `keys/${key}?body=false`).catch(unlessMissing))
    || callApi("POST", "keys/lookup?body=false", {key, scope, ...(namespace && {namespace}), ...(unverified && {unverified})}).catch(unlessMissing);
}

onSubmit("search", async ({key, scope, namespace, unverified}) => {
  try {
    const found = await lookUp(key.value.trim(), scope.value, namespace.value, unverified.checked);
    admin.found = found ? [found] : scope.value ? [] : null;
    showGroups();
    report("result", at("groups").querySelector(".group") ? ""
      : "The store has no such key in this scope. It may have expired, or belong to another scope or namespace.", "doubt");
  } catch (error) {
    report("result", "Cannot look the key up: " + error.message, "bad");
  }
});

// ---- deciding ----

// The keys as they were when the dialog opened.  Their tags keep a write from changing any later state.
let decision = null;

// Each decision has its own array, so one that was cancelled stays so when the dialog opens again.
const isOpenFor = keys => at("decision").open && decision.keys === keys;

function decide(keys, executed) {
  const fields = at("decide").elements, who = fields.who.value;
  decision = {keys: [...keys], executed};
  at("decide").reset();
  fields.who.value = who;
  at("decision-title").textContent = executed ? "Record a response" : `Release ${countKeys(keys.length)}`;
  at("decision-keys").replaceChildren(...keys.map(key => element("li", `${key.label ?? key.id} (${key.cause}, ${date(key.in_doubt_since)} UTC)`)));
  at("risk").textContent = keys[0].risk + " If it takes effect after the release, it is executed twice.";
  fields.record.hidden = fields.record.disabled = !executed;
  fields.release.hidden = fields.release.disabled = executed;
  fields.confirm.textContent = executed ? "Record" : "Release";
  report("decision-error", "");
  at("decision").showModal();
}

function readResponse(fields) {
  const headers = fields.headers.value.split("\n").filter(line => line.trim()).map(line => {
    const colon = line.indexOf(":");
    if (colon < 1) throw new Error(`"${line}" is not a header. Write "Name: value".`);
    return [line.slice(0, colon).trim(), line.slice(colon + 1).trim()];
  });
  const status = Number(fields.status.value), body = fields.body.value;
  try {
    if (status !== 204 && headers.some(([name, value]) => /^content-type$/i.test(name) && /[/+]json(;|$)/i.test(value))) JSON.parse(body);
  } catch (error) {
    throw new Error("The Content-Type says JSON, but the body is not: " + error.message);
  }
  return {status, headers, body};
}

// Returns the number of keys that were written, and the errors.  It stops when the dialog closes, and at an error that is
// not about one key.
async function writeAll(keys, response, headers) {
  const waiting = [...keys], errors = [], written = new Set();
  await Promise.all(Array.from({length: WRITERS}, async () => {
    for (let key; isOpenFor(keys) && (key = waiting.pop());) {
      try {
        await callApi(response ? "PUT" : "DELETE", "keys/" + key.id, response, {...headers, "If-Match": key.etag});
        written.add(key.id);
        if (isOpenFor(keys)) report("decision-error", `${number(written.size)} of ${number(keys.length)}…`, "good");
      } catch (error) {
        errors.push(error.code === "not-final" ? "A gateway would not record this response. Give the one that the execution had."
          : error.code ? error.message : `The write was not confirmed, and may have taken effect (${error.message}).`);
        if (!["changed", "no-such-key", "running", "done"].includes(error.code)) waiting.length = 0;
      }
    }
  }));
  admin.keys = admin.keys.filter(key => !written.has(key.id));
  admin.found &&= admin.found.filter(key => !written.has(key.id));
  showGroups();
  return {written: written.size, errors: [...new Set(errors)].join(" ")};
}

onSubmit("decide", async fields => {
  const {keys, executed} = decision;
  fields.confirm.disabled = true;
  try {
    const {written, errors} = await writeAll(keys, executed ? readResponse(fields) : undefined, {
      "Idempotency-Who": encodeURIComponent(fields.who.value), "Idempotency-Why": encodeURIComponent(fields.why.value),
    });
    if (written === 0) throw new Error(errors);
    if (isOpenFor(keys)) at("decision").close();
    report("result", executed ? "Recorded. Retries get this response." : `Released ${number(written)} of ${countKeys(keys.length)}. ${errors}`, errors ? "bad" : "good");
    at("result").scrollIntoView({block: "nearest"});
  } catch (error) {
    report(isOpenFor(keys) ? "decision-error" : "result", error.message, "bad");
  }
  fields.confirm.disabled = false;
});

at("decide").elements.cancel.addEventListener("click", () => at("decision").close());
