"""Limits the duplicates that wait by default in Django and Flask, where each holds a thread."""

import threading
import weakref
from typing import Final

from .._exchange import Exchange
from .._wire import Command

PLACES_MAX: Final = 4
"""In Django, a waiter also holds a connection, and under gevent or ASGI, threads have no limit."""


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


def take_place(key_id: bytes) -> Place | None:
    """Returns None if too many wait. One always may, and further ones on a quarter of the threads.

    A key's newest duplicate takes the place of the earlier one, whose client has probably left.
    """
    with _lock:
        earlier = _places.get(key_id)
        if not earlier and len(_places) >= min(max(len(_threads) // 4, 1), PLACES_MAX):
            return None
        place = _places[key_id] = Place(key_id)
    if earlier:
        earlier.lose()
    return place
