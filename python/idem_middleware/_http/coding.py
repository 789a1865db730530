"""Unpacks a body, by the rule in src/host/channel.h."""

import zlib
from typing import Final

DECODED_MAX: Final = 32 * 1024 * 1024  # as IDEM_HTTP_DECODED_MAX
UNPACKED_MAX: Final = 1024 * 1024  # as IDEM_ROUTE_JSON_MAX
_GZIP_OR_ZLIB: Final = 32 + zlib.MAX_WBITS
_GZIP_START: Final = b"\x1f\x8b"
# zlib copies the input that follows a member. Short slices keep many small members cheap.
_SLICE: Final = 4096


def decompress(data: bytes, limit: int) -> bytes | None:
    """Returns None unless data is whole gzip or deflate, with at most limit plain bytes."""
    plain, at = bytearray(), 0
    while True:
        decoder = zlib.decompressobj(_GZIP_OR_ZLIB)
        while not decoder.eof:
            piece = data[at : at + _SLICE]
            try:
                plain += decoder.decompress(piece, limit + 1 - len(plain))
            except zlib.error:
                return None
            if not piece or len(plain) > limit:
                return None
            at += len(piece) - len(decoder.unused_data)
        if at == len(data):
            return bytes(plain)
        if not (data.startswith(_GZIP_START) and data.startswith(_GZIP_START, at)):
            return None
