// The order of the folders of lib/, read from their calls of require(). Types in comments do not count.
"use strict";
const assert = require("node:assert/strict");
const { readFileSync, readdirSync } = require("node:fs");
const { createRequire } = require("node:module");
const { join, relative, sep } = require("node:path");
const { test } = require("node:test");

// From the bottom up. A folder loads only those before it. The file addons.js counts as a folder.
const FOLDERS = ["addons.js", "base", "options", "wasm", "engine", "compat", "http", "jobs", "operate", "frameworks"];
const LIB = join(__dirname, "../lib");

function listLoaded(file) {
  const path = join(LIB, file);
  const names = [...readFileSync(path, "utf8").matchAll(/require\("(\.[^"]*)"\)/g)].map(([, name]) => name);
  const own = names.filter((name) => !name.startsWith("../../transaction/"));
  return own.map((name) => relative(LIB, createRequire(path).resolve(name)));
}

const files = readdirSync(LIB, { recursive: true }).filter((file) => (file.includes(sep) || FOLDERS.includes(file)) && file.endsWith(".js"));
const loads = new Map(files.map((file) => [file, listLoaded(file)]));
const getFolder = (file) => file.split(sep)[0];

test("no folder loads one above it", () => {
  assert.deepEqual(new Set(files.map(getFolder)), new Set(FOLDERS));
  for (const [file, others] of loads) {
    const allowed = FOLDERS.slice(0, FOLDERS.indexOf(getFolder(file)) + 1);
    for (const other of others) assert.ok(allowed.includes(getFolder(other)), `${file} loads ${other}`);
  }
});

test("no files load each other in a circle", () => {
  function follow(file, chain) {
    assert.ok(!chain.includes(file), [...chain, file].join(" loads "));
    for (const other of loads.get(file)) follow(other, [...chain, file]);
  }
  for (const file of files) follow(file, []);
});
