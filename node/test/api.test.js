// What needs no other process: options, jobs, threads and Fastify's inject(). STORE can name another store.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const { Readable } = require("node:stream");
const { test } = require("node:test");
const { Worker } = require("node:worker_threads");
const { IdemError, createIdem } = require("..");
require("./warnings");

const { STORE = "memory:" } = process.env;
const scope = () => "alice";
const newJob = (more) => ({ scope: "orders", key: randomUUID(), ...more });
const never = () => assert.fail("the work was repeated");
const fails = () => Promise.reject(new Error("failed"));

function story(name, run) {
  test(name, async () => {
    const idem = createIdem({ store: STORE, ttl: "1d", scope });
    await idem.start();
    await run(idem).finally(() => idem.close());
  });
}

test("a guard needs a store and a scope, and no password is shown", async () => {
  const idem = createIdem({ store: "redis://:hunter2@127.0.0.1?colour=1" });
  assert.throws(() => idem.guard(), /scope is required/);
  assert.throws(() => idem.guard({ scope: "" }), /scope must be a function/);
  assert.throws(() => createIdem({ scope }), /URI of a store/);
  await assert.rejects(idem.start(), /idem: cannot open the store: (?!.*hunter2)/s);
  await idem.close();
});

story("the option defaults accepts only 0.5", async (idem) => {
  idem.guard({ defaults: "0.5" });
  await createIdem({ store: STORE, defaults: "0.5" }).close();
  for (const defaults of ["off", "0.4"]) {
    assert.throws(() => createIdem({ store: STORE, defaults }), { name: "TypeError", message: /defaults.*remove/is });
    assert.throws(() => idem.guard({ defaults }), { name: "TypeError", message: /defaults.*remove/is });
  }
});

story("a wrong option is refused by name", async (idem) => {
  for (const options of [{ tll: "1d" }, { ttl: 3600 }, { ttl: "0" }, { methods: ["post"] }, { maxBody: -1 }, { required: "no" }, { key: "a b" },
    { inDoubt: "retry", ask() {} }, { docsUrl: "https://a\r\nb" }, { hideHeaders: "X" }, { defaults: "0.3" }, { silence: ["token-expired"] },
    { retryAfter: "60" }, { methods: [] }, { inDoubt: "ask" }, ...(STORE.startsWith("postgres") ? [] : [{ transaction: true }])]) {
    assert.throws(() => idem.guard(options), { name: "TypeError", message: new RegExp(Object.keys(options)[0]) });
  }
  assert.throws(() => idem.route((_req, res) => res.end()), /use guard/);
});

story("racing duplicates of a job get its result", async (idem) => {
  for (const result of [{ id: "ü" }, "text", 0, null, undefined, Buffer.from([0, 255])]) {
    const job = newJob({ key: `order "${randomUUID()}", müller` });
    let runs = 0;
    const results = await Promise.all(Array.from({ length: 40 }, () => idem.once(job, async () => ++runs && result)));
    assert.deepEqual([runs, results], [1, Array(40).fill(result)]);
  }
});

story("a job's input is compared by value, within its scope", async (idem) => {
  const job = newJob({ input: { a: 1, b: 2 } });
  await idem.once(job, () => 1);
  assert.equal(await idem.once({ ...job, input: { b: 2, a: 1 } }, never), 1);
  assert.equal(await idem.once({ ...job, scope: "refunds" }, () => 2), 2);
  await assert.rejects(idem.once({ ...job, input: { a: 2 } }, never), (error) => error instanceof IdemError && error.code === "key-reused");
});

story("values that would make different jobs equal are refused", async (idem) => {
  for (const wrong of [{ scope: "" }, { scope: undefined }, { scope: {} }, { scope: "undefined" }, { scope: "\ud800" }, { key: NaN }, { key: 2 ** 53 },
    { key: null }, { key: "k".repeat(256) }, { input: new Map() }, { input: [new URLSearchParams("a=1")] }, { input: "long", maxBody: 3 }]) {
    await assert.rejects(idem.once(newJob(wrong), never), /idem: /);
  }
});

story("a name that was built from a missing value is refused, but not one that only resembles it", async (idem) => {
  for (const option of ["scope", "key"]) {
    for (const name of ["acme:undefined", "undefined/42", "order-undefined", "order_undefined_7", "undefined-42", "unverified\nundefined",
      "order-undefined-paid", "jo@undefined", "jo@example.com-undefined", "acme:undefined-live", "undefined_cus_1", "invoice-undefined.pdf", "order undefined",
      "acme:null", "null/42", "github|null|7"]) {
      const message = new RegExp(`${option} contains "${/undefined|null/.exec(name)}"`);
      await assert.rejects(idem.once(newJob({ [option]: name }), never), { name: "TypeError", message });
    }
    for (const name of ["undefined-labs", "undefined@münchen.example", "undefined.1990@example.com", "jo+undefined@example.com",
      "jo@undefined.io", "jo@mail.undefined-labs.com", "undefinedness", "notundefined", "github|dev-null"]) {
      assert.equal(await idem.once(newJob({ scope: randomUUID(), [option]: name }), () => name), name);
    }
  }
  assert.equal(await idem.once(newJob({ scope: Buffer.from("acme:undefined") }), () => 1), 1);
});

story("bytes that were transferred away fail only their job", async (idem) => {
  const gone = new Uint8Array(3);
  structuredClone(gone, { transfer: [gone.buffer] });
  const [other, job] = [idem.once(newJob(), () => "done"), newJob()];
  await assert.rejects(idem.once({ ...job, input: gone }, never), TypeError);
  assert.equal((await idem.once(job, () => gone)).length, 0);
  await assert.rejects(idem.once(job, never), { code: "response-not-kept" });
  assert.equal(await other, "done");
});

story("a job that throws is in doubt until somebody decides", async (idem) => {
  for (const [decision, result] of [[{ inDoubt: "retry" }, 2], [{ ask: () => "not-executed" }, 2], [{ ask: () => ({ result: "found" }) }, "found"]]) {
    const job = newJob();
    await assert.rejects(idem.once(job, fails), /failed/);
    for (const ask of [undefined, fails, () => true, () => new Promise(() => {})]) {
      await assert.rejects(idem.once({ ...job, ask, timeout: "100ms" }, never), { code: "outcome-unknown" });
    }
    assert.equal(await idem.once({ ...job, ...decision }, (run) => run.attempt), result);
    assert.equal(await idem.once(job, never), result);
  }
});

story("a job can say that it has done nothing", async (idem) => {
  const job = newJob();
  await assert.rejects(idem.once(job, (run) => fails(run.notExecuted())), /failed/);
  assert.equal(await idem.once(job, (run) => run.attempt), 1);
});

story("a result that cannot be kept reaches the first caller", async (idem) => {
  for (const result of [1n, "x".repeat(2 << 20)]) {
    const job = newJob();
    assert.equal(await idem.once(job, () => result), result);
    await assert.rejects(idem.once(job, never), { code: "response-not-kept" });
  }
});

story("close() waits for running work, and refuses more", async (idem) => {
  const order = [];
  const running = idem.once(newJob(), () => new Promise((resolve) => setTimeout(() => resolve(order.push("worked")), 50)));
  const closing = idem.close().then(() => order.push("closed"));
  await assert.rejects(idem.once(newJob(), never), { code: "store-unavailable", status: 500 });
  await Promise.all([running, closing]);
  assert.deepEqual(order, ["worked", "closed"]);
});

if (STORE.startsWith("memory:")) {
  story("Fastify's injected requests are guarded, and no route is left out in silence", async (idem) => {
    const app = require("fastify")().post("/early", never);
    await app.register(idem.fastify);
    app.post("/a", async () => randomUUID()).post("/free", { config: { idempotency: false } }, async () => "free");
    const post = (url, payload = { a: 1 }) => app.inject({ method: "POST", url, payload, headers: { "idempotency-key": "k" } });
    assert.equal((await post("/a")).body, (await post("/a")).body);
    assert.equal((await post("/a", { a: 2 })).json().code, "key-reused");
    assert.equal((await post("/free")).body, "free");
    assert.match((await post("/early")).body, /added before the plugin/);
    assert.equal((await post("/none")).statusCode, 404);
  });

  story("a body that was read unseen is refused, and never counts as empty", async (idem) => {
    const req = Object.assign(Readable.from(["{}"]), { method: "POST", url: "/", headers: { "idempotency-key": "k" } });
    await req.toArray();
    assert.equal((await new Promise((next) => idem.guard()(req, {}, next))).code, "body-unavailable");
  });
} else {
  const startThread = (job, work) => new Worker(`
    const { parentPort, threadId, workerData } = require("node:worker_threads");
    require(${JSON.stringify(require.resolve(".."))}).createIdem({ store: process.env.STORE, ttl: "1d" })
      .once(workerData, ${work}).then((result) => parentPort.postMessage(result));`, { eval: true, workerData: job });

  story("worker threads share their keys, and end without close()", async (idem) => {
    const job = newJob();
    const threads = [1, 2, 3].map(() => startThread(job, "() => threadId"));
    const seen = await Promise.all(threads.map((thread) => Promise.all([once(thread, "message"), once(thread, "exit")])));
    assert.deepEqual(seen, Array(3).fill([[await idem.once(job, never)], [0]]));
  });

  story("a terminated thread leaves a doubt at once", async (idem) => {
    const job = newJob();
    const thread = startThread(job, "() => { parentPort.postMessage(0); for (;;); }");
    await once(thread, "message");
    await thread.terminate();
    await assert.rejects(idem.once({ ...job, wait: 0 }, never), { code: "outcome-unknown" });
  });
}
