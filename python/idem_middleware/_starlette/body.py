"""Keeps the body of an ASGI request for its guard.

The guard may come before or after the application has read it.
"""

import asyncio

from starlette.types import Message, Receive

from .._http.body_copy import BodyCopy, is_large, take_slice
from .._http.tracked import BodyCutOffError, BodyTooLargeError
from .._uploads import PIECE_BYTES, Body
from .._wire import Fields, find_field


class RequestBody:
    def __init__(self, fields: Fields, receive: Receive) -> None:
        self._fields, self._receive = fields, receive
        self._copy: BodyCopy | None = BodyCopy()
        self._size = 0
        self._is_whole = False
        self._unread: Body | None = None
        """Is set while the guard has read further than the application."""
        self._position = 0  # how far the application has read
        self._disconnect: Message | None = None

    @property
    def _announced_size(self) -> int:
        length = find_field(self._fields, b"content-length") or b""
        return int(length) if length.isdigit() else 0

    def drop_copy(self) -> None:
        """The application can still read what the guard has read before it."""
        if self._copy is not None:
            self._copy.is_read_once = True
        self._copy = None

    def drop_unread(self) -> None:
        """Lets the copy's file close. Call it when the application has ended with the request."""
        if is_large(self._size):
            self._unread = None

    def rewind(self, body: Body) -> None:
        """Lets the application read the whole body again."""
        self._unread, self._position = body, 0

    def _count(self, message: Message) -> bytes:
        self._is_whole = not message.get("more_body", False)
        chunk: bytes = message.get("body") or b""
        self._size += len(chunk)
        return chunk

    # ---- for the application ----

    def take_unread(self) -> Message | None:
        """Returns the next message from what the guard has read before the application."""
        if self._unread is None:
            message, self._disconnect = self._disconnect, None
            return message
        chunk = take_slice(self._unread, self._position, self._position + PIECE_BYTES)
        self._position += len(chunk)
        if self._position == self._size:
            self._unread = None
        has_more = self._unread is not None or not self._is_whole
        return {"type": "http.request", "body": chunk, "more_body": has_more}

    async def receive(self, limit: int) -> Message:
        """Returns the server's next message, and keeps its chunk unless the body is too large."""
        message = await self._receive()
        if message["type"] == "http.request":
            chunk = self._count(message)
            self._position += len(chunk)
            if max(self._size, 0 if self._is_whole else self._announced_size) > limit:
                self.drop_copy()
            elif self._copy is not None:
                self._copy.append(chunk)
        return message

    # ---- for the guard ----

    async def read(self, limit: int) -> Body:
        copy = self._copy
        if copy is None or (not self._is_whole and self._announced_size > limit):
            raise BodyTooLargeError
        while not self._is_whole and self._size <= limit:
            message = await self._receive()
            if message["type"] != "http.request":
                self._disconnect = message
                raise BodyCutOffError
            copy.append(self._count(message))
            self._unread = copy
        if self._size > limit:
            raise BodyTooLargeError
        return copy

    async def wait_for_disconnect(self) -> None:
        """Waits until the client disconnects. Call it only after read().

        It never returns if the server sends the body again instead, as simple test servers do.
        """
        message = await self._receive()
        if message["type"] != "http.disconnect":
            await asyncio.Future()
        self._disconnect = message
