"""Replaces uvicorn's --limit-concurrency behind Idem, as in: app = limited(app, 20)

Its 503 tells Idem that no handler ran, so the retry may run. See docs/gateway/backends.md.
"""
from collections.abc import Awaitable, Callable
from typing import Any

Message = dict[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]


def limited(app: Application, limit: int) -> Application:
    running = 0

    async def admit(scope: Message, receive: Receive, send: Send) -> None:
        nonlocal running
        if scope["type"] != "http":
            return await app(scope, receive, send)
        if running >= limit:
            # An unread body can reset the connection.
            while (await receive()).get("more_body"):
                pass
            await send({"type": "http.response.start", "status": 503,
                        "headers": [(b"idempotency-outcome", b"not-executed"),
                                    (b"retry-after", b"1")]})
            return await send({"type": "http.response.body"})
        running += 1
        try:
            await app(scope, receive, send)
        finally:
            running -= 1

    return admit
