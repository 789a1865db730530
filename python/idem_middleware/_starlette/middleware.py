"""The outermost and the innermost middleware that install() adds to Starlette and FastAPI."""

import sys
import traceback
from collections.abc import Iterator

from starlette.concurrency import run_in_threadpool
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._store import Store
from .request import TRACKED, AnsweredError, TrackedAsgiRequest
from .response import make_response

_SHUTDOWN_SECONDS = 5


def _follows_success(error: BaseException | None) -> bool:
    """Tells whether a FastAPI dependency has raised the error after its yield.

    An error that was raised while handling the route's own exception does not count.
    """
    functions = {
        frame.f_code.co_name
        for each in _list_chain(error)
        for frame, _ in traceback.walk_tb(each.__traceback__)
    }
    # If FastAPI renames these two functions, more errors count as following a success. That is
    # safe, because fewer keys are then released.
    return "__aexit__" in functions and not functions & {
        "solve_dependencies",
        "run_endpoint_function",
    }


def _list_chain(error: BaseException | None) -> Iterator[BaseException]:
    while error:
        yield error
        error = error.__context__


def _hides_answer(error: BaseException | None) -> bool:
    """Tells whether a dependency has caught AnsweredError and raised this error instead."""
    return any(isinstance(each, AnsweredError) and each is not error for each in _list_chain(error))


def _is_about_placeholder(error: BaseException | None, status: int) -> bool:
    """Tells whether a decorator above the guard may have failed because of a replay.

    In a replay, the decorator gets a response object instead of the endpoint's data, and may fail
    on that object. An error that does not look like such a failure may be a deliberate denial of
    the request.
    """
    invalid_response = getattr(
        sys.modules.get("fastapi.exceptions"), "ResponseValidationError", ValueError
    )
    kinds = AttributeError, LookupError, TypeError, ValueError, invalid_response
    return (status in (400, 422) or status >= 500) and any(
        isinstance(each, kinds) for each in _list_chain(error)
    )


class _RouteOutput:
    """Passes a route's response on, except for an error that would replace Idem's answer."""

    def __init__(self, tracked: TrackedAsgiRequest, send: Send) -> None:
        self._tracked, self._send = tracked, send
        self.has_started = self.is_in_body = self.hides_answer = False

    async def send(self, message: Message) -> None:
        self.is_in_body = "status" in message or message.get("more_body", False)
        if "status" in message:
            self._note_status(message["status"])
        if not self.hides_answer:
            await self._send(message)

    def _note_status(self, status: int) -> None:
        self.has_started = True
        # Starlette sends an error response from within its except block, so exc_info() has the
        # exception.
        error = sys.exc_info()[1]
        run = self._tracked.run
        if self._tracked.answer:
            self.hides_answer = bool(error) and (
                _hides_answer(error) or _is_about_placeholder(error, status)
            )
        elif run and status < 400:
            run.has_succeeded = True
        elif run:
            run.error = run.error or error
            run.has_succeeded |= _follows_success(run.error)


class OutcomeWatch:
    """Notes the route's own success or exception before other middleware changes the status.

    It is the innermost middleware.
    """

    def __init__(self, app: ASGIApp) -> None:
        self.app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        tracked = scope.get(TRACKED)
        if not tracked:
            await self.app(scope, receive, send)
            return
        output = _RouteOutput(tracked, send)
        try:
            await self.app(scope, receive, output.send)
        except Exception as error:
            if output.is_in_body:
                tracked.responder.has_failed_in_body = True
            has_failed_on_placeholder = not output.has_started and _is_about_placeholder(error, 500)
            if not (tracked.answer and (_hides_answer(error) or has_failed_on_placeholder)):
                raise
            output.hides_answer |= not output.has_started
        if output.hides_answer:
            await make_response(tracked.answer)(scope, receive, send)


class Refusal:
    """Stands in for an application whose guards are misplaced or could not be checked.

    It reports lifespan.startup.failed. After a mere exception, uvicorn would assume that the
    application has no lifespan, and start anyway.
    """

    def __init__(self, error: Exception) -> None:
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
        """Closes the store at shutdown, because uvicorn exits by a signal, which skips atexit."""
        if message["type"] == "lifespan.shutdown.complete" and not self._store.is_memory:
            await run_in_threadpool(self._store.close, _SHUTDOWN_SECONDS)
        await send(message)
