// ---- the verdict: whether requests are guarded ----

// Each check below returns findings, {kind, headline, text}, for the summary at the top of the page. The summary shows
// the first headline, the colour of the worst kind, and all texts.
const WORST_FIRST = ["bad", "doubt", "good"];

const capitalized = text => text[0].toUpperCase() + text.slice(1);

// Replaces the summary's text only if it has changed, because a screen reader reads it out after each replacement.
function say(kind, headline, texts = []) {
  const state = at("state");
  if (state.textContent !== headline + texts.join("")) state.replaceChildren(element("h2", headline), ...texts.map(text => element("p", text)));
  state.className = kind;
  document.title = `${kind === "bad" ? "✗ " : ""}${headline} – Idem`;
}

// Describes a store that is down or full, and so takes no new key. The result has a headline only if a guarded route
// uses the store. Routes that Idem only observes are unguarded anyway.
function judgeOutage(store, status) {
  const problem = `${nameStore(store.store, status)} is ${store.up ? "full" : "down"}`, advice = 'Run "idem doctor" for details.';
  const all = routesIn(status, "guard"), routes = all.filter(route => route.store === store.store);
  const passing = routes.filter(route => route.store_error === "pass");
  if (routes.length === 0) return {kind: "bad", text: `${capitalized(problem)}. ${advice}`};
  const requests = routes.length < all.length ? "Some requests" : store.up ? "New requests" : "Requests";
  if (passing.length === routes.length)
    return {kind: "bad", headline: `${requests} are not guarded: ${problem}`, text: `They pass to your API, so their retries run twice. ${advice}`};
  const exception = passing.length ? `, but those of ${passing.map(nameRoute).join(", ")} pass unguarded` : "";
  return {kind: "bad", headline: `${requests} are refused: ${problem}`, text: `They do not reach your API${exception}. ${advice}`};
}

function judgeHold(hold) {
  return {kind: "bad", headline: "New requests are held: the API fails its probe",
          text: `GET ${hold.probe} has been failing for ${counted(Math.ceil(hold.age / 1000), "second")}. ` +
                "Requests wait for the API, and get 503 if it stays away. If the API works, correct the probe."};
}

function judgeBacklog(backlog) {
  return {kind: "doubt", headline: "New requests are delayed: they wait behind a backlog",
          text: `Idem held requests while GET ${backlog.probe} failed, and now sends them in order. ` +
                `The oldest has waited for ${counted(Math.ceil(backlog.age / 1000), "second")}. The delay ends by itself.`};
}

function judgeObserved(status) {
  const observed = routesIn(status, "observe"), repeats = countAll(observed, countRepeats);
  if (observed.length === 0) return null;
  const harm = "so retries run twice" + (repeats > 0 ? `: ${number(repeats)} since the last reload.` : ".");
  if (observed.length === status.routes.length)
    return {kind: "doubt", headline: "Requests are not guarded: this is a dry run",
            text: `Idem only observes, ${harm} "idem report" says whether you can switch the guard on.`};
  return {kind: "doubt", headline: "Requests are partly guarded",
          text: `Idem only observes ${number(observed.length)} of ${counted(status.routes.length, "route")}, ${harm}`};
}

function judgeGuarded(status) {
  const routes = routesIn(status, "guard"), keyless = countAll(routes, route => route.keyless);
  if (status.routes.length === 0) return {kind: "doubt", headline: "Requests are not guarded", text: "No route has a guard."};
  if (keyless > 0)
    return {kind: "doubt", headline: "Only requests with a key are guarded",
            text: `${counted(keyless, "request")} passed without a key since the last reload. A retry without a key runs twice.`};
  if (routes.length < status.routes.length) return null;
  const evidence = countAll(routes, countRequests) === 0 ? "No request has arrived since the last reload."
    : `${counted(countAll(routes, ofResults("replayed")), "retry", "retries")} got a recorded response since the last reload, instead of running again.`;
  return {kind: "good", headline: "Requests are guarded", text: `Idem guards ${counted(routes.length, "route")}. ${evidence}`};
}

function judgeStore(store, status) {
  const name = capitalized(nameStore(store.store, status)), noted = notes(store, status.time);
  const bad = [...troubles(store).filter(trouble => trouble === "is nearly full"), ...shorts(noted.filter(note => note.bad))];
  return [...new Set([...bad, ...shorts(noted)])].map(short => ({kind: bad.includes(short) ? "bad" : "doubt", text: `${name} ${short}.`}));
}

// Counts the keys in doubt that need an operator. Keys with the cause "unfinished" need none, because a retry will
// still come.
function countUnattended({doubts}) {
  return doubts.count - (doubts.causes.find(each => each.cause === "unfinished")?.count ?? 0);
}

function showVerdict(status) {
  const doubts = sum(status.stores.map(countUnattended)), warnings = status.warnings.filter(warning => warning.harm !== "note").length;
  const outages = status.stores.filter(store => !store.up || store.full).map(store => judgeOutage(store, status))
    .concat(status.holds.map(judgeHold), status.backlogs.map(judgeBacklog));
  const findings = [
    ...outages, judgeObserved(status), !outages.some(outage => outage.headline) && judgeGuarded(status),
    ...status.stores.flatMap(store => judgeStore(store, status)),
    ...[...new Set(status.token_keys.flatMap(file => file.troubles.map(trouble => KEY_TROUBLES[trouble.cause])))]
      .map(trouble => ({kind: "bad", text: capitalized(trouble) + "."})),
    doubts > 0 && {kind: "doubt", text: `The outcome of ${counted(doubts, "request")} is unknown.`},
    warnings > 0 && {kind: "doubt", text: `The setup has ${counted(warnings, "warning")}.`},
  ].filter(Boolean);
  const kind = WORST_FIRST.find(each => findings.some(finding => finding.kind === each)), first = findings.find(finding => finding.headline);
  if (first.kind === "good" && kind !== "good") say(kind, first.headline + ", but something needs your attention", findings.filter(each => each !== first).map(each => each.text));
  else say(kind, first.headline, findings.map(finding => finding.text));
}
