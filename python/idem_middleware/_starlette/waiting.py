"""Keeps the duplicates that wait for a first request from delaying other requests."""

import asyncio
import collections
import contextlib
import math
import threading
from collections.abc import Hashable, Iterator
from typing import Final

from anyio import to_thread

from .body import RequestBody
from .pools import find_capacity, is_awaited, list_held_pools

SHORT_WAIT_SECONDS: Final = 0.25
"""Any number of duplicates may wait this long.

So if a route answers within this time, all duplicates get a replay instead of an error.
"""
WAITERS: Final = 4
"""By default, this many duplicates of one key may wait if they hold connections.

Twice as many may wait for all keys together. That leaves about half of SQLAlchemy's default pool
for other requests.
"""
FIRST_WAITERS: Final = 14
"""By default, a key's first duplicate may wait unless this many duplicates wait in total.

That leaves one connection of SQLAlchemy's default pool for the executing requests, which may need a
new one after a commit. Otherwise these requests and their duplicates would wait for each other.
"""
EXTRA_WAIT_SECONDS: Final = 5
"""How long a key's first duplicate may wait when too many duplicates are already waiting.

The time is short, because the duplicate may exhaust a connection pool unnoticed. Idem can watch
only SQLAlchemy's pools.
"""
POOL_CHECK_SECONDS: Final = 0.02
"""How often duplicates check whether another request needs their connections.

They check only while they hold more connections than _find_share() allows.
"""

_waiters: collections.Counter[Hashable] = collections.Counter()
_lock = threading.Lock()  # Protects _waiters, because several threads can each run an event loop.


def _find_limits(
    operation: Hashable,
    waiters: int | None,
    holds_connection: bool,
    holds_thread: bool,
    *,
    is_first: bool,
) -> dict[Hashable, float]:
    """Returns the limits on waiting duplicates: for the key, for all keys, and for threads.

    A key's first duplicate, such as a double click, gets higher limits than further ones.
    """
    limits: dict[Hashable, float] = {operation: math.inf}
    if waiters:
        limits = {operation: waiters, "all keys": 2 * waiters}
    elif holds_connection:
        limits = {operation: WAITERS, "all keys": FIRST_WAITERS if is_first else 2 * WAITERS}
    if holds_thread:  # Leave threads free for the executing requests, which need them to finish.
        threads = to_thread.current_default_thread_limiter()
        limits[threads] = threads.total_tokens / (2 if is_first else 4)
    return limits


def _has_room(limits: dict[Hashable, float]) -> bool:
    return all(_waiters[name] + 1 <= limit for name, limit in limits.items())


def _find_share(pool: Hashable, holds_connection: bool) -> float:
    """Returns how many connections duplicates may keep while other requests wait for the pool."""
    share = find_capacity(pool) - 1
    # The pool is too small for FIRST_WAITERS, so use the lower limit.
    if holds_connection and share < FIRST_WAITERS:
        return min(share, 2 * WAITERS)
    return share


def _list_crowded(pools: list[Hashable], holds_connection: bool) -> list[Hashable]:
    return [pool for pool in pools if _waiters[pool] > _find_share(pool, holds_connection)]


async def wait_until_in_the_way(
    body: RequestBody, waiters: int | None, holds_connection: bool
) -> None:
    """Waits until the client leaves, or another request needs this duplicate's connection."""
    pools = [] if waiters else list_held_pools()
    departure = asyncio.create_task(body.wait_for_disconnect())
    try:
        while not departure.done() and (crowded := _list_crowded(pools, holds_connection)):
            if any(is_awaited(pool) for pool in crowded):
                return
            await asyncio.wait([departure], timeout=POOL_CHECK_SECONDS)
        await departure
    finally:
        departure.cancel()


@contextlib.contextmanager
def admit_waiter(
    operation: Hashable, waiters: int | None, holds_connection: bool, holds_thread: bool
) -> Iterator[float]:
    """Yields the number of further seconds that a duplicate may wait.

    The duplicate counts against the limits until the with block ends.
    """
    duplicate = operation, waiters, holds_connection, holds_thread
    limits = _find_limits(*duplicate, is_first=False)
    pools = list_held_pools()
    with _lock:
        if _has_room(limits):
            seconds = math.inf
        elif not _waiters[operation] and _has_room(_find_limits(*duplicate, is_first=True)):
            seconds = EXTRA_WAIT_SECONDS
        else:
            seconds = 0
        counted = [*limits, *pools] if seconds else []
        _waiters.update(counted)
    try:
        yield seconds
    finally:
        with _lock:
            for name in counted:
                _waiters[name] -= 1
                if not _waiters[name]:
                    del _waiters[name]
