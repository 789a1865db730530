"""Tells a process whether the processes that it has forked are executing requests or jobs.

The parent of Celery's workers serves the metrics, but runs no job. Without this information, the
parent would consider the service idle and stop querying PostgreSQL. It would then miss the keys
that a crashed child leaves in doubt.
"""

import mmap
import time
import zlib

# Forked processes share this memory. Each store has a slot, which holds the last time that some
# process was executing a request or job with that store.
_times = memoryview(mmap.mmap(-1, 4096)).cast("d")


class Family:
    """The processes that use one store, and descend from the one that has imported Idem."""

    def __init__(self, uri: str) -> None:
        self._slot = zlib.crc32(uri.encode()) % len(_times)
        self._seen = _times[self._slot]

    def note_work(self) -> None:
        _times[self._slot] = self._seen = time.monotonic()

    def has_another_worked(self) -> bool:
        """Tells whether another process has called note_work() since this method's last call."""
        before, self._seen = self._seen, _times[self._slot]
        return self._seen != before
