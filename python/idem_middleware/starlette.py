"""Guards the endpoints of Starlette. For FastAPI, use idem_middleware.fastapi."""

import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any, Unpack

from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.middleware import Middleware
from starlette.middleware.errors import ServerErrorMiddleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp

from ._fastapi.openapi import extend_openapi
from ._fastapi.placement import check_placement
from ._http.guard import Guard, note_bare_view, refuse_bare_views, refuse_inner_login
from ._idem import Idem, get_store
from ._options import GuardOptions
from ._starlette.middleware import OutcomeWatch, RecordingMiddleware, Refusal
from ._starlette.request import AnsweredError, call_anyhow, find_tracked
from ._starlette.response import make_response

__all__ = ["idempotent", "install"]


def install(app: Starlette, idem: Idem) -> None:
    """Lets the routes of this application use idempotent().

    Routes and middleware may be added before or after this call.
    """
    store = get_store(idem)
    if not isinstance(app, Starlette):
        raise TypeError(f"idem: install() takes the application, not a {type(app).__name__}")
    if app.middleware_stack is not None:
        raise TypeError(
            "idem: call install() before the application starts, and not in its lifespan"
        )
    build = app.build_middleware_stack

    def build_with_recorder() -> ASGIApp:
        try:
            refuse_bare_views(getattr(route, "endpoint", None) for route in app.routes)
            check_placement(app, store.route)
        except Exception as error:
            return ServerErrorMiddleware(Refusal(error))
        # Extend OpenAPI again. Since install(), the application may have replaced openapi(), or
        # mounted other applications.
        extend_openapi(app, store)
        stack = build()
        if not isinstance(stack, ServerErrorMiddleware):
            return RecordingMiddleware(stack, store)
        # Keep ServerErrorMiddleware outermost, where tracing libraries expect it.
        stack.app = RecordingMiddleware(stack.app, store)
        return stack

    app.build_middleware_stack = build_with_recorder  # type: ignore[method-assign]
    app.user_middleware.append(Middleware(OutcomeWatch))  # add_middleware() would put it outermost.
    app.add_exception_handler(AnsweredError, _send_placeholder)
    extend_openapi(app, store)


async def _send_placeholder(_: Request, error: Any) -> Response:
    return make_response(error.answer)


def idempotent(
    *,
    user: Callable[[Request], object] | None = None,
    scope: Callable[[Request], object] | None = None,
    key: Callable[[Request], object] | None = None,
    ask: Callable[[Request], object] | None = None,
    **options: Unpack[GuardOptions],
) -> Callable[[Callable[..., Any]], Callable[..., Awaitable[Response]]]:
    """Runs an endpoint, or a method such as post(), once for each Idempotency-Key.

    It goes below @requires.

    user: returns the id that the login has checked. Each user has keys of their own.
    scope: replaces user, for a caller that no login has checked.
    key: computes the key, in place of the header.
    ask: settles a doubt. It returns the response of the earlier attempt, "not-executed", or None if
        it cannot tell.

    The four functions get the request, and may be asynchronous.
    """
    guard = Guard(options, user, scope, key, ask)

    def decorate(endpoint: Callable[..., Any]) -> Callable[..., Awaitable[Response]]:
        if isinstance(endpoint, type) or not callable(endpoint):
            raise TypeError(
                "idem: idempotent() takes a function. In a class, decorate a method such as post()."
            )
        refuse_inner_login(endpoint)
        note_bare_view(endpoint)
        call_endpoint = (
            endpoint
            if inspect.iscoroutinefunction(endpoint)
            else functools.partial(run_in_threadpool, endpoint)
        )

        @functools.wraps(endpoint)
        async def guarded(*args: Any, **kwargs: Any) -> Response:
            if kwargs or not args or not isinstance(request := args[-1], Request):
                raise TypeError(
                    "idem: this decorator is for Starlette. "
                    "In FastAPI, import it from idem_middleware.fastapi."
                )
            tracked = find_tracked(request)
            if tracked.enter(guard, has_transaction=False):
                await tracked.claim(guard, request, lambda function: call_anyhow(function, request))
            if tracked.answer:  # The answer can come from an earlier guard of this request.
                return make_response(tracked.answer)
            response: Response = await (
                tracked.run.watch_async(call_endpoint(*args))
                if tracked.run
                else call_endpoint(*args)
            )
            if tracked.run:
                tracked.responder.background = response.background
            return response

        guarded.idem_claims = True  # type: ignore[attr-defined]
        return guarded

    return decorate
