// Fails a test if Idem warns that a key can run twice, unless the test expects that warning. Each file of tests that
// loads the package must load this module.
"use strict";
const assert = require("node:assert/strict");
const { subscribe } = require("node:diagnostics_channel");
const { readFileSync, realpathSync } = require("node:fs");
const { join } = require("node:path");
const { after, afterEach } = require("node:test");

// A copy of this folder has only a link to tests/ beside it.
const table = readFileSync(join(realpathSync(`${__dirname}/../../tests`), "../src/warnings/warnings.def"), "utf8");
const rows = table.matchAll(/^WARNING\(\w+, "([\w-]+)", REPEAT,(?:.*\n\t)*?(?:\.node_code = "([\w-]+)"|.*\)$)/gm);
/** The codes with the harm REPEAT. Every memory: store gives the warning that is left out. */
const CODES = [...rows].map(([, code, own]) => own ?? code).filter((code) => code !== "memory-store");
/** A store's reports all have the code "store", so only their words tell the harm. */
const STORE_WORDS = /run twice|executed again/;

const expected = [];
const noted = [];

/** Lets the running test cause warnings that have this text in their code or their message. */
const expectWarning = (text) => void expected.push(text);

function noteWarning({ code, message }) {
  if (CODES.includes(code) || (code === "store" && STORE_WORDS.test(message))) noted.push(`[${code}] ${message}`);
}

/** Notes the warnings that another process has printed. */
function notePrinted(text) {
  for (const [, code, message] of text.matchAll(/\[([\w-]+)\] IdemWarning: (.*)/g)) noteWarning({ code, message });
}

function check() {
  const texts = expected.splice(0);
  const unexpected = noted.splice(0).filter((line) => !texts.some((text) => line.includes(text)));
  if (unexpected.length > 0) assert.fail(`a key can run twice, and the test has not called expectWarning():\n${unexpected.join("\n")}`);
}

subscribe("idem:warning", noteWarning);
afterEach(check);
after(check);

module.exports = { expectWarning, notePrinted, noteWarning };
