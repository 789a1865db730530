// Alerts appear although Node's warnings are switched off, unless the program takes or silences them.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
require("./warnings");

const QUIET = { NODE_NO_WARNINGS: "1" };
const CASES = [
  [{}, "", ["memory-store", "in-doubt"]],
  [QUIET, "", ["in-doubt"]],
  [{ NODE_OPTIONS: "--no-warnings" }, "", ["in-doubt"]],
  [QUIET, "silence.push('in-doubt')", []],
  [QUIET, "process.on('warning', () => {})", []],
  [QUIET, "require('node:diagnostics_channel').subscribe('idem:warning', () => {})", []],
];

test("without Node's warnings, an outage is still printed", () => {
  const program = `require("..").createIdem({ store: "unix:/none?timeout=100ms", ttl: "1d" }).once({ scope: "payouts", key: "1" }, () => {}).catch(() => {});`;
  const { stderr } = spawnSync(process.execPath, ["-e", program], { cwd: __dirname, env: { ...process.env, ...QUIET }, encoding: "utf8" });
  assert.match(stderr, /\[store\] IdemWarning/);
});

for (const [variables, setup, codes] of CASES)
  test(`${JSON.stringify(variables)} ${setup} prints [${codes}]`, () => {
    const program = `
      const silence = ["wasm"];
      ${setup};
      const idem = require("..").createIdem({ store: "memory:", ttl: "1d", silence, localStore: "allow" });
      idem.once({ scope: "payouts", key: "1" }, () => Promise.reject(new Error())).catch(() => idem.close());`;
    const env = { ...process.env, NODE_NO_WARNINGS: "", ...variables };
    const { status, stderr } = spawnSync(process.execPath, ["-e", program], { cwd: __dirname, env, encoding: "utf8" });
    assert.equal(status, 0, stderr);
    assert.deepEqual(stderr.match(/[\w-]+(?=\] IdemWarning)/g) ?? [], codes);
    assert.equal(/The key's id is \w{64}/.test(stderr), codes.length > 0);
  });
