"""Calls finish() through a DB-API connection, or a Session or Connection of SQLAlchemy."""
import inspect
import json
import logging
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

CLAIM_HEADER = "Idempotency-Claim"
STREAMED = "a streamed response cannot be recorded: return the whole body"
IDLE = 0  # libpq's PQTRANS_IDLE

Headers = Mapping[str, str] | Iterable[tuple[str, str]]
log = logging.getLogger("idem_transaction")


class UsageError(RuntimeError):
    """The work and its response could not be committed together. The message says what to change."""


def finish(db: Any, claim: str | None, status: int, headers: Headers, body: bytes | str, *, schema: str = "idem") -> bool:
    """Records a response in the open transaction of db. Commit next, and answer after that.

    db is a connection of psycopg2 or psycopg, or a Session or Connection of SQLAlchemy. claim is the request's CLAIM_HEADER;
    without one nothing is recorded, and the result is False. Text is recorded as UTF-8. After an exception, roll back.
    """
    if not re.fullmatch(r"\w+", schema, re.ASCII):
        raise ValueError(f"{schema!r} is no schema name: use letters, digits and underscores")
    refuse_autocommit(db)
    recorded = query(db, f'''SELECT "{schema}".finish(
        CAST(:claim AS text), CAST(:status AS integer), CAST(:headers AS jsonb), CAST(:body AS bytea))''', {
        "claim": claim,
        "status": int(status),
        "headers": json.dumps(list(headers.items() if isinstance(headers, Mapping) else headers)),
        "body": body.encode() if isinstance(body, str) else body,
    })
    if not recorded:  # Drivers hide the database's own warning.
        log.warning("idem: the request has no claim, so a retry would repeat its work")
    return bool(recorded)


def conclude(db: Any, claim: str | None, status: int, headers: Headers, body: bytes, schema: str) -> None:
    """Ends the transaction as its response asks."""
    if status >= 500:
        db.rollback()
    else:
        finish(db, claim, status, headers, body, schema=schema)
        db.commit()


def is_session(db: Any) -> bool:
    return hasattr(db, "flush")


def query(db: Any, statement: str, values: dict[str, Any]) -> Any:
    if hasattr(db, "cursor"):
        with db.cursor() as cursor:
            cursor.execute(re.sub(r":(\w+)", r"%(\1)s", statement), values)
            row = cursor.fetchone()
            return next(iter(row.values())) if isinstance(row, Mapping) else row[0]
    from sqlalchemy import text
    if is_session(db):
        db.flush()
    return db.execute(text(statement), values).scalar_one()


def refuse_autocommit(db: Any) -> None:
    if inspect.iscoroutinefunction(getattr(db, "commit", None)):
        raise UsageError("this connection is asynchronous: with SQLAlchemy, use await session.run_sync(finish, ...)")
    if hasattr(db, "in_atomic_block"):  # Django's wrapper
        autocommit = db.get_autocommit()
    elif hasattr(db, "cursor"):
        autocommit = db.autocommit and db.info.transaction_status == IDLE
    else:
        connection = db.connection() if is_session(db) else db
        autocommit = connection.connection.autocommit or not connection.in_transaction()
    if autocommit:
        raise UsageError("the connection is in autocommit mode: turn that off, and do the work in one transaction")


@contextmanager
def commit_refused(db: Any) -> Iterator[None]:
    """Views often end with session.commit(), which would commit the work without its response."""
    if not is_session(db):
        yield
        return
    from sqlalchemy import event

    def refuse(session: Any) -> None:
        if not session.in_nested_transaction():
            raise UsageError("exactly_once() commits the session: call flush() instead of commit()")

    event.listen(db, "before_commit", refuse)
    try:
        yield
    finally:
        event.remove(db, "before_commit", refuse)
