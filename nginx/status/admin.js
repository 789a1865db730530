// ---- the admin page, which only "idempotency_admin" shows: access to its API ----

const API_PATIENCE = 30e3;  // ms

// The token stays in memory, because other pages of this origin could read the browser's storage.
// isUnread: the last attempt to load the list has failed. isDown: the status says that the store is down.
const admin = {token: null, who: "", store: null, keys: [], found: null, warning: "", checkAt: null, loading: false, isUnread: false, isDown: false, expanded: new Set()};

const countKeys = count => counted(count, "key");

// If the API answers with an error, the thrown Error has that answer's "code".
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
  if (admin.token === null) say("doubt", "Sign in to see and resolve keys.");
  else say("bad", "The token was refused.");
  at("decision").close();
  at("all").hidden = true;
  at("login").hidden = false;
  at("login").elements.token.focus();
}

onSubmit("login", fields => {
  admin.token = fields.token.value.trim();
  admin.who = fields.who.value;
  fields.token.value = "";
  at("login").hidden = true;
  tell();
});
