"""A service with its database, behind a gateway. Each service of services/ has these routes, and each route makes one charge:

    /charges   the example of the helper's README; it answers 201 with the id of the charge
    /echo      answers with the request's body, two cookies, ?headers= and ?status=; uses ?schema=; ?do= names a variation or a mistake
    /finish    runs the transaction itself, and records "recorded" by the helper's finish(); ?autocommit= begins none
    /uncast    (Node, Go, PHP) records the request's body without the helper; answers 400 with the SQLSTATE of an error
"""
import pathlib
import re
import socket
import subprocess
import urllib.parse
import uuid

import psycopg2
import pytest

import installers
from harness.client import Http1
from harness.gateway import Gateway, alive
from harness.recipes import EXAMPLES
from harness.ports import free_port
from harness.postgres import Pooler, Postgres
from harness.wait import wait_until

# A service is PROGRAM-VARIANT. These are the installer, the command and the variants of each program.
PROGRAMS = {
    "flask": (installers.python, [installers.PYTHON, "flask_service.py"], "psycopg2 psycopg sqlalchemy"),
    "django": (installers.python, [installers.PYTHON, "django_service.py"], "plain rest"),
    "fastapi": (installers.python, [installers.PYTHON, "fastapi_service.py"], "psycopg2 asyncpg"),
    "node": (installers.node, ["node", "service.js"], "pg"),
    "orm": (installers.node_all, ["node", "service.js"], "sequelize knex"),
    "gated": (installers.node_all, ["node", "service.js"], "drizzle postgresjs kysely typeorm prisma prisma8"),
    "java": (installers.java, [installers.QUICK_JVM, "java", "-cp", installers.CLASSPATH, "Service"], "jdbc"),
    "go": (installers.go, ["./service"], "pq"),
    "php": (installers.php, ["php", "-d", "log_errors=1", "-S", "127.0.0.1:{port}", "service.php"], "native emulated symfony psr7"),
}
# These have the routes of test_middleware.py instead.
MIDDLEWARE = {
    "under_python": (installers.python, [installers.PYTHON, "middleware_service.py"], "flask django fastapi"),
    "under_node": (installers.node, ["node", "middleware.js"], "express"),
    "under_java": (installers.java, [installers.QUICK_JVM, "java", "-cp", installers.CLASSPATH, "Middleware"], "tomcat"),
    "under_go": (installers.go_middleware, ["./service"], "gorilla gin finish"),
    "under_php": (installers.php, ["php", "-d", "log_errors=1", "-S", "127.0.0.1:{port}", "middleware.php"], "plain symfony"),
}
SERVICES, UNDER_MIDDLEWARE = ([f"{program}-{variant}" for program, (*_, variants) in programs.items() for variant in variants.split()]
                              for programs in (PROGRAMS, MIDDLEWARE))
# Node and Java are left to the sweep, because npm and Maven download much.
IN_RELEASE_CHECK = ("flask-psycopg2", "go-pq", "php-native")

OTHER_SCHEMA = "other"

# A service's transaction passes three points at which a test can hold it: "work", "finish" and "commit".
TABLES = """
CREATE TABLE charges (id bigserial, amount bigint, isolation text DEFAULT current_setting('transaction_isolation'));
GRANT ALL ON charges, charges_id_seq TO service;
CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtext(TG_NAME));
    RETURN NEW;
END $$;
CREATE TRIGGER work AFTER INSERT ON charges FOR EACH ROW EXECUTE FUNCTION pass();
CREATE TRIGGER finish AFTER UPDATE ON idem.cells FOR EACH ROW WHEN (session_user = 'service') EXECUTE FUNCTION pass();
CREATE CONSTRAINT TRIGGER commit AFTER INSERT ON charges INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pass();
-- On a busy machine a service may need longer than the default to commit.
ALTER DATABASE postgres SET idem.commit_timeout = '1min';
"""


def case(name, *values):
    return pytest.param(name, *values, marks=[] if name in IN_RELEASE_CHECK else [pytest.mark.sweep])


def services(*only, but=()):
    """Tells a story of each service, or of those whose names begin like that."""
    return pytest.mark.parametrize("name", [case(name) for name in SERVICES if name.startswith(only or "") and not name.startswith(but)])


def cors_recipe():
    """The lines of origins.conf for http{} and for server{}, with the remedy for session cookies."""
    origins, server = re.search(r"(.*?)server {\s*listen \d+;(.*?)location", EXAMPLES["origins.conf"], re.S).groups()
    return origins, server + "idempotency_hide_header Set-Cookie;"


def connect(server, user):
    return psycopg2.connect(host=server.host, port=server.port, user=user, dbname="postgres")


class Database(Postgres):
    def __init__(self):
        super().__init__()
        self.need("idem")
        self.need(OTHER_SCHEMA)
        self.sql(TABLES)
        self.connection = connect(self, "owner")
        self.connection.autocommit = True

    def column(self, statement, *values):
        with self.connection.cursor() as cursor:
            cursor.execute(statement, values)
            return [row[0] for row in cursor] if cursor.description else []

    def charges(self):
        return self.column("SELECT id FROM charges")

    def wait_for_service(self):
        wait_until(lambda: not self.column("SELECT 1 FROM pg_stat_activity WHERE usename = 'service' AND state <> 'idle'"),
                   what="the end of the service's transactions")


class ServicePooler(Pooler):
    """Logs in as the service, and admits JDBC and lib/pq as docs/gateway/helpers.md says."""

    def start(self):
        settings = pathlib.Path(self.dir, "settings.ini")
        settings.write_text(settings.read_text().replace("user=gateway", "user=service")
                            + "ignore_startup_parameters = extra_float_digits\n")
        super().start()


class Shop:
    def __init__(self, name, installed, database, directory):
        program, self.variant = name.split("-")
        installer, self.command, _ = {**PROGRAMS, **MIDDLEWARE}[program]
        self.name, self.home, self.database = name, installed(installer), database
        self.port, self.process, self.server = free_port(), None, None
        self.output = directory / "service.log"
        self.output.touch()
        guard = f"""idempotency_required off; idempotency_in_doubt retry; idempotency_wait 60s;
            proxy_set_header Idempotency-Claim $idempotency_claim; proxy_pass http://127.0.0.1:{self.port};"""
        origins, cors = cors_recipe() if program in MIDDLEWARE else ("", "")
        self.gateway = Gateway(
            directory, f"""{cors} location / {{ idempotency keys; {guard} }}
                location /echo {{ idempotency other; {guard} }}""", workers=1,
            http=f"""{origins} idempotency_store keys {database.uri("idem")} timeout=10s;
                     idempotency_store other {database.uri(OTHER_SCHEMA)} timeout=10s;""").start()

    def begin_story(self):
        self.key = str(uuid.uuid4())
        self.database.column("DELETE FROM charges")
        self.output.write_text("")
        self.use(self.database)

    def use(self, server):
        """Makes sure that the service runs, and connects to this database or pooler."""
        if server is self.server:
            return
        self.kill()
        with self.output.open("ab") as output:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "env", f"PORT={self.port}", f"VARIANT={self.variant}", f"PGHOST={server.host}",
                 f"PGPORT={server.port}", "PGUSER=service", "PGDATABASE=postgres",
                 *(word.format(port=self.port) for word in self.command)], cwd=self.home, stdout=output, stderr=output)
        wait_until(self.listens, 120, "the service")
        self.server = server

    def listens(self):
        assert self.process.poll() is None, self.log()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def kill(self):
        self.server = None
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self):
        return self.output.read_text(errors="replace")

    def wait_for_log(self, text):
        wait_until(lambda: text in self.log(), what=f'"{text}" in the log of the service')

    def send(self, path="/charges", body=b'{"amount":10}', **arguments):
        query = urllib.parse.urlencode({"amount": 10, "status": 201, "do": "bytes", "schema": OTHER_SCHEMA, **arguments})
        client = Http1(self.gateway.port, timeout=60)
        client.send(f"{path}?{query}", self.key, body,
                    headers=[("Content-Type", "application/json" if path == "/charges" else "application/octet-stream")])
        return client

    def post(self, *where, **arguments):
        with self.send(*where, **arguments) as client:
            return client.read()

    def post_held(self, point, meanwhile, *where, **arguments):
        """Holds the request's transaction at that point, calls meanwhile() with its process in PostgreSQL, and lets it go on."""
        self.database.column("SELECT pg_advisory_lock(hashtext(%s))", point)
        with self.send(*where, **arguments) as client:
            try:
                meanwhile(*wait_until(lambda: self.database.column(
                    "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"), 60, f"the {point}"))
            finally:
                self.release()
            return client.read()

    def release(self):
        self.database.column("SELECT pg_advisory_unlock_all()")

    def cancel(self, pid):
        """Makes the statement fail that is held."""
        self.database.column("SELECT pg_cancel_backend(%s)", pid)

    def disconnect(self, pid):
        self.database.column("SELECT pg_terminate_backend(%s)", pid)
        wait_until(lambda: not alive(pid), what="the end of the connection")
