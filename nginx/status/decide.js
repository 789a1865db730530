// ---- the admin page: the dialog that records a response or releases keys ----

const WRITERS = 4;  // writes at a time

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
