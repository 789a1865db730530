"""Exactly once for routes of FastAPI."""
from collections.abc import Callable, Coroutine
from typing import Any

from anyio import CancelScope, CapacityLimiter, to_thread
from fastapi import Request, Response
from fastapi.routing import APIRoute

from ._database import CLAIM_HEADER, STREAMED, UsageError, commit_refused, conclude, refuse_autocommit


def exactly_once(sessions: Callable[[], Any], *, schema: str = "idem") -> type[APIRoute]:
    """A route class that commits a route's work together with its response. An exception or a 5xx rolls it back.

    sessions makes a Session or an AsyncSession of SQLAlchemy. The route gets it by Depends(transaction).
    """
    class Route(APIRoute):
        def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
            handler = super().get_route_handler()

            async def guarded(request: Request) -> Response:
                db = request.state.idem_transaction = sessions()
                try:
                    await _call(db, refuse_autocommit)
                    with commit_refused(getattr(db, "sync_session", db)):
                        response = await handler(request)
                    if not hasattr(response, "body"):
                        raise UsageError(STREAMED)
                    await _call(db, conclude, request.headers.get(CLAIM_HEADER), response.status_code,
                                response.headers.items(), response.body, schema)
                    return response
                finally:
                    with CancelScope(shield=True):
                        await _call(db, lambda session: session.close())

            return guarded

    return Route


async def transaction(request: Request) -> Any:
    """The dependency that gives a route its session."""
    if not hasattr(request.state, "idem_transaction"):
        raise UsageError("this route has no transaction: add it to an APIRouter(route_class=exactly_once(...))")
    return request.state.idem_transaction


async def _call(db: Any, function: Callable[..., None], *args: Any) -> None:
    if hasattr(db, "run_sync"):
        await db.run_sync(function, *args)
    else:
        # All threads of the shared limiter may be waiting for the connection that this call releases.
        await to_thread.run_sync(function, db, *args, limiter=CapacityLimiter(1))
