"""The manual's recipes in projects from the frameworks' own generators. Next.js is in test_applications.py."""
import re
import subprocess
import time

import pytest
from projects import generate_project, write_files
from recipes import STAND_INS, check_guests, check_start_without_store, check_stop, replace, serve

from harness.manual import find_text
from harness.node import EXAMPLES

pytestmark = pytest.mark.sweep

OPEN = EXAMPLES["readme"].partition("app.post")[0]


def make_nest(home):
    module, _, start = EXAMPLES["nest"].partition("// In main.ts:")
    main = (home / "src/main.ts").read_text()
    write_files(home, {
        "src/main.ts": re.sub(r"const app = .*?3000\);", replace(start, "3000", 'process.env.PORT!, "127.0.0.1"'), main, flags=re.S),
        "src/app.module.ts": 'import { Body, Controller, Module, Post, UseGuards } from "@nestjs/common";' + STAND_INS + """
            const charge = (_order: object) => work();
            class LoginGuard {
              canActivate(context: any) {
                const req = context.switchToHttp().getRequest();
                req.user = findUser(req.headers.authorization);
                return true;
              }
            }""" + replace(module, "  @Post()", '@Post("orders") @Idempotent({ contract: "double-submit" }) order() { return work(); } @Post()')})
    subprocess.run(["npm", "run", "build"], cwd=home, check=True, timeout=600)
    return ["node", "dist/main"]


def make_fastify(home):
    write_files(home, {"routes/charges.js": OPEN + STAND_INS + """
        export default async function (fastify) {
          const charge = (request, reply) => (reply.code(201), work()), search = charge;
          fastify.addHook("onRequest", async (request) => void (request.user = findUser(request.headers.authorization)));
          %(fastify)s
          fastify.post("/charges/orders", { config: { idempotency: { contract: "double-submit" } } }, charge);
        }""" % EXAMPLES})
    delay = find_text(r"`(--close-grace-delay \d+)`")
    return ["node_modules/.bin/fastify", "start", "--address", "127.0.0.1", *delay.split(), "app.js"]


def make_express(home):
    """The project is CommonJS, and creates its server in another file."""
    routes, _, stop = EXAMPLES["readme"].partition("const server = app.listen(3000);")
    routes = replace(replace(routes, 'import { createIdem } from "idem-middleware"', 'const { createIdem } = require("idem-middleware")'), "await ", "")
    write_files(home, {
        "app.js": (home / "app.js").read_text() + STAND_INS + """
            const login = (req, res, next) => { req.user = findUser(req.get("Authorization")); next(); };
            const charge = async (req, res) => res.status(201).json(await work());""" + routes + """
            app.post("/charges/orders", login, idem.guard({ contract: "double-submit" }), charge);
            app.locals.idem = idem;""",
        "bin/www": replace((home / "bin/www").read_text(), "listen(port)", 'listen(port, "127.0.0.1")') + "const { idem } = app.locals;" + stop})
    return ["node", "bin/www"]


MAKERS = {"nest": make_nest, "fastify": make_fastify, "express": make_express}


@pytest.fixture(scope="module", params=MAKERS)
def project(request, tmp_path_factory):
    """Its directory, and the command that starts it."""
    home = generate_project(tmp_path_factory.mktemp("generated"), request.param)
    return home, MAKERS[request.param](home)


def test_a_project_without_a_store_does_not_start(project):
    check_start_without_store(*project)


def test_guests_can_order_and_are_not_one_caller(project):
    with serve(*project) as service:
        check_guests(service, "/charges/orders")


@pytest.mark.parametrize("client_leaves", [False, True], ids=["client_waits", "client_leaves"])
def test_sigterm_during_a_request_ends_in_a_replay(project, client_leaves):
    check_stop(*project, client_leaves, while_stopping=lambda: time.sleep(1))  # longer than the default grace of "fastify start"
