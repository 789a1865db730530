"""Each framework's recipe needs a store to start, lets guests order, and leaves no doubt when it is stopped.

test_applications.py and test_generated_projects.py do the same for the frameworks that need a build or a generator.
"""
import re
import subprocess

import pytest
from recipes import STAND_INS, check_guests, check_start_without_store, check_stop, replace, serve

from harness.manual import read_manual
from harness.node import EXAMPLES, find_modules
from harness.redis import Redis

pytestmark = pytest.mark.release

COMMAND = ["node", "app.mjs"]
OPEN = EXAMPLES["readme"].partition("app.post")[0]
CHARGE = "async (req, res) => res.status(201).json(await work())"
LOGIN = 'const login = (req, res, next) => { req.user = findUser(req.get("Authorization")); next(); };'
PROGRAMS = {
    "readme": f'import express from "express"; const app = express(), charge = {CHARGE}; {LOGIN}' + EXAMPLES["readme"],
    "first-steps": replace(replace(EXAMPLES["app.mjs"], "return res.sendStatus(401)", "return next()"),
                           "(req, res) => {\n  res.status(201).json({ id: randomUUID() });\n}", CHARGE),
    "fastify": OPEN + """import make from "fastify";
        const fastify = make().addHook("onRequest", async (request) => void (request.user = findUser(request.headers.authorization)));
        const charge = (request, reply) => (reply.code(201), work()), search = charge;
        %(fastify)s await fastify.listen({ port: 3000 });""" % EXAMPLES,
    "hono": OPEN + """import { Hono } from "hono";
        const app = new Hono(), charge = async (c) => c.json(await work(), 201);
        const login = (c, next) => (c.set("user", findUser(c.req.header("Authorization"))), next());""" + EXAMPLES["hono"],
    "koa": OPEN + """import Koa from "koa";
        const app = new Koa(), charge = async (ctx) => Object.assign(ctx, { body: await work(), status: 201 });
        const login = (ctx, next) => ((ctx.state.user = findUser(ctx.get("Authorization"))), next());""" + EXAMPLES["koa"],
}
each_framework = pytest.mark.parametrize("name", PROGRAMS)


def install(home, program):
    (home / "node_modules").symlink_to(find_modules()["NODE_PATH"])
    program = program.replace("listen(3000)", 'listen(3000, "127.0.0.1")').replace("port: 3000", 'port: 3000, hostname: "127.0.0.1", host: "127.0.0.1"')
    (home / "app.mjs").write_text(STAND_INS + program.replace("3000", "Number(process.env.PORT)"))
    return home


def find_in_pages(pattern):
    return [f"{page}: {found[0]}" for page, text in read_manual().items() for found in re.finditer(pattern, text)]


def test_no_page_falls_back_to_another_store():
    assert not find_in_pages(r"IDEM_STORE_URI *(\?\?|\|\||:-).*|store: \"memory:.*")


def test_no_page_has_a_scope_that_throws_for_guests():
    assert not find_in_pages(r"(scope: |`)\([^)]*\) => (?!req\.user && ).*\buser(\"\))?\.id")


def test_each_recipe_that_creates_idem_opens_its_store():
    """Next.js loads idem.ts during its build too, so it has instrumentation.ts."""
    assert [name for name, text in EXAMPLES.items() if "createIdem(" in text and "await idem.start();" not in text] == ["idem.ts"]


@pytest.mark.parametrize("name", ["readme", "first-steps"])
def test_a_service_without_a_store_does_not_start(tmp_path, name):
    check_start_without_store(install(tmp_path, PROGRAMS[name]), COMMAND)


@each_framework
def test_guests_can_order_and_are_not_one_caller(tmp_path, name):
    if "idem.guard()" in PROGRAMS[name]:
        program = replace(PROGRAMS[name], "idem.guard()", 'idem.guard({ contract: "double-submit" })')
    else:
        program = replace(PROGRAMS[name], "{ scope:", '{ contract: "double-submit", scope:')
    with serve(install(tmp_path, program), COMMAND) as service:
        check_guests(service, "/charges")


@each_framework
@pytest.mark.parametrize("client_leaves", [False, True], ids=["client_waits", "client_leaves"])
def test_sigterm_during_a_request_ends_in_a_replay(tmp_path, name, client_leaves):
    check_stop(install(tmp_path, PROGRAMS[name]), COMMAND, client_leaves)


@pytest.mark.sweep
def test_sigterm_during_a_job_of_bullmq_ends_in_a_replay(tmp_path):
    """The first process gets SIGTERM while its job runs. The job has no transaction, so it could be left in doubt."""
    environment = {**find_modules(for_sweep=True), "IDEM_STORE_URI": "lmdb:keys?size=32m&timeout=10s"}
    (tmp_path / "node_modules").symlink_to(environment["NODE_PATH"])
    queue = Redis()
    (tmp_path / "app.mjs").write_text(replace("""%(bullmq-open)s
        const stop = () => new Promise((resolve) => process.once("SIGTERM", () => setTimeout(resolve, 100, "done")).kill(process.pid));
        const handle = (key, work = stop) => idem.once({ scope: "orders", key, ttl: "1d" }, work);
        if (process.argv[2] === "retry") process.exit(console.log(await handle("order-1", () => "again")));
        %(bullmq)s
        await new Queue("orders", { connection }).add("charge", "order-1");""" % EXAMPLES, 'host: "127.0.0.1", port: 6379', f'path: "{queue.socket}"'))
    try:
        printed = [subprocess.check_output([*COMMAND, role], cwd=tmp_path, env=environment, text=True, timeout=120) for role in ("first", "retry")]
    finally:
        queue.stop()
    assert printed == ["", "done\n"]
