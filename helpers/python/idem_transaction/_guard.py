"""Keeps a view from committing its work without the response.

COMMIT runs the query of each open cursor WITH HOLD. The guard is such a cursor whose query fails, so PostgreSQL rolls back instead.
It never outlives its transaction, which makes it safe behind PgBouncer.
"""
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from ._database import FAILED, IDLE, UsageError, is_session, refuse_autocommit, transaction_status

EARLY = "idem: the handler must not commit: the helper commits the work together with its response"
DECLARE = f"DECLARE idem_guard CURSOR WITH HOLD FOR SELECT current_setting('{EARLY}')"
CLOSE = "CLOSE idem_guard"
CLOSE_IF_OPEN = """DO $$ DECLARE guard refcursor := 'idem_guard';
    BEGIN IF EXISTS (SELECT FROM pg_cursors WHERE name = 'idem_guard') THEN CLOSE guard; END IF; END $$"""

# DECLARE takes the transaction's snapshot, after which the isolation level is fixed. These statements take none.
PREAMBLE = re.compile(r"(?:\s|--[^\n]*\n|/\*[^*]*\*/)*(?:SET|SHOW|LOCK)\b", re.I)


class Guard:
    """The guard of a connection whose statements the helper sees. It is declared before the first one that takes a snapshot."""

    def __init__(self, execute: Callable[[str], object], driver_connection: Callable[[], Any]) -> None:
        self.execute, self.driver_connection = execute, driver_connection
        self.declared = False

    def before(self, statement: object) -> None:
        if self.declared:
            # Drivers would go on in autocommit mode after a COMMIT or ROLLBACK in SQL.
            if transaction_status(self.driver_connection()) == IDLE:
                raise UsageError("the view has ended the transaction of exactly_once(), and its work is rolled back")
        elif not (isinstance(statement, str) and (statement == DECLARE or PREAMBLE.match(statement))):
            self.execute(DECLARE)
            self.declared = True

    def close(self) -> None:
        if self.declared and transaction_status(self.driver_connection()) != FAILED:
            self.execute(CLOSE)
        self.declared = False


class AlchemyGuard:
    """Guards each transaction that a Session or Connection of SQLAlchemy runs until detach(). It takes no connection itself."""

    def __init__(self, db: Any) -> None:
        self.listeners = ExitStack()
        self.guards: dict[Any, Guard] = {}
        if is_session(db):
            self._listen(db, "before_commit", self._before_commit)
            self._listen(db, "after_begin", self._after_begin)

    def watch(self, connection: Any) -> None:
        if connection in self.guards:
            return
        refuse_autocommit(connection)
        guard = self.guards[connection] = Guard(connection.exec_driver_sql, lambda: connection.connection.driver_connection)
        self._listen(connection, "before_cursor_execute", lambda _connection, _cursor, statement, *_: guard.before(statement))
        self._listen(connection, "rollback", lambda _: setattr(guard, "declared", False))
        self._listen(connection, "commit", self._refuse)

    def close(self) -> None:
        """Allows the commit."""
        for guard in self.guards.values():
            guard.close()
        self.detach()

    def detach(self) -> None:
        self.listeners.close()

    def _listen(self, target: Any, name: str, listener: Callable[..., None]) -> None:
        from sqlalchemy import event
        event.listen(target, name, listener)
        self.listeners.callback(event.remove, target, name, listener)

    def _after_begin(self, session: Any, _transaction: Any, connection: Any) -> None:
        if connection.engine is session.get_bind().engine:  # A session may use other databases, too.
            self.watch(connection)

    def _before_commit(self, session: Any) -> None:
        if not session.in_nested_transaction():
            raise UsageError("exactly_once() commits the session: call flush() instead of commit()")

    def _refuse(self, connection: Any) -> None:
        # SQLAlchemy takes the transaction for ended, and would return it to the pool without a rollback.
        connection.connection.rollback()
        raise UsageError(EARLY)


@contextmanager
def guarded_at_once(connection: Any) -> Iterator[None]:
    """Guards a connection of psycopg2 or psycopg, whose statements the helper cannot see."""
    execute(connection, DECLARE)
    yield
    if EARLY in (connection.info.error_message or ""):  # The view has caught the error of its commit.
        raise UsageError(EARLY)
    if transaction_status(connection) != FAILED:
        execute(connection, CLOSE_IF_OPEN)  # The view may have rolled back.


def came_too_late(error: BaseException) -> bool:
    """Has a view failed to set the isolation level because of guarded_at_once()?"""
    active_transaction = "25001"
    return (active_transaction in (getattr(error, "pgcode", None), getattr(error, "sqlstate", None))
            or "set_session cannot be used inside a transaction" in str(error))


def execute(connection: Any, statement: str) -> None:
    with connection.cursor() as cursor:
        # psycopg would name the statement, which breaks behind PgBouncer.
        cursor.execute(statement, **({"prepare": False} if hasattr(connection, "pgconn") else {}))
