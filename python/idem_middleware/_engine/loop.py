"""What the engine's thread waits for: its sockets, its timer, and work from other threads."""

import collections
import contextlib
import selectors
import socket
import threading
from collections.abc import Callable
from typing import TypeVar

from .._wire import frame

READ, WRITE = selectors.EVENT_READ, selectors.EVENT_WRITE
Result = TypeVar("Result")


class Loop:
    """The event loop of the engine's thread. Other threads may call only wake()."""

    def __init__(self) -> None:
        self.news: list[bytes] = []
        """Messages for the engine's next step."""
        self.is_inherited = False
        """True in a forked child, which must leave the sockets to its parent."""
        # Avoid epoll. It would keep reporting a socket that libpq has closed, as long as a forked
        # child has the socket open.
        self._selector: selectors.BaseSelector = getattr(
            selectors, "PollSelector", selectors.SelectSelector
        )()
        self._watched: dict[int, int] = {}
        self._results: collections.deque[Callable[[], None]] = collections.deque()
        self._is_waiting = self._is_closed = False
        # Calls of wait() are numbered, so that wake() writes to the socket pair only once per call.
        self._waits = self._rung_wait = 0
        self._bell, self._ringer = socket.socketpair()
        self._bell.setblocking(False)
        self._ringer.setblocking(False)
        self.watch(self._bell.fileno(), READ, lambda _: self._bell.recv(4096))

    def tell(self, kind: int, number: int, rest: bytes = b"") -> None:
        self.news.append(frame(kind, number, rest))

    def watch(self, descriptor: int, events: int, on_ready: Callable[[int], object]) -> None:
        """Calls on_ready for these events. If events is 0, it stops watching the descriptor."""
        before = self._watched.get(descriptor, 0)
        if events == before:
            return
        self._watched[descriptor] = events
        if not events:
            del self._watched[descriptor]
            self._selector.unregister(descriptor)
        elif before:
            self._selector.modify(descriptor, events, on_ready)
        else:
            self._selector.register(descriptor, events, on_ready)

    def offload(
        self, work: Callable[[], Result], then: Callable[[Result | Exception], None]
    ) -> None:
        """Runs the blocking work() on a new thread, and passes its result or exception to then().

        then() runs on the loop's thread. After close(), it may run on any thread.
        """

        def run() -> None:
            result: Result | Exception
            try:
                result = work()
            except Exception as error:
                result = error
            if self.is_inherited:
                # Under gevent, this thread runs on in a forked child. Block it for ever, because
                # the child's Python does not know it, and would report an error if it ended.
                threading.Event().wait()
            self._results.append(lambda: then(result))
            self.wake()
            if self._is_closed:
                self._finish_late_work()

        try:
            threading.Thread(target=run, name="idem-offload", daemon=True).start()
        except RuntimeError as error:  # Python is exiting, or has too many threads.
            then(error)

    def wake(self) -> None:
        """Makes wait() return. If a signal interrupts wake(), the next wake() tries again."""
        wait = self._waits
        if self._is_waiting and wait != self._rung_wait:
            # Ignore the error: the socket's buffer is full, or the loop is closed.
            with contextlib.suppress(OSError):
                self._ringer.send(b".")
                self._rung_wait = wait

    def wait(self, seconds: float, has_work: Callable[[], bool]) -> None:
        """Waits for events, and handles them.

        A thread that makes has_work() true must call wake() afterwards.
        """
        self._waits += 1
        self._is_waiting = True
        ready = self._selector.select(
            0 if self.news or self._results or has_work() else max(0, seconds)
        )
        self._is_waiting = False
        if self.is_inherited:
            return
        for key, events in ready:
            key.data(events)
        while self._results:
            self._results.popleft()()

    def _finish_late_work(self) -> None:
        """After close(), runs the pending callbacks of offload().

        They can then free their results, such as an open connection.
        """
        with contextlib.suppress(IndexError):  # Another thread has taken the last result.
            while self._results:
                self._results.popleft()()

    def close(self) -> None:
        self._is_closed = True
        self._finish_late_work()
        self._selector.close()
        self._bell.close()
        self._ringer.close()
