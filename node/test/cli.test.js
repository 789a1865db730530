// The command "npx idem-middleware". tests/packages/test_commands.py compares it with Python's and Go's.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { after, before, test } = require("node:test");
const { createIdem } = require("..");
require("./warnings");

const directory = mkdtempSync(`${tmpdir()}/idem-`);
const store = `sqlite:${directory}?single_server=yes&timeout=30s`;

// The key 0 of the job "orders" is done, and the key 1 is in doubt.
before(async () => {
  const idem = createIdem({ store, ttl: "1d", silence: ["in-doubt"] });
  const works = [() => "заказ\x9b\u2028\u202e", () => Promise.reject(new Error())];
  await Promise.allSettled(works.map((work, key) => idem.once({ scope: ["jobs", "orders"], key }, work)));
  await idem.close();
});
after(() => rmSync(directory, { recursive: true }));

function run(words, setup = "", input = "") {
  const options = { cwd: __dirname, env: { ...process.env, IDEM_STORE_URI: store }, input, encoding: "utf8", timeout: 120_000 };
  return spawnSync(process.execPath, ["-e", `${setup}; require("../lib/cli");`, "cli", ...words], options);
}

/** Prints whether each request to the admin API may use the store's index. */
function showIndex() {
  const admin = require("../lib/operate/admin");
  const { request } = admin;
  admin.request = (...args) => {
    console.error(`index: ${args[3].query.index}`);
    return request(...args);
  };
}

test("a listing reads all keys, and shows its progress only on a terminal", () => {
  for (const [isTTY, expected] of [[false, "index: false\n"], [true, "progress index: false\n\x1b[K\r"]]) {
    const { status, stdout, stderr } = run(["list", "--state=in_doubt", "--json"], `(${showIndex})(); process.stderr.isTTY = ${isTTY}`);
    assert.deepEqual([status, JSON.parse(stdout).state, stderr.replace(/.\[Kidem: reading all keys: 0 found in \d+ s\r/, "progress ")], [0, "in_doubt", expected]);
  }
});

test("a key is shown as text that cannot steer a terminal", () => {
  assert.match(run(["get", "0", "--job", "orders"]).stdout, /заказ\\u009b\\u2028\\u202e/);
});

test("a wrong directory does not look like an empty store", () => {
  const { status, stderr } = run(["list", `sqlite:${__dirname}?timeout=1s`]);
  assert.deepEqual([status, stderr], [3, `idem: there is no store in ${__dirname}, or you may not read it\n`]);
});

test("a refusal names the flag, and not the parameter of the admin API", () => {
  for (const [words, flag] of [[["0", "--retry"], "--replace"], [["1", "--response=-"], "--force"]]) {
    const { status, stderr } = run(["resolve", "--job=orders", "--yes", ...words], "", '{"status": 503}');
    assert.deepEqual([status, stderr.includes(flag), stderr.includes("=true")], [1, true, false], stderr);
  }
});

test("a listing selects the status of a response", () => {
  const list = (status) => run(["list", "--json", "--status", status]);
  assert.equal(JSON.parse(list("2xx").stdout).state, "done");
  assert.equal(list("5xx").stdout, "");
  assert.match(list("5").stderr, /such as 500 or 5xx/);
});
