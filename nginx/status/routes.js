// ---- the requests of each route ----

const ofResults = (...results) => route => sum(results.map(result => route.requests[result]));

// Math.max() is needed because a request may be counted between the reads of the two counters.
const countUnaffected = route => Math.max(0, route.requests.bypass - route.keyless);
const countMissing = route => Math.max(0, route.requests.missing - route.whoami_failed);
const countRepeats = ofResults("replayed", "in_progress");

const COMMON_COLUMNS = [
  {name: "in doubt", count: ofResults("in_doubt"), colour: 3, isBad: true, meaning: "Idem does not know whether this request, or an earlier try, ran."},
  {name: "not executed", count: ofResults("released"), colour: 5, meaning: "Your API did not execute the request, so its retry may run."},
  {name: "response not kept", count: ofResults("not_kept"), meaning: "The response's body was not recorded."},
  {name: "store failed", count: ofResults("store_error"), colour: 6, isBad: true, meaning: "The store was down or full, or has not yet recorded the outcome."},
  {name: "passed without a key", count: route => route.keyless, colour: 2, meaning: "The route requires no key. A retry without one runs again."},
  {name: "other requests", count: countUnaffected, meaning: "Idem passed these on, such as GET requests."},
  {name: "unfinished", count: ofResults("none"), meaning: "The client left early, or its body was unreadable."},
];

// The columns differ by the route's mode. In "observe" mode, their names say what a guard would have done. The first
// two columns are always shown.
const COLUMNS = {
  guard: [
    {name: "executed", count: ofResults("executed"), colour: 0, meaning: "Your API executed the request."},
    {name: "replayed", count: ofResults("replayed"), colour: 1, meaning: "A retry got the recorded response, and did not run again."},
    {name: "refused: still running", count: ofResults("in_progress"), colour: 5, meaning: "A retry came while its first request was running."},
    {name: "refused: key reused", count: ofResults("mismatch"), colour: 4, meaning: "The key belongs to another request."},
    {name: "refused: no key or login", count: countMissing, meaning: "The request lacks a key or a caller, which the route requires."},
    {name: "refused: whoami failed", count: route => route.whoami_failed, isBad: true, meaning: "Your API could not say who the caller is. It may be down."},
    {name: "refused: invalid", count: ofResults("invalid"), meaning: "The key or the token is invalid, or Idem lacks the token's signing key."},
    ...COMMON_COLUMNS,
  ],
  observe: [
    {name: "first tries", count: ofResults("executed"), colour: 0, meaning: "The key was new."},
    {name: "retries that ran again", count: countRepeats, colour: 3, isBad: true, meaning: "Your API got these a second time. A guard would have stopped them."},
    {name: "would be refused: key reused", count: ofResults("mismatch"), colour: 4, meaning: "The key belongs to another request."},
    {name: "would be refused: no key or login", count: countMissing, meaning: "The request lacks a key or a caller, which the route requires."},
    {name: "would be refused: whoami failed", count: route => route.whoami_failed, isBad: true, meaning: "Your API could not say who the caller is. It may be down."},
    {name: "would be refused: invalid", count: ofResults("invalid"), meaning: "The key or the token is invalid, or Idem lacks the token's signing key."},
    ...COMMON_COLUMNS,
  ],
};

const routesIn = (status, mode) => status.routes.filter(route => route.mode === mode);
const countAll = (routes, count) => sum(routes.map(count));
const countRequests = route => sum(Object.values(route.requests));

// The route "_" stands for a guard on a whole server block. It counts the requests that match no location.
const nameRoute = route => (route.route === "_" ? "(no location)" : route.route);

// Returns a name for grouping the nginx locations that come from one line of idem.conf. One line can give several
// locations. A route that stops double submits has a second location for PUT, PATCH and DELETE. A prefix route has a
// second location without the final slash.
function nameLine(route) {
  const name = route.double_submit ? route.route.replace(/^(PUT,PATCH,DELETE|[A-Z,]*POST[A-Z,]*) /, "POST ") : route.route;
  return JSON.stringify([name.replace(/^(\/.+)\/$/, "$1"), route.server, route.store, route.mode, route.store_error]);
}

function joinRoute(one, other) {
  return {
    ...one,
    route: [one.route, other.route].filter(name => !name.startsWith("PUT,PATCH,DELETE ")).join(" and "),
    keyless: one.keyless + other.keyless,
    whoami_failed: one.whoami_failed + other.whoami_failed,
    requests: Object.fromEntries(Object.entries(one.requests).map(([result, count]) => [result, count + other.requests[result]])),
  };
}

// Merges the locations of each line of idem.conf into one route for the page. The JSON and the metrics count each
// location separately.
function joinRoutes(routes) {
  const lines = new Map();
  for (const route of routes) {
    const line = nameLine(route);
    lines.set(line, lines.has(line) ? joinRoute(lines.get(line), route) : route);
  }
  return [...lines.values()];
}

// The servers' totals since the start can exceed the routes' totals, because a reload resets only the latter. Returns a
// sentence with the servers' totals in that case, and otherwise "".
function describeEarlier(routes, mode, status) {
  const all = status.servers.map(server => ({requests: mode === "guard" ? server.requests : server.observed}));
  const headline = COLUMNS[mode].slice(0, 2);
  if (headline.every(column => countAll(all, column.count) <= countAll(routes, column.count))) return "";
  return "Since the start: " + headline.map(column => `${column.name} ${number(countAll(all, column.count))}`).join(", ") + ".";
}

function showRoutes(status) {
  for (const [id, mode] of [["routes", "guard"], ["observed", "observe"]]) {
    const routes = routesIn(status, mode), earlier = describeEarlier(routes, mode, status);
    at(id).parentElement.hidden = routes.length === 0;
    Object.assign(at(id).nextElementSibling, {textContent: earlier, hidden: !earlier});
    table(id, [
      {name: "route", className: "text name route", of: nameRoute},
      ...columnsThatDiffer(status.routes, ["server", "store"]),
      ...COLUMNS[mode].filter((column, i) => i < 2 || countAll(routes, column.count) > 0).map(column => ({
        ...column, of: route => number(column.count(route)),
        classOf: route => (column.count(route) === 0 ? "zero" : column.isBad && "bad"),
      })),
    ], routes);
  }
}
