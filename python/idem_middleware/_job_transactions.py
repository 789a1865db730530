"""Commits a job's work together with its record, through the helper idem_transaction."""

from collections.abc import Awaitable, Callable
from typing import Any

from ._results import Value, encode_value
from ._route import Route
from ._rules import describe_record
from ._transaction._database import UsageError, conclude, finish
from ._transaction._guard import AlchemyGuard
from ._wire import Reply, find_field


class Commit:
    """One run of a job. Without a claim, as on memory:, its transaction is an ordinary one."""

    def __init__(self, route: Route, verdict: Reply) -> None:
        self._route = route
        self._claim = verdict.body.decode()
        self._schema = (find_field(verdict.fields, b"schema") or b"").decode()

    def run_in_django(self, work: Callable[[], object]) -> Value:
        from django.db import connection, transaction

        # In an outer transaction, the driver would look for the record before its commit.
        with transaction.atomic(durable=bool(self._claim)):
            value = encode_value(self._route, work())
            if transaction.get_rollback():
                raise UsageError("idem: the job has returned, but its work is rolled back: raise, or put atomic() around the part that may fail")
            if self._claim:
                finish(connection, self._claim, *describe_record(value.is_bytes), value.data, schema=self._schema)
        return value

    def run(self, sessions: Callable[[], Any], work: Callable[[Any], object]) -> Value:
        session = sessions()
        if hasattr(session, "sync_session"):
            raise TypeError("idem: a plain function needs a sessionmaker, and async def an async_sessionmaker")
        guard = AlchemyGuard(session) if self._claim else None
        try:
            return self._conclude(session, guard, work(session))
        finally:
            if guard:
                guard.detach()
            session.close()

    async def run_async(self, sessions: Callable[[], Any], work: Callable[[Any], Awaitable[object]]) -> Value:
        session = sessions()
        if not hasattr(session, "sync_session"):
            raise TypeError("idem: async def needs an async_sessionmaker, and a plain function a sessionmaker")
        async with session:
            guard = AlchemyGuard(session.sync_session) if self._claim else None
            try:
                value: Value = await session.run_sync(self._conclude, guard, await work(session))
                return value
            finally:
                if guard:
                    guard.detach()

    def _conclude(self, session: Any, guard: AlchemyGuard | None, result: object) -> Value:
        value = encode_value(self._route, result)
        if guard:
            status, headers = describe_record(value.is_bytes)
            conclude(session, self._claim, status, headers, value.data, self._schema, unseen=guard.close(succeeded=True), undone=False)
        else:
            session.commit()
        return value
