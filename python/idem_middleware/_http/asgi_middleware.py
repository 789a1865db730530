"""The outermost and the innermost middleware that install() adds to Starlette and FastAPI."""

import sys
import traceback
from collections.abc import Iterator
from typing import Any

from starlette.concurrency import run_in_threadpool
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._store import Store
from .asgi import TRACKED, AnsweredError, TrackedAsgiRequest
from .asgi_response import make_response

_SHUTDOWN_SECONDS = 5


def _follows_success(error: BaseException | None) -> bool:
    """Tells whether a dependency of FastAPI has raised it after its yield.

    An answer to an earlier exception does not count.
    """
    functions = {
        frame.f_code.co_name
        for each in _list_chain(error)
        for frame, _ in traceback.walk_tb(each.__traceback__)
    }
    # If FastAPI renames these two, more errors count as late, and so fewer keys are released.
    return "__aexit__" in functions and not functions & {
        "solve_dependencies",
        "run_endpoint_function",
    }


def _list_chain(error: BaseException | None) -> Iterator[BaseException]:
    while error:
        yield error
        error = error.__context__


def _hides_answer(error: BaseException | None) -> bool:
    """Tells whether a dependency has raised it in place of Idem's answer."""
    return any(isinstance(each, AnsweredError) and each is not error for each in _list_chain(error))


def _is_about_placeholder(error: BaseException | None, status: int) -> bool:
    """Tells whether a decorator has expected the function's data instead of a response.

    Other errors may deny a replay.
    """
    invalid_response = getattr(
        sys.modules.get("fastapi.exceptions"), "ResponseValidationError", ValueError
    )
    kinds = AttributeError, LookupError, TypeError, ValueError, invalid_response
    return (status in (400, 422) or status >= 500) and any(
        isinstance(each, kinds) for each in _list_chain(error)
    )


class OutcomeWatch:
    """Notes the route's own success or exception before other middleware changes the status.

    It is the innermost middleware.
    """

    def __init__(self, app: ASGIApp) -> None:
        self.app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        has_started = is_in_body = is_answer_hidden = False

        async def watch(message: Message) -> None:
            nonlocal has_started, is_in_body, is_answer_hidden
            is_in_body = "status" in message or message.get("more_body", False)
            if "status" in message:
                has_started = True
                # Starlette sends the response for an exception while it still handles that.
                error = sys.exc_info()[1]
                if tracked.answer:
                    is_answer_hidden = bool(error) and (
                        _hides_answer(error) or _is_about_placeholder(error, message["status"])
                    )
                elif tracked.run and message["status"] < 400:
                    tracked.run.has_succeeded = True
                elif tracked.run:
                    tracked.run.error = tracked.run.error or error
                    tracked.run.has_succeeded |= _follows_success(tracked.run.error)
            if not is_answer_hidden:
                await send(message)

        tracked: Any = scope.get(TRACKED)
        try:
            await self.app(scope, receive, watch if tracked else send)
        except Exception as error:
            if is_in_body:
                tracked.responder.has_failed_in_body = True
            is_about_answer = _hides_answer(error) or (
                not has_started and _is_about_placeholder(error, 500)
            )
            if not (tracked and tracked.answer and is_about_answer):
                raise
            is_answer_hidden |= not has_started
        if is_answer_hidden:
            await make_response(tracked.answer)(scope, receive, send)


class Refusal:
    """Stands in for an application with a misplaced guard.

    uvicorn would take a mere exception for a missing lifespan, and start.
    """

    def __init__(self, error: TypeError) -> None:
        self._error = error

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await receive()
            await send(
                {
                    "type": "lifespan.startup.failed",
                    "message": "".join(traceback.format_exception(self._error)),
                }
            )
        raise TypeError(*self._error.args) from self._error


class RecordingMiddleware:
    def __init__(self, app: ASGIApp, store: Store) -> None:
        self.app, self._store = app, store

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self.app(scope, receive, lambda message: self._end_life(message, send))
        elif scope["type"] != "http":
            await self.app(scope, receive, send)
        elif TRACKED in scope:  # This application is mounted in one that has a recorder too.
            scope[TRACKED].store = self._store
            await self.app(scope, receive, send)
        else:
            tracked = scope[TRACKED] = TrackedAsgiRequest(self._store, scope, receive, send)
            await tracked.serve(self.app)

    async def _end_life(self, message: Message, send: Send) -> None:
        """uvicorn ends itself by a signal, which skips atexit."""
        if message["type"] == "lifespan.shutdown.complete" and not self._store.is_memory:
            await run_in_threadpool(self._store.close, _SHUTDOWN_SECONDS)
        await send(message)
