// Tests the logic of savedRequest() with a fake clock. The tests in tests/browser/ run that function in real browsers.
"use strict";
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { setImmediate: turn } = require("node:timers/promises");
const { runInNewContext } = require("node:vm");

const ORDERS = "http://127.0.0.1/orders";
const FORM = { user: 7, name: "order", url: ORDERS };
const HOUR = 3_600_000;

const answer = (status, value = null) => () => Response.json(value, { status });
const lost = () => Promise.reject(new TypeError("lost"));
const fail = (message) => () => {
  throw new Error(message);
};
let loadedPages = 0;

/** A fake browser tab. Its fetch() responds with the items of `answers` in order, and then repeats the last item. */
class Tab {
  now = 0;
  timers = new Set();
  stored = new Map();
  events = new EventTarget();
  sent = [];
  answers = [answer(201, { id: 1 })];

  constructor(t) {
    const globals = {
      document: {},
      sessionStorage: {
        getItem: (name) => this.stored.get(name) ?? null,
        setItem: (name, text) => this.stored.set(name, text),
        removeItem: (name) => this.stored.delete(name),
      },
      BroadcastChannel,
      addEventListener: this.events.addEventListener.bind(this.events),
      removeEventListener: this.events.removeEventListener.bind(this.events),
      fetch: async (url, init) => {
        const { method, headers, body, credentials } = init;
        this.sent.push({ url, method, headers, credentials, key: headers.get("Idempotency-Key"), body: Buffer.from(body).toString() });
        return (this.answers.length > 1 ? this.answers.shift() : this.answers[0])(init);
      },
      setTimeout: (fire, ms = 0) => {
        const timer = { fire, at: this.now + ms };
        this.timers.add(timer);
        return timer;
      },
      clearTimeout: (timer) => this.timers.delete(timer),
    };
    for (const [name, value] of Object.entries(globals)) {
      const original = Object.getOwnPropertyDescriptor(globalThis, name);
      Object.defineProperty(globalThis, name, { value, configurable: true, writable: true });
      t.after(() => (original ? Object.defineProperty(globalThis, name, original) : delete globalThis[name]));
    }
    t.mock.method(Date, "now", () => 1e12 + this.now);
  }

  /**
   * Simulates a page load: the new page shares the tab's storage with earlier pages, but no module state. Returns a
   * function that shows a form on the new page.
   */
  async load() {
    const { savedRequest } = await import(`../client.mjs?${++loadedPages}`);
    return (options) => {
      const form = { ...savedRequest({ ...FORM, ...options }), views: [] };
      form.leave = form.subscribe((view) => form.views.push((form.view = view)));
      return form;
    };
  }

  async open(options) {
    return (await this.load())(options);
  }

  /** Returns a form in the state "pending": its order was sent, but the outcome is unknown. */
  async openPending(options) {
    const form = await this.open(options);
    this.answers = [lost, answer(401), answer(201)];
    form.send({ bags: 2 });
    await this.pass();
    assert.equal(form.view.state, "pending");
    return form;
  }

  /** Lets time pass, by default until all retries have ended. */
  async pass(ms = HOUR / 6) {
    const end = this.now + ms;
    for (;;) {
      await turn();
      const [next] = [...this.timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at);
      if (!next) break;
      this.timers.delete(next);
      this.now = Math.max(this.now, next.at);
      next.fire();
    }
    this.now = end;
  }

  restorePage() {
    this.events.dispatchEvent(Object.assign(new Event("pageshow"), { persisted: true }));
  }

  countKeys() {
    return new Set(this.sent.map(({ key }) => key)).size;
  }
}

/** Returns what the user sees of a view. */
const see = ({ state, locked, data, reset }) => [state, locked && "locked", data?.bags, reset && "reset"].filter(Boolean).join(" ");

test("an order is locked until it is done, and the next order has a new key", async (t) => {
  const tab = new Tab(t);
  const form = await tab.open();
  form.send({ bags: 2, day: new Date(0) });
  await tab.pass();
  assert.deepEqual(form.views.map(see), ["ready", "sending locked 2", "done reset"]);
  assert.deepEqual([form.view.value, await form.view.response.json()], [{ id: 1 }, { id: 1 }]);
  const [{ method, headers, body }] = tab.sent;
  assert.deepEqual([method, headers.get("Content-Type"), body], ["POST", "application/json", '{"bags":2,"day":"1970-01-01T00:00:00.000Z"}']);
  form.send({ bags: 2 });
  await tab.pass();
  assert.equal(tab.countKeys(), 2);
});

test("the second half of a double click finds the form locked, even after a quick answer", async (t) => {
  const tab = new Tab(t);
  const form = await tab.open();
  form.send({ bags: 2 });
  await tab.pass(499);
  for (const press of [form.send, form.retry, form.discard]) press({ bags: 3 });
  assert.equal(see(form.view), "sending locked 2");
  await tab.pass(1);
  assert.deepEqual([see(form.view), tab.sent.length], ["done reset", 1]);
});

test("a refusal unlocks the form, keeps its fields, and ends the last receipt", async (t) => {
  const tab = new Tab(t);
  const form = await tab.open();
  tab.answers = [answer(201), answer(422, { message: "Too many." })];
  for (const bags of [2, 99]) {
    form.send({ bags });
    await tab.pass();
  }
  assert.deepEqual([see(form.view), form.view.value], ["rejected", { message: "Too many." }]);
  const { view } = await tab.open();
  assert.deepEqual([see(view), view.confirmedAt], ["ready", undefined]);
});

test("a reload finds the order locked or confirmed, however soon it follows the answer", async (t) => {
  const tab = new Tab(t);
  (await tab.open()).send({ bags: 2 });
  await tab.pass(150);
  assert.equal(see((await tab.open()).view), "pending locked 2");
  await tab.pass();
  const { view } = await tab.open();
  assert.deepEqual([see(view), view.confirmedAt], ["ready", 1e12 + 500]);
});

test("a retry has the saved key, URL, method and body, and fresh headers", async (t) => {
  const tab = new Tab(t);
  await tab.openPending({ method: "PUT", headers: () => ({ Token: "old" }) });
  const headers = async () => ({ Token: "new", "Content-Type": "application/vnd.api+json" });
  const form = await tab.open({ url: `${ORDERS}/2`, headers, credentials: "include" });
  form.send({ bags: 3 });
  assert.equal(see(form.view), "pending locked 2");
  assert.doesNotMatch([...tab.stored.values()].join(), /old/);
  form.retry();
  await tab.pass();
  const last = tab.sent.at(-1);
  assert.deepEqual([last.url, last.method, last.body, last.credentials], [ORDERS, "PUT", '{"bags":2}', "include"]);
  assert.deepEqual([last.headers.get("Token"), last.headers.get("Content-Type")], ["new", "application/vnd.api+json"]);
  assert.deepEqual([see(form.view), tab.countKeys()], ["done reset", 1]);
});

test("a refusal that is no replay does not unlock an order that may have run", async (t) => {
  const tab = new Tab(t);
  const form = await tab.openPending();
  tab.answers = [answer(422)];
  form.retry();
  await tab.pass();
  assert.equal(see(form.view), "pending locked 2");
});

test("other users and other forms do not get a pending order", async (t) => {
  const tab = new Tab(t);
  await tab.openPending({ user: "a b", name: "c" });
  const show = await tab.load();
  for (const [user, name] of [["a b", "d"], ["e", "c"], ["a", "b c"]]) assert.equal(see(show({ user, name }).view), "ready");
  await tab.openPending();
  assert.equal(see(show({ user: "7" }).view), "pending locked 2");
});

test("an order is not sent after retryFor, neither at a press nor by itself", async (t) => {
  const tab = new Tab(t);
  const form = await tab.openPending();
  await tab.pass(23 * HOUR);
  form.retry();
  await tab.pass();
  assert.deepEqual([see(form.view), form.view.expired, tab.sent.length], ["pending locked 2", true, 2]);
  assert.equal((await tab.open({ retryFor: Infinity })).view.expired, false);
  form.discard();
  assert.deepEqual([see(form.view), form.view.expired], ["ready reset", false]);

  const brief = await tab.open({ retryFor: 1000 });
  tab.answers = [lost];
  brief.send({ bags: 2 });
  await tab.pass();
  assert.deepEqual([brief.view.expired, tab.sent.length], [true, 4]);
});

const problem = (status, code) => answer(status, { code });
const replayed = () => Response.json(null, { status: 500, headers: { "Idempotent-Replayed": "true" } });

test("a pending order has ended only if Idem has recorded it, or each attempt has been refused", async (t) => {
  const tab = new Tab(t);
  const stories = [
    [true, answer(403)],
    [false, answer(500)],
    [true, lost, replayed],
    [true, lost, problem(409, "response-not-kept")],
    [false, lost],
    [false, lost, answer(401)],
    [false, lost, answer(422)],
    [false, answer(504), answer(403)],
    [false, answer(408), answer(403)],
    [false, problem(409, "in-progress"), answer(403)],
    [false, problem(409, "outcome-unknown")],
    [false, problem(409, "caller-changed")],
  ];
  for (const [name, [ended, ...answers]] of stories.entries()) {
    const form = await tab.open({ name });
    tab.answers = answers;
    form.send({ bags: 2 });
    await tab.pass(60_000);
    const reloaded = await tab.open({ name });
    assert.deepEqual([name, form.view.state, form.view.ended, reloaded.view.ended], [name, "pending", ended, ended]);
    for (const each of [form, reloaded]) each.leave();
  }
});

test("an order whose end was not seen ends ten minutes after its timeout, and a retry that may run begins that wait anew", async (t) => {
  const tab = new Tab(t);
  tab.answers = [() => new Promise(() => {})];
  (await tab.open()).send({ bags: 2 });
  await tab.pass(100);
  const form = await tab.open();
  await tab.pass(629_000);
  assert.equal(form.view.ended, false);
  await tab.pass(1000);
  assert.equal(form.view.ended, true);

  const unknown = problem(409, "outcome-unknown");
  const retries = [[true, answer(403)], [false, unknown], [false, answer(408), unknown], [false, problem(409, "in-progress")]];
  for (const [name, [ended, ...answers]] of retries.entries()) {
    tab.answers = answers;
    form.retry();
    await tab.pass(60_000);
    assert.deepEqual([name, form.view.state, form.view.ended], [name, "pending", ended]);
    await tab.pass(HOUR / 5);
    assert.equal(form.view.ended, true);
  }
  await tab.pass(23 * HOUR);
  assert.deepEqual([form.view.ended, form.view.expired], [true, true]);
  form.leave();
});

test("a retry that meets a doubt begins the wait anew, also just before an earlier attempt ends", async (t) => {
  const tab = new Tab(t);
  const form = await tab.open();
  tab.answers = [answer(504), answer(401)];
  form.send({ bags: 2 });
  await tab.pass(620_000);
  tab.answers = [problem(409, "outcome-unknown")];
  form.retry();
  await tab.pass(60_000);
  assert.deepEqual([form.view.state, form.view.ended], ["pending", false]);
  form.leave();
});

test("a pending order keeps its answer when it ends and expires, but only for the visit that got it", async (t) => {
  const tab = new Tab(t);
  const show = await tab.load();
  const form = show();
  tab.answers = [lost, answer(401, "Sign in.")];
  form.send({ bags: 2 });
  await tab.pass(60_000);
  const later = show();
  for (const [ms, ended, expired] of [[0, false, false], [HOUR, true, false], [23 * HOUR, true, true]]) {
    await tab.pass(ms);
    const { view } = form;
    assert.deepEqual([view.ended, view.expired, view.value, await view.response?.json()], [ended, expired, "Sign in.", "Sign in."]);
    assert.deepEqual([later.view.ended, later.view.response], [ended, undefined]);
  }
  form.discard();
  assert.deepEqual([see(form.view), form.view.response], ["ready reset", undefined]);
});

test("a listener that retries a restored order does so once", async (t) => {
  const tab = new Tab(t);
  for (const [name, failure] of [answer(502), lost].entries()) {
    await tab.openPending({ name });
    Object.assign(tab, { answers: [failure], sent: [] });
    const form = await tab.open({ name });
    form.subscribe(({ state, response, error }) => state === "pending" && !response && !error && form.retry());
    await tab.pass(3 * HOUR);
    assert.equal(tab.sent.length, 7);
  }
});

test("a second visit cannot start over while the first one retries, and gets its answer", async (t) => {
  const tab = new Tab(t);
  const show = await tab.load();
  const first = show();
  tab.answers = [lost, answer(201)];
  first.send({ bags: 2 });
  await tab.pass(100);
  first.leave();
  const second = show();
  second.discard();
  await tab.pass();
  assert.deepEqual(second.views.map(see), ["sending locked 2", "done reset"]);
  assert.equal(see(first.view), "sending locked 2");
});

test("a form that is left at once sends its order, but does not retry, and confirms nothing unseen", async (t) => {
  const tab = new Tab(t);
  for (const [name, first] of Object.entries({ lost, done: answer(201), refused: answer(422) })) {
    const show = await tab.load();
    const form = show({ name });
    Object.assign(tab, { answers: [first], sent: [] });
    form.send({ bags: 2 });
    form.leave();
    await tab.pass();
    assert.deepEqual([see(show({ name }).view), tab.sent.length], ["pending locked 2", 1]);
  }
});

test("a cached copy of the page sends nothing after another copy has started over", async (t) => {
  const tab = new Tab(t);
  const cached = await tab.open();
  tab.answers = [lost];
  cached.send({ bags: 2 });
  await tab.pass(100);
  (await tab.open()).discard();
  await tab.pass();
  cached.retry();
  await tab.pass();
  assert.deepEqual([cached.views.map(see).slice(2), tab.sent.length], [["ready reset"], 1]);
});

test("a late answer to a discarded order does not confirm the next order", async (t) => {
  const tab = new Tab(t);
  const cached = await tab.open();
  tab.answers = [() => new Promise((resolve) => setTimeout(resolve, 5000)).then(answer(201)), answer(401)];
  cached.send({ bags: 2 });
  await tab.pass(100);
  const later = await tab.open();
  later.discard();
  later.send({ bags: 3 });
  await tab.pass();
  assert.deepEqual([see(cached.view), cached.view.confirmedAt], ["pending locked 3", undefined]);
});

test("a restored page empties the fields of an order that is done, and no others", async (t) => {
  const tab = new Tab(t);
  const cached = await tab.openPending();
  (await tab.open()).retry();
  await tab.pass(1000);
  tab.restorePage();
  assert.deepEqual([see(cached.view), typeof cached.view.confirmedAt], ["ready reset", "number"]);
  tab.restorePage();
  assert.equal(see(cached.view), "ready");
});

test("headers that fail or hang unlock a new order, and keep an earlier one pending", async (t) => {
  const tab = new Tab(t);
  const faults = [[fail("no token"), /no token/], [() => new Promise(() => {}), /no headers within 30000 ms/], [() => ({ "a b": "" }), /TypeError/]];
  await tab.openPending();
  await tab.pass();
  for (const [headers, message] of faults) {
    const forms = [await tab.open({ headers, name: "new" }), await tab.open({ headers })];
    forms[0].send({ bags: 2 });
    forms[1].retry();
    await tab.pass(30_000);
    assert.deepEqual(forms.map(({ view }) => see(view)), ["rejected", "pending locked 2"]);
    for (const { view } of forms) assert.match(String(view.error), message);
  }
  assert.equal(tab.sent.length, 2);
});

test("blocked storage does not stop an order, and its key lasts as long as the page", async (t) => {
  const tab = new Tab(t);
  for (const name of ["sessionStorage", "BroadcastChannel"]) Object.defineProperty(globalThis, name, { get: fail("blocked") });
  const form = await tab.openPending();
  form.retry();
  await tab.pass();
  assert.deepEqual([see(form.view), tab.countKeys()], ["done reset", 1]);
});

test("full storage does not stop an order, and a reload does not take the last receipt for that order's", async (t) => {
  const tab = new Tab(t);
  (await tab.open()).send({ bags: 1 });
  await tab.pass();
  globalThis.sessionStorage.setItem = fail("full");
  await tab.openPending();
  assert.equal((await tab.open()).view.confirmedAt, undefined);
});

test("a listener's error is reported, and stops neither the order nor another listener", async (t) => {
  const tab = new Tab(t);
  const show = await tab.load();
  show().subscribe(({ state }) => assert.notEqual(state, "sending", "a faulty listener"));
  const form = show();
  form.send({ bags: 2 });
  await assert.rejects(tab.pass(), /a faulty listener/);
  await tab.pass();
  assert.deepEqual(form.views.map(see), ["ready", "sending locked 2", "done reset"]);
});

test("a press in a listener shows each listener its views in order", async (t) => {
  const tab = new Tab(t);
  await tab.openPending();
  const show = await tab.load();
  const form = show();
  const views = [];
  form.subscribe((view) => {
    if (view.state === "pending") form.retry();
    if (view.value?.id === 1) form.send({ bags: 3 });
    views.push(see(view));
  });
  const other = show();
  tab.answers = [answer(201, { id: 1 }), answer(201, { id: 2 })];
  await tab.pass();
  const later = ["sending locked 2", "done reset", "sending locked 3", "done reset"];
  assert.deepEqual([views, other.views.map(see)], [["pending locked 2", ...later], later]);
});

test("a press in a listener that changes nothing does not call that listener again", async (t) => {
  const tab = new Tab(t);
  const form = await tab.openPending();
  await tab.pass(23 * HOUR);
  const listener = t.mock.fn(form.retry);
  form.subscribe(listener);
  assert.equal(listener.mock.callCount(), 1);
});

test("a press that changes nothing gives no view, at which an effect of React or Vue would press again", async (t) => {
  const tab = new Tab(t);
  const form = await tab.openPending();
  form.views.length = 0;
  tab.now += 23 * HOUR; // The device sleeps, so no timer fires.
  for (const press of [form.retry, form.retry, form.send, form.discard, form.discard, form.retry, form.send, form.send]) press({ bags: 3 });
  assert.deepEqual(form.views.map(see), ["pending locked 2", "ready reset", "sending locked 3"]);
  await tab.pass();
});

test("subscribe() calls its listener at once, also within another listener", async (t) => {
  const tab = new Tab(t);
  const form = await tab.open();
  const views = [];
  // This is how Svelte's get() reads a store.
  form.subscribe(() => form.subscribe((view) => views.push(see(view)))());
  form.send({ bags: 2 });
  await tab.pass();
  assert.deepEqual(views, ["ready", "sending locked 2", "ready"]);
});

test("a server renders a locked form, and neither reads nor keeps an order", async (t) => {
  const tab = new Tab(t);
  // Save an order, which server-side rendering must not read. In newer versions of Node, a server has a sessionStorage
  // that all users would share.
  await tab.openPending();
  delete globalThis.document;
  const form = await tab.open();
  assert.equal(see(form.view), "ready locked");
  for (const press of [form.send, form.retry, form.discard]) assert.throws(() => press({}), /only from a page/);
  form.leave();
});

test("data that JSON would lose is refused before anything is saved or sent", async (t) => {
  const tab = new Tab(t);
  const form = await tab.open();
  const foreignMap = runInNewContext("new Map()");
  for (const value of [new Blob(), new FormData(), new URLSearchParams(), new Map(), foreignMap, new Set(), new ArrayBuffer(1), Promise.resolve()])
    for (const data of [value, { items: [value] }]) assert.throws(() => form.send(data), /cannot hold this/);
  for (const data of [undefined, null, "{}"]) assert.throws(() => form.send(data), /needs an object/);
  await tab.pass();
  assert.deepEqual([form.views.length, tab.stored.size, tab.sent.length], [1, 0, 0]);
  form.send([new Proxy({ a: null }, {}), new (class Item {})(), runInNewContext("({})"), new URL(ORDERS)]);
  await tab.pass();
  assert.equal(tab.sent[0].body, `[{"a":null},{},{},"${ORDERS}"]`);
});

test("wrong options throw, as does an order whose answer nobody would see", async (t) => {
  const show = await new Tab(t).load();
  const options = [{ user: undefined }, { user: "" }, { user: {} }, { name: NaN }, { url: 1 }, { headers: {} }, { timeout: 0 }, { retryFor: "1h" }, { fetch }];
  for (const wrong of options) assert.throws(() => show(wrong), new RegExp(`TypeError: savedRequest.* ${Object.keys(wrong)[0]}`));
  const form = show();
  form.leave();
  assert.throws(() => form.send({}), /call subscribe/);
});
