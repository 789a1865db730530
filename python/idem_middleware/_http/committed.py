"""Notices a response's body that changes after its transaction has committed it."""

import contextlib
import sys
from typing import Final

from .._wire import Fields, find_field
from .answers import DECODED_MAX, decompress

# The libraries that can decode each content coding. If middleware has used a coding, it has already
# imported one of them.
_LIBRARIES: Final = {
    b"br": ("brotli", "brotlicffi"),
    b"zstd": ("compression.zstd", "backports.zstd", "pyzstd", "zstandard"),
}


def _decode(coding: bytes, body: bytes, limit: int) -> bytes | None:
    for name in _LIBRARIES.get(coding, ()):
        if library := sys.modules.get(name):
            with contextlib.suppress(Exception):  # Each library has its own exception class.
                return bytes(library.decompress(body))
    return decompress(body, limit)


class CommittedBody:
    def __init__(self, body: bytes) -> None:
        self._body = body

    def differs_from(self, fields: Fields, body: bytes) -> bool:
        """Tells whether the final response's body differs from the committed one.

        Compression does not count as a difference. Neither does a body that cannot be decoded.
        """
        if body == self._body:
            return False
        coding = (find_field(fields, b"content-encoding") or b"identity").lower()
        if coding == b"identity":
            return True
        return _decode(coding, body, len(self._body) + DECODED_MAX) not in (None, self._body)
