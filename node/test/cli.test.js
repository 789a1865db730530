// The command "npx idem-middleware". tests/packages/test_operators.py runs it on real stores.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
require("./warnings");

/** Gives the command a store in its own process, with a finished job and one in doubt. It shows the filter of a listing. */
function mockStore() {
  const idemMiddleware = require("..");
  const { Idem, createIdem } = idemMiddleware;
  idemMiddleware.createIdem = () => {
    const idem = createIdem({ store: "memory:", ttl: "1d", silence: ["memory-store", "in-doubt"], localStore: "allow" });
    idem.start = () => Promise.allSettled([() => "label", () => Promise.reject(new Error())].map((work, key) => idem.once({ scope: "orders", key }, work)));
    idem.list = (filter) => {
      console.error(`index: ${filter.index}`);
      return Idem.prototype.list.call(idem, filter);
    };
    return idem;
  };
}

function run(words, setup = "", input = "") {
  const program = `(${mockStore})(); ${setup}; require("../lib/cli");`;
  return spawnSync(process.execPath, ["-e", program, "cli", ...words], { cwd: __dirname, input, encoding: "utf8", timeout: 120_000 });
}

test("a listing reads all keys, and shows its progress only on a terminal", () => {
  for (const [isTTY, progress] of [[false, ""], [true, "progress\x1b[K\r"]]) {
    const setup = `process.stderr.isTTY = ${isTTY}`;
    const { status, stdout, stderr } = run(["list", "mock:", "--state=in_doubt", "--json"], setup);
    assert.deepEqual([status, JSON.parse(stdout).state, stderr.replace(/(.\[Kidem: reading all keys: 0 found in \d+ s\r)+/, "progress")], [0, "in_doubt", `index: false\n${progress}`]);
  }
});

test("a key is shown as text that cannot steer a terminal", () => {
  const { stdout } = run(["list", "mock:"], 'require("..").Idem.prototype.list = async function* () { yield { id: "", state: "", label: "заказ\\x9b\\u2028\\u202e" }; }');
  assert.match(stdout, /заказ\\u009b\\u2028\\u202e/);
});

test("a wrong directory does not look like an empty store", () => {
  const { status, stderr } = run(["list", `sqlite:${__dirname}?timeout=1s`]);
  assert.deepEqual([status, stderr], [3, `idem: there is no store in ${__dirname}\n`]);
});

test("a refusal names the flag, and not the parameter of the admin API", () => {
  for (const [words, flag] of [[["0", "--retry"], "--replace"], [["1", "--response=-"], "--force"]]) {
    const { status, stderr } = run(["resolve", "--store=mock:", "--scope=orders", "--yes", ...words], "", '{"status": 503}');
    assert.deepEqual([status, stderr.includes(flag), stderr.includes("=true")], [1, true, false], stderr);
  }
});

test("a listing selects the status of a response", () => {
  const list = (status) => run(["list", "mock:", "--json", "--status", status]);
  assert.equal(JSON.parse(list("2xx").stdout).state, "done");
  assert.equal(list("5xx").stdout, "");
  assert.match(list("5").stderr, /such as 500 or 5xx/);
});
