"""A copy of a request's body, which is made before it is known whether a guard will need it."""

import contextlib
import io
import shutil
import tempfile
import threading
import weakref
from typing import IO, Any, Final

from .._uploads import Body

_BLOCK_BYTES: Final = 256 * 1024
_SPARE_BYTES: Final = 128 * 1024 * 1024
"""The copy leaves this much free, because the application may save the same upload beside it."""


def _has_room() -> bool:
    usage = shutil.disk_usage(tempfile.gettempdir())
    return usage.total == 0 or usage.free >= _SPARE_BYTES + _BLOCK_BYTES  # ramfs reports no size.


class BodyCopy:
    """Keeps a large body in a temporary file, as the frameworks do with their own uploads.

    What the disk has no room for stays in memory. The file is closed when the last reference is
    dropped, because the application and the engine's thread both read it, and either can finish
    last.
    """

    def __init__(self) -> None:
        self.is_read_once = False
        """Set this when no guard needs the copy any more. take() then shrinks the file."""
        self._file: IO[bytes] | None = None
        self._slots: list[int] = []  # the numbers of the body's blocks, in the file's order
        self._freed_count = self._stored_count = 0  # of blocks, from the body's start
        self._rest = bytearray()
        self._lock = threading.Lock()  # protects the file's position and the slots

    def __len__(self) -> int:
        return self._stored_count * _BLOCK_BYTES + len(self._rest)

    def append(self, chunk: bytes) -> None:
        self._rest += chunk
        if len(self._rest) > _BLOCK_BYTES:
            with contextlib.suppress(OSError), self._lock:
                while len(self._rest) > _BLOCK_BYTES and _has_room():
                    self._store_block()

    def _store_block(self) -> None:
        if not self._file:
            self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
            weakref.finalize(self, self._file.close)
        _write(self._file, len(self._slots) * _BLOCK_BYTES, self._rest[:_BLOCK_BYTES])
        self._slots.append(self._stored_count)
        self._stored_count += 1
        del self._rest[:_BLOCK_BYTES]

    def __getitem__(self, span: slice, /) -> bytes:
        start, end, _ = span.indices(len(self))
        stored_size, pieces = self._stored_count * _BLOCK_BYTES, []
        while self._file and start < min(end, stored_size):
            block, offset = divmod(start, _BLOCK_BYTES)
            size = min(end - start, _BLOCK_BYTES - offset)
            with self._lock:
                if block < self._freed_count:
                    raise OSError("idem: this part of a request's body has already been freed")
                slot = self._slots.index(block)
                pieces.append(_read(self._file, slot * _BLOCK_BYTES + offset, size))
            start += size
        rest = self._rest[max(start - stored_size, 0) : max(end - stored_size, 0)]
        return b"".join((*pieces, rest))

    def take(self, start: int, end: int) -> bytes:
        """Returns a slice for the application, which reads from front to back."""
        data = self[start:end]
        if self.is_read_once and self._file:
            with contextlib.suppress(OSError), self._lock:
                while self._freed_count < min(end // _BLOCK_BYTES, self._stored_count):
                    self._free_block(self._file)
        return data

    def _free_block(self, file: IO[bytes]) -> None:
        """Moves the file's last block over the body's first, because only a file's end can go."""
        slot, last = self._slots.index(self._freed_count), len(self._slots) - 1
        if slot < last:
            _write(file, slot * _BLOCK_BYTES, _read(file, last * _BLOCK_BYTES, _BLOCK_BYTES))
        self._slots[slot] = self._slots[last]
        self._slots.pop()
        self._freed_count += 1
        file.truncate(last * _BLOCK_BYTES)


def _read(file: IO[bytes], position: int, size: int) -> bytes:
    file.seek(position)
    data = file.read(size)
    if len(data) < size:
        raise OSError("idem: the temporary file of a request's body is incomplete")
    return data


def _write(file: IO[bytes], position: int, data: bytes | bytearray) -> None:
    file.seek(position)
    if file.write(data) < len(data):
        raise OSError("idem: the temporary file of a request's body is full")


def take_slice(body: Body, start: int, end: int) -> bytes:
    return body.take(start, end) if isinstance(body, BodyCopy) else body[start:end]


def is_large(size: int) -> bool:
    """Tells whether a copy of this size may have a file."""
    return size > _BLOCK_BYTES


def open_body(body: Body, start: int) -> IO[bytes]:
    """Returns a stream of the bytes from start on."""
    if is_large(len(body)):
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
        end = self._position + size if size >= 0 else len(self._copy)
        data = take_slice(self._copy, self._position, end)
        self._position += len(data)
        if self._position >= len(self._copy):
            self._copy = (
                b""  # Let the file close now. A request can live until a garbage collection.
            )
        return data
