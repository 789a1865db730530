"""The engine's connections to PostgreSQL, through psycopg.

Each sends one query at a time, and never repeats one.
"""

import os
import socket
from typing import Any

import psycopg
from psycopg import pq
from psycopg.pq.abc import PGconn, PGresult

from .._wire import NONE, Reader, number, sized
from .loop import READ, WRITE, Loop
from .messages import In, Out
from .tls import describe_fault, find_authorities

ERROR, COMMAND, ROWS = map(number, range(3))
REPORT = (
    pq.DiagnosticField.SEVERITY_NONLOCALIZED,
    pq.DiagnosticField.SQLSTATE,
    pq.DiagnosticField.MESSAGE_PRIMARY,
)
TRANSACTIONS: dict[int, int] = {
    pq.TransactionStatus.IDLE: ord("I"),
    pq.TransactionStatus.INTRANS: ord("T"),
}
CANCEL_SECONDS = 5

Connected = psycopg.Connection[Any]


def describe_driver() -> bytes:
    """Describes the PostgreSQL client library for the engine, as wasm/engine.h specifies.

    The three texts are the default host, the supported options, and the reason for refusing other
    options. The default host is left empty, because libpq knows it.
    """
    names = b" ".join(option.keyword for option in pq.Conninfo.get_defaults())
    return sized(b"") + sized(names) + sized(b"needs a newer libpq")


def encode_report(result: PGresult) -> bytes:
    return b"".join(
        [
            *(sized(result.error_field(field) or b"") for field in REPORT),
            sized(result.error_message),
        ]
    )


def encode_result(result: PGresult) -> bytes:
    status = result.status
    if status == pq.ExecStatus.COMMAND_OK:
        return COMMAND
    if status != pq.ExecStatus.TUPLES_OK:
        return ERROR + encode_report(result)
    columns, rows = range(result.nfields), range(result.ntuples)
    names = [sized(result.fname(column)) for column in columns]
    cells = [sized(result.get_value(row, column)) for row in rows for column in columns]
    return b"".join([ROWS, number(len(columns)), number(len(rows)), *names, *cells])


def add_authorities(options: dict[str, str]) -> None:
    """Makes verify-full trust the same authorities as Python, unless the user has chosen some."""
    home = (
        os.path.join(os.environ.get("APPDATA", ""), "postgresql")
        if os.name == "nt"
        else os.path.expanduser("~/.postgresql")
    )
    has_own = (
        "sslrootcert" in options
        or "service" in options
        or os.path.exists(os.path.join(home, "root.crt"))
    )
    if options.get("sslrootcert") == "system":
        options.setdefault("sslmode", "verify-full")
    elif has_own:
        return
    path = find_authorities()
    if path and options.get("sslmode") == "verify-full":
        options["sslrootcert"] = path


def log_in(options: dict[str, str], reach_ms: int) -> Connected:
    """Connects and logs in to PostgreSQL, blocking until that has ended.

    It uses psycopg.connect(), which releases the GIL. psycopg's low-level connect() would hold it.
    """
    # Test the TCP connection first. psycopg can neither time out that step alone, nor report its
    # errno.
    if reach_ms:
        socket.create_connection(
            (options["hostaddr"], int(options.get("port", 5432))), reach_ms / 1000
        ).close()
    add_authorities(options)
    return psycopg.connect(psycopg.conninfo.make_conninfo(**options), autocommit=True)


def explain_login(error: Exception) -> bytes:
    """Encodes a login error. Omits the server's address, which the engine's message already has."""
    if not isinstance(error, psycopg.Error):
        return describe_fault(error)
    # Prefer libpq's own message, because psycopg 3.1 cuts off its start.
    words = (error.pgconn and error.pgconn.error_message.decode(errors="replace").strip()) or str(
        error
    )
    if words.startswith("connection to server"):
        words = words.partition(" failed: ")[2] or words
    # Use the text of the engine's own timeout error, because psycopg's timeout can fire just before
    # the engine's.
    if isinstance(error, psycopg.errors.ConnectionTimeout):
        words = "timeout expired: if the server is slow to wake, raise connect_timeout"
    return sized(b"") + sized(words.encode(errors="replace"))


class Connection:
    def __init__(self, loop: Loop, which: int, message: Reader) -> None:
        reach_ms = message.read_number()
        options = {
            name.decode(): value.decode(errors="replace") for name, value in message.read_fields()
        }
        self._loop, self._number, self._user = loop, which, options.get("user", "")
        self._owner: Connected | None = None
        self._descriptor = -1
        # The results of the running query. It is None once the server is ready for the next query.
        self._results: list[bytes] | None = None
        self._is_closed = False
        loop.offload(lambda: log_in(options, reach_ms), self._finish_login)

    def _finish_login(self, result: Connected | Exception) -> None:
        if isinstance(result, Exception):
            used_password = getattr(getattr(result, "pgconn", None), "used_password", False)
            self._loop.tell(
                In.NO_LOGIN,
                self._number,
                sized(self._user.encode()) + number(used_password) + explain_login(result),
            )
        elif self._is_closed:
            result.close()
        else:
            self._owner, wire = result, result.pgconn
            self._descriptor = wire.socket
            wire.notice_handler = lambda notice: self._loop.tell(
                In.NOTICE, self._number, encode_report(notice)
            )
            self._watch(READ)
            self._loop.tell(
                In.LOGIN,
                self._number,
                sized(wire.user) + number(wire.used_password) + number(wire.backend_pid & NONE),
            )

    def _watch(self, events: int) -> None:
        self._loop.watch(self._descriptor, events, self._on_ready)

    def _lose(self, error: Exception) -> None:
        self._loop.tell(In.LOST, self._number, str(error).encode(errors="replace"))
        self.close()

    def send(self, kind: int, rest: bytes) -> None:
        if not self._owner:
            return  # The connection is lost, and the engine is about to get that news.
        wire = self._owner.pgconn
        try:
            if kind == Out.SCRIPT:
                wire.send_query(rest)
            else:
                self._send_statement(wire, Reader(rest))
            self._results = []
            self._watch(READ | WRITE if wire.flush() else READ)
        except psycopg.Error as error:
            self._lose(error)

    @staticmethod
    def _send_statement(wire: PGconn, message: Reader) -> None:
        text, result_format = message.read_bytes(), message.read_number()
        types, formats, values = [], [], []
        while message.has_more:
            types.append(message.read_number())
            formats.append(message.read_number())
            values.append(message.read_optional())
        wire.send_query_params(text, values, types, formats, result_format)

    def _on_ready(self, events: int) -> None:
        assert self._owner
        wire = self._owner.pgconn
        try:
            if events & WRITE and not wire.flush():
                self._watch(READ)
            wire.consume_input()
            self._take_results(wire)
            while notification := wire.notifies():
                self._loop.tell(In.NOTIFICATION, self._number, notification.extra)
        except psycopg.Error as error:
            self._lose(error)

    def _take_results(self, wire: PGconn) -> None:
        while self._results is not None and not wire.is_busy():
            if (result := wire.get_result()) is not None:
                self._results.append(encode_result(result))
            elif wire.status != pq.ConnStatus.OK:
                raise psycopg.OperationalError(wire.error_message.decode(errors="replace"))
            else:
                transaction = TRANSACTIONS.get(wire.transaction_status, ord("E"))
                self._loop.tell(
                    In.ANSWER, self._number, b"".join([number(transaction), *self._results])
                )
                self._results = None

    def cancel(self) -> None:
        """Cancels the running statement, but only with libpq 17 or later.

        With an older libpq, cancelling would hold the GIL until the server answers. So the
        statement is left to end when its connection closes.
        """
        capabilities = getattr(psycopg, "capabilities", None)
        if self._owner and capabilities and capabilities.has_cancel_safe():
            owner, self._owner = self._owner, None
            self._watch(0)
            self._loop.offload(
                lambda: owner.cancel_safe(timeout=CANCEL_SECONDS), lambda _: owner.close()
            )

    def close(self) -> None:
        self._is_closed = True
        if self._owner:
            self._watch(0)
            self._owner.close()
            self._owner = None


class Connections:
    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._connections: dict[int, Connection] = {}

    def obey(self, kind: int, which: int, rest: bytes) -> None:
        if kind == Out.LOGIN:
            self._connections[which] = Connection(self._loop, which, Reader(rest))
        elif kind == Out.CANCEL:
            self._connections[which].cancel()
        elif kind == Out.LOGOUT:
            self._connections.pop(which).close()
        else:
            self._connections[which].send(kind, rest)

    def close(self) -> None:
        for each in self._connections.values():
            each.close()
