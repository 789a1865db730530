"""Finds the pools of SQLAlchemy whose connections the current request holds."""

import contextvars
import functools
import math
import sys
import weakref
from typing import Any, TypeAlias

Connections: TypeAlias = set[weakref.ref[Any]]

# The references are weak, because only the garbage collector returns a forgotten connection.
opened_connections: contextvars.ContextVar[Connections] = contextvars.ContextVar("idem.connections")


def watch_connections() -> contextvars.Token[Connections]:
    """Call it when a request begins. The threads and tasks of that request inherit its context."""
    if engine_class := getattr(sys.modules.get("sqlalchemy.engine"), "Engine", None):
        _listen(engine_class)
    return opened_connections.set(set())


@functools.cache
def _listen(engine_class: type) -> None:
    from sqlalchemy import event

    event.listen(engine_class, "engine_connect", _note_connection)


def _note_connection(connection: object, *_: object) -> None:
    opened = opened_connections.get(None)
    if opened is not None:
        opened.add(weakref.ref(connection, opened.discard))


def list_held_pools() -> list[Any]:
    """Lists a pool once for each connection that is still open."""
    connections = (reference() for reference in list(opened_connections.get(())))
    return [each.engine.pool for each in connections if each and not each.closed]


def find_capacity(pool: Any) -> float:
    """SQLAlchemy has no public name for max_overflow. A pool without a limit has none, or -1."""
    overflow = getattr(pool, "_max_overflow", -1)
    return pool.size() + overflow if overflow >= 0 else math.inf
