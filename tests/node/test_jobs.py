"""Queue consumers: bursts, exits, and the idem command on their keys."""
import json

import pytest

from harness.idem import idem
from harness.node import EXAMPLES, WASM, run_node
from harness.ports import free_ports
from harness.redis import Redis
from jobs import FAIL, WARNINGS, consume

pytestmark = pytest.mark.release

over_redis = pytest.mark.parametrize("store", ["redis"])
# Redis refuses all calls while it lacks a replica.
REPLICAS = 'const needReplicas = (count) => child_process.execFileSync("redis-cli", ["-s", %r, "CONFIG", "SET", "min-replicas-to-write", count]);'


@pytest.fixture
def server():
    redis = Redis()
    yield redis
    redis.stop()


def test_a_burst_reaches_the_store_in_portions(server):
    assert consume(f"unix:{server.socket}.held?timeout=60s&connections=1", """
      await job("first", () => 1);
      sent = "";
      links.forEach((link) => link.cork());
      const jobs = many(1000, (i) => job(i, () => i));
      while (countCalls() < 200) await sleep(10);
      await sleep(100);
      const calls = countCalls();
      links.forEach((link) => link.uncork());
      return [calls < 600, (await Promise.all(jobs)).every((result, i) => result === i)];""", """
      let sent = "";
      const links = [], path = %r, countCalls = () => sent.split("EVAL").length;
      net.createServer((link) => {
        links.push(link.on("data", (data) => (sent += data)).pipe(net.connect(path)).pipe(link));
      }).listen(path + ".held");""" % str(server.socket)) == [True, True]


@over_redis
def test_an_exit_in_one_job_leaves_only_that_one_in_doubt(uri):
    consume(uri, "let runs = 0; await Promise.all(many(700, (i) => job(i, () => ++runs === 3 && process.exit())));")
    assert consume(uri, "return (await Promise.all(many(700, (i) => job(i, () => 1, { wait: 0 })))).filter((result) => result !== 1).sort();") == [
        False, False, "outcome-unknown"]


@over_redis
def test_a_timeout_counts_from_the_start_of_the_work(uri):
    assert consume(uri, """
      const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150) && "done";
      const results = await Promise.all(many(3, (i) => job(i, block, { timeout: "100ms" })));
      return [...results, await job("hangs", () => new Promise(() => {}), { timeout: "100ms" })];""") == ["done"] * 3 + ["outcome-unknown"]


@over_redis
def test_a_result_is_recorded_while_the_next_job_blocks(uri):
    assert consume(uri, """
      if (process.env.IS_CHILD) return job("k", () => "again");
      await new Promise((resolve) => job("k", () => (process.nextTick(resolve), "done")));
      return JSON.parse(child_process.execFileSync("node", process.execArgv, { env: { ...process.env, IS_CHILD: 1 } }));""") == "done"


@pytest.mark.parametrize("ending, kept", [("", False), ("needReplicas(0); await closing", True)], ids=["exit", "wait"])
def test_close_retries_a_record_but_does_not_hold_up_an_exit(server, ending, kept):
    uri = f"unix:{server.socket}?timeout=500ms"
    consume(uri, """
      while (await job("k", () => needReplicas(1) && "done") !== "done") await sleep(50);
      const closing = idem.close();
      await sleep(50);
      %s;
      return null;""" % ending, REPLICAS % str(server.socket))
    server.cli("CONFIG", "SET", "min-replicas-to-write", "0")
    assert ("done" == json.loads(idem("get", "--store", uri.replace("=500ms", "=30s"), "--scope", "orders", "--json", "k"))["state"]) == kept


def test_a_result_is_withheld_if_the_key_may_have_been_taken_over_during_an_outage(server):
    assert consume(f"unix:{server.socket}?timeout=500ms", """
      for (let key = 0; ; key++) {
        const result = await job(key, () => needReplicas(1) && sleep(150, "done"), { lease: "100ms", inDoubt: "retry" });
        if (result !== "store-unavailable") return result;
      }""", REPLICAS % str(server.socket)) == "in-progress"


def test_the_error_of_a_job_does_not_release_the_key_of_its_request():
    assert consume("memory:", """
      const closed = createIdem({ store: "memory:", ttl: "1d" });
      await closed.close();
      let charges = 0;
      const server = require("express")().post("/:key", idem.guard({ scope: () => "alice" }), (req) =>
        ({ closed, idem })[req.params.key].once({ scope: "mails", key: "k".repeat(256), input: ++charges }, () => {})).listen(0, "127.0.0.1");
      await events.once(server, "listening");
      for (const [i, key] of ["closed", "closed", "idem", "idem"].entries()) {
        const options = { method: "POST", headers: { "Idempotency-Key": key } };
        await events.once(http.request(`http://127.0.0.1:${server.address().port}/${key}?${i}`, options).end(), "response");
      }
      return charges;""") == 2


@over_redis
def test_an_operator_resolves_jobs(uri, tmp_path):
    consume(uri, "return Promise.all(many(4, (i) => job(`order ${i}`, () => Promise.reject(new Error()))));")
    for number, response in enumerate(["200 OK\n\n[7]", "200 OK\ncontent-type: application/octet-stream\n\na", "200 OK\n\nshipped", "402 No\n\n"]):
        (tmp_path / "response").write_text("HTTP/1.1 " + response)
        idem("resolve", "--store", uri, "--scope", "orders", "--done", str(tmp_path / "response"), "--yes", f"order {number}")
    buffer = {"type": "Buffer", "data": [97]}
    assert consume(uri, """
      await job("order 4", () => Buffer.from("a"));
      return Promise.all(many(5, (i) => job(`order ${i}`, () => "again")));""") == [[7], buffer, "response-not-kept", "job-failed", buffer]


@over_redis
def test_a_job_is_labelled_with_its_key_unless_it_has_a_label(uri):
    consume(uri, 'await job("order 1", () => 1); await job("order 3", () => 3, { label: null }); return job("order 2", () => 2, { label: "second" });')
    assert sorted(json.loads(line)["label"] for line in idem("list", "--store", uri, "--json").splitlines()) == ["order 1", "order 3", "second"]


@pytest.mark.sweep
def test_webassembly_keeps_the_key_of_a_job_that_blocks_for_twice_its_lease():
    assert consume("memory:", """
      const options = { lease: "2s", inDoubt: "retry", wait: 0, input: Buffer.alloc(100_000) }; // So much input is sent at once.
      return job("k", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000) && Promise.all([job("k", () => "again", options)]), options);
      """, **WASM) == ["in-progress"]


def test_lmdb_works_after_chdir_and_child_processes_inherit_none_of_its_files(tmp_path):
    result, own, inherited = consume("lmdb:keys?size=8m&timeout=30s", """
      process.chdir("/");
      await job("k", () => "done");
      return [await job("k", () => "again"), ...[process.pid, "self"].map((pid) => String(child_process.spawnSync("ls", ["-l", `/proc/${pid}/fd`]).stdout))];""",
                                     f"process.chdir({str(tmp_path)!r});")
    assert result == "done" and "/keys/data.mdb" in own and "->" in inherited and "/keys" not in inherited


def test_only_the_errors_of_retry_on_release_the_key():
    assert consume("memory:", """
      const rules = [(error) => error.code === "EBUSY", async () => -1, (error) => error.no.such, undefined];
      const deliver = async (retryOn, key) => [await job(key, fail("EBUSY"), { retryOn }), await job(key, () => "done")];
      return [...await Promise.all(rules.map(deliver)), warnings.includes("retry-on-failed")];""", WARNINGS + FAIL) == [
          ["EBUSY", "done"], *[["EBUSY", "outcome-unknown"]] * 3, True]


@pytest.mark.parametrize("clients, for_sweep", [("fetch http axios stripe", False), pytest.param("undici got node-fetch", True, marks=pytest.mark.sweep)])
def test_the_manuals_job_runs_again_only_if_no_request_was_sent(clients, for_sweep):
    run_node("unsent.test.js", for_sweep=for_sweep, CLIENTS=clients, RECIPE=EXAMPLES["job"], PORTS=json.dumps(free_ports(2)))


@pytest.mark.parametrize("store", ["lmdb", "redis", "postgres"])
def test_a_doubt_names_the_job_and_its_first_error(uri, key):
    thrown, message = consume(uri, """
      const order = { scope: "orders", key: process.env.KEY, step: "charge" };
      await idem.once(order, fail("ETIMEDOUT")).catch(() => {});
      return idem.once(order, fail("OTHER")).catch((error) => [error.thrown, error.message]);""", FAIL, KEY=key)
    shown = idem("get", "--store", uri, "--scope", "orders", "--part", key, "--part", "charge")
    assert thrown == "ETIMEDOUT" and f'"{key} charge" threw ETIMEDOUT' in message and "s3cret" not in message + shown
    assert {"cause    threw", "error    ETIMEDOUT", f"label    {key} charge"} <= set(shown.splitlines())


def test_each_step_runs_once_and_a_forgotten_step_is_reported():
    assert consume("memory:", """
      const done = [], charge = () => done.push("charge"), ship = () => done.push("ship");
      for (const work of [charge, ship, charge, ship]) await job("k", work, { step: work.name });
      const before = warnings.includes("step-missing");
      for (const work of [charge, ship]) await job("k", work);
      return [done, before, warnings.includes("step-missing")];""", WARNINGS) == [["charge", "ship", "charge"], False, True]


def test_a_success_counts_and_every_caller_gets_the_same_result():
    assert consume("memory:", """
      let effects = 0;
      for (const _ of [1, 2, 3]) await job("k", (run) => (run.notExecuted(), ++effects));
      const dates = await Promise.all(many(2, () => job("date", () => ({ at: new Date() }))));
      return [effects, warnings.includes("result-after-release"), ...dates.map(({ at }) => typeof at)];""",
                   WARNINGS) == [1, True, "string", "string"]


@pytest.mark.parametrize("store", ["lmdb"])
def test_a_masked_field_reaches_the_caller_unless_a_codec_applies_the_mask(uri, key):
    assert consume(uri, """
      const { Transform, instanceToPlain } = require("class-transformer");
      class Card { number = "4242"; }
      Transform(() => "****")(Card.prototype, "number");
      const codec = { encode: (card) => instanceToPlain(card), decode: (card) => card };
      return [await job(process.env.KEY, () => new Card()), await job(`${process.env.KEY}-2`, () => new Card(), { codec })];""",
                   KEY=key) == [{"number": "4242"}, {"number": "****"}]
