// What the engine's host gives to the drivers of PostgreSQL and SQLite. A mock replaces node:sqlite.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { Server } = require("node:net");
const { tmpdir } = require("node:os");
const { test } = require("node:test");
const { setImmediate } = require("node:timers/promises");
const { Writer } = require("../lib/base/wire");
const { IN, OUT } = require("../lib/wasm/messages");
const { encodeStatement } = require("../lib/wasm/postgres/statement");
const { Database } = require("../lib/wasm/sqlite");
const { expectWarning, noteWarning } = require("./warnings");

test("a statement keeps binary, empty and missing values apart", () => {
  const parameters = [{ type: 17, isBinary: true, value: Buffer.of(255, 0) }, { type: 25, isBinary: false, value: Buffer.of() }, { type: 20, isBinary: false }];
  const parse = "50 00000016 00 c3a900 0003 00000011 00000019 00000014";
  const bind = "42 00000022 00 00 0003 0001 0000 0000 0003 00000002 ff00 00000000 ffffffff 0001";
  for (const [wantsBinary, format] of [[true, "0001"], [false, "0000"]])
    assert.equal(encodeStatement(Buffer.from("é"), parameters, wantsBinary).toString("hex"), (parse + bind + format).replaceAll(" ", ""));
});

/** Its query returns the values of the last statement. */
class DatabaseSync {
  #values;
  #isOpen = true;

  prepare(text) {
    const check = () => assert.ok(this.#isOpen && text !== "FAIL", "no luck");
    return { run: (...values) => check() ?? (this.#values = values), all: () => check() ?? [{ rows: this.#values.join() }] };
  }

  close() {
    this.#isOpen = false;
  }
}
process.getBuiltinModule = () => ({ DatabaseSync });

function create(t, directory = fs.mkdtempSync(`${tmpdir()}/idem-`)) {
  t.after(() => fs.rmSync(directory, { recursive: true, force: true }));
  const file = `${directory}/idem.sqlite3`;
  let answer;
  const reports = [];
  function report(message) {
    reports.push(message);
    noteWarning({ code: "store", message });
  }
  const database = new Database((type, _number, write) => (answer = [type, write({ raw: String })]), report);
  function ask(type, rest) {
    database.obey(type, rest);
    return answer;
  }
  const run = (...texts) => ask(OUT.SQL_RUN, texts.reduce((out, text) => out.bytes(text), new Writer(256)).written);
  function reopen() {
    ask(OUT.SQL_CLOSE);
    assert.deepEqual(ask(OUT.SQL_OPEN, Buffer.from(file)), [IN.SQL_DONE, ""]);
  }
  reopen();
  return { directory, file, run, reopen, reports };
}

test("SQLite's file is private, and opening it again keeps its contents", (t) => {
  const { file, reopen } = create(t);
  fs.appendFileSync(file, "keys");
  reopen();
  assert.deepEqual([fs.statSync(file).mode & 0o777, fs.readFileSync(file, "utf8")], [0o600, "keys"]);
});

test("a runtime without node:sqlite is told so", (t) => {
  t.mock.method(process, "getBuiltinModule", () => undefined);
  let said;
  new Database((type, _number, write) => (said = [type, write({ raw: String })])).obey(OUT.SQL_OPEN, Buffer.from("unused"));
  assert.equal(said[0], IN.SQL_FAILED);
  assert.match(said[1], /needs node:sqlite/);
});

test("a write whose result cannot be read does not count as failed", (t) => {
  const { run } = create(t);
  assert.deepEqual(run("INSERT", "SELECT", "a", "b"), [IN.SQL_DONE, "a,b"]);
  assert.deepEqual(run("FAIL", "SELECT"), [IN.SQL_FAILED, "no luck"]);
  assert.deepEqual(run("INSERT", "FAIL"), [IN.SQL_UNREAD, "no luck"]);
});

test("a lost or replaced file is reported, and the next one is used", (t) => {
  const { file, run, reopen } = create(t);
  for (const isReplaced of [false, true]) {
    fs.renameSync(file, `${file}.old`);
    if (isReplaced) fs.writeFileSync(file, "");
    assert.deepEqual(run("INSERT", ""), [IN.SQL_REPLACED, ""]);
    reopen();
    assert.deepEqual(run("INSERT", ""), [IN.SQL_DONE, ""]);
  }
});

test("a statement keeps other connections out, although its process copies the directory meanwhile", async (t) => {
  const { directory, run } = create(t);
  const [other, elsewhere, answers] = [create(t, directory), create(t), []];
  const runDuringCopy = () => {
    for (const name of fs.readdirSync(directory)) fs.readFileSync(`${directory}/${name}`);
    answers.push(other.run("INSERT", "")[0], elsewhere.run("INSERT", "")[0]);
    throw new Error("no luck");
  };
  t.mock.method(DatabaseSync.prototype, "prepare", () => ({ run: runDuringCopy }), { times: 1 });
  answers.push(run("UPDATE", "")[0]);
  await setImmediate();
  assert.deepEqual([...answers, other.run("INSERT", "")[0]], [IN.SQL_BUSY, IN.SQL_DONE, IN.SQL_FAILED, IN.SQL_DONE]);
});

/** Runs a statement on the first connection, and returns the answer that the second gets for its own statement meanwhile. */
async function runDuring(t, first, second) {
  let answer;
  t.mock.method(DatabaseSync.prototype, "prepare", () => ({ run: () => ([answer] = second.run("INSERT", "")) }), { times: 1 });
  assert.equal(first.run(`UPDATE ${randomUUID()}`, "")[0], IN.SQL_DONE); // Only a new text is prepared.
  await setImmediate(); // Node reports a failure to bind in the next tick.
  return answer;
}

test("a connection that has waited for the second lock, or has failed, goes on taking it", async (t) => {
  const one = create(t);
  const other = create(t, one.directory);
  for (let round = 0; round < 2; round++) {
    assert.deepEqual([await runDuring(t, one, other), await runDuring(t, other, one)], [IN.SQL_BUSY, IN.SQL_BUSY]);
    assert.deepEqual([one.run("FAIL", "")[0], other.run("FAIL", "")[0]], [IN.SQL_FAILED, IN.SQL_FAILED]);
  }
});

test("a lack of descriptors fails a statement, and does not end the use of the second lock", async (t) => {
  const one = create(t);
  const other = create(t, one.directory);
  if (process.platform === "linux") {
    const failToBind = function () {
      process.nextTick(() => this.emit("error", Object.assign(new Error("too many open files"), { code: "EMFILE" })));
    };
    t.mock.method(Server.prototype, "listen", failToBind, { times: 1 });
    assert.equal(one.run("INSERT", "")[0], IN.SQL_BUSY);
    await setImmediate();
    assert.deepEqual(one.run("INSERT", ""), [IN.SQL_FAILED, "cannot take the second lock: too many open files"]);
  }
  assert.equal(await runDuring(t, one, other), IN.SQL_BUSY);
});

test("a sandbox that forbids the second lock's socket is reported once, and does not stop the store", async (t) => {
  expectWarning("without its second lock");
  const { run, reports } = create(t);
  t.mock.method(Server.prototype, "listen", function () {
    process.nextTick(() => this.emit("error", Object.assign(new Error("forbidden"), { code: "EAFNOSUPPORT" })));
  });
  run("INSERT", "");
  await setImmediate();
  assert.deepEqual([run("INSERT", "")[0], run("INSERT", "")[0]], [IN.SQL_DONE, IN.SQL_DONE]);
  assert.equal(reports.length, process.platform === "linux" ? 1 : 0); // The other systems need no socket.
  for (const line of reports) assert.match(line, /without its second lock.*EAFNOSUPPORT/);
});
