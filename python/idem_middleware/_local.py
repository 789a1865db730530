"""A store's state within one process. It is not pickled with the store.

joblib and Dask send a worker a new copy of a job and its store with each batch. All copies of one
store in a process share one LocalState, so that the worker connects only once.
"""

import os
import threading
import weakref
from collections.abc import Callable

from ._channel import Channel
from ._log_thread import LogThread
from ._monitoring import Counters
from ._recent_work import RecentWork


class LocalState:
    def __init__(self, store_id: bytes) -> None:
        self._store_id = store_id
        self.counters = Counters()
        self.recent_work = RecentWork()
        # One channel for each process id. A forked child does not close its parent's channel,
        # because they share its sockets.
        self.channels: dict[int, Channel] = {}
        # A log thread is kept when a failed channel is replaced.
        self.logs: dict[int, LogThread] = {}
        self._locks: dict[int, threading.RLock] = {}
        # the atexit hook of the Store copy that has opened the channel
        self.exit_hook: Callable[[], None] = lambda: None

    def find_lock(self) -> "threading.RLock":
        """It is reentrant, because a signal's handler may close the store."""
        return self._locks.setdefault(os.getpid(), threading.RLock())

    def find_log(self) -> LogThread:
        """Returns this process's log thread, and starts one if needed. Needs the lock.

        A child can reuse the process id of a dead ancestor, whose entry then has no live thread.
        """
        log = self.logs.get(os.getpid())
        if not log or not log.is_alive():
            log = self.logs[os.getpid()] = LogThread()
        return log

    def __deepcopy__(self, memo: object) -> "LocalState":
        return make_local_state()

    def __reduce__(self) -> tuple[Callable[[bytes], "LocalState"], tuple[bytes]]:
        return find_local_state, (self._store_id,)


_states: weakref.WeakValueDictionary[bytes, LocalState] = weakref.WeakValueDictionary()


def find_local_state(store_id: bytes) -> LocalState:
    """Returns this process's LocalState for the store, and creates it if there is none yet."""
    return _states.setdefault(store_id, LocalState(store_id))


def make_local_state() -> LocalState:
    return find_local_state(os.urandom(16))
