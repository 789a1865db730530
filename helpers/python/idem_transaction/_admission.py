"""Limits FastAPI's concurrent requests to the size of the connection pool, minus one.

A login dependency with its own session keeps a connection until the response is sent. If logins held all connections,
each request would wait for a second connection. Handlers that read through the pool would wait too.
"""
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from typing import Any
from weakref import WeakKeyDictionary

from anyio import Semaphore, move_on_after
from anyio.lowlevel import RunVar
from fastapi import Request
from sqlalchemy.pool import QueuePool

_places: "RunVar[WeakKeyDictionary[Any, Semaphore]]" = RunVar("idem_places")  # one semaphore for each pool


class _Place:
    def __init__(self, pool: Any) -> None:
        places = _places.get(None)
        if places is None:
            _places.set(places := WeakKeyDictionary())
        self.semaphore = places.setdefault(pool, Semaphore(max(1, pool.size() + pool._max_overflow - 1)))
        self.timeout = pool.timeout()
        self.is_held = self.has_timed_out = False

    async def take(self) -> None:
        with move_on_after(self.timeout):
            await self.semaphore.acquire()
            self.is_held = True
        self.has_timed_out = not self.is_held
        self.raise_timeout()

    def raise_timeout(self) -> None:
        if self.has_timed_out:
            raise TimeoutError(f"idem: the pool had no connection for {self.timeout} seconds")

    def leave(self) -> None:
        if self.is_held:
            self.is_held = False
            self.semaphore.release()


@asynccontextmanager
async def admitted(session: Any, request: Request, declares_body: bool) -> AsyncIterator[None]:
    """Waits until the pool has room for this request, and holds that slot until the block ends.

    The slot is released while FastAPI reads a declared body, unless a transaction has begun. That read comes before any
    dependency runs. This function cannot read the body first, because request.form() would skip the route's limits for
    forms. Only a QueuePool with a limit has slots.
    """
    pool = session.get_bind().engine.pool
    if not isinstance(pool, QueuePool) or pool._max_overflow < 0:
        yield
        return
    place, stream = _Place(pool), request.stream

    async def stream_without_place() -> AsyncGenerator[bytes, None]:
        vars(request).pop("stream", None)
        if not session.in_transaction():
            place.leave()
        async for chunk in stream():
            yield chunk
        if not place.is_held:
            await place.take()

    await place.take()
    try:
        if declares_body:
            vars(request)["stream"] = stream_without_place
        yield
    finally:
        vars(request).pop("stream", None)
        place.leave()
        place.raise_timeout()  # Raise it again, because FastAPI turns any error from request.stream() into a 400.
