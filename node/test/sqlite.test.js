// The store sqlite:. python/tests/test_sqlite.py has the engine's rules.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawn, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const { closeSync, mkdtempSync, openSync, readFileSync, rmSync, statSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:net");
const { tmpdir } = require("node:os");
const { test } = require("node:test");
const { createIdem } = require("..");
const { loadFlock } = require("../lib/wasm/flock");
const { expectWarning, notePrinted } = require("./warnings");

function create(t, options = () => "") {
  const directory = mkdtempSync(`${tmpdir()}/idem-`);
  const store = `sqlite:${directory}?single_server=yes&timeout=30s${options(directory)}`;
  const idem = createIdem({ store, ttl: "1d", wait: "1m" });
  t.after(() => idem.close().then(() => rmSync(directory, { recursive: true })));
  const ship = (key, label) => idem.once({ scope: "orders", key }, () => label).catch((error) => error.code);
  return { idem, store, ship, file: `${directory}/idem.sqlite3` };
}

/** Runs a program that has the function ship(key, work). */
function run(store, program, env) {
  const head = `const idem = require("..").createIdem({ store: process.argv[1], ttl: "1d", lease: "1s" });
    const ship = (key, work) => idem.once({ scope: "orders", key }, work);`;
  const done = spawnSync(process.execPath, ["-e", head + program, store], { cwd: __dirname, env, encoding: "utf8", timeout: 120_000 });
  notePrinted(done.stderr);
  return done;
}

test("after a kill, the answer stays and the doubt is resolved", async (t) => {
  const { idem, store, ship, file } = create(t);
  const command = (...words) => execFileSync(process.execPath, [`${__dirname}/../lib/cli.js`, ...words, "--store", store], { stdio: "pipe" });
  assert.throws(() => command("list"), /there is no store in/);
  assert.equal(run(store, `ship("done", () => 1).then(() => ship("cut", () => process.kill(process.pid, 9)))`).signal, "SIGKILL");
  assert.deepEqual([await ship("done", 2), await ship("cut", 2)], [1, "outcome-unknown"]);
  command("resolve", JSON.parse(command("list", "--state", "in_doubt", "--json")).id, "--retry", "--yes");
  assert.deepEqual([await ship("cut", 3), (await idem.stats()).store.kind, statSync(file).mode & 0o777], [3, "sqlite", 0o600]);
});

test("a response is kept although its handler then computes until it is killed", { timeout: 120_000 }, async (t) => {
  const { idem, store } = create(t);
  const post = { method: "POST", headers: { "Idempotency-Key": "1" } };
  const program = `const guard = require("..").createIdem({ store: process.argv[1], scope: () => "alice" }).guard();
    const server = http.createServer((req, res) => guard(req, res, () => {
      res.end("paid");
      setImmediate(() => {
        fs.writeSync(1, "computing");
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000);
        process.exit();
      });
    })).listen(0, "127.0.0.1", () => http.request("http://127.0.0.1:" + server.address().port, ${JSON.stringify(post)}).end());`;
  const child = spawn(process.execPath, ["-e", program, store], { cwd: __dirname });
  t.after(() => child.kill("SIGKILL"));
  await once(child.stdout, "data");
  const retry = await idem.fetch(assert.fail, { scope: () => "alice" })(new Request("http://127.0.0.1/", post));
  assert.equal(await retry.text(), "paid");
});

test("a script in production ends by itself and quietly, but a platform of replicas is refused", (t) => {
  const [store] = create(t).store.split("?");
  const start = (env) => run(`${store}?timeout=30s`, `ship("a", () => "label").then(console.log)`, env);
  const { status, stdout, stderr } = start({ NODE_ENV: "production" });
  assert.deepEqual([status, stdout, stderr], [0, "label\n", ""]);
  assert.match(start({ FLY_APP_NAME: "shop" }).stderr, /FLY_APP_NAME is set/);
});

test("simultaneous keys get their own results, which key_file hides", async (t) => {
  const { idem, ship, file } = create(t, (directory) => {
    writeFileSync(`${directory}/key`, `${"0123456789abcdef".repeat(4)}\n`, { mode: 0o600 });
    return `&key_file=${directory}/key`;
  });
  const labels = Array.from({ length: 100 }, (_, number) => `secret ${number}`);
  assert.deepEqual(await Promise.all(labels.map((label, number) => ship(`${number}`, label))), labels);
  assert.deepEqual(await Promise.all(labels.map((_, number) => ship(`${number}`, "again"))), labels);
  await idem.close();
  assert.ok(!readFileSync(file).includes("secret"));
});

// ---- the second lock on Linux; the other systems take it within open() ----

const SHIP = `ship("a", () => "label").catch((error) => error.code).then(console.log)`;
const PERMISSION = "--permission --allow-fs-read=* --allow-fs-write=* --allow-worker";

/** Creates a store whose requests soon give up waiting for a lock. */
async function createImpatient(t) {
  const { idem, store, ship, file } = create(t);
  await ship("first", 1);
  await idem.close();
  return { store: store.replace("timeout=30s", "timeout=500ms"), file };
}

if (process.platform === "linux") {
  for (const [flags, waits] of [["", true], [`${PERMISSION} --allow-ffi`, true], [PERMISSION, false], ["--no-experimental-ffi", false]]) {
    test(`with the flags "${flags}", Node ${waits ? "waits for" : "reports that it cannot take"} the lock of Python and Go`, async (t) => {
      if (!waits) expectWarning("without node:ffi");
      const { store, file } = await createImpatient(t);
      const lock = openSync(`${file}-lock`, "a");
      t.after(() => closeSync(lock));
      assert.ok(loadFlock().tryLock(lock));
      const { stdout, stderr } = run(waits ? store : store.replace("500ms", "30s"), SHIP, { NODE_OPTIONS: flags });
      assert.deepEqual([stdout, /without node:ffi/.test(stderr)], waits ? ["store-unavailable\n", false] : ["label\n", true]);
    });
  }

  test("Node also waits for a process that has only the socket's lock", async (t) => {
    const { store, file } = await createImpatient(t);
    const { dev, ino } = statSync(file, { bigint: true });
    const server = createServer();
    t.after(() => server.close());
    await once(server.listen(`\0idem-sqlite ${dev} ${ino}`), "listening");
    assert.equal(run(store, SHIP).stdout, "store-unavailable\n");
  });
}
