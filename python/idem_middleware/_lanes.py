"""Lets a burst of large responses wait outside the engine.

The engine copies a response several times, and its memory never shrinks. The store's timeout also
runs while a write waits behind others.
"""

import collections
import time
from collections.abc import Callable
from typing import Final, NamedTuple

from ._wire import Command, frame

LANE_BYTES: Final = 2 * 1024 * 1024
# Responses up to this size need no lane. The driver's limit on concurrent writes to the store is
# enough for them.
SMALL_BYTES: Final = 8 * 1024
# Larger responses have a lane of their own, so that they delay no others.
MEDIUM_BYTES: Final = 64 * 1024
# A lane admits nothing for this long after the store has failed to write a record. The engine keeps
# such records, so a short outage would otherwise let all responses in.
FAILURE_PAUSE_SECONDS: Final = 1
# If no response in the lane has been recorded for this long, a waiting response is admitted anyway.
# This keeps a long outage from blocking its client.
PATIENCE_SECONDS: Final = 10
PROGRESS_SECONDS: Final = 0.25


class Waiter(NamedTuple):
    which: int
    message: bytes
    since: float


class Lane:
    """Admits responses in the order of their arrival.

    Only add() is for other threads than the engine's.
    """

    def __init__(self, queue: Callable[[bytes], None]) -> None:
        self._queue = queue
        self.waiters: collections.deque[Waiter] = collections.deque()
        self._sizes: dict[int, int] = {}  # the size of each admitted response, by exchange number
        self._recorded_at = self._paused_until = self._progress_due = 0.0

    def add(self, which: int, message: bytes) -> None:
        self.waiters.append(Waiter(which, message, time.monotonic()))
        # This command also causes an engine step, after which advance() is called.
        self._queue(frame(Command.PROGRESS, which))

    def leave(self, which: int, has_failed: bool) -> None:
        """Frees a response's room after the last reply of its exchange."""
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
        """Admits the waiting responses that fit into the lane.

        Reports progress for those that keep waiting. The driver regards their handlers as still
        running, and would otherwise time them out.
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
