"""A copy of a request's body, which is made before it is known whether a guard will need it."""

import contextlib
import io
import tempfile
import threading
import weakref
from typing import IO, Any, Final

from .._uploads import Body

_MEMORY_BYTES: Final = 256 * 1024


class BodyCopy:
    """Keeps a large body in a temporary file, as the frameworks do with their own uploads.

    What the disk refuses stays in memory. The file is closed when the last reference is dropped,
    because the application and the engine's thread both read it, and either can finish last.
    """

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._file_size = 0
        self._rest = bytearray()
        self._lock = threading.Lock()  # protects the file's position

    def __len__(self) -> int:
        return self._file_size + len(self._rest)

    def append(self, chunk: bytes) -> None:
        self._rest += chunk
        if len(self._rest) > _MEMORY_BYTES:
            with contextlib.suppress(OSError), self._lock:
                self._spill()

    def _spill(self) -> None:
        if not self._file:
            self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
            weakref.finalize(self, self._file.close)
        self._file.seek(self._file_size)
        written = self._file.write(self._rest)
        self._file_size += written
        del self._rest[:written]

    def __getitem__(self, span: slice, /) -> bytes:
        start, end, _ = span.indices(len(self))
        stored = b""
        if self._file and start < self._file_size:
            size = min(end, self._file_size) - start
            with self._lock:
                self._file.seek(start)
                stored = self._file.read(size)
            if len(stored) < size:
                raise OSError("idem: the temporary file of a request's body is incomplete")
        return stored + self._rest[max(start - self._file_size, 0) : max(end - self._file_size, 0)]


def open_body(body: Body, start: int) -> IO[bytes]:
    """Returns a stream of the bytes from start on."""
    if len(body) > _MEMORY_BYTES:
        return io.BufferedReader(_Reader(body, start))
    return io.BytesIO(body[start:])


class _Reader(io.RawIOBase):
    def __init__(self, copy: Body, start: int) -> None:
        self._copy: Body = copy if start < len(copy) else b""
        self._position = start

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        return self.read(len(self._copy))

    def read(self, size: int = -1) -> bytes:
        data = self._copy[self._position : self._position + size if size >= 0 else None]
        self._position += len(data)
        if self._position >= len(self._copy):
            self._copy = (
                b""  # Let the file close now. A request can live until a garbage collection.
            )
        return data
