"""Limits the waiting duplicates that hold a thread or a connection."""

import threading
import weakref
from typing import Final

from .._exchange import Exchange
from .._wire import Command

THREADS_MAX: Final = 4
"""The most threads that waiters get by default. Under gevent or ASGI, threads have no limit."""


class Place:
    """The right of one key's duplicate to wait. Another thread can take it away."""

    def __init__(self, key_id: bytes) -> None:
        self._key_id = key_id
        self._exchange: Exchange | None = None
        self._is_lost = False

    def occupy(self, exchange: Exchange) -> None:
        self._exchange = exchange
        if self._is_lost:
            exchange.send(Command.LEAVE)

    def lose(self) -> None:
        self._is_lost = True
        if self._exchange:
            self._exchange.send(Command.LEAVE)

    def leave(self) -> None:
        with _lock:
            if _places.get(self._key_id) is self:
                del _places[self._key_id]


# No server tells how many threads it has. It has at least those that have come to a guard.
_threads: weakref.WeakSet[threading.Thread] = weakref.WeakSet()
_places: weakref.WeakValueDictionary[bytes, Place] = weakref.WeakValueDictionary()
_lock = threading.Lock()


def note_thread() -> None:
    _threads.add(threading.current_thread())


def count_spare_threads() -> int:
    return min(max(len(_threads) // 4, 1), THREADS_MAX)


def take_place(key_id: bytes, places: int) -> Place | None:
    """Returns None if that many duplicates already wait.

    A key's newest duplicate takes the place of the earlier one, whose client has probably left.
    """
    with _lock:
        earlier = _places.get(key_id)
        if not earlier and len(_places) >= places:
            return None
        place = _places[key_id] = Place(key_id)
    if earlier:
        earlier.lose()
    return place
