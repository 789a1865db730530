"""A running checkout with all its servers."""
import contextlib
import os
import signal
import socket
import subprocess
import time

from customers import INTERRUPTIONS, Customer
from harness.gateway import children
from harness.idem import IDEM
from harness.ports import free_port
from harness.postgres import Postgres
from harness.served import Served
from harness.wait import wait_until
from mocks import MailServer, Mock, Provider
from programs import EXAMPLES, HERE, prepare

LANGUAGES = ["node", "python", "go"]
FINISHING = [*LANGUAGES, "careful+gateway"]


class Shop:
    """way: a name for programs.prepare(). With "+gateway", a gateway's repeatable route stands before that program."""

    def __init__(self, way, directory, lease="10s"):
        self.way, self.directory, self.customers = way, directory, {}
        self.paths = ["/checkout", "/message"] if way in LANGUAGES else ["/checkout"]
        self.command, environment = prepare(way.removesuffix("+gateway"), directory)
        self.port, self.process, self.gateway = free_port(), None, None
        with contextlib.ExitStack() as stack:
            self.database = Postgres()
            stack.callback(self.database.stop)
            self.database.need("idem")
            self.database.psql("-f", EXAMPLES / "schema.sql", "-f", HERE / "faults.sql")
            self.database.sql("ALTER TABLE orders ADD key text, ADD UNIQUE (user_id, key)")  # for handwritten.mjs
            address = f"127.0.0.1:{self.database.port}/postgres"
            store = f"postgres://gateway@{address}?timeout=10s"
            provider, mail = (stack.enter_context(Mock(handler, self.customers)) for handler in (Provider, MailServer))
            self.environment = {
                **environment, "DATABASE_URL": f"postgres://service@{address}", "IDEM_STORE_URI": store, "LEASE": lease,
                "STRIPE_KEY": "sk_test_mock", "STRIPE_PORT": str(provider.port), "SMTP_PORT": str(mail.port),
                "PORT": str(self.port), "UVICORN_PORT": str(self.port), "MAIL_TIMEOUT": "1d", "no_proxy": "127.0.0.1"}
            stack.callback(self.kill)
            self.start()
            if way.endswith("+gateway"):
                (directory / "idem.conf").write_text(f"lease {lease}\nroute POST /checkout repeatable=on ttl=30d\n")
                self.gateway = stack.enter_context(Served(directory, "--config", directory / "idem.conf", "--store", store,
                                                          upstream=f"http://127.0.0.1:{self.port}", scope="$http_x_user"))
            self.stack = stack.pop_all()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stack.close()
        assert "DATA RACE" not in self.said(), self.said()

    def said(self):
        return (self.directory / "log").read_text("utf-8")

    def is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def start(self, bugs="", **variables):
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.command], cwd=self.directory,
                                            env={**self.environment, "BUGS": bugs, **variables}, stdout=log, stderr=log)
        wait_until(lambda: self.is_listening() or self.process.poll() is not None, 120, "the shop's start")
        assert self.process.poll() is None, self.said()

    def deploy(self, bugs="", **variables):
        self.process.terminate()
        self.process.wait(60)
        self.start(bugs, **variables)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def kill_gateway(self):
        """nginx replaces its workers."""
        for worker in children(self.gateway.master):
            with contextlib.suppress(ProcessLookupError):
                os.kill(worker, signal.SIGKILL)

    def invite(self, situations):
        """Returns a new customer for each situation and path."""
        customers = [Customer((self.gateway or self).port, path, situation) for situation in situations for path in self.paths]
        statements = []
        for each in customers:
            self.customers[each.name] = each
            statements.append(f"INSERT INTO users VALUES ('{each.name}', '{each.name}@shop.example')")
            statements.append(f"INSERT INTO products VALUES ('{each.name}', 1200)")
            if each.place == "order":
                statements.append(f"INSERT INTO faults VALUES ('{each.name}', '{'wait' if each.fault in INTERRUPTIONS else each.fault}')")
        self.database.sql(";".join(statements))
        return customers

    def read_orders(self):
        for each in self.customers.values():
            each.orders = []
        for row in self.database.sql("SELECT user_id, id, cents, payment FROM orders ORDER BY created").splitlines():
            user, order, cents, payment = row.split("|")
            self.customers[user].orders.append((order, int(cents), payment))

    def list_doubts(self):
        return subprocess.check_output([IDEM, "list", "--state", "in_doubt"], env=self.environment, text=True)

    def account_for(self, customers):
        """Returns each checkout's state. One that has begun must be finished, declined, or listed once its lease has ended."""
        def find_states():
            doubts = self.list_doubts()
            self.read_orders()
            return [each.find_state(doubts) for each in customers]

        deadline = time.monotonic() + 90
        while "lost" in (states := find_states()):
            assert time.monotonic() < deadline, [each for each, state in zip(customers, states) if state == "lost"]
            time.sleep(0.2)
        return states
