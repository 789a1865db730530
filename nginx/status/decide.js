// ---- the admin page: the dialog that records a response or releases keys ----

const WRITERS = 4;  // writes at a time

// The keys as they were when the dialog opened. Each write sends the key's ETag, so it fails if the key has changed
// since.
let decision = null;

// Is the dialog still open for these keys? The arrays are compared by identity, so reopening the dialog does not revive
// a cancelled decision.
const isOpenFor = keys => at("decision").open && decision.keys === keys;

function nameKey(key) {
  const details = [`caller ${callerOf(key)}`, key.request_id && `request ${key.request_id}`, key.attempt > 1 && `${number(key.attempt)} attempts`,
    key.cause, key.sent_at && `sent ${date(key.sent_at)} UTC`, `in doubt since ${date(key.in_doubt_since)} UTC`];
  return printable(`${key.label ?? key.id} (${details.filter(Boolean).join(", ")})`);
}

// Returns the warnings for the dialog, with possible mistakes in the selection first.
function listRisks(keys, executed) {
  const shown = new Set(matchingKeys().map(key => key.id)), sharedLabels = findSharedLabels();
  const hidden = keys.filter(key => !shown.has(key.id)).length, callers = new Set(keys.map(scopeOf)).size;
  return [
    hidden > 0 && `Not shown by your search, but selected earlier: ${countKeys(hidden)}.`,
    callers > 1 && `These keys belong to ${number(callers)} callers.`,
    keys.some(key => sharedLabels.has(key.label)) && "Several callers have the same label: check whose key this is.",
    ...executed ? [] : new Set(keys.map(key => key.risk)).add("If it takes effect after the release, it is executed twice."),
  ].filter(Boolean);
}

function decide(keys, executed) {
  const fields = at("decide").elements;
  decision = {keys: [...keys], executed};
  at("decide").reset();
  at("decision-title").textContent = executed ? "It ran: record its response" : `It did not run: release ${countKeys(keys.length)}`;
  at("decision-keys").replaceChildren(...keys.map(key => element("li", nameKey(key))));
  report("risk", listRisks(keys, executed).join("\n"), "bad");
  fields.record.hidden = fields.record.disabled = !executed;
  fields.release.hidden = fields.release.disabled = executed;
  fields.confirm.textContent = executed ? "Record" : `I have checked: release ${countKeys(keys.length)}`;
  report("decision-error", "");
  at("decision").showModal();
  (executed ? fields.status : fields.why).focus();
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

function explainFailure(error) {
  if (error.code === "not-final") return "A gateway would not record this response. Give the one that the execution had.";
  if (error.code === "no-such-key") return "It was already released, or has expired.";
  return error.code ? error.message : `The write was not confirmed, and may have taken effect (${error.message}).`;
}

// Resolves the keys. Returns how many were resolved, and error messages for the others. Stops when the dialog closes,
// or at an error that is not specific to one key.
async function writeAll(keys, response, headers) {
  const waiting = [...keys], failures = [], written = new Set();
  let hasStopped = false;
  await Promise.all(Array.from({length: WRITERS}, async () => {
    for (let key; !hasStopped && isOpenFor(keys) && (key = waiting.pop());) {
      try {
        await callApi(response ? "PUT" : "DELETE", "keys/" + key.id, response, {...headers, "If-Match": key.etag});
        written.add(key.id);
        if (isOpenFor(keys)) report("decision-error", `${number(written.size)} of ${number(keys.length)}…`, "good");
      } catch (error) {
        failures.push(`${nameKey(key)}: ${explainFailure(error)}`);
        if (["changed", "no-such-key", "running", "done"].includes(error.code)) key.isOutdated = true;
        else hasStopped = true;
      }
      if (written.has(key.id) || key.isOutdated) selected.delete(key.id);
    }
  }));
  if (waiting.length) failures.unshift(`Not tried, and still selected: ${countKeys(waiting.length)}.`);
  admin.keys = admin.keys.filter(key => !written.has(key.id));
  admin.found &&= admin.found.filter(key => !written.has(key.id));
  showGroups();
  return {written: written.size, failures};
}

onSubmit("decide", async fields => {
  const {keys, executed} = decision;
  fields.confirm.disabled = true;
  try {
    const {written, failures} = await writeAll(keys, executed ? readResponse(fields) : undefined, {
      "Idempotency-Who": encodeURIComponent(admin.who), "Idempotency-Why": encodeURIComponent(fields.why.value),
    });
    if (written === 0) throw new Error(failures.join("\n"));
    if (isOpenFor(keys)) at("decision").close();
    const summary = executed ? "Recorded. Retries get this response." : `Released ${number(written)} of ${countKeys(keys.length)}.`;
    report("result", [summary, ...failures].join("\n"), failures.length ? "bad" : "good");
    at("result").scrollIntoView({block: "nearest"});
  } catch (error) {
    report(isOpenFor(keys) ? "decision-error" : "result", error.message, "bad");
  }
  fields.confirm.disabled = false;
});

at("decide").elements.cancel.addEventListener("click", () => at("decision").close());
