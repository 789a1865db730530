// The rule of warnings.js holds for all these tests.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { readFileSync, readdirSync } = require("node:fs");
const { test } = require("node:test");

test("each file that loads the package checks its warnings", () => {
  const isUnchecked = (text) => /require\("\.\.["/]/.test(text) && !text.includes('require("./warnings")');
  const files = readdirSync(__dirname).filter((name) => name.endsWith(".test.js"));
  assert.deepEqual(files.filter((name) => isUnchecked(readFileSync(`${__dirname}/${name}`, "utf8"))), []);
});

test("a warning that a key can run twice fails only a test that does not expect it", () => {
  const program = `const { expectWarning } = require("./warnings");
    const { test } = require("node:test");
    const warn = (code, message = "") => require("node:diagnostics_channel").channel("idem:warning").publish({ code, message });
    test("expected", () => expectWarning("lease-lost") ?? warn("lease-lost"));
    for (const code of ["lease-lost", "not-finished", "wrong-form", "memory-store", "in-doubt", "store"]) test(code, () => warn(code));
    test("lock", () => warn("store", "A key can then run twice"));`;
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const { stdout } = spawnSync(process.execPath, ["--test-reporter=tap", "-e", program], { cwd: __dirname, env, encoding: "utf8" });
  assert.deepEqual(stdout.match(/(?<=^not ok \d+ - ).*/gm), ["lease-lost", "not-finished", "wrong-form", "lock"]);
});
