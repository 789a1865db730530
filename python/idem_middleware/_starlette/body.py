"""Keeps the body of an ASGI request for its guard.

The guard may come before or after the application has read it.
"""

import asyncio
import collections

from starlette.types import Message, Receive

from .._http.body_copy import BodyCopy
from .._http.tracked import BodyCutOffError, BodyTooLargeError
from .._wire import Fields, find_field


class RequestBody:
    def __init__(self, fields: Fields, receive: Receive) -> None:
        self.unread: collections.deque[Message] = collections.deque()
        """The messages that the guard has read before the application."""
        self._fields, self._receive = fields, receive
        self.copy = BodyCopy()
        self._size = 0
        self._is_whole = False

    @property
    def _announced_size(self) -> int:
        length = find_field(self._fields, b"content-length") or b""
        return int(length) if length.isdigit() else 0

    async def receive(self, limit: int) -> Message:
        """Returns the server's next message, and keeps its chunk unless the body is too large."""
        message = await self._receive()
        if message["type"] == "http.request":
            self._is_whole = not message.get("more_body", False)
            if chunk := message.get("body"):
                self._size += len(chunk)
                if max(self._size, 0 if self._is_whole else self._announced_size) <= limit:
                    self.copy.append(chunk)
                else:
                    self.copy.close()
        return message

    async def read_ahead(self, limit: int) -> None:
        if not self._is_whole and self._announced_size > limit:
            raise BodyTooLargeError
        while not self._is_whole and self._size <= limit:
            self.unread.append(await self.receive(limit))
            if self.unread[-1]["type"] != "http.request":
                raise BodyCutOffError

    async def read(self, limit: int) -> bytes:
        await self.read_ahead(limit)
        body = self.copy.read()
        if self._size > min(limit, len(body)):
            raise BodyTooLargeError
        return body

    async def wait_for_disconnect(self) -> None:
        """Waits until the client disconnects. Call it only after read().

        It never returns if the server sends the body again instead, as simple test servers do.
        """
        message = await self._receive()
        if message["type"] != "http.disconnect":
            await asyncio.Future()
        self.unread.append(message)
