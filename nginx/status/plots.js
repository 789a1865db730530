// ---- what happened between two answers ----

// Returns the request counts, summed over all routes, by column name.
function totals(status) {
  const counts = {};
  for (const route of status.routes)
    for (const column of COLUMNS[route.mode]) counts[column.name] = (counts[column.name] ?? 0) + column.count(route);
  return counts;
}

function added(status, operation) {
  const all = status.stores.map(store => store.operations[operation].buckets);
  return all.length ? all[0].map((_, i) => sum(all.map(buckets => buckets[i]))) : [];
}

// Returns a counter's increase. A counter that is smaller than before has been reset, so its whole value is new.
function difference(now, then) { return now >= then ? now - then : now; }

function point(status) {
  const made = {
    results: {}, claim: null, claimSlow: null, settleSlow: null,
    served: sum(status.servers.map(server => server.in_flight)), waiting: sum(status.stores.map(store => store.waiting)),
  };
  if (before === null || status.time <= before.time) return made;
  const seconds = (status.time - before.time) / 1000;
  const now = totals(status), then = totals(before);
  for (const result in now) made.results[result] = difference(now[result], then[result] || 0) / seconds;
  if (status.stores.length === 0) return made;
  const bounds = status.stores[0].bounds_us;
  const since = operation => {
    const earlier = added(before, operation);
    return added(status, operation).map((n, i) => difference(n, earlier[i] || 0));
  };
  made.claim = quantile(since("claim"), bounds, 0.5);
  made.claimSlow = quantile(since("claim"), bounds, 0.99);
  made.settleSlow = quantile(since("settle"), bounds, 0.99);
  return made;
}

// ---- plots ----

function ceiling(n) {
  if (n <= 0) return 1;
  const unit = 10 ** Math.floor(Math.log10(n));
  return [1, 2, 5, 10].map(step => step * unit).find(step => step >= n);
}

function path(values, top) {
  let text = "", pen = "M";
  values.forEach((value, i) => {
    if (value === null || value === undefined) { pen = "M"; return; }
    const x = 100 * (width() - values.length + i) / (width() - 1), y = 100 - 100 * value / top;
    // a point between two gaps is a dot
    text += pen + x.toFixed(2) + " " + y.toFixed(2) + (pen === "M" ? "h0.01" : "");
    pen = "L";
  });
  return text;
}

// Maps a plot's id to the name of the line that the user chose to see alone. Next to a line with large values, one with
// small values looks like zero.
const alone = {};

function chooser(id, line) {
  const made = element("button", undefined, "c" + line.colour);
  made.value = line.name;
  made.title = "Show only this line, or all lines again";
  made.addEventListener("click", () => {
    alone[id] = alone[id] === line.name ? undefined : line.name;
    plotAll();
  });
  return made;
}

// Updates the legend. Its buttons are replaced only when the lines change, so that a click is not lost when the numbers
// update.
function legend(id, lines, drawn, show) {
  const caption = at(id).querySelector("figcaption");
  const names = [...caption.children].map(button => button.value);
  if (names.join() !== lines.map(line => line.name).join()) caption.replaceChildren(...lines.map(line => chooser(id, line)));
  lines.forEach((line, i) => {
    const last = line.values[line.values.length - 1];
    caption.children[i].textContent = line.name + " " + (last === null || last === undefined ? "–" : show(last));
    caption.children[i].classList.toggle("hidden", !drawn.includes(line));
  });
  return caption.textContent;
}

// lines: {name, colour, values}
function plot(id, lines, show) {
  const series = lines.some(line => line.name === alone[id]) ? lines.filter(line => line.name === alone[id]) : lines;
  const known = series.flatMap(each => each.values).filter(value => value !== null && value !== undefined);
  const top = ceiling(Math.max(0, ...known));
  const drawing = svg("svg", {viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img"});
  const scale = element("div", undefined, "y");
  const times = element("div", undefined, "x");
  for (const part of [0, 0.5, 1]) {
    const label = element("span", show(top * part));
    label.style.top = 100 - 100 * part + "%";
    scale.append(label);
    drawing.append(svg("line", {x1: 0, x2: 100, y1: 100 - 100 * part, y2: 100 - 100 * part}));
  }
  for (const each of series) drawing.append(svg("path", {class: "c" + each.colour, d: path(each.values, top)}));
  drawing.setAttribute("aria-label", legend(id, lines, series, show) || "No data yet");
  times.append(element("span", duration(width() * EVERY) + " ago"), element("span", "now"));
  at(id).querySelector(".plot").replaceChildren(scale, drawing, times);
}

function plotAll() {
  const seen = new Set(past.flatMap(each => Object.keys(each.results).filter(name => each.results[name] > 0)));
  // Once the plots are shown, they stay visible, so that the page does not jump.
  if (seen.size > 0 || past.some(each => each.served > 0)) at("plots").hidden = false;
  at("no-plots").hidden = !at("plots").hidden;
  const colours = new Map([...COLUMNS.guard.filter(column => !COMMON_COLUMNS.includes(column)), ...COLUMNS.observe].map(column => [column.name, column.colour]));
  plot("requests", [...colours].filter(([name]) => seen.has(name)).map(([name, colour]) => ({
    name, colour: colour ?? 7, values: past.map(each => each.results[name] ?? null),
  })), number);
  plot("latency", [
    {name: "look up p50", colour: 0, values: past.map(each => each.claim)},
    {name: "look up p99", colour: 4, values: past.map(each => each.claimSlow)},
    {name: "record p99", colour: 5, values: past.map(each => each.settleSlow)},
  ], microseconds);
  plot("load", [
    {name: "in flight", colour: 0, values: past.map(each => each.served)},
    {name: "waiting duplicates", colour: 2, values: past.map(each => each.waiting)},
  ], number);
}
