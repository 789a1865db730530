"""Applications in Node behave as without Idem, whenever their dependencies were locked."""
import os
import re
import shutil

import pytest
from comparison import MULTIPART, Extended, Guarded, Job, Page, Post, Sample, Transaction, WebSocket, receive
from dated import DAYS, TODAY, install_node, read_node_version, run

pytestmark = pytest.mark.release

OF_EXPRESS = "pg prom-client ws express compression multer"
PACKAGES = (f"{OF_EXPRESS} fastify @fastify/multipart @fastify/websocket @fastify/swagger hono @hono/node-server "
            "koa @koa/router @koa/bodyparser koa-compress @nestjs/core @nestjs/common @nestjs/platform-express @nestjs/swagger "
            "reflect-metadata rxjs knex kysely drizzle-orm")

COMMON = [Page("/page"), Page("/nowhere", 404), WebSocket("/ws"), Post("/open", 201), Job("/job"),
          Guarded("/a/b/order", 201), Guarded("/stream"), Guarded("/upload", body="file"), Guarded("/missing", 404), Guarded("/crash", 500),
          Extended("/metrics", b"idempotency_")]
FORM = Guarded("/a/b/order", 201, "form")
READ_BEFORE_GUARD = [Guarded("/valid-json"), Guarded("/valid-form", body="form")]
SAMPLES = {"express": [FORM, Page("/shop.mjs"), Guarded("/file")],
           "fastify": [Page("/api-json")],
           "hono": READ_BEFORE_GUARD,
           "koa": [FORM],
           "nest": [FORM, Page("/api-json")]}
# The manual's oldest versions, where neither day has them. Other tests run Express 4.
OLDEST = {"hono": "hono@4.13 @hono/node-server@1",
          "koa": "koa@2 @koa/router@12 @koa/bodyparser@5 koa-compress",
          "nest": "@nestjs/core@10 @nestjs/common@10 @nestjs/platform-express@10 @nestjs/swagger@7 reflect-metadata rxjs"}

PRISMA_SCHEMA = """
generator client {
  provider = "prisma-client-js"
}
datasource db {
  provider = "postgresql"
}
model Seat {
  id Int @id @default(autoincrement())
  @@map("seats")
}"""


def list_bookings(libraries):
    return [each for name in libraries.split() for each in (Transaction(f"/{name}/1"), Transaction(f"/{name}/0", 409, effects=0))]


@pytest.mark.parametrize("name", SAMPLES)
@pytest.mark.parametrize("day", DAYS)
def test_a_sample_works_on_the_tree_of_a_day(tmp_path, day, name):
    project = install_node("node", day, PACKAGES)
    libraries = "pg knex kysely drizzle" if name == "express" else "pg"
    is_too_old = name == "hono" and read_node_version(project, "hono") < (4, 13)
    sample = Sample(tmp_path, ["node", f"{name}.mjs"], project, LIBRARIES=libraries)
    sample.compare([*COMMON, *SAMPLES[name], *list_bookings(libraries)], excused=READ_BEFORE_GUARD if is_too_old else ())


@pytest.mark.parametrize("name", OLDEST)
def test_the_oldest_supported_version_works(tmp_path, name):
    project = install_node(f"oldest-{name}", TODAY, f"pg prom-client ws {OLDEST[name]}")
    Sample(tmp_path, ["node", f"{name}.mjs"], project, LIBRARIES="pg").compare([*COMMON, *SAMPLES[name], *list_bookings("pg")])


@pytest.mark.parametrize("day", DAYS)
def test_prisma_7_works_on_the_tree_of_a_day(tmp_path, day):
    """Prisma 8 has another client, which tests/helpers runs."""
    project = install_node("prisma", day, f"{OF_EXPRESS} prisma@7 @prisma/client@7 @prisma/adapter-pg@7")
    (project / "schema.prisma").write_text(PRISMA_SCHEMA)
    # Prisma would look for updates, and download a program that only migrations need.
    offline = {"CHECKPOINT_DISABLE": "1", "PRISMA_SCHEMA_ENGINE_BINARY": shutil.copy("/bin/true", tmp_path)}
    run("node_modules/.bin/prisma", "generate", cwd=project, env={**os.environ, **offline})
    Sample(tmp_path, ["node", "express.mjs"], project, LIBRARIES="prisma").compare(list_bookings("prisma"), ["postgres"])


class Action(Job):
    """Submits the form of a server action, as a browser without JavaScript does."""

    def send(self, server, key):
        action = re.search(r"\$ACTION_ID_\w+", receive(server.send(self.path)).body.decode())[0]
        parts = [f'--B\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in {action: "", "key": key}.items()]
        return server.send(self.path, [("Content-Type", MULTIPART)], body="".join([*parts, "--B--\r\n"]).encode())


@pytest.mark.parametrize("day, framework", [*((day, "next") for day in DAYS), (TODAY, "next@15.5")])
def test_next_works_on_the_tree_of_a_day(tmp_path, day, framework):
    project = install_node(framework, day, f"pg {framework} react react-dom")
    command = ["node", project / "node_modules/next/dist/bin/next"]
    offline = {"NEXT_TELEMETRY_DISABLED": "1", "NEXT_IGNORE_INCORRECT_LOCKFILE": "1"}
    run(*command, "build", cwd=project / "next", env={**os.environ, **offline})
    visits = [Page("/api/page"), Page("/order"), Post("/api/open", 201), Action("/order", 303),
              Guarded("/api/order", 201), Guarded("/api/upload", body="file"), Guarded("/api/stream"), Guarded("/api/cookie"),
              Guarded("/api/crash", 500), Guarded("/api/redirect", 307), Guarded("/api/missing", 404)]
    Sample(tmp_path, [*command, "start", "--hostname", "127.0.0.1"], project / "next", **offline).compare(visits)
