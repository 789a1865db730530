// ---- the admin page: the selected keys ----

// Maps each selected key's id to the key as it was when selected. The selection survives a new search, so that keys can
// be collected one by one.
const selected = new Map();
const keysOfCheckbox = new WeakMap();

const isSelectable = key => key.state === "in_doubt" && !key.isOutdated;
const isInSelection = key => selected.get(key.id)?.etag === key.etag;

function select(keys, wanted) {
  for (const key of keys.filter(isSelectable)) {
    if (wanted) selected.set(key.id, key);
    else selected.delete(key.id);
  }
  showSelection();
}

function checkbox(keys, name) {
  const made = Object.assign(element("input"), {type: "checkbox", disabled: !keys.some(isSelectable)});
  made.setAttribute("aria-label", name);
  made.addEventListener("change", () => select(keys, made.checked));
  keysOfCheckbox.set(made, keys.filter(isSelectable));
  return made;
}

function showSelection() {
  for (const box of at("groups").querySelectorAll("input")) {
    const keys = keysOfCheckbox.get(box), count = keys.filter(isInSelection).length;
    box.checked = count > 0 && count === keys.length;
    box.indeterminate = count > 0 && count < keys.length;
    box.closest("tr")?.classList.toggle("selected", box.checked);
  }
  const hidden = selected.size - at("groups").querySelectorAll("tr.selected").length;
  at("selection").hidden = selected.size === 0 && !matchingKeys().some(isSelectable);
  at("selected").textContent = `${countKeys(selected.size)} selected` + (hidden ? `, ${number(hidden)} not shown` : "");
  at("export").textContent = selected.size ? "Export selection" : "Export list";
  at("release-selected").textContent = selected.size > 1 ? `These ${number(selected.size)} did not run` : "It did not run";
  at("select-none").disabled = at("release-selected").disabled = selected.size === 0;
}

// Deselects the keys that have changed or gone. A changed key may be in doubt for a later attempt, which the operator
// has not checked.
function dropChangedKeys() {
  const unchanged = admin.keys.filter(isInSelection), dropped = selected.size - unchanged.length;
  selected.clear();
  select(unchanged, true);
  if (dropped) report("result", `Removed from the selection, because changed or gone: ${countKeys(dropped)}.`, "doubt");
}

at("select-all").addEventListener("click", () => select(matchingKeys(), true));
at("select-none").addEventListener("click", () => select([...selected.values()], false));
at("release-selected").addEventListener("click", () => decide([...selected.values()], false));
