"""The examples of docs/node.md run as they are written."""
import pathlib
import re
import subprocess

from harness.gateway import ROOT
from harness.node import APP, find_modules, run_node
from harness.ports import free_port
from harness.wait import wait_until

EXAMPLES = dict(re.findall(r"^```\w+ recipe (\S+)\n(.*?)^```", pathlib.Path(ROOT, "docs/node.md").read_text("utf-8"), re.M | re.S))


def test_the_first_screen_ends_in_a_replay(tmp_path):
    port = str(free_port())
    (tmp_path / "node_modules").symlink_to(find_modules()["NODE_PATH"])
    (tmp_path / "app.mjs").write_text(EXAMPLES["app.mjs"].replace("3000", port) + "const refund = Math.random;" + EXAMPLES["route"])
    with subprocess.Popen(["node", "app.mjs"], cwd=tmp_path) as app:
        try:
            for name in ("charges", "refunds"):
                command = EXAMPLES["request"].replace("3000/charges", f"{port}/{name}").replace("order", name)
                first, retry = (wait_until(lambda: subprocess.run(command, shell=True, capture_output=True, text=True, check=False).stdout, 60).splitlines()
                                for _ in range(2))
                assert ("201" in first[0], retry[-1], "Idempotent-Replayed: true" in retry) == (True, first[-1], True)
        finally:
            app.kill()


def test_the_other_examples():
    assert set(EXAMPLES) == {"app.mjs", "request", "route", "fastify", "job", "transaction"}
    assert EXAMPLES["transaction"] in (APP / "shop.js").read_text()
    assert run_node("-e", """require("idem-middleware").Idem.open("memory:", { scope() {} }).then(async (idem) => {
        let runs = 0;
        const charge = async () => String(++runs), search = charge, ship = charge, message = { id: 1, body: {} };
        const fastify = require("fastify")().addHook("preHandler", async (request) => void (request.user = { id: 7 }));
        %(fastify)s
        for (const url of ["/charges", "/charges", "/search", "/search"]) {
          console.log((await fastify.inject({ method: "POST", url, headers: { "idempotency-key": "k" } })).body);
        }
        for (const _ of [1, 2]) { %(job)s console.log(parcel); }
    })""" % EXAMPLES).split() == ["1", "1", "2", "3", "4", "4"]
