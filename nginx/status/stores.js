// ---- stores ----

const LOSSES = {
  evicted: "The server evicted keys", data_lost: "The server lost data", server_changed: "The address switched to another server",
};

// What may make the store lose or refuse keys: {short, text, bad}
function notes(store, now) {
  const found = [], capacity = store.capacity;
  for (const [cause, when] of Object.entries(store.losses))
    if (now - when < 24 * RECENT)
      found.push({short: "may have lost keys", bad: now - when < RECENT,
                  text: `${LOSSES[cause]} ${duration(Math.max(0, now - when))} ago. Retries of lost keys are executed again.`});
  if (store.eviction === "possible")
    found.push({short: "may evict keys", text: "The server evicts keys when it is short of memory. Set its maxmemory-policy to noeviction."});
  if (store.eviction === "unknown" && store.up)
    found.push({short: "may evict keys", text: "The server's eviction policy is unknown. Make sure that its maxmemory-policy is noeviction."});
  if (!store.doubts.exact && store.up)
    found.push({short: "may have more keys in doubt", text: `Some keys in doubt may be missing here: ${store.doubts.advice}.`});
  if (capacity?.advice) {
    const advice = ` Lower the ttl, or ${capacity.advice}.`;
    found.push(capacity.full_in === null ? {short: "is nearly full", text: "It is more than 80% full." + advice} : {
      short: "is too small",
      text: `At the current rate and ttl it needs ${bytes(capacity.needed)}`
        + (capacity.full_in ? `, and may be full in ${duration(capacity.full_in)}.` : ".") + advice,
    });
  }
  return found;
}

const shorts = found => [...new Set(found.map(note => note.short))];

function troubles(store) {
  const found = [];
  if (!store.up) found.push("is down");
  if (store.full) found.push("is full");
  else if (store.bytes?.limit && store.bytes.used > FILLING * store.bytes.limit) found.push("is nearly full");
  return found;
}

// A store's name is shown only if there are several.
const nameStore = (name, status) => (status.stores.length > 1 ? `the store "${name}"` : "the store");

function card(store, status) {
  const noted = notes(store, status.time), bad = [...troubles(store), ...shorts(noted.filter(note => note.bad))];
  const shown = bad.length ? bad : shorts(noted);
  const box = element("article", undefined, bad.length ? "box bad" : "box");
  const head = element("div", undefined, "head"), list = element("dl");
  const say = (name, text, worry) => {
    const pair = element("div");
    pair.append(element("dt", name), element("dd", text, worry ? "bad" : ""));
    list.append(pair);
  };
  const title = element("h2", status.stores.length > 1 ? `Store ${store.store} ` : "Store ");
  title.append(element("small", KINDS[store.kind]));
  box.append(head);
  head.append(title, element("span", shown.join(", ").replaceAll("is ", "") || "up", "badge " + (bad.length ? "bad" : shown.length ? "doubt" : "good")));
  box.append(...noted.map(note => element("p", note.text, note.bad ? "note bad" : "note doubt")));
  if (store.bytes && !store.bytes.limit) say("used", bytes(store.bytes.used));
  if (store.bytes?.limit) {
    const part = store.bytes.used / store.bytes.limit;
    say("used", Math.round(100 * part) + "% of " + bytes(store.bytes.limit), part > FILLING);
    const fill = element("div", undefined, part > FILLING ? "fill bad" : "fill"), bar = element("i");
    bar.style.width = Math.min(100, 100 * part) + "%";
    fill.append(bar);
    box.append(fill);
  }
  if (store.capacity) say("projected size", store.capacity.needed === null ? "measuring…" : bytes(store.capacity.needed));
  if (store.keys && (store.keys.whole || store.up)) {
    const about = store.keys.whole ? "" : " so far";
    say("keys done", number(store.keys.done) + about);
    say("keys running", number(store.keys.running) + about);
    say("keys in doubt", number(store.doubts.count) + (store.doubts.exact ? "" : " so far"), store.doubts.count > 0);
    if (store.keys.age > PATIENCE) say("keys counted", duration(store.keys.age) + " ago");
  }
  say("waiting duplicates", number(store.waiting));
  const failed = sum(Object.values(store.operations).map(each => sum(Object.values(each.outcomes)) - each.outcomes.ok));
  say("failed operations", number(failed), failed > 0);
  say("keys taken over", number(store.leases_lost), store.leases_lost > 0);
  if (store.connections) {
    say("connections", number(store.connections.open), store.connections.open === 0);
    say("reconnects", number(store.connections.again));
  }
  box.append(list);
  return box;
}
