"""Redis and PostgreSQL without the addon."""
import os
import signal

import pytest

from harness.idem import idem
from harness.node import WASM, run_node
from harness.postgres import Pooler, Postgres, Standby, postgres
from harness.redis import Cluster, Watched, redis
from harness.wait import wait_until
from jobs import FAIL, consume

pytestmark = pytest.mark.release

over_servers = pytest.mark.parametrize("store", ["redis", "postgres"])
# open() returns a handle with job(). A proxy's filters see each chunk, and return false to keep it back.
TOOLS = FAIL + """
  const messages = [];
  diagnostics_channel.subscribe("idem:warning", ({ message }) => messages.push(message));
  async function open(engine, uri = process.env.URI) {
    process.env.IDEM_ENGINE = engine === "wasm" ? "wasm" : "";
    const idem = require("idem-middleware").createIdem({ store: uri, ttl: "1d", scope() {} });
    await idem.start();
    const job = (key, work, more) => idem.once({ scope: process.env.SCOPE, key, ...more }, work).catch((error) => error.code);
    return Object.assign(idem, { job });
  }
  async function startProxy() {
    const proxy = { up: () => true, down: () => true }, url = new URL(process.env.URI), port = url.port;
    const server = net.createServer({ noDelay: true }, (near) => {
      const far = net.connect({ port, host: "127.0.0.1", noDelay: true });
      near.on("error", () => {}).on("data", (data) => proxy.up(data, near, far) && far.write(data)).on("close", () => far.stays || far.end());
      far.on("error", () => {}).on("data", (data) => proxy.down(data, near) && near.write(data)).on("close", () => near.end());
    }).listen(0, "127.0.0.1");
    await events.once(server, "listening");
    url.port = server.address().port;
    return Object.assign(proxy, { uri: url.href });
  }
  async function settle(attempt) {
    for (let result; ; await sleep(20)) if (!["store-unavailable", "in-progress"].includes(result = await attempt())) return result;
  }"""


@pytest.fixture
def address(store, key):
    """The URI of an empty store, over TCP."""
    if store == "redis":
        return f"redis://127.0.0.1:{redis().port}?prefix={key}:&timeout=10s"
    idem("init", postgres().uri(f"s{key[:8]}", "owner"), "--role", "gateway")
    return f"postgres://gateway@127.0.0.1:{postgres().port}/postgres?schema=s{key[:8]}&timeout=10s"


def run(uri, program, **environment):
    return consume("memory:", program, TOOLS, URI=uri, SCOPE="orders", **environment)


@pytest.mark.parametrize("store, is_encrypted", [("redis", False), ("postgres", False), ("redis", True)])
def test_it_and_the_addon_replay_show_and_resolve_each_others_keys(address, is_encrypted, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    assert run(address + f"&key_file={tmp_path}/keys" * is_encrypted, """
      const both = [await open("wasm"), await open("addon")], scope = "orders";
      for (const [first, second] of [both, both.toReversed()]) {
        const step = `by ${both.indexOf(first)}`;
        await Promise.all([0, 1, 300, 512, 513, 70_000, 900_000].map(async (size) => {
          const bytes = require("crypto").randomBytes(size);
          await first.job(size, () => bytes, { step, input: bytes });
          assert.deepStrictEqual(await second.job(size, Date, { step, input: bytes }), bytes);
          const [one, other] = await Promise.all(both.map((each) => each.get({ scope, key: size, step })));
          const times = { age_ms: 0, expires_in_ms: 0 };
          assert.deepStrictEqual({ ...one, ...times }, { ...other, ...times });
        }));
        await first.job("doubt", fail("EPIPE"), { step });
        for await (const key of second.list({ state: "in_doubt" })) await second.resolve(key, { result: ["é", key.error] });
        assert.deepStrictEqual(await first.job("doubt", Date, { step }), ["é", "EPIPE"]);
      }
      const { store } = await both[0].stats();
      return [store.up, store.operations > 10];""") == [True, True]


@pytest.mark.parametrize("store", ["redis"])
def test_an_encrypted_record_that_was_changed_is_not_replayed(address, key, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    uri = f"{address}&key_file={tmp_path}/keys"
    consume(uri, 'return (await job("k", () => Buffer.alloc(2000))).length;', **WASM)
    (name, cell, _), = redis().records(key)
    redis().cli("SETRANGE", name, str(len(cell) - 1000), "changed")
    assert [consume(uri, 'return job("k", Date);', **engine) for engine in (WASM, {})] == ["response-not-kept"] * 2


@over_servers
def test_a_race_with_the_addon_executes_once_although_connections_are_cut(address):
    assert run(address, """
      const proxy = await startProxy(), engines = [await open("wasm", proxy.uri), await open("addon")], runs = many(240, () => 0), winners = new Set();
      for (let round = 0; round < 12; round++) {
        await settle(() => engines[0].job("connected", Date));
        const [direction, survivors] = [round % 2 ? "up" : "down", (round >> 1) % 2];
        let seen = 0;
        proxy[direction] = (_data, near) => seen++ !== survivors || void near.resetAndDestroy();
        await Promise.all(many(20, async (i) => {
          const key = 20 * round + i;
          const results = await Promise.all(engines.map(async (engine, number) => {
            if (number === 1) await sleep(5 * i);
            return settle(() => engine.job(key, () => (runs[key]++, winners.add(number), number)));
          }));
          assert.ok(results[0] === results[1] && typeof results[0] === "number", String(results));
        }));
        proxy[direction] = () => true;
      }
      return [[...new Set(runs)], winners.size, messages.some((text) => text.includes("ECONNRESET"))];""") == [[1], 2, True]


@pytest.mark.sweep
@over_servers
def test_a_claim_that_arrives_after_its_timeout_takes_no_key(address):
    assert run(address, """
      const proxy = await startProxy(), wasm = await open("wasm", proxy.uri.replace("=10s", "=500ms")), addon = await open("addon");
      let held, key = 0, result;
      proxy.up = (data, _near, far) => !far.stays && (held || !data.includes("late-") || void (held = { data, far: Object.assign(far, { stays: true }) }));
      await settle(() => wasm.job("connected", Date));
      while (!held) result = await wasm.job(`late-${++key}`, () => "too early");
      await wasm.close(); // It looks out for the claim until long after its deadline.
      held.far.write(held.data);
      await events.once(held.far, "data");
      return [result, await addon.job(`late-${key}`, () => "retried", { wait: 0 })];""") == ["store-unavailable", "retried"]


@over_servers
def test_replies_may_arrive_in_pieces(address):
    assert run(address, """
      const proxy = await startProxy(), wasm = await open("wasm", proxy.uri);
      await wasm.job("k", () => "\\r\\n$-1\\r\\n");
      let queue = Promise.resolve();
      proxy.down = (data, near) => {
        const size = data.length > 1000 ? 100 : 3;
        for (let at = 0; at < data.length; at += size) queue = queue.then(() => sleep(1, near.write(data.subarray(at, at + size))));
      };
      return wasm.job("k", Date);""") == "\r\n$-1\r\n"


def test_a_server_of_another_kind_is_an_outage_and_no_crash():
    assert run("", """
      const answers = { redis: ["HTTP/1.1 400", "*1\\r\\n".repeat(99), "$99999999999\\r\\n", "$1\\r\\nabc"], postgres: ["R\\0\\0\\0\\x08\\0\\0\\0\\x07", "Z\\0\\0\\0\\0"] };
      for (const [scheme, texts] of Object.entries(answers)) for (const text of texts) {
        const server = net.createServer((link) => link.on("error", () => {}).once("data", () => link.write(text))).listen(0, "127.0.0.1");
        await events.once(server, "listening");
        const wasm = await open("wasm", `${scheme}://127.0.0.1:${server.address().port}?timeout=2s`);
        assert.equal(await wasm.job("k", Date), "store-unavailable");
        await wasm.close();
      }
      return [/check that the server is Redis/, /engine has failed/].map((words) => messages.filter((text) => words.test(text)).length);""",
               PGSSLMODE="disable") == [4, 0]


def test_a_postgresql_that_skips_its_proof_of_the_password_is_refused():
    assert run("", r"""
      const [offer, accept] = ["R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0", "R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I"];
      const server = net.createServer((link) => link.on("error", () => {}).on("data", (data) => link.write(data[0] ? accept : offer))).listen(0, "127.0.0.1");
      await events.once(server, "listening");
      const wasm = await open("wasm", `postgres://me:s3cret@127.0.0.1:${server.address().port}?sslmode=disable&timeout=10s`);
      return [await wasm.job("k", Date), messages.some((text) => text.includes("has not proved"))];""") == ["store-unavailable", True]


@over_servers
def test_a_blocked_event_loop_keeps_its_lease_and_records_expire(address):
    assert run(address, """
      const wasm = await open("wasm"), options = { lease: "2s", ttl: "2s", inDoubt: "retry", wait: 0 };
      if (process.env.IS_CHILD) return sleep(3000).then(() => wasm.job("k", () => "again", options));
      await wasm.job("short", () => "first", options);
      const block = () => JSON.parse(child_process.execFileSync("node", process.execArgv, { env: { ...process.env, IS_CHILD: 1 } }));
      return [await wasm.job("k", block, options), await wasm.job("short", () => "expired")];""") == ["in-progress", "expired"]


@over_servers
def test_an_exit_records_what_is_finished_and_leaves_only_the_running_job_in_doubt(address):
    consume(address, "let runs = 0; await Promise.all(many(50, (i) => job(i, () => ++runs === 3 && process.exit())));", **WASM)
    assert consume(address, "return (await Promise.all(many(50, (i) => job(i, () => 1, { wait: 0 })))).filter((result) => result !== 1).sort();") == [
        False, False, "outcome-unknown"]


@pytest.mark.parametrize("store", ["redis"])
def test_a_process_ends_without_close_and_preloads_its_modules_once(address, tmp_path):
    (tmp_path / "agent.js").write_text('require("fs").writeSync(1, "agent ")')
    program = 'require("idem-middleware").createIdem({ store: process.argv[1], ttl: "1d" }).once({ scope: "a", key: "k" }, () => 7).then(console.log)'
    assert run_node("-e", program, address, timeout=60, NODE_OPTIONS=f"--require {tmp_path}/agent.js", **WASM) == "agent 7\n"


@over_servers
def test_close_leaves_no_thread_descriptor_or_listener(address, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    before, during, after, errors = run(address + f"&key_file={tmp_path}/keys", """
      const count = () => [fs.readdirSync("/proc/self/task").length, fs.readdirSync("/proc/self/fd").length, process.listenerCount("exit")], errors = [];
      process.on("worker", (worker) => worker.on("error", ({ message }) => errors.push(message)));
      async function use() {
        const wasm = await open("wasm");
        await wasm.job(String(Math.random()), fail("EPIPE"));
        return [count(), await wasm.close()][0];
      }
      await idem.close();
      await use(); // Node starts some threads of its own at their first use.
      const before = count(), during = await use();
      await assert.rejects(open("wasm", process.env.URI + "&unknown=1"), /option/);
      return [before, during, count(), errors.length];""")
    assert before == after and all(more > less for more, less in zip(during, before)) and errors == 1


@pytest.mark.parametrize("store", ["postgres"])
def test_close_waits_to_remove_its_heartbeat(address, key, tmp_path):
    """That wait lies behind calls through pointers, which wasm/recipe/engine.py must list. Encryption adds one."""
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    postgres().sql(f"INSERT INTO s{key[:8]}.doubt_index (expires, built) VALUES (now() + '1h', now())")
    assert run(address + f"&key_file={tmp_path}/keys", """
      const proxy = await startProxy(), wasm = await open("wasm", proxy.uri), pool = new (require("pg").Pool)({ connectionString: process.env.OWNER });
      const beats = async () => (await pool.query(`TABLE ${process.env.SCHEMA}.doubt_heartbeats`)).rowCount > 0;
      for (let key = 0; key < 9 || !(await beats()); key++) await wasm.job(key, () => sleep(50));
      await wasm.job("last", Date);
      // Only the removal goes unanswered, because close() first waits for a sweep or a heartbeat that is under way.
      const no = [0, 0, 0, 1, 0], removal = Buffer.from([...no, ...no, 0, 0, 0, 4, ...Buffer.from("none")]); // beats, missed, step
      proxy.up = (data) => {
        if (data.includes(removal)) proxy.down = () => false;
        return true;
      };
      const began = performance.now();
      await wasm.close();
      const hasWaited = performance.now() - began >= 400;
      while (await beats()) await sleep(20);
      return [hasWaited, messages.filter((text) => text.includes("engine has failed"))];""",
               OWNER=address.replace("gateway@", "owner@"), SCHEMA=f"s{key[:8]}") == [True, []]


@pytest.mark.parametrize("store", ["redis"])
def test_the_end_of_its_thread_is_reported_and_the_next_job_opens_the_store_again(address):
    assert run(address, """
      const [[worker], wasm] = await Promise.all([events.once(process, "worker"), open("wasm")]);
      const results = [await wasm.job("k", () => worker.terminate()), await wasm.job("next", () => "first")];
      results.push(await wasm.job("next", () => "again"));
      await wasm.close();
      return [...results, messages.some((text) => text.includes("engine has failed"))];""") == ["outcome-unknown", "first", "first", True]


def test_init_upgrades_and_makes_schemas_in_which_jobs_commit(key):
    old, new = (name + key[:8] for name in ("old", "new"))
    postgres().need(old, version=2)
    uris = {"OLD": postgres().uri(old, "owner"), "NEW": postgres().uri(new, "owner")}
    refused, made, upgraded, *results = run(postgres().uri(new) + "&timeout=10s", """
      const { Idem } = require("idem-middleware"), { URI, OLD, NEW } = process.env;
      const results = [await Idem.init(URI).catch(String), await Idem.init(NEW, { role: "gateway" }), await Idem.init(OLD, { upgrade: true })];
      const wasm = await open("wasm"), transaction = new (require("pg").Pool)({ connectionString: URI, max: 1 });
      for (const work of [fail("EBUSY"), () => "committed", () => "again"]) results.push(await wasm.job("k", work, { transaction }));
      return results;""", **uris, **WASM)
    assert "to an administrator" in refused and "created" in made and "from version 2 to 3" in upgraded
    assert results == ["EBUSY", "committed", "committed"]


def test_a_warning_of_postgresql_is_reported(key):
    """PostgreSQL only warns when a commit has not reached the standby."""
    schema = "s" + key[:8]
    postgres().need(schema)
    postgres().sql(f"""CREATE FUNCTION {schema}.warn() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE WARNING 'not replicated'; RETURN NULL; END$$;
        CREATE TRIGGER warns AFTER INSERT ON {schema}.cells FOR EACH ROW EXECUTE FUNCTION {schema}.warn()""")
    assert run(postgres().uri(schema) + "&timeout=10s", """
      return [await (await open("wasm")).job("a", () => "ran"), messages.some((text) => text.includes("not replicated"))];""") == ["ran", True]


RECORD = 'const wasm = await open("wasm"); return [...new Set(await Promise.all(many(50, (i) => settle(() => wasm.job(i, () => %s)))))];'


@pytest.mark.sweep
@pytest.mark.parametrize("kind", [Cluster, Watched])
def test_it_follows_a_failover_of_redis(kind, request):
    servers = kind()
    request.addfinalizer(servers.stop)
    master = servers.masters()[0] if kind is Cluster else servers.master()
    uri = servers.line().split()[2] + ("?wait_replicas=2,5000" if kind is Watched else "?wait_replicas=1,5000") + "&timeout=10s"
    assert run(uri, RECORD % 1) == [1]
    failover = f'await settle(() => wasm.job("connected", Date)); process.kill({master.process.pid}, {signal.SIGKILL:d}); return'
    assert run(uri.partition("?")[0], RECORD.replace("return", failover) % 2) == [1]


@pytest.mark.sweep
def test_it_works_through_a_pooler_and_prefers_the_promoted_server(request):
    old = Postgres()
    request.addfinalizer(old.stop)
    old.need("idem")
    new, pooler = Standby(old), Pooler(old)
    request.addfinalizer(new.stop)
    request.addfinalizer(pooler.stop)
    new.promote()
    assert run(f"postgres://gateway@localhost:{pooler.port}/postgres?timeout=10s", RECORD % 1) == [1]
    assert run(f"postgres://gateway@127.0.0.1:{old.port},127.0.0.1:{new.port}/postgres?timeout=10s", RECORD % 2) == [2]
    old.freeze()
    assert run(f"postgres://gateway@127.0.0.1:{old.port},127.0.0.1:{new.port}/postgres?timeout=4s", RECORD % 3) == [2]


@pytest.mark.sweep
@pytest.mark.parametrize("store", ["postgres"])
def test_it_deletes_expired_rows(address, start, key):
    count = f"SELECT count(*) FROM s{key[:8]}.cells"
    service = start(address, environment=WASM, options={"ttl": "2s", "lease": "2s"})
    assert service.post("/a", "k").status < 300 and postgres().sql(count) != "0"
    wait_until(lambda: postgres().sql(count) == "0", 120)
