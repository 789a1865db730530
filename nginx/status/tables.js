// ---- tables ----

// Gives the parent these children, but leaves each unchanged cell in its place, so that a selected id stays selected.
function updateChildren(parent, children) {
  const nameOf = (child, index) => child.dataset.name ?? index;
  const olds = new Map([...parent.children].map((child, index) => [nameOf(child, index), child]));
  const wanted = children.map((child, index) => {
    const old = olds.get(nameOf(child, index));
    olds.delete(nameOf(child, index));
    if (!old || child.matches("th, td")) return old?.isEqualNode(child) ? old : child;
    updateChildren(old, [...child.children]);
    return old;
  });
  for (const child of [...parent.children]) if (!wanted.includes(child)) child.remove();
  for (const [index, child] of wanted.entries()) if (parent.children[index] !== child) parent.insertBefore(child, parent.children[index] ?? null);
}

function table(id, columns, rows) {
  updateChildren(at(id), rows.length ? [makeTable(columns, rows)] : []);
}

// columns: {name, of(row) as text or an element, className, meaning, classOf(row)}
function makeTable(columns, rows) {
  const made = element("table"), head = element("tr"), body = element("tbody");
  for (const column of columns) {
    const cell = head.appendChild(element("th", column.name, column.className));
    if (column.meaning) cell.title = column.meaning;
  }
  for (const row of rows) {
    const line = element("tr");
    if (row.id) line.dataset.name = `${row.store} ${row.id}`;
    for (const column of columns) {
      const cell = element("td", undefined, [column.className, column.classOf?.(row)].filter(Boolean).join(" "));
      cell.append(column.of(row) ?? "");
      cell.dataset.name = column.name;
      line.append(cell);
    }
    body.append(line);
  }
  const top = element("thead");
  top.append(head);
  made.append(top, body);
  return made;
}

// Returns a column for each of these members in which the rows differ.  nginx calls a server without a name "_".
function columnsThatDiffer(rows, members) {
  return members.filter(member => new Set(rows.map(row => row[member])).size > 1)
    .map(name => ({name, className: "text", of: row => (row[name] === "_" ? "(no name)" : row[name])}));
}

const date = ms => new Date(ms).toISOString().slice(0, 19).replace("T", " ");

const KEY_TROUBLES = {key_missing: "tokens name a signing key that is not loaded", file_unusable: "a file of signing keys is unusable"};

function tableOfLoadedKeys(status) {
  const rows = [
    ...status.token_keys.flatMap(file => file.keys.map(key => ({
      source: file.file + (file.written ? `, ${duration(Math.max(0, status.time - file.written))} old` : ""),
      name: key.kid ?? "(no kid)", type: key.type ?? "–", use: key.skipped ? "skipped: it " + key.skipped : "verifies tokens",
    }))),
    ...status.stores.flatMap(store => store.encryption_keys.map(key => ({
      source: nameStore(store.store, status), name: key.name, type: "AES-256-GCM", use: key.encrypts ? "encrypts and decrypts" : "decrypts",
    }))),
  ];
  at("secrets").hidden = rows.length === 0;
  at("key-notes").replaceChildren(...status.token_keys.flatMap(file =>
    file.troubles.map(trouble => element("p", `${file.file}: ${trouble.problem}; ${trouble.cure}.`, "note bad"))));
  table("loaded", ["source", "name", "type", "use"].map(name => ({name, className: "text name", of: row => row[name]})), rows);
}

// The worst is first.
const HARMS = {leak: "leak", repeat: "second execution", refusal: "refusal", note: "note"};

function placeOfWarning({store, server, location}, status) {
  if (store) return nameStore(store, status);
  if (!server) return "gateway";
  return server === "_" ? location : `${server} ${location}`;
}

function tableOfWarnings(status) {
  const rows = Object.keys(HARMS).flatMap(harm => status.warnings.filter(warning => warning.harm === harm));
  at("warnings").hidden = rows.length === 0;
  at("warnings").classList.toggle("bad", rows.some(row => row.harm !== "note"));
  table("scopes", [
    {name: "code", className: "text", of: row => row.code},
    {name: "harm", className: "text", of: row => HARMS[row.harm], classOf: row => row.harm !== "note" && "bad"},
    {name: "where", className: "text name", of: row => placeOfWarning(row, status)},
    {name: "problem", className: "text name prose", of: row => row.lead + row.problem},
    {name: "what to do", className: "text name prose", of: row => row.cure},
  ], rows);
}
