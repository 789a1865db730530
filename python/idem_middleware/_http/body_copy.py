"""A copy of a request's body, which is made before it is known whether a guard will need it."""

import contextlib
import tempfile
from typing import IO, Final

_MEMORY_BYTES: Final = 256 * 1024


class BodyCopy:
    """Keeps a large body in a temporary file, as the frameworks do with their own uploads.

    What the disk refuses stays in memory.
    """

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._rest = bytearray()

    def append(self, chunk: bytes) -> None:
        self._rest += chunk
        if len(self._rest) > _MEMORY_BYTES:
            with contextlib.suppress(OSError):
                self._file = self._file or tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
                written = self._file.write(self._rest)
                del self._rest[:written]

    def read(self) -> bytes:
        if not self._file:
            return bytes(self._rest)
        self._file.seek(0)
        return self._file.read() + self._rest

    def close(self) -> None:
        if self._file:
            self._file.close()
        self._file = None
        self._rest.clear()
