"""Queues large responses, and passes them to the engine only as fast as the store writes them.

Passing a burst at once would cause two problems. The engine copies each response several times, and
its memory never shrinks. And the store's timeout would run while a write waits behind others.
"""

import collections
import time
from collections.abc import Callable
from typing import Final, NamedTuple

from ._wire import Command, frame

LANE_BYTES: Final = 2 * 1024 * 1024
# Responses up to this size go directly to the C engine, whose own limit on concurrent writes to the
# store is enough for them.
SMALL_BYTES: Final = 8 * 1024
# Responses larger than this have a separate queue, so that they do not delay smaller responses.
MEDIUM_BYTES: Final = 64 * 1024
# After the store has failed to write a record, the queue passes no response to the engine for this
# long. The engine keeps failed records in memory, so all queued responses would otherwise pile up
# there during a short outage.
FAILURE_PAUSE_SECONDS: Final = 1
# If the store has recorded none of a queue's responses for this long, a waiting response goes to
# the engine anyway. Otherwise a long outage would keep that response's client waiting.
PATIENCE_SECONDS: Final = 10
PROGRESS_SECONDS: Final = 0.25


class Waiter(NamedTuple):
    which: int
    message: bytes
    since: float


class Lane:
    """A queue that passes responses to the engine in the order of their arrival.

    Any thread may call add(). Only the engine's thread may call the other methods.
    """

    def __init__(self, queue: Callable[[bytes], None]) -> None:
        self._queue = queue
        self.waiters: collections.deque[Waiter] = collections.deque()
        self._sizes: dict[int, int] = {}  # the size of each admitted response, by exchange number
        self._recorded_at = self._paused_until = self._progress_due = 0.0

    def add(self, which: int, message: bytes) -> None:
        self.waiters.append(Waiter(which, message, time.monotonic()))
        # Restart the handler's timeout. The command also makes the engine run, after which
        # advance() is called.
        self._queue(frame(Command.PROGRESS, which))

    def leave(self, which: int, has_failed: bool) -> None:
        """Stops counting a response against LANE_BYTES, after the engine's final reply about it."""
        self._sizes.pop(which, None)
        if has_failed:
            self._paused_until = time.monotonic() + FAILURE_PAUSE_SECONDS
        else:
            self._recorded_at = time.monotonic()

    def _may_enter(self, waiter: Waiter, now: float) -> bool:
        if now > max(waiter.since, self._recorded_at) + PATIENCE_SECONDS:
            return True
        has_room = not self._sizes or sum(self._sizes.values()) + len(waiter.message) <= LANE_BYTES
        return has_room and now >= self._paused_until

    def advance(self, is_open: Callable[[int], bool]) -> None:
        """Passes waiting responses to the engine, as far as LANE_BYTES allows.

        Reports progress for the responses that keep waiting. The engine regards their handlers as
        still running, and would otherwise time them out.
        """
        now = time.monotonic()
        while self.waiters and self._may_enter(self.waiters[0], now):
            which, message, _ = self.waiters.popleft()
            if is_open(which):
                self._sizes[which] = len(message)
                self._queue(message)
        if self.waiters and now >= self._progress_due:
            self._progress_due = now + PROGRESS_SECONDS
            for waiter in self.waiters.copy():
                self._queue(frame(Command.PROGRESS, waiter.which))
