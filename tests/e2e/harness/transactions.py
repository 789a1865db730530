"""Lets a test act as a service that records its response in a PostgreSQL transaction, while Tally holds the answer back."""
import select

import psycopg2

from .client import Http1
from .postgres import postgres
from .stores import schema
from .wait import wait_until

# Directives that send the claim to the backend. With RETRY, a key in doubt is also executed again.
CLAIM = "proxy_set_header Idempotency-Claim $idempotency_claim;"
RETRY = CLAIM + "idempotency_in_doubt retry;"
# Tally answers a request for this target only when its gate "g" opens.
TARGET = "/a?gate=g"


class Session:
    """A database connection in autocommit mode. IDEM in a statement stands for the gateway's schema."""

    def __init__(self, gateway, user, server=None):
        self.schema, server = schema(gateway.dir), server or postgres()
        self.connection = psycopg2.connect(host=server.dir, port=server.port, user=user, dbname="postgres", client_encoding="UTF8")
        self.connection.autocommit = True

    def __call__(self, statement, *values):
        """Runs the statement. Returns the first value of its result, if it has one."""
        with self.connection.cursor() as cursor:
            cursor.execute(statement.replace("IDEM", self.schema), values)
            return cursor.fetchone()[0] if cursor.description else None

    @property
    def warnings(self):
        return "".join(self.connection.notices)

    def wait_for_notifications(self):
        """Waits up to 30 seconds for the server to send something, and returns the notifications so far."""
        select.select([self.connection], [], [], 30)
        self.connection.poll()
        return self.connection.notifies


class Execution:
    """A request that has reached the backend. `sql` is the service's session, and `owner` that of the schema's owner."""

    def __init__(self, gateway, tally, key, stack, target=TARGET, server=None):
        self.gateway, self.tally = gateway, tally
        self.sql, self.owner = Session(gateway, "service", server), Session(gateway, "owner", server)
        stack.callback(self.sql.connection.close)
        stack.callback(self.owner.connection.close)
        self.owner("CREATE TABLE IDEM.work (); GRANT ALL ON IDEM.work TO service")
        self.client = stack.enter_context(Http1(gateway.port))
        self.client.send(target, key)
        stack.callback(tally.open, "g")
        self.claim, = wait_until(lambda: tally.seen("/a"))[0].header("Idempotency-Claim")

    def begin_work(self, level="read committed"):
        """Begins a transaction at that isolation level, and inserts one row."""
        self.sql(f"BEGIN ISOLATION LEVEL {level}; INSERT INTO IDEM.work DEFAULT VALUES")

    def finish(self, body=b"paid", status=201):
        """Records the response in the open transaction."""
        return self.sql("SELECT IDEM.finish(%s, %s, NULL, %s)", self.claim, status, body)

    def commit(self):
        """Commits, and returns the response that the client gets."""
        self.sql("COMMIT")
        return self.read_answer()

    def read_answer(self):
        """Lets the backend answer, and returns the response that the client gets."""
        self.tally.open("g")
        return self.client.read()

    def count_commits(self):
        """Returns how many rows of begin_work() were committed."""
        return self.owner("SELECT count(*) FROM IDEM.work")

    def wait_for_renewal(self):
        """Waits until the gateway renews the lease."""
        now = self.owner("SELECT now()")
        wait_until(lambda: self.owner("SELECT max(written) > %s FROM IDEM.cells_readable", now), what="a renewal")
