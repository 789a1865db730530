"""A real PostgreSQL server in a directory of its own, which ends with the tests."""
import atexit
import contextlib
import functools
import glob
import os
import pathlib
import pwd
import re
import shutil
import signal
import subprocess
import tempfile

import psycopg2
from psycopg2 import extensions

from .ports import free_port
from .wait import wait_until

SCHEMA = os.path.join(os.path.dirname(__file__), "..", "..", "..", "src", "stores", "postgres", "schema.sql")
OLDER = pathlib.Path(__file__).with_name("postgres_older.sql")

# Debian has a directory for each version, and none of them in PATH. What is there of psql begins with a search for the
# right one, which takes longer than a statement. IDEM_POSTGRES names another directory.
PROGRAMS = os.path.join(os.environ.get("IDEM_POSTGRES") or max(glob.glob("/usr/lib/postgresql/*/bin"), default=""), "")

AS_TEXT = extensions.new_type(tuple(extensions.string_types), "AS_TEXT", lambda text, _: text)

# Refuses new rows as a full disk does, when those that are there have so many bytes.
FULL = """
CREATE OR REPLACE FUNCTION {schema}.full() RETURNS trigger LANGUAGE plpgsql SET jit = off AS $$
BEGIN
    IF (SELECT coalesce(sum(length(payload) + 300), 0) > {size} FROM {schema}.cells) THEN
        RAISE EXCEPTION 'could not extend file: No space left on device' USING ERRCODE = '53100';
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER is_full BEFORE INSERT ON {schema}.cells FOR EACH ROW EXECUTE FUNCTION {schema}.full();
"""


def place():
    """In memory, if there is room: each commit waits for the disk, and nothing here is to outlive the machine."""
    try:
        room = os.statvfs("/dev/shm")
        return "/dev/shm" if room.f_bavail * room.f_frsize >= 1 << 30 else None
    except OSError:
        return None


def as_user():
    """PostgreSQL takes no orders from root."""
    if os.geteuid() != 0:
        return {}
    user = pwd.getpwnam("nobody")
    return {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}


def become_user():
    """The same, as the beginning of a command."""
    user = as_user()
    return ["setpriv", f"--reuid={user['user']}", f"--regid={user['group']}", "--clear-groups"] if user else []


@functools.cache
def new_data():
    """The data of a server that nobody has used yet; to be copied, which takes less time than to make it."""
    directory = tempfile.mkdtemp(prefix="idem-test-postgres-new-", dir=place())
    atexit.register(shutil.rmtree, directory, True)
    user = as_user()
    if user:
        os.chown(directory, user["user"], user["group"])
    data = directory + "/data"
    subprocess.run([PROGRAMS + "initdb", "-D", data, "-A", "trust", "-U", "owner", "--no-sync", "--encoding", "UTF8",
                    "--locale", "C"], check=True, stdout=subprocess.DEVNULL, cwd="/", **user)
    with open(data + "/pg_hba.conf", "a", encoding="ascii") as rules:
        rules.write("host all all samenet trust\n")
    subprocess.run([PROGRAMS + "postgres", "--single", "-D", data, "postgres"],
                   input="CREATE ROLE gateway LOGIN\nCREATE ROLE service LOGIN\n", text=True, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd="/", **user)
    return data


class Postgres:
    """Answers on a Unix socket and on a TCP port; nobody needs a password."""

    def __init__(self, *settings, host="127.0.0.1", run=(), environment=(), own_identity=False):
        """run: a command that runs the server's command. environment: variables that the server alone has.
        own_identity: it does not share its system identifier with the others."""
        self.template = new_data.__wrapped__ if own_identity else new_data
        self.host = host
        self.run = run
        self.environment = environment
        self.dir = tempfile.mkdtemp(prefix="idem-test-postgres-", dir=place())
        os.chmod(self.dir, 0o755)
        user = as_user()
        if user:
            os.chown(self.dir, user["user"], user["group"])
        self.port = free_port()
        self.settings = [word for setting in settings for word in ("-c", setting)]
        self.process = None
        self.schemas = set()
        atexit.register(self.stop)
        self.make_data()
        self.start()

    def make_data(self):
        subprocess.run(["cp", "-a", self.template(), self.dir + "/data"], check=True)

    def start(self):
        # it ends when we do, also when we are killed, and takes its children with it
        self.process = subprocess.Popen(
            [*self.run, *become_user(), "setpriv", "--pdeathsig", "INT", "env", *self.environment,
             PROGRAMS + "postgres", "-D", self.dir + "/data", "-p", str(self.port), "-c", "listen_addresses=" + self.host, "-c", "unix_socket_directories=" + self.dir,
             "-c", "max_connections=200", "-c", "shared_buffers=16MB", *self.settings],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd="/")
        wait_until(lambda: self.sql("SELECT 1", check=False) == "1", what="PostgreSQL to answer")
        return self

    def psql(self, *words, check=True, **more):
        return subprocess.run([PROGRAMS + "psql", "-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-h", self.dir, "-p", str(self.port),
                               "-U", "owner", *words, "postgres"], capture_output=True, text=True, check=check,
                              timeout=200, **more).stdout.rstrip("\n")

    def sql(self, statement, check=True):
        """Statements; what they answer as text."""
        if not statement.startswith("SELECT ") or re.search(r"[;\\]", statement):
            return self.psql("-f", "-", check=check, input=statement)
        # Tests poll with single queries, which cost much less than the start of psql.
        with (contextlib.suppress(*([] if check else [psycopg2.Error])),
              contextlib.closing(psycopg2.connect(host=self.dir, port=self.port, user="owner", dbname="postgres", connect_timeout=200)) as connection):
            connection.autocommit = True
            cursor = connection.cursor()
            extensions.register_type(AS_TEXT, cursor)
            cursor.execute(statement)
            return "\n".join("|".join(value or "" for value in row) for row in cursor).rstrip("\n")
        return ""

    def need(self, schema, size=None, forgets=False, version=3):
        """Makes a schema if it is not there; size: it is full with so many bytes; forgets: what is in it ends with the
        server."""
        if schema in self.schemas:
            return
        self.make_schema(schema, version, "-v", "service=service")
        if size is not None:
            self.sql(FULL.format(schema=schema, size=size))
        if forgets:
            self.sql(f"ALTER TABLE {schema}.cells SET UNLOGGED")
        self.schemas.add(schema)

    def make_schema(self, schema, version, *words):
        """words: for psql. A schema before version 3 is only good for a refusal or an upgrade."""
        self.psql("-v", "gateway=gateway", "-v", "schema=" + schema, *words, "-f", SCHEMA)
        if version < 3:
            self.downgrade(schema, version, *words)

    def downgrade(self, schema, version, *words):
        self.psql("-1", "-v", "schema=" + schema, "-v", f"version={version}", *words, "-f", OLDER)

    def locking(self, table):
        return self.holding(f"LOCK {table}")

    @contextlib.contextmanager
    def holding(self, statement):
        """Runs a statement without a result, and rolls it back afterwards."""
        with subprocess.Popen([PROGRAMS + "psql", "-Xqt", self.uri("", "owner").partition("&schema")[0]], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as psql:
            print(f"BEGIN; {statement}; SELECT 1;", file=psql.stdin, flush=True)
            psql.stdout.readline()
            try:
                yield
            finally:
                psql.communicate()

    def log(self):
        """Needs logging_collector=on and log_filename=server.log."""
        return pathlib.Path(self.dir, "data/log/server.log").read_text("utf-8")

    def uri(self, schema, who="gateway"):
        return f"postgres://{who}@/postgres?host={self.dir}&port={self.port}&schema={schema}"

    def cells(self, schema):
        """All that is in each cell, as bytes, and the check of it."""
        rows = self.sql(f"""SELECT encode(scope || key || tag || fingerprint || payload, 'hex'),
                expires = written + {schema}.cell_keep_ms(state, lease_ms, retain_ms) * interval '1 millisecond'
                    AND created <= written AND attempt > 0
                    AND (state = 'stored') = (encode(substring(payload FROM 5 FOR 2), 'hex') NOT IN ('', '0000'))  -- its status
            FROM {schema}.cells WHERE expires > now()""")
        return [(bytes.fromhex(row.split("|")[0]), row.endswith("|t")) for row in rows.splitlines()]

    def pass_time(self, schema, interval):
        """Makes all cells older by that interval, and sweeps."""
        def move(*columns):
            return ", ".join(f"{column} = {column} - interval '{interval}'" for column in columns)

        self.sql(f"""UPDATE {schema}.cells SET {move('created', 'written', 'expires', 'look_at')};
            UPDATE {schema}.leases SET {move('written', 'expires')}; SELECT {schema}.sweep(100000)""")

    def kill(self):
        """All at once, as if the machine had failed."""
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()

    def freeze(self):
        """Stops all processes: the postmaster first, or it could start a backend that keeps running."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self._signal_all(signal.SIGSTOP)

    def thaw(self):
        self._signal_all(signal.SIGCONT)

    # For a server with one schema, "idem"

    def refuse_connections(self):
        """Breaks all of the gateways', and takes no new ones."""
        self.sql("""ALTER ROLE gateway CONNECTION LIMIT 0;
            SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'gateway'""")

    def take_connections(self):
        self.sql("ALTER ROLE gateway CONNECTION LIMIT -1")

    def connections(self):
        return int(self.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'"))

    def fill(self):
        """As if its disk were full."""
        self.sql(FULL.format(schema="idem", size=-1))

    def slow_down(self):
        """Each batch of claims takes 20 ms longer."""
        self.sql("""CREATE FUNCTION idem.slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.02); RETURN NULL; END';
            CREATE TRIGGER is_slow BEFORE INSERT ON idem.cells EXECUTE FUNCTION idem.slow()""")

    def make_room(self):
        self.sql("DROP TRIGGER is_full ON idem.cells")

    def want_passwords(self, method="scram-sha-256"):
        """From all but those who come by the Unix socket."""
        rules = f"local all all trust\nhost all all {self.host}/32 {method}\n"
        with open(self.dir + "/data/pg_hba.conf", "w", encoding="ascii") as out:
            out.write(rules)
        self.sql("SELECT pg_reload_conf()")

    def lose_standbys(self):
        """For good: "all" lets nobody in who replicates."""
        self.want_passwords("trust")
        self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")

    def wait_for_standby(self):
        """From now on nothing is committed that a standby does not have."""
        self.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
        self.sql("SELECT pg_reload_conf()")
        wait_until(lambda: self.sql("SELECT string_agg(sync_state, ' ') FROM pg_stat_replication") == "sync",
                   what="the standby to be there")

    def _signal_all(self, number):
        pid = self.process.pid
        with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as children:
            for child in children.read().split():
                try:
                    os.kill(int(child), number)
                except ProcessLookupError:
                    pass
        self.process.send_signal(number)

    def stop(self):
        if self.process is not None:
            if self.process.poll() is None:
                self.thaw()  # one that is stopped does not end
            self.kill()
            self.process = None
        shutil.rmtree(self.dir, ignore_errors=True)


class Standby(Postgres):
    """A physical one, which follows its primary."""

    def __init__(self, primary):
        self.primary = primary
        super().__init__()

    def make_data(self):
        subprocess.run([PROGRAMS + "pg_basebackup", "-h", self.primary.dir, "-p", str(self.primary.port), "-U", "owner",
                        "-D", self.dir + "/data", "-R", "-c", "fast", "--no-sync"], check=True, cwd="/", **as_user())

    def promote(self):
        """No other is asked for what it has."""
        self.sql("ALTER SYSTEM RESET synchronous_standby_names")
        self.sql("SELECT pg_reload_conf()")
        assert self.sql("SELECT pg_promote()") == "t"


class Pooler:
    """A real PgBouncer in transaction mode."""

    def __init__(self, server, user="gateway", size=3):
        self.host, self.port, self.user, self.size = "127.0.0.1", free_port(), user, size
        self.dir = tempfile.mkdtemp(prefix="idem-test-pooler-")
        owner = as_user()
        if owner:
            os.chown(self.dir, owner["user"], owner["group"])
        self.configure(server)
        self.process = None
        atexit.register(shutil.rmtree, self.dir, True)
        atexit.register(self.stop)
        self.start()

    def configure(self, server):
        with open(self.dir + "/settings.ini", "w", encoding="ascii") as out:
            out.write(f"""[databases]
                postgres = host={server.dir} port={server.port} dbname=postgres user={self.user}
                [pgbouncer]
                listen_addr = {self.host}
                listen_port = {self.port}
                unix_socket_dir =
                auth_type = any
                pool_mode = transaction
                default_pool_size = {self.size}
                """.replace("                ", ""))
        os.chmod(self.dir + "/settings.ini", 0o644)

    def switch_to(self, server):
        """Its clients stay connected."""
        self.configure(server)
        self.process.send_signal(signal.SIGHUP)

    def sql(self, statements):
        return subprocess.run([PROGRAMS + "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", self.host, "-p", str(self.port), "-U", self.user,
                               "-f", "-", "postgres"], input=statements, capture_output=True, text=True, check=True, timeout=30).stdout

    def start(self):
        self.process = subprocess.Popen([*become_user(), "setpriv", "--pdeathsig", "KILL", "pgbouncer",
                                         self.dir + "/settings.ini"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                        cwd="/")
        wait_until(self.answers, what="the pooler to answer")

    def answers(self):
        return subprocess.run([PROGRAMS + "psql", "-X", "-h", self.host, "-p", str(self.port), "-U", "gateway", "-c", "SELECT 1",
                               "postgres"], capture_output=True, check=False, timeout=30).returncode == 0

    def stop(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None


@functools.cache
def postgres():
    """The one that all stories share."""
    return Postgres("shared_buffers=128MB")
