"""Finds open transactions around a job.

Rolling back such a transaction would undo work that Idem has recorded as done.
"""

import contextlib
import inspect
import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Any


def _is_instance(value: object, module: str, name: str) -> bool:
    """Neither imports the module, nor evaluates a lazy object as isinstance() would."""
    return issubclass(type(value), getattr(sys.modules.get(module), name, ()))


def list_blocks(connection: Any) -> list[object]:
    # Ignore the atomic blocks in which TestCase wraps each test, as atomic(durable=True) does.
    return [block for block in connection.atomic_blocks if not block._from_testcase]


def list_django_connections() -> Iterator[Any]:
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is not None and sys.modules["django.conf"].settings.configured:
        yield from connections.all(initialized_only=True)


def _list_django_blocks() -> Iterator[object]:
    for connection in list_django_connections():
        yield from list_blocks(connection)


def _list_variables(work: Callable[..., Any]) -> Iterator[object]:
    """Yields the values of the outer and global variables that the function names."""
    function = inspect.unwrap(work)
    if not inspect.isfunction(function):
        return
    yield from map(function.__globals__.get, function.__code__.co_names)
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # The variable has no value yet.
            yield cell.cell_contents


def _find_alchemy_transaction(value: Any) -> object:
    if _is_instance(value, "flask_sqlalchemy", "SQLAlchemy"):
        value = value.session
    if _is_instance(value, "sqlalchemy.orm", "scoped_session"):
        with contextlib.suppress(Exception):  # Its scope function can fail outside a request.
            value = value() if value.registry.has() else None
    if _is_instance(value, "sqlalchemy.ext.asyncio", "AsyncSession"):
        value = value.sync_session
    if _is_instance(value, "sqlalchemy.ext.asyncio", "AsyncConnection"):
        value = value.sync_connection
    is_session = _is_instance(value, "sqlalchemy.orm", "Session")
    if is_session or _is_instance(value, "sqlalchemy", "Connection"):
        return value.get_transaction()
    return None


def find_transactions(work: Callable[..., Any], arguments: Iterable[object]) -> set[object]:
    """Returns Django's open transactions, and those of SQLAlchemy that the function can reach."""
    found = set(_list_django_blocks())
    if "sqlalchemy" in sys.modules:
        found.update(map(_find_alchemy_transaction, (*arguments, *_list_variables(work))))
    return found - {None}
