"""What the three Python versions of README.md's API share."""

import os
from collections.abc import Callable, Iterator
from typing import Any

STORE, DATABASE, PEER = os.environ["STORE"], os.environ["DATABASE"], os.environ["PEER"]
INSERT = "INSERT INTO orders (total) VALUES (1)"
SLOW_SECONDS = 0.02
executions: list[None] = []  # Threads can append to it without a lock.

Receipt = dict[str, object]
Function = Callable[..., Any]


def make_receipt(kb: int = 0) -> Receipt:
    executions.append(None)
    return {"id": len(executions), "lines": [{"number": number, "sku": f"SKU-{number * 7919 % 1000000}",
                                              "text": "Blue cotton shirt, size M, with a pocket", "net": 19.99 + number} for number in range(10 * kb)]}


def make_events(count: int) -> Iterator[bytes]:
    make_receipt()
    for _ in range(count):
        yield b"data: " + 192 * b"x" + b"\n\n"


def leave_unguarded(*_name: str, **_options: object) -> Callable[[Function], Function]:
    """Stands in for Idem's decorators."""
    return lambda function: function


def make_sessions() -> Any:
    from sqlalchemy import create_engine
    from sqlalchemy.orm import sessionmaker

    return sessionmaker(create_engine(DATABASE.replace("postgresql:", "postgresql+psycopg:")))


def insert(db: Any, kb: int) -> Receipt:
    from sqlalchemy import text

    db.execute(text(INSERT))
    return make_receipt(kb)


def make_job(once: Function) -> Function:
    @once("receipt", key=lambda key: key, ttl="30d")
    def job(key: str, order: object, kb: int) -> Receipt:
        return make_receipt(kb)

    return job


def make_job_with_transaction(once: Function) -> Function:
    sessions = make_sessions()
    if PEER:
        import peers

        return peers.MAKERS[PEER](sessions, insert)

    @once("insert", key=lambda key: key, ttl="30d", transaction=sessions)
    def job(key: str, order: object, kb: int, db: Any) -> Receipt:
        return insert(db, kb)

    def plain(key: str, order: object, kb: int) -> Receipt:
        with sessions.begin() as db:
            return insert(db, kb)

    return job if STORE else plain
