"""Setting up a store, resolving its keys and watching it, with only the npm package."""
import json
import os
import subprocess

import pytest

from harness.idem import idem
from harness.manual import find_recipe
from harness.node import find_modules
from harness.outcomes import describe
from harness.postgres import postgres
from jobs import FAIL, WARNINGS, consume
from packed import INSTALL, TARBALL

pytestmark = pytest.mark.release


def command(uri, *words, code=0, given=""):
    done = subprocess.run(["node", find_modules()["NODE_PATH"] + "/idem-middleware/lib/cli.js", *words], input=given,
                          env={**os.environ, "IDEM_STORE_URI": uri}, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stderr if code else done.stdout


@pytest.mark.parametrize("store", ["lmdb"])
def test_the_manuals_commands_release_a_job(uri, tmp_path):
    (tmp_path / "package.json").write_text("{}")
    subprocess.run([*INSTALL, TARBALL, str(TARBALL).replace("idem-middleware-", "idem-transaction-")], cwd=tmp_path, check=True)
    consume(uri, 'return job("order-1", fail("EPIPE"), { scope: ["jobs", "orders"] });', FAIL)
    commands = find_recipe("sh", "init") + find_recipe("sh", "find") + find_recipe("sh", "resolve")
    script = commands.replace("npx", "npx --offline").rstrip() + " --yes; node -p 'require(`idem-transaction`)'"
    output = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, env={**os.environ, "IDEM_STORE_URI": uri}, text=True)
    assert output.count("EPIPE") == 2 and "exactlyOnce" in output
    assert consume(uri, 'return job("order-1", () => "again", { scope: ["jobs", "orders"] });') == "again"


def test_init_makes_a_schema_in_which_jobs_commit(key):
    schema = "s" + key[:8]
    postgres().need("idem")  # for its roles
    owner, own = (postgres().uri(schema, who) + "&timeout=10s" for who in ("owner", "gateway"))
    assert command(own, "init", "--print") == idem("init", own, "--print")
    assert command(own, "init", "--print", "--single-statement") == idem("init", own, "--print", "--single-statement")
    assert "needs --print" in command(own, "init", "--single-statement", code=2)
    assert "npx idem-middleware init" in command(own, "list", code=3) and "to an administrator" in command(own, "init", code=3)
    assert ["created" in command(owner, "init", "--role", "gateway") for _ in range(2)] == [True, False]
    assert consume(own, """
      const transaction = new (require("pg").Pool)({ connectionString: process.env.STORE }), results = [];
      const swallow = (_run, tx) => tx.query("SELECT 1 / 0").catch(() => "swallowed");
      for (const work of [fail("EBUSY"), swallow, () => new Map(), () => Buffer.from("a"), () => "again"]) results.push(await job("k", work, { transaction }));
      results.push(await job("older", fail("EPIPE")), await job("older", Date, { transaction }));
      results.push(await job("slow", () => new Promise(() => {}), { transaction, timeout: "100ms" }), await job("slow", () => "b", { transaction }));
      return results.map(String);""", FAIL) == ["EBUSY", "25P02", "TypeError", "a", "a", "EPIPE", "outcome-unknown", "in-progress", "b"]


@pytest.mark.parametrize("store", ["memory", "lmdb", "redis", "postgres"])
def test_a_program_lists_and_resolves_keys(uri, key):
    assert consume(uri, """
      const scope = ["jobs", process.env.SCOPE], keys = new Map(), refusal = (...args) => idem.resolve(...args).catch(({ code }) => code);
      await Promise.all(many(300, (i) => job(i, fail("EPIPE"), { scope, label: String(i).padEnd(i) })));
      for await (const key of idem.list({ scope, state: "in_doubt", cause: "threw" })) if (key.error === "EPIPE") keys.set(Number(key.label), key);
      await idem.resolve(keys.get(1), { result: [7] });
      await idem.resolve(keys.get(2), "not-executed");
      const done = await idem.get({ scope, key: 1 });
      return [keys.size, await job(1, Date, { scope }), await job(2, fail("AGAIN"), { scope }), await refusal(keys.get(2), "not-executed"),
              await refusal(done, "not-executed"), done.response.body, await idem.get({ scope, key: "absent" })];""",
                   FAIL, SCOPE=key) == [300, [7], "AGAIN", "changed", "done", "[7]", None]


def test_a_listing_goes_on_after_its_first_page():
    assert consume("memory:", """
      await Promise.all(many(2500, (i) => job(i, Date)));
      const ids = [];
      for await (const { id } of idem.list()) ids.push(id);
      return [ids.length, new Set(ids).size];""") == [2500, 2500]


def test_a_step_is_found_by_its_name():
    assert consume("memory:", """
      for (const step of [undefined, "ship"]) await job("k", () => step ?? "whole", { step });
      const find = async (step) => (await idem.get({ scope: "orders", key: "k", step }))?.response.body;
      return [await find(), await find("ship"), await find("refund")];""") == ['"whole"', '"ship"', None]


@pytest.mark.parametrize("store", ["redis"])
def test_the_command_records_a_response(start, uri, tmp_path):
    service, words = start(uri), ["resolve", "k", "--scope", "alice", "--response", "-"]
    service.post("/a?status=504", "k")
    assert "--yes" in command(uri, *words, given='{"status": 201}', code=2)
    assert "--force" in command(uri, *words, "--yes", given='{"status": 503}', code=1)
    (tmp_path / "large").touch()
    os.truncate(tmp_path / "large", 10**9)
    assert "larger than 512 MB" in command(uri, *words[:-1], str(tmp_path / "large"), code=2)
    assert "No such key" in command(uri, "get", "k", "--scope", "bob", code=1)
    assert "no store" in command(f"lmdb:{tmp_path}/typo", "list", code=3) and not (tmp_path / "typo").exists()
    command(uri, *words, "--yes", given='\ufeff{"status": 201, "headers": {"X-A": "1"}, "body": {"id": 7}}\r\n')
    answer = service.post("/a?status=504", "k")
    assert (describe(answer), answer.get("X-A"), json.loads(answer.body)) == ("201 replayed", "1", {"id": 7})


def test_stats_count_results_and_see_an_outage(tmp_path):
    program = """
      for (const input of [1, 1, 2]) await job("k", Date, { input });
      for (const work of [fail("EPIPE"), Date]) await job("doubt", work, { ask: () => "not-executed" });
      const { requests, executions, asks, requestsInFlight, store } = await idem.stats();
      return [Object.fromEntries(Object.entries(requests).filter(([, count]) => count)), executions.again, asks.not_executed, requestsInFlight,
              store.up, store.failedOperations > 0];"""
    assert consume("memory:", program, FAIL) == [{"executed": 2, "replayed": 1, "mismatch": 1, "in_doubt": 1}, 1, 1, 0, True, False]
    assert consume(f"unix:{tmp_path}/absent?timeout=100ms", program, FAIL) == [{"store_error": 5}, 0, 0, 0, False, True]


@pytest.mark.parametrize("store", ["redis"])
def test_close_gives_up_at_its_timeout(uri):
    assert consume(uri, """
      let running;
      await new Promise((begin) => (running = job("k", () => new Promise(() => begin()))));
      const waiting = job("k", Date);
      await Promise.all([idem.close(), idem.close({ timeout: "100ms" })]);
      return [await running, await waiting, warnings.includes("closed-early")];""", WARNINGS) == ["outcome-unknown", "store-unavailable", True]
    assert json.loads(command(uri, "list", "--json"))["state"] == "in_doubt"
