"""The manual's examples for Node run as they are written."""
import pathlib
import shutil
import subprocess

import pytest

from harness.manual import find_recipe
from harness.node import APP, EXAMPLES, WASM, find_modules, run_node
from harness.ports import free_port
from harness.wait import wait_until

pytestmark = pytest.mark.release


def test_the_first_screen_ends_in_a_replay(tmp_path):
    port = str(free_port())
    (tmp_path / "node_modules").symlink_to(find_modules()["NODE_PATH"])
    (tmp_path / "app.mjs").write_text(EXAMPLES["app.mjs"].replace("3000", port) + "const refund = Math.random;" + EXAMPLES["route"])
    with subprocess.Popen(["node", "app.mjs"], cwd=tmp_path, env={**find_modules(), "IDEM_STORE_URI": "memory:"}) as app:
        try:
            for name in ("charges", "refunds"):
                command = find_recipe("sh", "request").replace("3000/charges", f"{port}/{name}").replace("order", name)
                first, retry = (wait_until(lambda: subprocess.run(command, shell=True, capture_output=True, text=True, check=False).stdout, 60).splitlines()
                                for _ in range(2))
                assert ("201" in first[0], retry[-1], "Idempotent-Replayed: true" in retry) == (True, first[-1], True)
        finally:
            app.kill()


@pytest.mark.parametrize("engine", [{}, WASM], ids=["addon", "wasm"])
def test_the_readmes_example_replays(tmp_path, engine):
    (tmp_path / "node_modules").symlink_to(find_modules()["NODE_PATH"])
    (tmp_path / "app.mjs").write_text("""import express from "express";
        let runs = 0;
        const app = express(), charge = (req, res) => res.json(++runs), login = (req, res, next) => { req.user = { id: 7 }; next(); };
        %(readme)s
        server.on("listening", async () => {
          const send = () => fetch(`http://127.0.0.1:${server.address().port}/charges`, { method: "POST", headers: { "Idempotency-Key": "k" } });
          for (const _ of [1, 2]) console.log(await (await send()).text());
          process.exit();
        });""" % {"readme": EXAMPLES["readme"].replace("3000", '0, "127.0.0.1"')})
    environment = {**find_modules(), **engine, "IDEM_STORE_URI": "memory:"}
    assert subprocess.check_output(["node", "app.mjs"], cwd=tmp_path, env=environment, text=True, timeout=60).split() == ["1", "1"]


def test_ask_settles_what_the_data_knows():
    assert run_node("-e", """const idem = require("idem-middleware").createIdem({ store: "memory:", scope: (req) => req.user.id });
        const app = require("express")(), login = (req, res, next) => { req.user = { id: 7 }; next(); };
        const charge = (req, res) => res.status(Number(req.get("X-Status"))).json({ id: "new" });
        const findCharge = async (user, key) => ({ made: { id: "old" }, begun: { pending: true } })[key];
        %(ask)s
        const server = app.listen(0, "127.0.0.1", async () => {
          const send = (key, status) => fetch(`http://127.0.0.1:${server.address().port}/charges`,
                                              { method: "POST", headers: { "Idempotency-Key": key, "X-Status": status } });
          for (const key of ["made", "lost", "begun"]) {
            await (await send(key, 500)).text();
            const { id, code } = await (await send(`"${key}"`, 201)).json();
            console.log(code ?? id);
          }
          process.exit();
        });""" % EXAMPLES).split() == ["old", "new", "outcome-unknown"]


def is_part_of(example, file):
    """It may be indented there."""
    return " ".join(EXAMPLES[example].split()) in " ".join((APP / file).read_text().split())


def test_the_other_examples():
    assert set(EXAMPLES) == {"app.mjs", "route", "fastify", "job", "transaction", "steps", "ordered", "metrics",
                             "hono", "koa", "nest", "next.config.ts", "instrumentation.ts", "idem.ts", "route.ts",
                             "readme", "bullmq-open", "job-transaction", "bullmq", "bullmq-add", "traces", "job-in-route", "first-jobs",
                             "answers", "page.tsx", "actions.ts", "trpc", "codec", "ask", "stripe.ts", "wrong-pin", "loop", "schedule"}
    assert is_part_of("transaction", "shop.js") and is_part_of("answers", "../../../node/test/create.test.js")
    assert is_part_of("wrong-pin", "shop.js") and is_part_of("job-in-route", "transparency/advice.test.js")
    assert run_node("-e", """const idem = require("idem-middleware").createIdem({ store: "memory:", scope() {} });
      idem.start().then(async () => {
        let runs = 0;
        const charge = async () => String(++runs), search = charge, ship = charge, message = { id: 1, body: {} };
        const fastify = require("fastify")().addHook("preHandler", async (request) => void (request.user = { id: 7 }));
        %(fastify)s
        for (const url of ["/charges", "/charges", "/search", "/search"]) {
          console.log((await fastify.inject({ method: "POST", url, headers: { "idempotency-key": "k" } })).body);
        }
        for (const _ of [1, 2]) { %(job)s console.log(parcel); }
        for (const job of Array(2).fill({ scope: "a", key: 1, ttl: "1d" })) { %(steps)s console.log(runs); }
    })""" % EXAMPLES).split() == ["1", "1", "2", "3", "4", "4", "6", "6"]


def test_an_ordered_consumer_sets_aside_only_what_cannot_finish():
    assert run_node("-e", """const { IdemError, createIdem } = require("idem-middleware");
      const idem = createIdem({ store: "memory:", wait: 0 });
      idem.start().then(async () => {
        const sleep = () => timers.promises.setTimeout(1), setAside = ({ id }, { code }) => console.log(`${id}:${code}`);
        const refuse = () => events.once(http.get("http://127.0.0.1:%(port)d"), "response");
        const faults = { 2: [refuse], 3: [() => Promise.reject({ code: "ETIMEDOUT" })], 4: Array(99).fill(refuse) };
        const ship = async ({ id }) => (faults[id]?.length ? faults[id].pop()() : console.log(id));
        const handle = async (message) => { %(job)s };
        %(ordered)s
        for (const id of [1, 2, 3, 4, 5, 1, 2]) await consume({ id });
        await Promise.all([6, 6].map((id) => consume({ id })));
    })""" % {**EXAMPLES, "ordered": EXAMPLES["ordered"].replace(": Message", ""), "port": free_port()}).split() == [
        "1", "2", "3:outcome-unknown", "4:ECONNREFUSED", "5", "6"]


def test_an_ordered_consumer_waits_for_the_store_of_another_copy_of_the_package(tmp_path):
    other = shutil.copytree(pathlib.Path(find_modules()["NODE_PATH"], "idem-middleware"), tmp_path / "idem-middleware")
    assert run_node("-e", """const { IdemError } = require("idem-middleware"), { createIdem } = require(process.env.OTHER);
      const [down, up] = [process.env.DOWN, "memory:"].map((store) => createIdem({ store }));
      const sleep = () => {}, setAside = (_message, { code }) => console.log(code), ship = () => console.log("shipped");
      let tries = 0;
      const handle = async (message, idem = ++tries < 7 ? down : up) => { %(job)s };
      %(ordered)s
      consume({ id: 1 }).then(() => Promise.all([down.close(), up.close()]));
      """ % {**EXAMPLES, "ordered": EXAMPLES["ordered"].replace(": Message", "")}, OTHER=str(other), DOWN=f"unix:{tmp_path}/down") == "shipped\n"


def test_the_metrics_and_traces():
    run_node("monitoring.test.js", IDEM_STORE_URI="memory:", METRICS=EXAMPLES["metrics"], TRACES=EXAMPLES["traces"])
