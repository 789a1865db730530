"""What a user adds to a framework's usual template: a guarded route, a schema, a test, metrics and OpenAPI."""
import json
import re
import subprocess

import pytest
from projects import generate_project, write_files
from recipes import ALICE, JSON, STAND_INS, make_environment, replace, serve

from harness.client import Http1, request
from harness.manual import find_recipe, find_text
from harness.node import EXAMPLES
from harness.outcomes import describe
from harness.postgres import postgres
from harness.prometheus import Prometheus
from harness.wait import wait_until

pytestmark = pytest.mark.release

OWN_CODE = STAND_INS + """
const login = (req, res, next) => { req.user = findUser(req.get("Authorization")); next(); };
const charge = async (req, res) => res.status(201).json(await work());
"""
# The template is CommonJS, and creates its server in another file.
IN_APP = ('const { createIdem } = require("idem-middleware");\n'
          + re.sub(r"import (\w+) from (.*);", r"const \1 = require(\2);", EXAMPLES["metrics"]).replace("await idem", "idem")
          + 'app.post("/charges", login, idem.guard(), charge);\napp.locals.idem = idem;\n')
IN_SERVER = 'process.once("SIGTERM", () => server.close(() => app.locals.idem.close()));\n'
OWN_TEST = """
process.env.IDEM_STORE_URI = "memory:";
const request = require("supertest");
const app = require("./app");

require("node:test")("a retry gets the same charge", async () => {
  const pay = () => request(app).post("/charges").set({ Authorization: "alice", "Idempotency-Key": "order-1" }).send({});
  const first = await pay().expect(201);
  await pay().expect(201, first.body);
});
"""


def test_prometheus_reports_the_key_of_a_killed_express_worker(tmp_path, key):
    assert len(re.findall(".+", IN_APP + IN_SERVER)) <= 15
    home = generate_project(tmp_path, "express", "pg", "prom-client", "supertest")
    write_files(home, {"app.js": (home / "app.js").read_text() + OWN_CODE + IN_APP, "app.test.js": OWN_TEST,
                       "bin/www": replace((home / "bin/www").read_text(), "listen(port)", 'listen(port, "127.0.0.1")') + IN_SERVER})
    # A package that was installed from git has no addon. The harness turns the census off, and "" restores its default.
    variables = {"IDEM_STORE_URI": postgres().uri("s" + key[:8], "owner") + "&timeout=10s", "IDEM_ENGINE": "wasm", "IDEM_CENSUS": ""}
    for command in (find_recipe("sh", "init"), "node --test app.test.js"):
        subprocess.run(command.split(), cwd=home, env=make_environment(0, **variables), check=True, timeout=120)

    (home / "ledger").write_text("")
    (home / "hold").touch()
    with serve(home, ["node", "bin/www"], **variables) as victim, Http1(victim.port, 60) as client:
        client.send("/charges", key, headers=[JSON, ALICE])
        wait_until((home / "ledger").read_text, 60)
        victim.process.kill()
    with serve(home, ["node", "bin/www"], **variables) as successor, Prometheus(successor.port) as prometheus:
        prometheus.wait_for_alert("IdempotencyKeysInDoubt", 240)
        assert [count for _, count in prometheus.query('idempotency_keys{state="in_doubt"}')] == [1]
        assert describe(request(successor, "/charges", key, headers=[JSON, ALICE])).endswith("outcome-unknown")
        prometheus.wait_for('idempotency_requests_total{result="in_doubt"} == 1')
    assert (home / "ledger").read_text() == "ran\n"


def test_one_line_puts_the_key_into_the_openapi_of_nest(tmp_path):
    line = find_text(r"`(@ApiHeader.*?)`")
    home = write_files(generate_project(tmp_path, "nest", "@nestjs/swagger"), {"src/main.ts": """
        import { Controller, Module, Post } from "@nestjs/common";
        import { NestFactory } from "@nestjs/core";
        import { ApiHeader, DocumentBuilder, SwaggerModule } from "@nestjs/swagger";
        import { IdemModule, Idempotent } from "idem-middleware";

        @Controller()
        class Shop {
          @Post("with") @Idempotent() %s pay() {}
          @Post("without") @Idempotent() order() {}
        }
        @Module({ imports: [IdemModule.forRoot({ store: "memory:", scope: () => "alice" })], controllers: [Shop] })
        class App {}

        NestFactory.create(App, { logger: ["error"] }).then((app) =>
          console.log(JSON.stringify(SwaggerModule.createDocument(app, new DocumentBuilder().build()))));""" % line})
    subprocess.run(["npm", "run", "build"], cwd=home, check=True, timeout=600)
    paths = json.loads(subprocess.check_output(["node", "dist/main"], cwd=home, timeout=120))["paths"]
    assert paths["/without"]["post"]["parameters"] == []
    assert paths["/with"]["post"]["parameters"] == [{"name": "Idempotency-Key", "in": "header", "required": True, "schema": {"type": "string"}}]
